//! Damage that the log survives.

use std::collections::BTreeMap;

use super::model_test::{DIR, Driver, Numbers, open, open_with, small_settings};
use super::*;
use crate::disk::MemoryDisk;

const LAST: u64 = 40;

const fn id(index: u64) -> EntryId {
    EntryId {
        term: 1,
        node_id: 1,
        index,
    }
}

fn append(log: &Log, index: u64) {
    let entry = LogEntry {
        id: id(index),
        kind: EntryKind::Normal,
        payload: vec![index as u8; 200].into(),
    };
    log.append(vec![entry], Box::new(|result| result.unwrap())).unwrap();
}

/// An open log of several segments, with one batch for each entry.
fn filled() -> (MemoryDisk, Log) {
    let disk = MemoryDisk::new();
    let log = open(&disk).unwrap();
    (0..=LAST).for_each(|index| append(&log, index));
    (disk, log)
}

fn open_at(disk: &MemoryDisk, checkpoint_index: u64) -> Result<Log, LogError> {
    let settings = LogSettings {
        checkpoint_index,
        ..small_settings()
    };
    open_with(disk, &settings)
}

fn segment_path(number: u64) -> PathBuf {
    segment::path(Path::new(DIR), number)
}

fn damage_entry(disk: &MemoryDisk, index: u64) {
    let find =
        |(path, bytes): (PathBuf, Vec<u8>)| Some((path, bytes.windows(200).position(|one| one == [index as u8; 200])?));
    let (path, offset) = disk.files().into_iter().find_map(find).unwrap();
    disk.damage(&path, offset + 100, 1);
}

fn indexes(entries: &[LogEntry]) -> Vec<u64> {
    entries.iter().map(|entry| entry.id.index).collect()
}

#[test]
fn a_start_drops_a_damaged_entry_only_behind_the_checkpoint() {
    for damaged in 1..LAST {
        let (disk, log) = filled();
        log.close().unwrap();
        damage_entry(&disk, damaged);
        assert!(
            open_at(&disk, damaged - 1).is_err_and(|error| error.is_damage()),
            "{damaged}"
        );
        let log = open_at(&disk, damaged + 1).unwrap();
        append(&log, LAST + 1);
        drop(log);
        // The purge is durable.
        let log = open(&disk).unwrap();
        let needed = log.read(damaged + 2..u64::MAX, usize::MAX).unwrap();
        assert_eq!(indexes(&needed), Vec::from_iter(damaged + 2..=LAST + 1));
        log.read(0..u64::MAX, usize::MAX).unwrap();
    }
}

#[test]
fn a_start_needs_no_segment_behind_the_checkpoint() {
    for number in [1, 2] {
        let (disk, log) = filled();
        log.close().unwrap();
        disk.replace(&segment_path(number), None);
        assert!(open_at(&disk, 3).is_err_and(|error| error.is_damage()));
        let log = open_at(&disk, LAST - 1).unwrap();
        assert_eq!(indexes(&log.read(LAST..u64::MAX, usize::MAX).unwrap()), [LAST]);
        assert!(!disk.files().contains_key(&segment_path(1)));
    }
}

/// Truncations and purges may be lost in the hole too.
#[test]
fn no_flipped_bit_changes_the_entries_after_the_checkpoint() {
    let mut purged_count = 0;
    for seed in 0..12 {
        let disk = MemoryDisk::new();
        let mut driver = Driver::new(open(&disk).unwrap());
        driver.run(&mut Numbers::new(seed), 30).unwrap();
        let (ends, entries) = (
            driver.log.ends().unwrap(),
            driver.log.read(0..u64::MAX, usize::MAX).unwrap(),
        );
        driver.log.close().unwrap();
        let checkpoint = entries.get(entries.len() / 2).map_or(0, |entry| entry.id.index);
        let files: BTreeMap<_, _> = disk.files();
        for (path, bytes) in files.iter().filter(|(path, _)| segment::name_number(path).is_some()) {
            for offset in (segment::DATA_START as usize..bytes.len()).step_by(53).chain([20]) {
                let damaged = MemoryDisk::from_files(files.clone());
                damaged.damage(path, offset, 2);
                let log = match open_at(&damaged, checkpoint) {
                    Err(error) if error.is_damage() => continue,
                    opened => opened.unwrap(),
                };
                let (purged, last) = log.ends().unwrap();
                let left = log.read(0..u64::MAX, usize::MAX).unwrap();
                assert!(last == ends.1 && entries.ends_with(&left), "{seed} {path:?} {offset}");
                if purged != ends.0 {
                    let kept = &entries[entries.len() - left.len() - 1];
                    assert!(
                        purged == Some(kept.id) && kept.id.index <= checkpoint,
                        "{seed} {path:?} {offset}"
                    );
                    purged_count += 1;
                }
            }
        }
    }
    assert!(purged_count > 0);
}

#[test]
fn a_read_for_a_follower_survives_damage_only_in_a_committed_entry() {
    let (disk, log) = filled();
    log.save_committed(id(10)).unwrap();
    damage_entry(&disk, 5);
    assert_eq!(log.read_for_follower(3..8, usize::MAX).unwrap(), []);
    assert_eq!(log.retire_damaged().unwrap().unreadable_index, 5);
    damage_entry(&disk, 11);
    assert!(log.read_for_follower(11..12, usize::MAX).is_err() && log.ends().is_err());
}

#[test]
fn both_slots_are_written_again_from_memory() {
    let (disk, log) = filled();
    let before = disk.files();
    for name in [vote::NAME, mark::NAME] {
        for offset in [30, 4096 + 30] {
            disk.damage(&Path::new(DIR).join(name), offset, 1);
        }
    }
    drop(log.scrub());
    assert!(disk.files() == before);
}

#[test]
fn removed_spares_and_old_segments_stop_nothing() {
    let (disk, log) = filled();
    disk.replace(&segment_path(1), None);
    log.purge(id(LAST)).unwrap();
    let is_spare = |path: &PathBuf| path.to_string_lossy().contains("spare-");
    let spares = Vec::from_iter(disk.files().into_keys().filter(is_spare));
    assert!(!spares.is_empty());
    for path in spares {
        disk.replace(&path, None);
    }
    (LAST + 1..2 * LAST).for_each(|index| append(&log, index));
}
