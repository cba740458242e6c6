//! Queries on a snapshot of the state.
//!
//! | file | concept |
//! |---|---|
//! | `waiting`, `by_topic` | reading stored messages: of all topics by position, and of a few filters |
//! | `change_scan` | the choice between those two, and skipping with a watch, for every reader |
//! | `image` | the state as rows, without derived ones: backups |

mod by_topic;
mod change_scan;
mod image;
#[cfg(test)]
mod image_test;
mod waiting;
#[cfg(test)]
mod waiting_test;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::{Bound, Deref};
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;

pub use self::change_scan::{ByTopic, ChangeScan, Upcoming};
pub use self::image::{ImageError, ImageSum, push_indexed};
pub use self::waiting::{MatchingChanges, Waiting, WaitingRow};
pub(super) use self::waiting::{PositionReader, change_of, damaged};
use super::consumers::{BacklogIndex, Groups, SessionForm};
use super::rows::{RecentRows, RowSum};
use super::{Definitions, Digest, Session, State};
use crate::keyspace::meta::StatePosition;
use crate::keyspace::origin::origin_key;
use crate::keyspace::receipt::ReceiptTotals;
use crate::keyspace::scan::{Scan, Selection};
use crate::keyspace::tombstone::tombstone_key;
use crate::keyspace::topic::stored_topic;
use crate::keyspace::{KeyKind, OriginRow, Tombstone, TopicRecord, topic_key};
use crate::position::MessagePosition;
use crate::security::Credential;
use crate::store::{Direction, LayeredSnapshot, RangeIter, SearchKey, StoreError, StoreSnapshot, TreeKey};
use crate::topic::TopicName;

/// Reading the changes of this many revisions takes a few milliseconds, if they are in memory.
const QUICK_REVISIONS: u64 = 8_192;

/// The state after one log entry; later entries do not change it. Cheap to create and to clone; it retains memory and
/// disk space until dropped.
///
/// A snapshot dereferences to its [`StatePosition`], which has the revision, log time, counts and digests.
#[derive(Clone)]
pub struct StateSnapshot {
    /// Number and size of the receipts.
    pub receipts: ReceiptTotals,
    /// Number of current connections.
    pub connection_count: usize,
    /// The last applied entry, with the counts and digests after it.
    pub(super) position: StatePosition,
    /// The incarnation and sequence of each origin, by node id.
    pub(super) origins: Arc<BTreeMap<u64, OriginRow>>,
    /// Members, users, views and the other definitions.
    pub(super) definitions: Definitions,
    /// The topics of an earlier revision, which replace those in `store`. Set by [`Past::as_of`](super::Past::as_of).
    pub(super) earlier: Option<Arc<dyn StoreSnapshot>>,
    /// Whether the index of names contains every topic that scans return.
    pub(super) has_names: bool,
    /// Raft's membership, in the encoding of its adapter.
    pub(super) membership: Option<Bytes>,
    /// The sessions, by client identifier.
    pub(super) sessions: OrdMap<TreeKey, SessionForm>,
    /// The number of sessions of each user, by [`Credential::user_key`].
    pub(super) sessions_by_user: OrdMap<u128, u64>,
    /// The groups of shared subscriptions.
    pub(super) groups: Groups,
    /// The sizes and marks of the backlogs.
    pub(super) backlogs: BacklogIndex,
    /// The rows of the index of changes that are not in `store`.
    pub(super) recent_changes: RecentRows,
    /// The rows: the changes since the last checkpoint, above the store.
    pub(super) store: LayeredSnapshot,
}

impl Deref for StateSnapshot {
    type Target = StatePosition;

    fn deref(&self) -> &StatePosition {
        &self.position
    }
}

/// The latest change of a topic: exactly one of `record` and `tombstone` is `Some`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeRow {
    /// The position of the change among all messages.
    pub position: MessagePosition,
    /// The topic.
    pub topic: TopicName,
    /// The value, if the latest change was a write.
    pub record: Option<TopicRecord>,
    /// The tombstone, if the latest change was a deletion.
    pub tombstone: Option<Tombstone>,
}

impl State {
    /// A snapshot of the current state; later changes do not affect it. Reads nothing from the store, but sorts some of the
    /// rows written since the last snapshot.
    #[must_use]
    pub fn snapshot(&mut self) -> StateSnapshot {
        self.consumers.write_appended(&mut self.rows);
        StateSnapshot {
            receipts: self.receipts.totals(),
            position: self.position(),
            origins: Arc::clone(self.cluster.origins()),
            definitions: self.definitions(),
            earlier: None,
            has_names: self.topics.unindexed().is_none(),
            membership: self.cluster.membership().clone(),
            sessions: self.consumers.sessions().by_client(),
            sessions_by_user: self.consumers.sessions().by_user().clone(),
            connection_count: self.consumers.sessions().connection_count(),
            groups: self.consumers.groups().clone(),
            backlogs: self.consumers.interest().index.clone(),
            recent_changes: self.rows.recent().changes(),
            store: self.rows.snapshot(),
        }
    }
}

