//! QoS 2 messages to the client, and packet identifiers that are committed before the client receives them.

use ProtocolVersion::{V3, V5};
use QoS::{AtLeastOnce, AtMostOnce, ExactlyOnce};
use ReasonCode::{PacketIdentifierNotFound, Success};

use super::*;
use crate::connection::acknowledge::UNKNOWN_ACKS_MAX;

fn pubrel(packet_id: u16) -> Effect {
    send(Packet::PubRel(ack(packet_id, Success)))
}

fn acknowledged(packet_id: u16, kind: AckKind) -> Effect {
    Effect::Acknowledged { packet_id, kind }
}

fn done(packet_id: u16) -> Effect {
    acknowledged(packet_id, AckKind::Done)
}

impl Harness {
    fn pubrec(&mut self, packet_id: u16) -> Vec<Effect> {
        self.packet(Packet::PubRec(ack(packet_id, Success)))
    }

    fn pubcomp(&mut self, packet_id: u16) -> Vec<Effect> {
        self.packet(Packet::PubComp(ack(packet_id, Success)))
    }
}

/// Owns the data that an outgoing message borrows.
struct Message {
    topic: TopicName,
    payload: Bytes,
    metadata: Metadata,
}

impl Message {
    fn new() -> Self {
        Self {
            topic: topic("a"),
            payload: Bytes::from("payload"),
            metadata: Metadata::empty(),
        }
    }

    fn outgoing(&self, qos: QoS) -> OutgoingMessage<'_> {
        OutgoingMessage {
            topic: &self.topic,
            payload: &self.payload,
            metadata: &self.metadata,
            qos,
            retain: false,
            subscription_ids: &[],
            message_expiry_s: None,
            annotations: None,
            logged: None,
            user_properties: &[],
            templates: None,
        }
    }
}

fn sent(packet_id: u16) -> DeliverResult {
    DeliverResult::Sent {
        packet_id: Some(packet_id),
    }
}

/// [MQTT-4.3.3-1], [MQTT-4.3.3-2], [MQTT-4.3.3-4]: an unused packet identifier, DUP 0, PUBREL in response to PUBREC.
/// Shows [MQTT-2.2.1-5].
#[test]
fn the_whole_exchange() {
    for version in [V5, V3] {
        let mut harness = Harness::connected(version);
        let (result, publish) = harness.deliver(&Message::new().outgoing(ExactlyOnce));
        let publish = publish.unwrap();
        assert_eq!(result, sent(1));
        assert_eq!(
            (publish.qos, publish.packet_id, publish.dup),
            (ExactlyOnce, Some(1), false)
        );
        assert_eq!(harness.pubrec(1), [pubrel(1)]);
        assert_eq!(harness.connection.inflight_count(), 1); // [MQTT-4.3.3-5]
        assert_eq!(harness.pubcomp(1), [done(1)]);
        assert_eq!(harness.connection.inflight_count(), 0);
    }
}

/// PUBREC is committed before PUBREL is sent: after a failover the client never receives the PUBLISH again
/// [MQTT-4.3.3-6].
#[test]
fn a_replicated_session_commits_pubrec() {
    let mut harness = Harness::replicated(V5);
    let packet_id = harness.connection.reserve(ExactlyOnce).unwrap();
    let (result, publish) = harness.deliver_reserved(packet_id, &Message::new().outgoing(ExactlyOnce));
    assert_eq!((result, publish.unwrap().dup), (sent(packet_id), false));
    assert_eq!(harness.pubrec(packet_id), [acknowledged(packet_id, AckKind::Received)]);
    assert_eq!(harness.pubrec(packet_id), []); // PUBREL is to come.
    assert_eq!(harness.release(packet_id), [pubrel(packet_id)]);
    assert_eq!(harness.release(packet_id), []);
    assert_eq!(harness.pubrec(packet_id), [pubrel(packet_id)]);
    assert_eq!(harness.pubcomp(packet_id), [done(packet_id)]);
}

/// [MQTT-4.4.0-2], [MQTT-4.8.2-6]: PUBREC with a failure code ends the exchange; the message is not sent again, and no
/// PUBREL follows.
#[test]
fn pubrec_with_a_failure_ends_the_exchange() {
    for mut harness in [Harness::connected(V5), Harness::replicated(V5)] {
        harness.deliver(&Message::new().outgoing(ExactlyOnce));
        let refused = Packet::PubRec(ack(1, ReasonCode::QuotaExceeded));
        assert_eq!(
            harness.packet(refused),
            [Effect::Refused {
                packet_id: 1,
                reason: String::new()
            }]
        );
        assert_eq!(harness.connection.inflight_count(), 0);
        assert_eq!(harness.connection.counters().deliveries_refused, 1);
    }
}

