//! A record as JSON, and the three forms of its payload.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

/// Maximum nesting depth of a payload that is returned as `json`.
pub const JSON_DEPTH_MAX: usize = 32;

/// Longest number in a payload that is returned as `json`, characters.
pub const JSON_NUMBER_CHARACTERS_MAX: usize = 64;

/// One record. Its payload is in one of `payload`, `payload_base64` and `json`.
#[derive(Debug, Clone, Default, Serialize, JsonSchema)]
pub struct Record {
    /// The topic name.
    pub topic: String,
    /// The revision of the write that set this value.
    pub revision: u64,
    /// The revision of the write that created the topic after its last deletion. Only with
    /// `view=record` or `details=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_revision: Option<u64>,
    /// The time at which the value was measured or became valid, microseconds since the Unix epoch.
    pub timestamp: u64,
    /// The time at which the record expires, microseconds since the Unix epoch.
    pub expires_at: Option<u64>,
    /// The QoS of the write, 0 to 2: the maximum QoS of deliveries. Only with `qos=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub qos: Option<u8>,
    /// The media type of the payload, as set by the publisher.
    pub content_type: Option<String>,
    /// 1 if the publisher marked the payload as UTF-8. Only with `view=record` or `details=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload_format: Option<u8>,
    /// The topic for responses. Only with `view=record` or `details=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response_topic: Option<String>,
    /// Correlation data that a response must contain, base64. Only with `view=record` or `details=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub correlation_data_base64: Option<String>,
    /// Name and value of each user property, in the publisher's order. Only with `view=record` or `details=true`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub user_properties: Vec<(String, String)>,
    /// Client identifier or principal of the writer. Only with `view=record` or `details=true`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub publisher: Option<String>,
    /// With `publisher`: the user who has written it, if that is known. Unlike `publisher`, a client cannot choose it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// In a database: the revision of the document that has this value. Only with `view=record`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rev: Option<String>,
    /// In a database: the revisions in conflict with it. Only with `view=record`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conflicts: Option<Vec<String>>,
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

/// The members of a [`Record`]. Serde buffers flattened members, which would round the numbers in `json`, sort its
/// members, and fail for values such as `1e400`.
#[derive(Deserialize)]
struct RecordMembers {
    topic: String,
    revision: u64,
    created_revision: Option<u64>,
    timestamp: u64,
    expires_at: Option<u64>,
    qos: Option<u8>,
    content_type: Option<String>,
    payload_format: Option<u8>,
    response_topic: Option<String>,
    correlation_data_base64: Option<String>,
    #[serde(default)]
    user_properties: Vec<(String, String)>,
    publisher: Option<String>,
    user: Option<String>,
    rev: Option<String>,
    conflicts: Option<Vec<String>>,
    size: Option<u64>,
    #[serde(default)]
    truncated: bool,
    payload: Option<String>,
    payload_base64: Option<String>,
    #[serde(default, deserialize_with = "crate::publish::present")]
    json: Option<Box<RawValue>>,
}

impl<'de> Deserialize<'de> for Record {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let members = RecordMembers::deserialize(deserializer)?;
        Ok(Self {
            topic: members.topic,
            revision: members.revision,
            created_revision: members.created_revision,
            timestamp: members.timestamp,
            expires_at: members.expires_at,
            qos: members.qos,
            content_type: members.content_type,
            payload_format: members.payload_format,
            response_topic: members.response_topic,
            correlation_data_base64: members.correlation_data_base64,
            user_properties: members.user_properties,
            publisher: members.publisher,
            user: members.user,
            rev: members.rev,
            conflicts: members.conflicts,
            size: members.size,
            truncated: members.truncated,
            payload: Payload {
                payload: members.payload,
                payload_base64: members.payload_base64,
                json: members.json.map(Json),
            },
        })
    }
}

/// A payload in JSON: exactly one member is present, or none if the request did not include payloads.
///
/// - `json`: the content type is JSON (`application/json` or `…+json`) and the payload is one JSON value, nested at
///   most [`JSON_DEPTH_MAX`] deep. Returned as it was written, with line ends replaced by blanks.
/// - `payload`: otherwise, if it is UTF-8.
/// - `payload_base64`: otherwise. Standard alphabet, padded.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub struct Payload {
    /// The payload as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload: Option<String>,
    /// The payload in base64.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub payload_base64: Option<String>,
    /// The payload as JSON, if its content type is JSON. `null` is a valid payload.
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub json: Option<Json>,
}

