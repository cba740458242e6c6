//! Changes the entries of an index together with their rows, errors and runs.
//!
//! Changes stay in memory until a checkpoint writes them and the position in one batch. After a crash the index continues from there.

use std::sync::Arc;

use banyan_core::counter;
use banyan_core::store::{
    FrozenLayer, LayerMemory, Layered, LayeredSnapshot, Notes, RowState, Store, StoreError, hash_of_key,
};
use banyan_core::topic::TopicName;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::format::{self, Emitted, Entry, Kind};
use crate::runs::{RunWriter, Runs};

/// Memory of a cached entry in addition to its bytes: the rounding of its size.
const ENTRY_OVERHEAD_BYTES: usize = 16;

/// How far an index has got.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position {
    /// The entry of each scanned topic is correct, unless the topic has changed after this revision.
    pub(crate) revision: u64,
    /// No entry was computed from a later state.
    pub(crate) newest_revision: u64,
    /// Whether the build has scanned all topics.
    pub(crate) is_scanned: bool,
    pub(crate) last_scanned: Option<Bytes>,
    pub(crate) scanned_count: u64,
    pub(crate) row_count: u64,
    pub(crate) error_count: u64,
}

pub(crate) struct Index {
    layer: Layered,
    /// Entries as they are stored. A lookup in the store costs more than the rest of a change.
    entries: Notes<Box<[u8]>>,
    runs: RunWriter,
    pub(crate) position: Position,
    /// That of the latest checkpoint, which may not be written yet.
    saved: Position,
}

fn entry_cache(bytes_max: usize) -> Notes<Box<[u8]>> {
    Notes::weighing(bytes_max, |entry| entry.len() + ENTRY_OVERHEAD_BYTES)
}

impl Index {
    pub(crate) fn open(store: Arc<dyn Store>, cache_bytes: usize) -> Result<Self, StoreError> {
        let stored = store.get(&Kind::Position.key(&[]))?;
        let saved = stored.map_or_else(|| Ok(Position::default()), |bytes| format::decode(&bytes))?;
        let (runs, mut layer) = (RunWriter::open(&*store.snapshot())?, Layered::new(store));
        // No client waits for this thread.
        layer.merge_runs_up_to(u32::MAX as usize);
        Ok(Self {
            entries: entry_cache(cache_bytes),
            runs,
            layer,
            position: saved.clone(),
            saved,
        })
    }

    /// Replaces the entry of `topic`. Returns its former rows, unless nothing has changed.
    pub(crate) fn set(&mut self, topic: &TopicName, new: &Entry) -> Result<Option<Vec<Emitted>>, StoreError> {
        let topic = format::topic_place(topic);
        let key = Kind::Entry.key(&topic);
        let old = match self.entries.get(&key, hash_of_key(&key)) {
            Some(cached) => format::decode(cached)?,
            None => format::parse_entry(self.layer.get(&key)?)?,
        };
        if old == *new {
            return Ok(None);
        }
        self.remove(&topic, &old);
        self.add(&topic, new);
        self.store_entry(&key, new);
        Ok(Some(old.unwrap_or_default()))
    }

    /// As [`set`](Self::set), for a topic that has no entry.
    pub(crate) fn set_first(&mut self, topic: &TopicName, new: &Entry) {
        if !matches!(new.as_deref(), Ok([])) {
            let topic = format::topic_place(topic);
            self.add(&topic, new);
            self.store_entry(&Kind::Entry.key(&topic), new);
        }
    }

    fn store_entry(&mut self, key: &[u8], entry: &Entry) {
        let stored = (!matches!(entry.as_deref(), Ok([]))).then(|| format::encode(entry));
        match &stored {
            Some(stored) => self.layer.append(key, RowState::Value, stored),
            None => self.layer.append(key, RowState::Removed, &[]),
        }
        self.entries
            .set(key, hash_of_key(key), stored.map(Vec::into_boxed_slice));
    }

    fn remove(&mut self, topic: &[u8], entry: &Entry) {
        if entry.is_err() {
            self.layer.delete(&Kind::Error.key(topic));
            self.position.error_count = counter::subtract(self.position.error_count, 1);
        }
        for (emission, row) in entry.iter().flatten().enumerate() {
            let key = format::row_key(row, topic, emission);
            self.layer.append(&key, RowState::Removed, &[]);
            self.runs.change(&key[1..], |run| run.remove(&row.value));
            self.position.row_count = counter::subtract(self.position.row_count, 1);
        }
    }

    fn add(&mut self, topic: &[u8], entry: &Entry) {
        if let Err(fault) = entry {
            self.layer.put(&Kind::Error.key(topic), format::encode(fault).into());
            self.position.error_count += 1;
        }
        for (emission, row) in entry.iter().flatten().enumerate() {
            let key = format::row_key(row, topic, emission);
            // A row that soon moves again leaves no deletion for readers to skip.
            self.layer.append(&key, RowState::New, &row.value);
            self.runs.change(&key[1..], |run| run.add(&row.value));
            self.position.row_count += 1;
        }
    }

    /// The present contents; later changes do not affect them.
    pub(crate) fn contents(&mut self) -> Result<(LayeredSnapshot, Runs), StoreError> {
        let snapshot = self.layer.snapshot();
        let runs = self.runs.settle(&snapshot)?.clone();
        Ok((snapshot, runs))
    }

    /// Begins a new cache if the size of the present one differs much from `bytes_max`.
    pub(crate) fn resize_cache(&mut self, bytes_max: usize) {
        if bytes_max.abs_diff(self.entries.bytes_max()) > bytes_max / 3 {
            self.entries = entry_cache(bytes_max);
        }
    }

    /// The account of the layers, and the memory of the cache.
    pub(crate) fn memory(&self) -> (LayerMemory, usize) {
        (self.layer.memory().clone(), self.entries.bytes())
    }

    /// Memory of the changes since the last checkpoint, bytes.
    pub(crate) fn unsaved_bytes(&self) -> usize {
        self.layer.active_bytes()
    }

    pub(crate) fn is_saved(&self) -> bool {
        self.position == self.saved && self.unsaved_bytes() == 0
    }

    pub(crate) fn begin_checkpoint(&mut self) -> Result<Checkpoint, StoreError> {
        self.runs.save(&mut self.layer)?;
        self.layer
            .put(&Kind::Position.key(&[]), format::encode(&self.position).into());
        self.layer.merge_runs();
        self.saved = self.position.clone();
        Ok(Checkpoint {
            changes: self.layer.freeze(),
            store: Arc::clone(self.layer.base()),
        })
    }

    pub(crate) fn end_checkpoint(&mut self) {
        self.layer.thaw();
    }
}

/// The changes of an index up to some moment. It may be written on any thread, while the index goes on.
pub struct Checkpoint {
    changes: FrozenLayer,
    store: Arc<dyn Store>,
}

impl Checkpoint {
    /// Writes it to the store, which may compact its files meanwhile.
    ///
    /// # Errors
    /// The store cannot be written.
    pub fn write(self) -> Result<(), StoreError> {
        self.store.write_sorted(&self.changes)
    }
}
