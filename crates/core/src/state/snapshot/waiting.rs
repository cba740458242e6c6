//! Reads messages by position, for sessions that were disconnected.
//!
//! A message is in one of three places, and its position is the same in all of them:
//!
//! - the topic's record or tombstone, while the message is the latest change of its topic; the index of changes finds
//!   it;
//! - a [`Message`] row: events, deletes, and records that were superseded while a session might wait for them;
//! - nowhere, if no session waited or retention dropped it.
//!
//! So a read merges two ordered ranges. A record that moves into a row between two reads keeps its position, which is
//! either before or after the reader's, so it is neither missed nor read twice.

use bytes::Bytes;

use crate::command::Event;
use crate::keyspace::change::{change_key, change_of_key, position_bytes};
use crate::keyspace::message::{message_key, message_of_key};
use crate::keyspace::plan::FilterPlan;
use crate::keyspace::record::FormatError;
use crate::keyspace::tombstone::tombstone_key;
use crate::keyspace::topic::{stored_topic, topic_of_stored};
use crate::keyspace::{Audience, KeyKind, Message, MessageContent, Tombstone, TopicRecord, topic_key};
use crate::metadata::Metadata;
use crate::position::MessagePosition;
use crate::state::rows::RecentRows;
use crate::state::{Change, ChangeKind, ChangeRow, DeleteCause, Deletion, StateSnapshot};
use crate::store::{Direction, LayeredSnapshot, RangeIter, StoreError, StoreSnapshot};
use crate::topic::{TopicFilter, TopicName};

/// A chunk of waiting messages.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Waiting {
    /// Messages in the order of their positions.
    pub rows: Vec<WaitingRow>,
    /// Position to continue from, though there may be no more messages; `None`: there are no more at present.
    pub next: Option<MessagePosition>,
}

/// A message that waits for sessions or groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitingRow {
    /// The message. A deletion of which only a tombstone is left has QoS 0 and no publisher: it was published with QoS
    /// 0, or retention has dropped the rest.
    pub change: Change,
    /// Whether the message is an event or the latest change of its topic, as `deliver=latest` requires. A deletion also
    /// counts if the topic has neither a record nor a tombstone, so it may follow a later deletion after both
    /// tombstones were compacted.
    pub is_latest: bool,
    /// Set if it is addressed to the sink that reads it, whatever the filters of that sink.
    pub audience: Option<Audience>,
}

/// A chunk of the latest changes of the topics that match a filter.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct MatchingChanges {
    /// Oldest first; may be empty although more follow.
    pub rows: Vec<ChangeRow>,
    /// Position to continue after; `None` at the end of the state.
    pub next: Option<MessagePosition>,
    /// The number of other changes that were examined.
    pub passed_count: usize,
}

/// Most positions that one chunk of [`MatchingChanges`] examines.
const EXAMINED_POSITIONS_MAX: usize = 8_192;

/// Returns the current value of a key.
type Get<'a> = &'a dyn Fn(&[u8]) -> Result<Option<Bytes>, StoreError>;

/// The parts of a state or snapshot that reading by position needs.
pub(in crate::state) struct PositionReader<'a> {
    /// For rows of the kinds Change and Message, which are never hot.
    pub(in crate::state) snapshot: &'a LayeredSnapshot,
    /// Positions of changes that are not in `snapshot`.
    pub(in crate::state) recent: &'a RecentRows,
    /// Reads topics and tombstones.
    pub(in crate::state) get: Get<'a>,
    pub(in crate::state) compacted_revision: u64,
}

/// A row of the index of changes, which may be stale.
type IndexRow = (MessagePosition, Bytes);

