//! `/v1/objects`: subtrees as JSON documents, and questions about them.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Number;
use serde_json::value::RawValue;

use crate::past::Horizon;
use crate::problem::Problem;

/// Largest size of the topics and records of one object, bytes.
pub const OBJECT_BYTES_MAX: usize = 1024 * 1024;

/// Size at which a page ends, and largest size of any other result, bytes.
pub const RESULT_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum number of groups in a result.
pub const GROUPS_MAX: usize = 10_000;

/// Maximum number of doubts in a result.
pub const DOUBTS_MAX: usize = 5;

/// A subtree as one document.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ObjectItem {
    /// Its root.
    pub topic: String,
    /// In an update: its place in the result, from 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<usize>,
    /// Its values, nested by the levels below the root.
    pub json: Box<RawValue>,
    /// If `select` has functions: their values, each under its text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub computed: Option<Box<RawValue>>,
}

/// An object that a query cannot judge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ObjectDoubt {
    /// Its root.
    pub topic: String,
    /// The reason, for people.
    pub cause: String,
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
    /// If `select` has functions: their values, each under its text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub computed: Option<Box<RawValue>>,
    /// With a history: whether the object also has topics without a history, which are absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
}

/// The objects that have one value at the path `group_by`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ObjectGroup {
    /// That value; `null` also for the objects that lack it.
    pub key: Box<RawValue>,
    /// In an update: its place in the result, from 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<usize>,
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

pub(crate) const fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// Answer to `GET /v1/objects`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ObjectPage {
    /// The revision of the state that was read.
    pub revision: u64,
    /// With `count`, `order_by`, `group_by` or `total`: the number of all objects that meet the condition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// The number of objects that the query cannot judge: a value has another type, such as `"7"` for a number, or the object is too large.
    pub mismatched: u64,
    /// The number of those that are too large. Unless it is absent, the result may lack objects.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub too_large: u64,
    /// The first five of the `mismatched` objects by topic.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<ObjectDoubt>,
    /// The objects.
    pub items: Vec<ObjectItem>,
    /// With `group_by` or `total`: the groups, in the order of their keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<ObjectGroup>>,
    /// The cursor of the next page, which may be empty; `null` on the last page, and with `order_by`.
    pub next: Option<String>,
    /// With `order_by` or `after`, if more objects follow: the parameter `after` for those.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// With a history: all changes after this moment are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub horizon: Option<Horizon>,
    /// With a history: whether topics without a history are selected too, which are absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
}

/// The last line of a result as NDJSON; a stream without it is incomplete. The lines before it are the objects or the groups.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ObjectEnd {
    /// The revision of the state that was read.
    pub revision: u64,
    /// Always true.
    pub end: bool,
    /// As in a page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<u64>,
    /// As in a page.
    pub mismatched: u64,
    /// As in a page.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub too_large: u64,
    /// As in a page.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<ObjectDoubt>,
    /// As in a page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// If `limit` ended the stream: the cursor of the remaining objects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// As in a page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub horizon: Option<Horizon>,
    /// As in a page.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
}

/// The step from one state of a live result to the next. Delete the objects that `removed` or `items` name, and then insert each
/// of `items` at its `index`. The same holds for groups.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ObjectUpdate {
    /// The revision of the result after this update.
    pub revision: u64,
    /// Whether it begins with an empty result, as the first update does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reset: bool,
    /// The number of all objects that meet the condition.
    pub count: u64,
    /// As in a page.
    pub mismatched: u64,
    /// As in a page.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub too_large: u64,
    /// As in a page.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<ObjectDoubt>,
    /// As in a page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// The roots of the objects that have left the result.
    pub removed: Vec<String>,
    /// The objects that are new, changed or moved, in the order of the result.
    pub items: Vec<ObjectItem>,
    /// With `group_by` or `total`: the keys of the groups that are gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removed_groups: Option<Vec<Box<RawValue>>>,
    /// With `group_by` or `total`: the groups that are new or changed, in the order of their keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<ObjectGroup>>,
}

/// The last message of a query that has failed after its beginning.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct QueryFailed {
    /// The reason. With a status of 429 or from 500 on, a new attempt can succeed.
    pub error: Problem,
}

/// A line of a result as NDJSON.
#[derive(JsonSchema)]
#[serde(untagged)]
pub enum ObjectLine {
    /// An object.
    Item(ObjectItem),
    /// A group.
    Group(ObjectGroup),
    /// The end of a single answer.
    End(ObjectEnd),
    /// With `feed`.
    Update(ObjectUpdate),
    /// The end after a failure.
    Failed(QueryFailed),
}

impl ObjectUpdate {
    /// Whether it names an object or a group.
    #[must_use]
    pub fn has_elements(&self) -> bool {
        let group_count = self.groups.as_ref().map_or(0, Vec::len) + self.removed_groups.as_ref().map_or(0, Vec::len);
        self.items.len() + self.removed.len() + group_count > 0
    }

    /// Changes `result` into the next one.
    pub fn apply(self, result: &mut ObjectPage) {
        if self.reset {
            *result = ObjectPage::default();
        }
        (result.revision, result.count, result.mismatched) = (self.revision, Some(self.count), self.mismatched);
        (result.too_large, result.doubts, result.after) = (self.too_large, self.doubts, self.after);
        let removed = self.removed.iter().map(String::as_str);
        place(&mut result.items, removed, self.items, |item| (&item.topic, item.index));
        result.items.iter_mut().for_each(|item| item.index = None);
        if let (Some(groups), Some(removed)) = (self.groups, &self.removed_groups) {
            let (all, removed) = (
                result.groups.get_or_insert_default(),
                removed.iter().map(|key| key.get()),
            );
            place(all, removed, groups, |group| (group.key.get(), group.index));
            all.iter_mut().for_each(|group| group.index = None);
        }
    }
}

/// `describe` returns the name and the index of an element.
fn place<'a, T>(
    all: &mut Vec<T>,
    removed: impl Iterator<Item = &'a str>,
    placed: Vec<T>,
    describe: impl Fn(&T) -> (&str, Option<usize>),
) {
    let mut named = BTreeSet::from_iter(placed.iter().map(|element| describe(element).0));
    for name in removed {
        named.insert(name);
    }
    all.retain(|element| !named.contains(describe(element).0));
    for element in placed {
        all.insert(describe(&element).1.unwrap_or(0).min(all.len()), element);
    }
}
