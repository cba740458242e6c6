//! Files that a node does not need: old segments of its log, and those of other programs.

use std::fs;
use std::path::PathBuf;

use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{banyanctl, wait};

use super::flipped_bits::kinds::{flip, tree};
use super::flipped_bits::{fill, noise, put, repairs};

const SETTINGS: &[(&str, &str)] = &[("scrub_s", "0"), ("log_segment_bytes", "1 MiB")];

fn segment(cluster: &Cluster, index: usize, number: u64) -> PathBuf {
    cluster.data_dir(index).join(format!("log/{number:016x}.log"))
}

/// Fills `count` segments at least.
fn write_segments(cluster: &Cluster, index: usize, count: u64) {
    for number in 0..count {
        put(cluster, index, &format!("large/{number}"), &noise(number, 900_000));
    }
    put(cluster, index, "kept", b"value");
}

fn assert_repaired(cluster: &Cluster, index: usize, count: u64) {
    wait::until("the repair", READY_TIMEOUT, || {
        cluster.assert_running(index);
        (repairs(cluster, index, "file") >= count).then_some(())
    });
    assert_eq!(cluster.get(index, "/v1/topics/kept"), Some((200, "value".to_owned())));
}

#[test]
fn a_leader_sends_a_snapshot_in_place_of_a_damaged_entry() {
    let cluster = Cluster::start(3, SETTINGS);
    let leader = cluster.wait_for_leader();
    let (lagging, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.kill(lagging);
    // More than the log keeps in memory.
    write_segments(&cluster, leader, 14);
    // From here on, nothing is committed without the node that lags.
    cluster.kill(other);
    flip(&segment(&cluster, leader, 3), 500_000);
    cluster.spawn(lagging);
    assert_repaired(&cluster, leader, 1);
    cluster.wait_until_ready(lagging);
    put(&cluster, lagging, "later", b"value");
    assert!(cluster.log(lagging).contains("snapshot installed"));
    cluster.wait_until_equal();
    let health = banyanctl::run_quietly(&cluster, &[leader], "health").stdout;
    assert!(
        health.contains("repaired") && health.contains("0000000000000003.log"),
        "{health}"
    );
}

#[test]
fn a_missing_old_segment_stops_nothing() {
    let cluster = Cluster::start(1, SETTINGS);
    write_segments(&cluster, 0, 8);
    fs::remove_file(segment(&cluster, 0, 1)).unwrap();
    assert_repaired(&cluster, 0, 1);

    assert!(cluster.stop(0).success());
    fs::remove_file(segment(&cluster, 0, 3)).unwrap();
    cluster.start_node(0);
    assert_repaired(&cluster, 0, 2);

    assert!(cluster.stop(0).success());
    fs::remove_file(segment(&cluster, 0, 5)).unwrap();
    flip(&segment(&cluster, 0, 6), 500_000);
    banyanctl::ok(
        &cluster,
        &[0],
        &format!("recover --yes --data-dir {}", cluster.data_dir(0).display()),
    );
    cluster.start_node(0);
    assert_repaired(&cluster, 0, 0);
}

#[test]
fn files_of_other_programs_prevent_no_start_and_are_kept() {
    let cluster = Cluster::new(1, SETTINGS);
    let data_dir = cluster.data_dir(0);
    fs::create_dir_all(data_dir.join("state/lost+found")).unwrap();
    cluster.start_all();
    fill(&cluster, || cluster.start_all());
    let mut folders = tree(&data_dir);
    folders.retain(|path| path.is_dir());
    folders.push(data_dir.clone());
    let is_foreign = |path: &PathBuf| path.metadata().is_ok_and(|file| file.is_file() && file.len() == 11);
    let foreign_count = || tree(&data_dir).into_iter().filter(is_foreign).count();
    // A NAS adds its folders again.
    for _ in 0..2 {
        for folder in &folders {
            fs::create_dir_all(folder.join("@eaDir")).unwrap();
            for name in ["@eaDir/index", "._0.jnl", "Thumbs.db"] {
                fs::write(folder.join(name), "not of ours").unwrap();
            }
        }
        let before = foreign_count();
        cluster.start_node(0);
        wait::until("the view", READY_TIMEOUT, || {
            cluster.get(0, "/v1/views/cities/rows")?.1.find("Bonn")
        });
        assert_repaired(&cluster, 0, 0);
        assert!(cluster.stop(0).success());
        assert!(foreign_count() >= before && !cluster.log(0).contains("damage"));
    }
    banyanctl::ok(
        &cluster,
        &[0],
        &format!("recover --yes --data-dir {}", data_dir.display()),
    );
}
