//! A message on its way to subscribers. It is built once, and encoded once per combination of version, QoS and RETAIN.

use std::sync::OnceLock;

use banyan_budget::{Budget, Reservation, SMALL_BYTES_MAX};
use banyan_core::command::Event;
use banyan_core::keyspace::{Tombstone, TopicRecord};
use banyan_core::metadata::Metadata;
use banyan_core::position::MessagePosition;
use banyan_core::state::{Assignment, Change, ChangeKind, DeleteCause};
use banyan_core::topic::TopicName;
use banyan_mqtt::connection::Connection;
use banyan_mqtt::connection::deliver::{Annotations, Logged, MessageTemplates, OutgoingMessage};
use banyan_mqtt::packet::QoS;
use bytes::{Bytes, BytesMut};

/// Topic of the marker that follows retained messages.
pub const MARKER_TOPIC: &str = "$SYS/marker";

/// The kind of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A change of stored state: a record was written or deleted.
    State,
    /// A [withheld](TopicRecord::is_withheld) value.
    Withheld,
    /// The deletion of a value that a keep rule has left. Only clients that keep a copy get it: a device may take an empty message
    /// for a command.
    Withdrawal,
    /// An event, which is not stored.
    Event,
    /// An event that needed the log, which could not take it.
    Unstored,
}

/// A message for one or more subscribers.
#[derive(Debug)]
pub struct Message {
    kind: Kind,
    topic: TopicName,
    payload: Bytes,
    metadata: Metadata,
    publisher: Bytes,
    qos: QoS,
    retain: bool,
    position: Option<MessagePosition>,
    timestamp_us: Option<u64>,
    expires_at_us: Option<u64>,
    /// Log time for which the templates are encoded.
    made_at_us: u64,
    templates: MessageTemplates,
    /// Set by the first outbox that takes it.
    counted: OnceLock<Reservation>,
    /// A message of a group is built for one member.
    pub(crate) assignment: Assignment,
}

/// Position of a change in the order of all messages.
#[must_use]
pub fn position_of(change: &Change) -> MessagePosition {
    MessagePosition {
        revision: change.revision,
        ordinal: change.ordinal,
    }
}

/// QoS of a command.
#[must_use]
pub fn qos_of(qos: u8) -> QoS {
    match qos {
        0 => QoS::AtMostOnce,
        1 => QoS::AtLeastOnce,
        _ => QoS::ExactlyOnce,
    }
}

impl Message {
    /// A change from the log; its entry has log time `log_time_us`.
    #[must_use]
    pub fn of_change(change: &Change, log_time_us: u64) -> Self {
        match &change.kind {
            ChangeKind::Put { record, .. } => Self::of_record(&change.topic, record, log_time_us),
            ChangeKind::Delete(deletion) => Self {
                kind: match deletion.cause {
                    DeleteCause::Withdrawn => Kind::Withdrawal,
                    DeleteCause::Client | DeleteCause::Expired { .. } => Kind::State,
                },
                topic: change.topic.clone(),
                payload: Bytes::new(),
                metadata: deletion.metadata.clone(),
                publisher: deletion.publisher.clone(),
                qos: qos_of(deletion.qos),
                retain: true,
                position: Some(position_of(change)),
                timestamp_us: Some(deletion.timestamp_us),
                expires_at_us: None,
                made_at_us: log_time_us,
                templates: MessageTemplates::new(),
                counted: OnceLock::new(),
                assignment: Assignment::default(),
            },
            ChangeKind::Event {
                event,
                retain,
                received_at_us,
            } => Self {
                retain: *retain,
                // Annotated like a deletion, so that subscribers that keep a copy can handle it as one.
                timestamp_us: retain.then_some(*received_at_us),
                position: Some(position_of(change)),
                ..Self::of_event(Event::clone(event), *received_at_us)
            },
        }
    }

