//! Replays the log, entry by entry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use banyan_core::command::{
    Batch, BatchId, ChangeSecurity, Command, Entry, Item, MemberChange, MemberGoal, Operation, Sender,
};
use banyan_core::control::{is_carried, tie_of};
use banyan_core::feature::BREAKS_TIES;
use banyan_core::feature::FeatureLevel;
use banyan_core::keyspace::origin::{OriginRow, origin_key};
use banyan_core::keyspace::tombstone::tombstone_key;
use banyan_core::keyspace::{RecordFields, Tombstone, topic_key};
use banyan_core::metadata::Metadata;
use banyan_core::publisher;
use banyan_core::state::{TombstoneBounds, is_interruption_forced};
use banyan_core::topic::TopicName;
use banyan_core::wire::DecodeError;
use banyan_core::{command, limits};
use bytes::Bytes;

use super::histories::Histories;
use super::rows::Rows;
use super::rules::{Principal, Rules};
use super::sessions::{SessionStep, Sessions};
use super::topic::{TopicState, Value, decide, rank_of};
use super::views::Views;
use super::{Change, Decision, Forbidden, Outcome, RefusedWill, Request, What, Write, filter};
use crate::history::{CommittedLog, Condition, RunSettings, Serial};

/// Publisher of HTTP requests without credentials.
pub(super) const ANONYMOUS: &str = "anonymous";

/// The log cannot be replayed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReplayError {
    /// An entry was not observed.
    #[error("log index {0} is committed, but the run did not observe its entry")]
    Missing(u64),
    /// An entry is malformed.
    #[error("the entry at log index {index} is malformed: {error}")]
    Malformed {
        /// Its log index.
        index: u64,
        /// The decoding error.
        error: DecodeError,
    },
    /// An entry does more than raise the feature level, which is still below the floor. The model lacks the rules of such levels.
    #[error("the entry at log index {0} takes effect below feature level {floor}", floor = FeatureLevel::FLOOR)]
    BelowFloor(u64),
}

/// Position and digest of the state after an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct StateDigest {
    pub(super) revision: u64,
    /// Digest of topics, tombstones and origins.
    pub(super) digest: u128,
    pub(super) log_time_us: u64,
}

/// The committed log, replayed.
#[derive(Debug, Clone, Default)]
pub struct Replay {
    /// Topics with `/` replaced by U+0000, which gives the order of keys.
    topics: BTreeMap<String, TopicState>,
    pub(super) origins: BTreeMap<u64, OriginRow>,
    pub(super) sessions: Sessions,
    pub(super) session_steps: Vec<SessionStep>,
    rows: Rows,
    pub(super) views: Views,
    pub(super) histories: Histories,
    pub(super) revision: u64,
    pub(super) log_time_us: u64,
    pub(super) feature_level: FeatureLevel,
    pub(super) digests: Vec<StateDigest>,
    pub(super) changes: Vec<Change>,
    pub(super) decisions: Vec<Decision>,
    /// Batches in the log that were not accepted: repeated, out of order, or of a former incarnation.
    pub(super) skipped: Vec<(u64, BatchId)>,
    /// Writes in batches that were judged by older rules than those in force, and went back to their origin.
    pub(super) returned: Vec<(u64, Serial)>,
    /// Log indexes of these batches.
    pub(super) returned_at: Vec<u64>,
    pub(super) origins_opened: u64,
    pub(super) split_count: u64,
    /// Users, tokens and rules after every change, with its revision.
    pub(super) rules: Vec<(u64, Rules)>,
    pub(super) refused_wills: Vec<RefusedWill>,
    /// The idempotency keys that were used.
    pub(super) keys: BTreeSet<u128>,
    /// The highest decided number of each writer. None pauses for as long as receipts last.
    writers: BTreeMap<u128, u64>,
    /// Nodes that are to leave the cluster.
    leaving: BTreeSet<u64>,
    /// Nodes that have left it.
    gone: BTreeSet<u64>,
    /// Topics whose tombstone was compacted, with the log index of the compaction.
    pub(super) forgotten: Vec<(u64, String)>,
    tombstone_bounds: TombstoneBounds,
    /// The cluster began with a restored state, and has had no entry with a time yet.
    is_founding: bool,
}

