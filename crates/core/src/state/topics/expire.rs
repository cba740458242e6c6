//! Deletes expired values, and removes tombstones after both retention bounds have passed.

use bytes::Bytes;

use super::Topics;
use super::records::Current;
use crate::keyspace::expiry::{expiry_key, expiry_of_key};
use crate::keyspace::record::FormatError;
use crate::keyspace::tombstone::{tombstone_age_key, tombstone_age_of_key, tombstone_key};
use crate::keyspace::topic::topic_of_stored;
use crate::keyspace::{KeyKind, Tombstone};
use crate::limits::{
    COMPACTION_CHUNK_TOMBSTONES_MAX, EXPIRY_CHUNK_TOPICS_MAX, TOMBSTONE_AGE_MIN_US, TOMBSTONE_REVISIONS_MIN,
};
use crate::metadata::Metadata;
use crate::position::MessagePosition;
use crate::state::former::MARKS_EXPIRIES;
use crate::state::rows::{Rows, TopicKey};
use crate::state::write::Writer;
use crate::state::{ApplyError, Change, DeleteCause, Deletion, State};
use crate::store::{Direction, StoreError, StoreSnapshot};

/// Where the indexes by expiry and by age begin. They lose rows at their front, and the store passes over each deleted row until
/// its own compaction. So a search from the start of an index would take longer with every chunk.
#[derive(Debug)]
pub(super) struct Fronts {
    /// No key of the index by expiry is lower.
    expiry: Bytes,
    /// No tombstone has an earlier position.
    tombstones: MessagePosition,
    /// See [`State::compaction_was_full`].
    compaction_was_full: bool,
}

impl Default for Fronts {
    fn default() -> Self {
        Self {
            expiry: expiry_key(0, &[]),
            tombstones: MessagePosition::default(),

            compaction_was_full: false,
        }
    }
}

impl Topics {
    /// Adds a row to the index by expiry.
    pub(super) fn index_expiry(&mut self, rows: &mut Rows, time_us: u64, stored_topic: &[u8]) {
        let key = expiry_key(time_us, stored_topic);
        if key < self.fronts.expiry {
            self.fronts.expiry = key.clone();
        }
        rows.put_undigested(&key, Bytes::new());
    }

    /// Keys of the rows in the expiry index that are due at `time_us`, at most `limit`.
    fn due_records(&mut self, rows: &Rows, time_us: u64, limit: u32) -> Result<Vec<Bytes>, StoreError> {
        let upper = match time_us.checked_add(1) {
            Some(later_us) => expiry_key(later_us, &[]),
            None => Bytes::copy_from_slice(&KeyKind::Expiry.range().1),
        };
        if limit == 0 || self.fronts.expiry >= upper {
            return Ok(Vec::new());
        }
        // Rows of this index are never in the hash table of hot rows.
        let snapshot = rows.layer().settled_snapshot();
        let range = snapshot.range(&self.fronts.expiry, Some(&upper), Direction::Ascending);
        let due = range.take(limit as usize).map(|row| row.map(|(key, _)| key));
        let due: Vec<Bytes> = due.collect::<Result<_, _>>()?;
        self.fronts.expiry = due.first().map_or(upper, |first| Bytes::copy_from_slice(first));
        Ok(due)
    }
}

impl Writer<'_> {
    /// Deletes up to `limit` records whose expiry is at log time or before, earliest first, at one revision.
    ///
    /// The tombstone has the record's own timestamp: no client has written a later one, so a write newer than the
    /// record must win.
    pub(in crate::state) fn expire(&mut self, limit: u32, changes: &mut Vec<Change>) -> Result<(), ApplyError> {
        let due = self
            .topics
            .due_records(self.rows, self.rows.log_time_us(), limit.min(EXPIRY_CHUNK_TOPICS_MAX))?;
        if due.is_empty() {
            return Ok(());
        }
        let revision = self.rows.next_revision();
        let parse = |row: &Bytes| {
            let (time, stored) = expiry_of_key(row)?;
            let topic =
                topic_of_stored(stored).ok_or(FormatError::new("index by expiry", "contains an invalid topic"))?;
            Ok((time, TopicKey::of(&topic), topic))
        };
        let due: Vec<_> = due.iter().map(parse).collect::<Result<_, FormatError>>()?;
        self.rows
            .layer()
            .preload(due.iter().map(|(_, key, _)| key.hash).collect());
        for (ordinal, (time, key, topic)) in (0_u32..).zip(due) {
            if self.rows.is_item_full() {
                break;
            }
            let current = self.topics.current(self.rows, &key)?;
            let Current::Record(record) = &current else {
                return Err(FormatError::new("index by expiry", "contains a topic without a value").into());
            };
            if record.head.expires_at_us != Some(time) {
                return Err(FormatError::new("index by expiry", "contradicts the record").into());
            }
            let timestamp_us = record.head.timestamp_us;
            let deletion = Deletion {
                timestamp_us,
                publisher: Bytes::new(),
                metadata: Metadata::empty(),
                qos: 2,
                cause: DeleteCause::Expired {
                    at_us: if self.rows.level() >= MARKS_EXPIRIES {
                        time
                    } else {
                        self.rows.log_time_us()
                    },
                },
            };
            changes.push(self.bury(topic, &key, &current, MessagePosition { revision, ordinal }, deletion)?);
        }
        Ok(())
    }
}

