//! A node that was down until the others had purged the log it needs catches up by snapshot, while they keep serving.
//!
//! The long form:
//!
//! ```text
//! BANYAN_WRITES=100000 cargo test --release -p banyan-node --test nodes snapshot_catch_up:: -- --include-ignored --nocapture
//! ```
//!
//! | variable | meaning | short form |
//! |---|---|---|
//! | `BANYAN_WRITES` | minimum number of acknowledged writes while the node is down | 10,000 |
//! | `BANYAN_KEEP` | any value: keep data and logs of the nodes | |

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::{Duration, Instant};

use banyan_mqtt::QoS;
use banyan_testing::client::{Client, ConnectOptions, message};
use banyan_testing::cluster::Cluster;
use banyan_testing::evidence::{Evidence, read_state};
use banyan_testing::load::{Load, LoadOptions};
use banyan_testing::{number_from_environment, wait};

/// Longest time without any acknowledged write while a majority is up.
const PATIENCE: Duration = Duration::from_secs(30);
/// Time to transfer the state and apply the log after it, under load.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(120);
/// The node that is stopped.
const AWAY: usize = 2;

/// The smallest possible files, so that few writes suffice for the log to be purged.
const SMALL_FILES: &[(&str, &str)] = &[
    ("log_segment_bytes", "1 MiB"),
    ("log_keep_bytes", "0"),
    ("checkpoint_bytes", "1 MiB"),
];

/// For large values.
const SHORT_LOG: &[(&str, &str)] = &[("log_keep_bytes", "0"), ("checkpoint_bytes", "4 MiB")];
const MIB: usize = 1024 * 1024;

#[test]
#[ignore = "slow"]
fn node_behind_purged_log_catches_up_by_snapshot() {
    let writes = number_from_environment("BANYAN_WRITES", 10_000) as u64;
    let cluster = Cluster::start(3, SMALL_FILES);
    let options = LoadOptions {
        payload_bytes: 400,
        ..LoadOptions::default()
    };
    let writers = Load::run(&cluster, options, |load| {
        load.wait_until_acknowledged(writes / 20, PATIENCE);
        assert!(cluster.stop(AWAY).success(), "node 3 stops cleanly");
        let last_log_index = |index| cluster.member(index).and_then(|member| member.last_log_index);
        // Node 3 cannot have more of the log than the others have now.
        let held = last_log_index(0).max(last_log_index(1)).expect("nodes 1 and 2 answer");
        let begin = load.acknowledged();
        load.wait_until_acknowledged(begin + writes, PATIENCE);
        // The load continues until the log is purged.
        wait::until("log purged beyond the position of node 3", CATCH_UP_TIMEOUT, || {
            let purged = |index| cluster.member(index).and_then(|member| member.purged_index);
            (purged(0) > Some(held) && purged(1) > Some(held)).then_some(())
        });
        let missed = load.acknowledged() - begin;
        let purged = cluster
            .member(0)
            .and_then(|member| member.purged_index)
            .unwrap_or_default();
        println!(
            "node 3 has the log up to {held} at most and missed {missed} writes; node 1 has purged up to {purged}"
        );

        let started = Instant::now();
        let (before, mut served) = (load.acknowledged(), 0);
        cluster.start_node(AWAY);
        wait::until("node 3 with the state of the others", CATCH_UP_TIMEOUT, || {
            let caught_up = cluster.member(AWAY)?.applied_index? > purged;
            served = load.acknowledged() - before;
            caught_up.then_some(())
        });
        println!(
            "caught up after {} ms, {served} writes were acknowledged meanwhile",
            started.elapsed().as_millis()
        );
        assert!(served > 0, "the others served meanwhile");
        // Its own log starts after the snapshot, so it cannot have received the purged entries.
        let log_start = cluster.member(AWAY).and_then(|member| member.purged_index);
        assert!(
            log_start > Some(held),
            "node 3 has purged {log_start:?} only: it did not install a snapshot"
        );
        load.wait_until_acknowledged(load.acknowledged() + 500, PATIENCE);
    });
    let members = cluster.wait_until_equal();
    println!(
        "digest {} on {} nodes",
        members[0].digest.as_deref().unwrap_or("?"),
        members.len()
    );
    check(&cluster, &writers);

    // The installed snapshot is durable.
    cluster.kill_all();
    cluster.start_all();
    cluster.wait_until_equal();
    println!("{}", check(&cluster, &writers));
}

