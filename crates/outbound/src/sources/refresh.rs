//! After an interruption, a source subscribes again, and compares the retained messages with those that it has had.
//!
//! MQTT does not mark the messages that answer a subscription. So the source first receives the queue of its session, which may repeat
//! a payload on purpose. After its SUBSCRIBE, it leaves out one unchanged message for each topic and filter.
//!
//! Many values could overflow that queue, so a [second connection](super::fetch) reads them instead.
//!
//! A value that does not arrive is reported, and never deleted: the broker may have lost, dropped or withheld it.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::time::Duration;

use banyan_budget::Charge;
use banyan_core::command::{FingerprintNote, Operation, Put};
use banyan_core::keyspace::TopicRecord;
use banyan_core::metadata::Metadata;
use banyan_core::position::MessagePosition;
use banyan_core::publisher::SOURCE_PREFIX;
use banyan_core::state::StateSnapshot;
use banyan_core::store::StoreError;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_runtime::blocking;
use banyan_service::jobs::local_node::NodeHandle;
use tokio::time::Instant;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::connection::excerpt;

/// The silence after which a ping tests whether the queue is empty, and the time after which a busy source stops waiting for that.
const DRAINING: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(15));
/// The same for the end of the retained messages, counted from the last new topic. Some brokers look them up slowly.
const COMPARING: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(60));
/// Expiries that differ by less count as equal, microseconds.
const EXPIRY_SLACK_US: u64 = 10_000_000;
/// So many values may fill the queue of a session. Mosquitto's has room for 1,000 messages by default.
const MANY: usize = 500;
/// The memory for one topic during a refresh, also at a second connection, bytes.
const TOPIC_BYTES: usize = 80;
/// The most topics that a gap names.
const NAMED_MAX: usize = 10;
/// The most missing values that are handled at once. The others are reported after the next interruption.
const MISSING_MAX: usize = 1_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Idle,
    Draining,
    Comparing,
    /// A second connection reads the values.
    Fetching,
}

/// The connection on which a retained message has arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Line {
    First,
    Second,
}

/// An action that the runner must take.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Ping,
    Subscribe,
    /// All retained messages have arrived.
    Finish,
}

/// The refresh of one connection.
pub(super) struct Refresh {
    node: NodeHandle,
    name: String,
    /// The filters that get retained messages, with the topics of this cluster.
    filters: Vec<TopicFilter>,
    phase: Phase,
    /// The last progress of the phase, and the last message.
    progress_at: Instant,
    message_at: Instant,
    /// For an unanswered ping: whether no message has arrived since.
    ping: Option<bool>,
    is_quiet: bool,
    /// By the hash of a topic: its last fingerprint and the number of its messages since the SUBSCRIBE.
    heard: BTreeMap<u64, (Option<NonZeroU64>, usize)>,
    /// The memory of `heard`.
    charge: Charge,
    /// Whether the SUBSCRIBE of the session, and the second connection, have requested the values.
    has_subscribed: bool,
    has_fetched: bool,
    /// Whether a filter is new to the session, so that the number of its values is unknown.
    pub(super) has_new_filter: bool,
    /// The places of the filters for which the session has not yet brought a message.
    unproven: Vec<usize>,
    /// Whether the second connection has read a value that the answer to the session's SUBSCRIBE has lacked.
    pub(super) has_overflowed: bool,
    /// The state before the present batch, and the topics that this batch writes.
    snapshot: Option<StateSnapshot>,
    written: BTreeSet<u64>,
    notes: Vec<FingerprintNote>,
}

/// The properties of the publisher. The marks of a value may differ between two deliveries.
fn unmarked(metadata: &Metadata) -> Metadata {
    metadata.without_user_properties(|name| name == "banyan-via")
}

/// The topic of a message with its fingerprint, whose lowest bit is set for a value. A deletion has none.
fn fingerprint_of(operation: &Operation) -> Option<(&TopicName, Option<NonZeroU64>)> {
    let (topic, payload, metadata, time_us, is_value) = match operation {
        Operation::Put(put) => (&put.topic, &put.payload, &put.metadata, put.timestamp_us, true),
        Operation::Event(event) => (&event.topic, &event.payload, &event.metadata, None, false),
        Operation::Delete(delete) => return Some((&delete.topic, None)),
        _ => return None,
    };
    let hash = xxh3_64_with_seed(
        payload,
        xxh3_64_with_seed(unmarked(metadata).as_bytes(), time_us.unwrap_or(0)),
    );
    let fingerprint = NonZeroU64::new(hash << 2 | 2 | u64::from(is_value));
    Some((topic, fingerprint.filter(|_| !payload.is_empty())))
}