impl Replay {
    /// Replays the log from index 0.
    ///
    /// # Errors
    /// See [`ReplayError`].
    pub fn of(committed: &CommittedLog) -> Result<Self, ReplayError> {
        Self::under(committed, &RunSettings::default())
    }

    /// As [`of`](Self::of), for a cluster with these settings.
    ///
    /// # Errors
    /// See [`ReplayError`].
    pub fn under(committed: &CommittedLog, settings: &RunSettings) -> Result<Self, ReplayError> {
        let mut replay = Self {
            tombstone_bounds: settings.tombstone_bounds,
            is_founding: settings.begins_restored,
            ..Self::default()
        };
        for (expected, (index, entry)) in (0_u64..).zip(committed) {
            if *index != expected {
                return Err(ReplayError::Missing(expected));
            }
            if let Some(payload) = &entry.payload {
                replay.apply(*index, payload)?;
            }
            replay.digests.push(StateDigest {
                revision: replay.revision,
                digest: replay.rows.digest(),
                log_time_us: replay.log_time_us,
            });
        }
        Ok(replay)
    }

    fn apply(&mut self, index: u64, payload: &Bytes) -> Result<(), ReplayError> {
        let malformed = |error| ReplayError::Malformed { index, error };
        let entry = Entry::parse(payload.clone()).map_err(malformed)?;
        self.log_time_us = self.log_time_us.max(entry.time_us());
        if std::mem::take(&mut self.is_founding) {
            self.revision = self.log_time_us;
        }
        for item in entry.items() {
            match item.map_err(malformed)? {
                Item::RaiseLevel(level) => self.feature_level = self.feature_level.max(level),
                _ if self.feature_level < FeatureLevel::FLOOR => return Err(ReplayError::BelowFloor(index)),
                Item::Batch(bytes) => {
                    let batch = Batch::parse(bytes).map_err(malformed)?;
                    self.batch(index, &batch).map_err(malformed)?;
                }
                Item::OpenOrigin { node_id, .. } if self.gone.contains(&node_id) => {}
                Item::OpenOrigin { node_id, nonce } => {
                    self.open_origin(node_id, nonce);
                    self.end_former_life(index, node_id, limits::SESSION_CHUNK_MAX);
                }
                Item::Expire { limit } => self.expire(index, limit),
                Item::Compact { limit } => self.compact(index, limit),
                Item::EndDue { limit } => self.end_due(index, limit),
                Item::LoseNode {
                    node_id,
                    through_fence,
                    limit,
                } => self.lose_node(index, node_id, through_fence, limit),
                Item::MemberChange(change) => self.change_members(index, &change),
                // These items concern stored messages and receipts, and change no topics.
                Item::Trim { .. }
                | Item::Assign { .. }
                | Item::DropReceipts { .. }
                | Item::TendDatabases
                | Item::TrimHistories
                | Item::IndexNames
                | Item::CountQuotas
                | Item::Resume { .. }
                | Item::Refuse
                | Item::Jump { .. }
                | Item::SweepPresence => {}
                Item::ResetTime => unreachable!("no simulated operator resets the time"),
            }
        }
        Ok(())
    }

    fn open_origin(&mut self, node_id: u64, nonce: u64) {
        let former = self.origins.get(&node_id);
        if former.is_some_and(|row| row.nonce == nonce) {
            return;
        }
        let incarnation = former.map_or(1, |row| row.incarnation + 1);
        self.origins_opened += 1;
        self.set_origin(
            node_id,
            OriginRow {
                incarnation,
                nonce,
                next_sequence: 1,
                applied_count: 0,
            },
        );
    }

