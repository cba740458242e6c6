//! Sends messages to the client (§3.3, §4.3): encodes them directly into the driver's write buffer.

use std::sync::OnceLock;

use banyan_core::control::{self, ATTEMPT_PROPERTIES, CURSOR_PROPERTIES, USER_PROPERTY};
use banyan_core::metadata::Metadata;
use banyan_core::planted::{Bug, planted};
use banyan_core::position::MessagePosition;
use banyan_core::publisher;
use banyan_core::state::Assignment;
use banyan_core::timestamp::format_timestamp_us;
use banyan_core::topic::TopicName;
use bytes::{Bytes, BytesMut};

use super::aliases::AliasUse;
use super::effect::AckKind;
use super::inflight::{Due, NotDue};
use super::packet_ids::LOW_MAX;
use super::{Connection, properties};
use crate::codec::{PublishTemplate, TopicAlias};
use crate::packet::{ProtocolVersion, QoS};

/// Annotations of a delivered value or deletion for clients with `banyan-annotate=on`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Annotations<'a> {
    /// Its revision.
    pub revision: u64,
    /// Its timestamp, microseconds since the Unix epoch.
    pub timestamp_us: u64,
    /// Its writer, UTF-8; empty if it is not known.
    pub publisher: &'a [u8],
}

/// The facts about a message of the log that clients with `banyan-cursors=on` receive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Logged<'a> {
    /// Its place in the log.
    pub position: MessagePosition,
    /// The timestamp of a value or deletion, or the commit of an event, microseconds since the Unix epoch.
    pub time_us: u64,
    /// Its publisher, UTF-8; empty if it is not known.
    pub publisher: &'a [u8],
    /// Its treatment by a group.
    pub assignment: Assignment,
    /// It is a value that no ordinary subscription gets as a retained message.
    pub is_withheld: bool,
}

impl Logged<'_> {
    fn properties(&self, topic: &TopicName) -> Vec<(String, String)> {
        let values = [
            Some(self.position.to_string()),
            Some(format_timestamp_us(self.time_us)),
            Some(publisher::name(self.publisher))
                .filter(|name| !name.is_empty())
                .map(str::to_owned),
            self.assignment.key_of(topic).map(str::to_owned),
        ];
        let pairs = CURSOR_PROPERTIES.into_iter().zip(values);
        pairs
            .filter_map(|(name, value)| Some((name.to_owned(), value?)))
            .collect()
    }

    /// None unless its group would take the message back.
    fn attempts(&self) -> impl Iterator<Item = (String, String)> + use<> {
        let Assignment {
            delivery,
            deliveries_max,
            ..
        } = self.assignment;
        let pairs = ATTEMPT_PROPERTIES
            .into_iter()
            .zip([delivery, delivery.and(deliveries_max)]);
        pairs.filter_map(|(name, number)| Some((name.to_owned(), number?.to_string())))
    }
}

/// A message for one subscriber.
#[derive(Debug, Clone, Copy)]
pub struct OutgoingMessage<'a> {
    /// Topic.
    pub topic: &'a TopicName,
    /// Payload; empty for a deletion.
    pub payload: &'a Bytes,
    /// Metadata as published. No client receives its `banyan-write-id`, and none with `banyan-annotate=on` its `revision`, `reset` and
    /// `reset-revision`.
    pub metadata: &'a Metadata,
    /// The lower of the message's QoS and the granted QoS [MQTT-3.8.4-8].
    pub qos: QoS,
    /// RETAIN: set for messages retained before the subscription, otherwise see
    /// [`SubscriptionOptions::retain`](super::SubscriptionOptions::retain).
    pub retain: bool,
    /// Subscription Identifiers of all matching subscriptions that have one, 1 to 268,435,455 each [MQTT-3.3.4-4].
    pub subscription_ids: &'a [u32],
    /// Remaining Message Expiry Interval, seconds [MQTT-3.3.2-6].
    pub message_expiry_s: Option<u32>,
    /// Annotations of a value or deletion; `None` for an event. Sent only to clients that requested annotations;
    /// `revision` and `timestamp` then replace user properties of these names.
    pub annotations: Option<Annotations<'a>>,
    /// `None` if the message did not go through the log.
    pub logged: Option<Logged<'a>>,
    /// Additional user properties for this subscriber only (`reset=on`, the `revision` of a marker); they replace user
    /// properties of the same name.
    pub user_properties: &'a [(&'a str, &'a str)],
    /// Encodings shared with other subscribers of the same message; `None` to encode it only for this subscriber.
    pub templates: Option<&'a MessageTemplates>,
}

