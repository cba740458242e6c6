//! `/v1/keeps`: rules that store the messages of devices which set neither retain nor a QoS.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Body of `PUT /v1/keeps/{name}`. A matching message counts as if it had retain, and at least QoS 1.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeepSettings {
    /// The topic filter that selects the messages.
    pub filter: String,
    /// Up to 16 filters of topics to leave out.
    #[serde(default)]
    pub skip: Vec<String>,
    /// The topic to which the rule writes a copy; the message itself stays unchanged. `%1` to `%32` stand for one level of the
    /// message's topic, and `%t` for that whole topic. `%u`, `%c` and `%{NAME}` work as in access rules.
    #[serde(default)]
    pub to: Option<String>,
    /// Whether a JSON object is merged into the stored value, instead of replacing that value.
    #[serde(default)]
    pub merge: bool,
    /// If true, the rule raises messages to QoS 1, but does not store them as values.
    #[serde(default)]
    pub events: bool,
    /// The expiry for messages that have none of their own.
    ///
    /// In seconds.
    #[serde(default)]
    #[serde(deserialize_with = "crate::duration::seconds")]
    pub expiry_s: Option<NonZeroU32>,
    /// Whether deleting the original topic also deletes its copy at `to`.
    ///
    /// An empty retained message counts as a deletion.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follow_deletes: bool,
    /// Whether every new subscription gets the values that the rule has made, as retained messages.
    ///
    /// By default only those with `banyan-marker` or `banyan-since` do, so that no device repeats a command. If it is omitted, an existing
    /// rule stays as it is. Copies at `to` are always replayed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay: Option<bool>,
}

/// A rule, with the messages that it has matched since it was set.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Keep {
    /// Its name.
    pub name: String,
    /// Its settings.
    #[serde(flatten)]
    pub settings: KeepSettings,
    /// The number of messages that it has kept.
    pub kept: u64,
    /// The numbers of those that were only delivered, by cause: `empty`, `not-an-object`, `too-large`, `no-topic`, `quota`, `denied` or
    /// `not-stored`.
    pub not_kept: BTreeMap<String, u64>,
    /// The topic of the last of those that was not empty.
    pub last_not_kept: Option<String>,
}

/// Answer to `GET /v1/keeps`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeepList {
    /// The revision of the state that was read.
    pub revision: u64,
    /// The rules, by name.
    pub items: Vec<Keep>,
}

/// Answer to `PUT` and `DELETE /v1/keeps/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeepChanged {
    /// The revision from which it applies.
    pub revision: u64,
    /// Settings that are valid but probably do not do what is intended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The values that the former rule has written and no current rule would write, if there may be any. They stay.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left: Option<LeftValues>,
}

/// The values that a former rule has left.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct LeftValues {
    /// Their number.
    pub count: u64,
    /// Whether the search has ended early, so that there may be more.
    pub is_partial: bool,
    /// The number of those from before feature level 7, which a client may have retained itself.
    pub uncertain: u64,
    /// The first 10 topics.
    pub topics: Vec<String>,
    /// The body of the `POST /v1/leftovers` that deletes them.
    pub clean: CleanRequest,
}

/// Body of `POST /v1/leftovers`: the settings of a former rule.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CleanRequest {
    /// Its filter.
    pub filter: String,
    /// The filters that it has skipped.
    #[serde(default)]
    pub skip: Vec<String>,
    /// The topic of its copies.
    #[serde(default)]
    pub to: Option<String>,
    /// Values of QoS 1 or 2 up to this revision count as written by the rule, although they have no mark.
    #[serde(default)]
    pub unmarked_through: u64,
    /// The `next` of the previous answer.
    #[serde(default)]
    pub after: Option<String>,
    /// Only lists the values.
    #[serde(default)]
    pub dry_run: bool,
}

/// Answer to `POST /v1/leftovers`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Cleaned {
    /// The topics that were found, up to 1,000.
    pub topics: Vec<String>,
    /// The number of those that were deleted. A value that was written meanwhile stays.
    pub deleted: u64,
    /// If there may be more: repeat the request with this as `after`.
    pub next: Option<String>,
}

/// Answer to `GET /v1/unkept`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnkeptFilters {
    /// Up to 8 filters `ROOT/#` that the caller may read, in which the node has seen events since its start, and which no rule keeps.
    pub filters: Vec<String>,
}
