//! Writes and deletes topics, and assigns events their place in the order.

use std::cmp::Ordering;
use std::sync::Arc;

use bytes::Bytes;

use super::rows::{Current, StoredRecord, TopicKey};
use super::winner::{compare_delete, condition_failed, not_newer};
use super::{ApplyError, Change, ChangeKind, DeleteCause, Deletion, Outcome, State};
use crate::command::{Delete, DeleteFilter, Event, Put};
use crate::keyspace::history::{Version, VersionContent};
use crate::keyspace::scan::{Scan, Selection};
use crate::keyspace::{RecordFields, Tombstone};
use crate::limits::DELETE_FILTER_TOPICS_MAX;
use crate::metadata::Metadata;
use crate::planted::{Bug, planted};
use crate::position::MessagePosition;
use crate::store::Direction;
use crate::topic::TopicName;

const MICROSECONDS_PER_SECOND: u64 = 1_000_000;

/// The expiry of a value whose put has none.
#[derive(Debug, Clone, Copy)]
pub(super) enum MissingExpiry {
    /// The default of its subtree, if there is one.
    Default,
    /// That of the value that it replaces.
    Stays,
    /// This time, or none.
    At(Option<u64>),
}

impl State {
    pub(super) fn put(
        &mut self,
        put: Put,
        expiry: MissingExpiry,
        revision: u64,
        changes: &mut Vec<Change>,
    ) -> Result<Outcome, ApplyError> {
        let key = TopicKey::of(&put.topic);
        let current = self.current(&key)?;
        if !put.condition.is_met(current.value_revision()) {
            return Ok(condition_failed(&current));
        }
        let timestamp_us = match put.timestamp_us {
            None => self.stamp(&current),
            Some(timestamp_us) => {
                if let Some(refusal) = self.timestamp_ahead(timestamp_us) {
                    return Ok(refusal);
                }
                match self.compare_put(&put, timestamp_us, &key, &current)? {
                    Ordering::Greater => timestamp_us,
                    order => {
                        let outcome = not_newer(order, put.condition, &current);
                        return self.record_late(&put.topic, outcome, revision, |position| {
                            late_value(&put, timestamp_us, position)
                        });
                    }
                }
            }
        };
        let ordinal = self.take_ordinal(revision, changes);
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
            (None, ..) => self.default_expiry_s(&put.topic).map(after),
        };
        let fields = RecordFields {
            revision,
            ordinal,
            created_revision,
            timestamp_us,
            expires_at_us,
            qos: put.qos,
            publisher: &put.publisher,
            metadata: &put.metadata,
            payload: &put.payload,
        };
        let record = fields.encode();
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

    /// Takes `revision` for the change that will follow `changes`, and returns its ordinal.
    fn take_ordinal(&mut self, revision: u64, changes: &[Change]) -> u32 {
        self.position.revision = revision;
        let previous = changes.last().filter(|change| change.revision == revision);
        previous.map_or(0, |change| change.ordinal + 1)
    }

    /// Time of expiry of a value committed now: its interval starts at the commit (§3.3.2.3.3).
    fn expires_at_us(&self, expiry_s: u32) -> u64 {
        self.position
            .log_time_us
            .saturating_add(u64::from(expiry_s) * MICROSECONDS_PER_SECOND)
    }
}

