//! PUBLISH of the client (§3.3): from the packet to the proposed command, and from its outcome to PUBACK or PUBREC.

use banyan_core::command::{Command, Delete, Event, Operation, Put, Sender};
use banyan_core::control;
use banyan_core::control::{ControlError, PropertyCarrier, WriteProperties};
use banyan_core::topic::{OrdinaryRoots, Reserved, TopicName, TopicNameError, is_reply};
use bytes::Bytes;

use super::acks::Answer;
use super::effect::{Effect, ProposeResult, Token};
use super::inbound::Stage;
use super::outcome::PublishResult;
use super::refused::{RefusedMessages, excerpt};
use super::{Connection, properties};
use crate::packet::{Ack, Packet, ProtocolVersion, Publish, QoS, UserProperties};
use crate::reason::ReasonCode;

/// The topic to which clients publish transactions.
const TRANSACTION_TOPIC: &str = "$db/txn";
/// The topic to which they publish requests for earlier values.
pub const HISTORY_TOPIC: &str = "$db/history";

/// Whether an event of `topic` is a request to the node.
#[must_use]
pub fn is_request(topic: &TopicName) -> bool {
    topic.as_bytes() == TRANSACTION_TOPIC || topic.as_bytes() == HISTORY_TOPIC
}

/// The response to a PUBLISH that is not executed.
enum Refusal {
    /// Close the connection, as the standard requires.
    Close(ReasonCode, &'static str),
    /// Send PUBACK or PUBREC with this code and reason string, in order; for QoS 0 only count it.
    Answer(ReasonCode, String),
}

impl From<ControlError> for Refusal {
    fn from(error: ControlError) -> Self {
        Self::Answer(ReasonCode::ImplementationSpecificError, error.to_string())
    }
}

impl Connection {
    pub(super) fn on_publish(&mut self, publish: &Publish, out: &mut Vec<Effect>) {
        self.counters.publishes_received += 1;
        let operation = match self.operation(publish) {
            Ok(operation) => Ok(operation),
            Err(Refusal::Answer(reason, detail)) => Err((reason, detail)),
            Err(Refusal::Close(reason, detail)) => return self.disconnect(reason, detail, out),
        };
        let answer = match (publish.qos, publish.packet_id) {
            (QoS::AtLeastOnce, Some(packet_id)) => Answer::PubAck(packet_id),
            (QoS::ExactlyOnce, Some(packet_id)) => match self.inbound.stage(packet_id) {
                None => Answer::PubRec(packet_id),
                Some(stage) => return self.on_repeated_publish(packet_id, stage, out),
            },
            _ => Answer::None,
        };
        match operation {
            Ok(Operation::Event(event)) if answer == Answer::None && !is_request(&event.topic) => {
                out.push(Effect::PublishEvent(event));
            }
            Ok(operation) => {
                if let Answer::PubRec(packet_id) = answer {
                    self.inbound.insert(packet_id, Stage::Deciding);
                }
                self.propose(answer, operation, out);
            }
            Err((reason, detail)) => {
                let by_alias = publish
                    .topic_alias
                    .and_then(|alias| self.inbound_aliases.get(alias)?.as_ref().ok());
                let topic = by_alias.map_or(&publish.topic, TopicName::as_bytes);
                RefusedMessages::add(&mut self.refused_messages, topic, &detail);
                let detail = match self.client.version {
                    ProtocolVersion::V5 => detail,
                    ProtocolVersion::V3 => format!("{}: {detail}", excerpt(topic)),
                };
                let Some(packet_id) = answer.packet_id() else {
                    self.counters.qos0_refused += 1;
                    return;
                };
                self.counters.publishes_refused += 1;
                if let Answer::PubRec(packet_id) = answer {
                    self.inbound.insert(packet_id, self.stage_of_refusal());
                }
                let ack = self.refusal(packet_id, reason, detail);
                self.acks.decided(answer, ack);
                self.send_acks(out);
            }
        }
    }

    /// Handles a QoS 2 PUBLISH whose packet identifier is in use: it is not a new message [MQTT-4.3.3-10].
    fn on_repeated_publish(&mut self, packet_id: u16, stage: Stage, out: &mut Vec<Effect>) {
        self.counters.publishes_repeated += 1;
        match stage {
            Stage::Deciding => {} // PUBREC is to come.
            Stage::Received { .. } => {
                let ack = self.success(packet_id, None, None);
                self.acks.decided(Answer::PubRec(packet_id), ack);
                self.send_acks(out);
            }
            Stage::Releasing => {
                // [MQTT-4.3.3-6]
                let detail = "PUBLISH reuses a packet identifier between its PUBREL and PUBCOMP";
                self.disconnect(ReasonCode::ProtocolError, detail, out);
            }
        }
    }