    /// Applies membership changes, as far as they affect topics and origins: only the removal of nodes does.
    fn change_members(&mut self, index: u64, change: &MemberChange) {
        match *change {
            MemberChange::SetGoal {
                node_id,
                goal: MemberGoal::Leaves,
            } if !self.gone.contains(&node_id) => {
                self.leaving.insert(node_id);
            }
            MemberChange::Forget { node_id } if self.leaving.contains(&node_id) => {
                self.lose_node(index, node_id, u64::MAX, limits::SESSION_CHUNK_MAX);
                if !self.sessions.has_connections_of(node_id) {
                    self.leaving.remove(&node_id);
                    self.gone.insert(node_id);
                    if self.origins.remove(&node_id).is_some() {
                        self.rows.set(origin_key(node_id), None);
                    }
                }
            }
            _ => {}
        }
    }

    fn set_origin(&mut self, node_id: u64, row: OriginRow) {
        self.origins.insert(node_id, row);
        self.rows.set(origin_key(node_id), Some(&row.encode()));
    }

    fn batch(&mut self, index: u64, batch: &Batch) -> Result<(), DecodeError> {
        let id = batch.id();
        let row = match self.origins.get(&id.node_id) {
            Some(row) if (row.incarnation, row.next_sequence) == (id.incarnation, id.sequence) => *row,
            _ => {
                self.skipped.push((index, id));
                return Ok(());
            }
        };
        let next_sequence = row.next_sequence + 1;
        self.set_origin(
            id.node_id,
            OriginRow {
                next_sequence,
                applied_count: 0,
                ..row
            },
        );
        let commands = (0_u16..).zip(batch.commands()).skip(row.applied_count.into());
        let is_late = self.log_time_us > batch.deadline_us();
        if !is_late && batch.rules() < self.current_rules().revoked() {
            for (_, command) in commands {
                let serial = describe(&command?.operation).and_then(|(_, request)| request.serial());
                self.returned.extend(serial.map(|serial| (index, serial)));
            }
            self.returned_at.push(index);
            return Ok(());
        }
        for (applied_count, command) in commands {
            if is_interruption_forced(self.feature_level, self.log_time_us, applied_count.into()) {
                self.set_origin(id.node_id, OriginRow { applied_count, ..row });
                self.split_count += u64::from(applied_count > row.applied_count);
                break;
            }
            let Command { sender, operation, key } = command?;
            // The end of a connection is never too late. Later commands of the connection must not overtake a late one.
            if let Some(Sender { fence, .. }) = sender
                && is_late
                && !matches!(operation, Operation::Disconnect(_))
            {
                self.sessions.take_no_more(fence);
            }
            if !is_late && let Operation::Transaction(transaction) = operation {
                self.transaction(index, *transaction, key.as_deref());
                continue;
            }
            let Some((publisher, request)) = describe(&operation) else {
                if !is_late || matches!(operation, Operation::Disconnect(_)) {
                    self.session_operation(index, id, sender, operation);
                }
                continue;
            };
            let revision_before = self.revision;
            let rights = self.lacking(sender, &publisher, &request);
            let numbered = key.and_then(|key| Some((key.id, key.number?.get())));
            let is_repeated = numbered.is_some_and(|(writer, number)| self.writers.get(&writer) >= Some(&number));
            let (outcome, timestamp_us) = match is_late {
                true => (Outcome::TooLate, None),
                false if is_repeated => (Outcome::Repeated, None),
                false => self.received(index, sender, operation),
            };
            let forbidden = match outcome {
                Outcome::TooLate | Outcome::Fenced | Outcome::Duplicate | Outcome::Repeated => None,
                _ => {
                    self.writers.extend(numbered);
                    rights
                }
            };
            self.decisions.push(Decision {
                index,
                batch: id,
                sender,
                publisher,
                forbidden,
                request,
                outcome,
                revision_before,
                timestamp_us,
            });
        }
        Ok(())
    }

    /// The rules as of now.
    pub(super) fn current_rules(&self) -> &Rules {
        static NONE: LazyLock<Rules> = LazyLock::new(Rules::default);
        self.rules.last().map_or(&NONE, |(_, rules)| rules)
    }

