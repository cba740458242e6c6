//! A node whose state is damaged keeps its id and its vote, and takes the state from any member.

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::wait;

use crate::membership::listed::{under_writes, wait_for_voters};

const SECRET: &str = "the secret of these nodes";
const VALUE_BYTES: usize = 2_000_000;
const VALUE_COUNT: usize = 4;
/// Little log is kept, and no table stays in the cache. Without a scrub, each test decides which reader meets the damage.
const SETTINGS: &[(&str, &str)] = &[
    ("log_segment_bytes", "1 MiB"),
    ("log_keep_bytes", "0"),
    ("block_cache_bytes", "1 MiB"),
    ("scrub_s", "0"),
];
const SCRUB: (&str, &str) = ("scrub_s", "2");
/// A copy takes four seconds.
const SLOW_COPY: (&str, &str) = ("catch_up_rate_max", "2 MiB");

fn put(cluster: &Cluster, index: usize, topic: &str, value: &[u8]) {
    let url = cluster.url(index, &format!("/v1/topics/{topic}"));
    wait::until("a write", READY_TIMEOUT, || ureq::put(&url).send(value).ok());
}

fn put_large(cluster: &Cluster, index: usize, number: usize) {
    let value: Vec<u8> = rand::random_iter().take(VALUE_BYTES).collect();
    put(cluster, index, &format!("v/{number}"), &value);
}

/// The tables that contain a large value, the oldest first.
fn large_tables(directory: &Path) -> Vec<PathBuf> {
    let mut tables = Vec::new();
    for path in fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
    {
        let is_large = path.metadata().is_ok_and(|file| file.len() > VALUE_BYTES as u64);
        match directory.ends_with("tables") {
            true => tables.extend(is_large.then_some(path)),
            false => tables.extend(large_tables(&path)),
        }
    }
    tables.sort_by_key(|path| path.file_name()?.to_str()?.parse::<u64>().ok());
    tables
}

/// Whether the flush of `table` has ended. Until then, a start deletes the table.
fn is_listed(table: &Path) -> bool {
    let modified = |path: &Path| path.metadata().and_then(|file| file.modified()).ok();
    let list = table.parent().unwrap().with_file_name("current");
    modified(table).is_some_and(|written| modified(&list) >= Some(written))
}

/// Writes large values, until each running node has them in a table and has purged the log that was there before.
fn fill(cluster: &Cluster) {
    let running = Vec::from_iter(cluster.indexes().filter(|index| cluster.pid(*index).is_some()));
    let before = cluster.member(running[0]).unwrap().last_log_index;
    let mut numbers = 0..;
    wait::until("tables and a purged log", 4 * READY_TIMEOUT, || {
        let number = numbers.next()?;
        put_large(cluster, running[0], number.min(VALUE_COUNT - 1));
        let is_done = |index: &usize| {
            cluster
                .member(*index)
                .is_some_and(|member| member.purged_index > before)
                && large_tables(&cluster.data_dir(*index).join("state"))
                    .first()
                    .is_some_and(|table| is_listed(table))
        };
        (number >= VALUE_COUNT && running.iter().all(is_done)).then_some(())
    });
    cluster.wait_until_equal();
}

fn filled(size: usize, settings: &[(&str, &str)]) -> Cluster {
    let cluster = Cluster::start(size, &[SETTINGS, settings].concat());
    fill(&cluster);
    cluster
}

/// Flips a bit in the first large value of the oldest table, and returns that table. A second call repairs it.
fn flip_in_table(cluster: &Cluster, index: usize) -> PathBuf {
    let table = large_tables(&cluster.data_dir(index).join("state")).remove(0);
    let (file, mut byte) = (OpenOptions::new().read(true).write(true).open(&table).unwrap(), [0]);
    file.read_exact_at(&mut byte, VALUE_BYTES as u64 / 2).unwrap();
    file.write_all_at(&[byte[0] ^ 4], VALUE_BYTES as u64 / 2).unwrap();
    table
}

fn wait_for_lines(cluster: &Cluster, index: usize, line: &str, count: usize) {
    wait::until(line, READY_TIMEOUT, || {
        (cluster.log(index).matches(line).count() >= count).then_some(())
    });
}

fn wait_for_condition(cluster: &Cluster, index: usize, condition: &str) {
    wait::until(condition, READY_TIMEOUT, || {
        let answer = cluster.get(index, "/health/ready");
        answer.filter(|(status, body)| *status == 503 && body.contains(condition))
    });
}

fn wait_until_replaced(cluster: &Cluster, index: usize) {
    wait_for_lines(cluster, index, "damaged state replaced", 1);
    cluster.wait_until_ready(index);
    assert!(!cluster.data_dir(index).join("damaged").exists());
    assert!(!cluster.data_dir(index).join("removed-1").exists());
    assert_has_first_value(cluster, index);
}

fn assert_has_first_value(cluster: &Cluster, index: usize) {
    let value = ureq::get(cluster.url(index, "/v1/topics/v/0")).call();
    assert_eq!(value.unwrap().body_mut().read_to_vec().unwrap().len(), VALUE_BYTES);
}

