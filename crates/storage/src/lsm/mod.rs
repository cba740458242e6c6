//! The checkpointed state, stored in fjall.
//!
//! The store is written only by whole checkpoints: each is one synced fjall batch or, if it is large, one ingestion. The
//! Raft log is the only write-ahead log. Data that the store loses in a crash is rebuilt from it, because the log is
//! purged only up to a checkpoint whose sync has returned.
//!
//! The contents are in the fjall keyspace (here: *lsm*) `state-N`, except their partitions. The lsm `store` contains the current N under the key
//! `current`. A replacement (an installed snapshot) is loaded into `state-N+1` and becomes current by one synced write
//! of `current`. The former contents are removed when their last snapshot is dropped, or by the first write after a
//! restart.
//!
//! The size of the block cache also bounds the other memory of the store: its memtables together take at most as much (`ingest`), and with a
//! small cache its tables have filters and indexes in small blocks (`layout`).

mod account;
#[cfg(all(test, target_os = "linux"))]
mod alone;
mod cache;
mod compaction;
mod creation;
mod error;
mod foreign;
mod garbage;
mod indexes;
mod ingest;
mod journal_format;
mod journals;
mod layout;
mod lists;
mod partitions;
mod replacement;
mod scrub;
mod smoothing;
mod snapshot;
mod torn;
mod turns;
mod workers;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use banyan_core::store::{
    OnDamage, PartitionId, Replacement, Scrub, SortedBatch, SortedChanges, Store, StoreError, StoreMemory,
    StoreSnapshot, WriteBatch,
};
use banyan_runtime::blocking;
use bytes::Bytes;
use fjall::{Database, Keyspace, KeyspaceCreateOptions, PersistMode};
use lsm_tree::Cache;
use lsm_tree::file::TABLES_FOLDER;
use parking_lot::{Mutex, RwLock};
use rustix::process::{Resource, getrlimit};
use tokio::time::Instant;

use self::account::{Account, Outdated};
use self::compaction::Compaction;
pub(crate) use self::creation::is_of_store;
pub use self::error::is_damage;
use self::error::{DamageReport, opening_error, store_error};
pub use self::indexes::LsmIndexStores;
pub use self::journals::rewrite_journals;
use self::layout::Layout;
use self::lists::Catalog;
use self::partitions::{ContentsSnapshot, Diverted, Partitions};
use self::replacement::LsmReplacement;
use self::scrub::FindLsm;
use self::smoothing::Smoothing;
use self::snapshot::LsmSnapshot;
use self::torn::Uncut;
use crate::{StoreOpenError, Stores};

const CURRENT_KEY: &[u8] = b"current";
const STORE_LSM: &str = "store";
/// Number of new tables that start a compaction. Each has keys from all over the state, so a compaction rewrites the whole level below;
/// on the other hand, a range reads all new tables. The sizes of the levels are multiples of it.
const TABLES_PER_COMPACTION: u8 = 12;
/// Tables of up to this size are taken to be in the cache, if they fit. Larger ones take too long to return there after a compaction.
const CACHED_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// The memtables together may take as much memory as an ample block cache, this fraction of a smaller one, and at least this.
const MEMTABLES_SHARE: u64 = 4;
const MEMTABLES_BYTES_MIN: u64 = 4 * 1024 * 1024;

/// A [`Store`] in a directory.
pub struct LsmStore {
    directory: PathBuf,
    damage: DamageReport,
    database: Database,
    catalog: Arc<Catalog>,
    account: Arc<Account>,
    layout: Layout,
    store: Keyspace,
    current: Arc<RwLock<Current>>,
    /// Contents that were not current when the store was opened. They are kept until the first write: if the store is
    /// only read, `current` may not be on disk yet ([`rewrite_journals`]).
    abandoned: Mutex<Option<Vec<Keyspace>>>,
    /// Earlier snapshots that may still be read. They are dropped here, so that no reader has to delete their tables.
    retired: Mutex<Vec<Arc<ContentsSnapshot>>>,
    /// Kept until the first write. It is the last field, because it replaces the journal of `database` when it is dropped.
    uncut: Mutex<Option<Uncut>>,
}

#[derive(Clone)]
struct Current {
    generation: u64,
    lsm: Keyspace,
    partitions: Arc<Partitions>,
    /// Renewed by each write.
    snapshot: Arc<ContentsSnapshot>,
    compaction: Arc<Compaction>,
    _smoothing: Arc<Smoothing>,
}

