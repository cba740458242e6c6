//! `POST /v1/transactions` and `$db/txn`: several reads and writes at one revision.
//!
//! Unknown members are refused: a misspelt condition must not turn into an unconditional write.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::problem::Problem;
use crate::publish::{Details, Properties, Publish, PublishAnswer, payload_of, present, qos_default};
use crate::record::{Payload, Record};
use crate::schema::{TopicFilter, TopicName};
use crate::write::{DeleteAnswer, DeleteFilterAnswer, PutAnswer};

/// Maximum number of operations in both branches together, and of conditions.
pub const OPERATIONS_MAX: usize = 256;

/// Runs `then` if all conditions hold, otherwise `else`: all of the branch or nothing.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Transaction {
    /// The conditions, decided at commit.
    #[serde(default, rename = "if")]
    #[schemars(length(max = OPERATIONS_MAX))]
    pub conditions: Vec<Condition>,
    /// Operations, run in order.
    #[serde(default)]
    #[schemars(length(max = OPERATIONS_MAX))]
    pub then: Vec<Operation>,
    /// Operations, run in order.
    #[serde(default, rename = "else")]
    #[schemars(length(max = OPERATIONS_MAX))]
    pub otherwise: Vec<Operation>,
}

/// One or more tests of a topic. A topic without a value passes only `absent` and revision 0.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Condition {
    /// The topic name.
    #[schemars(with = "TopicName")]
    pub topic: String,
    /// The value has this revision; 0: there is none.
    pub revision: Option<u64>,
    /// Whether the topic must hold no value.
    pub absent: Option<bool>,
    /// Whether the topic must hold a value.
    pub present: Option<bool>,
    /// The value is this.
    pub equals: Option<Expected>,
    /// The timestamp of the value is lower: Unix time in seconds, milliseconds, microseconds or nanoseconds.
    #[schemars(with = "Option<f64>", range(min = 0))]
    pub timestamp_before: Option<Box<RawValue>>,
    /// The timestamp of the value is greater.
    #[schemars(with = "Option<f64>", range(min = 0))]
    pub timestamp_after: Option<Box<RawValue>>,
}

/// The value that a condition expects.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Expected {
    /// The payload as text. Give exactly one of `payload`, `payload_base64` and `json`.
    #[serde(default, deserialize_with = "present")]
    #[schemars(with = "Option<String>")]
    payload: Option<Box<RawValue>>,
    /// The payload in base64.
    payload_base64: Option<String>,
    /// A JSON value. White space, the order of members and the spelling of numbers do not matter.
    #[serde(default, deserialize_with = "present")]
    json: Option<Box<RawValue>>,
}

impl TryFrom<Expected> for Payload {
    type Error = String;

    fn try_from(value: Expected) -> Result<Self, String> {
        payload_of(value.payload.as_deref(), value.payload_base64, value.json.as_deref())
    }
}

/// One operation of a branch. Reads see the effects of the operations before them.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Operation {
    /// Writes a topic.
    #[schemars(title = "Put")]
    Put(MessageOperation),
    /// Changes members of a JSON value. If that is impossible, the transaction fails and changes nothing.
    #[schemars(title = "Patch")]
    Patch(PatchOperation),
    /// Deletes a topic, or all that match a filter.
    #[schemars(title = "Delete")]
    Delete(DeleteOperation),
    /// Reads a topic.
    #[schemars(title = "Get")]
    Get(GetOperation),
    /// Reads the topics that match a filter.
    #[schemars(title = "List")]
    List(ListOperation),
    /// Publishes an event.
    #[schemars(title = "PublishEvent")]
    Publish(MessageOperation),
}

/// A value or an event.
#[derive(Debug, Deserialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct MessageOperation {
    /// The topic name.
    #[schemars(with = "TopicName")]
    topic: String,
    /// The maximum QoS of deliveries.
    #[serde(default = "qos_default")]
    #[schemars(range(max = 2))]
    qos: u8,
    /// For `publish`: whether the message becomes the value of the topic, as that of a `put` always does.
    #[serde(default)]
    retain: bool,
    /// The fields that MQTT carries as properties.
    #[serde(default)]
    properties: Properties,
    /// The payload as text. Give exactly one of `payload`, `payload_base64` and `json`.
    #[serde(default, deserialize_with = "present")]
    #[schemars(with = "Option<String>")]
    payload: Option<Box<RawValue>>,
    /// The payload in base64.
    payload_base64: Option<String>,
    /// The payload as JSON. Its content type is `application/json` by default.
    #[serde(default, deserialize_with = "present")]
    json: Option<Box<RawValue>>,
    /// The time at which the message expires: Unix time in seconds, milliseconds, microseconds or nanoseconds.
    #[schemars(with = "Option<f64>", range(min = 0))]
    expires_at: Option<Box<RawValue>>,
    /// The default expiry of the subtree does not apply. Not together with an expiry.
    never_expires: Option<bool>,
    #[serde(flatten)]
    details: Details,
    /// The node refuses these, with advice for each.
    #[serde(flatten)]
    #[schemars(skip)]
    unknown: BTreeMap<String, IgnoredAny>,
}

