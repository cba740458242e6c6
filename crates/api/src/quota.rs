//! Quotas: bounds on the values of a subtree.

use std::num::NonZeroU64;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most that the values of a subtree may take. A write that would exceed it is refused.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Quota {
    /// The largest size of the subtree's topics, payloads, properties, attachments and losing revisions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<NonZeroU64>,
    /// The largest number of values in the subtree.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topics: Option<NonZeroU64>,
}

/// The quota of a subtree, and its use.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SubtreeQuota {
    /// The root of the subtree.
    pub topic: String,
    /// Its limits.
    pub quota: Quota,
    /// The size of its values, attachments and losing revisions, bytes.
    pub used_bytes: u64,
    /// The number of its values.
    pub used_topics: u64,
    /// Whether the values from before the quota are still being counted, so that the use is too low.
    pub counting: bool,
    /// The number of writes that the quota has refused.
    pub refused: u64,
}

/// Answer to `GET /v1/quotas`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Quotas {
    /// The revision of the state that was read.
    pub revision: u64,
    /// All quotas, by the root of their subtree.
    pub items: Vec<SubtreeQuota>,
}