impl Payload {
    /// The payload for people. A binary one is `base64:` and its base64.
    #[must_use]
    pub fn text(&self) -> String {
        match (&self.payload, &self.json, &self.payload_base64) {
            (Some(text), ..) => text.clone(),
            (_, Some(json), _) => json.as_str().to_owned(),
            (_, _, Some(base64)) => format!("base64:{base64}"),
            _ => String::new(),
        }
    }
}

/// Reads a member that is present, including `null`, which `Option` alone would treat as missing.
fn present<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<Json>, D::Error> {
    Json::deserialize(deserializer).map(Some)
}

/// A JSON value that keeps its original text. It is deserialized through [`serde_json::Value`] because serde cannot
/// read a flattened member as raw text.
#[derive(Debug, Clone, JsonSchema)]
#[schemars(inline, description = "")]
pub struct Json(Box<RawValue>);

impl Json {
    /// The text of the value.
    #[must_use]
    pub fn as_str(&self) -> &str {
        self.0.get()
    }

    /// The value in `text`, if `text` is one JSON value within the limits of depth and number length.
    #[must_use]
    pub fn from_text(text: &str) -> Option<Self> {
        if !within_bounds(text) {
            return None;
        }
        // Raw line ends can occur only between tokens, so a blank does not change the value. Streamed lists need one
        // line per item.
        let line = text.trim().replace(['\n', '\r'], " ");
        RawValue::from_string(line).ok().map(Self)
    }

    /// A JSON value of a request: keeps digits and the order of members, removes blanks between tokens.
    pub(crate) fn from_request(value: &RawValue) -> Result<Self, serde_json::Error> {
        RawValue::from_string(without_blanks(value.get())).map(Self)
    }
}

/// Valid JSON without blanks and line ends between its tokens.
fn without_blanks(json: &str) -> String {
    let (mut in_string, mut escaped) = (false, false);
    json.chars()
        .filter(|&character| {
            if in_string {
                in_string = escaped || character != '"';
                escaped = !escaped && character == '\\';
                return true;
            }
            in_string = character == '"';
            !character.is_ascii_whitespace()
        })
        .collect()
}

impl Serialize for Json {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Json {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = serde_json::Value::deserialize(deserializer)?;
        RawValue::from_string(value.to_string())
            .map(Self)
            .map_err(serde::de::Error::custom)
    }
}

/// A JSON payload that cannot be converted to bytes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PayloadError {
    /// More than one form, or none.
    #[error("give exactly one of payload, payload_base64 and json")]
    Forms,
    /// Not base64.
    #[error("payload_base64 is not base64 of the standard alphabet with padding")]
    Base64,
}

impl Payload {
    /// The form that fits `bytes`: text if they are UTF-8.
    #[must_use]
    pub fn of(bytes: &[u8], content_type: Option<&str>) -> Self {
        let Ok(text) = std::str::from_utf8(bytes) else {
            return Self {
                payload_base64: Some(encode_base64(bytes)),
                ..Self::default()
            };
        };
        if content_type.is_some_and(is_json)
            && let Some(json) = Json::from_text(text)
        {
            return Self {
                json: Some(json),
                ..Self::default()
            };
        }
        Self {
            payload: Some(text.to_owned()),
            ..Self::default()
        }
    }

    /// Whether no form is present: the request did not include payloads.
    #[must_use]
    pub fn is_absent(&self) -> bool {
        self.payload.is_none() && self.payload_base64.is_none() && self.json.is_none()
    }

    /// The bytes of the payload.
    ///
    /// # Errors
    /// [`PayloadError`] if no form or several forms are present, or the base64 is invalid.
    pub fn to_bytes(&self) -> Result<Vec<u8>, PayloadError> {
        match (&self.payload, &self.payload_base64, &self.json) {
            (Some(text), None, None) => Ok(text.as_bytes().to_vec()),
            (None, Some(text), None) => decode_base64(text),
            (None, None, Some(json)) => Ok(json.as_str().as_bytes().to_vec()),
            _ => Err(PayloadError::Forms),
        }
    }
}

/// Encodes as base64 of the standard alphabet, padded.
#[must_use]
pub fn encode_base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Decodes base64 of the standard alphabet, padded.
///
/// # Errors
/// [`PayloadError::Base64`].
pub fn decode_base64(text: &str) -> Result<Vec<u8>, PayloadError> {
    STANDARD.decode(text).map_err(|_| PayloadError::Base64)
}

/// Encodes as base64 of the URL-safe alphabet, without padding.
#[must_use]
pub fn encode_base64url(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

/// Decodes base64 of the URL-safe alphabet, without padding. `None` if the text is invalid.
#[must_use]
pub fn decode_base64url(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text).ok()
}