/// [MQTT-3.3.4-9]: a message occupies its slot in the window from the reservation to PUBCOMP.
#[test]
fn the_window() {
    let narrow = Connect {
        receive_maximum: Some(2),
        ..connect(V5)
    };
    let mut harness = Harness::connected_with(ConnectionSettings::default(), narrow);
    assert_eq!(harness.connection.reserve(AtMostOnce), None);
    assert_eq!(harness.connection.reserve(AtLeastOnce), Some(1));
    let message = Message::new();
    assert_eq!(harness.deliver(&message.outgoing(ExactlyOnce)).0, sent(2));
    assert!(!harness.connection.can_deliver(AtLeastOnce));
    assert_eq!(harness.connection.reserve(AtLeastOnce), None);
    assert_eq!(harness.pubrec(2), [pubrel(2)]);
    assert_eq!(harness.connection.reserve(AtLeastOnce), None);
    assert_eq!(harness.pubcomp(2), [done(2)]);
    assert_eq!(harness.connection.reserve(AtLeastOnce), Some(3));
    harness.connection.cancel(1);
    assert_eq!(
        harness.deliver_reserved(1, &message.outgoing(AtLeastOnce)).0,
        DeliverResult::NotReserved
    );
    assert_eq!(harness.connection.reserve(ExactlyOnce), Some(4));
}

/// The QoS of the reservation applies, not that of the message; nothing is sent twice with one packet identifier.
#[test]
fn a_reservation_is_for_one_message() {
    let mut harness = Harness::replicated(V5);
    let packet_id = harness.connection.reserve(AtLeastOnce).unwrap();
    let message = Message::new();
    let (_, publish) = harness.deliver_reserved(packet_id, &message.outgoing(ExactlyOnce));
    assert_eq!(publish.unwrap().qos, AtLeastOnce);
    let again = harness.deliver_reserved(packet_id, &message.outgoing(AtLeastOnce));
    assert_eq!(again, (DeliverResult::NotReserved, None));
}

/// [MQTT-3.1.2-25]: a message that is too large counts as sent and releases its packet identifier.
#[test]
fn too_large_for_the_client() {
    let mut harness = Harness::replicated(V5);
    harness.connection.client.packet_bytes_max = 10;
    let packet_id = harness.connection.reserve(ExactlyOnce).unwrap();
    let result = harness.deliver_reserved(packet_id, &Message::new().outgoing(ExactlyOnce));
    assert_eq!(result, (DeliverResult::TooLarge, None));
    assert_eq!(harness.connection.inflight_count(), 0);
}

/// [MQTT-4.3.3-4]: a PUBREC with an unknown packet identifier is answered, and counted as an unknown acknowledgement.
#[test]
fn unknown_acknowledgements() {
    for (version, reason) in [(V5, PacketIdentifierNotFound), (V3, Success)] {
        let mut harness = Harness::connected(version);
        let answer = send(Packet::PubRel(ack(9, reason)));
        for _ in 0..UNKNOWN_ACKS_MAX / 2 {
            assert_eq!(harness.pubrec(9), std::slice::from_ref(&answer));
            assert_eq!(harness.pubcomp(9), []);
        }
        let effects = harness.pubcomp(9);
        assert_eq!(*effects.last().unwrap(), lost());
        assert_eq!(harness.connection.counters().unknown_acks, UNKNOWN_ACKS_MAX + 1);
    }
}

/// [MQTT-4.3.3-4]: only a PUBREC without a failure code is answered with PUBREL. One with a failure code ends the
/// exchange at any stage, and has no effect if the packet identifier is not in flight.
#[test]
fn no_pubrel_after_a_refusal() {
    let refused = |packet_id| Packet::PubRec(ack(packet_id, ReasonCode::UnspecifiedError));
    let mut harness = Harness::connected(V5);
    assert_eq!(harness.packet(refused(9)), []);
    assert_eq!(harness.connection.counters().unknown_acks, 1);
    for mut harness in [Harness::connected(V5), Harness::replicated(V5)] {
        harness.deliver(&Message::new().outgoing(ExactlyOnce));
        harness.pubrec(1);
        assert_eq!(
            harness.packet(refused(1)),
            [Effect::Refused {
                packet_id: 1,
                reason: String::new()
            }]
        );
        assert_eq!(harness.release(1), []);
        assert_eq!(harness.connection.inflight_count(), 0);
    }
}

/// §4.3: an acknowledgement of the wrong type for the QoS, or out of order, is a protocol error.
#[test]
fn steps_out_of_turn() {
    type Step = fn(Ack) -> Packet;
    let steps: [(QoS, Step); 3] = [
        (AtLeastOnce, Packet::PubRec),
        (ExactlyOnce, Packet::PubAck),
        (ExactlyOnce, Packet::PubComp),
    ];
    for (qos, step) in steps {
        let mut harness = Harness::connected(V5);
        harness.deliver(&Message::new().outgoing(qos));
        assert_disconnects(&harness.packet(step(ack(1, Success))), ReasonCode::ProtocolError);
    }
}

