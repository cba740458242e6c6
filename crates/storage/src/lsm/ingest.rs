//! Writes a batch directly as tables.
//!
//! A batch in the journal is written twice, and each row is inserted into the memtable first. Sorted and ingested, it costs a third of the
//! processor time. But every few tables start a compaction, however small they are, so small batches are better collected in the memtable.
//!
//! A start replays only the part of the journal that is newer than every row in the tables. So where the journal is used too, an ingestion must
//! not consist of removals alone, which compaction drops. Every checkpoint contains its position.

use std::time::Duration;

use banyan_core::store::{SortedChanges, StoreError};
use fjall::Keyspace;
use lsm_tree::{AbstractTree, SeqNo};

use super::error::store_error;

/// A batch of this [size](SortedChanges::bytes) is worth ingesting, whatever the size of the memtable.
pub(super) const BATCH_BYTES_MIN: usize = 16 * 1024 * 1024;
/// The size at which fjall flushes a memtable by itself.
const MEMTABLE_BYTES: u64 = 64 * 1024 * 1024;
/// At this many uncompacted tables a batch waits, since a range reads all of them. At 30, fjall would halt the journal.
const UNCOMPACTED_TABLES_MAX: usize = 28;
/// Interval at which a waiting batch checks the compaction.
const COMPACTION_INTERVAL: Duration = Duration::from_millis(20);
/// The most intervals that it waits: half a minute, which also delays a shutdown.
const COMPACTION_INTERVALS_MAX: usize = 1_500;

/// Whether `changes` should be ingested, which also flushes all memtables. That keeps them within their `room`, the bytes by which they may
/// still grow, although fjall lets four wait for its thread. Unless fjall `can_flush`, no memtable may become full either.
pub(super) fn is_worthwhile(lsm: &Keyspace, changes: &dyn SortedChanges, room: u64, can_flush: bool) -> bool {
    let bytes = changes.bytes() as u64;
    let fills_memtable = || lsm.tree.active_memtable().size() + bytes >= MEMTABLE_BYTES;
    bytes >= room.min(BATCH_BYTES_MIN as u64) || !can_flush && fills_memtable()
}

/// Waits for a limited time while `lsm` has too many uncompacted tables, and returns whether it has room now. This is rare, because the
/// leader [slows writers down](super::compaction) long before.
#[expect(
    clippy::disallowed_methods,
    reason = "fjall signals nothing, and the simulator has another store"
)]
pub(super) fn wait_for_room(lsm: &Keyspace) -> bool {
    pause_until_room(lsm, || std::thread::sleep(COMPACTION_INTERVAL))
}

fn pause_until_room(lsm: &Keyspace, mut pause: impl FnMut()) -> bool {
    let has_room = || lsm.l0_table_count() < UNCOMPACTED_TABLES_MAX;
    (0..COMPACTION_INTERVALS_MAX)
        .take_while(|_| !has_room())
        .for_each(|_| pause());
    has_room()
}

/// Writes `changes` to synced tables, and adds them to `lsm` in one step.
pub(super) fn write(lsm: &Keyspace, changes: &dyn SortedChanges) -> Result<(), StoreError> {
    // Ingestion flushes the memtable by itself, but then fjall would never start a new journal.
    lsm.rotate_memtable().map_err(store_error)?;
    let mut tables = lsm.start_ingestion().map_err(store_error)?;
    let mut previous = Vec::new();
    changes.for_each(&mut |key, value| {
        advance(&mut previous, key)?;
        let written = match value {
            Some(value) => tables.write(key, value),
            None => tables.write_tombstone(key),
        };
        written.map_err(store_error)
    })?;
    tables.finish().map_err(store_error)
}

/// Checks that `key` follows the `previous` one of a table, and replaces that.
pub(super) fn advance(previous: &mut Vec<u8>, key: &[u8]) -> Result<(), StoreError> {
    // fjall would panic. A backup can cause this, by two topics with one position.
    if key <= &previous[..] {
        return Err(StoreError(
            "a row occurs twice; if this is a restore, the backup is inconsistent: restore another one".to_owned(),
        ));
    }
    key.clone_into(previous);
    Ok(())
}

