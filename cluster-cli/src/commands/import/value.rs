//! A value to import, and the two requests that can write it.

use banyan_api::VERBATIM_HEADER;
use banyan_api::publish::{Properties, Publish};
use banyan_api::record::{Payload, encode_base64};
use banyan_api::timestamp::format_us;
use banyan_core::metadata::Metadata;
use banyan_core::timestamp::parse_timestamp_us;
use banyan_core::topic::TopicName;
use ureq::http::Method;

use crate::client::Call;
use crate::output::shorten;

/// A value of the source. Times are microseconds since the Unix epoch.
pub(super) struct Value {
    pub(super) topic: TopicName,
    pub(super) payload: Vec<u8>,
    pub(super) metadata: Metadata,
    pub(super) timestamp_us: Option<u64>,
    pub(super) expires_at_us: Option<u64>,
    pub(super) never_expires: bool,
    pub(super) qos: u8,
}

/// The condition of a write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition {
    None,
    Absent,
    Revision(u64),
}

impl Condition {
    fn revision(self) -> Option<u64> {
        match self {
            Self::Revision(revision) => Some(revision),
            Self::None | Self::Absent => None,
        }
    }
}

impl Value {
    /// A value without times, or the reason to reject its topic.
    pub(super) fn new(topic: &str, payload: Vec<u8>, metadata: Metadata) -> Result<Self, String> {
        Ok(Self {
            topic: topic
                .parse()
                .map_err(|error| format!("{}: {error}", shorten(topic, 200)))?,
            payload,
            metadata,
            timestamp_us: None,
            expires_at_us: None,
            never_expires: false,
            qos: 1,
        })
    }

    /// The same with the content type of JSON.
    pub(super) fn json(topic: &str, payload: Vec<u8>) -> Result<Self, String> {
        Self::new(topic, payload, Metadata::of_json())
    }

    /// The bytes that count towards the packet size.
    pub(super) fn size(&self) -> usize {
        self.topic.len() + self.metadata.as_bytes().len() + self.payload.len()
    }

    /// The remaining seconds, rounded up so that a copy never expires before its original.
    pub(super) fn expiry_s(&self, now_us: u64) -> Option<u32> {
        let seconds = self.expires_at_us?.saturating_sub(now_us).div_ceil(1_000_000);
        Some(seconds.try_into().unwrap_or(u32::MAX))
    }

    /// The value as a message of `POST /v1/publish`.
    pub(super) fn to_publish(&self, condition: Condition, now_us: u64) -> Publish {
        let metadata = &self.metadata;
        let user_properties = metadata
            .user_properties()
            .map(|(name, value)| (name.to_owned(), value.to_owned()));
        Publish {
            topic: self.topic.to_string(),
            qos: self.qos,
            never_expires: self.never_expires,
            retain: true,
            timestamp_us: self.timestamp_us,
            if_absent: condition == Condition::Absent,
            if_revision: condition.revision(),
            properties: Properties {
                content_type: metadata.content_type().map(str::to_owned),
                payload_format: metadata.payload_format(),
                response_topic: metadata.response_topic().map(str::to_owned),
                correlation_data_base64: metadata.correlation_data().map(encode_base64),
                message_expiry_s: self.expiry_s(now_us),
                user_properties: user_properties.collect(),
            },
            payload: shortest_form(&self.payload),
            ..Publish::default()
        }
    }

    /// The value as a `PUT`, whose body is not encoded and so can be larger. `None` if headers cannot carry its
    /// properties unchanged. It has QoS 1.
    pub(super) fn to_put(&self, condition: Condition, now_us: u64) -> Option<Call<'static>> {
        let metadata = &self.metadata;
        let is_plain = |text: &str| text.trim() == text && !text.contains(char::is_control);
        // Nodes ignore this type, which HTTP clients send by default.
        let is_form = |text: &str| {
            text.to_ascii_lowercase()
                .starts_with("application/x-www-form-urlencoded")
        };
        let fits_headers = metadata.payload_format().is_none()
            && metadata.response_topic().is_none()
            && metadata.correlation_data().is_none()
            && metadata
                .content_type()
                .is_none_or(|text| is_plain(text) && !is_form(text))
            && metadata
                .user_properties()
                .all(|(name, value)| is_plain(name) && is_plain(value) && !name.contains('='));
        if !fits_headers {
            return None;
        }
        let mut headers = vec![
            ("Content-Type", metadata.content_type().map(str::to_owned)),
            (VERBATIM_HEADER, Some("true".to_owned())),
            ("Banyan-Timestamp", self.timestamp_us.map(format_us)),
            (
                "Banyan-Expiry",
                self.expiry_s(now_us)
                    .map(|seconds| seconds.to_string())
                    .or_else(|| self.never_expires.then(|| "never".to_owned())),
            ),
            (
                "If-None-Match",
                (condition == Condition::Absent).then(|| "*".to_owned()),
            ),
            (
                "If-Match",
                condition.revision().map(|revision| format!("\"{revision}\"")),
            ),
        ];
        for (name, value) in metadata.user_properties() {
            headers.push(("Banyan-User-Property", Some(format!("{name}={value}"))));
        }
        Some(Call {
            method: Method::PUT,
            path: "/v1/topics",
            query: vec![("topic", Some(self.topic.to_string()))],
            headers,
            body: self.payload.clone(),
        })
    }
}

/// The timestamp that a node would take from the user properties of a message.
pub(super) fn timestamp_property_us(metadata: &Metadata) -> Result<Option<u64>, String> {
    let timestamp_us = metadata.user_property("timestamp").map_or(Ok(None), parse_timestamp_us);
    timestamp_us.map_err(|error| format!("the user property timestamp is {error}"))
}

/// Text, unless its escapes take more than the third that base64 adds.
fn shortest_form(payload: &[u8]) -> Payload {
    let escape_bytes = payload.iter().map(|byte| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 1,
        ..0x20 => 5,
        _ => 0,
    });
    if escape_bytes.sum::<usize>() <= payload.len() / 3 {
        return Payload::of(payload, None);
    }
    Payload {
        payload_base64: Some(encode_base64(payload)),
        ..Payload::default()
    }
}