/// Kinds of rows in the digest of topics, in addition to origins.
const IN_TOPICS_DIGEST: [KeyKind; 2] = [KeyKind::Topic, KeyKind::Tombstone];

/// Kinds of rows in the digest of sessions, which also covers the desired members, accounts, defaults, quotas, keep rules, views, receipts,
/// databases, presence and histories.
const IN_SESSION_DIGEST: [KeyKind; 16] = [
    KeyKind::Member,
    KeyKind::Security,
    KeyKind::Defaults,
    KeyKind::Quota,
    KeyKind::Keep,
    KeyKind::Catalog,
    KeyKind::Session,
    KeyKind::Subscription,
    KeyKind::Will,
    KeyKind::Group,
    KeyKind::Message,
    KeyKind::Receipt,
    KeyKind::Sync,
    KeyKind::Presence,
    KeyKind::History,
    KeyKind::Partition,
];

impl StateSnapshot {
    /// See [`LayeredSnapshot::outdated_bytes`].
    #[must_use]
    pub fn outdated_bytes(&self) -> usize {
        self.store.outdated_bytes()
    }

    /// Whether all deletions after `position` are still stored. A position within a revision may precede some of its deletions.
    #[must_use]
    pub fn has_deletions_after(&self, position: MessagePosition) -> bool {
        self.compacted_revision == 0 || position >= MessagePosition::end_of(self.compacted_revision)
    }

    /// The value of `topic`.
    ///
    /// # Errors
    /// The store cannot be read or is damaged.
    pub fn get(&self, topic: &TopicName) -> Result<Option<TopicRecord>, StoreError> {
        self.record(&topic_key(topic))
    }

    /// The tombstone of `topic`.
    ///
    /// # Errors
    /// The store cannot be read or is damaged.
    pub fn tombstone(&self, topic: &TopicName) -> Result<Option<Tombstone>, StoreError> {
        self.tombstone_row(&stored_topic(topic))
    }

    /// Reads `selection` in `direction`. The scan holds its own snapshot.
    #[must_use]
    pub fn scan(&self, selection: Selection, direction: Direction) -> Scan {
        Scan::new(self.topic_rows(), selection, direction).with_names(self.names(self.is_earlier()))
    }

    /// As [`scan`](Self::scan), beginning after `last`.
    #[must_use]
    pub fn resume_scan(&self, selection: Selection, direction: Direction, last: &TopicName) -> Scan {
        Scan::resume_after(self.topic_rows(), selection, direction, last).with_names(self.names(self.is_earlier()))
    }

    /// The latest changes of topics after `after`, oldest first, at most `rows_max`. Fewer
    /// rows mean that no more follow.
    ///
    /// Complete, including every deletion, if [`has_deletions_after`](Self::has_deletions_after) that position.
    ///
    /// # Errors
    /// The store cannot be read or is damaged.
    pub fn changes_after(&self, after: MessagePosition, rows_max: usize) -> Result<Vec<ChangeRow>, StoreError> {
        match after.next() {
            Some(first) => self.positions(|reader| reader.changes_from(first).take(rows_max).collect()),
            None => Ok(Vec::new()),
        }
    }

    /// As [`changes_after`](Self::changes_after), but also ends with the row at which the records reach `bytes_max`.
    /// Returns whether more may follow.
    ///
    /// # Errors
    /// The store cannot be read or is damaged.
    pub fn changes_within(
        &self,
        after: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<(Vec<ChangeRow>, bool), StoreError> {
        let Some(first) = after.next() else {
            return Ok((Vec::new(), false));
        };
        self.positions_in(&self.rows_changed_after(after), |reader| {
            let (mut rows, mut bytes) = (Vec::new(), 0);
            for row in reader.changes_from(first) {
                let row = row?;
                bytes += row.record.as_ref().map_or(0, |record| record.as_bytes().len());
                rows.push(row);
                if rows.len() >= rows_max || bytes >= bytes_max {
                    return Ok((rows, true));
                }
            }
            Ok((rows, false))
        })
    }

    /// Whether reading rows can block on disk reads.
    #[must_use]
    pub fn may_block(&self) -> bool {
        self.store.may_block()
    }

    /// As [`may_block`](Self::may_block), for [`changes_within`](Self::changes_within) and [`changes_of`](Self::changes_of). These
    /// read changes from memory if `after` is later than the last checkpoint.
    /// If `after` is many revisions old, `changes_within` can still be slow: it skips every change that a later one has replaced.
    #[must_use]
    pub fn changes_may_block(&self, after: MessagePosition) -> bool {
        self.revision.saturating_sub(after.revision) > QUICK_REVISIONS || self.rows_changed_after(after).may_block()
    }

    /// Rows that include the records and tombstones of all topics that have changed after `after`: the layers alone if they
    /// reach back that far, otherwise the layers and the store.
    pub(super) fn rows_changed_after(&self, after: MessagePosition) -> Cow<'_, LayeredSnapshot> {
        match self.recent_changes.begins_by(after) {
            true => Cow::Owned(self.store.without_base()),
            false => Cow::Borrowed(&self.store),
        }
    }

