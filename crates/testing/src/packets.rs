//! Short forms of the packets that tests send, and parts of those they receive.

use banyan_core::metadata::MetadataBuilder;
use banyan_mqtt::packet::{Ack, Packet, ProtocolVersion, Publish, QoS, Subscribe};
use bytes::Bytes;

use super::client::{SubscribeOptions, message, user_properties};

/// Both protocol versions.
pub const VERSIONS: [ProtocolVersion; 2] = [ProtocolVersion::V5, ProtocolVersion::V3];

/// A retained message of QoS 1.
pub fn state(topic: &str, payload: impl AsRef<[u8]>) -> Publish {
    message(topic, payload, QoS::AtLeastOnce, true)
}

/// A message of QoS 1 that is not retained.
pub fn event(topic: &str, payload: impl AsRef<[u8]>) -> Publish {
    message(topic, payload, QoS::AtLeastOnce, false)
}

/// A transaction of QoS 1, to be answered at `response_topic` with the correlation data `42`.
pub fn transaction(body: impl AsRef<[u8]>, response_topic: &str, properties: &[(&str, &str)]) -> Publish {
    let mut metadata = MetadataBuilder::new();
    metadata.response_topic(response_topic).correlation_data(b"42");
    for (name, value) in properties {
        metadata.user_property(name, value);
    }
    Publish {
        metadata: metadata.build().expect("valid properties"),
        ..event("$db/txn", body)
    }
}

/// `publish` with user properties.
pub fn with_properties(mut publish: Publish, properties: &[(&str, &str)]) -> Publish {
    publish.metadata = user_properties(properties);
    publish
}

/// A SUBSCRIBE to several filters at QoS 1.
pub fn filters(filters: &[&str]) -> SubscribeOptions {
    let mut options = SubscribeOptions::new(filters[0]);
    let one = options.subscribe.filters[0].clone();
    options.subscribe.filters = filters
        .iter()
        .map(|filter| {
            let mut one = one.clone();
            one.filter = Bytes::copy_from_slice(filter.as_bytes());
            one
        })
        .collect();
    options
}

/// `options` with a Subscription Identifier.
pub fn with_id(mut options: SubscribeOptions, subscription_id: u32) -> SubscribeOptions {
    options.subscribe.subscription_id = Some(subscription_id);
    options
}

/// SUBSCRIBE as a packet, for tests that do not wait for SUBACK.
pub fn subscribe_packet(options: &SubscribeOptions, packet_id: u16) -> Packet {
    let subscribe = Subscribe {
        packet_id,
        ..options.subscribe.clone()
    };
    Packet::Subscribe(Box::new(subscribe))
}

/// PUBACK, PUBREC, PUBREL or PUBCOMP for `packet_id`, without optional fields.
pub fn ack(packet_id: u16) -> Ack {
    Ack {
        packet_id,
        ..Ack::default()
    }
}

/// PUBACK of a message.
pub fn puback(publish: &Publish) -> Packet {
    Packet::PubAck(ack(publish.packet_id.expect("a message of QoS 1")))
}

/// The topic as text.
pub fn topic_of(publish: &Publish) -> String {
    String::from_utf8(publish.topic.to_vec()).expect("a topic is UTF-8")
}

/// The payload as text.
pub fn payload_of(publish: &Publish) -> String {
    String::from_utf8_lossy(&publish.payload).into_owned()
}

/// A user property of a message as a number.
#[track_caller]
pub fn number(publish: &Publish, name: &str) -> u64 {
    let text = publish.metadata.user_property(name);
    text.and_then(|text| text.parse().ok())
        .unwrap_or_else(|| panic!("no number `{name}` in {publish:?}"))
}