impl Current {
    fn new(
        database: &Database,
        generation: u64,
        lsm: Keyspace,
        partitions: Arc<Partitions>,
        damage: &DamageReport,
    ) -> Self {
        Self {
            generation,
            snapshot: snapshot_of(database, &lsm, &partitions, damage),
            partitions,
            compaction: Arc::new(Compaction::new(lsm.clone())),
            _smoothing: Arc::new(smoothing_of(&lsm.path().join(TABLES_FOLDER), FILES_SHARE)),
            lsm,
        }
    }
}

fn snapshot_of(
    database: &Database,
    lsm: &Keyspace,
    partitions: &Partitions,
    damage: &DamageReport,
) -> Arc<ContentsSnapshot> {
    // Tables that fit are cached soon after the start, when all rows are read to check their digest.
    let cached_bytes = database.cache_capacity().min(CACHED_BYTES_MAX);
    let main = LsmSnapshot::new(database, lsm, cached_bytes).reporting_to(damage);
    Arc::new(ContentsSnapshot::new(main, partitions))
}

fn count_snapshot(account: &Account, snapshot: &ContentsSnapshot, former: Option<Outdated>) {
    account.renew(&snapshot.main, snapshot.partition_tables(), former);
}

impl LsmStore {
    /// Opens the store in `directory`, or creates it. The caller holds the lock of the data directory.
    ///
    /// `cache_bytes` limits the block cache. The memtables may take up to as much again, and the buffers of tables follow it too.
    ///
    /// # Errors
    /// See [`StoreOpenError`].
    pub fn open(directory: &Path, cache_bytes: u64) -> Result<Self, StoreOpenError> {
        workers::listen();
        creation::remove_unfinished(directory)?;
        let open_error = |error| opening_error(directory, error);
        let layout = Layout::of_state(cache_bytes);
        let open = || {
            let config = prepare_database(directory, layout, cache::create(cache_bytes), FILES_SHARE, 1)?;
            blocking::run_where_workers_yield(workers::THREAD_NAME, || Database::open(config))?
        };
        let uncut = Uncut::set_aside(directory).map_err(|error| StoreOpenError::of_io(directory, error))?;
        let database = open().map_err(open_error)?;
        let store = database
            .keyspace(STORE_LSM, KeyspaceCreateOptions::default)
            .map_err(open_error)?;
        let generation = match store.get(CURRENT_KEY).map_err(open_error)? {
            None => 0,
            Some(value) => u64::from_be_bytes(
                value
                    .as_ref()
                    .try_into()
                    .map_err(|_| StoreOpenError::Damaged("the name of the current contents is invalid".to_owned()))?,
            ),
        };
        let mut names = database.list_keyspace_names();
        names.retain(|name| name.as_ref() != STORE_LSM && name.as_ref() != state_name(generation));
        let abandoned = names
            .iter()
            .map(|name| database.keyspace(name, KeyspaceCreateOptions::default))
            .collect::<Result<_, _>>()
            .map_err(open_error)?;
        let lsm = database
            .keyspace(&state_name(generation), || layout.state_options())
            .map_err(open_error)?;
        let partitions = Partitions::open(directory, generation, &lsm).map_err(open_error)?;
        let damage = DamageReport::default();
        let current = Current::new(&database, generation, lsm, partitions, &damage);
        let account = Arc::<Account>::default();
        count_snapshot(&account, &current.snapshot, None);
        Ok(Self {
            current: Arc::new(RwLock::new(current)),
            account,
            layout,
            directory: directory.to_owned(),
            catalog: Arc::new(Catalog::of(directory)),
            damage,
            database,
            store,
            abandoned: Mutex::new(Some(abandoned)),
            retired: Mutex::default(),
            uncut: Mutex::new(uncut),
        })
    }

    fn remove_abandoned(&self) -> Result<(), StoreError> {
        let mut abandoned = self.abandoned.lock();
        let mut uncut = self.uncut.lock();
        if let Some(journal) = &*uncut {
            journal.discard().map_err(|error| store_error(error.into()))?;
            *uncut = None;
        }
        let Some(abandoned) = abandoned.take() else {
            return Ok(());
        };
        let current = self.current.read().generation;
        partitions::remove_generations(&self.directory, |generation| generation != current)
            .map_err(|error| store_error(error.into()))?;
        abandoned
            .into_iter()
            .try_for_each(|lsm| self.database.delete_keyspace(lsm))
            .map_err(store_error)
    }

