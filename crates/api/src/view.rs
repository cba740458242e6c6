//! `/v1/views`: definitions of views, and the state of their indexes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::rows::ViewRow;
use crate::schema;

/// Whether a view can have this name; see [`schema::ViewName`].
#[must_use]
pub fn is_view_name(name: &str) -> bool {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-');
    (1..=64).contains(&name.len()) && name.bytes().all(is_allowed) && !name.starts_with(['_', '-'])
}

/// Body of `PUT /v1/views/{name}`: either `key` with an optional `value`, or `map`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ViewDefinition {
    /// The name of a synced database whose documents the view indexes, with their CouchDB ids.
    ///
    /// It may also be a subtree of one. Design documents have no rows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// The topics to index. Required without `database`.
    ///
    /// It is present in every answer.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(with = "schema::TopicFilter")]
    pub filter: String,
    /// A condition such as `$.temp > 30`. Records that do not meet it have no rows.
    #[serde(default, rename = "where", skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    /// The key of each row: a path such as `$.country`, or an array of paths. If a path contains `[*]`, each element of that array
    /// gets its own row.
    ///
    /// `topic[1]` is a path too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<Value>,
    /// The value of each row: a path, or an object or array of paths.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// A JavaScript `function (doc, meta)` that calls `emit(key, value)`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub map: Option<String>,
}

/// The state of a definition, or of its index on one node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ViewState {
    /// The index is being built.
    #[default]
    Building,
    /// The index is built and follows writes.
    Active,
    /// The node cannot work on the index at present, and tries again.
    Paused,
    /// The function did not return. The view is stopped until it is defined again.
    Failed,
    /// The node does not answer.
    Unknown,
}

impl ViewState {
    /// Its name in JSON.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Building => "building",
            Self::Active => "active",
            Self::Paused => "paused",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
        }
    }
}

/// Answer to `PUT /v1/views/{name}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ViewDefined {
    /// The revision of the definition.
    pub revision: u64,
    /// `building`, unless the definition is unchanged.
    pub state: ViewState,
    /// Settings that are valid but probably do not do what is intended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The progress of a build.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BuildProgress {
    /// Records that are indexed.
    pub done: u64,
    /// Records to index.
    pub total: u64,
    /// An estimate from the rate so far.
    pub seconds_left: u64,
}

/// The state and size of an index.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct IndexStatus {
    /// The state.
    pub state: ViewState,
    /// Why it is paused or has failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Until it is built.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<BuildProgress>,
    /// Number of rows.
    pub rows: u64,
    /// Size on disk, without the changes of the last seconds.
    pub bytes: u64,
    /// Number of records that cannot be indexed.
    pub errors: u64,
    /// Age of the oldest write that the index lacks, seconds.
    pub lag_s: f64,
}

/// The index of one member.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct NodeIndex {
    /// The member.
    pub node_id: u64,
    /// Its index.
    #[serde(flatten)]
    pub index: IndexStatus,
}

/// A definition with its indexes.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct DefinitionStatus {
    /// The revision of the definition.
    pub revision: u64,
    /// The definition.
    pub definition: ViewDefinition,
    /// The most advanced index, with the greatest lag of all.
    #[serde(flatten)]
    pub index: IndexStatus,
    /// The index of each member.
    pub nodes: Vec<NodeIndex>,
}

/// Answer to `GET /v1/views/{name}`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ViewStatus {
    /// The name.
    pub name: String,
    /// The revision from which the definition answers.
    pub active_since: u64,
    /// The definition that answers.
    #[serde(flatten)]
    pub active: DefinitionStatus,
    /// The definition that replaces it once it is built.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replacement: Option<DefinitionStatus>,
}

/// Answer to `GET /v1/views`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ViewList {
    /// The revision of the state that is listed.
    pub revision: u64,
    /// The views, ordered by name.
    pub items: Vec<ViewStatus>,
}

/// A record that a view cannot index.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RecordError {
    /// Its topic.
    pub topic: String,
    /// Its revision.
    pub revision: u64,
    /// The reason.
    pub message: String,
    /// The line in the function, from 1.
    pub line: Option<u32>,
    /// The column in that line, from 1.
    pub column: Option<u32>,
}

/// Answer to `PUT /v1/views/{name}?dry_run=true`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ViewTrial {
    /// The revision of the state that was read.
    pub revision: u64,
    /// Number of records that were tried: the first 100 that match the filter, or fewer if they are large or slow.
    pub tried: u64,
    /// Their rows, in the order of keys.
    pub rows: Vec<ViewRow>,
    /// Their errors.
    pub errors: Vec<RecordError>,
    /// The lines that the function passed to `log`.
    pub log: Vec<String>,
    /// The whole view, extrapolated from these records.
    pub estimate: ViewEstimate,
}

/// The expected size of a view.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ViewEstimate {
    /// Records that match the filter.
    pub records: u64,
    /// Rows.
    pub rows: u64,
    /// Size on each node before compression.
    pub bytes: u64,
    /// Duration of the build on an idle node, seconds.
    pub build_s: f64,
}
