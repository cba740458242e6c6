//! `POST /v1/publish`: publishes events and retained messages with the semantics of MQTT.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;

use crate::problem::Problem;
use crate::record::{Json, Payload};
use crate::schema::TopicName;

/// Maximum number of events in one request.
pub const EVENTS_MAX: usize = 256;

/// The members of a message.
pub const MEMBERS: [&str; 21] = [
    "topic",
    "qos",
    "retain",
    "timestamp",
    "timestamp_us",
    "if_revision",
    "if_absent",
    "if_present",
    "write_id",
    "expiry_s",
    "expires_at",
    "never_expires",
    "content_type",
    "payload_format",
    "response_topic",
    "correlation_data_base64",
    "user_properties",
    "properties",
    "payload",
    "payload_base64",
    "json",
];

/// One message to publish.
#[derive(Debug, Clone, Default, Deserialize, Serialize, JsonSchema)]
#[serde(try_from = "Members")]
pub struct Publish {
    /// The topic name.
    pub topic: String,
    /// The maximum QoS of deliveries, 0 to 2.
    pub qos: u8,
    /// Whether the message becomes the current value of the topic. If so, an empty payload deletes the value.
    pub retain: bool,
    /// With `retain`: the time at which the value was true, Unix time in any unit. The newest wins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<Box<RawValue>>,
    /// The same in microseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp_us: Option<u64>,
    /// With `retain`: write only if the topic is at this revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub if_revision: Option<u64>,
    /// With `retain`: write only if the topic holds no value.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub if_absent: bool,
    /// With `retain`: write only if the topic holds a value.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub if_present: bool,
    /// An idempotency key for the topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write_id: Option<String>,
    /// The time at which the message expires, Unix time in any unit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Box<RawValue>>,
    /// The default expiry of the subtree does not apply. Not together with an expiry.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub never_expires: bool,
    /// The fields that MQTT carries as properties.
    pub properties: Properties,
    /// The payload, in one of three forms; `payload: ""` is an empty payload.
    #[serde(flatten)]
    pub payload: Payload,
    /// The members of the request that are not in [`MEMBERS`].
    #[serde(skip)]
    pub unknown: Vec<String>,
    /// The parts of the request that are known, but overridden or without meaning for this message.
    #[serde(skip)]
    pub overridden: Vec<&'static str>,
}

impl Publish {
    /// Whether it is an item that a node has returned. Such an item has members that cannot be written.
    #[must_use]
    pub fn is_record(&self) -> bool {
        self.unknown.iter().any(|name| name == "revision")
    }
}

/// The members of a [`Publish`] as a request contains them. Serde buffers flattened members, which loses the original
/// text of a JSON value: digits beyond 64 bits and the order of members.
#[derive(Deserialize, JsonSchema)]
#[schemars(inline, description = "")]
struct Members {
    /// The topic name.
    #[schemars(with = "TopicName")]
    topic: String,
    /// The maximum QoS of deliveries; 1 by default. An event of QoS 0 is best effort, without a revision.
    #[serde(default = "qos_default")]
    #[schemars(range(max = 2))]
    qos: u8,
    /// Whether the message becomes the value of the topic. If so, an empty payload deletes the value.
    #[serde(default)]
    retain: bool,
    /// With `retain`: the time at which the value was true; the newest wins. Unix time in seconds, milliseconds,
    /// microseconds or nanoseconds; or a text such as `2026-12-01T08:00Z` or `-10m`.
    #[schemars(with = "Option<f64>", range(min = 0))]
    timestamp: Option<Box<RawValue>>,
    /// The same, always in microseconds.
    timestamp_us: Option<u64>,
    /// With `retain`: write only if the topic is at this revision; 0: only if it holds no value.
    if_revision: Option<u64>,
    /// With `retain`: write only if the topic holds no value.
    #[serde(default)]
    if_absent: bool,
    /// With `retain`: write only if the topic holds a value.
    if_present: Option<bool>,
    /// For ten minutes, a message with the same id, topic and payload changes nothing and gets the first result.
    write_id: Option<String>,
    /// The time at which the message expires, in any form of `timestamp`.
    #[schemars(with = "Option<f64>", range(min = 0))]
    expires_at: Option<Box<RawValue>>,
    /// The default expiry of the subtree does not apply. Not together with an expiry.
    never_expires: Option<bool>,
    /// Whether the payload is only a preview, which is refused.
    #[schemars(skip)]
    truncated: Option<bool>,
    /// The fields that MQTT carries as properties.
    #[serde(default)]
    properties: Properties,
    /// The payload as text. Give exactly one of `payload`, `payload_base64` and `json`.
    #[serde(default, deserialize_with = "present")]
    #[schemars(with = "Option<String>")]
    payload: Option<Box<RawValue>>,
    /// The payload in base64.
    payload_base64: Option<String>,
    /// The payload as JSON.
    #[serde(default, deserialize_with = "present")]
    json: Option<Box<RawValue>>,
    #[serde(flatten)]
    details: Details,
    #[serde(flatten)]
    #[schemars(skip)]
    unknown: BTreeMap<String, IgnoredAny>,
}

