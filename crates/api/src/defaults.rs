//! `/v1/defaults`: the expiry of values that are written to a subtree without one. The deepest subtree wins.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Body of `PUT /v1/defaults/{topic}`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("required" = ["expiry_s"]))]
pub struct Defaults {
    /// The time after which a value in this subtree expires, unless its writer has set an expiry. Set an unlimited time to exempt
    /// this subtree from its parent's default.
    ///
    /// In seconds; `null` means unlimited.
    // Required: an empty body must not switch the expiry off.
    #[serde(deserialize_with = "crate::duration::seconds")]
    #[schemars(range(min = 1))]
    pub expiry_s: Option<u32>,
}

/// The defaults of one subtree; answer to `GET /v1/defaults/{topic}`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SubtreeDefaults {
    /// The root of the subtree.
    pub topic: String,
    /// Seconds until a value expires; `null`: values of this subtree do not expire, despite a default above it.
    pub expiry_s: Option<u32>,
}

/// Answer to `GET /v1/defaults`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DefaultsList {
    /// The revision of the state that is listed.
    pub revision: u64,
    /// The subtrees that have defaults, ordered by topic.
    pub items: Vec<SubtreeDefaults>,
}

/// Answer to `PUT` and `DELETE /v1/defaults/{topic}`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DefaultsChanged {
    /// The change applies to writes after this revision.
    pub revision: u64,
}
