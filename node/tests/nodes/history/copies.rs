//! Histories in the snapshots between nodes, and in backups.

use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::state;
use banyan_testing::wait;
use serde_json::{Value, json};

use super::{TIMEOUT, assert_refused, column, get, restored, run, start, write};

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
    run(&cluster, "history set bulk bulk --keep-bytes 1M");
    let [first, _] = [1, 2].map(|value| write(&cluster, &format!("put plant/a {value}")));
    let written = cluster.member(0).unwrap().last_log_index;
    wait::until("a purged log", TIMEOUT, || {
        ureq::put(cluster.url(0, "/v1/topics/bulk"))
            .send("x".repeat(300_000))
            .ok()?;
        (cluster.member(0)?.purged_index.min(cluster.member(1)?.purged_index) > written).then_some(())
    });
    run(&cluster, "history set bulk --keep-bytes 10M");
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

/// Beyond 32 MiB, a history has partitions, which are files of their own.
#[test]
fn a_large_history_survives_a_kill_a_snapshot_and_a_restore() {
    let settings = [
        ("log_segment_bytes", "1 MiB"),
        ("log_keep_bytes", "0"),
        ("write_timeout_ms", "60000"),
    ];
    let cluster = start(3, &settings);
    assert!(cluster.stop(2).success());
    let mut client = Client::connect_soon(cluster.mqtt(cluster.wait_for_leader()), &ConnectOptions::v5("writer"));
    for round in 0..80 {
        client.put(state("plant/bulk", vec![b'v'; 1 << 20]));
        client.write("plant/a", &round.to_string());
    }
    cluster.kill(0);
    cluster.start_node(0);
    cluster.start_node(2);
    wait::until("a trimmed history", TIMEOUT, || {
        (run(&cluster, "history list")["items"][0]["bytes"].as_u64()? <= 50 << 20).then_some(())
    });
    let digest = cluster.wait_until_equal().remove(2).digest;
    let values = |cluster: &Cluster, node| column(&get(cluster, node, "/v1/history?topic=plant/a"), "payload");
    let kept = values(&cluster, 0);
    let first: u32 = kept[0].as_str().unwrap().parse().unwrap();
    assert!((25..35).contains(&first), "{kept}");
    assert_eq!(kept, Value::from_iter((first..80).map(|round| round.to_string())));
    let (new, saved) = restored(&cluster, "", "");
    assert_eq!(
        (saved, values(&cluster, 2), values(&new, 0)),
        (json!(digest), kept.clone(), kept)
    );

    let table_count = || {
        let folders = std::fs::read_dir(new.data_dir(0).join("state/partitions")).unwrap();
        let tables = folders.flat_map(|folder| folder.unwrap().path().read_dir().unwrap());
        tables.count()
    };
    assert!(table_count() >= 7, "{}", table_count());
    run(&new, "history delete plant --yes");
    wait::until("the end of the partitions", TIMEOUT, || {
        (table_count() == 0).then_some(())
    });
}
