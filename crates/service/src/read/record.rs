//! Records and messages as JSON.
//!
//! No client input may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

use banyan_api::messages::MessageItem;
use banyan_api::record::{Payload, Record, encode_base64};
use banyan_broker::Message;
use banyan_core::control;
use banyan_core::keyspace::TopicRecord;
use banyan_core::metadata::Metadata;
use banyan_core::publisher;
use banyan_core::topic::TopicName;

/// The fields that the items of a list contain, in addition to topic, revision, times and content type.
#[derive(Debug, Clone, Copy)]
pub struct Shown {
    /// Payloads.
    pub values: bool,
    /// Bytes after which payloads are cut.
    pub preview: Option<usize>,
    /// The other fields, among them the publisher.
    pub details: bool,
    /// The QoS. It is not among the details: a program that publishes a record as it was read gets QoS 1.
    pub qos: bool,
    /// Whether JSON payloads are embedded, which does not keep their line ends; otherwise they are text.
    pub json: bool,
}

impl Shown {
    /// The whole record.
    pub const fn whole() -> Self {
        Self {
            values: true,
            preview: None,
            details: true,
            qos: false,
            json: true,
        }
    }

    /// The record without its details.
    pub fn brief() -> Self {
        Self {
            details: false,
            ..Self::whole()
        }
    }
}

/// The user properties that readers receive.
pub fn user_properties(metadata: &Metadata) -> Vec<(String, String)> {
    let delivered = metadata
        .user_properties()
        .filter(|(name, _)| control::is_delivered(name));
    delivered
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// A record as JSON.
pub fn item(topic: &TopicName, record: &TopicRecord, shown: Shown) -> Record {
    let metadata = record.metadata();
    let content_type = metadata.content_type();
    let (payload, size) = payload(&record.payload(), content_type, shown);
    let mut item = Record {
        topic: topic.as_str().to_owned(),
        revision: record.revision(),
        timestamp: record.timestamp_us(),
        expires_at: record.expires_at_us(),
        payload,
        size,
        truncated: size.is_some(),
        content_type: content_type.map(str::to_owned),
        ..Record::default()
    };
    item.qos = shown.qos.then(|| record.qos());
    if shown.details {
        item.created_revision = Some(record.created_revision());
        item.payload_format = Some(metadata.payload_format().unwrap_or(0));
        item.response_topic = metadata.response_topic().map(str::to_owned);
        item.correlation_data_base64 = metadata.correlation_data().map(encode_base64);
        item.user_properties = user_properties(&metadata);
        // With these, an export brings the value back as it is.
        let tie = metadata.user_property(control::TIE).map(|tie| (control::TIE, tie));
        let marks = tie.into_iter().chain(record.is_withheld().then_some(control::WITHHELD));
        item.user_properties
            .extend(marks.map(|(name, value)| (name.to_owned(), value.to_owned())));
        item.publisher = Some(record.publisher().to_owned());
        item.user = record.user().map(str::to_owned);
    }
    item
}

/// A message as JSON.
pub fn message(message: &Message, shown: Shown) -> MessageItem {
    let metadata = message.metadata();
    let (payload, size) = payload(message.payload(), metadata.content_type(), shown);
    MessageItem {
        topic: message.topic().as_str().to_owned(),
        revision: message.revision(),
        timestamp: message.time_us(),
        qos: message.qos() as u8,
        retain: message.retain(),
        publisher: publisher::name(message.publisher()).to_owned(),
        user: publisher::user(message.publisher()).map(str::to_owned),
        expires_at: message.expires_at_us(),
        content_type: metadata.content_type().map(str::to_owned),
        payload_format: metadata.payload_format(),
        response_topic: metadata.response_topic().map(str::to_owned),
        correlation_data_base64: metadata.correlation_data().map(encode_base64),
        user_properties: user_properties(metadata),
        size,
        truncated: size.is_some(),
        payload,
    }
}

/// A payload as JSON, and its whole size if the preview has cut it.
pub fn payload(bytes: &[u8], content_type: Option<&str>, shown: Shown) -> (Payload, Option<u64>) {
    if !shown.values {
        return (Payload::default(), None);
    }
    if let Some(preview) = shown.preview
        && bytes.len() > preview
    {
        return (Payload::of(beginning(bytes, preview), None), Some(bytes.len() as u64));
    }
    // Without a content type, JSON is shown as text.
    let content_type = if shown.json { content_type } else { None };
    (Payload::of(bytes, content_type), None)
}

/// The first `bytes_max` bytes, without the beginning of a character that is not complete.
fn beginning(bytes: &[u8], bytes_max: usize) -> &[u8] {
    let cut = bytes.get(..bytes_max).unwrap_or(bytes);
    match std::str::from_utf8(cut) {
        Err(error) if error.error_len().is_none() => cut.get(..error.valid_up_to()).unwrap_or(cut),
        _ => cut,
    }
}

/// The number of small items that take as long to render as `count` items with `bytes` of payloads.
pub const fn weight(count: usize, bytes: usize) -> usize {
    count + bytes / 1024
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preview_ends_with_a_whole_character() {
        for (text, bytes_max, shown) in [
            ("aßb", 1, "a"),
            ("aßb", 2, "a"),
            ("aßb", 3, "aß"),
            ("aßb", 9, "aßb"),
            ("ß", 0, ""),
        ] {
            assert_eq!(
                beginning(text.as_bytes(), bytes_max),
                shown.as_bytes(),
                "{text} {bytes_max}"
            );
        }
        assert_eq!(beginning(b"\xff\xff\xff", 2), b"\xff\xff");
    }
}
