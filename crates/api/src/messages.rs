//! `GET /v1/messages`: a sample of the messages that a subscriber receives, events included.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::record::Payload;

/// Messages per second without `rate`.
pub const RATE_DEFAULT: usize = 100;

/// The highest `rate`.
pub const RATE_MAX: usize = 10_000;

/// One message.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct MessageItem {
    /// The topic name.
    pub topic: String,
    /// Its revision; `null` for an event of QoS 0, which is not in the log.
    pub revision: Option<u64>,
    /// The timestamp of the value, or the arrival of the event, microseconds since the Unix epoch; `null` for the status
    /// topics of the node.
    pub timestamp: Option<u64>,
    /// The QoS with which it was published.
    pub qos: u8,
    /// True for a write, and with an empty payload for a deletion; false for an event.
    pub retain: bool,
    /// Client identifier or principal of the publisher.
    pub publisher: String,
    /// The user of the publisher, if that is known. Unlike `publisher`, a client cannot choose it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The time at which it expires, microseconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<u64>,
    /// The media type of the payload, as set by the publisher.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// 1 if the publisher marked the payload as UTF-8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload_format: Option<u8>,
    /// The topic for responses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response_topic: Option<String>,
    /// Correlation data that a response must contain, base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub correlation_data_base64: Option<String>,
    /// Name and value of each user property, in the publisher's order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub user_properties: Vec<(String, String)>,
    /// If `preview` has cut the payload: its whole size, bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<u64>,
    /// Whether `preview` has cut the payload.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub truncated: bool,
    /// The payload, in one of three forms.
    #[serde(flatten)]
    pub payload: Payload,
}

/// The counts since the previous such line. Sent every second.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MessageCounts {
    /// Number of matching messages.
    pub seen: u64,
    /// Number of messages in the stream.
    pub sent: u64,
    /// Whether the node has skipped changes to catch up, so that `seen` may be too low.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub seen_is_partial: bool,
}

/// A line of the stream.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum MessageLine {
    /// A message.
    Message(Box<MessageItem>),
    /// The counts of one second.
    Counts(MessageCounts),
}
