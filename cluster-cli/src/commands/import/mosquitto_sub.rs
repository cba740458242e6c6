//! Parses a line of `mosquitto_sub -F %j`. Its strings contain the bytes of the message, which need not be UTF-8.

use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_runtime::clock::{Clock, SystemClock};
use bytes::Bytes;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::source::Item;
use super::value::{Value, timestamp_property_us};
use crate::commands::json_members::JsonMembers;

const ADVICE: &str = "mosquitto_sub cuts a payload at a zero byte, and changes it with %J. Use -F %j, or name the broker as \
    the source: mqtt://HOST";

/// The members by which such a line is recognized.
#[derive(Deserialize)]
struct Envelope {
    retain: u8,
    payloadlen: usize,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Message {
    topic: String,
    qos: u8,
    payload: Option<Bytes>,
    #[serde(default)]
    properties: Properties,
    /// The time of the delivery. As a timestamp, it would let an old value replace a newer one.
    #[serde(rename = "tst")]
    _time: Option<IgnoredAny>,
    #[serde(rename = "mid")]
    _packet_identifier: Option<IgnoredAny>,
    #[serde(rename = "retain")]
    _retain: IgnoredAny,
    #[serde(rename = "payloadlen")]
    _length: IgnoredAny,
}

/// Other properties belong to the connection or the subscription.
#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Properties {
    payload_format_indicator: Option<u8>,
    content_type: Option<String>,
    response_topic: Option<String>,
    correlation_data: Option<Bytes>,
    message_expiry_interval: Option<u32>,
    user_properties: Option<UserProperties>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum UserProperties {
    Object(JsonMembers<String>),
    Objects(Vec<JsonMembers<String>>),
}

/// `None` if the line has another format.
pub(super) fn parse(line: &[u8]) -> Option<Item> {
    let envelope: Envelope = serde_json::from_slice(line)
        .ok()
        .filter(|_| line.trim_ascii_start().starts_with(b"{"))?;
    if envelope.retain == 0 {
        return Some(Item::Omitted("messages without the retain flag"));
    }
    let message = serde_json::from_slice::<Message>(line).map_err(|error| format!("{error}: {ADVICE}"));
    Some(
        message
            .and_then(|message| message.into_value(envelope.payloadlen))
            .into(),
    )
}

impl Message {
    fn into_value(self, length: usize) -> Result<Value, String> {
        let payload = self.payload.unwrap_or_default();
        if payload.len() != length {
            return Err(format!(
                "{}: the line contains {} of {length} bytes: {ADVICE}",
                self.topic,
                payload.len()
            ));
        }
        let metadata = self.properties.metadata()?;
        let expiry_s = self.properties.message_expiry_interval;
        Ok(Value {
            timestamp_us: timestamp_property_us(&metadata)?,
            expires_at_us: expiry_s.map(|seconds| SystemClock.now_us() + u64::from(seconds) * 1_000_000),
            // The subscription has QoS 0 by default, which hides that of the value.
            qos: self.qos.clamp(1, 2),
            ..Value::new(&self.topic, payload.into(), metadata)?
        })
    }
}

impl Properties {
    fn metadata(&self) -> Result<Metadata, String> {
        let mut builder = MetadataBuilder::new();
        if let Some(format @ 1..) = self.payload_format_indicator {
            builder.payload_format(format);
        }
        if let Some(content_type) = &self.content_type {
            builder.content_type(content_type);
        }
        if let Some(topic) = &self.response_topic {
            builder.response_topic(topic);
        }
        if let Some(data) = &self.correlation_data {
            builder.correlation_data(data);
        }
        let objects = match &self.user_properties {
            Some(UserProperties::Object(object)) => std::slice::from_ref(object),
            Some(UserProperties::Objects(objects)) => objects,
            None => &[],
        };
        for (name, value) in objects.iter().flat_map(|object| &object.0) {
            builder.user_property(name, value);
        }
        builder.build().map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(members: &[u8]) -> Result<Value, String> {
        let line = [
            br#"{"tst":1,"topic":"a","qos":0,"retain":1,"payloadlen":2,"#,
            members,
            b"}",
        ]
        .concat();
        match crate::commands::import::line::parse(&line) {
            Item::Value { value, .. } => value,
            _ => panic!("not a value"),
        }
    }

    #[test]
    fn bytes_and_repeated_properties_are_kept() {
        assert_eq!(value(b"\"payload\":\"\xff\\u0001\"").unwrap().payload, [0xff, 1]);
        for properties in [r#"{"k":"1","k":"2"}"#, r#"[{"k":"1"},{"k":"2"}]"#] {
            let members = format!(r#""properties":{{"user-properties":{properties}}},"payload":"on""#);
            let value = value(members.as_bytes()).unwrap();
            assert_eq!(
                Vec::from_iter(value.metadata.user_properties()),
                [("k", "1"), ("k", "2")]
            );
            assert_eq!(value.timestamp_us, None);
        }
    }

    #[test]
    fn changed_payloads_and_events_do_not_become_values() {
        for members in [r#""payload":"a""#, r#""payload":12"#, r#""payload":[]"#] {
            assert!(value(members.as_bytes()).err().unwrap().contains("-F %j"));
        }
        let event = br#"{"topic":"door","qos":0,"retain":0,"payloadlen":4,"payload":"open"}"#;
        assert!(matches!(parse(event), Some(Item::Omitted(_))));
    }
}
