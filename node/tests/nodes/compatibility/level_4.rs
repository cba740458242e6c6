//! What data directories hold from feature level 4 on: a history, and the topics of presence. They have no index of names.

use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::wait;

use super::Source;
use super::releases::Release;

pub(super) fn write(release: &Release, cluster: &Cluster) {
    for line in [
        "history create valves valves/# --max-bytes 1M",
        "put valves/1/position opened",
        "put valves/1/position closed",
        "put valves/2/position stuck",
        "delete valves/2/position",
        "presence on",
    ] {
        release.ok(cluster, line);
    }
}

pub(super) fn check(cluster: &Cluster, source: Source) {
    wait_for_names(cluster);
    let _present = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("valve"));
    for (path, expected) in [
        ("history?filter=valves/%2B/position", &["opened", "closed", "stuck"][..]),
        ("topics?filter=%2B/%2B/position", &["closed"]),
        (
            "changes?since=1&filter=%2B/%2B/position",
            &["closed", "valves/2/position"],
        ),
        ("topics?filter=%2B/valve", &["online"]),
    ] {
        if !source.answers(path) {
            continue;
        }
        let (_, answer) = cluster.get(0, &format!("/v1/{path}")).expect("an answer");
        assert!(expected.iter().all(|text| answer.contains(text)), "{path}: {answer}");
    }
}

fn has_names(cluster: &Cluster) -> bool {
    let (_, metrics) = cluster.get(0, "/metrics").expect("an answer");
    metrics.contains("\nbanyan_names_indexed 1")
}

pub(crate) fn wait_for_names(cluster: &Cluster) {
    wait::until("the index of names", READY_TIMEOUT, || has_names(cluster).then_some(()));
}
