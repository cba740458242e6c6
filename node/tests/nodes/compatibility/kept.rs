//! Stored data directories of earlier versions are opened by the current program.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use banyan_backup::offline::recover::Recovery;
use banyan_consensus::apply::checkpoint_mark;
use banyan_testing::cluster::Cluster;
use banyan_testing::preload;

use super::{KEPT_FOLDER, SETTINGS, archive, contents, level_3, level_4, level_5, level_6};

/// For each level, the data directory of a node that was stopped, and of one that was killed. Each has the digest of its state after
/// a replay of its log, as `banyanctl recover` of version 0.5 prints it.
const KEPT: &[(&str, &str)] = &[
    ("level-1-stopped", "633736593b0bbe59de487553a5f74484"),
    ("level-1-killed", "e2f888035befd4239c7a9612f782675c"),
    ("level-2-stopped", "627e47e8d78f5edfaaf1c8da51b6bc68"),
    ("level-2-killed", "bfeb12041506d4e7825dc51ba49c1bc0"),
    ("level-3-stopped", "b522f052257a49639670146e61e354f6"),
    ("level-3-killed", "6fd958ce793e9d6a4d8e030af4158285"),
    ("level-4-stopped", "34cdf594e4d6a6f05410dd160f453f88"),
    ("level-4-killed", "4f097c43e0d3c6c8617ced04d7ab4b53"),
    ("level-5-stopped", "68cdf9e84c41fc52f41e38056374a4c5"),
    ("level-5-killed", "27cb8a7c0b24490753d84be4998b5427"),
    ("level-6-stopped", "1b15f3efb178ae947a1e72ef5de06d86"),
    ("level-6-killed", "98c85f38d23dfb1c7102ba1daedc9061"),
];

/// The node's clock shows this much after the writing of an archive, whatever the date: a history keeps its values only for a week.
const TIME_AT_REST: Duration = Duration::from_secs(3_600);

/// The time since the last change of an unpacked directory.
fn age_of(data_dir: &Path) -> Duration {
    let changed_at = fs::metadata(data_dir).and_then(|metadata| metadata.modified());
    changed_at.expect("a directory").elapsed().unwrap_or_default()
}

fn unpack(archive: &Path, data_dir: &Path) {
    fs::create_dir_all(data_dir).expect("a directory");
    let unpacked = Command::new("tar")
        .arg("-xzf")
        .arg(archive)
        .arg("-C")
        .arg(data_dir)
        .status();
    assert!(unpacked.expect("tar runs").success(), "{archive:?}");
}

/// The digest that the current program computes for a kept archive. Archives that are made anew have other ones.
fn replayed_digest(name: &str) -> String {
    let folder = tempfile::tempdir().expect("a directory");
    let data_dir = folder.path().join("data");
    unpack(&Path::new(KEPT_FOLDER).join(format!("{name}.tar.gz")), &data_dir);
    if name.ends_with("killed") {
        // No entry of its log is purged, so the replay can begin with the first one.
        fs::remove_dir_all(data_dir.join("state")).expect("a store");
        let _may_be_missing = fs::remove_file(data_dir.join(checkpoint_mark::FILE));
    }
    let recovery = Recovery::open(&data_dir).expect("a readable directory");
    let peer_address = recovery.peer_address(None).expect("a member");
    let recovered = recovery.run(&peer_address, 0, &mut |_, _| {});
    recovered.expect("a valid state").digest.to_string()
}

/// Members of different versions apply one log, so apply must store the same bytes as the version that wrote it.
#[test]
fn logs_of_earlier_versions_replay_to_the_same_digest() {
    // Side by side, since each mostly waits for threads of low priority.
    thread::scope(|scope| {
        for (name, digest) in KEPT {
            scope.spawn(move || assert_eq!(replayed_digest(name), *digest, "{name}"));
        }
    });
}

#[test]
fn data_of_stopped_nodes_of_earlier_versions_is_readable() {
    check_each("stopped");
}

#[test]
fn data_of_killed_nodes_of_earlier_versions_is_readable() {
    check_each("killed");
}

fn check_each(ending: &str) {
    for (name, _) in KEPT.iter().filter(|(name, _)| name.ends_with(ending)) {
        let cluster = Cluster::new(1, SETTINGS);
        unpack(&archive(name), &cluster.data_dir(0));
        let clock = preload::earlier_clock(&cluster, age_of(&cluster.data_dir(0)).saturating_sub(TIME_AT_REST));
        let start = || {
            cluster.spawn_in(0, &[("LD_PRELOAD", &clock)]);
            cluster.wait_until_ready(0);
        };
        start();
        contents::check(&cluster);
        // The current program can also reopen the data after it has written to it.
        assert!(cluster.stop(0).success());
        start();
        cluster.wait_until_equal();
        if *name >= "level-6" {
            level_6::check(&cluster);
        }
        if *name >= "level-5" {
            level_5::check(&cluster, name.starts_with("level-5"));
        }
        if *name >= "level-4" {
            level_4::check(&cluster);
        }
        if *name >= "level-3" {
            level_3::check(&cluster);
        }
        println!("{name}: everything found");
    }
}
