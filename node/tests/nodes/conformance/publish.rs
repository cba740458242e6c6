//! PUBLISH from the client: acknowledgements, identifiers, aliases, and complete QoS 2 exchanges.

use std::time::Duration;

use banyan_mqtt::packet::{Packet, Publish, QoS};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{Client, ConnectOptions, message};
use banyan_testing::packets::{VERSIONS, event};
use bytes::Bytes;

use super::{ack, at, kept, next_unacknowledged, receive, take};
use crate::in_process::Node;

/// `publish` with a packet identifier.
fn numbered(mut publish: Publish, packet_id: u16) -> Packet {
    publish.packet_id = Some(packet_id);
    Packet::Publish(Box::new(publish))
}

/// Sends a packet and returns the next one received.
#[track_caller]
fn ask(client: &mut Client, packet: &Packet) -> Packet {
    client.send(packet).expect("sent");
    receive(client)
}

/// QoS 0 has no acknowledgement, QoS 1 PUBACK, QoS 2 PUBREC and then PUBCOMP, each with the identifier that was sent.
/// Shows [MQTT-2.2.1-5], [MQTT-3.3.4-1]; 3.1.1 [MQTT-2.3.1-6], [MQTT-3.3.4-1].
#[test]
fn each_qos_gets_its_acknowledgement() {
    let node = Node::start();
    for version in VERSIONS {
        let mut client = node.client_of(version, "c");
        let publish = |qos| message("t", "x", qos, false);
        client.queue(&Packet::Publish(Box::new(publish(QoS::AtMostOnce))));
        assert_eq!(ask(&mut client, &Packet::PingReq), Packet::PingResp);
        let answer = ask(&mut client, &numbered(publish(QoS::AtLeastOnce), 65_535));
        assert_eq!(answer, Packet::PubAck(ack(65_535)));
        let answer = ask(&mut client, &numbered(publish(QoS::ExactlyOnce), 65_534));
        assert_eq!(answer, Packet::PubRec(ack(65_534)));
        assert_eq!(
            ask(&mut client, &Packet::PubRel(ack(65_534))),
            Packet::PubComp(ack(65_534))
        );
    }
}

/// DUP applies to one connection and is not forwarded.
/// Shows [MQTT-3.3.1-3]; 3.1.1 [MQTT-3.3.1-3].
#[test]
fn dup_is_not_forwarded() {
    let node = Node::start();
    let mut client = node.client("publisher");
    for version in VERSIONS {
        let mut subscriber = node.client_of(version, "subscriber");
        subscriber.follow("t");
        let mut publish = event("t", "x");
        publish.dup = true;
        client.put(publish);
        assert!(!take(&mut subscriber).dup);
    }
}

/// A topic alias is not valid on the next connection, even of the same session.
/// Shows [MQTT-3.3.2-7].
#[test]
fn topic_aliases_do_not_survive_reconnect() {
    let node = Node::start();
    let session = kept(ConnectOptions::v5("s"));
    let mut publish = event("t", "x");
    publish.topic_alias = Some(1);
    node.connect(&session).put(publish.clone());
    publish.topic = Bytes::new();
    let mut client = node.connect(&session);
    assert!(client.connack().session_present);
    client.send(&numbered(publish, 1)).expect("sent");
    assert_eq!(client.end_reason(), ReasonCode::ProtocolError);
}

/// After PUBACK a PUBLISH with the same identifier is a new message, even with DUP.
/// Shows [MQTT-4.3.2-5]; 3.1.1 [MQTT-4.3.2-2].
#[test]
fn packet_id_is_reusable_after_acknowledgement() {
    let node = Node::start();
    let mut subscriber = node.client("subscriber");
    subscriber.follow("t");
    for version in VERSIONS {
        let mut client = node.client_of(version, "publisher");
        for (payload, dup) in [("1", false), ("2", true)] {
            let publish = Publish {
                dup,
                ..event("t", payload)
            };
            assert_eq!(ask(&mut client, &numbered(publish, 5)), Packet::PubAck(ack(5)));
            subscriber.expect("t", payload);
        }
    }
}