    /// The right that the writer lacks for `request`. Of a delete by filter, for any topic that holds a value.
    fn lacking(&self, sender: Option<Sender>, publisher: &str, request: &Request) -> Option<Forbidden> {
        if !self.current_rules().is_enforced {
            return None;
        }
        let (who, client_id) = match sender {
            Some(sender) => self.sessions.user_of(sender.fence)?,
            None if publisher == ANONYMOUS => (None, String::new()),
            None => {
                let (user, created, token) = (publisher.to_owned(), None, None);
                (Some(Principal { user, created, token }), String::new())
            }
        };
        let rights: Vec<(&'static str, &str)> = match request {
            Request::Put(write) => vec![("put", &write.topic)],
            Request::Delete(write) => vec![("delete", &write.topic)],
            Request::Event { topic, .. } => vec![("event", topic)],
            Request::DeleteFilter { .. } => Vec::new(),
        };
        let filter = match request {
            Request::DeleteFilter { filter } => Some(filter),
            _ => None,
        };
        let deleted: Vec<_> = filter.map_or_else(Vec::new, |filter| {
            let held = self.topics.iter().filter(|(_, state)| state.value().is_some());
            held.map(|(key, _)| topic_of(key))
                .filter(|topic| filter::matches(filter, topic))
                .collect()
        });
        let of_filter = deleted
            .iter()
            .flat_map(|topic| ["read", "delete"].map(|action| (action, topic.as_str())));
        let mut all = rights.into_iter().chain(of_filter);
        let (action, topic) =
            all.find(|(action, topic)| !self.current_rules().permit(who.as_ref(), &client_id, action, topic))?;
        let topic = topic.to_owned();
        Some(Forbidden { who, action, topic })
    }

    /// Applies a change of users, roles, tokens or the mode.
    pub(super) fn change_rules(&mut self, change: &ChangeSecurity) {
        if let Some(rules) = self
            .current_rules()
            .changed(change, self.revision + 1, self.feature_level)
        {
            self.revision += 1;
            self.rules.push((self.revision, rules));
        }
    }

    /// Applies an operation; returns its outcome, and the timestamp used to find the winner.
    pub(super) fn operation(&mut self, index: u64, operation: Operation) -> (Outcome, Option<u64>) {
        match operation {
            Operation::Put(put) => self.put(index, put, 0),
            Operation::Delete(delete) => self.delete(index, &delete, 0),
            Operation::DeleteFilter(delete) => (self.delete_filter(index, &delete), None),
            Operation::Event(event) => {
                let serial = Serial::of_payload(&event.payload);
                let what = What::Event { serial, retain: false };
                (self.event(index, &event.topic, what), None)
            }
            Operation::WriteOnly(operation) => {
                let (outcome, timestamp_us) = self.operation(index, *operation);
                // A gap in the revisions would show whether the state has changed.
                if matches!(
                    outcome,
                    Outcome::Unchanged { .. } | Outcome::Superseded { .. } | Outcome::NothingThere
                ) {
                    self.revision += 1;
                }
                (outcome, timestamp_us)
            }
            // No scenario of this model has keep rules.
            Operation::Attributed(attributed) => self.operation(index, attributed.message),
            other => unreachable!("operation without a description: {other:?}"),
        }
    }

    fn event(&mut self, index: u64, topic: &TopicName, what: What) -> Outcome {
        self.revision += 1;
        self.change(index, 0, topic.as_str(), what);
        let revision = self.revision;
        Outcome::Done { revision }
    }

    pub(super) fn state_of(&self, topic: &TopicName) -> Option<&TopicState> {
        self.topics.get(&key_of(topic.as_str()))
    }

    pub(super) fn value_of(&self, topic: &TopicName) -> Option<&Value> {
        self.state_of(topic)?.value()
    }