impl PositionReader<'_> {
    /// The latest changes of topics from `first` on, oldest first.
    pub(super) fn changes_from(
        &self,
        first: MessagePosition,
    ) -> impl Iterator<Item = Result<ChangeRow, StoreError>> + use<'_> {
        self.index_between(first, MessagePosition::END).filter_map(|row| {
            row.and_then(|(position, stored)| self.change_row(position, &stored))
                .transpose()
        })
    }

    /// All messages after `position`, of all topics, oldest first. Reads up to `rows_max` rows and about `bytes_max`
    /// bytes, but at least one row. Stale rows count, which bounds the effort, so `rows` may be empty although more
    /// messages follow. Of the messages with an audience, it returns those for `sink`.
    ///
    /// Stale rows, and so the end of this read, differ between replicas: do not use the result for replicated
    /// decisions.
    pub(in crate::state) fn waiting_after(
        &self,
        position: MessagePosition,
        sink: Option<&str>,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Waiting, StoreError> {
        self.waiting(position, None, sink, rows_max, bytes_max)
    }

    /// As [`waiting_after`](Self::waiting_after), up to `through`, with the same result on every replica: stale rows do
    /// not count, and the number of revisions up to `through` bounds the effort. `next` is `None` if there are no more
    /// messages up to `through`.
    pub(in crate::state) fn waiting_through(
        &self,
        position: MessagePosition,
        through: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Waiting, StoreError> {
        self.waiting(position, Some(through), None, rows_max, bytes_max)
    }

    fn waiting(
        &self,
        position: MessagePosition,
        through: Option<MessagePosition>,
        sink: Option<&str>,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Waiting, StoreError> {
        let mut waiting = Waiting::default();
        let Some(first) = position.next() else {
            return Ok(waiting);
        };
        // The store passes over deleted rows one by one, and the index behind a backlog of superseded writes has little else. So its
        // range ends where the messages alone would end this read.
        let (messages, last) =
            self.message_rows(first, through.unwrap_or(MessagePosition::END), rows_max, bytes_max)?;
        let (mut messages, mut index) = (messages.into_iter(), self.index_between(first, last));
        let mut message = messages.next();
        let mut change = index.next().transpose()?;
        let (mut rows, mut bytes) = (0, 0);
        loop {
            let here = match (&message, &change) {
                (None, None) => return Ok(waiting),
                (Some((one, _)), Some((other, _))) => *one.min(other),
                (Some((position, _)), None) | (None, Some((position, _))) => *position,
            };
            let stored_change = take_at(&mut change, here);
            let stored_row = take_at(&mut message, here);
            let (mut found, mut looked_at) = (None, 0);
            if let Some(row) = &stored_row {
                looked_at += row.len();
                message = messages.next();
                found = self.kept(here, row, sink)?;
            }
            if let Some(stored) = stored_change.as_ref().filter(|_| found.is_none()) {
                looked_at += stored.len();
                found = self.change_row(here, stored)?.map(|row| {
                    looked_at += row.record.as_ref().map_or(0, |record| record.as_bytes().len());
                    WaitingRow::from(row)
                });
            }
            if stored_change.is_some() {
                change = index.next().transpose()?;
            }
            if found.is_none() && stored_row.is_none() && through.is_some() {
                continue;
            }
            waiting.rows.extend(found);
            bytes += looked_at;
            rows += 1;
            if rows >= rows_max || bytes >= bytes_max {
                waiting.next = Some(here);
                return Ok(waiting);
            }
        }
    }

    /// The rows of messages from `first` to `last`, until there are `rows_max` or `bytes_max`, and the position at which they end.
    pub(in crate::state) fn message_rows(
        &self,
        first: MessagePosition,
        last: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<(Vec<(MessagePosition, Bytes)>, MessagePosition), StoreError> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        for row in self.rows_between(KeyKind::Message, first, last) {
            let (key, row) = row?;
            let position = message_of_key(&key).map_err(damaged)?;
            bytes += row.len();
            rows.push((position, row));
            if rows.len() >= rows_max || bytes >= bytes_max {
                return Ok((rows, position));
            }
        }
        Ok((rows, last))
    }

    /// The rows from `first` to `last` of a kind whose keys are positions.
    fn rows_between(&self, kind: KeyKind, first: MessagePosition, last: MessagePosition) -> RangeIter<'_> {
        let [lower, upper] = [first, last.next().unwrap_or(last)].map(|at| position_bytes(kind, at));
        self.snapshot.range(&lower, Some(&upper), Direction::Ascending)
    }

    /// The message at `position`, if it is stored.
    pub(in crate::state) fn message_at(&self, position: MessagePosition) -> Result<Option<Change>, StoreError> {
        if let Some(row) = self.snapshot.get(&message_key(position))? {
            return Ok(Some(change_of(position, Message::parse(&row).map_err(damaged)?).0));
        }
        let stored = match self.snapshot.get(&change_key(position))? {
            Some(stored) => Some(stored),
            None => self.recent.at(position),
        };
        let row = stored.map(|stored| self.change_row(position, &stored)).transpose()?;
        Ok(row.flatten().map(|row| WaitingRow::from(row).change))
    }

    /// Rows of the index of changes from `first` to `last`, including stale ones.
    pub(in crate::state) fn index_between(
        &self,
        first: MessagePosition,
        last: MessagePosition,
    ) -> impl Iterator<Item = Result<IndexRow, StoreError>> + use<'_> {
        let stored = self.rows_between(KeyKind::Change, first, last).map(|row| {
            let (key, stored) = row?;
            Ok((change_of_key(&key).map_err(damaged)?, stored))
        });
        let recent = self
            .recent
            .starting_at(first)
            .map(|row| (row.position, row.stored.clone()));
        stored.chain(recent.take_while(move |(position, _)| *position <= last).map(Ok))
    }

    /// The change of a row in the index; `None` if the topic has changed since.
    fn change_row(&self, position: MessagePosition, stored: &[u8]) -> Result<Option<ChangeRow>, StoreError> {
        let topic = topic_of_stored(stored)
            .ok_or_else(|| damaged(FormatError::new("index of changes", "has an invalid topic name")))?;
        let (record, tombstone) = self.latest(&topic, stored)?;
        let latest = match (&record, &tombstone) {
            (Some(record), _) => record.position(),
            (None, Some(tombstone)) => tombstone.position(),
            // The deletion's tombstone was compacted.
            (None, None) if position.revision <= self.compacted_revision => return Ok(None),
            (None, None) => MessagePosition::default(),
        };
        if latest < position {
            return Err(damaged(FormatError::new("index of changes", "contradicts the topic")));
        }
        if latest > position {
            return Ok(None);
        }
        Ok(Some(ChangeRow {
            position,
            topic,
            record,
            tombstone,
        }))
    }

    /// The current record or tombstone of the topic, or neither.
    fn latest(&self, topic: &TopicName, stored: &[u8]) -> Result<(Option<TopicRecord>, Option<Tombstone>), StoreError> {
        if let Some(value) = (self.get)(&topic_key(topic))? {
            return Ok((Some(TopicRecord::parse(value).map_err(damaged)?), None));
        }
        let value = (self.get)(&tombstone_key(stored))?;
        let tombstone = value.map(|value| Tombstone::parse(&value).map_err(damaged));
        Ok((None, tombstone.transpose()?))
    }

    /// The message in `row`, unless it has an audience without `sink`.
    pub(super) fn kept(
        &self,
        position: MessagePosition,
        row: &Bytes,
        sink: Option<&str>,
    ) -> Result<Option<WaitingRow>, StoreError> {
        let (change, audience) = change_of(position, Message::parse(row).map_err(damaged)?);
        if audience
            .as_ref()
            .is_some_and(|audience| !audience.sinks.iter().any(|name| Some(name.as_str()) == sink))
        {
            return Ok(None);
        }
        let is_latest = match &change.kind {
            ChangeKind::Event { .. } => true,
            // The record was moved into this row because it was superseded.
            ChangeKind::Put { .. } => false,
            ChangeKind::Delete(_) => match self.latest(&change.topic, &stored_topic(&change.topic))? {
                (Some(_), _) => false,
                (None, Some(tombstone)) => tombstone.position() == position,
                // Its tombstone was compacted, or that of a later deletion: the topic is deleted in either case.
                (None, None) => true,
            },
        };
        Ok(Some(WaitingRow {
            change,
            is_latest,
            audience,
        }))
    }
}

