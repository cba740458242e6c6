//! Data directories with a part of another cluster, and starts that must leave damaged files as they are.

use std::fs;
use std::path::{Path, PathBuf};

use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::{banyanctl, wait};

use super::flipped_bits::kinds::{flip, tree};

/// A stopped node whose topic `owner` has the value `name`, after `write_count` writes.
fn stopped(name: &str, write_count: usize) -> Cluster {
    let cluster = Cluster::start(1, &[]);
    for _ in 0..write_count {
        banyanctl::ok(&cluster, &[0], &format!("put owner {name}"));
    }
    let identity = cluster.data_dir(0).join("log/identity");
    wait::until("the copy of the identity", READY_TIMEOUT, || {
        identity.exists().then_some(())
    });
    assert!(cluster.stop(0).success());
    cluster
}

/// Exchanges the files `name` in two directories.
fn swap(one: &Path, other: &Path, name: &str) {
    let between = one.with_extension("between");
    for (from, to) in [
        (one.join(name), between.clone()),
        (other.join(name), one.join(name)),
        (between, other.join(name)),
    ] {
        fs::rename(from, to).unwrap();
    }
}

fn contents(directory: &Path) -> Vec<(PathBuf, Option<Vec<u8>>)> {
    let mut paths = tree(directory);
    paths.sort();
    Vec::from_iter(paths.into_iter().map(|path| (path.clone(), fs::read(path).ok())))
}

#[track_caller]
fn assert_refused(cluster: &Cluster, index: usize, reason: &str) {
    cluster.spawn(index);
    wait::until("the end of the node", READY_TIMEOUT, || {
        let is_ready = matches!(cluster.get(index, "/health/ready"), Some((200, _)));
        assert!(!is_ready, "it serves {:?}", cluster.get(index, "/v1/topics/owner"));
        cluster.has_ended(index).then_some(())
    });
    assert_eq!(cluster.wait_for_end(index).code(), Some(3));
    let log = cluster.log(index);
    let last_line = log.lines().last().unwrap();
    assert!(
        last_line.contains("damaged") && last_line.contains(reason),
        "{last_line}"
    );
}

#[track_caller]
fn assert_serves(cluster: &Cluster, index: usize, name: &str) {
    cluster.start_node(index);
    assert_eq!(cluster.get(index, "/v1/topics/owner"), Some((200, name.to_owned())));
}

#[test]
fn a_part_of_another_cluster_is_refused_and_left_alone() {
    let clusters = [stopped("short", 1), stopped("long", 9)];
    let [one, other] = clusters.each_ref().map(|cluster| cluster.data_dir(0));
    for parts in [
        &["state"][..],
        &["state", "checkpoint"],
        &["log"],
        &["log", "state", "checkpoint"],
    ] {
        parts.iter().for_each(|part| swap(&one, &other, part));
        for cluster in &clusters {
            let (data_dir, part) = (cluster.data_dir(0), cluster.data_dir(0).join(parts[0]));
            let before = contents(&part);
            assert_refused(cluster, 0, "another cluster");
            let line = format!("recover --dry-run --data-dir {}", data_dir.display());
            assert!(banyanctl::run(cluster, &[0], &line).stderr.contains("another cluster"));
            assert!(contents(&part) == before, "{parts:?}");
        }
        parts.iter().for_each(|part| swap(&one, &other, part));
    }
    assert_serves(&clusters[0], 0, "short");
    assert_serves(&clusters[1], 0, "long");
}

/// As the state of 0.6, which names no owner.
#[test]
fn a_state_without_an_owner_must_result_from_the_log() {
    let clusters = [stopped("one", 2), stopped("equal", 2), stopped("long", 9)].map(|cluster| {
        let _ = fs::remove_file(cluster.data_dir(0).join("state/owner"));
        cluster
    });
    for other in &clusters[1..] {
        swap(&clusters[0].data_dir(0), &other.data_dir(0), "state");
        assert_refused(&clusters[0], 0, "another cluster");
        assert_refused(other, 0, "another cluster");
        swap(&clusters[0].data_dir(0), &other.data_dir(0), "state");
    }
    assert_serves(&clusters[0], 0, "one");

    assert!(clusters[0].stop(0).success());
    flip(&clusters[0].data_dir(0).join("state/owner"), 3);
    assert_serves(&clusters[0], 0, "one");
}

#[test]
fn a_member_takes_its_state_again_once_the_foreign_one_is_gone() {
    let (cluster, other) = (Cluster::start(3, &[]), stopped("other", 30));
    banyanctl::ok(&cluster, &[0], "put owner own");
    assert!(cluster.stop(0).success());
    let state = cluster.data_dir(0).join("state");
    fs::remove_dir_all(&state).unwrap();
    std::os::unix::fs::symlink(other.data_dir(0).join("state"), &state).unwrap();
    assert_refused(&cluster, 0, "another cluster");
    fs::remove_file(&state).unwrap();
    assert_serves(&cluster, 0, "own");
    assert_serves(&other, 0, "other");
}

#[test]
fn a_restored_state_belongs_to_its_new_cluster() {
    let (cluster, restored) = (stopped("earlier", 1), Cluster::growing(1, 0, &[]));
    let (backup, data_dir) = (cluster.data_dir(0).with_extension("snapshot"), restored.data_dir(0));
    cluster.start_node(0);
    banyanctl::ok(&cluster, &[0], &format!("snapshot save {}", backup.display()));
    assert!(cluster.stop(0).success());
    let (backup, place, peer) = (backup.display(), data_dir.display(), restored.peer(0));
    let line = format!("snapshot restore {backup} --data-dir {place} --node-id 1 --member 1@{peer}");
    banyanctl::ok(&cluster, &[0], &line);
    swap(&cluster.data_dir(0), &data_dir, "state");
    assert_refused(&cluster, 0, "another cluster");
    swap(&cluster.data_dir(0), &data_dir, "state");
    assert_serves(&restored, 0, "earlier");
}

#[test]
fn a_start_cuts_no_damaged_journal() {
    let cluster = Cluster::start(1, &[("log_keep_bytes", "0"), ("log_segment_bytes", "1 MiB")]);
    wait::until("a purged log", READY_TIMEOUT, || {
        let _ = ureq::put(cluster.url(0, "/v1/topics/large")).send(&vec![7; 1_500_000][..]);
        cluster.member(0).filter(|member| member.purged_index > Some(0))
    });
    let journal = cluster.data_dir(0).join("state/0.jnl");
    let used_bytes = || {
        fs::read(&journal)
            .unwrap()
            .iter()
            .rposition(|byte| *byte != 0)
            .map_or(0, |last| last as u64 + 1)
    };
    // Each stop writes one batch.
    let mut ends = Vec::new();
    for name in ["first", "second", "third"] {
        banyanctl::ok(&cluster, &[0], &format!("put owner {name}"));
        assert!(cluster.stop(0).success());
        ends.push(used_bytes());
        if ends.len() < 3 {
            cluster.start_node(0);
        }
    }
    // The tag of a batch before the last one, and the tag, a value and the end of the last.
    for offset in [ends[0], ends[1], ends[2] - 14, ends[2] - 1] {
        flip(&journal, offset);
        let damaged = fs::read(&journal).unwrap();
        assert_refused(&cluster, 0, "");
        assert!(
            fs::read(&journal).unwrap() == damaged,
            "cut for byte {offset} of {ends:?}"
        );
        flip(&journal, offset);
    }
    assert_serves(&cluster, 0, "third");
}