/// Until PUBREL the identifier belongs to one message; after PUBCOMP to the next.
/// Shows [MQTT-4.3.3-10], [MQTT-4.3.3-12]; 3.1.1 [MQTT-4.3.3-2].
#[test]
fn qos_2_publish_is_delivered_once() {
    let node = Node::start();
    for version in VERSIONS {
        let mut subscriber = node.client("subscriber");
        subscriber.subscribed(&at("t", QoS::ExactlyOnce));
        let mut client = node.client_of(version, "publisher");
        for payload in ["1", "2"] {
            let mut publish = message("t", payload, QoS::ExactlyOnce, false);
            assert_eq!(ask(&mut client, &numbered(publish.clone(), 7)), Packet::PubRec(ack(7)));
            publish.dup = true;
            assert_eq!(ask(&mut client, &numbered(publish, 7)), Packet::PubRec(ack(7)));
            assert_eq!(ask(&mut client, &Packet::PubRel(ack(7))), Packet::PubComp(ack(7)));
        }
        client.put(event("t", "3"));
        let got = [1, 2, 3].map(|_| take(&mut subscriber).payload);
        assert_eq!(got, ["1", "2", "3"]);
    }
}

/// The exchange is completed even if the message expires meanwhile.
/// Shows [MQTT-4.3.3-13].
#[test]
fn qos_2_exchange_completes_after_message_expiry() {
    let (node, clock) = Node::with_clock();
    let mut client = node.client("c");
    let mut publish = message("t", "x", QoS::ExactlyOnce, true);
    publish.message_expiry_s = Some(1);
    assert_eq!(ask(&mut client, &numbered(publish.clone(), 7)), Packet::PubRec(ack(7)));
    clock.advance(&node, 60);
    publish.dup = true;
    assert_eq!(ask(&mut client, &numbered(publish, 7)), Packet::PubRec(ack(7)));
    assert_eq!(ask(&mut client, &Packet::PubRel(ack(7))), Packet::PubComp(ack(7)));
    client.subscribed(&at("#", QoS::AtMostOnce));
    client.put(event("fence", ""));
    assert_eq!(
        next_unacknowledged(&mut client).topic,
        "fence",
        "it was written once and has expired"
    );
}

/// The smallest and the largest Message Expiry Interval are accepted: one expires at once, the other after more than a
/// century.
#[test]
fn any_message_expiry_interval_is_accepted() {
    let node = Node::start();
    let mut client = node.client("c");
    for (topic, expiry_s) in [("now", 0), ("never", u32::MAX)] {
        let mut publish = message(topic, "x", QoS::AtLeastOnce, true);
        publish.message_expiry_s = Some(expiry_s);
        client.put(publish);
    }
    client.subscribed(&at("never", QoS::AtLeastOnce));
    let never = take(&mut client);
    assert!(
        never.message_expiry_s.is_some_and(|left| left > u32::MAX - 60),
        "{never:?}"
    );
    banyan_testing::wait::until("the end of the other", banyan_testing::client::ANSWER_TIMEOUT, || {
        (node.topic_status("now") == 404).then_some(())
    });
}

/// With a rate limit the node reads from the client more slowly; no message is lost or refused.
#[test]
fn fast_publisher_is_throttled() {
    let node = Node::start_with(|settings| settings.publish_rate_max = 20);
    let mut client = node.client("c");
    client.follow("t");
    let started = std::time::Instant::now();
    for count in 1..=40 {
        client.queue(&numbered(event("t", ""), count));
    }
    client.flush().expect("sent");
    let mut acks = 0;
    while acks < 40 {
        match receive(&mut client) {
            Packet::PubAck(ack) => {
                acks += 1;
                assert_eq!((ack.packet_id, ack.reason), (acks, ReasonCode::Success));
            }
            Packet::Publish(_) => {}
            other => panic!("{other:?}"),
        }
    }
    assert!(
        started.elapsed() >= Duration::from_millis(950),
        "20 at once, 20 within a second"
    );
}
