//! The files of the log under steady load.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use banyan_mqtt::QoS;
use banyan_testing::client::{Client, ConnectOptions, message};
use banyan_testing::cluster::Cluster;
use banyan_testing::wait;

const PATIENCE: Duration = Duration::from_secs(60);

/// A checkpoint begins after every 8 MiB of log. From the third on, each purges as much.
const SETTINGS: &[(&str, &str)] = &[("log_segment_bytes", "1 MiB"), ("log_keep_bytes", "16 MiB")];
const VALUE_BYTES: usize = 64 * 1024;
const WRITES_PER_CHECKPOINT: usize = 8 * 1024 * 1024 / VALUE_BYTES;

#[test]
fn purged_segments_are_reused_and_the_log_stops_growing() {
    let cluster = Cluster::start(1, SETTINGS);
    let mut writer = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("writer"));
    let member = || cluster.member(0).expect("the node answers");
    // They stay open, so that a removed file can be told from a new one.
    let mut files = BTreeMap::new();
    for checkpoint in 1..=6 {
        let before = member();
        for _ in 0..WRITES_PER_CHECKPOINT {
            let write = message("large", vec![checkpoint; VALUE_BYTES], QoS::AtLeastOnce, true);
            let ack = writer.publish(write).expect("a PUBACK");
            assert!(!ack.reason.is_failure(), "{}", ack.reason);
        }
        wait::until("checkpoint with its purge", PATIENCE, || {
            let now = member();
            let has_purged = checkpoint < 3 || now.purged_index > before.purged_index;
            (now.snapshot_index > before.snapshot_index && has_purged).then_some(())
        });
        let entries = fs::read_dir(cluster.data_dir(0).join("log")).expect("the log directory");
        // A file that is being renamed is found in the next round.
        for file in entries.filter_map(|entry| File::open(entry.ok()?.path()).ok()) {
            files.insert(file.metadata().expect("metadata").ino(), file);
        }
    }
    let all: Vec<_> = files.values().map(|file| file.metadata().expect("metadata")).collect();
    assert_eq!(all.iter().filter(|file| file.nlink() == 0).count(), 0, "removed files");
    let mebibytes = all.iter().map(MetadataExt::size).sum::<u64>() >> 20;
    assert!(mebibytes <= 32, "48 MiB of writes took {mebibytes} MiB of files");
}
