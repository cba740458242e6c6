//! Today's program opens the single nodes of each feature level.

use std::fs;
use std::path::Path;
use std::thread;

use banyan_backup::offline::recover::Recovery;
use banyan_consensus::apply::checkpoint_mark;
use banyan_testing::cluster::Cluster;

use super::archives::{self, Clock, KEPT_FOLDER};
use super::{SETTINGS, Source, check_levels, contents};

/// For each level, the data directory of a node that was stopped, and of one that was killed. Each has the digest of its state after
/// a replay of its log, as a released `banyanctl recover` prints it.
const KEPT: &[(u16, &str, &str)] = &[
    (1, "stopped", "633736593b0bbe59de487553a5f74484"),
    (1, "killed", "e2f888035befd4239c7a9612f782675c"),
    (2, "stopped", "627e47e8d78f5edfaaf1c8da51b6bc68"),
    (2, "killed", "bfeb12041506d4e7825dc51ba49c1bc0"),
    (3, "stopped", "b522f052257a49639670146e61e354f6"),
    (3, "killed", "6fd958ce793e9d6a4d8e030af4158285"),
    (4, "stopped", "34cdf594e4d6a6f05410dd160f453f88"),
    (4, "killed", "4f097c43e0d3c6c8617ced04d7ab4b53"),
    (5, "stopped", "68cdf9e84c41fc52f41e38056374a4c5"),
    (5, "killed", "27cb8a7c0b24490753d84be4998b5427"),
    (6, "stopped", "1b15f3efb178ae947a1e72ef5de06d86"),
    (6, "killed", "98c85f38d23dfb1c7102ba1daedc9061"),
    (7, "stopped", "10ceffe4b8dbd9d90806f42bded79326"),
    (7, "killed", "84db13186b1c66ac3b1dae49848664a3"),
];

/// The digest that today's program computes for a kept archive. Archives that are made anew have other ones.
fn replayed_digest(level: u16, ending: &str) -> String {
    let folder = archives::unpacked(&Path::new(KEPT_FOLDER).join(format!("level-{level}-{ending}.tar.gz")));
    let data_dir = folder.path();
    if ending == "killed" {
        // No entry of its log is purged, so the replay can begin with the first one.
        fs::remove_dir_all(data_dir.join("state")).expect("a store");
        let _may_be_missing = fs::remove_file(data_dir.join(checkpoint_mark::FILE));
    }
    let recovery = Recovery::open(data_dir).expect("a readable directory");
    let peer_address = recovery.peer_address(None).expect("a member");
    let recovered = recovery.run(&peer_address, 0, &mut |_, _| {});
    recovered.expect("a valid state").digest.to_string()
}

/// Members of different versions apply one log, so apply must store the same bytes as the version that wrote it.
#[test]
fn logs_of_earlier_versions_replay_to_the_same_digest() {
    // Side by side, since each mostly waits for threads of low priority.
    thread::scope(|scope| {
        for &(level, ending, digest) in KEPT {
            scope.spawn(move || assert_eq!(replayed_digest(level, ending), digest, "level {level}, {ending}"));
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
    for &(level, ..) in KEPT.iter().filter(|kept| kept.1 == ending) {
        println!("level {level}");
        let cluster = Cluster::new(1, SETTINGS);
        archives::unpack(&archives::path(level, ending), &cluster.data_dir(0));
        super::log_in(&cluster, level);
        let clock = Clock::after(&cluster.data_dir(0), &cluster);
        clock.start(&cluster, &[0]);
        contents::check(&cluster);
        // Today's program can also reopen the data after it has written to it.
        assert!(cluster.stop(0).success());
        clock.start(&cluster, &[0]);
        check_levels(&cluster, level, Source::Node);
    }
}