/// The leader, and then the others.
fn roles(cluster: &Cluster) -> [usize; 3] {
    let leader = cluster.wait_for_leader();
    [0, 1, 2].map(|offset| (leader + offset) % 3)
}

#[test]
fn a_leader_meets_its_damage_while_it_sends_a_snapshot_to_a_new_disk() {
    let cluster = Cluster::growing(3, 0, SETTINGS);
    cluster.list_nodes(3);
    cluster.indexes().for_each(|index| cluster.spawn_listed(index, SECRET));
    wait_for_voters(&cluster, &[1, 2, 3]);
    fill(&cluster);
    let [leader, emptied, _] = roles(&cluster);
    let voters = Vec::from_iter((1..=4).filter(|id| *id != cluster.member(emptied).unwrap().id));
    cluster.kill(emptied);
    fs::remove_dir_all(cluster.data_dir(emptied)).unwrap();
    flip_in_table(&cluster, leader);
    cluster.spawn_listed(emptied, SECRET);
    wait_for_voters(&cluster, &voters);
    wait_until_replaced(&cluster, leader);
    assert_has_first_value(&cluster, emptied);
    assert!(!large_tables(&cluster.data_dir(leader).join("removed-state")).is_empty());
}

#[test]
fn a_start_deletes_no_table_for_a_missing_file() {
    let cluster = filled(1, &[]);
    let (state, away) = (cluster.data_dir(0).join("state"), cluster.data_dir(0).join("away"));
    for lsm in ["0", "2"] {
        assert!(cluster.stop(0).success());
        fs::remove_file(state.join("keyspaces").join(lsm).join("current")).unwrap();
        cluster.start_node(0);
        assert_has_first_value(&cluster, 0);
    }
    assert!(cluster.stop(0).success());
    fs::rename(state.join("keyspaces/0"), &away).unwrap();
    cluster.spawn(0);
    assert_eq!(cluster.wait_for_end(0).code(), Some(3));
    fs::rename(&away, state.join("keyspaces/0")).unwrap();
    cluster.start_node(0);
    assert_has_first_value(&cluster, 0);
}

#[test]
fn a_state_behind_a_link_is_replaced_at_its_place() {
    let cluster = filled(2, &[SCRUB]);
    assert!(cluster.stop(0).success());
    let (state, place) = (
        cluster.data_dir(0).join("state"),
        cluster.data_dir(0).with_extension("other-disk"),
    );
    fs::rename(&state, &place).unwrap();
    std::os::unix::fs::symlink(&place, &state).unwrap();
    fs::create_dir(place.join("lost+found")).unwrap();
    flip_in_table(&cluster, 0);
    cluster.spawn(0);
    wait_until_replaced(&cluster, 0);
    assert!(state.is_symlink() && place.join("lost+found").exists());
}

#[test]
fn writes_continue_while_one_node_is_stopped_and_another_copies_the_state() {
    let cluster = filled(3, &[SCRUB, SLOW_COPY]);
    let [leader, stopped, sound] = roles(&cluster);
    under_writes(&cluster, || {
        assert!(cluster.stop(stopped).success());
        flip_in_table(&cluster, leader);
        wait_for_condition(&cluster, leader, "copies the state");
        cluster.wait_until_ready(sound);
        put(&cluster, sound, "during", b"copy");
        wait::until("the alarm", READY_TIMEOUT, || {
            cluster
                .get(sound, "/v1/cluster")?
                .1
                .find("it still votes, and copies the state")
        });
        assert_eq!(
            cluster.get(leader, "/v1/topics/during").map(|(status, _)| status),
            Some(503)
        );
        wait_until_replaced(&cluster, leader);
        cluster.start_node(stopped);
    });
    assert_eq!(cluster.get(leader, "/v1/topics/during"), Some((200, "copy".to_owned())));
}

#[test]
fn two_of_three_are_damaged_at_once() {
    let cluster = filled(3, &[SCRUB]);
    let [leader, follower, _] = roles(&cluster);
    under_writes(&cluster, || {
        flip_in_table(&cluster, leader);
        flip_in_table(&cluster, follower);
        wait_until_replaced(&cluster, leader);
        wait_until_replaced(&cluster, follower);
    });
    cluster.wait_until_equal();
}

#[test]
fn the_longest_log_gets_its_state_from_a_node_that_cannot_be_elected() {
    let cluster = filled(3, &[]);
    cluster.kill(2);
    cluster.wait_for_leader();
    put(&cluster, 0, "late", b"value");
    cluster.kill_all();
    fs::remove_dir_all(cluster.data_dir(0).join("state")).unwrap();
    cluster.spawn(0);
    cluster.spawn(2);
    wait_until_replaced(&cluster, 0);
    cluster.wait_until_ready(2);
    assert_eq!(cluster.get(2, "/v1/topics/late"), Some((200, "value".to_owned())));
}

