//! The packets that the demo sends. All messages have QoS 1.

use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_mqtt::packet::{Connect, Publish, RetainHandling, Subscribe, SubscribeFilter, Will};
use banyan_mqtt::{Packet, ProtocolVersion, QoS};

pub(super) const JSON: &str = "application/json";
pub(super) const TEXT: &str = "text/plain";

/// A connection has one request in flight, so one identifier is enough.
const PACKET_ID: u16 = 1;
const KEEP_ALIVE_S: u16 = 30;
const SESSION_EXPIRY_S: u32 = 3600;
/// Bounds the messages that a connection buffers while it waits for an acknowledgement.
const RECEIVE_MAXIMUM: u16 = 16;
/// Time in which a client can move to another node without its will being published, seconds.
const WILL_DELAY_S: u32 = 1;

/// A CONNECT that starts or resumes a persistent session.
pub(super) fn connect(client_id: String) -> Connect {
    Connect {
        clean_start: false,
        keep_alive_s: KEEP_ALIVE_S,
        session_expiry_s: Some(SESSION_EXPIRY_S),
        receive_maximum: Some(RECEIVE_MAXIMUM),
        ..Connect::new(ProtocolVersion::V5, client_id.into())
    }
}

/// A will that writes a value.
pub(super) fn will(topic: String, json: String) -> Will {
    Will {
        topic: topic.into(),
        payload: json.into(),
        qos: QoS::AtLeastOnce,
        retain: true,
        delay_s: WILL_DELAY_S,
        message_expiry_s: None,
        metadata: metadata(JSON, &[]),
    }
}

pub(super) fn subscribe(filter: String) -> Packet {
    Packet::Subscribe(Box::new(Subscribe {
        packet_id: PACKET_ID,
        subscription_id: None,
        user_properties: Vec::new(),
        filters: vec![SubscribeFilter {
            filter: filter.into(),
            qos: QoS::AtLeastOnce,
            no_local: false,
            retain_as_published: false,
            retain_handling: RetainHandling::Send,
        }],
    }))
}

pub(super) fn event(topic: String, content_type: &str, payload: String) -> Publish {
    Publish {
        dup: false,
        qos: QoS::AtLeastOnce,
        retain: false,
        topic: topic.into(),
        packet_id: Some(PACKET_ID),
        message_expiry_s: None,
        topic_alias: None,
        subscription_ids: Vec::new(),
        metadata: metadata(content_type, &[]),
        payload: payload.into(),
    }
}

pub(super) fn value(topic: String, json: String) -> Publish {
    Publish {
        retain: true,
        ..event(topic, JSON, json)
    }
}

pub(super) fn value_if_absent(topic: String, json: String) -> Publish {
    Publish {
        metadata: metadata(JSON, &[("banyan-if-absent", "on")]),
        ..value(topic, json)
    }
}

fn metadata(content_type: &str, user_properties: &[(&str, &str)]) -> Metadata {
    let mut builder = MetadataBuilder::new();
    builder.payload_format(1).content_type(content_type);
    for (name, value) in user_properties {
        builder.user_property(name, value);
    }
    builder.build().expect("the properties are short constants")
}