/// The result of a delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeliverResult {
    /// The message is in the buffer, with this packet identifier if its QoS is above 0. The caller must send the
    /// buffer: the connection now treats the packet identifier and topic alias as known to the client.
    Sent {
        /// Packet identifier.
        packet_id: Option<u16>,
    },
    /// The message is larger than the client's Maximum Packet Size: it is counted and must be treated as sent
    /// [MQTT-3.1.2-25].
    TooLarge,
    /// The window is full: retry after the client's next acknowledgement. Nothing was written.
    WindowFull,
    /// The packet identifier has no message to send: it was never reserved, was cancelled, is already sent on this
    /// connection, or is acknowledged. Nothing was written.
    NotReserved,
    /// The connection is not open yet, or is closed. Nothing was written.
    NotConnected,
}

/// The encodings of one message, each created when the first subscriber needs it. All subscribers share the message's
/// expiry and annotations; encodings differ in version, QoS, RETAIN and whether the client requested annotations.
#[derive(Debug, Default)]
pub struct MessageTemplates([OnceLock<Box<PublishTemplate>>; 18]);

impl MessageTemplates {
    /// Without any encodings.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    fn get_or_make(&self, variant: Variant, make: impl FnOnce() -> PublishTemplate) -> Option<&PublishTemplate> {
        let place = self.0.get(variant.index())?;
        Some(place.get_or_init(|| Box::new(make())))
    }
}

/// The properties by which the encodings of one message differ.
#[derive(Debug, Clone, Copy)]
struct Variant {
    version: ProtocolVersion,
    qos: QoS,
    retain: bool,
    annotated: bool,
}

impl Variant {
    /// 0 to 17: only 5.0 packets can be annotated.
    fn index(self) -> usize {
        let kind = match (self.version, self.annotated) {
            (ProtocolVersion::V3, _) => 0,
            (ProtocolVersion::V5, false) => 1,
            (ProtocolVersion::V5, true) => 2,
        };
        kind * 6 + self.qos as usize * 2 + usize::from(self.retain)
    }
}

impl Connection {
    /// Whether a message of this QoS can be sent now: QoS 0 while connected, QoS 1 and 2 while the window has room
    /// [MQTT-3.3.4-9].
    #[must_use]
    pub fn can_deliver(&self, qos: QoS) -> bool {
        self.is_connected() && (qos == QoS::AtMostOnce || self.inflight.has_room())
    }

    /// Whether the client has subscribed with `banyan-since` or `banyan-marker=on`.
    #[must_use]
    pub const fn keeps_copy(&self) -> bool {
        self.client.keeps_copy
    }

    /// Whether the client has connected with `banyan-failures=on`.
    #[must_use]
    pub const fn reports_failures(&self) -> bool {
        self.client.failures
    }

    /// Permits `count` messages in flight from now on, as far as the client's Receive Maximum does.
    pub fn widen_window(&mut self, count: u16) {
        self.inflight.widen(count);
    }

    /// Number of QoS 1 and 2 messages without an acknowledgement from the client, plus reserved packet identifiers.
    #[must_use]
    pub fn inflight_count(&self) -> usize {
        self.inflight.len()
    }

    /// Reserves a packet identifier and a slot in the window for a message of QoS 1 or 2. Send it with
    /// [`Self::deliver_reserved`] once the cluster has committed the identifier. `None` if the window is full, before
    /// CONNACK, and for QoS 0.
    pub fn reserve(&mut self, qos: QoS) -> Option<u16> {
        if self.is_connected() && qos != QoS::AtMostOnce {
            self.inflight.reserve(qos)
        } else {
            None
        }
    }

    /// As [`Self::reserve`], for a message of QoS 1 whose identifier is [`derived`](super::packet_ids). It gets another if that is taken.
    pub fn reserve_derived(&mut self, derived: u16) -> Option<u16> {
        match planted(Bug::RestartedIdentifiers) && derived <= LOW_MAX {
            true => self.reserve(QoS::AtLeastOnce),
            false => self.is_connected().then(|| self.inflight.reserve_derived(derived))?,
        }
    }

