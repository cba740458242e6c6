//! Writes and deletes topics, and assigns events their place in the order.

use std::cmp::Ordering;

use bytes::Bytes;

use super::{Writer, deleted_by};
use crate::command::{Delete, Event, Put};
use crate::control::{drop_first_tie, has_marks, take_withheld, tie_of};
use crate::feature::BREAKS_TIES;
use crate::keyspace::history::{Version, VersionContent};
use crate::keyspace::{KeepMark, MessageContent, RecordFields, Tombstone, TopicRecord};
use crate::planted::{Bug, planted};
use crate::position::MessagePosition;
use crate::state::former::{CONVERGES_LINKS, MARKS_EXPIRIES};
use crate::state::rows::{ROW_WORK, Rows, TopicKey};
use crate::state::topics::{Current, condition_failed, not_newer};
use crate::state::{ApplyError, Change, ChangeKind, DeleteCause, Deletion, Outcome};
use crate::topic::TopicName;

const MICROSECONDS_PER_SECOND: u64 = 1_000_000;

/// The expiry of a value whose put has none.
#[derive(Debug, Clone, Copy)]
pub(in crate::state) enum MissingExpiry {
    /// The default of its subtree, if there is one.
    Default,
    /// The expiry of the value that it replaces.
    Stays,
    /// This time, or none.
    At(Option<u64>),
}

impl Rows {
    /// Takes `revision` for the change that will follow `changes`, and returns its ordinal.
    pub(super) fn take_ordinal(&mut self, revision: u64, changes: &[Change]) -> u32 {
        self.take_revision(revision);
        let previous = changes.last().filter(|change| change.revision == revision);
        previous.map_or(0, |change| change.ordinal + 1)
    }
}

impl Writer<'_> {
    pub(super) fn put(
        &mut self,
        mut put: Put,
        expiry: MissingExpiry,
        revision: u64,
        changes: &mut Vec<Change>,
    ) -> Result<Outcome, ApplyError> {
        let key = TopicKey::of(&put.topic);
        let current = self.topics.current(self.rows, &key)?;
        if !put.condition.is_met(current.value_revision()) {
            return Ok(condition_failed(&current));
        }
        let user = self.user_for(&put.topic, &put.publisher);
        let has_marks = has_marks(&put.metadata) && self.rows.level() >= BREAKS_TIES;
        let keep_mark = match has_marks && take_withheld(&mut put.metadata) {
            true => KeepMark::Withheld,
            false => self.keep_mark,
        };
        let timestamp_us = match put.timestamp_us {
            None => self.rows.stamp(&current),
            Some(timestamp_us) => {
                if let Some(refusal) = self.rows.timestamp_ahead(timestamp_us) {
                    return Ok(refusal);
                }
                match self
                    .topics
                    .rank_put(self.rows, &mut put, timestamp_us, &key, &current)?
                {
                    Ordering::Greater => timestamp_us,
                    order => {
                        let outcome = not_newer(order, put.condition, &current);
                        let record = |position| late_value(&put, user.as_deref(), timestamp_us, position);
                        if matches!(outcome, Outcome::Superseded { .. }) {
                            self.consumers
                                .count_late(self.rows, &put.topic, put.qos, revision, |position| {
                                    MessageContent::Put(record(position))
                                });
                        }
                        return self
                            .histories
                            .record_late(self.rows, &put.topic, outcome, revision, |position| {
                                Version::current(record(position))
                            });
                    }
                }
            }
        };
        if has_marks {
            drop_first_tie(&mut put.metadata);
        }
        let ordinal = self.rows.take_ordinal(revision, changes);
        let created_revision = match &current {
            Current::Record(record) => record.head.created_revision,
            Current::Missing | Current::Tombstone(_) => revision,
        };
        let after = |expiry_s| self.expires_at_us(expiry_s);
        let expires_at_us = match (put.expiry_s, expiry, &current) {
            (Some(expiry_s), ..) => Some(after(expiry_s)),
            (None, MissingExpiry::At(time_us), _) => time_us,
            (None, ..) if put.never_expires => None,
            (None, MissingExpiry::Stays, Current::Record(record)) => record.head.expires_at_us,
            (None, ..) => self.subtrees.default_expiry_s(&put.topic).map(after),
        };
        let fields = RecordFields {
            revision,
            ordinal,
            created_revision,
            timestamp_us,
            expires_at_us,
            qos: put.qos,
            publisher: &put.publisher,
            user: user.as_deref(),
            metadata: &put.metadata,
            payload: &put.payload,
        };
        let record = fields.encode_marked(keep_mark);
        self.store_record(&put.topic, key, &current, &record)?;
        changes.push(Change {
            revision,
            ordinal,
            topic: put.topic,
            kind: ChangeKind::Put { record, qos: put.qos },
        });
        Ok(Outcome::Applied {
            revision,
            created: current.value_revision().is_none(),
        })
    }

    /// Time of expiry of a value committed now: its interval starts at the commit (§3.3.2.3.3).
    fn expires_at_us(&self, expiry_s: u32) -> u64 {
        self.rows
            .log_time_us()
            .saturating_add(u64::from(expiry_s) * MICROSECONDS_PER_SECOND)
    }
}

/// The record of a put that has lost by its timestamp.
fn late_value(
    put: &Put,
    user: Option<&str>,
    timestamp_us: u64,
    MessagePosition { revision, ordinal }: MessagePosition,
) -> TopicRecord {
    let fields = RecordFields {
        revision,
        ordinal,
        created_revision: revision,
        timestamp_us,
        expires_at_us: None,
        qos: put.qos,
        publisher: &put.publisher,
        user,
        metadata: &put.metadata,
        payload: &put.payload,
    };
    fields.encode()
}

