//! The stores of indexes: one fjall database each, so that damage or removal concerns one index.
//!
//! A checkpoint is sorted already. It is ingested as one synced table, which needs neither journal nor memtable. Its writer also runs the
//! compactions, so a database has no thread, and all share one block cache.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use std::{fs, io, iter};

use banyan_core::store::{
    Direction, RangeIter, Replacement, Scrub, SortedBatch, SortedChanges, Store, StoreError, StoreMemory,
    StoreSnapshot, WriteBatch,
};
use bytes::Bytes;
use fjall::{Database, Keyspace};
use lsm_tree::file::TABLES_FOLDER;
use lsm_tree::{AbstractTree, Cache};
use parking_lot::{Mutex, RwLock};

use super::account::{Account, Outdated};
use super::error::{opening_error, table_error};
use super::layout::Layout;
use super::smoothing::Smoothing;
use super::snapshot::LsmSnapshot;
use super::turns::Turns;
use super::{cache, compaction, ingest, prepare_database, scrub, smoothing_of};
use crate::{IndexStores, StoreOpenError};

/// Each index caches descriptors in this fraction of the limit of open files, so that 64 take a thirty-second.
const FILES_SHARE: u64 = 2048;

/// While other indexes have all turns to compact, a writer leaves that to a later checkpoint. At this many uncompacted tables, it waits.
const UNCOMPACTED_TABLES_MAX: usize = 24;
/// It compacts the whole index at this many removals, which queries would have to pass, if there is one for every [`ROWS_PER_REMOVAL`] rows.
const REMOVALS_MIN: u64 = 10_000;
const ROWS_PER_REMOVAL: u64 = 5;
/// A smaller index needs no [`Smoothing`], bytes.
const LARGE_BYTES: u64 = 16 * 1024 * 1024;

/// The stores of indexes outside of simulations.
pub struct LsmIndexStores {
    /// Closing a database syncs its journal, so no reader holds the last reference.
    open: Mutex<BTreeMap<PathBuf, Arc<OpenIndex>>>,
    /// Those of the open indexes, which are read without waiting for an index that is being opened or removed.
    accounts: Mutex<Vec<Weak<Account>>>,
    shared: Arc<Shared>,
}

struct Shared {
    cache: Arc<Cache>,
    layout: Layout,
    writing: Turns,
    /// Apart from `writing`, so that no checkpoint waits for the long compaction of another index.
    compacting: Turns,
}

impl LsmIndexStores {
    /// All indexes share one block cache of `cache_bytes`.
    #[must_use]
    pub fn new(cache_bytes: u64) -> Self {
        Self {
            open: Mutex::default(),
            accounts: Mutex::default(),
            shared: Arc::new(Shared {
                cache: cache::create(cache_bytes),
                layout: Layout::of_index(cache_bytes),
                writing: Turns::default(),
                compacting: Turns::default(),
            }),
        }
    }
}

struct OpenIndex {
    /// Renewed by each write.
    snapshot: RwLock<Arc<LsmSnapshot>>,
    account: Arc<Account>,
    smoothing: OnceLock<Smoothing>,
    lsm: Keyspace,
    database: Database,
    shared: Arc<Shared>,
}

impl OpenIndex {
    fn open(directory: &Path, shared: &Arc<Shared>) -> fjall::Result<Self> {
        let config = prepare_database(directory, shared.layout, Arc::clone(&shared.cache), FILES_SHARE, 0)?;
        let database = Database::open(config)?;
        let lsm = database.keyspace("index", || shared.layout.options())?;
        let (snapshot, account) = (snapshot_of(&database, &lsm), Arc::<Account>::default());
        account.renew(&snapshot, iter::empty(), None);
        Ok(Self {
            snapshot: RwLock::new(snapshot),
            account,
            smoothing: OnceLock::new(),
            lsm,
            database,
            shared: Arc::clone(shared),
        })
    }

    /// Runs the compactions that are due. No snapshot is created meanwhile, and the existing ones keep their tables.
    fn compact(&self) -> lsm_tree::Result<()> {
        let Self { lsm, shared, .. } = self;
        let removals = compaction::removal_count(lsm);
        if removals >= REMOVALS_MIN && removals * ROWS_PER_REMOVAL >= lsm.approximate_len() as u64 {
            let _turn = shared.compacting.wait();
            return lsm
                .tree
                .major_compact(shared.layout.table_bytes, self.database.visible_seqno());
        }
        let _turn = match shared.compacting.take_if_free() {
            Some(turn) => turn,
            None if lsm.l0_table_count() >= UNCOMPACTED_TABLES_MAX => shared.compacting.wait(),
            None => return Ok(()),
        };
        loop {
            let (before, strategy) = (
                lsm.tree.current_version().id(),
                Arc::clone(&lsm.config.compaction_strategy),
            );
            lsm.tree.compact(strategy, self.database.visible_seqno())?;
            if lsm.tree.current_version().id() == before {
                return Ok(());
            }
        }
    }

    /// Without its journal, fjall numbers writes from 0 again: the stored rows seem to be newer than every snapshot, and appear later.
    fn has_invisible_rows(&self) -> bool {
        self.lsm.tree.get_highest_persisted_seqno() >= Some(self.database.visible_seqno())
    }
}

