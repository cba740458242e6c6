//! Parses one line of an export or of a streamed list.

use banyan_api::record::decode_base64;
use banyan_api::timestamp::parse_json_time;
use banyan_core::control::as_read;
use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_core::timestamp::Author;
use banyan_runtime::clock::{Clock, SystemClock};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};
use serde_json::error::Category;
use serde_json::value::RawValue;

use super::mosquitto_sub;
use super::source::Item;
use super::value::Value;
use crate::commands::json_mistake::json_mistake;

/// An earlier expiry (1973) is a duration.
const EXPIRES_AT_MIN_US: u64 = 100_000_000_000_000;

/// The members of a [`banyan_api::record::Record`]. That type requires members that a person does not write, ignores
/// misspelled ones, and does not keep the text of `json`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with topic and payload")]
struct Members<'a> {
    topic: String,
    payload: Option<String>,
    payload_base64: Option<String>,
    #[serde(default, borrow, deserialize_with = "present")]
    json: Option<&'a RawValue>,
    #[serde(borrow)]
    timestamp: Option<&'a RawValue>,
    timestamp_us: Option<u64>,
    #[serde(borrow)]
    expires_at: Option<&'a RawValue>,
    never_expires: Option<bool>,
    qos: Option<u8>,
    content_type: Option<String>,
    payload_format: Option<u8>,
    response_topic: Option<String>,
    correlation_data_base64: Option<String>,
    user_properties: Option<Vec<(String, String)>>,
    truncated: Option<bool>,
    revision: Option<IgnoredAny>,
    #[serde(rename = "created_revision")]
    _created_revision: Option<IgnoredAny>,
    #[serde(rename = "publisher")]
    _publisher: Option<IgnoredAny>,
    #[serde(rename = "user")]
    _user: Option<IgnoredAny>,
    #[serde(rename = "size")]
    _size: Option<IgnoredAny>,
}

/// Reads a member that is present, `null` included.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

/// Parses a line that is not empty.
pub(super) fn parse(line: &[u8]) -> Item {
    let reason = match std::str::from_utf8(line) {
        Ok(text) => match serde_json::from_str::<Members<'_>>(text) {
            Ok(members) => {
                return Item::Value {
                    is_listed: members.revision.is_some(),
                    value: members.into_value(),
                };
            }
            Err(error) => match serde_json::from_str(text) {
                Ok(end) => return Item::End(end),
                Err(_) => json_mistake(text).unwrap_or_else(|| explain(&error)),
            },
        },
        Err(_) => "not UTF-8: convert the file, and write binary payloads as payload_base64".to_owned(),
    };
    mosquitto_sub::parse(line).unwrap_or_else(|| Err(reason).into())
}

fn explain(error: &serde_json::Error) -> String {
    let advice = match error.classify() {
        Category::Eof => "the line is cut off; copy or export the file again",
        Category::Data => {
            r#"write {"topic":"a/b","payload":"text"}, other JSON as "json", times as Unix time or 2026-12-01T08:00Z; for other rows, add --topic, and for a tree --depth"#
        }
        Category::Syntax | Category::Io => {
            "write one JSON object per line, and end lines with LF or CRLF; for a table, add --topic"
        }
    };
    format!(
        "{}: {advice}",
        error.to_string().replace(" at line 1 column ", " at column ")
    )
}

impl Members<'_> {
    fn into_value(self) -> Result<Value, String> {
        if self.truncated == Some(true) {
            return Err("the payload is only a preview: list the topics without `preview`".to_owned());
        }
        let time_us = |name: &str, time: Option<&RawValue>, author| {
            let parsed = time
                .map(|time| parse_json_time(time.get(), author, SystemClock.now_us()))
                .transpose();
            parsed.map_err(|advice| format!("{name}: {advice}"))
        };
        let author = if self.revision.is_some() {
            Author::Node
        } else {
            Author::Client
        };
        let timestamp_us = match (time_us("timestamp", self.timestamp, author)?, self.timestamp_us) {
            (Some(_), Some(_)) => return Err("give either timestamp or timestamp_us".to_owned()),
            (one, other) => one.or(other),
        };
        let expires_at_us = time_us("expires_at", self.expires_at, Author::Client)?;
        if expires_at_us.is_some_and(|time_us| time_us < EXPIRES_AT_MIN_US) {
            return Err(
                "expires_at is before 1974: write Unix time, a distance from now such as \"+1h\", or null".to_owned(),
            );
        }
        // An exported value without an expiry must not get the default of its subtree.
        let never_expires = self
            .never_expires
            .unwrap_or(author == Author::Node && expires_at_us.is_none());
        if never_expires && expires_at_us.is_some() {
            return Err("give either expires_at or never_expires".to_owned());
        }
        let qos = self.qos.unwrap_or(1);
        if qos > 2 {
            return Err(format!("qos is {qos}: write 0, 1 or 2"));
        }
        let metadata = match author {
            Author::Node => as_read(self.metadata()?),
            Author::Client => self.metadata()?,
        };
        let payload = match (self.payload, self.payload_base64, self.json.map(RawValue::get)) {
            (Some(text), None, None | Some("null")) => text.into_bytes(),
            (None, Some(text), None | Some("null")) => decode_base64(&text).map_err(|error| error.to_string())?,
            (None, None, Some(json)) => json.into(),
            _ => return Err(banyan_api::record::PayloadError::Forms.to_string()),
        };
        Ok(Value {
            topic: self.topic.parse().map_err(|error| format!("{error}"))?,
            payload,
            metadata,
            timestamp_us,
            expires_at_us,
            never_expires,
            qos,
        })
    }

    fn metadata(&self) -> Result<Metadata, String> {
        let mut builder = MetadataBuilder::new();
        // Lists contain 0 for a value without this property.
        if let Some(format @ 1..) = self.payload_format {
            builder.payload_format(format);
        }
        if let Some(content_type) = &self.content_type {
            builder.content_type(content_type);
        }
        if let Some(topic) = &self.response_topic {
            builder.response_topic(topic);
        }
        if let Some(text) = &self.correlation_data_base64 {
            let invalid = "correlation_data_base64 is not base64 of the standard alphabet with padding";
            builder.correlation_data(&decode_base64(text).map_err(|_| invalid)?);
        }
        for (name, value) in self.user_properties.iter().flatten() {
            builder.user_property(name, value);
        }
        builder.build().map_err(|error| error.to_string())
    }
}
