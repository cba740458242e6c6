//! Snapshots show what was written, wherever fjall keeps it and whatever its threads are doing.

use std::collections::VecDeque;
use std::sync::mpsc;
use std::time::Duration;

use banyan_core::store::{MemoryStore, SortedBatch, Store, WriteBatch};
use proptest::prelude::*;

use super::*;
use crate::lsm::{LsmStore, ingest};

const KEYS: u8 = 6;

type Pair = (Bytes, Bytes);

fn open(directory: &tempfile::TempDir) -> LsmStore {
    LsmStore::open(directory.path(), 1 << 20).expect("opens")
}

fn row(key: u8, value: Option<u8>) -> (Bytes, Option<Bytes>) {
    (vec![key].into(), value.map(|value| vec![value].into()))
}

/// The values of all keys, and the rows in both directions.
fn contents(snapshot: &dyn StoreSnapshot) -> (Vec<Option<Bytes>>, [Vec<Pair>; 2]) {
    let rows = |direction| snapshot.range(&[], None, direction).map(Result::unwrap).collect();
    let values = (0..KEYS).map(|key| snapshot.get(&[key]).unwrap()).collect();
    (values, [Direction::Ascending, Direction::Descending].map(rows))
}

/// Writes to `store`, and reads it while holding the lock that a compaction of `lsm` takes. `also` must not wait either.
pub(in crate::lsm) fn read_during_compaction(store: &dyn Store, lsm: &Keyspace, also: impl FnOnce() + Send) {
    let (batch, model) = (vec![row(1, Some(7))], MemoryStore::default());
    store.write(batch.clone()).expect("writes");
    model.write(batch).expect("writes");
    let (sender, read) = mpsc::channel();
    let read = std::thread::scope(|scope| {
        let _compacting = lsm.tree.get_version_history_lock();
        scope.spawn(|| {
            also();
            sender.send((store.get(&[1]), contents(&*store.snapshot())))
        });
        read.recv_timeout(Duration::from_secs(30))
    });
    assert_eq!(read, Ok((model.get(&[1]), contents(&*model.snapshot()))));
}

#[test]
fn no_read_waits_for_a_compaction() {
    let directory = tempfile::tempdir().expect("a directory");
    let store = open(&directory);
    read_during_compaction(&store, &store.lsm(), || assert!(store.memory().table_bytes > 0));
}

#[test]
fn a_memtable_that_waits_for_its_flush_is_read_without_waiting() {
    let directory = tempfile::tempdir().expect("a directory");
    let store = open(&directory);
    let lsm = store.lsm();
    store.write(vec![row(2, Some(1)), row(3, Some(1))]).expect("writes");
    lsm.rotate_memtable_and_wait().expect("flushes");
    let _flushing = lsm.tree.get_flush_lock();
    store.write(vec![row(2, None), row(3, Some(2))]).expect("writes");
    lsm.rotate_memtable().expect("rotates");
    store.write(vec![row(4, Some(3))]).expect("writes");
    let values = [2, 3, 4].map(|key| store.get(&[key]).expect("reads"));
    assert_eq!(values, [None, Some(vec![2].into()), Some(vec![3].into())]);
    store.write(vec![row(3, None), row(4, None)]).expect("writes");
    read_during_compaction(&store, &lsm, || {});
}

#[test]
fn replaced_tables_are_deleted_by_the_writer_and_not_by_a_reader() {
    let directory = tempfile::tempdir().expect("a directory");
    let store = open(&directory);
    let lsm = store.lsm();
    let rewrite = || {
        store.write(vec![row(1, Some(1))]).expect("writes");
        lsm.rotate_memtable_and_wait().expect("flushes");
        lsm.major_compact().expect("compacts");
    };
    let tables = || {
        let files = std::fs::read_dir(lsm.path().join("tables")).expect("a directory");
        files.map(|file| file.expect("an entry").path()).collect::<Vec<_>>()
    };
    rewrite();
    assert!(store.refresh());
    let (snapshot, first) = (store.snapshot(), tables());
    (0..4).for_each(|_| rewrite());
    drop(snapshot);
    assert!(first.iter().all(|table| tables().contains(table)));
    (0..4).for_each(|_| rewrite());
    assert!(!first.iter().any(|table| tables().contains(table)));
}

/// How a batch is written.
#[derive(Debug, Clone, Copy)]
enum Way {
    Journal,
    /// Its snapshot may or may not find the former memtable flushed.
    JournalAfterRotation,
    JournalAfterCompaction,
    Ingestion,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn snapshots_keep_their_rows_through_flushes_and_compactions(
        steps in prop::collection::vec(
            (
                prop::collection::btree_map(0..KEYS, any::<Option<u8>>(), 1..4),
                prop::sample::select(&[Way::Journal, Way::JournalAfterRotation, Way::JournalAfterCompaction, Way::Ingestion][..]),
            ),
            1..16,
        ),
        snapshots_kept in 0..16_usize,
    ) {
        let directory = tempfile::tempdir().expect("a directory");
        let (store, model) = (open(&directory), MemoryStore::default());
        let (lsm, mut snapshots) = (store.lsm(), VecDeque::new());
        for (rows, way) in steps {
            let batch: WriteBatch = rows.into_iter().map(|(key, value)| row(key, value)).collect();
            model.write(batch.clone()).expect("writes");
            match way {
                Way::JournalAfterRotation => lsm.rotate_memtable().map(drop).expect("rotates"),
                Way::JournalAfterCompaction => lsm.major_compact().expect("compacts"),
                Way::Journal | Way::Ingestion => {}
            }
            let snapshot = if let Way::Ingestion = way {
                ingest::write(&lsm, &SortedBatch::from(batch)).expect("ingests");
                Arc::new(LsmSnapshot::new(&store.database, &lsm, 0))
            } else {
                store.write(batch).expect("writes");
                store.snapshot()
            };
            snapshots.push_front((snapshot, model.snapshot()));
            for (snapshot, expected) in &snapshots {
                prop_assert_eq!(contents(&**snapshot), contents(&**expected));
            }
            snapshots.truncate(snapshots_kept);
        }
    }
}
