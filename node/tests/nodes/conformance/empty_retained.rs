//! Empty retained messages for topics without a value: `mosquitto_pub -t a/b -r -n` where nothing is stored.
//!
//! They are delivered like any message, and nothing is stored. Each test runs on three nodes, after the cluster has
//! reached the feature level.

use banyan_core::topic::TopicName;
use banyan_mqtt::packet::{ProtocolVersion, QoS, Will};
use banyan_testing::client::{Client, ConnectOptions, message, user_properties};
use banyan_testing::packets::{VERSIONS, event, payload_of, topic_of};
use bytes::Bytes;

use super::{at, kept, send, take};
use crate::in_process::Node;

const EACH_QOS: [QoS; 3] = [QoS::AtMostOnce, QoS::AtLeastOnce, QoS::ExactlyOnce];

/// Asserts that the next message is the empty one, at `qos`.
#[track_caller]
fn expect_empty(client: &mut Client, topic: &str, qos: QoS, retain: bool) {
    let publish = take(client);
    let found = (
        topic_of(&publish),
        payload_of(&publish),
        publish.qos,
        publish.retain,
        publish.dup,
    );
    assert_eq!(found, (topic.to_owned(), String::new(), qos, retain, false));
}

/// Asserts that nothing is stored: HTTP returns no value, and a new subscription receives nothing before the next
/// message.
#[track_caller]
fn assert_nothing_stored(nodes: &[Node; 3], topic: &str) {
    for node in nodes {
        assert_eq!(node.topic_status(topic), 404);
    }
    let parsed = TopicName::parse(topic).expect("a topic");
    let tombstone = nodes[0].service().reader().local().tombstone(&parsed);
    assert_eq!(tombstone, Ok(None), "{topic}");
    let mut late = nodes[1].client("late");
    late.follow(topic);
    late.put(event(topic, "fence"));
    late.expect(topic, "fence");
}

/// Connected subscribers on every node, in both versions, at each QoS.
/// Shows 3.1.1 [MQTT-3.3.1-10], [MQTT-3.3.1-11].
#[test]
fn connected_subscribers_receive_empty_retained_message() {
    let nodes = Node::three();
    for version in VERSIONS {
        let mut subscribers = nodes.each_ref().map(|node| {
            let mut client = node.client_of(version, &format!("subscriber-{}", node.service().node_id()));
            client.subscribed(&at("a/#", QoS::ExactlyOnce));
            client
        });
        // With Retain As Published, RETAIN stays as published [MQTT-3.3.1-13].
        let mut as_published = nodes[0].client("as-published");
        as_published.subscribed(&at("a/#", QoS::ExactlyOnce).each_filter(|filter| filter.retain_as_published = true));
        let mut publisher = nodes[1].client_of(version, "publisher");
        for qos in EACH_QOS {
            let topic = format!("a/{version:?}/{qos:?}");
            let mut publish = message(&topic, "", qos, true);
            if version == ProtocolVersion::V5 {
                publish.metadata = user_properties(&[("why", "sold")]);
            }
            send(&mut publisher, publish);
            for subscriber in &mut subscribers {
                expect_empty(subscriber, &topic, qos, false);
            }
            expect_empty(&mut as_published, &topic, qos, true);
            assert_nothing_stored(&nodes, &topic);
            for client in subscribers.iter_mut().chain([&mut as_published]) {
                assert_eq!(payload_of(&take(client)), "fence", "delivered more than once");
            }
        }
    }
}

/// An offline session receives those above QoS 0 when it resumes on another node.
#[test]
fn offline_sessions_receive_empty_retained_message() {
    let nodes = Node::three();
    for version in VERSIONS {
        let session = kept(ConnectOptions::new(version, &format!("away-{version:?}")));
        let mut away = nodes[0].connect(&session);
        let filter = format!("b/{version:?}/+");
        away.subscribed(&at(&filter, QoS::ExactlyOnce));
        away.disconnect();
        let mut publisher = nodes[1].client("publisher");
        let topic = |qos| format!("b/{version:?}/{qos:?}");
        for qos in EACH_QOS {
            send(&mut publisher, message(&topic(qos), "", qos, true));
        }
        let mut back = nodes[2].connect(&session);
        assert!(back.connack().session_present);
        for qos in [QoS::AtLeastOnce, QoS::ExactlyOnce] {
            expect_empty(&mut back, &topic(qos), qos, false);
        }
    }
}

/// One member of a shared subscription receives it.
#[test]
fn one_shared_subscriber_receives_empty_retained_message() {
    let nodes = Node::three();
    let mut members = [0, 2].map(|node| {
        let mut member = nodes[node].client(&format!("member-{node}"));
        member.subscribed(&at("$share/g/c/+", QoS::ExactlyOnce));
        member
    });
    let mut publisher = nodes[1].client("publisher");
    for qos in EACH_QOS {
        for _ in &members {
            send(&mut publisher, message("c/x", "", qos, true));
        }
        // Round robin, so each of them receives one.
        for member in &mut members {
            expect_empty(member, "c/x", qos, false);
        }
    }
}

/// A retained will with an empty payload is such a message.
#[test]
fn will_with_empty_payload_is_delivered() {
    let nodes = Node::three();
    let mut subscriber = nodes[0].client("subscriber");
    subscriber.subscribed(&at("d/#", QoS::ExactlyOnce));
    for qos in EACH_QOS {
        let topic = format!("d/{qos:?}");
        let mut dying = ConnectOptions::v5("dying");
        dying.connect.will = Some(Will {
            topic: Bytes::copy_from_slice(topic.as_bytes()),
            payload: Bytes::new(),
            qos,
            retain: true,
            delay_s: 0,
            message_expiry_s: None,
            metadata: user_properties(&[]),
        });
        drop(nodes[1].connect(&dying));
        expect_empty(&mut subscriber, &topic, qos, false);
        assert_eq!(nodes[2].topic_status(&topic), 404);
    }
}