/// Properties beside the payload, as records have them.
#[derive(Debug, Deserialize, JsonSchema)]
#[schemars(description = "")]
pub(crate) struct Details {
    /// Seconds until the message expires.
    #[serde(default, deserialize_with = "crate::duration::seconds")]
    expiry_s: Option<u32>,
    /// As in `properties`.
    content_type: Option<String>,
    /// As in `properties`.
    #[schemars(range(max = 1))]
    payload_format: Option<u8>,
    /// As in `properties`.
    response_topic: Option<String>,
    /// As in `properties`.
    correlation_data_base64: Option<String>,
    /// As in `properties`.
    user_properties: Option<Vec<(String, String)>>,
}

impl Details {
    /// Fills in the properties that are not set. Returns the members whose properties have another value.
    pub(crate) fn complete(self, properties: &mut Properties) -> Vec<&'static str> {
        fn differs<T: PartialEq>(property: &mut Option<T>, detail: Option<T>) -> bool {
            let differs = property.is_some() && detail.is_some() && *property != detail;
            *property = property.take().or(detail);
            differs
        }
        let mut pairs = Some(std::mem::take(&mut properties.user_properties)).filter(|pairs| !pairs.is_empty());
        // Records contain 0 for a value without this property.
        let format = self.payload_format.filter(|format| *format != 0);
        let members = [
            ("expiry_s", differs(&mut properties.message_expiry_s, self.expiry_s)),
            ("content_type", differs(&mut properties.content_type, self.content_type)),
            ("payload_format", differs(&mut properties.payload_format, format)),
            (
                "response_topic",
                differs(&mut properties.response_topic, self.response_topic),
            ),
            (
                "correlation_data_base64",
                differs(&mut properties.correlation_data_base64, self.correlation_data_base64),
            ),
            ("user_properties", differs(&mut pairs, self.user_properties)),
        ];
        properties.user_properties = pairs.unwrap_or_default();
        members
            .into_iter()
            .filter_map(|(name, differs)| differs.then_some(name))
            .collect()
    }
}

pub(crate) const fn qos_default() -> u8 {
    1
}

/// Reads a member that is present, `null` included.
pub(crate) fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::deserialize(deserializer).map(Some)
}

impl TryFrom<Members> for Publish {
    type Error = String;

    fn try_from(mut members: Members) -> Result<Self, String> {
        if members.truncated == Some(true) {
            return Err("the payload is only a preview: read the record without `preview`".to_owned());
        }
        Ok(Self {
            overridden: members.details.complete(&mut members.properties),
            unknown: members.unknown.into_keys().collect(),
            topic: members.topic,
            qos: members.qos,
            retain: members.retain,
            timestamp: members.timestamp,
            timestamp_us: members.timestamp_us,
            if_revision: members.if_revision,
            if_absent: members.if_absent,
            if_present: members.if_present == Some(true),
            write_id: members.write_id,
            expires_at: members.expires_at,
            never_expires: members.never_expires == Some(true),
            properties: members.properties,
            payload: payload_of(
                members.payload.as_deref(),
                members.payload_base64,
                members.json.as_deref(),
            )?,
        })
    }
}

/// The payload in the three members of a request.
pub(crate) fn payload_of(
    payload: Option<&RawValue>,
    payload_base64: Option<String>,
    json: Option<&RawValue>,
) -> Result<Payload, String> {
    let payload = payload.map_or(Ok(None), text)?;

    // Many programs write every member and set unused ones to `null`: `json: null` is the payload only if no other
    // form is present.
    let other_form = payload.is_some() || payload_base64.is_some();
    let json = json.filter(|json| !(other_form && json.get() == "null"));
    let json = json.map(Json::from_request).transpose();
    Ok(Payload {
        payload,
        payload_base64,
        json: json.map_err(|error| error.to_string())?,
    })
}