    /// A stored record, as of log time `log_time_us`.
    #[must_use]
    pub fn of_record(topic: &TopicName, record: &TopicRecord, log_time_us: u64) -> Self {
        Self {
            kind: if record.is_withheld() {
                Kind::Withheld
            } else {
                Kind::State
            },
            topic: topic.clone(),
            payload: record.payload(),
            metadata: record.metadata(),
            publisher: record.publisher_bytes(),
            qos: qos_of(record.qos()),
            retain: true,
            position: Some(MessagePosition {
                revision: record.revision(),
                ordinal: record.ordinal(),
            }),
            timestamp_us: Some(record.timestamp_us()),
            expires_at_us: record.expires_at_us(),
            made_at_us: log_time_us,
            templates: MessageTemplates::new(),
            counted: OnceLock::new(),
            assignment: Assignment::default(),
        }
    }

    /// A deletion that a resuming subscriber missed, sent as an empty retained message.
    #[must_use]
    pub fn of_tombstone(topic: &TopicName, position: MessagePosition, tombstone: Option<&Tombstone>) -> Self {
        Self {
            kind: Kind::State,
            topic: topic.clone(),
            payload: Bytes::new(),
            metadata: tombstone.map(Tombstone::metadata).unwrap_or_default(),
            publisher: Bytes::new(),
            qos: QoS::AtLeastOnce,
            retain: true,
            position: Some(position),
            timestamp_us: Some(tombstone.map_or(0, |tombstone| tombstone.timestamp_us)),
            expires_at_us: None,
            made_at_us: 0,
            templates: MessageTemplates::new(),
            counted: OnceLock::new(),
            assignment: Assignment::default(),
        }
    }

    /// An event received at log time `received_at_us` that is not in the log itself.
    #[must_use]
    pub fn of_event(event: Event, received_at_us: u64) -> Self {
        let expires_at_us = event
            .expiry_s
            .map(|expiry_s| received_at_us.saturating_add(u64::from(expiry_s) * 1_000_000));
        Self {
            kind: Kind::Event,
            topic: event.topic,
            payload: event.payload,
            metadata: event.metadata,
            publisher: event.publisher,
            qos: qos_of(event.qos),
            retain: false,
            position: None,
            timestamp_us: None,
            expires_at_us,
            made_at_us: received_at_us,
            templates: MessageTemplates::new(),
            counted: OnceLock::new(),
            assignment: Assignment::default(),
        }
    }

    /// A copy that shares no memory with its log entry, so that a message waiting in an outbox does not keep the whole
    /// entry in memory. A record shares nothing to begin with.
    #[must_use]
    pub fn detach(self) -> Self {
        let topic = self.topic.detach();
        if self.is_state() && !self.payload.is_empty() {
            return Self { topic, ..self };
        }
        Self {
            topic,
            payload: Bytes::copy_from_slice(&self.payload),
            metadata: self.metadata.detach(),
            publisher: Bytes::copy_from_slice(&self.publisher),
            ..self
        }
    }

    /// The same message, as a group has assigned it.
    #[must_use]
    pub fn assigned(self, assignment: Assignment) -> Self {
        Self { assignment, ..self }
    }

    /// Whether it is a change of stored state, rather than an event.
    #[must_use]
    pub fn is_state(&self) -> bool {
        matches!(self.kind, Kind::State | Kind::Withheld | Kind::Withdrawal)
    }

    /// The same event, which the log could not take.
    pub(crate) fn unstored(self) -> Self {
        let kind = Kind::Unstored;
        Self { kind, ..self }
    }

    /// Whether `connection` may get it. At the source of another cluster, an unstored event would overtake the stored messages that
    /// wait. A rule there would keep it as the newest value, and those messages would then be late.
    #[must_use]
    pub fn is_for(&self, connection: &Connection) -> bool {
        self.kind != Kind::Unstored || !connection.is_link()
    }

    /// Whether it is a [withheld](TopicRecord::is_withheld) value.
    #[must_use]
    pub fn is_withheld(&self) -> bool {
        self.kind == Kind::Withheld
    }

    /// Whether `connection` gets it among the retained messages of a subscription.
    #[must_use]
    pub fn is_replayed_to(&self, connection: &Connection) -> bool {
        !self.is_withheld() || connection.keeps_copy() || connection.is_link()
    }

