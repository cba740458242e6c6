//! Indexes share cache and threads, and nothing else.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Barrier, mpsc};
use std::time::Duration;

use banyan_core::store::TakeRow;
use fjall::KeyspaceCreateOptions;
use fjall::config::PinningPolicy;

use super::*;
use crate::lsm::snapshot::snapshot_test::read_during_compaction;

const CACHE_BYTES: u64 = 1 << 20;

/// Stores in a temporary directory.
struct Indexes {
    stores: LsmIndexStores,
    directory: tempfile::TempDir,
}

impl Indexes {
    fn new() -> Self {
        Self {
            stores: LsmIndexStores::new(CACHE_BYTES),
            directory: tempfile::tempdir().expect("a directory"),
        }
    }

    fn path(&self, number: usize) -> PathBuf {
        self.directory.path().join(number.to_string())
    }

    fn open(&self, number: usize) -> Arc<dyn Store> {
        self.stores.open(&self.path(number)).expect("opens")
    }

    fn lsm(&self, number: usize) -> Keyspace {
        self.stores.open.lock()[&self.path(number)].lsm.clone()
    }
}

fn rows(count: u32, value: &[u8]) -> WriteBatch {
    let value = Bytes::copy_from_slice(value);
    (0..count)
        .map(|row| (format!("{row:08}").into(), Some(value.clone())))
        .collect()
}

fn read(store: &dyn Store) -> Result<WriteBatch, StoreError> {
    let snapshot = store.snapshot();
    let rows = snapshot.range(b"", None, Direction::Ascending);
    rows.map(|row| row.map(|(key, value)| (key, Some(value)))).collect()
}

#[test]
fn neither_rows_nor_sizes_wait_for_a_compaction() {
    let indexes = Indexes::new();
    let (store, stores) = (indexes.open(0), &indexes.stores);
    read_during_compaction(&*store, &indexes.lsm(0), || {
        assert!(stores.bytes(&indexes.path(0)) > 0 && stores.memory().table_bytes > 0);
    });
}

#[test]
fn an_index_without_its_journal_is_damaged() {
    let directory = tempfile::tempdir().expect("a directory");
    let open = || LsmIndexStores::new(CACHE_BYTES).open(directory.path());
    let row = ("a".into(), Some("1".into()));
    open().expect("opens").write(vec![row]).expect("writes");
    assert_eq!(open().expect("opens again").get(b"a"), Ok(Some("1".into())));
    fs::remove_file(directory.path().join("0.jnl")).expect("the journal");
    assert!(matches!(open(), Err(StoreOpenError::Damaged(_))));
}

#[test]
fn all_indexes_read_through_one_cache() {
    let indexes = Indexes::new();
    for number in 0..10 {
        let (store, rows) = (indexes.open(number), rows(500, &[7; 1_000]));
        store.write(rows.clone()).expect("writes");
        assert_eq!(read(&*store), Ok(rows));
    }
    let bytes = indexes.stores.memory().cache_bytes;
    assert!((CACHE_BYTES * 3 / 4..CACHE_BYTES * 5 / 4).contains(&bytes), "{bytes}");
}