/// The log grows faster than a snapshot is installed, and little of it is kept: purging must wait for a node that is
/// catching up, otherwise it would receive one snapshot after another. It waits for 256 MiB, which the writers must not reach
/// meanwhile, however slow the disk is.
#[test]
#[ignore = "slow"]
fn node_catches_up_under_load() {
    /// A new leader begins again.
    const SNAPSHOTS_MAX: usize = 2;
    let cluster = Cluster::start(3, SMALL_FILES);
    let options = LoadOptions {
        payload_bytes: 1_000,
        // Otherwise the state would grow during each catch-up, and make the next one longer.
        growing_writes: 1_000,
        ..LoadOptions::default()
    };
    Load::run(&cluster, options, |load| {
        for _ in 0..3 {
            load.wait_until_acknowledged(load.acknowledged() + 500, PATIENCE);
            cluster.kill(AWAY);
            let purged = |index| cluster.member(index).and_then(|member| member.purged_index);
            let held = cluster.member(0).and_then(|member| member.last_log_index);
            wait::until("log purged beyond the position of node 3", CATCH_UP_TIMEOUT, || {
                (purged(0) > held && purged(1) > held).then_some(())
            });
            cluster.start_node(AWAY);
        }
    });
    cluster.wait_until_equal();
    let snapshots = cluster.log(AWAY).matches("snapshot installed").count();
    println!("{snapshots} snapshots for 3 absences");
    assert!(
        (1..=3 * SNAPSHOTS_MAX).contains(&snapshots),
        "{snapshots} snapshots for 3 absences"
    );
}

/// A node that loads a snapshot is unresponsive for so long that the leader closes the connection: the transferred part
/// is not sent again.
#[test]
fn interrupted_snapshot_transfer_resumes() {
    const VALUES: usize = 32;
    const VALUE_BYTES: usize = 256 * 1024;
    /// Longer than the 3 s of silence after which a connection counts as broken.
    const STANDSTILL: Duration = Duration::from_secs(5);
    let cluster = Cluster::start(3, SMALL_FILES);
    leave_behind(&cluster, VALUES, &vec![1; VALUE_BYTES]);

    // The transfer takes eight seconds.
    cluster.spawn_with(AWAY, &[("catch_up_rate_max", "1 MiB"), ("topic_cache_bytes", "12345")]);
    let count = |index, text: &str| cluster.log(index).matches(text).count();
    let mut attempts = 0;
    wait::until("snapshot that goes on where it broke off", CATCH_UP_TIMEOUT, || {
        if [0, 1]
            .iter()
            .any(|&index| count(index, "resuming a snapshot transfer") > 0)
        {
            return Some(());
        }
        let begun = count(AWAY, "receiving a snapshot");
        if begun == std::mem::replace(&mut attempts, begun) {
            return None;
        }
        wait::let_run(STANDSTILL / 2); // some of it comes
        cluster.pause(AWAY);
        wait::let_run(STANDSTILL);
        cluster.resume(AWAY);
        None
    });
    cluster.wait_until_equal();
    assert_eq!(count(AWAY, "snapshot installed"), 1);
    wait::until("topic cache of the installed state", PATIENCE, || {
        (count(AWAY, "topic cache loaded topics=32 topic_cache_bytes=12345") == 1).then_some(())
    });
}