/// Deletes the tables that compactions have replaced before the sequence number `unread`, and that no snapshot reads.
/// fjall does so when it flushes, but not when it ingests: a copy of the state would stay on the disk until the next compaction ends.
pub(super) fn delete_replaced_tables(lsm: &Keyspace, unread: SeqNo) {
    if let Err(error) = lsm.tree.get_version_history_lock().maintenance(lsm.path(), unread) {
        tracing::warn!(%error, "cannot delete replaced tables; the next write tries again");
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::sync::{Arc, OnceLock};

    use banyan_core::store::{Direction, SortedBatch, Store, StoreSnapshot, WriteBatch};
    use bytes::Bytes;
    use fjall::compaction::filter::{CompactionFilter, Context, Factory, ItemAccessor, Verdict};
    use fjall::{Database, KeyspaceCreateOptions};
    use lsm_tree::AbstractTree;
    use tokio::time::Instant;

    use super::*;
    use crate::lsm::compaction::Compaction;
    use crate::lsm::{LsmSnapshot, LsmStore};

    fn open(directory: &Path) -> LsmStore {
        LsmStore::open(directory, 64 << 20).expect("opens")
    }

    /// Rows with keys of one letter, in the given order; `-` removes.
    fn batch(rows: &str) -> WriteBatch {
        let row = |row: &str| {
            let (key, value) = row.split_at(1);
            (key.to_owned().into(), (value != "-").then(|| value.to_owned().into()))
        };
        rows.split(' ').map(row).collect()
    }

    /// Adds rows of `bytes` that cannot be compressed.
    fn padded(mut batch: WriteBatch, bytes: usize) -> WriteBatch {
        let noise: Bytes = (0..1024 * 1024_u32)
            .map(|at| {
                crc32c::crc32c(&at.to_be_bytes())
                    .wrapping_mul(0x9E37_79B9)
                    .to_be_bytes()[0]
            })
            .collect();
        let padding = (0..bytes / noise.len()).map(|number| (format!("~{number}").into(), Some(noise.clone())));
        batch.extend(padding);
        batch
    }

    /// The rows of [`batch`], which ranges and lookups must agree on.
    fn rows(snapshot: &dyn StoreSnapshot) -> WriteBatch {
        let in_order = snapshot
            .range(b"", Some(b"~"), Direction::Ascending)
            .map(Result::unwrap);
        let in_order: WriteBatch = in_order.map(|(key, value)| (key, Some(value))).collect();
        let by_key = (b'a'..=b'z').map(|key| (Bytes::from(vec![key]), snapshot.get(&[key]).unwrap()));
        assert_eq!(
            by_key.filter(|(_, value)| value.is_some()).collect::<Vec<_>>(),
            in_order
        );
        in_order
    }

    #[test]
    fn large_and_small_batches_take_effect_in_their_order_also_after_reopening() {
        let directory = tempfile::tempdir().expect("a directory");
        let mut store = open(directory.path());
        for (written, padding, expected) in [
            ("a1 b1 c1", 0, "a1 b1 c1"),
            ("d2 b- a2", BATCH_BYTES_MIN, "a2 c1 d2"),
            ("b3 d-", 0, "a2 b3 c1"),
            ("c- d4", BATCH_BYTES_MIN, "a2 b3 d4"),
            ("a- d5", BATCH_BYTES_MIN, "b3 d5"),
        ] {
            let before = store.snapshot();
            let rows_before = rows(&*before);
            store.write(padded(batch(written), padding)).expect("writes");
            assert_eq!(rows(&*store.snapshot()), batch(expected), "after {written}");
            assert_eq!(rows(&*before), rows_before, "an earlier view");
            drop((before, store));
            store = open(directory.path());
            assert_eq!(rows(&*store.snapshot()), batch(expected), "reopened after {written}");
        }
        // Compaction drops the removals, while the journal still contains the rows that they removed.
        store.lsm().major_compact().expect("compacts");
        drop(store);
        assert_eq!(rows(&*open(directory.path()).snapshot()), batch("b3 d5"));
    }

    #[test]
    fn replaced_tables_are_deleted_before_the_next_compaction() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = open(directory.path());
        let ingest = |rows| store.write(padded(batch(rows), BATCH_BYTES_MIN)).expect("writes");
        ingest("a1");
        let (first_table, reader) = (store.lsm().path().join("tables/0"), store.snapshot());
        store.lsm().major_compact().expect("compacts");
        ["a2", "a3"].into_iter().for_each(ingest);
        assert!(first_table.exists() && rows(&*reader) == batch("a1"));
        drop(reader);
        ingest("a4");
        assert!(!first_table.exists());
    }

    #[test]
    fn a_slow_reader_does_not_make_compactions_copy_replaced_rows() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = open(directory.path());
        let ingest = |rows| write(&store.lsm(), &SortedBatch::from(batch(rows))).expect("ingests");
        store.write(batch("a1 b1")).expect("writes");
        let reader = store.snapshot();
        ["a2 b-", "a3", "a4", "c5", "d6"].into_iter().for_each(ingest);
        assert!(store.refresh());
        // As fjall's own thread does it.
        store.lsm().major_compact().expect("compacts");
        assert_eq!((store.lsm().approximate_len(), rows(&*reader)), (3, batch("a1 b1")));
    }

    #[test]
    fn a_large_batch_bypasses_the_journal() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = open(directory.path());
        store.write(batch("ain-the-journal")).expect("writes");
        store
            .write(padded(batch("bin-a-table"), BATCH_BYTES_MIN))
            .expect("writes");
        let journal = fs::read(directory.path().join("0.jnl")).expect("the journal");
        let contains = |text: &str| String::from_utf8_lossy(&journal[..64 * 1024]).contains(text);
        assert!(contains("in-the-journal") && !contains("in-a-table"));
    }

    #[test]
    fn a_large_batch_that_meets_a_full_disk_changes_nothing() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = open(directory.path());
        store.write(padded(batch("a1"), BATCH_BYTES_MIN)).expect("writes");
        drop(store);
        let store = open(directory.path());
        // The last step writes the next list of tables.
        for list in (0..10).map(|version| store.lsm().path().join(format!("v{version}"))) {
            let _exists = std::os::unix::fs::symlink("/dev/full", list);
        }
        let error = store.write(padded(batch("a2 b2"), BATCH_BYTES_MIN)).expect_err("fails");
        assert!(error.0.contains("No space left"), "{error}");
        assert_eq!(rows(&*store.snapshot()), batch("a1"));
        assert_eq!(rows(&LsmSnapshot::new(&store.database, &store.lsm(), 0)), batch("a1"));
        drop(store);
        assert_eq!(rows(&*open(directory.path()).snapshot()), batch("a1"));
    }

    /// Holds compactions at their first row until it is set.
    #[derive(Clone, Default)]
    struct Release {
        held: Arc<OnceLock<()>>,
        set: Arc<OnceLock<()>>,
    }

    impl Factory for Release {
        fn name(&self) -> &'static str {
            "release"
        }

        fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
            Box::new(self.clone())
        }
    }

    /// Sets a [`Release`] when dropped: a database cannot close while its compaction is held.
    struct Releasing(Release);

    impl Drop for Releasing {
        fn drop(&mut self) {
            self.0.set.get_or_init(|| ());
        }
    }

    impl CompactionFilter for Release {
        fn filter_item(&mut self, _: ItemAccessor<'_>, _: &Context) -> lsm_tree::Result<Verdict> {
            self.held.get_or_init(|| ());
            self.set.wait();
            Ok(Verdict::Keep)
        }
    }

    #[test]
    fn writers_slow_down_more_and_more_before_a_batch_waits_for_compaction() {
        let directory = tempfile::tempdir().expect("a directory");
        let release = Release::default();
        let factory: Arc<dyn Factory> = Arc::new(release.clone());
        let database = Database::builder(directory.path())
            .with_compaction_filter_factories(Arc::new(move |_| Some(Arc::clone(&factory))))
            .worker_threads(1)
            .open()
            .expect("opens");
        let lsm = database
            .keyspace("state", KeyspaceCreateOptions::default)
            .expect("opens");
        let held = Arc::clone(&release.held);
        let mut releasing = Some(Releasing(release));
        let deadline = Instant::now() + Duration::from_secs(60);
        let (compaction, before) = (Compaction::new(lsm.clone()), LsmSnapshot::new(&database, &lsm, 0));
        for (tables, delay_ms, expected_s, has_room) in [
            (18, 0, 0, true),
            (19, 300, 0, true),
            (27, 24_300, 0, true),
            (28, 30_000, 30, false),
        ] {
            while lsm.l0_table_count() < tables {
                compaction
                    .observe(&SortedBatch::from(batch("a1 z1")), &before, |rows| write(&lsm, rows))
                    .expect("ingests");
                while lsm.l0_table_count() > 4 && held.get().is_none() {
                    assert!(Instant::now() < deadline, "no compaction has begun");
                    std::thread::yield_now();
                }
            }
            assert_eq!(compaction.write_delay().as_millis(), delay_ms);
            assert_eq!(compaction.is_behind(), delay_ms > 0, "without garbage");
            let mut waited = Duration::ZERO;
            assert_eq!(pause_until_room(&lsm, || waited += COMPACTION_INTERVAL), has_room);
            assert_eq!(waited.as_secs(), expected_s, "with {tables} tables");
        }
        let finish_compaction = || {
            releasing = None;
            while lsm.l0_table_count() >= UNCOMPACTED_TABLES_MAX {
                assert!(Instant::now() < deadline, "the compaction has made no room");
                std::thread::yield_now();
            }
        };
        assert!(pause_until_room(&lsm, finish_compaction));
    }

    #[test]
    fn removed_rows_leave_the_disk_without_further_writes_also_after_reopening() {
        for reopens in [false, true] {
            let directory = tempfile::tempdir().expect("a directory");
            let mut store = open(directory.path());
            let rows_and_padding = padded(batch("a1"), BATCH_BYTES_MIN);
            store.write(rows_and_padding.clone()).expect("writes");
            let removals = rows_and_padding.into_iter().skip(1).map(|(key, _)| (key, None));
            store.write(removals.chain(batch("a2")).collect()).expect("writes");
            if reopens {
                drop(store);
                store = open(directory.path());
            }
            let bytes = || -> u64 {
                let files = fs::read_dir(store.lsm().path().join("tables")).unwrap();
                files.map(|file| file.unwrap().metadata().unwrap().len()).sum()
            };
            let (later, reader) = (Instant::now() + Duration::from_secs(60), store.snapshot());
            assert!(store.compact_at(later).expect("compacts") && store.refresh());
            assert!(
                bytes() >= BATCH_BYTES_MIN as u64 && rows(&*reader) == batch("a2"),
                "a reader keeps its tables"
            );
            drop(reader);
            assert!(!store.compact_at(later).expect("has no work"));
            assert!(bytes() < 10_000, "{} bytes", bytes());
            drop(store);
            assert_eq!(rows(&*open(directory.path()).snapshot()), batch("a2"));
        }
    }

    #[test]
    fn a_repeated_key_is_an_error() {
        let directory = tempfile::tempdir().expect("a directory");
        let error = write(&open(directory.path()).lsm(), &SortedBatch::from(batch("a1 b1 a2"))).expect_err("fails");
        assert!(error.0.contains("twice"), "{error}");
    }

    #[test]
    fn the_journal_is_renewed_although_no_memtable_gets_full() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = open(directory.path());
        // fjall begins a journal after 64 MB.
        for _ in 0..5 {
            store.write(padded(batch("a1"), BATCH_BYTES_MIN - 1)).expect("writes");
            write(&store.lsm(), &SortedBatch::from(batch("a2"))).expect("ingests");
        }
        let deadline = Instant::now() + Duration::from_secs(60);
        while directory.path().join("0.jnl").exists() {
            assert!(Instant::now() < deadline, "the first journal is still there");
            std::thread::yield_now();
        }
    }

    #[test]
    fn a_small_cache_keeps_the_memtable_small() {
        let directory = tempfile::tempdir().unwrap();
        let store = LsmStore::open(directory.path(), 1 << 20).expect("opens");
        for number in 0..12_u8 {
            let row = (Bytes::from(vec![number]), Some(Bytes::from(vec![number; 1 << 20])));
            store.write(vec![row]).unwrap();
            assert!(store.lsm().tree.active_memtable().size() <= crate::lsm::MEMTABLES_BYTES_MIN);
        }
    }
}
