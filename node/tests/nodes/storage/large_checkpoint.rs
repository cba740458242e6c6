//! Checkpoints that are written directly as tables. Those of the other tests are small, and go through the store's journal.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, thread};

use banyan_mqtt::QoS;
use banyan_testing::client::{Client, ConnectOptions, message};
use banyan_testing::cluster::Cluster;
use banyan_testing::wait;
use xxhash_rust::xxh3::xxh3_64_with_seed;

const PATIENCE: Duration = Duration::from_secs(60);
const VALUE_BYTES: usize = 64 * 1024;

fn topic(number: usize) -> String {
    format!("large/{number}")
}

/// Text that does not compress, so that a table with one value is larger than it.
fn value(number: usize) -> String {
    let word = |at: usize| xxh3_64_with_seed(&at.to_le_bytes(), number as u64);
    (0..VALUE_BYTES / 16).map(|at| format!("{:016x}", word(at))).collect()
}

fn tables(data_dir: &Path) -> BTreeSet<PathBuf> {
    let list = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten();
    let keyspaces = list(data_dir.join("state/keyspaces"));
    let files = keyspaces.flat_map(|keyspace| list(keyspace.path().join("tables")));
    let large = files.filter(|file| file.metadata().is_ok_and(|file| file.len() > VALUE_BYTES as u64));
    large.map(|file| file.path()).collect()
}

#[test]
#[ignore = "slow"]
fn acknowledged_writes_survive_kills_while_tables_are_written() {
    // Tables are written from 16 MiB on. With a short log, smaller checkpoints would come first.
    let cluster = Cluster::start(1, &[("checkpoint_bytes", "17 MiB"), ("log_keep_bytes", "1 GiB")]);
    let mut acknowledged = 0;
    // A kill during the first table of a start, then during the second.
    for new_tables in [1, 2] {
        let before = tables(&cluster.data_dir(0));
        let mut writer = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("writer"));
        thread::scope(|scope| {
            scope.spawn(|| {
                let write = |number| message(&topic(number), value(number), QoS::AtLeastOnce, true);
                while let Ok(ack) = writer.publish(write(acknowledged)) {
                    assert!(!ack.reason.is_failure(), "{}", ack.reason);
                    acknowledged += 1;
                    assert!(acknowledged < 2000, "no table was written");
                }
            });
            wait::until("new table", PATIENCE, || {
                (tables(&cluster.data_dir(0)).difference(&before).count() >= new_tables).then_some(())
            });
            cluster.kill(0);
        });
        cluster.start_node(0);
    }
    assert!(acknowledged * VALUE_BYTES > 16 << 20, "only {acknowledged} writes");
    for number in 0..acknowledged {
        let (status, body) = cluster
            .get(0, &format!("/v1/topics/{}", topic(number)))
            .expect("an answer");
        assert!(status == 200 && body.contains(&value(number)), "{number}: {status}");
    }
}