    /// Requests replication of an operation from the driver; the acknowledgement is sent in order.
    pub(super) fn propose(&mut self, answer: Answer, operation: Operation, out: &mut Vec<Effect>) {
        let token = self.acks.wait(answer, operation.written_bytes());
        self.last_write = token;
        let packet_id = match answer {
            Answer::PubRec(packet_id) if self.session.replicated => Some(packet_id),
            _ => None,
        };
        let fence = self.session.fence;
        let sender = Sender { fence, packet_id };
        out.push(match operation {
            Operation::Event(request) if is_request(&request.topic) => {
                self.awaits_outcomes = true;
                let request = Box::new(request);
                Effect::Transact { token, sender, request }
            }
            operation => {
                let command = Command {
                    sender: Some(sender),
                    operation,
                    key: None,
                };
                Effect::Propose { token, command }
            }
        });
    }

    /// The response to [`Effect::Propose`]: sends PUBACK, PUBREC or PUBCOMP in order, or closes the connection if the
    /// outcome is unknown. No effect if the token is not pending.
    pub fn on_outcome(&mut self, token: Token, result: ProposeResult, out: &mut Vec<Effect>) {
        if !self.is_connected() {
            return;
        }
        let Some(answer) = self.acks.waiting(token) else {
            return;
        };
        let ack = match (PublishResult::from(result), answer) {
            (PublishResult::Fenced, _) => {
                // Another connection has taken over the session [MQTT-3.1.4-3].
                return self.disconnect(ReasonCode::SessionTakenOver, "", out);
            }
            // Sends no acknowledgement, neither for this operation nor for those that wait behind it.
            (PublishResult::Unavailable(detail), Answer::PubAck(_) | Answer::PubRec(_) | Answer::PubComp(_)) => {
                return self.disconnect(ReasonCode::ServerBusy, &detail, out);
            }
            // 3.1.1 has no negative acknowledgement. Without any, the client keeps the message and sends it again.
            (
                PublishResult::Refused(reason @ ReasonCode::QuotaExceeded, detail),
                Answer::PubAck(_) | Answer::PubRec(_),
            ) if self.client.version == ProtocolVersion::V3 => {
                self.counters.publishes_refused += 1;
                return self.disconnect(reason, &detail, out);
            }
            (PublishResult::Refused(..) | PublishResult::Unavailable(_), Answer::None) => {
                self.counters.qos0_failed += 1;
                Ack::default()
            }
            (PublishResult::Done { superseded, .. }, Answer::None) => {
                self.counters.publishes_superseded += u64::from(superseded.is_some());
                Ack::default()
            }
            (PublishResult::Done { revision, superseded }, Answer::PubAck(packet_id) | Answer::PubRec(packet_id)) => {
                self.counters.publishes_superseded += u64::from(superseded.is_some());
                if let Answer::PubRec(packet_id) = answer {
                    let replicated = self.session.replicated;
                    self.inbound.advance(packet_id, Stage::Received { replicated });
                }
                self.success(packet_id, revision, superseded)
            }
            (PublishResult::Refused(reason, detail), Answer::PubAck(packet_id) | Answer::PubRec(packet_id)) => {
                self.counters.publishes_refused += 1;
                if let Answer::PubRec(packet_id) = answer {
                    self.inbound.advance(packet_id, self.stage_of_refusal());
                }
                self.refusal(packet_id, reason, detail)
            }
            (PublishResult::Done { .. } | PublishResult::Refused(..), Answer::PubComp(packet_id)) => {
                self.inbound.remove(packet_id);
                self.success(packet_id, None, None)
            }
        };
        self.acks.decide(token, ack);
        self.send_acks(out);
        self.awaits_outcomes = self.awaits_outcomes && self.has_pending_writes();
    }

    /// The stage of a refused QoS 2 message. For 5.0 the PUBREC with a failure code ends the exchange. 3.1.1 has no
    /// failure codes, so the client continues with PUBREL.
    fn stage_of_refusal(&self) -> Stage {
        match self.client.version {
            ProtocolVersion::V5 => Stage::Deciding,
            ProtocolVersion::V3 => Stage::Received { replicated: false },
        }
    }