/// Takes the value of `head` if it is at `position`.
fn take_at(head: &mut Option<(MessagePosition, Bytes)>, position: MessagePosition) -> Option<Bytes> {
    head.take_if(|(found, _)| *found == position).map(|(_, value)| value)
}

/// The change that a stored message contains, and its audience.
pub(in crate::state) fn change_of(position: MessagePosition, message: Message) -> (Change, Option<Audience>) {
    let Message {
        kept_at_us,
        topic,
        content,
        backlog_count: _,
        audience,
    } = message;
    let kind = match content {
        MessageContent::Put(record) => ChangeKind::Put {
            qos: record.qos(),
            record,
        },
        MessageContent::Delete {
            timestamp_us,
            publisher,
            metadata,
            qos,
            expired_at_us,
        } => ChangeKind::Delete(Box::new(Deletion {
            timestamp_us,
            publisher,
            metadata,
            qos,
            cause: DeleteCause::of(expired_at_us),
        })),
        MessageContent::Event {
            payload,
            publisher,
            metadata,
            qos,
            expiry_s,
            retain,
        } => ChangeKind::Event {
            event: Box::new(Event {
                topic: topic.clone(),
                payload,
                metadata,
                publisher,
                qos,
                expiry_s,
            }),
            retain,
            received_at_us: kept_at_us,
        },
    };
    let MessagePosition { revision, ordinal } = position;
    (
        Change {
            revision,
            ordinal,
            topic,
            kind,
        },
        audience,
    )
}