    /// Ordinal 0 takes the next revision.
    pub(super) fn put(&mut self, index: u64, put: command::Put, ordinal: u32) -> (Outcome, Option<u64>) {
        let expires_at_us = put
            .expiry_s
            .map(|s| self.log_time_us.saturating_add(u64::from(s) * 1_000_000));
        self.put_until(index, put, ordinal, expires_at_us)
    }

    pub(super) fn put_until(
        &mut self,
        index: u64,
        put: command::Put,
        ordinal: u32,
        expires_at_us: Option<u64>,
    ) -> (Outcome, Option<u64>) {
        let key = key_of(put.topic.as_str());
        let state = self.topics.get(&key);
        let metadata = self.tied(state, put.timestamp_us, Some(&put.payload), &put.metadata);
        let rank = |timestamp_us| rank_of(timestamp_us, Some(&put.payload), &metadata);
        let decided = decide(
            state,
            condition_of(put.condition),
            put.timestamp_us,
            rank,
            self.timestamp_max_us(),
            self.stamp_us(state),
        );
        let timestamp_us = match decided {
            Ok(timestamp_us) => timestamp_us,
            Err(outcome) => {
                self.record_late(outcome, &put.topic, put.timestamp_us, &put.payload);
                return (outcome, put.timestamp_us);
            }
        };
        let former = state.and_then(TopicState::value).map(|value| value.created_revision);
        self.revision += u64::from(ordinal == 0);
        let revision = self.revision;
        let value = Value {
            revision,
            ordinal,
            created_revision: former.unwrap_or(revision),
            timestamp_us,
            expires_at_us,
            qos: put.qos,
            publisher: text(&put.publisher),
            user: self.user_for(&put.topic, &put.publisher),
            metadata,
            payload: put.payload,
        };
        let what = What::Put {
            serial: value.serial(),
            timestamp_us,
            expires_at_us: value.expires_at_us,
        };
        self.change(index, ordinal, put.topic.as_str(), what);
        self.set_topic(key, Some(TopicState::Value(value)));
        (Outcome::Done { revision }, Some(timestamp_us))
    }

    /// Ordinal 0 takes the next revision.
    pub(super) fn delete(&mut self, index: u64, delete: &command::Delete, ordinal: u32) -> (Outcome, Option<u64>) {
        let key = key_of(delete.topic.as_str());
        let state = self.topics.get(&key);
        let metadata = self.tied(state, delete.timestamp_us, None, &delete.metadata);
        let decided = decide(
            state,
            condition_of(delete.condition),
            delete.timestamp_us,
            |timestamp_us| rank_of(timestamp_us, None, &metadata),
            self.timestamp_max_us(),
            self.stamp_us(state),
        );
        let timestamp_us = match decided {
            Ok(_) if delete.timestamp_us.is_none() && state.and_then(TopicState::value).is_none() => {
                let (serial, retain) = (None, true);
                let outcome = match delete.is_publish {
                    // Subscribers receive the empty message anyway.
                    true => self.event(index, &delete.topic, What::Event { serial, retain }),
                    false => Outcome::NothingThere,
                };
                return (outcome, None);
            }
            Ok(timestamp_us) => timestamp_us,
            Err(outcome) => {
                self.record_late(outcome, &delete.topic, delete.timestamp_us, &[]);
                return (outcome, delete.timestamp_us);
            }
        };
        self.revision += u64::from(ordinal == 0);
        self.change(index, ordinal, delete.topic.as_str(), What::Delete { timestamp_us });
        self.bury(key, ordinal, (timestamp_us, tie_of(&metadata)), None);
        let revision = self.revision;
        (Outcome::Done { revision }, Some(timestamp_us))
    }

    /// The metadata of a change of a topic with `state`, with its tie number.
    fn tied(
        &self,
        state: Option<&TopicState>,
        timestamp_us: Option<u64>,
        payload: Option<&Bytes>,
        metadata: &Metadata,
    ) -> Metadata {
        match state.filter(|state| Some(state.timestamp_us()) == timestamp_us) {
            Some(state) if self.feature_level >= BREAKS_TIES && !is_carried(metadata) => {
                state.follow(payload, metadata)
            }
            _ => metadata.clone(),
        }
    }

