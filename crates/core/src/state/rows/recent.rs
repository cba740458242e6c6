//! Positions of changes that are not in the store yet.
//!
//! The store contains two indexes by position (revision, ordinal): the latest change of each topic, and tombstones by
//! age. Between checkpoints their rows need not exist, because topics and tombstones contain their own positions:
//!
//! - A change appends its position here, without looking up the topic's previous one. A row is *stale* if the topic's
//!   record or tombstone has another position, and readers of an index skip stale rows, including those of the store.
//! - A checkpoint derives the new rows from the topics and tombstones that changed, and removes the rows of the store
//!   that became stale, whose positions are recorded here.
//!
//! So a write costs one append instead of two changes of an ordered map, and a frequently written topic leaves a fixed
//! number of bytes per write until the next checkpoint.
//!
//! Positions in the store come before those of the frozen part, and those before the active part's.

use bytes::Bytes;
use imbl::Vector;

use crate::keyspace::change::position_bytes;
use crate::keyspace::{KeyKind, RecordHead, Tombstone, TopicRecord};
use crate::position::MessagePosition;
use crate::state::snapshot::damaged;
use crate::store::{FrozenLayer, StoreError, TakeRow, preloaded};

/// The position of a topic's change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::state) struct PositionRow {
    pub(in crate::state) position: MessagePosition,
    /// The topic in stored form.
    pub(in crate::state) stored: Bytes,
}

/// Memory per row, bytes: the row itself, and its share of the vector's tree.
const ROW_BYTES: usize = std::mem::size_of::<PositionRow>() + 16;

/// Rows in the order of their positions. Cheap to clone.
type PositionRows = Vector<PositionRow>;

/// Rows of one index since a freeze, and earlier rows that they made stale.
#[derive(Debug, Clone, Default)]
struct Index {
    active: PositionRows,
    /// Rows since the previous freeze; empty if nothing is frozen.
    frozen: PositionRows,
    /// Stale positions up to the last freeze.
    stale: Vec<MessagePosition>,
}

impl Index {
    fn rows(&self) -> RecentRows {
        RecentRows {
            frozen: self.frozen.clone(),
            active: self.active.clone(),
        }
    }

    fn freeze(&mut self) -> Vec<MessagePosition> {
        self.frozen = std::mem::take(&mut self.active);
        std::mem::take(&mut self.stale)
    }

    fn bytes(&self) -> usize {
        self.active.len() * ROW_BYTES + self.stale.len() * std::mem::size_of::<MessagePosition>()
    }
}

/// Both indexes, without the part in the store.
#[derive(Debug, Default)]
pub(in crate::state) struct RecentPositions {
    changes: Index,
    tombstones: Index,
    /// Every position up to this revision is in the store, or in the checkpoint that is being written.
    frozen_revision: u64,
}

/// The indexes' part of a checkpoint.
#[derive(Debug, Clone)]
pub(in crate::state) struct StalePositions {
    changes: Vec<MessagePosition>,
    tombstones: Vec<MessagePosition>,
    /// Kept so that they are freed with the checkpoint, on its thread, and not by [`RecentPositions::thaw`].
    _frozen_rows: [PositionRows; 2],
}

impl RecentPositions {
    /// Creates empty indexes for a store with a checkpoint at `revision`.
    pub(super) fn new(revision: u64) -> Self {
        Self {
            frozen_revision: revision,
            ..Self::default()
        }
    }

    /// Adds a written topic at a position greater than all previous ones.
    pub(super) fn push_record(&mut self, record: &RecordHead, stored: Bytes) {
        self.changes.active.push_back(PositionRow {
            position: record.position(),
            stored,
        });
    }

    /// Adds a deleted topic at a position greater than all previous ones.
    pub(super) fn push_tombstone(&mut self, tombstone: &Tombstone, stored: Bytes) {
        let row = PositionRow {
            position: tombstone.position(),
            stored,
        };
        self.changes.active.push_back(row.clone());
        self.tombstones.active.push_back(row);
    }

    /// Marks the position of a replaced record as stale.
    pub(super) fn retire_record(&mut self, record: &RecordHead) {
        if record.revision <= self.frozen_revision {
            self.changes.stale.push(record.position());
        }
    }

    /// Marks the position of a replaced tombstone as stale.
    pub(super) fn retire_tombstone(&mut self, tombstone: &Tombstone) {
        if tombstone.revision <= self.frozen_revision {
            let position = tombstone.position();
            self.changes.stale.push(position);
            self.tombstones.stale.push(position);
        }
    }

    /// Changes that are not in the store, including stale ones.
    pub(in crate::state) fn changes(&self) -> RecentRows {
        self.changes.rows()
    }

