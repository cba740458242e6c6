//! Alerts through `banyanctl`. The simulator has their guarantees under faults, and `crates/document` their transitions.
//!
//! | module | about |
//! |---|---|
//! | [`topics`] | when an alert topic is written and deleted |
//! | [`evidence`] | what keeps an alert, and what starts its duration again |
//! | [`definitions`] | changes, refusals and warnings |

mod definitions;
mod evidence;
mod topics;

use std::time::Duration;

use banyan_testing::cluster::Cluster;
use banyan_testing::{banyanctl, wait};
use serde_json::Value;

const TIMEOUT: Duration = Duration::from_secs(60);

/// The JSON that a successful command prints.
#[track_caller]
fn run(cluster: &Cluster, line: &str) -> Value {
    let printed = banyanctl::ok(cluster, &Vec::from_iter(cluster.indexes()), &format!("-o json {line}"));
    serde_json::from_str(&printed).expect("JSON")
}

#[track_caller]
fn assert_refused(cluster: &Cluster, line: &str, reason: &str) {
    let ran = banyanctl::run(cluster, &[0], line);
    assert!(ran.code != 0 && ran.stderr.contains(reason), "{line}: {ran:?}");
}

/// Waits until exactly these `topics` have a value below `alerts` or `alarm`, and an alert has written each. Returns the raised alerts.
#[track_caller]
fn await_raised(cluster: &Cluster, topics: &[&str]) -> Vec<Value> {
    let items = |path: &str| {
        let answer = cluster
            .indexes()
            .find_map(|node| cluster.get(node, path).filter(|(status, _)| *status == 200))?;
        let mut items: Vec<Value> = serde_json::from_str::<Value>(&answer.1).ok()?["items"]
            .as_array()?
            .clone();
        items.retain(|item| {
            ["/alerts/", "/alarm"]
                .iter()
                .any(|part| item["topic"].to_string().contains(part))
        });
        items.sort_by_key(|item| item["topic"].to_string());
        items.iter().map(|item| &item["topic"]).eq(topics).then_some(items)
    };
    wait::until(&format!("the alerts {topics:?}"), TIMEOUT, || {
        items("/v1/topics?filter=%23").and(items("/v1/raised-alerts"))
    })
}

#[track_caller]
fn await_count(cluster: &Cluster, name: &str, member: &str, count: u64) -> Value {
    wait::until(&format!("{count} {member} of {name}"), TIMEOUT, || {
        let alert: Value = serde_json::from_str(&cluster.get(0, &format!("/v1/alerts/{name}"))?.1).ok()?;
        (alert[member] == count).then_some(alert)
    })
}