impl Refresh {
    pub(super) fn new(node: NodeHandle, name: &str, filters: Vec<TopicFilter>) -> Self {
        Self {
            charge: node.broker().budgets().memory.charge(),
            node,
            name: name.to_owned(),
            unproven: Vec::from_iter(0..filters.len()),
            filters,
            phase: Phase::Idle,
            progress_at: Instant::now(),
            message_at: Instant::now(),
            ping: None,
            is_quiet: false,
            heard: BTreeMap::new(),
            has_subscribed: false,
            has_fetched: false,
            has_new_filter: false,
            has_overflowed: false,
            snapshot: None,
            written: BTreeSet::new(),
            notes: Vec::new(),
        }
    }

    /// Whether any filter gets retained messages.
    pub(super) const fn has_filters(&self) -> bool {
        !self.filters.is_empty()
    }

    /// Begins the wait for the queue of the session.
    pub(super) fn drain(&mut self) {
        (self.has_subscribed, self.has_fetched) = (false, false);
        self.enter(Phase::Draining);
    }

    /// Records that a SUBSCRIBE has requested all retained messages.
    pub(super) fn compare(&mut self) {
        (self.has_subscribed, self.has_new_filter) = (true, false);
        self.enter(Phase::Comparing);
    }

    /// Counts the memory for the topics that have arrived. Returns false if the node has none left.
    pub(super) fn try_charge(&mut self) -> bool {
        self.charge.try_raise(self.heard.len() * TOPIC_BYTES)
    }

    pub(super) fn is_fetching(&self) -> bool {
        self.phase == Phase::Fetching
    }

    pub(super) const fn has_subscribed(&self) -> bool {
        self.has_subscribed
    }

    /// Whether so few topics have arrived that their values fit into the queue of a session.
    pub(super) fn has_few(&self) -> bool {
        self.heard.len() < MANY
    }

    /// Records a message of the session. It proves the subscription to its filter, if it matches only one.
    pub(super) fn note_topic(&mut self, operation: &Operation) {
        if self.phase == Phase::Draining
            && !self.unproven.is_empty()
            && let Some((topic, _)) = fingerprint_of(operation)
        {
            let mut matching = self
                .filters
                .iter()
                .enumerate()
                .filter(|(_, filter)| filter.matches(topic));
            if let (Some((place, _)), None) = (matching.next(), matching.next()) {
                self.unproven.retain(|other| *other != place);
            }
        }
    }

    /// Whether messages have proven all of `count` subscriptions.
    pub(super) const fn has_proven(&self, count: usize) -> bool {
        self.unproven.is_empty() && self.filters.len() == count
    }

    /// Leaves the values to a second connection if they may be many, and that has not been tried. Returns the number of known topics then.
    pub(super) fn begin_fetching(&mut self) -> Result<Option<usize>, StoreError> {
        if self.has_fetched {
            return Ok(None);
        }
        let state = self.node.snapshot();
        let (known_count, row_count) = match self.has_subscribed {
            true => (0, self.heard.len()),
            false => blocking::read(true, || {
                let rows = state.changes_of(&self.filters, MessagePosition::default(), MANY, 1 << 20)?;
                Ok::<_, StoreError>((state.source_topic_count(&self.name)?, rows.rows.len()))
            })?,
        };
        if known_count.max(row_count) < MANY && !std::mem::take(&mut self.has_new_filter) {
            return Ok(None);
        }
        (self.phase, self.has_fetched) = (Phase::Fetching, true);
        Ok(Some(known_count))
    }

    /// Whether the session has brought a message for the topic of `operation`, which is at least as new as a fetched one.
    pub(super) fn has_heard(&self, operation: &Operation) -> bool {
        fingerprint_of(operation).is_some_and(|(topic, _)| self.heard.contains_key(&xxh3_64(topic.as_bytes())))
    }

    fn enter(&mut self, phase: Phase) {
        if self.has_filters() {
            (self.phase, self.progress_at) = (phase, Instant::now());
            self.heard.clear();
            self.note_message();
        }
    }

    /// Records a packet behind which others may wait.
    pub(super) fn note_message(&mut self) {
        (self.message_at, self.ping, self.is_quiet) = (Instant::now(), self.ping.map(|_| false), false);
    }

    /// Returns whether this PINGRESP answers the refresh.
    pub(super) fn note_pong(&mut self) -> bool {
        self.is_quiet = self.ping == Some(true);
        self.ping.take().is_some()
    }