/// An empty retained message of a topic that holds no value is delivered like any message, and nothing is stored
/// [MQTT-3.3.1-10, MQTT-3.3.1-11 of 3.1.1].
fn event_of(delete: Delete) -> Event {
    Event {
        topic: delete.topic,
        payload: Bytes::new(),
        metadata: delete.metadata,
        publisher: delete.publisher,
        qos: delete.qos,
        expiry_s: None,
    }
}

impl Writer<'_> {
    pub(super) fn delete(
        &mut self,
        mut delete: Delete,
        revision: u64,
        changes: &mut Vec<Change>,
    ) -> Result<Outcome, ApplyError> {
        let key = TopicKey::of(&delete.topic);
        let current = self.topics.current(self.rows, &key)?;
        if !delete.condition.is_met(current.value_revision()) {
            return Ok(condition_failed(&current));
        }
        let timestamp_us = match (delete.timestamp_us, &current) {
            (None, Current::Record(_)) => self.rows.stamp(&current),
            (None, Current::Missing | Current::Tombstone(_)) if delete.is_publish => {
                return Ok(self.event(event_of(delete), true, revision, changes));
            }
            (None, Current::Missing | Current::Tombstone(_)) => return Ok(Outcome::NotFound),
            (Some(timestamp_us), _) => {
                if let Some(refusal) = self.rows.timestamp_ahead(timestamp_us) {
                    return Ok(refusal);
                }
                match self
                    .topics
                    .rank_delete(self.rows, &mut delete, timestamp_us, &key, &current)?
                {
                    Ordering::Greater => timestamp_us,
                    order => {
                        let outcome = not_newer(order, delete.condition, &current);
                        if matches!(outcome, Outcome::Superseded { .. }) {
                            self.consumers
                                .count_late(self.rows, &delete.topic, delete.qos, revision, |_| {
                                    MessageContent::Delete {
                                        timestamp_us,
                                        publisher: delete.publisher.clone(),
                                        metadata: delete.metadata.clone(),
                                        qos: delete.qos,
                                        expired_at_us: None,
                                    }
                                });
                        }
                        let user = self.user_for(&delete.topic, &delete.publisher);
                        let deletion = |position| {
                            Version::new(timestamp_us, position, deleted_by(delete.publisher, user.as_deref()))
                        };
                        return self
                            .histories
                            .record_late(self.rows, &delete.topic, outcome, revision, deletion);
                    }
                }
            }
        };
        let ordinal = self.rows.take_ordinal(revision, changes);
        let deletion = Deletion {
            timestamp_us,
            publisher: delete.publisher,
            metadata: delete.metadata,
            qos: delete.qos,
            cause: DeleteCause::Client,
        };
        changes.push(self.bury(
            delete.topic,
            &key,
            &current,
            MessagePosition { revision, ordinal },
            deletion,
        )?);
        Ok(Outcome::Deleted { revision })
    }

    /// Replaces the value or tombstone of `topic` by a new tombstone.
    pub(in crate::state) fn bury(
        &mut self,
        topic: TopicName,
        key: &TopicKey,
        current: &Current,
        position: MessagePosition,
        deletion: Deletion,
    ) -> Result<Change, ApplyError> {
        let timestamp_us = deletion.timestamp_us;
        let user = self.user_for(&topic, &deletion.publisher);
        let version = || match (deletion.cause, current) {
            (DeleteCause::Expired { .. }, Current::Record(record)) => Version::new(
                timestamp_us.max(record.head.expires_at_us.unwrap_or(0)),
                position,
                VersionContent::Expired,
            ),
            _ => Version::new(
                timestamp_us,
                position,
                deleted_by(deletion.publisher.clone(), user.as_deref()),
            ),
        };
        if !(planted(Bug::Unrecorded) && position.ordinal > 0) {
            self.histories
                .record_change(self.rows, self.topics, &topic, key, current, version)?;
        }
        let tombstone = Tombstone {
            revision: position.revision,
            ordinal: position.ordinal,
            timestamp_us,
            deleted_at_us: self.rows.log_time_us(),
            expired_at_us: deletion.cause.stored().filter(|_| self.rows.level() >= MARKS_EXPIRIES),
            source: Tombstone::source_of(&deletion.publisher).filter(|_| self.rows.level() >= CONVERGES_LINKS),
            tie: if self.rows.level() >= BREAKS_TIES {
                tie_of(&deletion.metadata)
            } else {
                0
            },
        };
        self.store_tombstone(&topic, key, current, &tombstone)?;
        // In advance: groups get the deletions of a command only after the last one.
        self.rows.add_work(self.consumers.group_count_of(&topic) * ROW_WORK);
        Ok(Change {
            revision: position.revision,
            ordinal: position.ordinal,
            topic,
            kind: ChangeKind::Delete(Box::new(deletion)),
        })
    }

    /// `retain` is that of the PUBLISH.
    pub(super) fn event(&mut self, event: Event, retain: bool, revision: u64, changes: &mut Vec<Change>) -> Outcome {
        let ordinal = self.rows.take_ordinal(revision, changes);
        let topic = event.topic.clone();
        let kind = ChangeKind::Event {
            event: Box::new(event),
            retain,
            received_at_us: self.rows.log_time_us(),
        };
        changes.push(Change {
            revision,
            ordinal,
            topic,
            kind,
        });
        Outcome::Published { revision }
    }
}