impl State {
    /// Time of the next expiry unless it is after `until_us`, microseconds since the Unix epoch; log time may already be later.
    ///
    /// # Errors
    /// The store could not be read.
    pub fn next_expiry_us(&mut self, until_us: u64) -> Result<Option<u64>, StoreError> {
        let Some(key) = self.topics.due_records(&self.rows, until_us, 1)?.pop() else {
            return Ok(None);
        };
        match expiry_of_key(&key) {
            Ok((time, _)) => Ok(Some(time)),
            Err(error) => Err(StoreError(error.to_string())),
        }
    }
}

/// Minimum retention of tombstones: both bounds must pass. The bounds must be the same on every node at all times,
/// because they determine which tombstones a compaction drops.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TombstoneBounds {
    /// Log time since the delete, microseconds.
    pub age_us: u64,
    /// Revisions since the delete, or since a restore that came after it.
    pub revisions: u64,
}

impl Default for TombstoneBounds {
    fn default() -> Self {
        Self {
            age_us: TOMBSTONE_AGE_MIN_US,
            revisions: TOMBSTONE_REVISIONS_MIN,
        }
    }
}

impl Topics {
    /// Drops up to `limit` tombstones that have passed both bounds, oldest first. This takes no revision and changes no
    /// topic. Afterwards, subscribers cannot resume from before these tombstones, and an older write that arrives late
    /// creates the topic again. `may_drop` is called with each stored topic first, and ends the compaction by returning `false`.
    pub(in crate::state) fn compact(
        &mut self,
        rows: &mut Rows,
        limit: u32,
        mut may_drop: impl FnMut(&mut Rows, &Self, &[u8]) -> Result<bool, ApplyError>,
    ) -> Result<(), ApplyError> {
        let due = self.due_tombstones(rows, limit.min(COMPACTION_CHUNK_TOMBSTONES_MAX))?;
        self.fronts.compaction_was_full = due.len() == limit as usize;
        for (stored, tombstone) in due {
            if rows.is_item_full() {
                self.fronts.compaction_was_full = true;
                break;
            }
            if !may_drop(rows, self, &stored)? {
                self.fronts.compaction_was_full = false;
                break;
            }
            self.drop_tombstone(rows, &stored, &tombstone);
            rows.compact_through(tombstone.revision);
        }
        Ok(())
    }

    /// Tombstones that have passed both bounds, with their stored topics, oldest first, at most `limit`.
    pub(in crate::state) fn due_tombstones(
        &mut self,
        rows: &Rows,
        limit: u32,
    ) -> Result<Vec<(Bytes, Tombstone)>, ApplyError> {
        let mut due = Vec::new();
        if self.tombstone_count == 0 {
            return Ok(due);
        }
        let front = self.fronts.tombstones;
        let (lower, (_, upper)) = (tombstone_age_key(front), KeyKind::TombstoneAge.range());
        let stored = rows
            .layer()
            .base_snapshot()
            .range(&lower, Some(&upper), Direction::Ascending)
            .map(|row| {
                let (key, stored) = row?;
                Ok::<_, ApplyError>((tombstone_age_of_key(&key)?, stored))
            });
        let recent = rows.recent().tombstones();
        let recent = recent
            .starting_at(front)
            .map(|row| Ok((row.position, row.stored.clone())));
        for row in stored.chain(recent) {
            let (position, stored) = row?;
            if due.is_empty() {
                self.fronts.tombstones = position;
            }
            // Check this before reading the topic: the loop usually ends at the oldest row.
            if due.len() == limit as usize || !self.is_far_behind(rows, position.revision) {
                break;
            }
            let Some(tombstone) = tombstone_at(rows, position, &stored)? else {
                continue;
            };
            // The log time of deletes grows with their revision, so all following tombstones are younger.
            if !self.is_long_ago(rows, tombstone.deleted_at_us) {
                break;
            }
            due.push((stored, tombstone));
        }
        Ok(due)
    }

    fn is_far_behind(&self, rows: &Rows, revision: u64) -> bool {
        // The compacted revision is lower than every tombstone's, except in a restored state. Those tombstones age from
        // the restore, since the revisions skipped by it were never used.
        let since = revision.max(rows.compacted_revision());
        rows.revision().saturating_sub(since) >= self.tombstone_bounds.revisions
    }

    fn is_long_ago(&self, rows: &Rows, time_us: u64) -> bool {
        rows.log_time_us().abs_diff(time_us) >= self.tombstone_bounds.age_us
    }
}

impl State {
    /// Whether the last compaction has dropped as many tombstones as it might, so that the next need not wait.
    #[must_use]
    pub const fn compaction_was_full(&self) -> bool {
        self.topics.fronts.compaction_was_full
    }

    /// The retention bounds of tombstones.
    #[must_use]
    pub const fn tombstone_bounds(&self) -> TombstoneBounds {
        self.topics.tombstone_bounds
    }

    /// Whether a compaction would drop any tombstones.
    ///
    /// # Errors
    /// The store could not be read, or is damaged.
    pub fn compaction_due(&mut self) -> Result<bool, StoreError> {
        match self.topics.due_tombstones(&self.rows, 1) {
            Ok(due) => Ok(!due.is_empty()),
            Err(ApplyError::Store(error)) => Err(error),
            Err(other) => Err(StoreError(other.to_string())),
        }
    }
}

/// The tombstone that the index has at `position`; `None` if the topic has changed since.
fn tombstone_at(rows: &Rows, position: MessagePosition, stored_topic: &[u8]) -> Result<Option<Tombstone>, ApplyError> {
    let Some(row) = rows.get(&tombstone_key(stored_topic))? else {
        return Ok(None);
    };
    let tombstone = Tombstone::parse(&row)?;
    Ok((tombstone.position() == position).then_some(tombstone))
}