/// The version of a put that has lost by its timestamp.
fn late_value(put: &Put, timestamp_us: u64, MessagePosition { revision, ordinal }: MessagePosition) -> Version {
    let fields = RecordFields {
        revision,
        ordinal,
        created_revision: revision,
        timestamp_us,
        expires_at_us: None,
        qos: put.qos,
        publisher: &put.publisher,
        metadata: &put.metadata,
        payload: &put.payload,
    };
    Version::current(fields.encode())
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

impl State {
    pub(super) fn delete(
        &mut self,
        delete: Delete,
        revision: u64,
        changes: &mut Vec<Change>,
    ) -> Result<Outcome, ApplyError> {
        let key = TopicKey::of(&delete.topic);
        let current = self.current(&key)?;
        if !delete.condition.is_met(current.value_revision()) {
            return Ok(condition_failed(&current));
        }
        let timestamp_us = match (delete.timestamp_us, &current) {
            (None, Current::Record(_)) => self.stamp(&current),
            (None, Current::Missing | Current::Tombstone(_)) if delete.is_publish => {
                return Ok(self.event(event_of(delete), true, revision, changes));
            }
            (None, Current::Missing | Current::Tombstone(_)) => return Ok(Outcome::NotFound),
            (Some(timestamp_us), _) => {
                if let Some(refusal) = self.timestamp_ahead(timestamp_us) {
                    return Ok(refusal);
                }
                match compare_delete(timestamp_us, &current) {
                    Ordering::Greater => timestamp_us,
                    order => {
                        let outcome = not_newer(order, delete.condition, &current);
                        let deletion =
                            |position| Version::new(timestamp_us, position, VersionContent::Deleted(delete.publisher));
                        return self.record_late(&delete.topic, outcome, revision, deletion);
                    }
                }
            }
        };
        let ordinal = self.take_ordinal(revision, changes);
        let deletion = Deletion {
            timestamp_us,
            publisher: delete.publisher,
            metadata: delete.metadata,
            qos: delete.qos,
            cause: DeleteCause::Client,
        };
        let kind = self.bury(
            &delete.topic,
            &key,
            &current,
            MessagePosition { revision, ordinal },
            deletion,
        )?;
        changes.push(Change {
            revision,
            ordinal,
            topic: delete.topic,
            kind,
        });
        Ok(Outcome::Deleted { revision })
    }

    /// Replaces the value or tombstone of `topic` by a new tombstone.
    pub(super) fn bury(
        &mut self,
        topic: &TopicName,
        key: &TopicKey,
        current: &Current,
        position: MessagePosition,
        deletion: Deletion,
    ) -> Result<ChangeKind, ApplyError> {
        let timestamp_us = deletion.timestamp_us;
        let version = || match (deletion.cause, current) {
            (DeleteCause::Expired, Current::Record(record)) => Version::new(
                timestamp_us.max(record.head.expires_at_us.unwrap_or(0)),
                position,
                VersionContent::Expired,
            ),
            _ => Version::new(
                timestamp_us,
                position,
                VersionContent::Deleted(deletion.publisher.clone()),
            ),
        };
        if !(planted(Bug::Unrecorded) && position.ordinal > 0) {
            self.record_change(topic, key, current, version)?;
        }
        let tombstone = Tombstone {
            revision: position.revision,
            ordinal: position.ordinal,
            timestamp_us,
            deleted_at_us: self.position.log_time_us,
        };
        self.store_tombstone(topic, key, current, &tombstone)?;
        Ok(ChangeKind::Delete(Box::new(deletion)))
    }
}

/// Number of topics read at a time: limits the memory that one command uses besides its changes.
const CHUNK_TOPICS: usize = 256;
const CHUNK_BYTES: usize = 1024 * 1024;

impl State {
    pub(super) fn delete_filter(
        &mut self,
        delete: DeleteFilter,
        revision: u64,
        changes: &mut Vec<Change>,
    ) -> Result<Outcome, ApplyError> {
        let limit = delete.limit.min(DELETE_FILTER_TOPICS_MAX);
        // The scan reads a snapshot from before the command, so deletions do not affect it.
        let snapshot = Arc::new(self.layer.sorted_snapshot());
        let mut scan = Scan::new(snapshot, Selection::Filter(delete.filter), Direction::Ascending);
        let (mut count, mut kept) = (0, 0);
        let mut more = false;
        let mut chunk = Vec::new();
        loop {
            // One row beyond the limit shows whether there are more.
            let wanted = if kept == 0 {
                (limit - count) as usize + 1
            } else {
                CHUNK_TOPICS
            };
            let rows_left = scan.next_chunk(wanted.min(CHUNK_TOPICS), CHUNK_BYTES, &mut chunk)?;
            for (topic, record) in chunk.drain(..) {
                if delete.unchanged_since.is_some_and(|since| record.revision() > since) {
                    kept += 1;
                    continue;
                }
                if count == limit {
                    more = true;
                    break;
                }
                let key = TopicKey::of(&topic);
                let current = Current::Record(StoredRecord::of(&key, &record));
                let timestamp_us = self.stamp(&current);
                let ordinal = self.take_ordinal(revision, changes);
                let deletion = Deletion {
                    timestamp_us,
                    publisher: delete.publisher.clone(),
                    metadata: Metadata::empty(),
                    qos: 2,
                    cause: DeleteCause::Client,
                };
                let kind = self.bury(&topic, &key, &current, MessagePosition { revision, ordinal }, deletion)?;
                changes.push(Change {
                    revision,
                    ordinal,
                    topic,
                    kind,
                });
                count += 1;
            }
            if more || !rows_left {
                break;
            }
        }
        Ok(Outcome::DeletedMany {
            revision: self.position.revision,
            count,
            kept,
            more,
        })
    }
}

impl State {
    /// `retain` is that of the PUBLISH.
    pub(super) fn event(&mut self, event: Event, retain: bool, revision: u64, changes: &mut Vec<Change>) -> Outcome {
        let ordinal = self.take_ordinal(revision, changes);
        let topic = event.topic.clone();
        let kind = ChangeKind::Event {
            event: Box::new(event),
            retain,
            received_at_us: self.position.log_time_us,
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