    /// Topic of the message.
    #[must_use]
    pub fn topic(&self) -> &TopicName {
        &self.topic
    }

    /// Whether the client with this qualified identifier has published it.
    #[must_use]
    pub fn is_from(&self, client_id: &[u8]) -> bool {
        banyan_core::publisher::client_id(&self.publisher) == client_id
    }

    /// Its [publisher](banyan_core::publisher).
    #[must_use]
    pub fn publisher(&self) -> &Bytes {
        &self.publisher
    }

    /// The payload; empty for a deletion.
    #[must_use]
    pub fn payload(&self) -> &Bytes {
        &self.payload
    }

    /// The properties that the publisher has set.
    #[must_use]
    pub fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// Timestamp of the change, or log time at which the event was received, microseconds; `None` for a status topic.
    #[must_use]
    pub fn time_us(&self) -> Option<u64> {
        self.timestamp_us.or((self.made_at_us > 0).then_some(self.made_at_us))
    }

    /// Log time at which the message expires, microseconds.
    #[must_use]
    pub fn expires_at_us(&self) -> Option<u64> {
        self.expires_at_us
    }

    /// QoS of the PUBLISH.
    #[must_use]
    pub fn qos(&self) -> QoS {
        self.qos
    }

    /// RETAIN of the PUBLISH.
    #[must_use]
    pub fn retain(&self) -> bool {
        self.retain
    }

    /// Position in the order of all messages; `None` if it did not go through the log.
    #[must_use]
    pub fn position(&self) -> Option<MessagePosition> {
        self.position
    }

    /// Revision; `None` if it did not go through the log.
    #[must_use]
    pub fn revision(&self) -> Option<u64> {
        self.position.map(|position| position.revision)
    }

    /// Approximate memory use, bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.topic.len() + self.payload.len() + self.metadata.as_bytes().len()
    }

    /// Counts the message against `budget` until it is dropped: once, however many outboxes share it.
    pub(crate) fn count_in(&self, budget: &Budget) {
        self.counted.get_or_init(|| budget.count(self.bytes()));
    }

    /// Encodes the message for one subscriber. `now_us` returns the log time and is called only if the message can
    /// expire. Returns `None` if the message has expired and must not be sent any more [MQTT-3.3.2-5]; a withdrawal counts as expired.
    #[must_use]
    pub fn outgoing<'a>(
        &'a self,
        qos: QoS,
        retain: bool,
        subscription_ids: &'a [u32],
        now_us: impl FnOnce() -> u64,
    ) -> Option<OutgoingMessage<'a>> {
        if self.kind == Kind::Withdrawal {
            return None;
        }
        let mut message_expiry_s = None;
        let mut is_fresh = true;
        if let Some(expires_at_us) = self.expires_at_us {
            let left_s = seconds_left(expires_at_us, now_us());
            if left_s == 0 {
                return None;
            }
            is_fresh = left_s == seconds_left(expires_at_us, self.made_at_us);
            message_expiry_s = Some(left_s);
        }
        let outgoing = self.encoded_with(qos, retain, subscription_ids, message_expiry_s);
        Some(OutgoingMessage {
            // Each template contains a copy of the payload.
            templates: (is_fresh && self.payload.len() <= SMALL_BYTES_MAX).then_some(&self.templates),
            ..outgoing
        })
    }

    /// Sends an empty message in place of an expired value, if the client keeps a copy. The deletion has a later revision,
    /// so at a marker before it the copy would show the value that this one has replaced.
    pub fn send_expired(
        &self,
        retain: bool,
        subscription_ids: &[u32],
        connection: &mut Connection,
        out: &mut BytesMut,
    ) {
        if !self.is_state() || !connection.keeps_copy() {
            return;
        }
        let empty = OutgoingMessage {
            payload: &Bytes::new(),
            metadata: &Metadata::default(),
            user_properties: &[(banyan_core::control::EXPIRED, "on")],
            // With a higher QoS, a resumed session would repeat the value itself.
            ..self.encoded_with(QoS::AtMostOnce, retain, subscription_ids, None)
        };
        let _ = connection.deliver(&empty, out);
    }

    /// Encodes the message again for a subscriber to which it was sent before. Its delivery has begun, so it is
    /// completed even if the message has expired since [MQTT-4.4.0-1].
    #[must_use]
    pub fn resent<'a>(
        &'a self,
        qos: QoS,
        retain: bool,
        subscription_ids: &'a [u32],
        now_us: u64,
    ) -> OutgoingMessage<'a> {
        let message_expiry_s = self
            .expires_at_us
            .map(|expires_at_us| seconds_left(expires_at_us, now_us));
        self.encoded_with(qos, retain, subscription_ids, message_expiry_s)
    }

    fn encoded_with<'a>(
        &'a self,
        qos: QoS,
        retain: bool,
        subscription_ids: &'a [u32],
        message_expiry_s: Option<u32>,
    ) -> OutgoingMessage<'a> {
        OutgoingMessage {
            topic: &self.topic,
            payload: &self.payload,
            metadata: &self.metadata,
            qos,
            retain,
            subscription_ids,
            message_expiry_s,
            annotations: match (self.revision(), self.timestamp_us) {
                (Some(revision), Some(timestamp_us)) => Some(Annotations {
                    revision,
                    timestamp_us,
                    publisher: &self.publisher,
                }),
                _ => None,
            },
            logged: self.position.map(|position| Logged {
                position,
                time_us: self.timestamp_us.unwrap_or(self.made_at_us),
                publisher: &self.publisher,
                assignment: self.assignment,
                is_withheld: self.is_withheld(),
            }),
            user_properties: &[],
            templates: None,
        }
    }
}

