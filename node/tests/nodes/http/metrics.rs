//! `/metrics`: the format is valid, names follow the conventions, operations are counted, and every metric in the
//! dashboard and the alert rules exists.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use banyan_mqtt::packet::QoS;
use banyan_testing::client::{Client, ConnectOptions, message};
use banyan_testing::wait;
use serde_json::json;

use super::support::{Endpoint, Node};

const OPEN_METRICS: &str = "application/openmetrics-text;version=1.0.0;q=0.5,text/plain;version=0.0.4;q=0.3";

/// Allowed labels of a sample, besides `le`. All have few values, independent of the size of the cluster.
const LABELS: &[&str] = &[
    "about",
    "alarm",
    "cause",
    "cluster",
    "consistency",
    "consumer",
    "direction",
    "kind",
    "listener",
    "node",
    "outcome",
    "part",
    "peer",
    "position",
    "role",
    "service",
    "session",
    "status",
    "type",
    "version",
];

/// A scraped response, parsed strictly.
#[derive(Debug, Default)]
struct Scrape {
    /// Type of each metric family.
    kinds: BTreeMap<String, String>,
    /// Value of each sample, by its name and labels as written.
    samples: BTreeMap<String, f64>,
}

impl Scrape {
    fn of(node: &Node) -> Self {
        let answer = node.get("/metrics");
        assert_eq!(answer.status, 200, "{answer:?}");
        assert_eq!(
            answer.header("content-type"),
            Some("text/plain; version=0.0.4; charset=utf-8")
        );
        Self::parse(answer.text())
    }

    fn parse(text: &str) -> Self {
        let mut scrape = Self::default();
        let mut helped = BTreeSet::new();
        let mut family = String::new();
        for line in text.lines() {
            if let Some(help) = line.strip_prefix("# HELP ") {
                let (name, help) = help.split_once(' ').expect("a name and its help");
                assert!(helped.insert(name.to_owned()), "{name} is duplicated");
                assert!(help.ends_with('.'), "{name}: {help}");
                assert!(!help.ends_with(".."), "{name}: {help}");
            } else if let Some(kind) = line.strip_prefix("# TYPE ") {
                let (name, kind) = kind.split_once(' ').expect("a name and its kind");
                assert!(helped.contains(name), "{name} has no help");
                family = name.to_owned();
                assert!(scrape.kinds.insert(family.clone(), kind.to_owned()).is_none(), "{name}");
            } else {
                let (sample, value) = line.rsplit_once(' ').expect("a sample and its value");
                let value = value.parse().unwrap_or_else(|_| panic!("{line}"));
                let name = sample.split('{').next().unwrap();
                let suffixes: &[&str] = match scrape.kinds[&family].as_str() {
                    "histogram" => &["_sum", "_count", "_bucket"],
                    _ => &[""],
                };
                assert!(
                    suffixes.iter().any(|suffix| name == format!("{family}{suffix}")),
                    "{line} does not belong to {family}"
                );
                assert!(scrape.samples.insert(sample.to_owned(), value).is_none(), "{line}");
            }
        }
        scrape
    }

    fn value(&self, sample: &str) -> f64 {
        *self.samples.get(sample).unwrap_or_else(|| panic!("no {sample}"))
    }

    /// Names as used in PromQL.
    fn names(&self) -> BTreeSet<&str> {
        self.samples
            .keys()
            .map(|sample| sample.split('{').next().unwrap())
            .collect()
    }
}

/// Label names of a sample.
fn labels(sample: &str) -> Vec<&str> {
    let Some((_, labels)) = sample.split_once('{') else {
        return Vec::new();
    };
    labels
        .trim_end_matches('}')
        .split("\",")
        .map(|label| label.split('=').next().unwrap())
        .collect()
}

