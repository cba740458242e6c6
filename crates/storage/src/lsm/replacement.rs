//! Loads the next contents of a store beside the current ones, and switches to them.
//!
//! The rows arrive in order, so they are written as sorted files, without the journal.

use std::sync::Arc;

use banyan_core::store::{PartitionId, Replacement, StoreError};
use bytes::Bytes;
use fjall::{Database, Keyspace, PersistMode};
use parking_lot::RwLock;

use super::account::{Account, Outdated};
use super::error::{DamageReport, store_error};
use super::partitions::{self, Partitions};
use super::{CURRENT_KEY, Current, LsmStore, count_snapshot, state_name};

/// The size of the first files that a replacement is written to. Later ones grow to the size of compacted tables. So the
/// log's syncs hardly wait for theirs, and a large state does not have too many of them.
pub(super) const LOAD_FILE_BYTES_MIN: usize = 4 * 1024 * 1024;
/// The next file has this fraction of the size loaded so far.
const LOAD_FILE_SHARE: usize = 64;

pub(super) struct LsmReplacement {
    database: Database,
    damage: DamageReport,
    account: Arc<Account>,
    store: Keyspace,
    current: Arc<RwLock<Current>>,
    generation: u64,
    lsm: Keyspace,
    partitions: Arc<Partitions>,
    last_key: Option<Bytes>,
    /// All are of the main lsm, or of one partition.
    pending: Vec<(Bytes, Bytes)>,
    pending_bytes: usize,
    loaded_bytes: usize,
    file_bytes_max: usize,
}

impl LsmReplacement {
    pub(super) fn begin(store: &LsmStore) -> fjall::Result<Self> {
        let (database, generation) = (&store.database, store.current.read().generation + 1);
        // An interrupted transfer may have left data under this number, so it is cleared first.
        let name = state_name(generation);
        if database.keyspace_exists(&name) {
            database.delete_keyspace(database.keyspace(&name, || store.layout.state_options())?)?;
        }
        partitions::remove_generations(&store.directory, |other| other == generation)?;
        let lsm = database.keyspace(&name, || store.layout.state_options())?;
        Ok(Self {
            database: database.clone(),
            damage: store.damage.clone(),
            account: Arc::clone(&store.account),
            store: store.store.clone(),
            current: Arc::clone(&store.current),
            generation,
            partitions: Partitions::open(&store.directory, generation, &lsm)?,
            lsm,
            last_key: None,
            pending: Vec::new(),
            pending_bytes: 0,
            loaded_bytes: 0,
            file_bytes_max: store.layout.table_bytes as usize,
        })
    }

    /// The partition of the last row.
    fn partition(&self) -> Option<PartitionId> {
        PartitionId::of_key(self.last_key.as_ref()?)
    }

    /// Writes the pending rows to a sorted, synced file, bypassing journal and memtable, so that they are written only
    /// once.
    fn flush(&mut self) -> Result<(), StoreError> {
        let (partition, mut rows) = (self.partition(), self.pending.drain(..));
        if let Some(partition) = partition {
            let mut writer = self.partitions.writer();
            rows.try_for_each(|(key, value)| writer.write(partition, &key, &value))?;
            writer.finish()?;
        } else {
            let mut ingestion = self.lsm.start_ingestion().map_err(store_error)?;
            let written = rows.try_for_each(|(key, value)| ingestion.write(&key[..], &value[..]));
            written.and_then(|()| ingestion.finish()).map_err(store_error)?;
        }
        self.loaded_bytes += std::mem::take(&mut self.pending_bytes);
        Ok(())
    }
}

impl Replacement for LsmReplacement {
    fn push(&mut self, key: Bytes, value: Bytes) -> Result<(), StoreError> {
        if self.last_key.as_ref().is_some_and(|last| *last >= key) {
            return Err(StoreError(
                "the keys of a replacement are not in increasing order".to_owned(),
            ));
        }
        if PartitionId::of_key(&key) != self.partition() {
            self.flush()?;
        }
        self.last_key = Some(key.clone());
        self.pending_bytes += key.len() + value.len();
        self.pending.push((key, value));
        if self.pending_bytes >= (self.loaded_bytes / LOAD_FILE_SHARE).clamp(LOAD_FILE_BYTES_MIN, self.file_bytes_max) {
            self.flush()?;
        }
        Ok(())
    }

    fn install(mut self: Box<Self>) -> Result<(), StoreError> {
        self.flush()?;
        let mut batch = self.database.batch().durability(Some(PersistMode::SyncAll));
        batch.insert(&self.store, CURRENT_KEY, self.generation.to_be_bytes().to_vec());
        batch.commit().map_err(store_error)?;
        let next = Current::new(
            &self.database,
            self.generation,
            self.lsm.clone(),
            self.partitions,
            &self.damage,
        );
        let snapshot = Arc::clone(&next.snapshot);
        let former = {
            let mut current = self.current.write();
            assert!(
                current.generation < self.generation,
                "a newer replacement was installed already"
            );
            std::mem::replace(&mut *current, next)
        };
        count_snapshot(&self.account, &snapshot, Some(Outdated::new(&former.snapshot, 0)));
        // The files are deleted when the last snapshot of them is dropped.
        former.partitions.discard();
        self.database.delete_keyspace(former.lsm).map_err(store_error)
    }
}