    pub(super) fn send_acks(&mut self, out: &mut Vec<Effect>) {
        while let Some(mut packet) = self.acks.pop() {
            if let (ProtocolVersion::V3, Packet::PubAck(ack) | Packet::PubRec(ack)) = (self.client.version, &mut packet)
            {
                out.extend(ack.reason_string.take().map(Effect::Unreported));
            }
            if let Packet::PubRec(ack) = &packet
                && ack.reason.is_failure()
            {
                self.inbound.remove(ack.packet_id); // [MQTT-4.3.3-9]
            }
            self.send(packet, out);
        }
    }

    /// Checks a PUBLISH in the order that the standard implies, and returns the operation to execute.
    fn operation(&mut self, publish: &Publish) -> Result<Operation, Refusal> {
        if self.exceeds_receive_maximum(publish) {
            // [MQTT-3.3.4-7]
            return Err(Refusal::Close(
                ReasonCode::ReceiveMaximumExceeded,
                "more unacknowledged messages than receive maximum",
            ));
        }
        if !publish.subscription_ids.is_empty() {
            // [MQTT-3.3.4-6]
            return Err(Refusal::Close(
                ReasonCode::ProtocolError,
                "clients must not send a subscription identifier in PUBLISH",
            ));
        }
        let topic = self.topic(publish)?;
        if let Err(reserved) = check_writable(&topic, &self.settings.ordinary_roots)
            && (publish.retain || !is_request(&topic) && !is_reply(topic.as_str()))
        {
            return Err(Refusal::Answer(ReasonCode::NotAuthorized, reserved.to_string()));
        }
        if publish
            .metadata
            .response_topic()
            .is_some_and(|topic| topic.contains(['+', '#']))
        {
            // [MQTT-3.3.2-14]
            return Err(Refusal::Close(
                ReasonCode::ProtocolError,
                "wildcard in the response topic",
            ));
        }
        if publish.metadata.payload_format() == Some(1) && std::str::from_utf8(&publish.payload).is_err() {
            // §3.3.2.3.2
            let detail = "payload format indicator 1, but the payload is not UTF-8".to_owned();
            return Err(Refusal::Answer(ReasonCode::PayloadFormatInvalid, detail));
        }
        let publisher = self.client.publisher.clone();
        if publish.retain {
            let properties = control::of_write(&publish.metadata, self.settings.control_names, &self.cluster_clock)?;
            Ok(write(topic, publish, publisher, properties))
        } else {
            control::check_names(&publish.metadata, PropertyCarrier::Event)?;
            Ok(event(topic, publish, publisher))
        }
    }

    /// Whether a 5.0 client exceeds its Receive Maximum with this message. A repeated message does not count again.
    fn exceeds_receive_maximum(&self, publish: &Publish) -> bool {
        let is_repeated = publish.qos == QoS::ExactlyOnce
            && publish
                .packet_id
                .is_some_and(|packet_id| self.inbound.stage(packet_id).is_some());
        self.client.version == ProtocolVersion::V5
            && publish.qos != QoS::AtMostOnce
            && !is_repeated
            && self.acks.pubacks() + self.inbound.count() >= self.receive_maximum()
    }

    /// The topic from its name or alias, in a buffer of exact size.
    fn topic(&mut self, publish: &Publish) -> Result<TopicName, Refusal> {
        let Some(alias) = publish.topic_alias else {
            return own_topic(publish).map_err(|error| refused_topic(&error));
        };
        if alias == 0 || alias > self.settings.topic_alias_maximum {
            // [MQTT-3.3.2-8], [MQTT-3.3.2-9]
            return Err(Refusal::Close(
                ReasonCode::TopicAliasInvalid,
                "topic alias is 0 or above topic alias maximum",
            ));
        }
        if publish.topic.is_empty() {
            return match self.inbound_aliases.get(alias) {
                Some(topic) => topic.clone().map_err(|error| refused_topic(&error)),
                None => Err(Refusal::Close(
                    ReasonCode::ProtocolError,
                    "unknown topic alias: send it together with a topic name first",
                )),
            };
        }
        let topic = own_topic(publish);
        self.inbound_aliases.set(alias, topic.clone());
        topic.map_err(|error| refused_topic(&error))
    }

    /// Code 0x00, with annotations if the client requested them.
    fn success(&self, packet_id: u16, revision: Option<u64>, superseded: Option<u64>) -> Ack {
        let mut user_properties = UserProperties::new();
        if self.client.annotate && self.may_explain() {
            let annotations = [(properties::REVISION, revision), (properties::SUPERSEDED, superseded)];
            user_properties.extend(
                annotations
                    .into_iter()
                    .filter_map(|(name, value)| Some(annotation(name, &value?))),
            );
        }
        Ack {
            packet_id,
            user_properties,
            ..Ack::default()
        }
    }