    fn delete_filter(&mut self, index: u64, delete: &command::DeleteFilter) -> Outcome {
        let limit = delete.limit.min(limits::DELETE_FILTER_TOPICS_MAX) as usize;
        let matching = self
            .topics
            .iter()
            .filter(|(key, state)| state.value().is_some() && filter::matches(delete.filter.as_str(), &topic_of(key)));
        let keys: Vec<String> = matching.map(|(key, _)| key.clone()).take(limit).collect();
        if keys.is_empty() {
            return Outcome::NothingThere;
        }
        self.revision += 1;
        for (ordinal, key) in (0..).zip(keys) {
            let timestamp_us = self.stamp_us(self.topics.get(&key));
            self.change(index, ordinal, &topic_of(&key), What::Delete { timestamp_us });
            self.bury(key, ordinal, (timestamp_us, 0), None);
        }
        let revision = self.revision;
        Outcome::Done { revision }
    }

    /// Expires due records, earliest first, at one revision. The tombstone has the value's timestamp.
    fn expire(&mut self, index: u64, limit: u32) {
        let mut due: Vec<(u64, String, u64)> = Vec::new();
        for (key, state) in &self.topics {
            if let Some(value) = state.value()
                && let Some(at) = value.expires_at_us.filter(|at| *at <= self.log_time_us)
            {
                due.push((at, key.clone(), value.timestamp_us));
            }
        }
        due.sort();
        due.truncate(limit.min(limits::EXPIRY_CHUNK_TOPICS_MAX) as usize);
        if due.is_empty() {
            return;
        }
        self.revision += 1;
        for (ordinal, (expired_at_us, key, timestamp_us)) in (0..).zip(due) {
            self.change(index, ordinal, &topic_of(&key), What::Expired { timestamp_us });
            self.bury(key, ordinal, (timestamp_us, 0), Some(expired_at_us));
        }
    }

    /// Drops tombstones that have passed both bounds, oldest first.
    fn compact(&mut self, index: u64, limit: u32) {
        let mut old: Vec<((u64, u32), String)> = Vec::new();
        for (key, state) in &self.topics {
            if let TopicState::Tombstone {
                revision,
                ordinal,
                deleted_at_us,
                ..
            } = state
                && self.revision.saturating_sub(*revision) >= self.tombstone_bounds.revisions
                && self.log_time_us.saturating_sub(*deleted_at_us) >= self.tombstone_bounds.age_us
            {
                old.push(((*revision, *ordinal), key.clone()));
            }
        }
        old.sort();
        old.truncate(limit.min(limits::COMPACTION_CHUNK_TOMBSTONES_MAX) as usize);
        for (_, key) in old {
            self.forgotten.push((index, topic_of(&key)));
            self.set_topic(key, None);
        }
    }

    fn bury(&mut self, key: String, ordinal: u32, (timestamp_us, tie): (u64, u32), expired_at_us: Option<u64>) {
        let tombstone = TopicState::Tombstone {
            revision: self.revision,
            ordinal,
            timestamp_us,
            tie,
            deleted_at_us: self.log_time_us,
            expired_at_us,
        };
        self.set_topic(key, Some(tombstone));
    }

    fn set_topic(&mut self, key: String, state: Option<TopicState>) {
        // Every topic in the log was decoded as a valid topic.
        let topic = TopicName::parse(&topic_of(&key)).expect("topics in the log are valid");
        let payload = state
            .as_ref()
            .and_then(TopicState::value)
            .map(|value| &value.payload[..]);
        self.views.set_topic(topic.as_str(), self.revision, payload);
        if let (Some(state), Some(change)) = (&state, self.changes.last()) {
            self.record_change(&topic, state, matches!(change.what, What::Expired { .. }));
        }
        let (value, tombstone) = match &state {
            Some(TopicState::Value(value)) => (Some(record(value)), None),
            Some(TopicState::Tombstone {
                revision,
                ordinal,
                timestamp_us,
                tie,
                deleted_at_us,
                expired_at_us,
            }) => {
                let tombstone = Tombstone {
                    revision: *revision,
                    ordinal: *ordinal,
                    timestamp_us: *timestamp_us,
                    deleted_at_us: *deleted_at_us,
                    expired_at_us: *expired_at_us,
                    source: None,
                    tie: *tie,
                };
                (None, Some(tombstone.encode()))
            }
            None => (None, None),
        };
        self.rows.set(topic_key(&topic), value.as_deref());
        self.rows.set(tombstone_key(key.as_bytes()), tombstone.as_deref());
        match state {
            Some(state) => drop(self.topics.insert(key, state)),
            None => drop(self.topics.remove(&key)),
        }
    }

