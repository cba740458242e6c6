//! The stored rows, with the position of the log that they reflect.
//!
//! Every other part of the state stores its rows through [`Rows`], and counts its work there.
//!
//! | file | concept |
//! |---|---|
//! | `records` | the rows of values and tombstones |
//! | `digest` | the order-independent digest |
//! | `recent` | the indexes by position, until the next checkpoint |
//! | `work`, `interruptions` | the bound on the work of an entry; its effect in simulations |

mod digest;
mod interruptions;
mod recent;
mod records;
mod work;

use std::sync::Arc;

use bytes::Bytes;

pub use self::digest::Digest;
pub(super) use self::digest::{RowSum, row_hash};
pub use self::interruptions::{force_interruptions, is_interruption_forced};
use self::recent::RecentPositions;
pub(super) use self::recent::{RecentRows, StalePositions};
pub(super) use self::records::{StoredRecord, TopicKey};
use self::work::Work;
pub(super) use self::work::{ROW_WORK, SMALL_WORK};
use super::snapshot::PositionReader;
use super::{AppliedId, ApplyError};
use crate::feature::FeatureLevel;
use crate::keyspace::meta::StatePosition;
use crate::keyspace::sync::Row;
use crate::store::{
    Direction, FrozenLayer, LayerUsage, Layered, LayeredSnapshot, RowState, Store, StoreError, StoreSnapshot, Strip,
};

/// The rows of a state: the changes since the last checkpoint, above the store.
pub(super) struct Rows {
    layer: Layered<StoredRecord>,
    /// The rows of the indexes by position that are not in the store yet.
    recent: RecentPositions,
    /// The work of the current entry.
    work: Work,
    /// The last log entry that the store holds.
    checkpointed: Option<AppliedId>,
    /// The last log entry of the most recently started checkpoint.
    freezing: Option<AppliedId>,
    // [`StatePosition`] describes the remaining fields.
    applied: Option<AppliedId>,
    revision: u64,
    compacted_revision: u64,
    log_time_us: u64,
    feature_level: FeatureLevel,
    topics_digest: u128,
    session_digest: u128,
}

/// The position in the log.
impl Rows {
    /// The rows of `base`, whose last checkpoint has `position`.
    pub(super) fn open(base: Arc<dyn Store>, position: &StatePosition) -> Self {
        Self {
            layer: Layered::new(base),
            recent: RecentPositions::new(position.revision),
            work: Work::default(),
            checkpointed: position.applied,
            freezing: position.applied,
            applied: position.applied,
            revision: position.revision,
            compacted_revision: position.compacted_revision,
            log_time_us: position.log_time_us,
            feature_level: position.feature_level,
            topics_digest: position.topics_digest,
            session_digest: position.session_digest,
        }
    }

    /// The position, without the counts that other parts keep.
    pub(super) fn position(&self) -> StatePosition {
        StatePosition {
            applied: self.applied,
            revision: self.revision,
            compacted_revision: self.compacted_revision,
            log_time_us: self.log_time_us,
            feature_level: self.feature_level,
            topics_digest: self.topics_digest,
            session_digest: self.session_digest,
            ..StatePosition::default()
        }
    }

    pub(super) const fn applied(&self) -> Option<AppliedId> {
        self.applied
    }

    pub(super) const fn revision(&self) -> u64 {
        self.revision
    }

    pub(super) const fn compacted_revision(&self) -> u64 {
        self.compacted_revision
    }

    pub(super) const fn log_time_us(&self) -> u64 {
        self.log_time_us
    }

    pub(super) const fn level(&self) -> FeatureLevel {
        self.feature_level
    }

    /// Begins the entry `id`, which has done no work yet.
    ///
    /// # Panics
    /// If `id` does not follow the last applied entry.
    pub(super) fn advance(&mut self, id: AppliedId) {
        let expected = self.applied.map_or(0, |applied| applied.index + 1);
        assert!(
            id.index == expected,
            "log index {} applied where {expected} is next",
            id.index
        );
        self.applied = Some(id);
        self.work = Work::default();
    }

    /// Takes the next revision, for an operation that changes something or is an event.
    pub(super) const fn next_revision(&mut self) -> u64 {
        self.revision += 1;
        self.revision
    }

    /// Takes `revision`, which earlier steps of the same operation may have taken already.
    pub(super) const fn take_revision(&mut self, revision: u64) {
        self.revision = revision;
    }

    /// Continues at `revision`, before which no delta can start.
    pub(super) const fn restart_at(&mut self, revision: u64) {
        (self.revision, self.compacted_revision) = (revision, revision);
    }

    /// Records that a tombstone of `revision` was dropped. Those of a restored state are older than the compacted revision.
    pub(super) fn compact_through(&mut self, revision: u64) {
        self.compacted_revision = self.compacted_revision.max(revision);
    }

    pub(super) const fn set_log_time_us(&mut self, time_us: u64) {
        self.log_time_us = time_us;
    }

    pub(super) fn raise_level(&mut self, level: FeatureLevel) {
        self.feature_level = self.feature_level.max(level);
    }
}

/// Reading.
impl Rows {
    /// The layers, for reading only.
    pub(super) const fn layer(&self) -> &Layered<StoredRecord> {
        &self.layer
    }

    pub(super) fn layer_usage(&mut self) -> LayerUsage {
        self.layer.attach_bytes(self.recent.bytes());
        self.layer.memory().usage()
    }

    pub(super) const fn recent(&self) -> &RecentPositions {
        &self.recent
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.layer.get(key)
    }

