//! Opens a state from its store, and writes checkpoints.
//!
//! A checkpoint is one batch of the store: rows and position together. After a crash the store therefore contains
//! the state at [`State::applied`], and the log continues from there. Only the partitions of a history may have later
//! rows too: reads ignore those, and the log writes them again.

use std::sync::Arc;

use super::access::Access;
use super::cluster::Cluster;
use super::consumers::Consumers;
use super::history::HistoryState;
use super::jobs::JobState;
use super::receipt::Receipts;
use super::rows::{Rows, StalePositions};
use super::subtrees::Subtrees;
use super::sync::SyncState;
use super::topics::Topics;
use super::views::Views;
use super::{AppliedId, State, TombstoneBounds};
use crate::feature::{FeatureLevel, UnknownLevel};
use crate::keyspace::FormatError;
use crate::keyspace::meta::{POSITION_KEY, StatePosition};
use crate::limits::TOPIC_CACHE_BYTES_DEFAULT;
use crate::store::{
    Direction, FrozenLayer, PARTITION_KIND, PartitionId, SortedChanges, Store, StoreError, TakeRow, WriteBatch,
    batch_of,
};

/// The store does not contain a valid state. The node must not start.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The store could not be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The cluster has a feature level that this program does not support.
    #[error(transparent)]
    Level(#[from] UnknownLevel),
    /// A stored row is malformed.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// There are rows without a position: no checkpoint has written them.
    #[error("storage contains rows without a position; it is damaged or does not belong to Banyan")]
    NoPosition,
}

/// A checkpoint that is being written to the store. Cheap to clone.
#[derive(Debug, Clone)]
pub struct FrozenState {
    /// The last log entry in the checkpoint.
    pub applied: Option<AppliedId>,
    layer: FrozenLayer,
    stale: StalePositions,
    /// All partitions that the state still has, in order.
    partitions: Vec<PartitionId>,
}

impl FrozenState {
    /// Writes the checkpoint to `store`, and then drops the partitions that the state no longer has.
    ///
    /// # Errors
    /// Any failure is final for the store.
    pub fn write_to(&self, store: &dyn Store) -> Result<(), StoreError> {
        store.write_sorted(self)?;
        store.retain_partitions(&self.partitions)
    }

    /// A copy of the changes.
    ///
    /// # Panics
    /// Never: the changes have the encoding of [`State::apply`].
    #[must_use]
    pub fn to_batch(&self) -> WriteBatch {
        batch_of(self).expect("changes are as they were encoded")
    }
}

/// The changes that update the store to [`applied`](FrozenState::applied), including the position.
impl SortedChanges for FrozenState {
    fn bytes(&self) -> usize {
        self.layer.bytes()
    }

    fn for_each(&self, take: &mut TakeRow<'_>) -> Result<(), StoreError> {
        let is_dropped = |partition| self.partitions.binary_search(&partition).is_err();
        self.stale.for_each_with(
            &self.layer,
            &mut |key, value| match PartitionId::of_key(key).is_some_and(is_dropped) {
                true => Ok(()),
                false => take(key, value),
            },
        )
    }
}

impl State {
    /// Opens the state in a store: its last checkpoint, or the empty state.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open(base: Arc<dyn Store>) -> Result<Self, OpenError> {
        Self::open_bounded(base, TombstoneBounds::default())
    }

    /// Like [`open`](Self::open), with other retention of tombstones than the default.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn open_bounded(base: Arc<dyn Store>, tombstone_bounds: TombstoneBounds) -> Result<Self, OpenError> {
        let snapshot = base.snapshot();
        let position = match snapshot.get(&POSITION_KEY)? {
            Some(row) => StatePosition::parse(&row)?,
            // Partitions may be left of a first checkpoint that was interrupted.
            None => match snapshot
                .range(&[], Some(&[PARTITION_KIND]), Direction::Ascending)
                .next()
                .transpose()?
            {
                Some(_) => return Err(OpenError::NoPosition),
                None => StatePosition::default(),
            },
        };
        position.feature_level.check(FeatureLevel::KNOWN)?;

        let rows = Rows::open(base, &position);
        let mut state = Self {
            consumers: Consumers::open(&rows, &*snapshot, &position)?,
            rows,
            jobs: JobState::open(&*snapshot)?,
            subtrees: Subtrees::open(&*snapshot)?,
            histories: HistoryState::open(&*snapshot, position.revision)?,
            sync: SyncState::open(&*snapshot)?,
            topics: Topics::open(&*snapshot, &position, tombstone_bounds)?,
            cluster: Cluster::open(&*snapshot)?,
            receipts: Receipts::open(&*snapshot)?,
            views: Views::open(&*snapshot)?,
            access: Access::open(&*snapshot, position.feature_level)?,
        };
        state.set_topic_cache_bytes(TOPIC_CACHE_BYTES_DEFAULT);
        Ok(state)
    }

    /// Begins a checkpoint of the current state. The caller writes it with [`FrozenState::write_to`], on any
    /// thread, then calls [`thaw`](Self::thaw). Applying continues meanwhile.
    ///
    /// # Panics
    /// If another checkpoint is in progress.
    pub fn freeze(&mut self) -> FrozenState {
        self.consumers.write_appended(&mut self.rows);
        self.rows.put_undigested(&POSITION_KEY, self.position().encode());
        self.cluster.write_rows(&mut self.rows);
        let (layer, stale) = self.rows.freeze();
        FrozenState {
            applied: self.rows.applied(),
            layer,
            stale,
            partitions: self.histories.published().stored_partitions(),
        }
    }

    /// The underlying store.
    #[must_use]
    pub fn base(&self) -> &Arc<dyn Store> {
        self.rows.layer().base()
    }

    /// Reads the store through a new snapshot, after [`Store::refresh`]. No checkpoint may be in progress.
    pub fn renew_base_snapshot(&mut self) {
        self.rows.renew_base_snapshot();
    }

    /// The last log entry in the store.
    #[must_use]
    pub const fn checkpointed(&self) -> Option<AppliedId> {
        self.rows.checkpointed()
    }

    /// Whether a checkpoint is in progress.
    #[must_use]
    pub fn is_frozen(&self) -> bool {
        self.rows.layer().is_frozen()
    }

    /// Ends a checkpoint after the store has persisted its batch.
    ///
    /// # Panics
    /// If no checkpoint is in progress.
    pub fn thaw(&mut self) {
        self.rows.thaw();
    }
}