    fn change(&mut self, index: u64, ordinal: u32, topic: &str, what: What) {
        self.changes.push(Change {
            index,
            revision: self.revision,
            ordinal,
            topic: topic.to_owned(),
            what,
        });
    }

    const fn timestamp_max_us(&self) -> u64 {
        self.log_time_us.saturating_add(limits::TIMESTAMP_AHEAD_MAX_US)
    }

    /// The timestamp that the cluster assigns to a write or delete without one.
    fn stamp_us(&self, state: Option<&TopicState>) -> u64 {
        let after = state.map_or(0, |state| state.timestamp_us().saturating_add(1));
        self.log_time_us.max(after)
    }
}

fn key_of(topic: &str) -> String {
    topic.replace('/', "\0")
}

fn topic_of(key: &str) -> String {
    key.replace('\0', "/")
}

fn text(bytes: &Bytes) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn record(value: &Value) -> Bytes {
    let fields = RecordFields {
        revision: value.revision,
        ordinal: value.ordinal,
        created_revision: value.created_revision,
        timestamp_us: value.timestamp_us,
        expires_at_us: value.expires_at_us,
        qos: value.qos,
        publisher: value.publisher.as_bytes(),
        user: value.user.as_deref(),
        metadata: &value.metadata,
        payload: &value.payload,
    };
    fields.encode().as_bytes().clone()
}

const fn condition_of(condition: command::Condition) -> Condition {
    match condition {
        command::Condition::None => Condition::None,
        command::Condition::Revision(revision) => Condition::Revision(revision),
        command::Condition::Absent => Condition::Absent,
        command::Condition::Present => Condition::Present,
    }
}

/// The writer and the request of an operation; `None` for operations of sessions.
fn describe(operation: &Operation) -> Option<(String, Request)> {
    let write = |topic: &TopicName, payload: &Bytes, metadata: &Metadata, timestamp_us, condition| Write {
        topic: topic.as_str().to_owned(),
        serial: Serial::of_payload(payload),
        payload: payload.clone(),
        metadata: metadata.as_bytes().clone(),
        timestamp_us,
        condition: condition_of(condition),
    };
    Some(match operation {
        Operation::Put(put) => {
            let write = write(&put.topic, &put.payload, &put.metadata, put.timestamp_us, put.condition);
            (publisher::name(&put.publisher).to_owned(), Request::Put(write))
        }
        Operation::Delete(delete) => {
            let write = write(
                &delete.topic,
                &Bytes::new(),
                &delete.metadata,
                delete.timestamp_us,
                delete.condition,
            );
            (publisher::name(&delete.publisher).to_owned(), Request::Delete(write))
        }
        Operation::DeleteFilter(delete) => {
            let filter = delete.filter.as_str().to_owned();
            (
                publisher::name(&delete.publisher).to_owned(),
                Request::DeleteFilter { filter },
            )
        }
        Operation::Event(event) => {
            let topic = event.topic.as_str().to_owned();
            let serial = Serial::of_payload(&event.payload);
            (
                publisher::name(&event.publisher).to_owned(),
                Request::Event { topic, serial },
            )
        }
        Operation::WriteOnly(operation) => return describe(operation),
        Operation::Attributed(attributed) => return describe(&attributed.message),
        _ => return None,
    })
}