/// Whether a media type is JSON: `application/json` or a type with the suffix `+json`, with any parameters.
#[must_use]
pub fn is_json(content_type: &str) -> bool {
    let essence = content_type.split(';').next().unwrap_or_default().trim();
    essence.eq_ignore_ascii_case("application/json")
        || essence
            .rsplit_once('+')
            .is_some_and(|(_, suffix)| suffix.eq_ignore_ascii_case("json"))
}

/// Whether JSON text is within the limits of depth and number length. Does not validate the text otherwise.
#[must_use]
pub fn within_bounds(text: &str) -> bool {
    let (mut depth, mut number, mut in_string, mut escaped) = (0usize, 0usize, false, false);
    for byte in text.bytes() {
        if in_string {
            in_string = escaped || byte != b'"';
            escaped = !escaped && byte == b'\\';
            continue;
        }
        match byte {
            b'"' => in_string = true,
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
        number = if matches!(byte, b'0'..=b'9' | b'.' | b'-' | b'+' | b'e' | b'E') {
            number + 1
        } else {
            0
        };
        if depth > JSON_DEPTH_MAX || number > JSON_NUMBER_CHARACTERS_MAX {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(bytes: &[u8], content_type: Option<&str>) -> String {
        serde_json::to_string(&Payload::of(bytes, content_type)).unwrap()
    }

    #[test]
    fn form_follows_content_type_and_content() {
        assert_eq!(shown(b"21.5", None), r#"{"payload":"21.5"}"#);
        assert_eq!(shown(b"21.5", Some("application/json")), r#"{"json":21.5}"#);
        assert_eq!(
            shown(b"{\"a\":\n1}", Some("application/ld+json; charset=utf-8")),
            r#"{"json":{"a": 1}}"#
        );
        assert_eq!(shown(b"{oops", Some("application/json")), r#"{"payload":"{oops"}"#);
        assert_eq!(
            shown(b"\xff\x00", Some("application/json")),
            r#"{"payload_base64":"/wA="}"#
        );
    }

    #[test]
    fn numbers_keep_their_digits() {
        let digits = "0.1234567890123456789012345678901234567890";
        assert_eq!(
            shown(digits.as_bytes(), Some("application/json")),
            format!(r#"{{"json":{digits}}}"#)
        );
    }

    #[test]
    fn json_over_the_limits_is_returned_as_text() {
        let deep = "[".repeat(JSON_DEPTH_MAX + 1) + &"]".repeat(JSON_DEPTH_MAX + 1);
        assert!(Payload::of(deep.as_bytes(), Some("application/json")).json.is_none());
        let fits = "[".repeat(JSON_DEPTH_MAX) + &"]".repeat(JSON_DEPTH_MAX);
        assert!(Payload::of(fits.as_bytes(), Some("application/json")).json.is_some());
        let long = "1".repeat(JSON_NUMBER_CHARACTERS_MAX + 1);
        assert!(Payload::of(long.as_bytes(), Some("application/json")).json.is_none());
        let brackets_in_string = format!("\"\\\"{}\"", "[".repeat(100));
        assert!(
            Payload::of(brackets_in_string.as_bytes(), Some("application/json"))
                .json
                .is_some()
        );
    }

    #[test]
    fn every_payload_form_round_trips() {
        for (bytes, content_type) in [
            (&b"x\xff"[..], None),
            (b"text", None),
            (b"[1,2]", Some("application/json")),
        ] {
            let text = shown(bytes, content_type);
            let read: Payload = serde_json::from_str(&text).unwrap();
            assert_eq!(read.to_bytes().unwrap(), bytes);
        }
        let null: Payload = serde_json::from_str(&shown(b"null", Some("application/json"))).unwrap();
        assert_eq!(null.to_bytes().unwrap(), b"null");
        let two: Payload = serde_json::from_str(r#"{"payload":"a","json":1}"#).unwrap();
        assert_eq!(two.to_bytes(), Err(PayloadError::Forms));
    }

    #[test]
    fn record_round_trip() {
        let record = Record {
            topic: "a/b".into(),
            revision: 7,
            payload: Payload::of(b"{\"n\":1}", Some("application/json")),
            content_type: Some("application/json".into()),
            ..Record::default()
        };
        let text = serde_json::to_string(&record).unwrap();
        assert_eq!(
            text,
            r#"{"topic":"a/b","revision":7,"timestamp":0,"expires_at":null,"content_type":"application/json","json":{"n":1}}"#
        );
        let read: Record = serde_json::from_str(&text).unwrap();
        assert_eq!(read.payload.json.unwrap().as_str(), r#"{"n":1}"#);
    }
}