    /// Tombstones that are not in the store, including stale ones.
    pub(in crate::state) fn tombstones(&self) -> RecentRows {
        self.tombstones.rows()
    }

    /// Approximate memory used since the last freeze, bytes.
    pub(in crate::state) fn bytes(&self) -> usize {
        self.changes.bytes() + self.tombstones.bytes()
    }

    /// Begins a checkpoint at `revision`.
    pub(super) fn freeze(&mut self, revision: u64) -> StalePositions {
        self.frozen_revision = revision;
        StalePositions {
            changes: self.changes.freeze(),
            tombstones: self.tombstones.freeze(),
            _frozen_rows: [self.changes.frozen.clone(), self.tombstones.frozen.clone()],
        }
    }

    /// Ends the checkpoint.
    pub(super) fn thaw(&mut self) {
        self.changes.frozen = PositionRows::new();
        self.tombstones.frozen = PositionRows::new();
    }
}

/// Rows that are not in the store, ordered by position, all greater than those of the store. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(in crate::state) struct RecentRows {
    frozen: PositionRows,
    active: PositionRows,
}

impl RecentRows {
    /// The rows from `position` on.
    pub(in crate::state) fn starting_at(&self, position: MessagePosition) -> impl Iterator<Item = &PositionRow> {
        [&self.frozen, &self.active].into_iter().flat_map(move |rows| {
            let (Ok(first) | Err(first)) = rows.binary_search_by_key(&position, |row| row.position);
            // By index: skipping in an iterator visits every earlier row.
            (first..rows.len()).map(move |at| &rows[at])
        })
    }

    /// Whether it has a row at or before `position`. Then the store has none after that.
    pub(in crate::state) fn begins_by(&self, position: MessagePosition) -> bool {
        let first = self.frozen.front().or(self.active.front());
        first.is_some_and(|row| row.position <= position)
    }

    /// The stored topic of the row at `position`.
    pub(in crate::state) fn at(&self, position: MessagePosition) -> Option<Bytes> {
        let row = self.starting_at(position).next()?;
        (row.position == position).then(|| row.stored.clone())
    }
}

impl StalePositions {
    /// Passes the changes in `layer` to `take` together with those of both indexes that belong to them, all in key order.
    ///
    /// # Errors
    /// `take` has failed, or the layer contains a malformed record or tombstone.
    pub(in crate::state) fn for_each_with(
        &self,
        layer: &FrozenLayer,
        take: &mut TakeRow<'_>,
    ) -> Result<(), StoreError> {
        let removals = |stale: &[MessagePosition]| stale.iter().map(|position| (*position, None)).collect::<Vec<_>>();
        let (mut changes, mut tombstones) = (removals(&self.changes), removals(&self.tombstones));
        let mut rows = layer.changes().peekable();
        let is_before = |index: KeyKind, key: &[u8]| key.first() < Some(&(index as u8));
        // Topics and tombstones come before their indexes.
        while let Some(row) = rows.next_if(|row| is_before(KeyKind::Change, row.key())) {
            let key = row.key();
            match (KeyKind::of_key(key), row.to_value()) {
                (Some(KeyKind::Topic), Some(value)) => {
                    let record = TopicRecord::parse(value).map_err(damaged)?;
                    changes.push((record.position(), Some(key)));
                }
                (Some(KeyKind::Tombstone), Some(value)) => {
                    let position = Tombstone::parse(&value).map_err(damaged)?.position();
                    changes.push((position, Some(key)));
                    tombstones.push((position, Some(key)));
                }
                _ => {}
            }
            take(key, row.value())?;
        }
        take_index(KeyKind::Change, changes, take)?;
        while let Some(row) = rows.next_if(|row| is_before(KeyKind::TombstoneAge, row.key())) {
            take(row.key(), row.value())?;
        }
        take_index(KeyKind::TombstoneAge, tombstones, take)?;
        rows.try_for_each(|row| take(row.key(), row.value()))
    }
}

/// A position, and the key of the topic or tombstone that has it; `None` if it is stale.
type IndexChange<'a> = (MessagePosition, Option<&'a [u8]>);

/// Passes `changes` to `take` as rows of the index `kind`, in key order.
fn take_index(kind: KeyKind, mut changes: Vec<IndexChange<'_>>, take: &mut TakeRow<'_>) -> Result<(), StoreError> {
    changes.sort_unstable_by_key(|(position, _)| *position);
    preloaded(changes.into_iter(), |(_, key)| [*key])
        .try_for_each(|(position, key)| take(&position_bytes(kind, position), key.map(|key| &key[1..])))
}
