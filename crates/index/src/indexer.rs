//! Brings an index to the revision of a state.
//!
//! A *build* scans the topics of the filter, each chunk from the state that is current then. A *step* reads the latest change of each
//! topic after the position of the index, all from one state, and ends with an [`IndexSnapshot`] of that revision. The first step begins at the
//! revision at which the build began.
//!
//! Setting an entry again does no harm, and the position moves only at the end of a step. So a checkpoint may fall anywhere.

use std::sync::Arc;

use banyan_core::keyspace::{Selection, TopicRecord};
use banyan_core::planted::{Bug, planted};
use banyan_core::position::MessagePosition;
use banyan_core::state::StateSnapshot;
use banyan_core::store::Direction::Ascending;
use banyan_core::store::{LayerMemory, Store, StoreError};
use banyan_core::topic::TopicName;
use banyan_function::EngineError;
use bytes::Bytes;

use crate::format::{self, Entry, Kind, RecordFault};
use crate::history::{Difference, History, StepDifferences};
use crate::index::{Checkpoint, Index};
use crate::mapper::{Mapped, Mapper};
use crate::range::KeyRange;
use crate::snapshot::IndexSnapshot;

/// Most records of one call.
const CHUNK_RECORDS: usize = 1_000;
/// Approximate size of those, bytes.
const CHUNK_BYTES: usize = 1024 * 1024;

/// Why an indexer cannot continue. It must not be used afterwards.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IndexError {
    /// The index or the state cannot be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The function cannot be run.
    #[error(transparent)]
    Engine(#[from] EngineError),
}

/// The size of an index.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Records that the build has scanned.
    pub scanned: u64,
    /// Rows.
    pub rows: u64,
    /// Records with an error.
    pub errors: u64,
    /// Memory of the changes since the last checkpoint, bytes.
    pub unsaved_bytes: usize,
}

/// The memory that an index may use, bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IndexLimits {
    /// For the cache of entries.
    pub cache_bytes: usize,
    /// The changes at which a checkpoint is due.
    pub unsaved_bytes: usize,
    /// For the differences of the last steps.
    pub history_bytes: usize,
}

/// The memory of an index outside its store.
#[derive(Debug, Clone, Default)]
pub struct IndexMemory {
    /// The account of its changes and snapshots.
    pub layers: LayerMemory,
    /// Its cache and its differences.
    pub cached_bytes: usize,
}

/// The writer of one index.
pub struct Indexer {
    index: Index,
    mapper: Mapper,
    step: Option<Step>,
    /// `None` before the first snapshot.
    history: Option<History>,
    history_bytes: usize,
}

struct Step {
    state: StateSnapshot,
    /// The entries to compare with the topics, if the state no longer contains all deletions since the position.
    unswept: Option<KeyRange>,
    /// The changes up to here are indexed.
    after: MessagePosition,
    differences: StepDifferences,
}

impl Indexer {
    /// Opens the index in `store`, which is empty or was written for the same definition.
    ///
    /// # Errors
    /// The store cannot be read or is damaged.
    pub fn open(store: Arc<dyn Store>, mapper: Mapper, limits: IndexLimits) -> Result<Self, StoreError> {
        Ok(Self {
            index: Index::open(store, limits.cache_bytes)?,
            mapper,
            step: None,
            history: None,
            history_bytes: limits.history_bytes,
        })
    }

    /// Changes its limits, as the number of indexes changes.
    pub fn set_limits(&mut self, limits: IndexLimits) {
        self.index.resize_cache(limits.cache_bytes);
        self.history_bytes = limits.history_bytes;
    }

    /// Its present memory.
    #[must_use]
    pub fn memory(&self) -> IndexMemory {
        let (layers, cache_bytes) = self.index.memory();
        IndexMemory {
            layers,
            cached_bytes: cache_bytes + self.history.as_ref().map_or(0, History::bytes),
        }
    }

    /// The oldest revision of a state that the index can continue with. After a restart, the state may be older for a while.
    #[must_use]
    pub const fn revision_min(&self) -> u64 {
        self.index.position.newest_revision
    }

    /// Whether the build has ended, so that steps may begin.
    #[must_use]
    pub const fn is_scanned(&self) -> bool {
        self.index.position.is_scanned
    }

    /// Whether the function has failed for most of the last records, and not just for one.
    #[must_use]
    pub const fn meets_mostly_faults(&self) -> bool {
        self.mapper.fault_streak > 1
    }

    /// Whether the latest checkpoint contains everything.
    #[must_use]
    pub fn is_saved(&self) -> bool {
        self.index.is_saved()
    }

    /// The present size.
    #[must_use]
    pub fn statistics(&self) -> Statistics {
        let position = &self.index.position;
        Statistics {
            scanned: position.scanned_count,
            rows: position.row_count,
            errors: position.error_count,
            unsaved_bytes: self.index.unsaved_bytes(),
        }
    }

    /// Begins a checkpoint of all changes. The caller writes it, and then calls [`end_checkpoint`](Self::end_checkpoint).
    ///
    /// # Errors
    /// See [`IndexError`].
    ///
    /// # Panics
    /// If the previous one has not ended.
    pub fn begin_checkpoint(&mut self) -> Result<Checkpoint, IndexError> {
        Ok(self.index.begin_checkpoint()?)
    }

    /// Drops the changes that the checkpoint has written.
    ///
    /// # Panics
    /// If none has begun.
    pub fn end_checkpoint(&mut self) {
        self.index.end_checkpoint();
    }