impl TryFrom<MessageOperation> for Publish {
    type Error = String;

    fn try_from(mut message: MessageOperation) -> Result<Self, String> {
        let payload = payload_of(
            message.payload.as_deref(),
            message.payload_base64,
            message.json.as_deref(),
        )?;
        let overridden = message.details.complete(&mut message.properties);
        if payload.json.is_some() {
            message
                .properties
                .content_type
                .get_or_insert_with(|| "application/json".to_owned());
        }
        Ok(Self {
            topic: message.topic,
            qos: message.qos,
            retain: message.retain,
            expires_at: message.expires_at,
            never_expires: message.never_expires == Some(true),
            properties: message.properties,
            payload,
            unknown: message.unknown.into_keys().collect(),
            overridden,
            ..Self::default()
        })
    }
}

/// A merge patch (RFC 7396). The value keeps its properties and its expiry.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PatchOperation {
    /// The topic name. No earlier operation of the branch may change it.
    #[schemars(with = "TopicName")]
    pub topic: String,
    /// The patch.
    pub json: Box<RawValue>,
    /// Seconds until the value expires, instead of its present expiry.
    #[serde(default, deserialize_with = "crate::duration::seconds")]
    pub expiry_s: Option<u32>,
    /// Whether a topic without a value counts as `{}`. Otherwise the transaction then fails.
    #[serde(default)]
    pub create: bool,
}

/// A deletion. Give either `topic` or `filter`.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DeleteOperation {
    /// The topic name.
    #[schemars(with = "Option<TopicName>")]
    pub topic: Option<String>,
    /// A topic filter.
    #[schemars(with = "Option<TopicFilter>")]
    pub filter: Option<String>,
    /// With `filter`: the maximum number of topics, 10,000 by default.
    #[schemars(range(min = 1))]
    pub limit: Option<u32>,
    /// With `filter`: delete only as many topics as one request may, instead of being refused. The other operations run in any case, and
    /// the result has `more` if topics remain.
    #[serde(default)]
    pub partial: bool,
}

/// A read of one topic.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GetOperation {
    /// The topic name.
    #[schemars(with = "TopicName")]
    pub topic: String,
}

/// A read of several topics.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListOperation {
    /// A topic filter.
    #[schemars(with = "TopicFilter")]
    pub filter: String,
    /// The list begins after this topic.
    #[schemars(with = "Option<TopicName>")]
    pub after: Option<String>,
    /// The maximum number of topics, 1,000 by default.
    #[schemars(range(min = 1))]
    pub limit: Option<u32>,
    /// Ascending by default.
    pub order: Option<Order>,
    /// `false` omits the payloads.
    pub values: Option<bool>,
}

/// The order of a list, by topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Order {
    /// Ascending.
    Asc,
    /// Descending.
    Desc,
}

/// The answer to a transaction.
#[derive(Debug, Serialize, JsonSchema)]
pub struct TransactionAnswer {
    /// Whether all conditions held, so that `then` has run.
    pub succeeded: bool,
    /// The revision of all its changes; without any, that of the state that it has read.
    pub revision: u64,
    /// One result for each operation of the branch, in order.
    pub results: Vec<OperationResult>,
    /// The members and user properties of the request that had no effect.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub ignored: Vec<String>,
}

/// The answer that an operation has as a request of its own.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum OperationResult {
    /// `get` or `delete` found no value, or the result of a read is too large.
    Problem(Problem),
    /// Of `get`.
    Record(Box<Record>),
    /// Of `list`.
    List(ListResult),
    /// Of `put` and `patch`.
    Put(PutAnswer),
    /// Of `delete` with a filter.
    DeleteFilter(DeleteFilterAnswer),
    /// Of `delete` with a topic.
    Delete(DeleteAnswer),
    /// Of `publish`; also of `put` and `delete` if the transaction writes a topic that its client may not read.
    Publish(PublishAnswer),
}

/// The records that `list` has found.
#[derive(Debug, Serialize, JsonSchema)]
pub struct ListResult {
    /// The revision of the transaction.
    pub revision: u64,
    /// The records.
    pub items: Vec<Record>,
    /// Whether a limit has ended the list. Continue with `after`.
    pub more: bool,
}
