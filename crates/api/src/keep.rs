//! `/v1/keeps`: rules that store the messages of devices which set neither retain nor a QoS.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Body of `PUT /v1/keeps/{name}`. A matching message counts as if it had retain, and at least QoS 1.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeepSettings {
    /// The topics of the messages.
    pub filter: String,
    /// Up to 16 filters within it that the rule leaves alone.
    #[serde(default)]
    pub skip: Vec<String>,
    /// Leaves the message as it is, and writes a copy to this topic. A level may be `%1` to `%32` for a level of the message's topic,
    /// `%t` for all of them, or `%u`, `%c` or `%{NAME}` as in access rules.
    #[serde(default)]
    pub to: Option<String>,
    /// Whether a JSON object is applied to the value as a merge patch.
    #[serde(default)]
    pub merge: bool,
    /// Whether the message stays an event, and only gets QoS 1.
    #[serde(default)]
    pub events: bool,
    /// The expiry of a message that has none, seconds.
    #[serde(default)]
    pub expiry_s: Option<NonZeroU32>,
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
    /// The numbers of those that were only delivered, by cause: `empty`, `not-an-object`, `too-large`, `no-topic`, `quota` or `denied`.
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

/// Answer to `GET /v1/unkept`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UnkeptFilters {
    /// Up to 8 filters `ROOT/#` that the caller may read, in which the node has seen events since its start, and which no rule keeps.
    pub filters: Vec<String>,
}