    /// Indexes the next topics of the build.
    ///
    /// # Errors
    /// See [`IndexError`].
    ///
    /// # Panics
    /// If `state` is older than [`revision_min`](Self::revision_min).
    pub fn scan(&mut self, state: &StateSnapshot) -> Result<(), IndexError> {
        self.read_from(state);
        let selection = Selection::Filter(self.mapper.filter().clone());
        let mut scan = match &self.index.position.last_scanned {
            Some(last) => state.resume_scan(selection, Ascending, &format::parse_topic(last)?),
            None => {
                self.index.position.revision = state.revision;
                state.scan(selection, Ascending)
            }
        };
        let mut records = Vec::new();
        while scan.next_chunk(CHUNK_RECORDS, CHUNK_BYTES, &mut records)? && records.is_empty() {}
        self.index.position.is_scanned = records.is_empty();
        let mapped = self.mapper.map(records.iter().map(|(topic, record)| (topic, record)))?;
        records.truncate(mapped.len());
        for ((topic, record), mapped) in records.iter().zip(mapped) {
            self.index.set_first(topic, &entry(record, mapped));
        }
        self.index.position.scanned_count += records.len() as u64;
        self.index.position.last_scanned = records.last().map(|(topic, _)| Bytes::from(format::topic_place(topic)));
        Ok(())
    }

    /// Begins a step to the revision of `state`.
    ///
    /// # Panics
    /// If the build or the previous step has not ended, or `state` is older than [`revision_min`](Self::revision_min).
    pub fn begin_step(&mut self, state: StateSnapshot) {
        assert!(
            self.is_scanned() && self.step.is_none(),
            "the index is not ready for a step"
        );
        self.read_from(&state);
        let from = self.index.position.revision;
        let unswept = (from < state.compacted_revision && !planted(Bug::P33)).then(KeyRange::default);
        // Swept topics have no position, so followers cannot get them as differences.
        self.history.take_if(|_| unswept.is_some());
        self.step = Some(Step {
            state,
            unswept,
            after: MessagePosition::end_of(from),
            differences: StepDifferences::after(from, self.history_bytes),
        });
    }

    /// Indexes the next changes of the step. Returns its result at the end.
    ///
    /// # Errors
    /// See [`IndexError`].
    ///
    /// # Panics
    /// If no step has begun.
    pub fn continue_step(&mut self) -> Result<Option<IndexSnapshot>, IndexError> {
        let mut step = self.step.take().expect("a step has begun");
        if let Some(entries) = &step.unswept {
            step.unswept = self.sweep(&step.state, entries)?;
        } else if let Some(next) = self.index_changes(&mut step)? {
            step.after = next;
        } else {
            return Ok(Some(self.finish(step)?));
        }
        self.step = Some(step);
        Ok(None)
    }

    fn read_from(&mut self, state: &StateSnapshot) {
        assert!(
            state.revision >= self.revision_min(),
            "the state is older than the index"
        );
        self.index.position.newest_revision = state.revision;
    }

    /// Removes those of the next `entries` whose topic has no value. Returns the remaining ones.
    fn sweep(&mut self, state: &StateSnapshot, entries: &KeyRange) -> Result<Option<KeyRange>, StoreError> {
        let (index, _) = self.index.contents()?;
        let mut last = None;
        for row in entries.read(&index, Kind::Entry, Ascending).take(CHUNK_RECORDS) {
            let topic: TopicName = format::parse_topic(last.insert(row?.0))?;
            if state.get(&topic)?.is_none() {
                self.index.set(&topic, &Ok(Vec::new()))?;
            }
        }
        Ok(last.map(|last| entries.after(&last, Ascending)))
    }

    /// Returns the position to continue after, unless all changes are indexed.
    fn index_changes(&mut self, step: &mut Step) -> Result<Option<MessagePosition>, IndexError> {
        let changes = step.state.changes_of(
            std::slice::from_ref(self.mapper.filter()),
            step.after,
            CHUNK_RECORDS,
            CHUNK_BYTES,
        )?;
        let records = changes
            .rows
            .iter()
            .filter_map(|change| Some((&change.topic, change.record.as_ref()?)));
        let mut mapped = self.mapper.map(records)?.into_iter();
        let mut position = step.after;
        for change in changes.rows {
            let new = match change.record.as_ref().map(|record| (record, mapped.next())) {
                None => Ok(Vec::new()),
                Some((record, Some(mapped))) => entry(record, mapped),
                Some((_, None)) => return Ok(Some(position)),
            };
            position = change.position;
            if let Some(old) = self.index.set(&change.topic, &new)? {
                step.differences.push(Difference {
                    position,
                    topic: change.topic,
                    old,
                    new: new.unwrap_or_default(),
                });
            }
        }
        Ok(changes.next)
    }

    fn finish(&mut self, Step { state, differences, .. }: Step) -> Result<IndexSnapshot, StoreError> {
        self.index.position.revision = state.revision;
        let history = match self.history.take() {
            Some(history) => history.with(differences, state.revision),
            None => History::at(state.revision),
        };
        self.history = Some(history.clone());
        let (index, runs) = self.index.contents()?;
        Ok(IndexSnapshot {
            state,
            filter: self.mapper.filter().clone(),
            index,
            runs,
            history,
        })
    }
}

pub(crate) fn entry(record: &TopicRecord, mapped: Mapped) -> Entry {
    mapped.map_err(|fault| RecordFault {
        revision: record.revision(),
        fault,
    })
}
