//! The topics that show which clients are connected.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Body of `PUT /v1/presence`, and answer to `GET`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PresenceSettings {
    /// The name of each client's presence topic. `%c` stands for the client identifier, `%u` for the user, and `%{NAME}` for an
    /// attribute of the user.
    ///
    /// Only `%{tenant}` can be the first level.
    pub topic: String,
    /// The time after which the presence topic of a disconnected client expires, if it has an identifier that the client has chosen
    /// freely.
    ///
    /// In seconds.
    #[serde(default = "one_day")]
    #[serde(deserialize_with = "crate::duration::seconds")]
    pub keep_s: u32,
}

const fn one_day() -> u32 {
    86_400
}
