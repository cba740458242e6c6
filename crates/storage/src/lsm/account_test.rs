//! The figures follow what memtables, tables and snapshots hold.

use std::fs;
use std::path::Path;

use banyan_core::store::{Direction, PARTITION_KIND, PartitionId, Store, WriteBatch};
use bytes::Bytes;
use lsm_tree::AbstractTree;

use super::*;
use crate::IndexStores;
use crate::lsm::{LsmIndexStores, LsmStore};

const MB: u64 = 1_000_000;

fn open(directory: &tempfile::TempDir) -> LsmStore {
    LsmStore::open(directory.path(), 64 << 20).expect("opens")
}

/// A megabyte of rows that cannot be compressed.
fn rows(prefix: &[u8]) -> WriteBatch {
    let noise = |at: u32| xxhash_rust::xxh3::xxh3_64(&at.to_be_bytes()).to_be_bytes();
    let value = |row: u32| Bytes::from_iter((row * 125..(row + 1) * 125).flat_map(noise));
    let key = |row: u32| Bytes::from([prefix, &row.to_be_bytes()].concat());
    (0..1_000).map(|row| (key(row), Some(value(row)))).collect()
}

/// The memory and the disk space of outdated snapshots, in whole megabytes.
fn outdated_mb(memory: StoreMemory) -> (u64, u64) {
    (memory.snapshot_bytes / MB, memory.snapshot_disk_bytes / MB)
}

fn flush(store: &LsmStore) {
    store.lsm().rotate_memtable_and_wait().expect("flushes");
    store.refresh();
}

#[test]
fn a_memtable_counts_until_its_flush_and_then_until_its_last_reader_ends() {
    let directory = tempfile::tempdir().expect("a directory");
    let store = open(&directory);
    store.write(rows(b"a")).expect("writes");
    let first = store.snapshot();
    store.write(rows(b"b")).expect("writes");
    let second = store.snapshot();
    assert_eq!((store.memory().table_bytes / MB, store.memory().snapshot_bytes), (2, 0));
    flush(&store);
    assert_eq!(
        (store.memory().table_bytes / MB, outdated_mb(store.memory())),
        (0, (2, 0))
    );
    drop(second);
    assert_eq!(outdated_mb(store.memory()), (2, 0), "it keeps later rows too");
    drop(first);
    assert_eq!(store.memory().snapshot_bytes, 0);
}

#[test]
fn a_memtable_that_waits_for_its_flush_is_current() {
    let directory = tempfile::tempdir().expect("a directory");
    let store = open(&directory);
    let lsm = store.lsm();
    let _flushing = lsm.tree.get_flush_lock();
    for prefix in [b"a", b"b", b"c"] {
        lsm.rotate_memtable().expect("rotates");
        store.write(rows(prefix)).expect("writes");
    }
    assert_eq!((store.memory().table_bytes / MB, store.memory().snapshot_bytes), (3, 0));
}

#[test]
fn a_replaced_table_counts_once_and_only_for_the_snapshots_that_contain_it() {
    let directory = tempfile::tempdir().expect("a directory");
    let store = open(&directory);
    let (empty, mut readers) = (store.snapshot(), Vec::new());
    for _ in 0..3 {
        store.write(rows(b"a")).expect("writes");
        flush(&store);
        readers.push(store.snapshot());
    }
    assert_eq!(store.memory().snapshot_disk_bytes, 0);
    let files = store.files();
    store.lsm().major_compact().expect("compacts");
    assert!(store.refresh());
    let file_bytes: u64 = files.iter().map(|file| fs::metadata(file).unwrap().len()).sum();
    assert!(store.memory().snapshot_disk_bytes.abs_diff(file_bytes) < 2_000);
    drop(empty);
    for expected_mb in [2, 1, 0] {
        readers.pop();
        assert_eq!(store.memory().snapshot_disk_bytes / MB, expected_mb);
    }
}

#[test]
fn dropped_partitions_and_replaced_contents_count_while_they_are_read() {
    let directory = tempfile::tempdir().expect("a directory");
    let store = open(&directory);
    let prefix = [[PARTITION_KIND; 1].as_slice(), &[1; 40]].concat();
    assert!(PartitionId::of_key(&prefix).is_some());
    store.write([rows(&[1]), rows(&prefix)].concat()).expect("writes");
    let reader = store.snapshot();
    store.retain_partitions(&[]).expect("drops");
    assert_eq!(outdated_mb(store.memory()), (0, 1));
    drop(reader);
    let reader = store.snapshot();
    store.begin_replacement().expect("begins").install().expect("installs");
    assert_eq!((store.memory().table_bytes, outdated_mb(store.memory())), (0, (1, 0)));
    drop(reader);
    assert_eq!(store.memory().snapshot_bytes, 0);
}

#[test]
fn the_cache_counts_what_was_read() {
    let directory = tempfile::tempdir().expect("a directory");
    let store = open(&directory);
    store.write(rows(b"a")).expect("writes");
    flush(&store);
    assert_eq!(store.memory().cache_bytes / MB, 0);
    assert_eq!(store.snapshot().range(b"", None, Direction::Ascending).count(), 1_000);
    assert_eq!(store.memory().cache_bytes / MB, 1);
}

#[test]
fn indexes_are_counted_together_until_they_are_removed() {
    let directory = tempfile::tempdir().expect("a directory");
    let stores = LsmIndexStores::new(64 << 20);
    let paths = ["1", "2"].map(|name| directory.path().join(name));
    let outdated_reader = |path: &Path| {
        let store = stores.open(path).expect("opens");
        store.write(rows(b"a")).expect("writes");
        let reader = store.snapshot();
        assert_eq!(reader.range(b"", None, Direction::Ascending).count(), 1_000);
        // So many removals start a compaction.
        let removals = (0..10_000_u32).map(|row| (Bytes::copy_from_slice(&row.to_be_bytes()), None));
        store.write(removals.collect()).expect("writes");
        reader
    };
    let readers = paths.each_ref().map(|path| outdated_reader(path));
    let memory = stores.memory();
    assert_eq!((memory.cache_bytes / MB, outdated_mb(memory)), (2, (0, 2)));
    drop(readers);
    assert!(stores.memory().table_bytes > 0 && stores.memory().snapshot_disk_bytes == 0);
    paths.iter().for_each(|path| stores.remove(path).expect("removes"));
    assert_eq!(stores.memory().table_bytes, 0);
}