    /// As [`get`](Self::get), and counts the value as [read](Self::read_bytes).
    pub(super) fn read(&mut self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let row = self.layer.get(key)?;
        self.add_read_bytes(row.as_ref().map_or(0, Bytes::len));
        Ok(row)
    }

    /// As [`read`](Self::read), and decodes the row.
    pub(super) fn load<T: Row>(&mut self, key: &[u8]) -> Result<Option<T>, ApplyError> {
        Ok(self.read(key)?.as_ref().map(T::from_row).transpose()?)
    }

    /// The first row with `lower <= key < upper`, which must not be a record.
    pub(super) fn first_row(&self, lower: &[u8], upper: &[u8]) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        let snapshot = self.layer.settled_snapshot();
        snapshot
            .range(lower, Some(upper), Direction::Ascending)
            .next()
            .transpose()
    }

    /// Reads by position in the current state, including hot rows.
    pub(super) fn read_positions<R>(
        &self,
        read: impl FnOnce(&PositionReader<'_>) -> Result<R, StoreError>,
    ) -> Result<R, StoreError> {
        read(&PositionReader {
            snapshot: &self.layer.settled_snapshot(),
            recent: &self.recent.changes(),
            get: &|key| self.layer.get(key),
            compacted_revision: self.compacted_revision,
        })
    }

    /// See [`Layered::snapshot`].
    pub(super) fn snapshot(&mut self) -> LayeredSnapshot {
        self.layer.attach_bytes(self.recent.bytes());
        self.layer.snapshot()
    }

    /// See [`Layered::sorted_snapshot`].
    pub(super) fn sorted_snapshot(&mut self) -> LayeredSnapshot {
        self.layer.sorted_snapshot()
    }

    /// A snapshot that lacks the latest records, but has all [appended](Self::append) rows.
    pub(super) fn appended_snapshot(&mut self) -> LayeredSnapshot {
        self.layer.close_run();
        self.layer.settled_snapshot()
    }
}

/// Writing rows other than records and tombstones.
impl Rows {
    /// Replaces the row `old` of `key`, in the layer and in the digest.
    pub(super) fn replace_row(&mut self, key: impl AsRef<[u8]>, old: Option<Bytes>, new: Option<Bytes>) {
        let key = key.as_ref();
        self.session_digest.replace_row(key, old.as_deref(), new.as_deref());
        match (old, new) {
            (None, Some(new)) => self.layer.put_new(key, new),
            (Some(_), Some(new)) => self.layer.put_cold(key, &new),
            (_, None) => self.layer.delete(key),
        }
    }

    /// As [`replace_row`](Self::replace_row), for rows that are not encoded yet.
    pub(super) fn replace<T: Row + PartialEq>(&mut self, key: Bytes, old: Option<&T>, new: Option<&T>) {
        if old != new {
            self.replace_row(key, old.map(T::to_row), new.map(T::to_row));
        }
    }

    /// Sets the row of `key` to `new`, whatever it is now.
    pub(super) fn set_row(&mut self, key: &[u8], new: Option<Bytes>) -> Result<(), StoreError> {
        let old = self.layer.get(key)?;
        if old != new {
            self.replace_row(key, old, new);
        }
        Ok(())
    }

    /// Stores a secret, which is in no digest and no backup. An empty secret removes the row.
    pub(super) fn store_secret(&mut self, key: &[u8], secret: &[u8]) {
        match secret {
            [] => self.layer.delete(key),
            _ => self.layer.put(key, Bytes::copy_from_slice(secret)),
        }
    }
}

/// Writing the layer and the digest separately: for indexes, which have no share in the digest, and for rows that are written in bulk.
impl Rows {
    pub(super) fn put_undigested(&mut self, key: &[u8], value: Bytes) {
        self.layer.put(key, value);
    }

    pub(super) fn delete_undigested(&mut self, key: &[u8]) {
        self.layer.delete(key);
    }

    /// See [`Layered::put_new`].
    pub(super) fn put_new_undigested(&mut self, key: &[u8], value: Bytes) {
        self.layer.put_new(key, value);
    }

    /// See [`Layered::delete_old`].
    pub(super) fn delete_old_undigested(&mut self, key: &[u8]) {
        self.layer.delete_old(key);
    }

    /// See [`Layered::append`].
    pub(super) fn append(&mut self, key: &[u8], state: RowState, value: &[u8]) {
        self.layer.append(key, state, value);
    }

    /// See [`Layered::put_strip`].
    pub(super) fn put_strip(&mut self, strip: Strip) {
        self.layer.put_strip(strip);
    }

    /// Replaces the share `old` in the digest of the rows other than topics and origins.
    pub(super) fn replace_hash(&mut self, old: Option<u128>, new: Option<u128>) {
        self.session_digest.replace_hash(old, new);
    }

    /// Replaces the share of an origin's row, which only checkpoints write, in the digest of topics.
    pub(super) fn replace_origin_hash(&mut self, key: &[u8], old: Option<&[u8]>, new: Option<&[u8]>) {
        self.topics_digest.replace_row(key, old, new);
    }
}

/// Checkpoints.
impl Rows {
    pub(super) fn freeze(&mut self) -> (FrozenLayer, StalePositions) {
        self.freezing = self.applied;
        self.layer.attach_bytes(self.recent.bytes());
        (self.layer.freeze(), self.recent.freeze(self.revision))
    }

    pub(super) fn thaw(&mut self) {
        self.layer.thaw();
        self.recent.thaw();
        self.checkpointed = self.freezing;
    }

    pub(super) const fn checkpointed(&self) -> Option<AppliedId> {
        self.checkpointed
    }

    pub(super) fn renew_base_snapshot(&mut self) {
        self.layer.renew_base_snapshot();
    }
}
