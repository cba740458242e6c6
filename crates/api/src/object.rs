//! `/v1/objects`: subtrees as JSON documents, and questions about them.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Number;
use serde_json::value::RawValue;

use crate::past::Horizon;

/// Largest size of the topics and records of one object, bytes.
pub const OBJECT_BYTES_MAX: usize = 1024 * 1024;

/// Size at which a page ends, and largest size of any other result, bytes.
pub const RESULT_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum number of groups in a result.
pub const GROUPS_MAX: usize = 10_000;

/// A subtree as one document.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ObjectItem {
    /// Its root.
    pub topic: String,
    /// Its values, nested by the levels below the root.
    pub json: Box<RawValue>,
}

/// Answer to `GET /v1/objects/{topic}`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ObjectAt {
    /// The revision of the state that was read.
    pub revision: u64,
    /// Its root.
    pub topic: String,
    /// Its values, nested by the levels below the root.
    pub json: Box<RawValue>,
    /// With a history: whether the object also has topics without a history, which are absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
}

/// The objects that have one value at the path `group_by`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ObjectGroup {
    /// That value; `null` also for the objects that lack it.
    pub key: Box<RawValue>,
    /// The number of objects.
    pub count: u64,
    /// The sum of their numbers at the path `total`, if they have any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sum: Option<Number>,
    /// The least of those numbers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min: Option<Number>,
    /// The greatest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max: Option<Number>,
}

/// Answer to `GET /v1/objects`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ObjectPage {
    /// The revision of the state that was read.
    pub revision: u64,
    /// With `count`, `order_by`, `group_by` or `total`: the number of all objects that meet the condition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The number of objects for which a comparison or `total` has met a value of another type, such as `"7"` for a number.
    pub mismatched: u64,
    /// The objects.
    pub items: Vec<ObjectItem>,
    /// With `group_by` or `total`: the groups, in the order of their keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<ObjectGroup>>,
    /// The cursor of the next page, which may be empty; `null` on the last page, and with `order_by`.
    pub next: Option<String>,
    /// With a history: all changes after this moment are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub horizon: Option<Horizon>,
    /// With a history: whether topics without a history are selected too, which are absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
}