    /// Notes that a former connection may have sent the message of the reserved `packet_id`. It gets DUP if that `is_certain`.
    ///
    /// A link gets DUP in any case. It compares the position of such a message with those that it has had.
    pub fn repeat(&mut self, packet_id: u16, is_certain: bool) {
        self.inflight.repeat(packet_id, is_certain || self.is_link());
    }

    /// Releases a reserved packet identifier whose message will not be sent. No effect if it is already sent.
    pub fn cancel(&mut self, packet_id: u16) {
        self.inflight.cancel(packet_id);
    }

    /// Gives up a message of a former connection, and returns the acknowledgement that this stands for.
    ///
    /// The client may hold the identifier of a QoS 2 message, and would discard the next message with it as a duplicate. So
    /// that exchange goes on as after a PUBREC, with [`release`](Self::release).
    pub fn abandon(&mut self, packet_id: u16, qos: QoS) -> AckKind {
        if qos == QoS::ExactlyOnce && self.inflight.pubrec(packet_id, false).is_ok() {
            return AckKind::Received;
        }
        self.cancel(packet_id);
        AckKind::Done
    }

    /// Appends the PUBLISH to `out`. Earlier [`Effect::Send`](super::Effect::Send)s must be written before it. Messages
    /// of one topic are sent in the order of these calls [MQTT-4.6.0-5].
    pub fn deliver(&mut self, message: &OutgoingMessage<'_>, out: &mut BytesMut) -> DeliverResult {
        if !self.can_deliver(message.qos) {
            return match self.is_connected() {
                true => DeliverResult::WindowFull,
                false => DeliverResult::NotConnected,
            };
        }
        match self.reserve(message.qos) {
            Some(packet_id) => self.deliver_reserved(packet_id, message, out),
            None => self.publish(message, QoS::AtMostOnce, None, false, out),
        }
    }

    /// As [`Self::deliver`], with a packet identifier that was reserved, or restored with the session
    /// ([`Resumed`](super::Resumed)); restored ones are sent with DUP [MQTT-3.3.1-1], [MQTT-4.4.0-1]. The message has
    /// the QoS of the reservation. If it is too large for the client, a new identifier is released, and a restored one is
    /// left to [`Self::abandon`].
    pub fn deliver_reserved(
        &mut self,
        packet_id: u16,
        message: &OutgoingMessage<'_>,
        out: &mut BytesMut,
    ) -> DeliverResult {
        if !self.is_connected() {
            return DeliverResult::NotConnected;
        }
        let Due { qos, dup } = match self.inflight.due(packet_id) {
            Ok(due) => due,
            Err(NotDue::Unknown) => return DeliverResult::NotReserved,
            Err(NotDue::WindowFull) => return DeliverResult::WindowFull,
        };
        let result = self.publish(message, qos, Some(packet_id), dup, out);
        match result {
            DeliverResult::Sent { .. } => self.inflight.published(packet_id),
            _ => self.inflight.cancel_new(packet_id),
        }
        result
    }

