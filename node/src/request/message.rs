//! A value or event in JSON as an operation, with the semantics of an MQTT PUBLISH.

use banyan_api::problem::ProblemKind;
use banyan_api::publish::{Properties, Publish};
use banyan_api::record::{Payload, decode_base64};
use banyan_core::command::{Condition, Delete, Event, Operation, Put};
use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_core::topic::TopicName;
use bytes::Bytes;

use super::failure::{Failure, too_large};
use super::{Requester, record_bytes_max};

/// The put, delete or event that `message` requests.
pub(crate) fn operation(requester: &Requester, message: &Publish) -> Result<Operation, Failure> {
    let topic = TopicName::parse(&message.topic)?;
    refuse_reserved(&topic)?;
    let Publish { qos, timestamp_us, .. } = *message;
    if qos > 1 {
        return Err(Failure::body("qos must be 0 or 1."));
    }
    if !message.retain && (message.if_absent || timestamp_us.is_some()) {
        return Err(Failure::body(
            r#"if_absent and timestamp_us apply to values; add "retain":true."#,
        ));
    }
    let payload = payload_bytes(&message.payload)?;
    let metadata = metadata(&message.properties)?;
    refuse_too_large(requester, &topic, &metadata, &payload)?;
    let (publisher, expiry_s) = (requester.publisher.clone(), message.properties.message_expiry_s);
    let condition = if message.if_absent {
        Condition::Absent
    } else {
        Condition::None
    };
    Ok(match (message.retain, payload.is_empty()) {
        (false, _) => Operation::Event(Event {
            topic,
            payload,
            metadata,
            publisher,
            qos,
            expiry_s,
        }),
        (true, true) => Operation::Delete(Delete {
            topic,
            publisher,
            timestamp_us,
            condition,
            metadata,
            qos,
            is_publish: true,
        }),
        (true, false) => Operation::Put(Put {
            topic,
            payload,
            metadata,
            publisher,
            timestamp_us,
            expiry_s,
            condition,
            qos,
        }),
    })
}

/// The bytes of a payload in one of its three forms.
pub(super) fn payload_bytes(payload: &Payload) -> Result<Bytes, Failure> {
    payload
        .to_bytes()
        .map(Bytes::from)
        .map_err(|error| Failure::body(format!("{error}.")))
}

/// Refuses topics that only the cluster may write.
pub(crate) fn refuse_reserved(topic: &TopicName) -> Result<(), Failure> {
    if topic.is_reserved() {
        return Err(Failure::new(
            ProblemKind::ReservedTopic,
            "Topics that begin with $ are read-only. Use another name.",
        ));
    }
    Ok(())
}

/// Refuses a record that could not be delivered as one packet.
pub(crate) fn refuse_too_large(
    requester: &Requester,
    topic: &TopicName,
    metadata: &Metadata,
    payload: &Bytes,
) -> Result<(), Failure> {
    let bytes_max = record_bytes_max(requester.packet_bytes_max) as usize;
    if topic.len() + metadata.as_bytes().len() + payload.len() > bytes_max {
        return Err(too_large(bytes_max));
    }
    Ok(())
}

fn metadata(properties: &Properties) -> Result<Metadata, Failure> {
    let mut builder = MetadataBuilder::new();
    if let Some(format) = properties.payload_format {
        builder.payload_format(format);
    }
    if let Some(content_type) = &properties.content_type {
        builder.content_type(content_type);
    }
    if let Some(topic) = &properties.response_topic {
        builder.response_topic(topic);
    }
    if let Some(text) = &properties.correlation_data_base64 {
        let data = decode_base64(text).map_err(|_| Failure::body("correlation_data_base64 is not valid base64."))?;
        builder.correlation_data(&data);
    }
    for (name, value) in &properties.user_properties {
        builder.user_property(name, value);
    }
    builder
        .build()
        .map_err(|error| Failure::body(format!("properties: {error}.")))
}
