//! Inputs whose effect depends on the feature level, and a delete by filter: sent through every node of a cluster, to
//! subscribers on every node.
//!
//! Below level 3 each input behaves as in the previous version, whose nodes would stop if they received data that they
//! cannot read.

use std::net::SocketAddr;

use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_mqtt::packet::{Publish, QoS, Will};
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ConnectOptions, SubscribeOptions, message};
use bytes::Bytes;

/// Addresses of a node.
#[derive(Debug, Clone, Copy)]
pub struct Target {
    pub mqtt: SocketAddr,
    pub http: SocketAddr,
}

/// A received message: last level of the topic, payload, payload format.
type Received = (String, String, Option<u8>);

/// The last message of the inputs sent through a node.
const FENCE: &str = "fence";

fn payload_format_0() -> Metadata {
    let mut builder = MetadataBuilder::new();
    builder.payload_format(0);
    builder.build().expect("legal metadata")
}

fn received(publish: &Publish) -> Received {
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    let topic = text(&publish.topic);
    let name = topic.rsplit('/').next().unwrap_or_default().to_owned();
    (name, text(&publish.payload), publish.metadata.payload_format())
}

/// Publishes a retained will, and returns after it is published: a second connection of the client takes over the
/// first.
fn publish_will(node: Target, topic: String, payload: &'static str) {
    let mut dying = ConnectOptions::v5("dying");
    dying.connect.will = Some(Will {
        topic: Bytes::from(topic),
        payload: Bytes::from_static(payload.as_bytes()),
        qos: QoS::AtLeastOnce,
        retain: true,
        delay_s: 0,
        message_expiry_s: None,
        metadata: payload_format_0(),
    });
    let _first = Client::connect_soon(node.mqtt, &dying);
    Client::connect_soon(node.mqtt, &ConnectOptions::v5("dying")).disconnect();
}

fn send(node: Target, prefix: &str) {
    let mut client = Client::connect_soon(node.mqtt, &ConnectOptions::v5("inputs"));
    let publish = |name: &str, payload: &str, qos, retain| Publish {
        metadata: payload_format_0(),
        ..message(&format!("{prefix}/{name}"), payload, qos, retain)
    };
    let mut put = |publish| {
        let ack = client.publish(publish).expect("a PUBACK");
        assert!(!ack.reason.is_failure(), "{ack:?}");
    };
    // `mosquitto_pub -r -n` where nothing is stored.
    put(publish("empty", "", QoS::AtLeastOnce, true));
    put(publish("state", "x", QoS::AtLeastOnce, true));
    put(publish("event", "x", QoS::AtLeastOnce, false));
    publish_will(node, format!("{prefix}/empty-will"), "");
    publish_will(node, format!("{prefix}/will"), "x");
    // QoS 0 messages are sent between nodes outside the log. A node closes the peer connection when it cannot decode
    // one.
    let unlogged = message(&format!("unlogged/{prefix}"), "x", QoS::AtMostOnce, false);
    let unlogged = Publish {
        metadata: payload_format_0(),
        ..unlogged
    };
    client.publish_unacknowledged(unlogged).expect("a socket");
    let url = format!("http://{}/v1/topics?filter={prefix}/%23", node.http);
    let deleted = ureq::delete(url).call().expect("an answer").body_mut().read_to_string();
    let deleted = deleted.expect("a body");
    assert!(deleted.contains(r#""deleted":2"#), "{deleted}");
    let fence = message(&format!("{prefix}/{FENCE}"), "", QoS::AtLeastOnce, false);
    client.publish(fence).expect("a PUBACK");
}

/// Sends all inputs through each of `nodes`, and checks the messages that subscribers of each receive. `is_raised`: the
/// cluster has level 3.
pub fn check(nodes: &[Target], is_raised: bool) {
    let format = is_raised.then_some(0);
    let expected = |name: &str, payload: &str, format| (name.to_owned(), payload.to_owned(), format);
    let mut all = vec![
        expected("empty", "", format),
        expected("state", "x", format),
        expected("event", "x", format),
        expected("empty-will", "", format),
        expected("will", "x", format),
        // The delete by filter deletes in the order of topics.
        expected("state", "", None),
        expected("will", "", None),
        expected(FENCE, "", None),
    ];
    if !is_raised {
        all.retain(|(name, ..)| !name.starts_with("empty"));
    }
    let connect = |(at, node): (usize, &Target)| {
        let mut client = Client::connect_soon(node.mqtt, &ConnectOptions::v5(&format!("watching-{at}")));
        client.subscribe(&SubscribeOptions::new("inputs/#")).expect("a SUBACK");
        client
    };
    let mut subscribers: Vec<Client> = nodes.iter().enumerate().map(connect).collect();
    for (sender, node) in nodes.iter().enumerate() {
        send(*node, &format!("inputs/{sender}"));
        for (at, subscriber) in subscribers.iter_mut().enumerate() {
            let mut found: Vec<Received> = Vec::new();
            while found.last().is_none_or(|(name, ..)| name != FENCE) {
                found.push(received(&subscriber.next_message(ANSWER_TIMEOUT).expect("a message")));
            }
            assert_eq!(found, all, "sent by node {}, received from node {}", sender + 1, at + 1);
        }
    }
}
