//! Changes the entries of an index together with their rows, errors and runs.
//!
//! Changes stay in memory until a checkpoint writes them and the position in one batch. After a crash the index continues from there.

use std::sync::Arc;

use banyan_core::store::{Layered, LayeredSnapshot, Store, StoreError};
use banyan_core::topic::TopicName;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::format::{self, Emitted, Entry, Kind};
use crate::runs::{RunWriter, Runs};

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
    runs: RunWriter,
    pub(crate) position: Position,
    saved: Position,
}

impl Index {
    pub(crate) fn open(store: Arc<dyn Store>) -> Result<Self, StoreError> {
        let stored = store.get(&Kind::Position.key(&[]))?;
        let saved = stored.map_or_else(|| Ok(Position::default()), |bytes| format::decode(&bytes))?;
        Ok(Self {
            runs: RunWriter::open(&*store.snapshot())?,
            layer: Layered::new(store),
            position: saved.clone(),
            saved,
        })
    }

    /// Replaces the entry of `topic`. Returns its former rows, unless nothing has changed.
    pub(crate) fn set(&mut self, topic: &TopicName, new: &Entry) -> Result<Option<Vec<Emitted>>, StoreError> {
        let topic = format::topic_place(topic);
        let key = Kind::Entry.key(&topic);
        let old = format::parse_entry(self.layer.get(&key)?)?;
        if old == *new {
            return Ok(None);
        }
        self.remove(&topic, &old);
        self.add(&topic, new);
        match new.as_deref() {
            Ok([]) => self.layer.delete(&key),
            _ => self.layer.put(&key, format::encode(new)),
        }
        Ok(Some(old.unwrap_or_default()))
    }

    fn remove(&mut self, topic: &[u8], entry: &Entry) {
        if entry.is_err() {
            self.layer.delete(&Kind::Error.key(topic));
            self.position.error_count = self.position.error_count.saturating_sub(1);
        }
        for (emission, row) in entry.iter().flatten().enumerate() {
            let place = format::row_place(row, topic, emission);
            self.layer.delete(&Kind::Row.key(&place));
            self.runs.run_of(&place).remove(&row.value);
            self.position.row_count = self.position.row_count.saturating_sub(1);
        }
    }

    fn add(&mut self, topic: &[u8], entry: &Entry) {
        if let Err(fault) = entry {
            self.layer.put(&Kind::Error.key(topic), format::encode(fault));
            self.position.error_count += 1;
        }
        for (emission, row) in entry.iter().flatten().enumerate() {
            let place = format::row_place(row, topic, emission);
            // A row that soon moves again leaves no deletion for readers to skip.
            self.layer.put_new(&Kind::Row.key(&place), row.value.clone());
            self.runs.run_of(&place).add(&row.value);
            self.position.row_count += 1;
        }
    }

    /// The present contents; later changes do not affect them.
    pub(crate) fn contents(&mut self) -> Result<(LayeredSnapshot, Runs), StoreError> {
        let snapshot = self.layer.snapshot();
        let runs = self.runs.settle(&snapshot)?.clone();
        Ok((snapshot, runs))
    }

    /// Memory of the changes since the last checkpoint, bytes.
    pub(crate) fn unsaved_bytes(&self) -> usize {
        self.layer.active_bytes()
    }

    pub(crate) fn is_saved(&self) -> bool {
        self.position == self.saved && self.unsaved_bytes() == 0
    }

    pub(crate) fn checkpoint(&mut self) -> Result<(), StoreError> {
        self.runs.save(&mut self.layer)?;
        self.layer.put(&Kind::Position.key(&[]), format::encode(&self.position));
        let batch = self.layer.freeze().to_batch();
        self.layer.base().write(batch)?;
        self.layer.thaw();
        self.saved = self.position.clone();
        Ok(())
    }
}
