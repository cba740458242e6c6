//! Data directories are created completely or not at all, and existing files are never overwritten.

use std::assert_matches;
use std::fs;
use std::path::Path;

use banyan_core::state::StateSnapshot;
use banyan_core::topic::TopicName;
use banyan_settings::InitialMember;

use super::accounts::Accounts;
use super::new_dir::{Founding, NewDir};
use super::recover::Recovery;
use super::restore::{Restore, Restored};
use super::*;
use crate::backup_test::{file_of, snapshot_of};

fn members(texts: &[&str]) -> Vec<InitialMember> {
    texts.iter().map(|text| InitialMember::parse(text).unwrap()).collect()
}

fn restore(file: &Path, data_dir: &Path, node_id: u64, members: &[InitialMember]) -> Result<Restored, OfflineError> {
    let restore = Restore {
        file,
        data_dir,
        node_id,
        members,
        prefix: None,
        accounts: &Accounts::default(),
        rolls_back: false,
        dry_run: false,
    };
    restore.run(&mut |_, _| {})
}

fn backup_in(dir: &Path, snapshot: &StateSnapshot) -> PathBuf {
    let file = dir.join("backup");
    fs::write(&file, file_of(snapshot)).unwrap();
    file
}

fn names(dir: &Path) -> Vec<String> {
    let mut names: Vec<_> = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

#[test]
fn members_that_restore_the_same_are_one_cluster_and_nobody_else_is() {
    let dir = tempfile::tempdir().unwrap();
    let snapshot = snapshot_of(50, 100);
    let file = backup_in(dir.path(), &snapshot);
    let two = members(&["1@a:7400", "2@b:7400"]);
    let one = restore(&file, &dir.path().join("one"), 1, &two).unwrap();
    let other = restore(&file, &dir.path().join("two"), 2, &two).unwrap();
    assert_eq!((one.cluster_id, one.digest), (other.cluster_id, snapshot.digest()));
    assert_eq!(one.sum.topic_count, 50);
    let elsewhere = members(&["1@a:7400", "2@c:7400"]);
    let third = restore(&file, &dir.path().join("three"), 1, &elsewhere).unwrap();
    assert_ne!(third.cluster_id, one.cluster_id);
    assert_ne!(third.cluster_id, 11, "the id of the saved cluster");
    // A restored directory can be inspected, and recovered as a cluster of one.
    let recovery = Recovery::open(&dir.path().join("one")).unwrap();
    let holdings = recovery.holdings();
    assert_eq!((holdings.node_id, holdings.cluster_id), (1, one.cluster_id));
    assert_eq!((holdings.revision, holdings.topic_count), (snapshot.revision, 50));
    assert_eq!(holdings.members.len(), 2);
    let address = recovery.peer_address(None).unwrap();
    let recovered = recovery.run(&address, 77_000_000, &mut |_, _| {}).unwrap();
    assert_eq!((recovered.digest, address.as_str()), (snapshot.digest(), "a:7400"));
    assert_eq!(recovered.old_data_dir, dir.path().join("one/before-recovery-77"));
    let recovery = Recovery::open(&dir.path().join("one")).unwrap();
    assert_eq!(recovery.holdings().cluster_id, recovered.cluster_id);
    assert_eq!(recovery.holdings().members.len(), 1);
    assert_eq!(
        names(dir.path()),
        ["backup", "one", "three", "two"],
        "no temporary files are left"
    );
}

#[test]
fn what_is_there_is_not_touched_and_what_fails_leaves_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let file = backup_in(dir.path(), &snapshot_of(5, 100));
    let one = members(&["1@a:7400"]);
    let taken = dir.path().join("taken");
    fs::create_dir(&taken).unwrap();
    fs::write(taken.join("precious"), "x").unwrap();
    assert_matches!(restore(&file, &taken, 1, &one), Err(OfflineError::Exists(_)));
    assert_eq!(names(&taken), ["precious"]);
    fs::remove_dir_all(&taken).unwrap();

    let bytes = fs::read(&file).unwrap();
    for cut in [0, 20, bytes.len() / 2, bytes.len() - 1] {
        fs::write(&file, &bytes[..cut]).unwrap();
        let error = restore(&file, &dir.path().join("new"), 1, &one).unwrap_err();
        assert!(matches!(error, OfflineError::Backup(_)), "{error}");
    }
    let refused = [
        restore(&file, &dir.path().join("new"), 2, &one),
        restore(&file, &dir.path().join("new"), 1, &members(&["1@a:7400", "1@b:7400"])),
    ];
    assert!(
        refused
            .iter()
            .all(|result| matches!(result, Err(OfflineError::Refused(_))))
    );
    assert_eq!(names(dir.path()), ["backup"]);
    assert!(Recovery::open(dir.path()).is_err(), "no data directory");
}

#[test]
fn rows_that_are_not_those_of_the_position_are_no_state() {
    let dir = tempfile::tempdir().unwrap();
    let snapshot = snapshot_of(5, 100);
    let founding = Founding {
        node_id: 1,
        cluster_id: 2,
        members: [(1, "a:1".to_owned())].into(),
    };
    let mut new_dir = NewDir::create(dir.path()).unwrap();
    let mut rows = snapshot.image_after(None, usize::MAX).unwrap();
    rows.pop();
    for (key, value) in rows {
        new_dir.push(key, value).unwrap();
    }
    let error = new_dir.finish(snapshot.position(), &founding).unwrap_err();
    assert!(matches!(error, OfflineError::Damaged(_)), "{error}");
    assert!(names(dir.path()).is_empty());
}

#[test]
fn a_subtree_alone_and_a_rehearsal() {
    let dir = tempfile::tempdir().unwrap();
    let snapshot = snapshot_of(30, 10);
    let file = backup_in(dir.path(), &snapshot);
    let prefix = TopicName::parse("t/7").unwrap();
    let one = members(&["1@a:7400"]);
    let mut restore = Restore {
        file: &file,
        data_dir: &dir.path().join("new"),
        node_id: 1,
        members: &one,
        prefix: Some(&prefix),
        accounts: &Accounts::default(),
        rolls_back: false,
        dry_run: true,
    };
    let rehearsed = restore.run(&mut |_, _| {}).unwrap();
    assert_eq!(names(dir.path()), ["backup"]);
    restore.dry_run = false;
    let restored = restore.run(&mut |_, _| {}).unwrap();
    assert_eq!(restored.sum.topic_count, 1);
    assert_eq!(
        (restored.cluster_id, restored.digest),
        (rehearsed.cluster_id, rehearsed.digest)
    );
    let recovery = Recovery::open(&dir.path().join("new")).unwrap();
    assert_eq!(
        (recovery.holdings().topic_count, recovery.holdings().revision),
        (1, snapshot.revision)
    );
}