    /// The stored rows, for reading topics. Rows of kinds Meta and Origin are those of the last checkpoint.
    #[must_use]
    pub const fn store(&self) -> &LayeredSnapshot {
        &self.store
    }

    /// The position of the origin `node_id`.
    #[must_use]
    pub fn origin(&self, node_id: u64) -> Option<&OriginRow> {
        self.origins.get(&node_id)
    }

    /// The membership that was set last, in its original encoding.
    #[must_use]
    pub fn membership(&self) -> Option<Bytes> {
        self.membership.clone()
    }

    /// Number of sessions, connected and disconnected.
    #[must_use]
    pub fn session_count(&self) -> usize {
        self.sessions.len()
    }

    /// Number of sessions of the user with `credential`.
    #[must_use]
    pub fn session_count_of(&self, credential: &Credential) -> u64 {
        self.sessions_by_user.get(&credential.user_key()).copied().unwrap_or(0)
    }

    /// The session of the client.
    #[must_use]
    pub fn session(&self, client_id: &[u8]) -> Option<Arc<Session>> {
        let (client_id, kept) = self.sessions.get_key_value(&SearchKey::new(client_id))?;
        Some(kept.session(client_id.as_bytes()))
    }

    /// Up to `count` sessions after `after`, in the order of client identifiers.
    #[must_use]
    pub fn sessions_after(&self, after: Option<&[u8]>, count: usize) -> Vec<Arc<Session>> {
        let lower = after.map(SearchKey::new).map_or(Bound::Unbounded, Bound::Excluded);
        let sessions = self.sessions.range((lower, Bound::Unbounded));
        sessions
            .take(count)
            .map(|(client_id, kept)| kept.session(client_id.as_bytes()))
            .collect()
    }

    /// The digest, recomputed from all rows. Equal to [`digest`](StatePosition::digest) unless data is damaged.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn full_digest(&self) -> Result<Digest, StoreError> {
        let mut sum = self.full_topics_digest()?.as_u128();
        self.add_rows(&mut sum, &IN_SESSION_DIGEST)?;
        Ok(Digest::new(sum))
    }

    /// As [`full_digest`](Self::full_digest), for the rows that [`topics_digest`](StatePosition::topics_digest) covers.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn full_topics_digest(&self) -> Result<Digest, StoreError> {
        let mut sum = 0_u128;
        for (node_id, row) in &*self.origins {
            sum.replace_row(&origin_key(*node_id), None, Some(&row.encode()));
        }
        self.add_rows(&mut sum, &IN_TOPICS_DIGEST)?;
        Ok(Digest::new(sum))
    }

    fn add_rows(&self, sum: &mut u128, kinds: &[KeyKind]) -> Result<(), StoreError> {
        for kind in kinds {
            for row in self.rows_of(*kind, &[]) {
                let (key, value) = row?;
                sum.replace_row(&key, None, Some(&value));
            }
        }
        Ok(())
    }

    /// The stored rows of `kind` from the key `lower` on.
    pub(super) fn rows_of(&self, kind: KeyKind, lower: &[u8]) -> RangeIter<'_> {
        let (first, upper) = kind.range();
        match kind {
            KeyKind::Partition => self.partition_rows(lower),
            _ => self.store.range(lower.max(&first), Some(&upper), Direction::Ascending),
        }
    }

    fn topic_rows(&self) -> Arc<dyn StoreSnapshot> {
        self.earlier.clone().unwrap_or_else(|| Arc::new(self.store.clone()))
    }

    fn record(&self, topic_key: &[u8]) -> Result<Option<TopicRecord>, StoreError> {
        let row = match &self.earlier {
            Some(earlier) => earlier.get(topic_key)?.filter(|row| !row.is_empty()),
            None => self.store.get(topic_key)?,
        };
        row.map(|value| TopicRecord::parse(value).map_err(damaged)).transpose()
    }

    fn tombstone_row(&self, stored_topic: &[u8]) -> Result<Option<Tombstone>, StoreError> {
        let value = self.store.get(&tombstone_key(stored_topic))?;
        value.map(|value| Tombstone::parse(&value).map_err(damaged)).transpose()
    }
}

impl std::fmt::Debug for StateSnapshot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("StateSnapshot")
            .field("applied", &self.applied)
            .field("revision", &self.revision)
            .field("digest", &self.digest())
            .finish_non_exhaustive()
    }
}