/// More is written during the transfer of a snapshot than a leader holds for any other follower, and the transfer is interrupted too.
#[test]
#[ignore = "slow"]
fn the_log_is_held_in_proportion_to_a_snapshot() {
    const SNAPSHOT_MIB: usize = 128;
    /// The log is held up to four times this size.
    const LOADED_MIB: usize = 80;
    const WRITTEN_MIB: usize = 280;
    /// A transfer is given up after a minute without progress. On a slow machine, the writes take longer.
    const PAUSE_MAX: Duration = Duration::from_secs(40);
    let cluster = Cluster::start(3, SHORT_LOG);
    // Cannot be compressed, so the files of node 3 show the progress.
    let value: Vec<u8> = rand::random_iter().take(MIB).collect();
    let mut writer = leave_behind(&cluster, SNAPSHOT_MIB, &value);

    cluster.spawn_with(AWAY, &[("catch_up_rate_max", "12 MiB")]);
    wait::until("most of the snapshot", CATCH_UP_TIMEOUT, || {
        (bytes_below(&cluster.data_dir(AWAY).join("state")) >= (LOADED_MIB * MIB) as u64).then_some(())
    });
    cluster.pause(AWAY);
    let mut paused_at = Instant::now();
    for _ in 0..WRITTEN_MIB {
        write_large(&mut writer, 0, &value);
        if paused_at.elapsed() > PAUSE_MAX {
            let resumed = || [0, 1].map(|index| cluster.log(index).matches("resuming a snapshot transfer").count());
            let loaded = || bytes_below(&cluster.data_dir(AWAY).join("state"));
            let before = resumed();
            cluster.resume(AWAY);
            wait::until("resumed transfer", PATIENCE, || (resumed() != before).then_some(()));
            let before = loaded();
            wait::until("progress", PATIENCE, || (loaded() > before).then_some(()));
            cluster.pause(AWAY);
            paused_at = Instant::now();
        }
    }
    assert_eq!(cluster.log(AWAY).matches("snapshot installed").count(), 0);
    cluster.resume(AWAY);
    cluster.wait_until_equal();
    let log = cluster.log(AWAY);
    let begun = log.lines().filter_map(|line| line.split_once("receiving a snapshot"));
    let snapshots: BTreeSet<_> = begun.map(|(_, which)| which).collect();
    assert_eq!(snapshots.len(), 1, "{snapshots:#?}");
}

/// A follower that keeps receiving the log, but more slowly than it grows, must not fill the disk of the leader.
#[test]
#[ignore = "slow"]
fn the_log_is_purged_beyond_a_follower_that_is_too_slow() {
    /// Three times what a leader holds.
    const WRITTEN_MIB_MAX: usize = 768;
    let cluster = Cluster::new(3, SHORT_LOG);
    (0..AWAY).for_each(|index| cluster.spawn_with(index, &[("bootstrap_majority", "true")]));
    let leader = cluster.wait_for_leader();
    let link = cluster.spawn_behind_slow_link(AWAY, Duration::ZERO);
    cluster.wait_until_equal();
    link.set_rate(MIB as u64);
    let mut writer = Client::connect_soon(cluster.mqtt(leader), &ConnectOptions::v5("writer"));
    let is_purged = (0..WRITTEN_MIB_MAX).any(|_| {
        write_large(&mut writer, 0, &vec![1; MIB]);
        cluster.log(AWAY).contains("receiving a snapshot")
    });
    assert!(is_purged, "the log is still held for node 3");
    link.set_rate(u64::MAX);
    cluster.wait_until_equal();
}

/// Stops node 3, and writes `value` to as many `topics` until the others have purged a write to each, so that
/// their snapshots contain all of them. Returns the writer.
fn leave_behind(cluster: &Cluster, topics: usize, value: &[u8]) -> Client {
    assert!(cluster.stop(AWAY).success(), "node 3 stops cleanly");
    let mut writer = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("writer"));
    (0..topics).for_each(|number| write_large(&mut writer, number, value));
    let written = cluster.member(0).expect("node 1 answers").last_log_index;
    wait::until("log purged beyond the last new topic", CATCH_UP_TIMEOUT, || {
        write_large(&mut writer, 0, value);
        let purged = |index| cluster.member(index).and_then(|member| member.purged_index);
        (purged(0) > written && purged(1) > written).then_some(())
    });
    writer
}

/// Each topic gets another variant of `value`.
fn write_large(writer: &mut Client, number: usize, value: &[u8]) {
    let value = [&number.to_be_bytes(), value].concat();
    let write = message(&format!("large/{number}"), value, QoS::AtLeastOnce, true);
    let ack = writer.publish(write).expect("a PUBACK");
    assert!(!ack.reason.is_failure(), "{}", ack.reason);
}

/// The space that the files below `path` take on the disk.
fn bytes_below(path: &Path) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| bytes_below(&entry.path())).sum(),
        Err(_) => fs::metadata(path).map_or(0, |file| file.blocks() * 512),
    }
}

fn check(cluster: &Cluster, writers: &[banyan_testing::load::WriterLog]) -> banyan_testing::evidence::Summary {
    let state = read_state(cluster, AWAY);
    assert!(read_state(cluster, 0) == state, "nodes 1 and 3 have different states");
    Evidence {
        writers,
        observers: &[],
        state: &state,
    }
    .check()
}