#[test]
fn no_index_reads_the_cached_blocks_of_another_or_of_a_removed_one() {
    let indexes = Indexes::new();
    // All have the same numbers of lsm and table, and their blocks have the same positions.
    for (number, value) in [(0, b"a"), (1, b"b"), (0, b"c"), (1, b"d")] {
        indexes.stores.remove(&indexes.path(number)).expect("removes");
        let (store, cached_before) = (indexes.open(number), indexes.stores.memory().cache_bytes);
        store.write(rows(1_000, value)).expect("writes");
        assert_eq!(read(&*store), Ok(rows(1_000, value)));
        assert!(indexes.stores.memory().cache_bytes > cached_before + 4_000);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn further_indexes_start_no_thread() {
    use crate::lsm::alone;
    alone::run(|| {
        let (indexes, before) = (Indexes::new(), alone::thread_count());
        let (large, mut stores) = (rows(17, &vec![7; 1 << 20]), Vec::new());
        for number in 0..3 {
            stores.push(indexes.open(number));
            stores[number].write(large.clone()).expect("writes");
            stores[number].write(rows(1, b"a")).expect("writes");
        }
        assert_eq!(alone::thread_count() - before, 1, "the one that syncs large tables");
    });
}

#[test]
fn a_dozen_checkpoints_are_compacted_by_their_writer_and_fewer_are_not() {
    let indexes = Indexes::new();
    let store = indexes.open(0);
    let table_counts = Vec::from_iter((0..15).map(|value| {
        store.write(rows(2, &[value])).expect("writes");
        assert_eq!(read(&*store), Ok(rows(2, &[value])));
        let files = fs::read_dir(indexes.lsm(0).path().join(TABLES_FOLDER));
        files.expect("a directory").count()
    }));
    assert_eq!(table_counts, [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 1, 2, 3]);
}

#[test]
fn checkpoints_go_on_while_other_indexes_compact_but_not_for_ever() {
    let indexes = Indexes::new();
    let store = indexes.open(0);
    let others = Vec::from_iter((0..Turns::count()).map(|_| indexes.stores.shared.compacting.wait()));
    (1..UNCOMPACTED_TABLES_MAX).for_each(|_| store.write(rows(2, b"a")).expect("writes"));
    assert_eq!(indexes.lsm(0).l0_table_count(), UNCOMPACTED_TABLES_MAX - 1);
    let (sender, written) = mpsc::channel();
    std::thread::scope(|scope| {
        scope.spawn(|| sender.send(store.write(rows(2, b"b"))));
        assert!(written.recv_timeout(Duration::from_millis(200)).is_err());
        drop(others);
    });
    assert_eq!((written.recv(), indexes.lsm(0).table_count()), (Ok(Ok(())), 1));
}

/// Changes that record how many are read at once.
#[derive(Default)]
struct Counted {
    readers: AtomicUsize,
    readers_max: AtomicUsize,
}

impl SortedChanges for Counted {
    fn bytes(&self) -> usize {
        0
    }

    fn for_each(&self, take: &mut TakeRow<'_>) -> Result<(), StoreError> {
        let readers = self.readers.fetch_add(1, Ordering::SeqCst) + 1;
        self.readers_max.fetch_max(readers, Ordering::SeqCst);
        for row in 0..1_000_u32 {
            take(&row.to_be_bytes(), Some(b"a"))?;
            std::thread::yield_now();
        }
        self.readers.fetch_sub(1, Ordering::SeqCst);
        Ok(())
    }
}

#[test]
fn only_a_few_indexes_write_at_once() {
    let (indexes, changes) = (Indexes::new(), Counted::default());
    let stores = Vec::from_iter((0..Turns::count() + 3).map(|number| indexes.open(number)));
    let start = Barrier::new(stores.len());
    std::thread::scope(|scope| {
        for store in &stores {
            scope.spawn(|| {
                start.wait();
                store.write_sorted(&changes).expect("writes");
            });
        }
    });
    assert!(changes.readers_max.into_inner() <= Turns::count());
}

#[test]
fn damage_that_a_compaction_meets_fails_its_index_only() {
    let indexes = Indexes::new();
    let [damaged, sound] = [0, 1].map(|number| indexes.open(number));
    damaged.write(rows(100, b"a")).expect("writes");
    let table = indexes.lsm(0).path().join(TABLES_FOLDER).join("0");
    let mut bytes = fs::read(&table).expect("reads");
    bytes[100] ^= 1;
    fs::write(&table, bytes).expect("writes");
    let fill = |store: &dyn Store| (0..2 * UNCOMPACTED_TABLES_MAX).try_for_each(|_| store.write(rows(100, b"b")));
    assert!(crate::lsm::is_damage(&fill(&*damaged).expect_err("fails")));
    drop(damaged);
    indexes.stores.remove(&indexes.path(0)).expect("removes");
    assert_eq!(fill(&*sound).and_then(|()| read(&*sound)), Ok(rows(100, b"b")));
}

#[test]
fn an_index_of_an_earlier_version_keeps_its_rows_and_stops_pinning_all_blocks() {
    let indexes = Indexes::new();
    // As 0.5 opens it.
    let open_earlier = || {
        let database = Database::builder(indexes.path(0)).open().expect("opens");
        let options = || {
            KeyspaceCreateOptions::default()
                .filter_block_pinning_policy(PinningPolicy::all(true))
                .index_block_pinning_policy(PinningPolicy::all(true))
        };
        (database.keyspace("index", options).expect("opens"), database)
    };
    let written = rows(20_000, &[7; 100]);
    ingest::write(&open_earlier().0, &SortedBatch::from(written.clone())).expect("ingests");
    let store = indexes.open(0);
    assert!(indexes.stores.memory().table_bytes > 30_000);
    (0..4).for_each(|_| store.write(written[..2].to_vec()).expect("writes"));
    assert_eq!(read(&*store), Ok(written));
    assert!(
        indexes.stores.memory().table_bytes < 10_000,
        "{:?}",
        indexes.stores.memory()
    );
    drop(store);
    indexes.stores.open.lock().clear();
    assert_eq!(open_earlier().0.len().expect("reads"), 20_000);
}
