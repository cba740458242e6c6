//! The rows and groups of views, and their changes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Number;
use serde_json::value::RawValue;

use crate::record::Record;

/// Most keys of one query.
pub const KEYS_MAX: usize = 1_000;

/// A row of a view.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ViewRow {
    /// The key.
    pub key: Box<RawValue>,
    /// The value.
    pub value: Box<RawValue>,
    /// The topic of its record.
    pub topic: String,
    /// With `records=true`: the record, of the same revision as the row.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record: Option<Record>,
}

/// The rows whose keys begin with the same elements.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ViewGroup {
    /// In a feed: the position after this item, for `since`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
    /// Those elements; `null` with `group_level=0`.
    pub key: Box<RawValue>,
    /// Number of rows. In a feed, 0 means that the group is gone.
    pub count: u64,
    /// The exact sum of the values that are numbers, rounded once; `null` if there are none, or it is too large for a double.
    pub sum: Option<Number>,
    /// The smallest of those values.
    pub min: Option<Number>,
    /// The greatest of those values.
    pub max: Option<Number>,
}

/// A page of rows, groups or errors. All pages of one query are of one revision.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}Page")]
pub struct ViewPage<T> {
    /// The revision at which the answer is exact.
    pub revision: u64,
    /// The revision of the definition that has answered.
    pub definition: u64,
    /// With `count=true`: the number of items. `items` is empty then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The items. May be fewer than `limit`, because the size of a page is limited in bytes too.
    pub items: Vec<T>,
    /// The cursor of the next page; `null` on the last.
    pub next: Option<String>,
}

/// A row of a known topic.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct KeyValue {
    /// The key.
    pub key: Box<RawValue>,
    /// The value.
    pub value: Box<RawValue>,
}

/// All rows that one topic now has within the range of a feed.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct TopicRows {
    /// The position after this item, for `since`.
    pub cursor: String,
    /// A revision at which the topic has these rows.
    pub revision: u64,
    /// The topic.
    pub topic: String,
    /// Empty if it has none any more.
    pub rows: Vec<KeyValue>,
}

/// A page of the changes of a view (`feed=normal`, `feed=longpoll`).
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}Changes")]
pub struct ViewChanges<T> {
    /// The revision of the index that was read.
    pub revision: u64,
    /// The changes.
    pub items: Vec<T>,
    /// The position after this page, for `since`. Never absent.
    pub next: String,
    /// Whether more changes are there already.
    pub more: bool,
}
