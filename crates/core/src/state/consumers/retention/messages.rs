//! Stores messages for sessions and groups that have not received them yet.
//!
//! A disconnected session is a cursor. Its messages are found by position (`snapshot::waiting`). Each message is stored
//! once, however many sessions wait for it:
//!
//! - An event or a delete of QoS 1 or 2 that matches a persistent session's subscription becomes a [`Message`] row when
//!   it happens.
//! - A write becomes one only when its record is superseded, and only if a session may still wait for it. Until then
//!   the record is the message.
//! - A message that is *held* (for a delivery in progress, see [`Interest::held`]) is stored when it is superseded,
//!   whatever the subscriptions, and until it is released, because it may have to be sent again unchanged.
//! - A message of QoS 0 is stored in the same way, but only for sinks, and in their own backlogs. So is a late write.
//!
//! [`super::backlog`] removes the rows, and below its feature level [`super::trim`].
//!
//! [`Interest::held`]: super::interest::Interest::held

use bytes::Bytes;

use super::interest::{Awaiting, Marks};
use crate::keyspace::backlog::BacklogEntry;
use crate::keyspace::job::own_backlog;
use crate::keyspace::message::message_key;
use crate::keyspace::meta::StatePosition;
use crate::keyspace::{Audience, Message, MessageContent, RecordHead};
use crate::limits::MESSAGE_BACKLOGS_MAX;
use crate::planted::{Bug, planted};
use crate::position::MessagePosition;
use crate::state::consumers::Consumers;
use crate::state::former::{ADDRESSES_SINKS, HAS_BACKLOGS};
use crate::state::rows::{Rows, TopicKey};
use crate::state::topics::Topics;
use crate::state::{ApplyError, Change, ChangeKind, State};
use crate::topic::TopicName;

/// The counts and bounds of the stored messages. [`StatePosition`] describes them.
#[derive(Debug, Clone, Copy)]
pub(in crate::state) struct StoredMessages {
    pub(in crate::state) message_count: u64,
    pub(in crate::state) message_bytes: u64,
    pub(in crate::state) held_bytes: u64,
    pub(in crate::state) trimmed_through: MessagePosition,
    pub(in crate::state) dropped_through: MessagePosition,
}

impl StoredMessages {
    pub(in crate::state::consumers) const fn of(position: &StatePosition) -> Self {
        Self {
            message_count: position.message_count,
            message_bytes: position.message_bytes,
            held_bytes: position.held_bytes,
            trimmed_through: position.trimmed_through,
            dropped_through: position.dropped_through,
        }
    }
}

impl Change {
    /// The position of the change among all messages.
    #[must_use]
    pub const fn position(&self) -> MessagePosition {
        MessagePosition {
            revision: self.revision,
            ordinal: self.ordinal,
        }
    }

    /// QoS with which the message was published, 0 to 2: the maximum QoS of deliveries.
    #[must_use]
    pub fn qos(&self) -> u8 {
        match &self.kind {
            ChangeKind::Put { qos, .. } => *qos,
            ChangeKind::Delete(deletion) => deletion.qos,
            ChangeKind::Event { event, .. } => event.qos,
        }
    }

    /// The change as the content of a row.
    fn content(&self) -> MessageContent {
        match &self.kind {
            ChangeKind::Put { record, .. } => MessageContent::Put(record.clone()),
            ChangeKind::Delete(deletion) => MessageContent::Delete {
                timestamp_us: deletion.timestamp_us,
                publisher: deletion.publisher.clone(),
                metadata: deletion.metadata.clone(),
                qos: deletion.qos,
                expired_at_us: deletion.cause.stored(),
            },
            ChangeKind::Event { event, retain, .. } => MessageContent::Event {
                payload: event.payload.clone(),
                publisher: event.publisher.clone(),
                metadata: event.metadata.clone(),
                qos: event.qos,
                expiry_s: event.expiry_s,
                retain: *retain,
            },
        }
    }

    /// Time after which the message must not be delivered, microseconds since the Unix epoch (§3.3.2.3.3).
    #[must_use]
    pub fn expires_at_us(&self) -> Option<u64> {
        match &self.kind {
            ChangeKind::Put { record, .. } => record.expires_at_us(),
            ChangeKind::Delete(_) => None,
            ChangeKind::Event {
                event, received_at_us, ..
            } => {
                let expiry_us = u64::from(event.expiry_s?) * 1_000_000;
                Some(received_at_us.saturating_add(expiry_us))
            }
        }
    }
}

impl Consumers {
    /// See [`State::low_water`].
    pub(in crate::state) fn low_water(&self, rows: &Rows) -> Option<MessagePosition> {
        // No session waits for messages that retention has dropped, wherever its cursor is.
        let gone_through = match rows.level() >= HAS_BACKLOGS {
            true => self.stored.dropped_through,
            false => self.stored.trimmed_through,
        };
        Some(self.interest.first_cursor()?.max(gone_through))
    }

