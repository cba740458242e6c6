//! The stores of indexes: one fjall database each, so that damage or removal concerns one index.
//!
//! A checkpoint is sorted already. It is ingested as one synced table, which needs neither journal nor memtable.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::{fs, io};

use banyan_core::store::{
    Direction, RangeIter, Replacement, Scrub, SortedBatch, SortedChanges, Store, StoreError, StoreSnapshot, WriteBatch,
};
use bytes::Bytes;
use fjall::config::PinningPolicy;
use fjall::{Database, Keyspace};
use lsm_tree::AbstractTree;
use lsm_tree::file::TABLES_FOLDER;
use parking_lot::{Mutex, RwLock};

use super::error::{opening_error, store_error};
use super::smoothing::Smoothing;
use super::snapshot::LsmSnapshot;
use super::{compaction, ingest, leveled_options, open_database, scrub, smoothing_of};
use crate::{IndexStores, StoreOpenError};

/// Block cache of each index, bytes.
const CACHE_BYTES: u64 = 32 * 1024 * 1024;

/// Each index caches descriptors in this fraction of the limit of open files, so that 64 take a thirty-second.
const FILES_SHARE: u64 = 2048;

/// Ingestion does not wait for compaction. At this many uncompacted tables, the writer compacts them itself.
const UNCOMPACTED_TABLES_MAX: usize = 32;
/// It also does so at this many removals, which queries would have to pass, if there is one for every [`ROWS_PER_REMOVAL`] rows.
const REMOVALS_MIN: u64 = 10_000;
const ROWS_PER_REMOVAL: u64 = 5;
/// A smaller index needs no [`Smoothing`], bytes.
const LARGE_BYTES: u64 = 16 * 1024 * 1024;

/// The stores of indexes outside of simulations.
#[derive(Default)]
pub struct LsmIndexStores {
    /// Closing a database waits for its thread, so no reader holds the last reference.
    open: Mutex<BTreeMap<PathBuf, Arc<OpenIndex>>>,
}

struct OpenIndex {
    /// Renewed by each write.
    snapshot: RwLock<Arc<LsmSnapshot>>,
    smoothing: OnceLock<Smoothing>,
    lsm: Keyspace,
    database: Database,
}

impl OpenIndex {
    fn open(directory: &Path) -> fjall::Result<Self> {
        let database = open_database(directory, CACHE_BYTES, FILES_SHARE)?;
        let pinned = || PinningPolicy::all(true);
        let options = || {
            leveled_options()
                .filter_block_pinning_policy(pinned())
                .index_block_pinning_policy(pinned())
        };
        let lsm = database.keyspace("index", options)?;
        Ok(Self {
            snapshot: RwLock::new(snapshot_of(&database, &lsm)),
            smoothing: OnceLock::new(),
            lsm,
            database,
        })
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
            let index = OpenIndex::open(directory).map_err(|error| match opening_error(directory, error) {
                // From a seek to the trailer of a table that is too short.
                StoreOpenError::Io { error, .. } if error.kind() == io::ErrorKind::InvalidInput => {
                    StoreOpenError::Damaged(error.to_string())
                }
                error => error,
            })?;
            if index.has_invisible_rows() {
                return Err(StoreOpenError::Damaged("the journal is missing".to_owned()));
            }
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
        if lsm.l0_table_count() >= UNCOMPACTED_TABLES_MAX {
            lsm.major_compact().map_err(store_error)?;
        }
        ingest::write(lsm, changes)?;
        let removals = compaction::removal_count(lsm);
        if removals >= REMOVALS_MIN && removals * ROWS_PER_REMOVAL >= lsm.approximate_len() as u64 {
            lsm.major_compact().map_err(store_error)?;
        }
        let written = snapshot_of(&self.0.database, lsm);
        ingest::delete_replaced_tables(lsm, written.seqno());
        let _former = std::mem::replace(&mut *self.0.snapshot.write(), written);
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
mod tests {
    use super::*;
    use crate::lsm::snapshot::snapshot_test::read_during_compaction;

    #[test]
    fn neither_rows_nor_size_wait_for_a_compaction() {
        let directory = tempfile::tempdir().expect("a directory");
        let (stores, path) = (LsmIndexStores::default(), directory.path());
        let store = stores.open(path).expect("opens");
        let lsm = stores.open.lock()[path].lsm.clone();
        read_during_compaction(&*store, &lsm, || assert!(stores.bytes(path) > 0));
    }

    #[test]
    fn a_few_checkpoints_do_not_rewrite_an_index() {
        let directory = tempfile::tempdir().expect("a directory");
        let (stores, path) = (LsmIndexStores::default(), directory.path());
        let store = stores.open(path).expect("opens");
        let lsm = stores.open.lock()[path].lsm.clone();
        for _ in 0..10 {
            let rows = ["a", "z"].map(|key| (key.into(), Some("1".into())));
            store.write(rows.to_vec()).expect("writes");
            lsm.tree
                .compact(lsm.config.compaction_strategy.clone(), 0)
                .expect("compacts");
        }
        assert_eq!(lsm.tree.table_count(), 10);
    }

    #[test]
    fn an_index_without_its_journal_is_damaged() {
        let directory = tempfile::tempdir().expect("a directory");
        let open = || LsmIndexStores::default().open(directory.path());
        let row = ("a".into(), Some("1".into()));
        open().expect("opens").write(vec![row]).expect("writes");
        assert_eq!(open().expect("opens again").get(b"a"), Ok(Some("1".into())));
        fs::remove_file(directory.path().join("0.jnl")).expect("the journal");
        assert!(matches!(open(), Err(StoreOpenError::Damaged(_))));
    }
}