/// The marker that follows the retained messages of a SUBSCRIBE with `banyan-marker=on`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Marker {
    /// The revision of the retained messages.
    pub revision: u64,
    /// Subscription Identifier of the SUBSCRIBE.
    pub subscription_id: Option<u32>,
    /// The same as for the messages before it, see [`send_retained`].
    pub reset: Option<u64>,
}

impl Marker {
    /// Sends the marker. If it exceeds the client's Maximum Packet Size, the connection counts it as dropped.
    pub fn send(&self, connection: &mut Connection, out: &mut BytesMut) {
        let Ok(topic) = TopicName::parse(MARKER_TOPIC) else {
            return;
        };
        let revision = self.revision.to_string();
        let mut user_properties = vec![("revision", revision.as_str())];
        if self.reset.is_some() {
            user_properties.extend([("reset", "on"), ("reset-revision", &revision)]);
        }
        let marker = OutgoingMessage {
            topic: &topic,
            payload: &Bytes::new(),
            metadata: &Metadata::default(),
            qos: QoS::AtMostOnce,
            retain: false,
            subscription_ids: self.subscription_id.as_slice(),
            message_expiry_s: None,
            annotations: None,
            logged: None,
            user_properties: &user_properties,
            templates: None,
        };
        let _ = connection.deliver(&marker, out);
    }
}

/// Passes a retained message to `send` that belongs to a replay. If the client must learn that the replay starts from the
/// beginning, `reset` is its revision: with it, the client can tell two restarts apart.
pub fn send_retained<T>(
    message: OutgoingMessage<'_>,
    reset: Option<u64>,
    send: impl FnOnce(&OutgoingMessage<'_>) -> T,
) -> T {
    // Only one subscriber receives this encoding.
    let message = OutgoingMessage {
        templates: None,
        ..message
    };
    let Some(revision) = reset else {
        return send(&message);
    };
    send(&OutgoingMessage {
        user_properties: &[("reset", "on"), ("reset-revision", &revision.to_string())],
        ..message
    })
}

/// Remaining Message Expiry Interval [MQTT-3.3.2-6], seconds, rounded up; 0 if it has passed.
fn seconds_left(expires_at_us: u64, now_us: u64) -> u32 {
    let left_us = expires_at_us.saturating_sub(now_us);
    u32::try_from(left_us.div_ceil(1_000_000)).unwrap_or(u32::MAX)
}