    /// An acknowledgement with a reason code and text. For 3.1.1, the text is that of [`Effect::Unreported`].
    fn refusal(&self, packet_id: u16, reason: ReasonCode, detail: String) -> Ack {
        let reason_string = (self.may_explain() || self.client.version == ProtocolVersion::V3).then_some(detail);
        Ack {
            packet_id,
            reason: self.for_version_5(reason),
            reason_string,
            ..Ack::default()
        }
    }
}

/// A user property that contains a revision.
pub(super) fn annotation(name: &'static str, value: &impl ToString) -> (Bytes, Bytes) {
    (Bytes::from_static(name.as_bytes()), Bytes::from(value.to_string()))
}

/// The operation of a retained PUBLISH [MQTT-3.3.1-5], [MQTT-3.3.1-6].
fn write(topic: TopicName, publish: &Publish, publisher: Bytes, properties: WriteProperties) -> Operation {
    let WriteProperties {
        timestamp_us,
        condition,
        never_expires,
        metadata,
    } = properties;
    let qos = publish.qos as u8;
    if publish.payload.is_empty() {
        Operation::Delete(Delete {
            topic,
            publisher,
            timestamp_us,
            condition,
            metadata,
            qos,
            is_publish: true,
        })
    } else {
        let payload = own_payload(publish);
        let expiry_s = publish.message_expiry_s;
        Operation::Put(Put {
            topic,
            payload,
            metadata,
            publisher,
            timestamp_us,
            expiry_s,
            never_expires: never_expires && expiry_s.is_none(),
            condition,
            qos,
        })
    }
}

/// The event of a PUBLISH without retain: `timestamp` and `if-…` belong to its publisher [MQTT-3.3.1-8].
fn event(topic: TopicName, publish: &Publish, publisher: Bytes) -> Operation {
    Operation::Event(Event {
        topic,
        payload: own_payload(publish),
        metadata: publish.metadata.detach(),
        publisher,
        qos: publish.qos as u8,
        expiry_s: publish.message_expiry_s,
    })
}

/// Clients may write ordinary topics, and the one in which a bridge publishes its
/// connection state (`notifications` in mosquitto.conf, on by default, also as a will).
pub(super) fn check_writable(topic: &TopicName, roots: &OrdinaryRoots) -> Result<(), Reserved> {
    let bridge = topic.as_bytes().strip_prefix(b"$SYS/broker/connection/");
    let is_bridge_state = bridge
        .and_then(|rest| rest.strip_suffix(b"/state"))
        .is_some_and(|client_id| !client_id.is_empty());
    match topic.is_reserved() && !is_bridge_state {
        true => roots.check(topic.as_str()),
        false => Ok(()),
    }
}

/// The payload, in a buffer that holds little else.
fn own_payload(publish: &Publish) -> Bytes {
    /// A smaller payload would keep the other packets of a whole read in memory.
    const UNCOPIED_BYTES_MIN: usize = 16 * 1024;
    match publish.payload.len() {
        UNCOPIED_BYTES_MIN.. => publish.payload.clone(),
        _ => Bytes::copy_from_slice(&publish.payload),
    }
}

/// Parses the topic name into its own buffer.
fn own_topic(publish: &Publish) -> Result<TopicName, TopicNameError> {
    TopicName::from_utf8(Bytes::copy_from_slice(&publish.topic))
}

fn refused_topic(error: &TopicNameError) -> Refusal {
    match error {
        // [MQTT-3.3.2-2]
        TopicNameError::Wildcard => {
            Refusal::Close(ReasonCode::TopicNameInvalid, "wildcard in the topic name of a PUBLISH")
        }
        // [MQTT-4.7.3-1], [MQTT-4.7.3-2], [MQTT-1.5.4-1]: the codec already refuses these.
        TopicNameError::Empty => Refusal::Close(ReasonCode::ProtocolError, "empty topic name"),
        TopicNameError::Null | TopicNameError::Utf8 => Refusal::Close(
            ReasonCode::MalformedPacket,
            "topic name contains U+0000 or is not UTF-8",
        ),
        TopicNameError::TooLong { .. } | TopicNameError::TooManyLevels { .. } | TopicNameError::ControlCharacter => {
            Refusal::Answer(ReasonCode::TopicNameInvalid, error.to_string())
        }
    }
}