#[test]
fn one_of_two_waits_for_the_other_and_survives_kills() {
    let cluster = filled(2, &[SLOW_COPY]);
    cluster.kill_all();
    let table = flip_in_table(&cluster, 0);
    let damaged = fs::read(&table).unwrap();
    cluster.spawn(0);
    wait_for_condition(
        &cluster,
        0,
        "waits for a copy of the state (node 2: it does not answer)",
    );
    assert_eq!(cluster.get(0, "/health/live").map(|(status, _)| status), Some(200));
    assert!(fs::read(&table).unwrap() == damaged, "there is no source yet");

    cluster.spawn(1);
    for line in [
        "damaged state moved aside",
        "receiving a copy",
        "running without a state",
        "receiving a copy",
    ] {
        let count = cluster.log(0).matches(line).count();
        wait_for_lines(&cluster, 0, line, if line.ends_with("aside") { 1 } else { count + 1 });
        cluster.kill(0);
        cluster.spawn(0);
    }
    wait_for_condition(&cluster, 0, "copies the state");
    cluster.kill(1);
    wait_for_condition(&cluster, 0, "waits for a copy");
    cluster.spawn(1);
    wait_for_lines(&cluster, 1, "copy of the state sent", 1);
    cluster.kill(0);
    cluster.start_node(0);
    cluster.wait_until_equal();
    let kept = large_tables(&cluster.data_dir(0).join("removed-state"));
    assert!(
        fs::read(&kept[0]).unwrap() == damaged,
        "a later attempt has replaced it"
    );
}

#[test]
fn a_damaged_node_behind_the_purged_log_takes_the_snapshot_of_the_leader() {
    let cluster = filled(3, &[]);
    cluster.kill(0);
    cluster.wait_for_leader();
    fill(&cluster);
    fill(&cluster);
    fs::remove_file(cluster.data_dir(0).join("state/version")).unwrap();
    cluster.spawn(0);
    wait_until_replaced(&cluster, 0);
    assert!(cluster.log(0).contains("receiving a snapshot"));
    cluster.wait_until_equal();
}

#[test]
fn a_single_node_derives_its_state_from_a_complete_log() {
    let cluster = Cluster::start(1, &[SETTINGS, &[SCRUB, ("log_keep_bytes", "1 GiB")]].concat());
    wait::until("a table", READY_TIMEOUT, || {
        (0..VALUE_COUNT).for_each(|number| put_large(&cluster, 0, number));
        large_tables(&cluster.data_dir(0).join("state")).pop()
    });
    let before = cluster.member(0).unwrap();
    flip_in_table(&cluster, 0);
    wait_until_replaced(&cluster, 0);
    let after = cluster.member(0).unwrap();
    assert_eq!(
        (after.revision, after.topic_count),
        (before.revision, before.topic_count)
    );
}

#[test]
fn a_single_node_without_a_source_exits_and_passing_damage_is_forgiven() {
    let cluster = filled(1, &[SCRUB]);
    let table = flip_in_table(&cluster, 0);
    assert_eq!(cluster.wait_for_end(0).code(), Some(3));
    cluster.spawn(0);
    assert_eq!(cluster.wait_for_end(0).code(), Some(3));
    let log = cluster.log(0);
    let last_line = log.lines().last().unwrap();
    assert!(last_line.contains("the data of this node is damaged"), "{last_line}");
    assert!(table.exists() && !cluster.data_dir(0).join("removed-state").exists());

    flip_in_table(&cluster, 0);
    cluster.start_node(0);
    assert!(cluster.log(0).contains("no damage is left"));
    assert!(!cluster.data_dir(0).join("damaged").exists());
}

/// A file system in memory, as long as this value lives.
struct Volume(PathBuf);

impl Drop for Volume {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

#[test]
#[ignore = "needs root, to mount a file system"]
fn the_damaged_state_makes_room_for_its_copy() {
    let cluster = Cluster::new(2, &[SETTINGS, &[SCRUB]].concat());
    let volume = Volume(cluster.data_dir(0));
    fs::create_dir_all(&volume.0).unwrap();
    let mount = |options: &str| {
        let status = Command::new("mount")
            .args(["-t", "tmpfs", "-o", options, "tmpfs"])
            .arg(&volume.0)
            .status();
        assert!(
            status.unwrap().success(),
            "a tmpfs cannot be mounted: this test needs root"
        );
    };
    mount("size=256m,mode=700");
    cluster.start_all();
    (0..4 * VALUE_COUNT).for_each(|number| put_large(&cluster, 0, number));
    fill(&cluster);
    assert!(cluster.stop(0).success());
    let space = rustix::fs::statvfs(&volume.0).unwrap();
    let used_bytes = (space.f_blocks - space.f_bfree) * space.f_frsize;
    mount(&format!(
        "remount,size={}",
        used_bytes + (3 * VALUE_COUNT * VALUE_BYTES) as u64
    ));
    flip_in_table(&cluster, 0);
    cluster.spawn(0);
    wait_until_replaced(&cluster, 0);
    assert!(!volume.0.join("removed-state").exists());
    assert_eq!(cluster.log(0).matches("receiving a copy").count(), 1);
}
