//! A batch as one array for each column.

use std::borrow::Cow;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use banyan_api::record::encode_base64;
use banyan_core::publisher;
use banyan_service::jobs::local_node::NodeHandle;
use banyan_service::jobs::sinks::{Content, Item};
use banyan_service::read::feeds::Message;
use banyan_service::read::record::user_properties;
use serde_json::{Map, Value, json};
use tokio_postgres::types::Type;

use super::{Parameter, jsonb};

#[derive(Default)]
pub(super) struct Columns<'a> {
    time: Vec<SystemTime>,
    revision: Vec<Option<i64>>,
    ordinal: Vec<Option<i64>>,
    topic: Vec<Option<&'a str>>,
    kind: Vec<&'static str>,
    publisher: Vec<Option<&'a str>>,
    payload: Vec<Option<Cow<'a, [u8]>>>,
    is_json: Vec<bool>,
    properties: Vec<Option<String>>,
}

impl<'a> Columns<'a> {
    pub(super) fn of(items: &'a [Item], node: &NodeHandle) -> Self {
        let (mut columns, now_us) = (Self::default(), node.log_time_us());
        for item in items {
            let payload = match &item.content {
                Content::Message(message) if message.retain() && message.payload().is_empty() => None,
                Content::Message(message) => Some(Cow::from(&**message.payload())),
                Content::Gap(gap) => Some(Cow::from(json!(gap).to_string().into_bytes())),
                Content::Reset | Content::Complete => None,
            };
            let message = item.message();
            let time_us = item.time_us().unwrap_or(now_us);
            columns.time.push(UNIX_EPOCH + Duration::from_micros(time_us));
            columns.revision.push(item.key.map(|key| key.revision.cast_signed()));
            columns.ordinal.push(item.key.map(|key| key.ordinal.into()));
            columns.topic.push(message.map(|message| message.topic().as_str()));
            columns.kind.push(item.kind());
            let publisher = message.map(|message| publisher::name(message.publisher()));
            columns
                .publisher
                .push(publisher.filter(|publisher| !publisher.is_empty()));
            columns.is_json.push(payload.as_deref().is_some_and(jsonb::can_hold));
            columns.payload.push(payload);
            columns
                .properties
                .push(message.and_then(|message| properties(item, message)));
        }
        columns
    }

    pub(super) fn parameters(&self) -> [Parameter<'_>; 9] {
        [
            (&self.time, Type::TIMESTAMPTZ_ARRAY),
            (&self.revision, Type::INT8_ARRAY),
            (&self.ordinal, Type::INT8_ARRAY),
            (&self.topic, Type::TEXT_ARRAY),
            (&self.kind, Type::TEXT_ARRAY),
            (&self.publisher, Type::TEXT_ARRAY),
            (&self.payload, Type::BYTEA_ARRAY),
            (&self.is_json, Type::BOOL_ARRAY),
            (&self.properties, Type::TEXT_ARRAY),
        ]
    }
}

/// The properties that `message` has, by their names in the HTTP API; `None` if it has none.
fn properties(item: &Item, message: &Message) -> Option<String> {
    let metadata = message.metadata();
    let pairs = user_properties(metadata);
    let members = [
        ("content_type", metadata.content_type().map(Value::from)),
        ("payload_format", metadata.payload_format().map(Value::from)),
        ("response_topic", metadata.response_topic().map(Value::from)),
        (
            "correlation_data_base64",
            metadata.correlation_data().map(encode_base64).map(Value::from),
        ),
        ("user", publisher::user(message.publisher()).map(Value::from)),
        ("late", item.is_late.then_some(true.into())),
        ("expired", item.expired_at_us.map(|_| true.into())),
        ("expires_at", message.expires_at_us().map(Value::from)),
        ("user_properties", (!pairs.is_empty()).then(|| json!(pairs))),
    ];
    let object = Map::from_iter(
        members
            .into_iter()
            .filter_map(|(name, value)| Some((name.to_owned(), value?))),
    );
    (!object.is_empty()).then(|| Value::from(object).to_string())
}