    const fn times(&self) -> Option<(Duration, Duration)> {
        match self.phase {
            Phase::Idle | Phase::Fetching => None,
            Phase::Draining => Some(DRAINING),
            Phase::Comparing => Some(COMPARING),
        }
    }

    /// The time of the next ping.
    pub(super) fn due(&self) -> Option<Instant> {
        let (silence, _) = self.times().filter(|_| self.ping.is_none())?;
        Some(self.message_at + silence)
    }

    /// The next action. It is called between two batches.
    pub(super) fn step(&mut self) -> Option<Step> {
        let (_, patience) = self.times()?;
        // A connection that has stalled proves nothing.
        if self.is_quiet || self.message_at > self.progress_at + patience {
            return Some(match self.phase {
                Phase::Draining => Step::Subscribe,
                _ => Step::Finish,
            });
        }
        self.due().filter(|due| Instant::now() >= *due)?;
        self.ping = Some(true);
        Some(Step::Ping)
    }

    /// Ends a batch, and returns its notes.
    pub(super) fn take_notes(&mut self) -> Vec<FingerprintNote> {
        self.snapshot = None;
        self.written.clear();
        std::mem::take(&mut self.notes)
    }

    fn stored(
        &mut self,
        topic: &TopicName,
        hash: u64,
    ) -> Result<(Option<NonZeroU64>, Option<TopicRecord>), StoreError> {
        let snapshot = self.snapshot.get_or_insert_with(|| self.node.snapshot());
        blocking::read(snapshot.may_block(), || {
            Ok((snapshot.source_fingerprint(&self.name, hash)?, snapshot.get(topic)?))
        })
    }

    fn is_own(&self, record: &TopicRecord) -> bool {
        record.publisher().strip_prefix(SOURCE_PREFIX) == Some(&self.name)
    }

    /// Counts a message of `topic` while comparing. If it may answer the SUBSCRIBE, returns the fingerprint of the one before it since then.
    fn hear(
        &mut self,
        topic: &TopicName,
        hash: u64,
        fingerprint: Option<NonZeroU64>,
        line: Line,
    ) -> (bool, Option<NonZeroU64>) {
        if !matches!(self.phase, Phase::Comparing | Phase::Fetching) {
            return (false, None);
        }
        let (last, count) = self.heard.get(&hash).copied().unwrap_or_default();
        self.heard.insert(hash, (fingerprint, count + 1));
        if count == 0 {
            self.progress_at = Instant::now();
        }
        let filter_count = self.filters.iter().filter(|filter| filter.matches(topic)).count();
        let may_answer = line == Line::Second || self.phase == Phase::Comparing && count < filter_count;
        (may_answer && fingerprint.is_some(), last)
    }

    /// Returns whether a retained message must be written. It would follow `index` others in its batch. `is_old`: it is among
    /// the [`OldValues`](super::old_values::OldValues).
    pub(super) fn is_new(
        &mut self,
        operation: &Operation,
        index: usize,
        is_old: bool,
        line: Line,
    ) -> Result<bool, StoreError> {
        let Some((topic, fingerprint)) = fingerprint_of(operation) else {
            return Ok(true);
        };
        let hash = xxh3_64(topic.as_bytes());
        self.has_overflowed |= line == Line::Second && self.has_subscribed;
        let (is_new, is_noted) = match self.hear(topic, hash, fingerprint, line) {
            (false, _) => (true, false),
            (true, last) if last.is_some() || self.written.contains(&hash) => {
                (last != fingerprint, last == fingerprint)
            }
            (true, _) => {
                let (known, record) = self.stored(topic, hash)?;
                let is_new = match operation {
                    Operation::Put(put) => {
                        self.is_new_value(put, known.map(|known| Some(known) == fingerprint), is_old, record)?
                    }
                    // It may have been a value before the source got `clear_retain`.
                    _ => known.map_or(!is_old, |known| Some(known | 1) != fingerprint.map(|own| own | 1)),
                };
                (is_new, known == fingerprint)
            }
        };
        if is_new {
            self.written.insert(hash);
        }
        if is_new || !is_noted {
            self.notes.push(FingerprintNote {
                after: index + usize::from(is_new),
                topic: hash,
                fingerprint,
            });
        }
        Ok(is_new)
    }

