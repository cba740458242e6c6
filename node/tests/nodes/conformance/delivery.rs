//! Messages to the client: QoS, RETAIN, windows, expiry, and retransmission.

use banyan_mqtt::packet::{Packet, ProtocolVersion, Publish, QoS};
use banyan_testing::client::{ANSWER_TIMEOUT, ConnectOptions, message};
use banyan_testing::packets::{VERSIONS, event, filters, payload_of, puback, state, subscribe_packet};
use banyan_testing::wait;

use super::{ack, at, kept, next_unacknowledged, receive, send, take};
use crate::in_process::Node;

const EACH_QOS: [QoS; 3] = [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce];

/// A message is delivered with the lower QoS of publish and subscription, live and retained; with several matching
/// subscriptions the highest applies.
/// Shows [MQTT-3.8.4-8]; 3.1.1 [MQTT-3.3.1-5], [MQTT-3.3.5-1], [MQTT-3.8.4-6].
#[test]
fn delivery_uses_lower_of_publish_and_granted_qos() {
    let node = Node::start();
    for version in VERSIONS {
        let mut publisher = node.client_of(version, "publisher");
        let mut client = node.client_of(version, "c");
        for published in EACH_QOS {
            send(&mut publisher, message("kept", "x", published, true));
            publisher.put(event("fence", "")); // QoS 0 has no answer to wait for
            for granted in EACH_QOS {
                let lesser = published.min(granted);
                client.subscribed(&at("kept", granted));
                assert_eq!(take(&mut client).qos, lesser, "retained: {published:?}, {granted:?}");
                client.unsubscribe(&["kept"]);
                client.subscribed(&at("live", granted));
                send(&mut publisher, message("live", "x", published, false));
                assert_eq!(take(&mut client).qos, lesser, "live: {published:?}, {granted:?}");
                client.unsubscribe(&["live"]);
            }
        }
        let mut overlapping = filters(&["o/#", "o/+", "o/t"]);
        for (filter, qos) in overlapping.subscribe.filters.iter_mut().zip(EACH_QOS) {
            filter.qos = qos;
        }
        client.subscribed(&overlapping);
        send(&mut publisher, message("o/t", "once", QoS::ExactlyOnce, false));
        send(&mut publisher, message("o/t", "twice", QoS::AtLeastOnce, false));
        let got = [take(&mut client), take(&mut client)].map(|publish| (publish.qos, payload_of(&publish)));
        let expected = [(QoS::ExactlyOnce, "once"), (QoS::AtLeastOnce, "twice")];
        assert_eq!(got, expected.map(|(qos, payload)| (qos, payload.to_owned())));
    }
}

/// RETAIN is 1 for messages stored before the subscription, 0 for later ones; a non-retained message does not change
/// the stored one.
/// Shows 3.1.1 [MQTT-3.3.1-7], [MQTT-3.3.1-8], [MQTT-3.3.1-9], [MQTT-3.3.1-10], [MQTT-3.3.1-11], [MQTT-3.3.1-12],
/// [MQTT-3.8.4-3].
#[test]
fn retain_flag_for_mqtt_3_1_1_clients() {
    let node = Node::start();
    let mut publisher = node.client_of(ProtocolVersion::V3, "publisher");
    let mut client = node.client_of(ProtocolVersion::V3, "c");
    client.follow("t");
    let retain = |publish: Publish, payload: &str| {
        assert_eq!(payload_of(&publish), payload);
        publish.retain
    };
    publisher.put(state("t", "1"));
    assert!(!retain(take(&mut client), "1"));
    publisher.put(event("t", "event"));
    assert!(!retain(take(&mut client), "event"));
    for _ in 0..2 {
        client.follow("t"); // again: what is kept comes again
        assert!(retain(take(&mut client), "1"));
    }
    send(&mut publisher, message("t", "2", QoS::AtMostOnce, true));
    assert!(!retain(take(&mut client), "2"));
    client.follow("t");
    assert!(retain(take(&mut client), "2"));
    publisher.put(event("t", ""));
    assert!(!retain(take(&mut client), ""));
    assert_eq!(
        node.topic_status("t"),
        200,
        "an empty non-retained message deletes nothing"
    );
    publisher.put(state("t", ""));
    assert!(!retain(take(&mut client), ""));
    assert_eq!(node.topic_status("t"), 404);
    client.follow("t");
    publisher.put(event("t", "fence"));
    assert!(!retain(take(&mut client), "fence"));
}

