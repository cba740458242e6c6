//! Answers to writes and deletes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Maximum number of topics in one delete by filter without `limit`.
pub const DELETE_FILTER_LIMIT_DEFAULT: u32 = 10_000;

/// Answer to `PUT /v1/topics/{topic}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PutAnswer {
    /// The topic's revision after this write. A repeated identical write returns the revision of the first. Absent if
    /// the write was superseded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// Whether the topic holds this value.
    pub applied: bool,
    /// The revision with the newer timestamp that is current instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub superseded_by: Option<u64>,
}

/// Answer to `DELETE /v1/topics/{topic}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeleteAnswer {
    /// The revision of the deletion. Absent if it was superseded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// Whether the deletion took effect.
    pub deleted: bool,
    /// The revision with the newer timestamp that is current instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub superseded_by: Option<u64>,
}

/// Answer to `DELETE /v1/topics?filter=F`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeleteFilterAnswer {
    /// The common revision of these deletions; with `dry_run=true` the revision that was read.
    pub revision: u64,
    /// Number of topics that were deleted, or would be.
    pub deleted: u64,
    /// With `unchanged_since`: number of topics that were kept because they had changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<u64>,
    /// Whether more topics match than the limit allowed; repeat the request to delete them.
    pub more: bool,
}

/// Answer to a writer that may not read the topic: the same whatever the topic held.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BlindAnswer {
    /// A revision that includes the write.
    pub revision: u64,
}
