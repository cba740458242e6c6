//! A command that discards data in bulk asks first, and without a terminal needs `--yes`.

use std::time::Duration;

use banyan_testing::client::{Client, ConnectOptions, SubscribeOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::wait;

use super::support::{assert_contains, numbered, run};

/// `line` must change the output of `probe` only with `--yes`.
#[track_caller]
fn assert_asks(cluster: &Cluster, line: &str, probe: &str) {
    let before = run(cluster, probe, "", 0).stdout;
    // An answer in a pipe is no confirmation.
    assert_contains(&run(cluster, line, "yes\n", 2).stderr, "--yes");
    run(cluster, &format!("-o json {line}"), "", 2);
    assert_eq!(run(cluster, probe, "", 0).stdout, before, "{line}");
    run(cluster, &format!("{line} --yes"), "", 0);
    assert_ne!(run(cluster, probe, "", 0).stdout, before, "{line}");
}

#[test]
fn a_delete_by_filter_asks_if_topics_match() {
    let cluster = Cluster::start(1, &[]);
    run(&cluster, "import", &numbered(3), 0);
    assert_contains(&run(&cluster, "delete --filter #", "", 2).stderr, "3 topics");
    assert_asks(&cluster, "delete --filter # --limit 1", "list --count");
    assert_asks(&cluster, "delete --filter n/#", "list --count");
    assert_contains(&run(&cluster, "delete --filter #", "", 0).stdout, "0 topics deleted");
}

#[test]
fn a_history_or_database_asks_before_it_keeps_less() {
    let cluster = Cluster::start(1, &[]);
    for line in [
        "history set h h/# --keep 1d --keep-bytes 2M --skip h/a",
        "history set h --keep unlimited --keep-bytes 3M --skip h/a",
        "sync set d --skip d/a --keep-deletions 1d",
        "sync set d --skip d/a --keep-deletions 2d --pace 1m",
        "sync set d --pace 0",
    ] {
        run(&cluster, line, "", 0);
    }
    for line in [
        "history set h --skip h/b",
        "history set h --keep 30d",
        "history set h --keep 1s",
        "history set h --keep-changes 5",
        "history set h --keep-bytes 1M",
        "sync set d --skip d/b",
        "sync set d --keep-deletions 1h",
        "sync delete d",
    ] {
        assert_asks(&cluster, line, "dump");
    }
    run(&cluster, "sync delete d", "", 3);
}

#[test]
fn a_deletion_asks_before_it_discards_waiting_messages() {
    let cluster = Cluster::start(1, &[]);
    let broker = Cluster::start(1, &[]);
    run(
        &cluster,
        &format!("source set in a/# --from mqtt://{}", broker.mqtt(0)),
        "",
        0,
    );
    assert_asks(&cluster, "source delete in", "dump");

    run(&cluster, "group set workers --idle-timeout 1d", "", 0);
    let mut worker = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("worker"));
    worker
        .subscribe(&SubscribeOptions::new("$share/workers/jobs/#"))
        .unwrap();
    worker.disconnect();
    wait::until("a group without members", Duration::from_secs(60), || {
        let group = run(&cluster, "-o json group show workers", "", 0).stdout;
        group.contains("ends_in_s").then_some(())
    });
    run(&cluster, "put jobs/1 x", "", 0);
    assert_asks(&cluster, "group delete workers", "dump");
}