    /// Replaces the snapshot of `contents`, which must not be written meanwhile.
    fn renew_snapshot(&self, contents: Current) {
        let snapshot = snapshot_of(&self.database, &contents.lsm, &contents.partitions, &self.damage);
        let seqno = snapshot.main.seqno();
        let mut current = self.current.write();
        // A write that was given up after a failure may end after a replacement.
        let is_current = current.generation == contents.generation;
        if is_current {
            current.snapshot = Arc::clone(&snapshot);
        }
        drop(current);
        if is_current {
            // The one reference is in `retired`.
            count_snapshot(&self.account, &snapshot, Some(Outdated::new(&contents.snapshot, 1)));
        }
        self.retired.lock().push(contents.snapshot);
        ingest::delete_replaced_tables(&contents.lsm, seqno);
        self.drop_unread_snapshots();
    }

    fn drop_unread_snapshots(&self) {
        self.retired.lock().retain(|snapshot| Arc::strong_count(snapshot) > 1);
    }

    fn compact_at(&self, now: Instant) -> Result<bool, StoreError> {
        self.drop_unread_snapshots();
        let Current {
            compaction,
            partitions,
            snapshot,
            ..
        } = self.current.read().clone();
        let seqno = snapshot.main.seqno();
        drop(snapshot);
        let step = || Ok(compaction.step(seqno, now)? | partitions.merge(now)?);
        step().map_err(|error| self.damage.pass(error))
    }

    #[cfg(test)]
    fn lsm(&self) -> Keyspace {
        self.current.read().lsm.clone()
    }

    fn is_worth_ingesting(&self, lsm: &Keyspace, changes: &dyn SortedChanges, can_flush: bool) -> bool {
        let room = match self.database.cache_capacity() {
            bytes @ layout::AMPLE_CACHE_BYTES.. => bytes,
            bytes => MEMTABLES_BYTES_MIN.max(bytes / MEMTABLES_SHARE),
        };
        let room = room.saturating_sub(self.account.memtable_bytes());
        ingest::is_worthwhile(lsm, changes, room, can_flush)
    }

    fn write_to_journal(&self, lsm: &Keyspace, changes: &dyn SortedChanges) -> Result<(), StoreError> {
        let mut batch = self.database.batch().durability(Some(PersistMode::SyncAll));
        changes.for_each(&mut |key, value| {
            match value {
                Some(value) => batch.insert(lsm, key, value),
                None => batch.remove(lsm, key),
            }
            Ok(())
        })?;
        batch.commit().map_err(store_error)
    }
}

/// The state caches descriptors in a sixteenth of the limit of open files: half of what clients leave to the node.
const FILES_SHARE: u64 = 16;

/// Opens [`LsmStore`]s: the state store of every node outside of simulations.
#[derive(Debug, Default)]
pub struct LsmStores;

impl Stores for LsmStores {
    fn open(&self, directory: &Path, cache_bytes: u64) -> Result<Arc<dyn Store>, StoreOpenError> {
        Ok(Arc::new(LsmStore::open(directory, cache_bytes)?))
    }
}

/// Checks the files of a database, and returns what opens it. It will cache the descriptors of its tables in one `files_share`th of the
/// limit of open files.
fn prepare_database(
    directory: &Path,
    layout: Layout,
    cache: Arc<Cache>,
    files_share: u64,
    worker_count: usize,
) -> fjall::Result<fjall::Config> {
    foreign::clear(directory)?;
    lists::check_at_start(directory)?;
    layout.apply_to(directory)?;
    let mut config = cache::with_large_shards(|| Database::builder(directory))
        .max_cached_files(Some(cached_files(files_share)))
        .worker_threads_unchecked(worker_count)
        .manual_journal_persist(true)
        .into_config();
    config.cache = cache;
    Ok(config)
}

fn cached_files(files_share: u64) -> usize {
    let files_max = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    // The least that fjall accepts, and its default.
    (files_max / files_share).clamp(10, 900) as usize
}

/// Starts to smooth the work for the tables in `folder`. That keeps a quarter of [`cached_files`] open, and at most as many deleted tables.
fn smoothing_of(folder: &Path, files_share: u64) -> Smoothing {
    Smoothing::start(folder, cached_files(files_share).div_ceil(4))
}

fn state_name(generation: u64) -> String {
    format!("state-{generation}")
}