/// The text of the member `payload`; `None` for `null`.
fn text(value: &RawValue) -> Result<Option<String>, String> {
    /// Longest value that the error message repeats, bytes.
    const SHOWN_BYTES_MAX: usize = 40;
    serde_json::from_str(value.get()).map_err(|_| {
        let value = value.get();
        let value = if value.len() <= SHOWN_BYTES_MAX { value } else { "…" };
        format!("write \"json\":{value} for a JSON value: `payload` must be a string")
    })
}

/// The properties of a message.
#[derive(Debug, Clone, Default, Deserialize, Serialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Properties {
    /// The media type of the payload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_type: Option<String>,
    /// 1 if the payload is UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(max = 1))]
    pub payload_format: Option<u8>,
    /// The topic for responses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub response_topic: Option<String>,
    /// Correlation data that a response must contain, base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub correlation_data_base64: Option<String>,
    /// Seconds until the message expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::duration::seconds")]
    pub message_expiry_s: Option<u32>,
    /// Name and value of each user property, in order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub user_properties: Vec<(String, String)>,
}

/// The result of one message in an array: the same as the response to that message alone.
#[derive(Debug, Clone, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum PublishResult {
    /// It was refused.
    Problem(Problem),
    /// It was published.
    Answer(PublishAnswer),
}

/// The result for one message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PublishAnswer {
    /// The revision of the event or write; `null` for an event of QoS 0 and for the deletion of a topic without a value.
    pub revision: Option<u64>,
    /// The revision of the current value, which has a newer timestamp; the write was not applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub superseded_by: Option<u64>,
    /// The members of the message that had no effect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignored: Vec<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn payload(members: &str) -> Result<Vec<u8>, String> {
        let message = format!(r#"{{"topic":"t",{members}}}"#);
        let message: Publish = serde_json::from_str(&message).map_err(|error| error.to_string())?;
        message.payload.to_bytes().map_err(|error| error.to_string())
    }

    #[test]
    fn null_is_a_json_value_unless_another_form_is_given() {
        assert_eq!(payload(r#""json":null"#).unwrap(), b"null");
        assert_eq!(
            payload(r#""payload":null,"payload_base64":null,"json":null"#).unwrap(),
            b"null"
        );
        assert_eq!(
            payload(r#""payload":"a","payload_base64":null,"json":null"#).unwrap(),
            b"a"
        );
        assert_eq!(payload(r#""payload":null,"json":1"#).unwrap(), b"1");
        assert!(payload(r#""payload":null"#).unwrap_err().contains("exactly one of"));
        assert!(
            payload(r#""payload":"a","json":1"#)
                .unwrap_err()
                .contains("exactly one of")
        );
    }

    #[test]
    fn json_is_published_with_the_digits_and_the_order_of_the_request() {
        let json = "{\"b\" : 12345678901234567890123,\n \"a\": [1.10, \" \\\" \"]}";
        let expected = r#"{"b":12345678901234567890123,"a":[1.10," \" "]}"#;
        assert_eq!(payload(&format!("\"json\": {json}")).unwrap(), expected.as_bytes());
    }

    #[test]
    fn a_payload_that_is_not_text_is_refused_with_what_to_write() {
        let message = payload(r#""payload": 21.5"#).unwrap_err();
        assert!(message.contains(r#"write "json":21.5"#), "{message}");
        let long = format!("\"payload\":[{}0]", "0,".repeat(1_000));
        assert!(payload(&long).unwrap_err().len() < 200);
    }

    #[test]
    fn the_list_of_members_is_that_of_the_schema() {
        let schema = schemars::schema_for!(Publish);
        let described = schema.get("properties").unwrap().as_object().unwrap();
        let mut listed = MEMBERS;
        listed.sort_unstable();
        let mut described: Vec<_> = described.keys().collect();
        described.sort_unstable();
        assert_eq!(described, listed);
    }

    #[test]
    fn message_round_trip() {
        let text = r#"{"topic":"t","qos":0,"retain":true,"properties":{"content_type":"x"},"json":{"a":1}}"#;
        let message: Publish = serde_json::from_str(text).unwrap();
        assert_eq!(serde_json::to_string(&message).unwrap(), text);
    }
}
