//! A store with partitions, compared with one in memory.

use std::path::Path;

use banyan_core::store::{MemoryStore, Store, WriteBatch};

use super::*;
use crate::lsm::LsmStore;
use crate::lsm::creation::KEYSPACES;
use crate::lsm::ingest::BATCH_BYTES_MIN;

const IDS: [PartitionId; 3] = [PartitionId::new(1, 0), PartitionId::new(1, 1), PartitionId::new(2, 0)];

fn open(directory: &Path) -> LsmStore {
    LsmStore::open(directory, 64 << 20).unwrap()
}

fn key(partition: usize, name: &str) -> Bytes {
    [IDS[partition].prefix(), name.as_bytes()].concat().into()
}

/// A row of the main lsm, and one in each partition. It is ingested if it `is_large`.
fn batch(name: &str, is_large: bool) -> WriteBatch {
    let value = Bytes::from(vec![1; if is_large { BATCH_BYTES_MIN / 4 } else { 1 }]);
    let keys = (0..IDS.len()).map(|partition| key(partition, name));
    let keys = keys.chain([format!("\x10{name}").into()]);
    keys.map(|key| (key, Some(value.clone()))).collect()
}

fn assert_same(store: &dyn StoreSnapshot, model: &dyn StoreSnapshot) {
    let bounds = [
        Bytes::new(),
        "\x10b".into(),
        key(0, ""),
        key(0, "b"),
        IDS[0].end(),
        key(2, "b"),
        "\x52".into(),
    ];
    for (lower, direction) in bounds
        .iter()
        .flat_map(|lower| [(lower, Direction::Ascending), (lower, Direction::Descending)])
    {
        for upper in bounds
            .iter()
            .filter(|upper| *upper > lower)
            .map(|upper| Some(&upper[..]))
            .chain([None])
        {
            let keys = |rows: &dyn StoreSnapshot| {
                Vec::from_iter(rows.range(lower, upper, direction).map(|row| row.unwrap().0))
            };
            assert_eq!(keys(store), keys(model), "{lower:?}..{upper:?}");
        }
        assert!(store.get(lower) == model.get(lower), "{lower:?}");
    }
}

fn lsm_count(directory: &Path) -> usize {
    std::fs::read_dir(directory.join(KEYSPACES)).unwrap().count()
}

#[test]
fn partitions_are_read_with_the_other_rows_however_they_were_written() {
    let (directory, model) = (tempfile::tempdir().unwrap(), MemoryStore::new());
    for (name, is_large) in [("a", false), ("b", true), ("c", false)] {
        let store = open(directory.path());
        assert_same(&*store.snapshot(), &*model.snapshot());
        store.write(batch(name, is_large)).unwrap();
        model.write(batch(name, is_large)).unwrap();
        assert_same(&*store.snapshot(), &*model.snapshot());
        assert_eq!(store.lsm().approximate_len() as u8, name.as_bytes()[0] - b'a' + 1);
        assert!(store.scrub().all(|step| step.is_ok()));
    }
}

#[test]
fn a_dropped_partition_leaves_the_disk_with_its_last_reader_and_stays_away() {
    let (directory, model) = (tempfile::tempdir().unwrap(), MemoryStore::new());
    let store = open(directory.path());
    for one in [&store as &dyn Store, &model] {
        one.write(batch("b", false)).unwrap();
    }
    let (before, count) = ([store.snapshot(), model.snapshot()], lsm_count(directory.path()));
    for one in [&store as &dyn Store, &model] {
        one.retain_partitions(&IDS[1..2]).unwrap();
    }
    assert_same(&*store.snapshot(), &*model.snapshot());
    assert_same(&*before[0], &*before[1]);
    assert_eq!(
        (model.get(&key(0, "b")), lsm_count(directory.path())),
        (Ok(None), count)
    );
    drop(before);
    store.compact().unwrap();
    assert_eq!(lsm_count(directory.path()), count - 2);
    // The journal still has their rows.
    drop(store);
    assert_same(&*open(directory.path()).snapshot(), &*model.snapshot());
}

#[test]
fn a_replacement_has_its_own_partitions() {
    let (directory, model) = (tempfile::tempdir().unwrap(), MemoryStore::new());
    let store = open(directory.path());
    store.write(batch("a", false)).unwrap();
    let large = Bytes::from(vec![0; 5 << 20]);
    let mut interrupted = store.begin_replacement().unwrap();
    interrupted.push(key(1, "never"), large).unwrap();
    drop(interrupted);
    let rows = [Bytes::from("\x10b"), key(0, "b"), key(2, "b")];
    for one in [&store as &dyn Store, &model] {
        let mut replacement = one.begin_replacement().unwrap();
        rows.iter()
            .for_each(|key| replacement.push(key.clone(), "new".into()).unwrap());
        replacement.install().unwrap();
    }
    assert_same(&*store.snapshot(), &*model.snapshot());
    assert_eq!(store.database.keyspace_count(), 2 + 2);
    drop(store);
    assert_same(&*open(directory.path()).snapshot(), &*model.snapshot());
}

#[test]
fn damage_in_a_partition_is_found_by_a_scrub() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.write(batch("a", true)).unwrap();
    let table = store
        .current
        .read()
        .partitions
        .existing(IDS[1])
        .unwrap()
        .path()
        .join("tables/0");
    assert!(store.files().contains(&table));
    let mut bytes = std::fs::read(&table).unwrap();
    bytes[100] ^= 1;
    std::fs::write(&table, bytes).unwrap();
    assert!(store.scrub().any(|step| step.is_err()));
}
