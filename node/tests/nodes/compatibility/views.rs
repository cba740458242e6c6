//! A view is read throughout a rolling upgrade from the previous version:
//!
//! ```text
//! BANYAN_RELEASED=… cargo test --workspace --test nodes compatibility::views -- --ignored --nocapture
//! ```

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::{OnDrop, programs, wait};
use parking_lot::RwLock;
use serde_json::{Value, json};

use super::releases::{LEVEL_BEFORE, Release, replace_program};

const DOCUMENTS: usize = 400;
/// Indexes are built at a low priority.
const PATIENCE: Duration = Duration::from_secs(600);

fn get(cluster: &Cluster, index: usize, path: &str) -> Option<Value> {
    let (_, body) = cluster.get(index, path).filter(|(status, _)| *status == 200)?;
    body.parse().ok()
}

/// Defines the view `v`, whose build takes longer than the restarts of all nodes.
fn define_slow_view(cluster: &Cluster) {
    let mut client = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("writer"));
    for number in 0..DOCUMENTS {
        client.write(&format!("a/{number}"), "1");
    }
    let view = json!({"filter": "a/+", "map": "doc => { for (let n = 0; n < 5e5; n++); emit([doc], doc) }"});
    wait::until("the definition", PATIENCE, || {
        ureq::put(cluster.url(0, "/v1/views/v")).send_json(&view).ok()
    });
    wait::until("all indexes", PATIENCE, || {
        let view = get(cluster, 0, "/v1/views/v")?;
        let mut nodes = view["nodes"].as_array()?.iter();
        nodes.all(|node| node["state"] == "active").then_some(())
    });
}

#[test]
#[ignore = "needs released programs"]
fn a_view_answers_at_every_ready_node_of_a_rolling_upgrade() {
    let cluster = Release::of(LEVEL_BEFORE).start(3, &[]);
    define_slow_view(&cluster);

    // As a load balancer does, the reader leaves out the node that is being restarted, until that is ready.
    let restarting = RwLock::new(None);
    let (is_over, rounds) = (AtomicBool::new(false), AtomicUsize::new(0));
    let read = || {
        let restarting = restarting.read();
        for index in cluster.indexes().filter(|index| Some(*index) != *restarting) {
            let answer = cluster.get(index, "/v1/views/v/rows?group_level=1&consistency=local");
            let Some((200, page)) = answer else {
                panic!("node {index} answered {answer:?} while {restarting:?} was restarting");
            };
            assert_eq!(page.parse::<Value>().unwrap()["items"][0]["count"], DOCUMENTS);
        }
        rounds.fetch_add(1, Ordering::Relaxed);
        drop(restarting);
        wait::let_run(Duration::from_millis(20));
    };
    std::thread::scope(|scope| {
        let _ends = OnDrop(|| is_over.store(true, Ordering::Relaxed));
        let reader = scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                read();
            }
        });
        for index in cluster.indexes() {
            *restarting.write() = Some(index);
            replace_program(&cluster, index, &programs::banyan());
            wait::until("a ready node", PATIENCE, || get(&cluster, index, "/health/ready"));
        }
        *restarting.write() = None;
        let enough = rounds.load(Ordering::Relaxed) + 10;
        wait::until("further reads", PATIENCE, || {
            (reader.is_finished() || rounds.load(Ordering::Relaxed) >= enough).then_some(())
        });
    });
    println!("{} rounds of reads", rounds.into_inner());
}