/// With Receive Maximum messages in flight the client receives no further message above QoS 0, but all other packets.
/// Shows [MQTT-3.3.4-10], [MQTT-4.9.0-3].
#[test]
fn full_receive_window_blocks_only_publishes() {
    let node = Node::start();
    let mut client = node.connect(&ConnectOptions::v5("c").receive_maximum(1));
    client.follow("t");
    let mut publisher = node.client("publisher");
    publisher.put(event("t", "1"));
    publisher.put(event("t", "2"));
    let first = next_unacknowledged(&mut client);
    client.send(&Packet::PingReq).expect("sent");
    assert_eq!(receive(&mut client), Packet::PingResp);
    client
        .send(&subscribe_packet(&at("other", QoS::AtMostOnce), 7))
        .expect("sent");
    assert!(matches!(receive(&mut client), Packet::SubAck(suback) if suback.packet_id == 7));
    for (packet_id, qos) in [(8, QoS::AtLeastOnce), (9, QoS::ExactlyOnce)] {
        let mut publish = message("x", "", qos, false);
        publish.packet_id = Some(packet_id);
        client.send(&Packet::Publish(Box::new(publish))).expect("sent");
    }
    assert_eq!(receive(&mut client), Packet::PubAck(ack(8)));
    assert_eq!(receive(&mut client), Packet::PubRec(ack(9)));
    client.send(&Packet::PubRel(ack(9))).expect("sent");
    assert_eq!(receive(&mut client), Packet::PubComp(ack(9)));
    client.send(&puback(&first)).expect("sent");
    assert_eq!(payload_of(&take(&mut client)), "2");
}

/// The Session Expiry Interval starts when the connection ends, however long the connection lasted.
/// Shows [MQTT-4.1.0-1].
#[test]
fn session_does_not_expire_while_connected() {
    let (node, clock) = Node::with_clock();
    let mut session = kept(ConnectOptions::v5("s"));
    session.connect.session_expiry_s = Some(1);
    let mut client = node.connect(&session);
    client.follow("t");
    let mut absent = kept(ConnectOptions::v5("absent"));
    absent.connect.session_expiry_s = Some(1);
    clock.advance(&node, 60);
    node.connect(&absent).disconnect();
    wait::until("expiry of the absent session", ANSWER_TIMEOUT, || {
        (node.get("/v1/sessions/absent").0 == 404).then_some(())
    });
    client.put(event("t", "here"));
    client.expect("t", "here");
    // A takeover, so that none of the interval elapses.
    assert!(node.connect(&session).connack().session_present);
}

/// A message that expires after it was sent is resent until it is acknowledged.
/// Shows [MQTT-4.3.3-7].
#[test]
fn message_in_flight_does_not_expire() {
    const EXPIRY_S: u32 = 100;
    let (node, clock) = Node::with_clock();
    let sent = [QoS::AtLeastOnce, QoS::ExactlyOnce].map(|qos| {
        let name = format!("{qos:?}");
        let session = kept(ConnectOptions::v5(&name));
        let mut client = node.connect(&session);
        client.subscribed(&at(&name, qos));
        let mut publish = message(&name, "x", qos, false);
        publish.message_expiry_s = Some(EXPIRY_S);
        send(&mut node.client("publisher"), publish);
        (session, next_unacknowledged(&mut client), qos)
    });
    clock.advance(&node, EXPIRY_S + 1);
    for (session, sent, qos) in sent {
        let mut client = node.connect(&session);
        let again = take(&mut client);
        assert_eq!((again.packet_id, again.dup, again.qos), (sent.packet_id, true, qos));
    }
}

/// QoS 2 to 3.1.1: after PUBREC only PUBREL is resent, never the PUBLISH.
/// Shows 3.1.1 [MQTT-4.3.3-1].
#[test]
fn qos_2_delivery_to_mqtt_3_1_1_clients() {
    let node = Node::start();
    let session = kept(ConnectOptions::v3("s"));
    let mut client = node.connect(&session);
    client.subscribed(&at("t", QoS::ExactlyOnce));
    send(
        &mut node.client("publisher"),
        message("t", "x", QoS::ExactlyOnce, false),
    );
    let sent = next_unacknowledged(&mut client);
    let packet_id = sent.packet_id.expect("an identifier");
    assert!(!sent.dup);
    client.send(&Packet::PubRec(ack(packet_id))).expect("sent");
    assert_eq!(receive(&mut client), Packet::PubRel(ack(packet_id)));
    drop(client);
    let mut client = node.connect(&session);
    assert_eq!(receive(&mut client), Packet::PubRel(ack(packet_id)));
    client.send(&Packet::PubComp(ack(packet_id))).expect("sent");
    client.put(event("t", "next"));
    assert_eq!(payload_of(&take(&mut client)), "next");
}