#[test]
fn metric_names_follow_conventions() {
    let node = Node::start();
    let scrape = Scrape::of(&node);
    for (name, kind) in &scrape.kinds {
        assert!(name.starts_with("banyan_") || name.starts_with("process_"), "{name}");
        let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
        assert!(name.bytes().all(is_plain) && !name.contains("__"), "{name}");
        assert_eq!(name.ends_with("_total"), kind == "counter", "{name} is a {kind}");
        // Base units only.
        for unit in ["_ms", "_us", "_microseconds", "_milliseconds", "_kib", "_percent"] {
            assert!(!name.trim_end_matches("_total").ends_with(unit), "{name}");
        }
        if kind == "histogram" {
            assert!(name.ends_with("_seconds"), "{name}");
        }
    }
    for sample in scrape.samples.keys() {
        for label in labels(sample).into_iter().filter(|label| *label != "le") {
            assert!(LABELS.contains(&label), "{sample}");
        }
    }
    assert!(
        scrape.samples.len() < 1_000,
        "{} samples of an idle node",
        scrape.samples.len()
    );
    // Buckets are cumulative, and the last one equals the count.
    let counts = Vec::from_iter(scrape.samples.iter().filter(|(sample, _)| sample.contains("_count")));
    assert!(!counts.is_empty(), "there is no histogram");
    for (sample, count) in counts {
        let all = match sample.split_once("_count{") {
            Some((name, labels)) => format!("{name}_bucket{{{},le=\"+Inf\"}}", labels.trim_end_matches('}')),
            None => format!("{}_bucket{{le=\"+Inf\"}}", sample.trim_end_matches("_count")),
        };
        let other_order = |sample: &&String| {
            sample.contains("le=\"+Inf\"") && {
                let mut sorted = labels_and_values(sample);
                sorted.retain(|label| !label.starts_with("le="));
                sample.split('{').next() == all.split('{').next()
                    && sorted == labels_and_values(&all.replace("le=\"+Inf\"", ""))
            }
        };
        let found = scrape
            .samples
            .keys()
            .find(other_order)
            .unwrap_or_else(|| panic!("{all}"));
        assert_eq!(scrape.value(found), *count, "{found}");
    }
}

fn labels_and_values(sample: &str) -> BTreeSet<String> {
    let labels = sample
        .split_once('{')
        .map_or("", |(_, labels)| labels.trim_end_matches('}'));
    labels
        .split(',')
        .filter(|label| !label.is_empty())
        .map(str::to_owned)
        .collect()
}

#[test]
fn openmetrics_format_is_served_on_request() {
    let node = Endpoint::in_memory();
    let answer = node.call("GET", "/metrics", &[("Accept", OPEN_METRICS)], b"");
    assert_eq!(
        answer.header("content-type"),
        Some("application/openmetrics-text; version=1.0.0; charset=utf-8")
    );
    assert!(answer.text().ends_with("# EOF\n"));
    assert!(answer.text().contains("# UNIT banyan_write_seconds seconds\n"));
}

#[test]
fn operations_increment_metrics() {
    let nodes: [Node; 3] = Node::cluster();
    let before = Scrape::of(&nodes[0]);
    for value in 0..20 {
        nodes[0].put("a/b", &value.to_string());
    }
    let refused = nodes[0].call("PUT", "/v1/topics/a/b", &[("If-None-Match", "*")], b"x");
    assert_eq!(refused.status, 412);
    assert_eq!(nodes[0].get("/v1/topics/a/b").status, 200);
    let mut client = Client::connect_soon(nodes[0].mqtt(), &ConnectOptions::v5("counted"));
    for value in 0..10 {
        client
            .publish(message("a/c", value.to_string(), QoS::AtLeastOnce, true))
            .unwrap();
    }
    // Operations are counted shortly after the client has its response.
    let packets = "banyan_mqtt_packets_total{direction=\"received\",type=\"publish\"}";
    let published = "banyan_writes_total{service=\"mqtt\",outcome=\"applied\"}";
    let after = wait::until("counts of all published messages", Duration::from_secs(30), || {
        let scrape = Scrape::of(&nodes[0]);
        let is_counted = |sample| scrape.value(sample) - before.value(sample) >= 10.0;
        (is_counted(packets) && is_counted(published)).then_some(scrape)
    });
    let grown = |sample: &str| after.value(sample) - before.value(sample);
    for (sample, by) in [
        ("banyan_writes_total{service=\"http\",outcome=\"applied\"}", 20.0),
        ("banyan_writes_total{service=\"http\",outcome=\"refused\"}", 1.0),
        ("banyan_writes_total{service=\"mqtt\",outcome=\"applied\"}", 10.0),
        ("banyan_write_seconds_count{service=\"http\"}", 21.0),
        ("banyan_write_seconds_count{service=\"mqtt\"}", 10.0),
        ("banyan_read_seconds_count{consistency=\"linearizable\"}", 1.0),
        ("banyan_http_requests_total{about=\"write\",status=\"2xx\"}", 20.0),
        ("banyan_http_requests_total{about=\"write\",status=\"4xx\"}", 1.0),
        ("banyan_http_request_seconds_count{about=\"read\"}", 1.0),
        ("banyan_mqtt_connects_total", 1.0),
        ("banyan_mqtt_clients{session=\"clean\"}", 1.0),
        ("banyan_connections{listener=\"mqtt\"}", 1.0),
        (
            "banyan_mqtt_packets_total{direction=\"received\",type=\"publish\"}",
            10.0,
        ),
        ("banyan_topics", 2.0),
    ] {
        assert_eq!(grown(sample), by, "{sample}");
    }
    for sample in [
        "banyan_log_fsync_seconds_count",
        "banyan_log_append_seconds_count",
        "banyan_apply_seconds_count",
        "banyan_log_written_bytes_total",
        "banyan_raft_log_index{position=\"applied\"}",
    ] {
        assert!(grown(sample) >= 20.0, "{sample}: {}", grown(sample));
    }
    assert!(after.value("banyan_raft_elections_total") >= 1.0);
    assert_eq!(after.value("banyan_raft_members{role=\"voter\"}"), 3.0);
    calm(&nodes);
    client.disconnect();
}