    /// `is_unchanged` compares `put` with the last message of its topic, if that is recorded.
    fn is_new_value(
        &self,
        put: &Put,
        is_unchanged: Option<bool>,
        is_old: bool,
        record: Option<TopicRecord>,
    ) -> Result<bool, StoreError> {
        let Some(record) = record else {
            let read = |state: &StateSnapshot| blocking::read(state.may_block(), || state.tombstone(&put.topic));
            let tombstone = self.snapshot.as_ref().map(read).transpose()?.flatten();
            let has_expired = tombstone
                .as_ref()
                .is_some_and(|tombstone| tombstone.expired_at_us.is_some());
            let is_unchanged = is_unchanged.unwrap_or(is_old && tombstone.is_some());
            return Ok(!is_unchanged || has_expired && put.expiry_s.is_some());
        };
        // The same payload may have been published again, with a later expiry.
        let lasts_longer = put.expiry_s.zip(record.expires_at_us()).is_some_and(|(left_s, at_us)| {
            self.node.log_time_us() + u64::from(left_s) * 1_000_000 > at_us + EXPIRY_SLACK_US
        });
        let is_equal = record.payload_bytes() == put.payload
            && unmarked(&record.metadata()) == unmarked(&put.metadata)
            && put.timestamp_us.is_none_or(|time_us| time_us == record.timestamp_us());
        let is_unchanged = is_unchanged.unwrap_or(is_old && !self.is_own(&record));
        Ok(!is_equal && !is_unchanged || lasts_longer && self.is_own(&record))
    }

    /// Returns whether a retained message of this cluster must be written when it returns. The broker has it as its value, so it must
    /// replace an earlier one of the broker that has crossed it on the way.
    pub(super) fn is_echo_needed(&mut self, operation: &Operation, index: usize) -> Result<bool, StoreError> {
        let Some((topic, fingerprint)) = fingerprint_of(operation) else {
            return Ok(false);
        };
        let hash = xxh3_64(topic.as_bytes());
        self.hear(topic, hash, fingerprint, Line::First);
        let (known, record) = self.stored(topic, hash)?;
        let (is_written, record) = (
            self.written.contains(&hash),
            record.filter(|record| self.is_own(record)),
        );
        let is_needed = match operation {
            Operation::Put(put) => is_written || record.is_some_and(|record| record.payload_bytes() != put.payload),
            Operation::Delete(_) => is_written || record.is_some(),
            _ => false,
        };
        if is_needed {
            self.written.insert(hash);
        }
        if known.is_some() || is_written {
            self.notes.push(FingerprintNote {
                after: index + usize::from(is_needed),
                topic: hash,
                fingerprint: None,
            });
        }
        Ok(is_needed)
    }

    /// Ends the refresh. Returns the text for the values of this source that the broker has not sent, and the notes with which they
    /// are reported only once.
    pub(super) async fn finish(&mut self) -> Result<Option<(String, Vec<FingerprintNote>)>, StoreError> {
        let (heard, snapshot) = (std::mem::take(&mut self.heard), self.node.snapshot());
        self.phase = Phase::Idle;
        let _charge = std::mem::replace(&mut self.charge, self.node.broker().budgets().memory.charge());
        let soon_us = self.node.log_time_us() + EXPIRY_SLACK_US;
        let (mut next, mut names, mut notes) = (Some(MessagePosition::default()), Vec::new(), Vec::new());
        while let Some(after) = next.filter(|_| notes.len() < MISSING_MAX) {
            next = blocking::read(true, || {
                let changes = snapshot.changes_of(&self.filters, after, 1_000, 1 << 20)?;
                for row in &changes.rows {
                    let topic = xxh3_64(row.topic.as_bytes());
                    let stays = |record: &TopicRecord| record.expires_at_us().is_none_or(|at_us| at_us > soon_us);
                    if row
                        .record
                        .as_ref()
                        .is_some_and(|record| self.is_own(record) && stays(record))
                        && !heard.contains_key(&topic)
                        && snapshot.source_fingerprint(&self.name, topic)?.is_some()
                    {
                        names.extend((names.len() < NAMED_MAX).then(|| format!("`{}`", excerpt(row.topic.as_str()))));
                        notes.push(FingerprintNote {
                            after: 0,
                            topic,
                            fingerprint: None,
                        });
                    }
                }
                Ok::<_, StoreError>(changes.next)
            })?;
            tokio::task::yield_now().await;
        }
        let others = (notes.len() > names.len()).then(|| format!(" and {} more", notes.len() - names.len()));
        let advice = match heard.len() < MANY {
            true => "if they were deleted there, delete them here",
            false => "they were deleted there, or exceed its queue (max_queued_messages of Mosquitto)",
        };
        let text = format!(
            "the broker has not sent the values of {}{} again; {advice}",
            names.join(", "),
            others.unwrap_or_default()
        );
        Ok((!notes.is_empty()).then_some((text, notes)))
    }
}
