//! A restarted node loads its topic cache, and says whether all topics fit.

use std::time::Duration;

use banyan_runtime::memory::available_bytes;
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::state;
use banyan_testing::wait;

use crate::compatibility::level_4::wait_for_names;

const PATIENCE: Duration = Duration::from_secs(30);
const TOPICS: usize = 100;

fn rows_read(cluster: &Cluster) -> u64 {
    let (_, metrics) = cluster.get(0, "/metrics").expect("an answer");
    let mut lines = metrics.lines();
    let count = lines.find_map(|line| line.strip_prefix("banyan_state_rows_read_total "));
    count.expect("the metric").parse::<f64>().expect("a count") as u64
}

/// Writes all topics; returns the number of rows that the node has read during each write.
fn write_all(cluster: &Cluster) -> Vec<u64> {
    let mut writer = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("writer"));
    let mut counts = vec![rows_read(cluster)];
    for number in 0..TOPICS {
        writer.put(state(&format!("t/{number}"), "1"));
        counts.push(rows_read(cluster));
    }
    counts.windows(2).map(|pair| pair[1] - pair[0]).collect()
}

/// Restarts the node with `settings`; returns the line of its log that contains `text`.
fn restart(cluster: &Cluster, settings: &[(&str, &str)], text: &str) -> String {
    assert!(cluster.stop(0).success());
    cluster.spawn_with(0, settings);
    cluster.wait_until_ready(0);
    // A starting node reads all topics once to verify its digest, on a thread of low priority.
    wait::until("the verification of the digest", PATIENCE, || {
        (rows_read(cluster) >= TOPICS as u64).then_some(())
    });
    wait::until(text, PATIENCE, || {
        let log = cluster.log(0);
        log.lines().find(|line| line.contains(text)).map(str::to_owned)
    })
}

#[test]
fn after_a_restart_writes_read_nothing_if_all_topics_fit() {
    let cluster = Cluster::start(1, &[]);
    // Otherwise the restarted node would read all topics a second time.
    wait_for_names(&cluster);
    write_all(&cluster);

    let line = restart(&cluster, &[], "topic cache loaded");
    let eighth = available_bytes().expect("the size of the memory") / 8;
    assert!(
        line.ends_with(&format!("topics={TOPICS} topic_cache_bytes={eighth}")),
        "{line}"
    );
    assert_eq!(write_all(&cluster), [0; TOPICS]);

    restart(&cluster, &[("topic_cache_bytes", "1000")], "raise `topic_cache_bytes`");
    let without_cache = write_all(&cluster);
    assert!(!without_cache.contains(&0), "{without_cache:?}");
}
