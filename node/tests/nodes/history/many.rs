//! A history for each of many customers.

use banyan_core::limits::HISTORIES_MAX;
use banyan_testing::cluster::Cluster;
use banyan_testing::{banyanctl, wait};
use serde_json::json;

use super::{TIMEOUT, assert_refused, column, get, import, restored, run};

#[test]
#[ignore = "slow"]
fn a_thousand_histories_are_applied_trimmed_and_survive_a_kill_and_a_restore() {
    let cluster = Cluster::start(1, &[]);
    let file = cluster.data_dir(0).with_file_name("histories.toml");
    let table =
        |number| format!("[histories.h{number}]\nfilter = \"c/{number}/#\"\nkeep_changes = 2\nkeep_bytes = 10000\n");
    std::fs::write(&file, String::from_iter((0..HISTORIES_MAX).map(table))).unwrap();
    let applied = banyanctl::run_quietly(&cluster, &[0], &format!("apply {} --yes", file.display()));
    assert_eq!(applied.code, 0, "{applied:?}");
    let dumped = banyanctl::run_quietly(&cluster, &[0], "dump").stdout;
    assert_eq!(dumped.matches("[histories.").count(), HISTORIES_MAX);
    assert_refused(
        &cluster,
        "history set more more --keep-bytes 1M",
        "at most 1000 histories",
    );

    for round in 0..4 {
        let value = |number| json!({ "topic": format!("c/{number}/v"), "payload": format!("{number}.{round}"), "timestamp": 1 + round });
        import(&cluster, (0..HISTORIES_MAX).map(value));
    }
    cluster.kill(0);
    cluster.start_node(0);
    cluster.wait_for_leader();
    wait::until("trimmed histories", TIMEOUT, || {
        (column(&run(&cluster, "history list"), "changes") == json!(vec![2; HISTORIES_MAX])).then_some(())
    });
    let (copy, _) = restored(&cluster, "", "");
    for (cluster, number) in [(&cluster, 0), (&cluster, 999), (&copy, 500)] {
        let values = get(cluster, 0, &format!("/v1/history?filter=c/{number}/%23"));
        let expected = [1, 2, 3].map(|round| format!("{number}.{round}"));
        assert_eq!(column(&values, "payload"), json!(expected));
    }
}
