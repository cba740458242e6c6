//! Stored data directories of earlier versions are opened by the current program.

use std::fs;
use std::process::Command;

use banyan_testing::cluster::Cluster;

use super::{SETTINGS, archive, contents, level_3, level_4, level_5};

/// For each level, the data directory of a node that was stopped, and of one that was killed.
const KEPT: &[&str] = &[
    "level-1-stopped",
    "level-1-killed",
    "level-2-stopped",
    "level-2-killed",
    "level-3-stopped",
    "level-3-killed",
    "level-4-stopped",
    "level-4-killed",
    "level-5-stopped",
    "level-5-killed",
];

#[test]
fn data_of_earlier_versions_is_readable() {
    for name in KEPT {
        let cluster = Cluster::new(1, SETTINGS);
        fs::create_dir_all(cluster.data_dir(0)).expect("a directory");
        let unpacked = Command::new("tar")
            .arg("-xzf")
            .arg(archive(name))
            .arg("-C")
            .arg(cluster.data_dir(0))
            .status();
        assert!(unpacked.expect("tar runs").success(), "{name}");
        cluster.start_all();
        contents::check(&cluster);
        // The current program can also reopen the data after it has written to it.
        cluster.restart(0);
        cluster.wait_until_equal();
        if *name >= "level-5" {
            level_5::check(&cluster);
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