    /// `packet_id` is `Some` exactly when the QoS is above 0.
    fn publish(
        &mut self,
        message: &OutgoingMessage<'_>,
        qos: QoS,
        packet_id: Option<u16>,
        dup: bool,
        out: &mut BytesMut,
    ) -> DeliverResult {
        let annotations = message.annotations.filter(|_| self.client.annotate);
        let (names, annotate, keeps_copy) = (
            self.settings.control_names,
            self.client.annotate,
            self.client.keeps_copy,
        );
        let mut added = match self.client.own_properties && annotations.is_some() {
            true => properties::own_of(message.metadata, names),
            false => Vec::new(),
        };
        let (has_renamed, cursors) = (!added.is_empty(), self.client.cursors);
        if let Some(logged) = message.logged.as_ref().filter(|_| cursors) {
            added.append(&mut logged.properties(message.topic));
            if logged.is_withheld && message.retain && self.is_link() {
                added.push((control::WITHHELD.0.to_owned(), control::WITHHELD.1.to_owned()));
            }
            // Annotations contain the user already.
            if annotations.is_none()
                && let Some(user) = publisher::user(logged.publisher)
            {
                added.push((USER_PROPERTY.to_owned(), user.to_owned()));
            }
        }
        let failures = self.client.failures;
        if let Some(logged) = message.logged.as_ref().filter(|_| failures && qos == QoS::AtLeastOnce) {
            added.extend(logged.attempts());
        }
        let is_link = self.is_link();
        // A writer must not be able to imitate the properties by which a client maintains its copy.
        let is_withheld = |name: &str| {
            !(control::is_delivered(name) || is_link && name == control::TIE)
                || (annotate && name == properties::REVISION)
                || ((annotate || cursors) && name == USER_PROPERTY)
                || (has_renamed && name.starts_with(properties::OWN_PREFIX))
                || (cursors && CURSOR_PROPERTIES.contains(&name))
                || (failures && ATTEMPT_PROPERTIES.contains(&name))
                || ((annotate || keeps_copy) && properties::RESET.contains(&name))
        };
        let has = |is_meant: &dyn Fn(&str) -> bool| message.metadata.user_properties().any(|(name, _)| is_meant(name));
        let variant = Variant {
            version: self.client.version,
            qos,
            retain: message.retain,
            annotated: annotate,
        };
        let make = || {
            if !has(&is_withheld) {
                return encode(message, variant, annotations, &added);
            }
            let metadata = &message.metadata.without_user_properties(is_withheld);
            encode(&OutgoingMessage { metadata, ..*message }, variant, annotations, &added)
        };
        let differs_from_variant = !message.user_properties.is_empty()
            || has_renamed
            || cursors
            || failures
            || (keeps_copy && !annotate && has(&|name| properties::RESET.contains(&name)));
        let shared = message.templates.filter(|_| !differs_from_variant);
        let shared = shared.and_then(|templates| templates.get_or_make(variant, make));
        let own;
        let template = match shared {
            Some(template) => template,
            None => {
                own = make();
                &own
            }
        };

        let alias = self.outbound_aliases.choose(message.topic);
        let topic_alias = match alias {
            AliasUse::Name => None,
            AliasUse::Assign(alias) => Some(TopicAlias::Define(alias)),
            AliasUse::Known(alias) => Some(TopicAlias::Use(alias)),
        };
        let bytes_max = self.client.packet_bytes_max;
        if bytes_max < u32::MAX && template.packet_len_with(message.subscription_ids, topic_alias) > bytes_max as usize
        {
            // The annotation `publisher` is optional, so it must not cost a client its message.
            if let Some(annotations) = annotations.filter(|annotations| !annotations.publisher.is_empty()) {
                let shorter = OutgoingMessage {
                    annotations: Some(Annotations {
                        publisher: b"",
                        ..annotations
                    }),
                    templates: None,
                    ..*message
                };
                return self.publish(&shorter, qos, packet_id, dup, out);
            }
            self.counters.deliveries_too_large += 1;
            return DeliverResult::TooLarge;
        }
        template.write(packet_id, dup, message.subscription_ids, topic_alias, out);
        self.outbound_aliases.sent(message.topic, alias);
        self.counters.deliveries += 1;
        DeliverResult::Sent { packet_id }
    }
}

fn encode(
    message: &OutgoingMessage<'_>,
    variant: Variant,
    annotations: Option<Annotations<'_>>,
    added: &[(String, String)],
) -> PublishTemplate {
    let make = |user_properties: &[(&str, &str)]| {
        PublishTemplate::new(
            variant.version,
            variant.qos,
            variant.retain,
            message.topic,
            message.metadata,
            user_properties,
            message.message_expiry_s,
            message.payload,
        )
    };
    let added = added.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let own = message.user_properties.iter().copied().chain(added);
    let Some(Annotations {
        revision,
        timestamp_us,
        publisher,
    }) = annotations
    else {
        return make(&Vec::from_iter(own));
    };
    let (revision, timestamp) = (revision.to_string(), format_timestamp_us(timestamp_us));
    let annotations = [
        (properties::REVISION, revision.as_str()),
        (properties::TIMESTAMP, timestamp.as_str()),
    ];
    // User properties for this subscriber take precedence.
    let is_replaced = |name: &str| message.user_properties.iter().any(|(other, _)| *other == name);
    let mut user_properties: Vec<_> = annotations.into_iter().filter(|(name, _)| !is_replaced(name)).collect();
    // Programs may use this name for a property of their own.
    if !publisher.is_empty() && message.metadata.user_property(properties::PUBLISHER).is_none() {
        user_properties.push((properties::PUBLISHER, publisher::name(publisher)));
    }
    user_properties.extend(publisher::user(publisher).map(|user| (USER_PROPERTY, user)));
    user_properties.extend(own);
    make(&user_properties)
}
