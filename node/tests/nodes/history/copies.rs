//! Histories in the snapshots between nodes, and in backups.

use banyan_testing::cluster::Cluster;
use banyan_testing::wait;
use serde_json::json;

use super::{TIMEOUT, assert_refused, get, restored, run, start, write};

#[test]
fn snapshots_and_backups_contain_the_history() {
    let cluster = start(
        3,
        &[
            ("log_segment_bytes", "1 MiB"),
            ("log_keep_bytes", "0"),
            ("checkpoint_bytes", "1 MiB"),
        ],
    );
    assert!(cluster.stop(2).success());
    cluster.wait_for_leader();
    run(&cluster, "history create bulk bulk --max-bytes 1M");
    let [first, _] = [1, 2].map(|value| write(&cluster, &format!("put plant/a {value}")));
    let written = cluster.member(0).unwrap().last_log_index;
    wait::until("a purged log", TIMEOUT, || {
        ureq::put(cluster.url(0, "/v1/topics/bulk"))
            .send("x".repeat(300_000))
            .ok()?;
        (cluster.member(0)?.purged_index.min(cluster.member(1)?.purged_index) > written).then_some(())
    });
    run(&cluster, "history set bulk --max-bytes 10M");
    cluster.start_node(2);
    let digest = cluster.wait_until_equal().remove(2).digest;
    let values = |cluster: &Cluster, node| get(cluster, node, "/v1/history?topic=plant/a")["items"].take();
    assert_eq!(values(&cluster, 2), values(&cluster, 0));

    let (whole, saved) = restored(&cluster, "", "");
    assert_eq!((saved, values(&whole, 0)), (json!(digest), values(&cluster, 0)));
    assert_eq!(run(&whole, &format!("get plant/a --as-of {first}"))["payload"], "1");
    let lost = write(&cluster, "put plant/a 3");
    assert_refused(&whole, &format!("get plant/a --as-of {lost}"), "was restored");
    for (saving, restoring) in [("--without-history", ""), ("", "--prefix plant")] {
        let (bare, _) = restored(&cluster, saving, restoring);
        assert_eq!(run(&bare, "get plant/a")["payload"], "3");
        assert_eq!(run(&bare, "history list")["items"], json!([]));
    }
}
