//! The stores of indexes: one fjall database each, so that damage or removal concerns one index.
//!
//! A checkpoint is sorted already. It is ingested as one synced table, which needs neither journal nor memtable.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use banyan_core::store::{Direction, RangeIter, ReadView, Replacement, SortedBatch, Store, StoreError, WriteBatch};
use bytes::Bytes;
use fjall::config::PinningPolicy;
use fjall::{Database, Keyspace, KeyspaceCreateOptions};
use parking_lot::Mutex;

use super::error::{opening_error, store_error};
use super::{LsmView, ingest, open_database};
use crate::components::IndexStores;
use crate::storage::StoreOpenError;

/// Block cache of each index, bytes.
const CACHE_BYTES: u64 = 32 * 1024 * 1024;

/// Ingestion does not wait for compaction. At this many uncompacted tables, the writer compacts them itself.
const UNCOMPACTED_TABLES_MAX: usize = 32;

/// The stores of indexes outside of simulations.
#[derive(Default)]
pub struct LsmIndexStores {
    /// Closing a database waits for its thread, so no reader holds the last reference.
    open: Mutex<BTreeMap<PathBuf, Arc<OpenIndex>>>,
}

struct OpenIndex {
    lsm: Keyspace,
    database: Database,
}

impl OpenIndex {
    fn open(directory: &Path) -> fjall::Result<Self> {
        let database = open_database(directory, CACHE_BYTES)?;
        let pinned = || PinningPolicy::all(true);
        let options = || {
            KeyspaceCreateOptions::default()
                .filter_block_pinning_policy(pinned())
                .index_block_pinning_policy(pinned())
        };
        Ok(Self {
            lsm: database.keyspace("index", options)?,
            database,
        })
    }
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
            open.insert(directory.to_owned(), Arc::new(index));
        }
        Ok(Arc::new(IndexStore(Arc::clone(&open[directory]))))
    }

    fn list(&self, parent: &Path) -> Vec<PathBuf> {
        fs::read_dir(parent)
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
            .collect()
    }

    fn bytes(&self, directory: &Path) -> u64 {
        self.open
            .lock()
            .get(directory)
            .map_or(0, |index| index.lsm.disk_space())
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
        Ok(self.0.lsm.get(key).map_err(store_error)?.map(Bytes::from_owner))
    }

    fn view(&self) -> Arc<dyn ReadView> {
        let view = LsmView {
            snapshot: self.0.database.snapshot(),
            lsm: self.0.lsm.clone(),
            may_block: true,
        };
        Arc::new(IndexView {
            view,
            _files: Arc::clone(&self.0),
        })
    }

    fn write(&self, batch: WriteBatch) -> Result<(), StoreError> {
        let lsm = &self.0.lsm;
        if lsm.l0_table_count() >= UNCOMPACTED_TABLES_MAX {
            lsm.major_compact().map_err(store_error)?;
        }
        ingest::write(lsm, &SortedBatch::from(batch))
    }

    fn begin_replacement(&self) -> Result<Box<dyn Replacement>, StoreError> {
        Err(StoreError("an index is built again, never replaced".to_owned()))
    }
}

/// A view that keeps its index from being removed.
struct IndexView {
    view: LsmView,
    _files: Arc<OpenIndex>,
}

impl ReadView for IndexView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.view.get(key)
    }

    fn range<'a>(&'a self, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> RangeIter<'a> {
        self.view.range(lower, upper, direction)
    }

    fn may_block(&self) -> bool {
        self.view.may_block()
    }
}