/// Metrics of the nodes once all are ready, one is the leader, and it reports the others. A node that was paused for a
/// moment may start another election.
fn calm(nodes: &[Node; 3]) -> [Scrape; 3] {
    wait::until("stable cluster", Duration::from_secs(60), || {
        let scrapes = nodes.each_ref().map(Scrape::of);
        let sum = |sample| scrapes.iter().map(|scrape| scrape.value(sample)).sum::<f64>();
        let told_of = scrapes.iter().flat_map(|scrape| scrape.samples.keys());
        let followers = told_of.filter(|sample| sample.starts_with("banyan_raft_follower_lag_entries"));
        let is_calm = sum("banyan_ready") == 3.0
            && sum("banyan_alarm{alarm=\"no-quorum\"}") == 0.0
            && sum("banyan_raft_is_leader") == 1.0
            && followers.count() == 2;
        is_calm.then_some(scrapes)
    })
}

/// Names of Banyan metrics in a text.
fn named(text: &str) -> BTreeSet<String> {
    let is_name = |character: char| character.is_ascii_alphanumeric() || character == '_';
    text.split(|character: char| !is_name(character))
        .filter(|word| word.starts_with("banyan_") || word.starts_with("process_"))
        .map(str::to_owned)
        .collect()
}

/// A dashboard or rule that uses a metric which no node exports would silently show nothing.
#[test]
fn dashboard_and_alert_rules_use_existing_metrics() {
    let nodes: [Node; 3] = Node::cluster();
    nodes[0].create("home", &json!({}));
    nodes[0].link(&nodes[1], json!({}));
    nodes[0].job_with("/in_sync", true);
    let hook = crate::sinks::hook::Hook::start();
    let sink = json!({ "filters": ["sent"], "to": hook.url });
    wait::until("the feature level", Duration::from_secs(60), || {
        (nodes[0].send_json("PUT", "/v1/sinks/s", &sink).status == 201).then_some(())
    });
    let source = json!({ "filters": ["received"], "from": format!("mqtt://{}", nodes[1].mqtt()), "paused": true });
    nodes[0].send_json("PUT", "/v1/sources/s?try=false", &source);
    nodes[0].send_json("PUT", "/v1/keeps/k", &json!({ "filter": "kept" }));
    nodes[0].send_json(
        "PUT",
        "/v1/alerts/a",
        &json!({ "filter": "unused/+", "where": "$.state" }),
    );
    nodes[0].put("a/b", "1");
    let scrapes = calm(&nodes);
    let names: BTreeSet<_> = scrapes.iter().flat_map(Scrape::names).collect();
    let ops = Path::new(env!("CARGO_MANIFEST_DIR")).join("../ops");
    for file in ["grafana/banyan.json", "prometheus/rules.yml"] {
        let text = fs::read_to_string(ops.join(file)).unwrap();
        let asked = named(&text);
        assert!(asked.len() > 10, "{file} uses unknown metrics {asked:?}");
        for name in asked {
            assert!(names.contains(name.as_str()), "{file} uses unknown metric {name}");
        }
    }
    // Conversely, every exported metric is on the dashboard.
    let dashboard = fs::read_to_string(ops.join("grafana/banyan.json")).unwrap();
    for name in names {
        let mut parts = ["_bucket", "_sum", "_count"].into_iter();
        let family = parts.find_map(|part| name.strip_suffix(part)).unwrap_or(name);
        assert!(
            dashboard.contains(family) || NOT_SHOWN.contains(&name),
            "{name} is not on the dashboard"
        );
    }
}

/// Used by rules; the dashboard need not show them.
const NOT_SHOWN: &[&str] = &[
    "banyan_raft_has_leader",
    "banyan_raft_members",
    "banyan_issuer_fetch_failures_total",
    "banyan_issuer_unknown_keys_total",
];

impl Node {
    /// The rows of the state that this node reads during `work`.
    pub(crate) fn rows_read_by(&self, work: impl FnOnce()) -> f64 {
        self.wait_for_names();
        let total = || Scrape::of(self).value("banyan_state_rows_read_total");
        let before = total();
        work();
        total() - before
    }
}