impl Store for LsmStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.snapshot().get(key)
    }

    fn snapshot(&self) -> Arc<dyn StoreSnapshot> {
        self.current.read().snapshot.clone()
    }

    fn write(&self, batch: WriteBatch) -> Result<(), StoreError> {
        self.write_sorted(&SortedBatch::from(batch))
    }

    fn write_sorted(&self, changes: &dyn SortedChanges) -> Result<(), StoreError> {
        self.remove_abandoned()?;
        let contents = self.current.read().clone();
        let Current {
            lsm,
            partitions,
            compaction,
            ..
        } = &contents;
        let is_ingested =
            !ingest::wait_for_room(lsm) || self.is_worth_ingesting(lsm, changes, !compaction.is_exclusive());
        let changes = &Diverted { changes, partitions };
        let written = compaction.observe(changes, &*contents.snapshot, |changes| match is_ingested {
            true => ingest::write(lsm, changes),
            false => self.write_to_journal(lsm, changes),
        });
        written.map_err(|error| self.damage.pass(error))?;
        self.renew_snapshot(contents);
        Ok(())
    }

    fn retain_partitions(&self, kept: &[PartitionId]) -> Result<(), StoreError> {
        let contents = self.current.read().clone();
        if contents.partitions.retain(kept)? {
            self.renew_snapshot(contents);
        }
        Ok(())
    }

    fn compactor_count(&self) -> usize {
        compaction::thread_count()
    }

    fn compact(&self) -> Result<bool, StoreError> {
        self.compact_at(Instant::now())
    }

    fn expect_removals(&self) {
        let compaction = Arc::clone(&self.current.read().compaction);
        compaction.expect_removals();
    }

    fn refresh(&self) -> bool {
        let contents = self.current.read().clone();
        let is_outdated = contents.snapshot.is_outdated(&contents.partitions);
        if is_outdated {
            self.renew_snapshot(contents);
        }
        is_outdated
    }

    fn write_delay(&self) -> Duration {
        self.current.read().compaction.write_delay()
    }

    fn is_behind(&self) -> bool {
        self.current.read().compaction.is_behind()
    }

    fn memory(&self) -> StoreMemory {
        StoreMemory {
            cache_bytes: cache::used_bytes(&self.database.config.cache),
            ..self.account.memory()
        }
    }

    fn files(&self) -> Vec<PathBuf> {
        let Current { lsm, partitions, .. } = self.current.read().clone();
        [snapshot::files(&lsm), partitions.files()].concat()
    }

    fn scrub(&self) -> Scrub {
        let (current, store, damage) = (Arc::clone(&self.current), self.store.clone(), self.damage.clone());
        let lsms: [FindLsm; 2] = [
            Arc::new(move || Some(current.read().lsm.clone())),
            Arc::new(move || Some(store.clone())),
        ];
        let partitions = Arc::clone(&self.current.read().partitions).scrub();
        let journals = scrub::of_journals(&self.database, &self.directory);
        let catalog = Arc::clone(&self.catalog);
        let catalog = Scrub::new(0, std::iter::once_with(move || catalog.scrub()));
        let all = Scrub::of_all(lsms.iter().map(scrub::of_lsm).chain([partitions, journals, catalog]));
        Scrub::new(all.bytes, all.map(move |step| step.map_err(|error| damage.pass(error))))
    }

    fn report_damage_to(&self, on_damage: OnDamage) {
        self.damage.send_to(on_damage);
    }

    fn begin_replacement(&self) -> Result<Box<dyn Replacement>, StoreError> {
        self.remove_abandoned()?;
        Ok(Box::new(LsmReplacement::begin(self).map_err(store_error)?))
    }

    fn failure(&self) -> Option<StoreError> {
        let reason = workers::failure()?;
        // It may be the failure of an index: only a call to this store shows whether it has failed itself. The call waits for a running write.
        match blocking::read(true, || self.database.persist(PersistMode::Buffer)) {
            Err(fjall::Error::Poisoned) => Some(self.damage.pass(StoreError(reason))),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use banyan_core::store::Direction;

    use super::replacement::LOAD_FILE_BYTES_MIN;
    use super::*;

    fn pairs(snapshot: &dyn StoreSnapshot, direction: Direction) -> Vec<(Bytes, Bytes)> {
        snapshot
            .range(b"", None, direction)
            .collect::<Result<_, _>>()
            .expect("readable")
    }

    fn put(key: &'static str, value: &'static str) -> (Bytes, Option<Bytes>) {
        (Bytes::from(key), Some(Bytes::from(value)))
    }

    #[test]
    fn a_written_batch_survives_reopening() {
        let directory = tempfile::tempdir().expect("a directory");
        {
            let store = LsmStore::open(directory.path(), 1 << 20).expect("opens");
            store.write(vec![put("a", "1"), put("b", "2")]).expect("writes");
            store.write(vec![(Bytes::from("a"), None)]).expect("writes");
        }
        let store = LsmStore::open(directory.path(), 1 << 20).expect("opens again");
        assert_eq!(store.get(b"a"), Ok(None));
        assert_eq!(store.get(b"b"), Ok(Some(Bytes::from("2"))));
    }

    #[test]
    fn a_snapshot_does_not_see_later_writes_and_reads_both_ways() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = LsmStore::open(directory.path(), 1 << 20).expect("opens");
        store.write(vec![put("a", "1"), put("b", "2")]).expect("writes");
        let snapshot = store.snapshot();
        store.write(vec![put("a", "9"), put("c", "3")]).expect("writes");
        let ascending = pairs(snapshot.as_ref(), Direction::Ascending);
        assert_eq!(ascending, vec![("a".into(), "1".into()), ("b".into(), "2".into())]);
        let mut descending = pairs(snapshot.as_ref(), Direction::Descending);
        descending.reverse();
        assert_eq!(ascending, descending);
        assert_eq!(snapshot.range(b"b", Some(b"a"), Direction::Ascending).count(), 0);
    }

    #[test]
    fn a_replacement_shows_only_once_installed_and_survives_reopening() {
        let directory = tempfile::tempdir().expect("a directory");
        {
            let store = LsmStore::open(directory.path(), 1 << 20).expect("opens");
            store.write(vec![put("old", "1")]).expect("writes");
            let before = store.snapshot();

            let mut dropped = store.begin_replacement().expect("begins");
            dropped.push(Bytes::from("never"), Bytes::from("x")).expect("pushes");
            drop(dropped);

            let mut replacement = store.begin_replacement().expect("begins");
            replacement.push(Bytes::from("new"), Bytes::from("2")).expect("pushes");
            assert_eq!(store.get(b"new"), Ok(None));
            replacement.install().expect("installs");
            assert_eq!(store.get(b"old"), Ok(None));
            assert_eq!(before.get(b"old"), Ok(Some(Bytes::from("1"))));
            store.write(vec![put("later", "3")]).expect("writes");
        }
        let store = LsmStore::open(directory.path(), 1 << 20).expect("opens again");
        let all = pairs(store.snapshot().as_ref(), Direction::Ascending);
        assert_eq!(all, vec![("later".into(), "3".into()), ("new".into(), "2".into())]);
    }

    #[test]
    fn a_replacement_of_many_files_is_read_and_written_like_any_contents() {
        let directory = tempfile::tempdir().expect("a directory");
        let key = |n: u32| Bytes::copy_from_slice(&n.to_be_bytes());
        let value = Bytes::from(vec![7; 64 * 1024]);
        let count = 5 * (LOAD_FILE_BYTES_MIN / value.len()) as u32;
        {
            let store = LsmStore::open(directory.path(), 1 << 20).expect("opens");
            let mut replacement = store.begin_replacement().expect("begins");
            for n in 0..count {
                replacement.push(key(n), value.clone()).expect("pushes");
            }
            replacement.install().expect("installs");
            assert_eq!(
                pairs(store.snapshot().as_ref(), Direction::Ascending).len(),
                count as usize
            );
        }
        let store = LsmStore::open(directory.path(), 1 << 20).expect("opens again");
        assert_eq!(
            pairs(store.snapshot().as_ref(), Direction::Ascending).len(),
            count as usize
        );
        store
            .write(vec![(key(0), None), (key(1), Some(Bytes::from("new")))])
            .expect("writes");
        drop(store);
        let store = LsmStore::open(directory.path(), 1 << 20).expect("opens once more");
        let all = pairs(store.snapshot().as_ref(), Direction::Ascending);
        assert_eq!(all.len(), count as usize - 1);
        assert_eq!(all[0], (key(1), Bytes::from("new")));
    }

    #[test]
    fn new_tables_are_compressed_and_count_in_full_against_the_cache() {
        let directory = tempfile::tempdir().expect("a directory");
        let cache_bytes = ingest::BATCH_BYTES_MIN as u64 / 2;
        let store = LsmStore::open(directory.path(), cache_bytes).expect("opens");
        assert!(!store.snapshot().may_block());
        let value = Bytes::from(r#"{"celsius":21.5}"#.repeat(64));
        let keys = (0..ingest::BATCH_BYTES_MIN / value.len()).map(|n| Bytes::copy_from_slice(&n.to_be_bytes()));
        store
            .write(keys.map(|key| (key, Some(value.clone()))).collect())
            .expect("writes");
        assert!((1..cache_bytes / 2).contains(&store.lsm().disk_space()));
        assert!(store.snapshot().may_block());
    }

    #[test]
    fn keys_of_a_replacement_must_increase() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = LsmStore::open(directory.path(), 1 << 20).expect("opens");
        let mut replacement = store.begin_replacement().expect("begins");
        replacement.push(Bytes::from("b"), Bytes::new()).expect("pushes");
        assert!(replacement.push(Bytes::from("a"), Bytes::new()).is_err());
    }
}