impl From<ChangeRow> for WaitingRow {
    /// The latest change of a topic as a message.
    fn from(row: ChangeRow) -> Self {
        let kind = match (row.record, row.tombstone) {
            (Some(record), _) => ChangeKind::Put {
                qos: record.qos(),
                record,
            },
            (None, tombstone) => ChangeKind::Delete(Box::new(Deletion {
                timestamp_us: tombstone.map_or(0, |tombstone| tombstone.timestamp_us),
                publisher: Bytes::new(),
                metadata: tombstone.map_or_else(Metadata::empty, |tombstone| tombstone.metadata()),
                qos: 0,
                cause: DeleteCause::of(tombstone.and_then(|tombstone| tombstone.expired_at_us)),
            })),
        };
        Self {
            change: Change {
                revision: row.position.revision,
                ordinal: row.position.ordinal,
                topic: row.topic,
                kind,
            },
            is_latest: true,
            audience: None,
        }
    }
}

impl StateSnapshot {
    /// As [`changes_after`](Self::changes_after), for the topics of `filters`, with bounded effort. The records of other topics are not
    /// read, and a few topics are read by topic instead of behind many changes of others.
    ///
    /// # Errors
    /// The store could not be read, or is damaged.
    pub fn changes_of(
        &self,
        filters: &[TopicFilter],
        after: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<MatchingChanges, StoreError> {
        let (mut changes, mut bytes) = (MatchingChanges::default(), 0);
        let Some(first) = after.next() else {
            return Ok(changes);
        };
        let plans: Vec<_> = filters.iter().map(FilterPlan::new).collect();
        self.positions_in(&self.rows_changed_after(after), |reader| {
            for row in reader.index_between(first, MessagePosition::END) {
                let (position, stored) = row?;
                if plans.iter().any(|plan| plan.matches(&stored))
                    && let Some(row) = reader.change_row(position, &stored)?
                {
                    bytes += row.record.as_ref().map_or(0, |record| record.as_bytes().len());
                    changes.rows.push(row);
                } else {
                    changes.passed_count += 1;
                }
                let is_full = changes.rows.len() >= rows_max || bytes >= bytes_max;
                if is_full || changes.passed_count > EXAMINED_POSITIONS_MAX {
                    if changes.rows.is_empty()
                        && let Some(changes) = self.changes_by_topic(filters, position, rows_max, bytes_max)?
                    {
                        return Ok(changes);
                    }
                    changes.next = Some(position);
                    break;
                }
            }
            Ok(changes)
        })
    }

    /// All messages after `position`, of all topics, oldest first, for sessions that were disconnected. The caller
    /// matches them with each session's subscriptions. Reads up to `rows_max` rows and about `bytes_max` bytes, but at
    /// least one row; `rows` may be empty although more messages follow.
    ///
    /// The result includes messages that have expired in the meantime.
    ///
    /// # Errors
    /// The store could not be read, or is damaged.
    pub fn waiting_after(
        &self,
        position: MessagePosition,
        rows_max: usize,
        bytes_max: usize,
    ) -> Result<Waiting, StoreError> {
        self.positions(|reader| reader.waiting_after(position, None, rows_max, bytes_max))
    }

    /// The message at `position`, to send it again; `None` if it is no longer stored.
    ///
    /// # Errors
    /// The store could not be read, or is damaged.
    pub fn message_at(&self, position: MessagePosition) -> Result<Option<Change>, StoreError> {
        self.positions(|reader| reader.message_at(position))
    }

    pub(in crate::state) fn positions<R>(&self, read: impl FnOnce(&PositionReader<'_>) -> R) -> R {
        self.positions_in(&self.store, read)
    }

    /// As [`positions`](Self::positions), in a part of its rows.
    pub(super) fn positions_in<R>(&self, rows: &LayeredSnapshot, read: impl FnOnce(&PositionReader<'_>) -> R) -> R {
        read(&PositionReader {
            snapshot: rows,
            recent: &self.recent_changes,
            get: &|key| rows.get(key),
            compacted_revision: self.compacted_revision,
        })
    }
}

#[expect(clippy::needless_pass_by_value, reason = "shape of map_err")]
pub(in crate::state) fn damaged(error: FormatError) -> StoreError {
    StoreError(error.to_string())
}