/// Every read may block: nothing loads an index into its cache.
fn snapshot_of(database: &Database, lsm: &Keyspace) -> Arc<LsmSnapshot> {
    Arc::new(LsmSnapshot::new(database, lsm, 0))
}

impl IndexStores for LsmIndexStores {
    fn open(&self, directory: &Path) -> Result<Arc<dyn Store>, StoreOpenError> {
        let mut open = self.open.lock();
        if !open.contains_key(directory) {
            let index =
                OpenIndex::open(directory, &self.shared).map_err(|error| match opening_error(directory, error) {
                    // From a seek to the trailer of a table that is too short.
                    StoreOpenError::Io { error, .. } if error.kind() == io::ErrorKind::InvalidInput => {
                        StoreOpenError::Damaged(error.to_string())
                    }
                    error => error,
                })?;
            if index.has_invisible_rows() {
                return Err(StoreOpenError::Damaged("the journal is missing".to_owned()));
            }
            self.accounts.lock().push(Arc::downgrade(&index.account));
            open.insert(directory.to_owned(), Arc::new(index));
        }
        Ok(Arc::new(IndexStore(Arc::clone(&open[directory]))))
    }

    fn list(&self, parent: &Path) -> Vec<PathBuf> {
        fs::read_dir(parent)
            .into_iter()
            .flatten()
            .flatten()
            // The name of an index begins with the id of its cluster. Others are not the node's, such as `lost+found`.
            .filter(|entry| {
                entry
                    .file_name()
                    .as_encoded_bytes()
                    .first()
                    .is_some_and(u8::is_ascii_hexdigit)
            })
            .map(|entry| entry.path())
            .filter(|path| path.is_dir())
            .collect()
    }

    fn bytes(&self, directory: &Path) -> u64 {
        self.open
            .lock()
            .get(directory)
            .map_or(0, |index| index.snapshot.read().table_bytes())
    }

    fn memory(&self) -> StoreMemory {
        let mut sum = StoreMemory {
            cache_bytes: cache::used_bytes(&self.shared.cache),
            ..StoreMemory::default()
        };
        let accounts = self.accounts.lock();
        for one in accounts.iter().filter_map(|account| Some(account.upgrade()?.memory())) {
            sum.table_bytes += one.table_bytes;
            sum.snapshot_bytes += one.snapshot_bytes;
            sum.snapshot_disk_bytes += one.snapshot_disk_bytes;
        }
        sum
    }

    fn scrub(&self, directory: &Path) -> Scrub {
        let index = self.open.lock().get(directory).map(Arc::downgrade).unwrap_or_default();
        let find: scrub::FindLsm = Arc::new(move || Some(index.upgrade()?.lsm.clone()));
        scrub::of_lsm(&find)
    }

    fn remove(&self, directory: &Path) -> io::Result<()> {
        let mut open = self.open.lock();
        if open.get(directory).is_some_and(|index| Arc::strong_count(index) > 1) {
            return Err(io::ErrorKind::ResourceBusy.into());
        }
        open.remove(directory);
        self.accounts.lock().retain(|account| account.strong_count() > 0);
        if directory.exists() {
            fs::remove_dir_all(directory)
        } else {
            Ok(())
        }
    }
}

struct IndexStore(Arc<OpenIndex>);

impl Store for IndexStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.snapshot().get(key)
    }

    fn snapshot(&self) -> Arc<dyn StoreSnapshot> {
        Arc::new(PinnedSnapshot {
            snapshot: Arc::clone(&self.0.snapshot.read()),
            _files: Arc::clone(&self.0),
        })
    }

    fn write(&self, batch: WriteBatch) -> Result<(), StoreError> {
        self.write_sorted(&SortedBatch::from(batch))
    }

    fn write_sorted(&self, changes: &dyn SortedChanges) -> Result<(), StoreError> {
        let lsm = &self.0.lsm;
        if lsm.disk_space() >= LARGE_BYTES {
            self.0
                .smoothing
                .get_or_init(|| smoothing_of(&lsm.path().join(TABLES_FOLDER), FILES_SHARE));
        }
        let turn = self.0.shared.writing.wait();
        ingest::write(lsm, changes)?;
        drop(turn);
        self.0.compact().map_err(table_error)?;
        let written = snapshot_of(&self.0.database, lsm);
        ingest::delete_replaced_tables(lsm, written.seqno());
        let former = std::mem::replace(&mut *self.0.snapshot.write(), Arc::clone(&written));
        let former = Outdated::new(&former, 0);
        self.0.account.renew(&written, iter::empty(), Some(former));
        Ok(())
    }

    fn begin_replacement(&self) -> Result<Box<dyn Replacement>, StoreError> {
        Err(StoreError("an index is built again, never replaced".to_owned()))
    }
}

/// A snapshot that keeps its index from being removed.
struct PinnedSnapshot {
    snapshot: Arc<LsmSnapshot>,
    _files: Arc<OpenIndex>,
}

impl StoreSnapshot for PinnedSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.snapshot.get(key)
    }

    fn range<'a>(&'a self, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> RangeIter<'a> {
        self.snapshot.range(lower, upper, direction)
    }

    fn may_block(&self) -> bool {
        self.snapshot.may_block()
    }
}

#[cfg(test)]
#[path = "indexes_test.rs"]
mod indexes_test;