    /// Size of the stored messages that retention limits: all but those that only a delivery holds.
    pub(in crate::state) const fn waiting_bytes(&self) -> u64 {
        self.stored.message_bytes - self.stored.held_bytes
    }

    /// Stores a new change if a session needs it, or a group (`is_shared`), unless the topic's record already contains it.
    pub(in crate::state::consumers) fn store_if_awaited(&mut self, rows: &mut Rows, change: &Change, is_shared: bool) {
        // A record contains its message until it is superseded.
        if matches!(change.kind, ChangeKind::Put { .. }) {
            return;
        }
        let position = change.position();
        if change.qos() == 0 {
            if let Some(audience) = self.audience_of_qos_0(rows, &change.topic, position) {
                self.store_addressed(
                    rows,
                    position,
                    message_of(rows, &change.topic, change.content()),
                    audience,
                );
            }
            return;
        }
        let mut backlogs = Vec::new();
        let is_needed = if self.has_backlogs_at(rows, position) {
            backlogs = self.interest.waiting(&change.topic, position, false, marks(rows));
            !backlogs.is_empty() || is_shared && self.interest.held.contains(position)
        } else {
            is_shared || self.interest.wants(&change.topic)
        };
        if !is_needed {
            return;
        }
        self.store_message(
            rows,
            position,
            message_of(rows, &change.topic, change.content()),
            backlogs,
        );
    }

    /// The record of `topic`, which has `head`, is about to be superseded: moves its message into a row if a session
    /// may wait for it.
    pub(in crate::state) fn store_superseded(
        &mut self,
        rows: &mut Rows,
        topics: &Topics,
        topic: &TopicName,
        key: &TopicKey,
        head: &RecordHead,
    ) -> Result<(), ApplyError> {
        let position = head.position();
        let is_held = self.interest.held.contains(position);
        if !is_held && !self.may_be_awaited(rows, head) {
            return Ok(());
        }
        if head.qos == 0
            && let Some(audience) = self.audience_of_qos_0(rows, topic, position)
        {
            let content = MessageContent::Put(topics.record(rows, key)?);
            self.store_addressed(rows, position, message_of(rows, topic, content), audience);
            return Ok(());
        }
        if head.qos == 0 && !is_held {
            return Ok(());
        }
        let mut backlogs = Vec::new();
        let is_awaited = if rows.level() >= HAS_BACKLOGS {
            backlogs = self.interest.waiting(topic, position, true, marks(rows));
            !backlogs.is_empty()
        } else {
            self.interest.wants_every(topic)
        };
        if !self.has_backlogs_at(rows, position) {
            backlogs.clear();
        }
        if is_held || is_awaited {
            let record = topics.record(rows, key)?;
            self.store_message(
                rows,
                position,
                message_of(rows, topic, MessageContent::Put(record)),
                backlogs,
            );
        }
        Ok(())
    }

    /// Whether [`store_superseded`](Self::store_superseded) would copy this record.
    pub(in crate::state) fn is_awaited(&self, rows: &Rows, topic: &TopicName, head: &RecordHead) -> bool {
        let is_wanted = || match head.qos {
            0 => self.audience_of_qos_0(rows, topic, head.position()).is_some(),
            _ => !self
                .interest
                .waiting(topic, head.position(), true, marks(rows))
                .is_empty(),
        };
        self.interest.held.contains(head.position()) || self.may_be_awaited(rows, head) && is_wanted()
    }

    /// The checks that are cheaper than a search of the filters.
    fn may_be_awaited(&self, rows: &Rows, head: &RecordHead) -> bool {
        let is_kept = match rows.level() >= ADDRESSES_SINKS {
            true => head.qos > 0 || !self.sinks.is_empty(),
            false => head.qos > 0 && head.expires_at_us.is_none_or(|time| time > rows.log_time_us()),
        };
        is_kept
            && self
                .low_water(rows)
                .is_some_and(|low_water| head.position() > low_water)
    }

    /// The sinks that wait for a message of QoS 0, if there are any.
    fn audience_of_qos_0(&self, rows: &Rows, topic: &TopicName, position: MessagePosition) -> Option<Audience> {
        let sinks = (rows.level() >= ADDRESSES_SINKS).then(|| self.sinks_of(topic, position))?;
        (!sinks.is_empty() && !planted(Bug::Unstored)).then_some(Audience { sinks, is_late: false })
    }

    /// Whether a message at `position` gets its entries in backlogs when it is stored.
    fn has_backlogs_at(&self, rows: &Rows, position: MessagePosition) -> bool {
        rows.level() >= HAS_BACKLOGS && position <= self.stored.trimmed_through
    }