/// [MQTT-4.4.0-1], [MQTT-3.3.1-1], [MQTT-4.6.0-1], [MQTT-4.6.0-4]: messages are sent again with DUP and the same packet
/// identifiers; PUBRELs are sent immediately, in the order of their PUBRECs.
/// Shows [MQTT-4.3.3-5]; 3.1.1 [MQTT-4.4.0-1], [MQTT-4.6.0-1], [MQTT-4.6.0-4].
#[test]
fn resuming() {
    for version in [V5, ProtocolVersion::V3] {
        let in_flight = |packet_id, qos, received| InFlight {
            packet_id,
            qos,
            received,
        };
        let resumed = Resumed {
            in_flight: vec![
                in_flight(9, ExactlyOnce, true),
                in_flight(5, AtLeastOnce, false),
                in_flight(7, ExactlyOnce, true),
                in_flight(6, ExactlyOnce, false),
            ],
            ..Resumed::default()
        };
        let (mut harness, effects) = Harness::resumed(version, resumed);
        assert_eq!(effects, [pubrel(9), pubrel(7)]);
        let message = Message::new();
        for (packet_id, qos) in [(5, AtLeastOnce), (6, ExactlyOnce)] {
            let (result, publish) = harness.deliver_reserved(packet_id, &message.outgoing(AtLeastOnce));
            let publish = publish.unwrap();
            assert_eq!((result, publish.qos, publish.dup), (sent(packet_id), qos, true));
        }
        assert_eq!(
            harness.deliver_reserved(9, &message.outgoing(ExactlyOnce)),
            (DeliverResult::NotReserved, None)
        );
        // New messages do not reuse packet identifiers in flight.
        for packet_id in [1, 2, 3, 4, 8, 10] {
            assert_eq!(harness.connection.reserve(AtLeastOnce), Some(packet_id));
        }
        assert_eq!(harness.pubcomp(9), [done(9)]);
        assert_eq!(harness.pubrec(6), [acknowledged(6, AckKind::Received)]);
    }
}

/// The client may have received the first PUBLISH, so only a PUBREL frees the packet identifier of QoS 2 [MQTT-4.3.3-10].
#[test]
fn abandoning_messages_of_a_former_connection() {
    let in_flight = [(5, AtLeastOnce), (6, ExactlyOnce)].map(|(packet_id, qos)| InFlight {
        packet_id,
        qos,
        received: false,
    });
    let resumed = Resumed {
        in_flight: in_flight.to_vec(),
        ..Resumed::default()
    };
    let (mut harness, _) = Harness::resumed(V5, resumed);
    harness.connection.client.packet_bytes_max = 10;
    for (packet_id, qos, kind) in [(5, AtLeastOnce, AckKind::Done), (6, ExactlyOnce, AckKind::Received)] {
        let result = harness.deliver_reserved(packet_id, &Message::new().outgoing(qos));
        assert_eq!(result, (DeliverResult::TooLarge, None));
        assert_eq!(harness.connection.abandon(packet_id, qos), kind);
    }
    assert_eq!(harness.release(6), [pubrel(6)]);
    assert_eq!(harness.pubcomp(6), [done(6)]);
    assert_eq!(harness.connection.inflight_count(), 0);
}

/// A client may acknowledge a message of a former connection; the message is then not sent again [MQTT-4.3.3-6].
#[test]
fn acknowledged_before_redelivery() {
    let resumed = Resumed {
        in_flight: vec![InFlight {
            packet_id: 5,
            qos: AtLeastOnce,
            received: false,
        }],
        ..Resumed::default()
    };
    let (mut harness, _) = Harness::resumed(V3, resumed);
    assert_eq!(harness.packet(Packet::PubAck(ack(5, Success))), [done(5)]);
    let result = harness.deliver_reserved(5, &Message::new().outgoing(AtLeastOnce));
    assert_eq!(result, (DeliverResult::NotReserved, None));
}

/// Nothing is delivered before CONNACK or after the connection has ended.
#[test]
fn only_while_connected() {
    let mut harness = Harness::accepted(ConnectionSettings::default());
    assert_eq!(harness.connection.reserve(ExactlyOnce), None);
    let mut harness = Harness::replicated(V5);
    let packet_id = harness.connection.reserve(ExactlyOnce).unwrap();
    harness.packet(Packet::Disconnect(Disconnect::default()));
    let result = harness.deliver_reserved(packet_id, &Message::new().outgoing(ExactlyOnce));
    assert_eq!(result, (DeliverResult::NotConnected, None));
    assert_eq!(harness.connection.reserve(ExactlyOnce), None);
    assert_eq!(harness.release(packet_id), []);
}