    /// Stores a message for `audience` alone, in the own backlogs of its sinks.
    fn store_addressed(&mut self, rows: &mut Rows, position: MessagePosition, message: Message, audience: Audience) {
        let backlogs = match audience.sinks.len() {
            _ if !self.has_backlogs_at(rows, position) => Vec::new(),
            0..=MESSAGE_BACKLOGS_MAX => audience
                .sinks
                .iter()
                .map(|name| Awaiting::Named(own_backlog(name)))
                .collect(),
            _ => vec![Awaiting::Named(None)],
        };
        self.store_message(
            rows,
            position,
            Message {
                audience: Some(audience),
                ..message
            },
            backlogs,
        );
    }

    /// As [`store_addressed`](Self::store_addressed), for a message that is not among the changes of the entry.
    pub(in crate::state::consumers) fn store_unannounced(
        &mut self,
        rows: &mut Rows,
        position: MessagePosition,
        message: Message,
        audience: Audience,
    ) {
        for name in &audience.sinks {
            self.annotate_sink(rows, name, |queue| queue.addressed_through = position);
        }
        self.store_addressed(rows, position, message, audience);
    }

    /// Writes the row of a message, and its entries in the `backlogs` that wait for it.
    pub(in crate::state::consumers) fn store_message(
        &mut self,
        rows: &mut Rows,
        position: MessagePosition,
        mut message: Message,
        backlogs: Vec<Awaiting>,
    ) {
        message.backlog_count = backlogs.len() as u8;
        let row = message.encode();
        let entry = BacklogEntry {
            bytes: row.len() as u32,
            // A dead letter that is sent again has the time of its message.
            kept_at_us: message
                .audience
                .as_ref()
                .map_or(message.kept_at_us, |_| rows.log_time_us()),
        };
        self.replace_message(rows, position, None, Some(row));
        for backlog in backlogs {
            self.add_to_backlog(rows, backlog, position, entry);
        }
        if self.appended.is_full() {
            self.write_appended(rows);
        }
    }

    /// Replaces the row of the message at `position`, and updates the counts.
    pub(in crate::state::consumers) fn replace_message(
        &mut self,
        rows: &mut Rows,
        position: MessagePosition,
        old: Option<Bytes>,
        new: Option<Bytes>,
    ) {
        let counts = &mut self.stored;
        let is_trimmed = position <= counts.trimmed_through;
        let bytes = |row: Option<&Bytes>| row.map_or(0, |row| row.len() as u64);
        let held_bytes = |row: Option<&Bytes>| bytes(row.filter(|row| is_trimmed && Message::backlog_count(row) == 0));
        counts.message_count = counts.message_count + u64::from(new.is_some()) - u64::from(old.is_some());
        counts.message_bytes = counts.message_bytes + bytes(new.as_ref()) - bytes(old.as_ref());
        counts.held_bytes = counts.held_bytes + held_bytes(new.as_ref()) - held_bytes(old.as_ref());
        rows.replace_row(message_key(position), old, new);
    }

    /// Holds the message at `position` for a delivery: it is stored until it has been released as often as it was held.
    pub(in crate::state) fn hold(&mut self, position: MessagePosition) {
        self.interest.held.add(position);
    }

    /// Releases the message at `position`, because it was delivered or is no longer wanted.
    ///
    /// # Panics
    /// If the message is not held.
    pub(in crate::state) fn release(&mut self, rows: &mut Rows, position: MessagePosition) -> Result<(), ApplyError> {
        // Sessions may still wait for messages after `trimmed_through`, and for those in a backlog.
        if self.interest.held.remove(position)
            && position <= self.stored.trimmed_through
            && self.stored.held_bytes > 0
            && let Some(row) = rows.get(&message_key(position))?
            && Message::backlog_count(&row) == 0
        {
            self.replace_message(rows, position, Some(row), None);
        }
        Ok(())
    }
}

impl State {
    /// No persistent session needs a message up to this position; `None`: no session or group waits for messages.
    ///
    /// Messages that sessions and groups hold for deliveries in progress are not considered.
    #[must_use]
    pub fn low_water(&self) -> Option<MessagePosition> {
        self.consumers.low_water(&self.rows)
    }
}

/// The effect of marks at this feature level.
pub(in crate::state::consumers) fn marks(rows: &Rows) -> Marks {
    if rows.counts_messages() {
        Marks::Ignored
    } else {
        Marks::Final
    }
}

/// A message for all subscribers that is stored now.
pub(super) fn message_of(rows: &Rows, topic: &TopicName, content: MessageContent) -> Message {
    Message {
        kept_at_us: rows.log_time_us(),
        topic: topic.clone(),
        content,
        backlog_count: 0,
        audience: None,
    }
}
