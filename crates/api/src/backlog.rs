//! The messages that are stored for sessions and groups, by filter.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Answer to `GET /v1/backlogs`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Backlogs {
    /// The revision of the state that was read.
    pub revision: u64,
    /// Size of all stored messages, bytes. A message counts once, also if several filters match it.
    pub bytes: u64,
    /// Number of filters that have waiting messages.
    pub filter_count: usize,
    /// The largest backlogs, the largest first.
    pub items: Vec<Backlog>,
}

/// The stored messages that the subscribers of one filter wait for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Backlog {
    /// The topic filter; `null` for the messages that match more than 15 filters.
    pub filter: Option<String>,
    /// Number of messages. The current value of a topic does not count.
    pub messages: u64,
    /// Their size, bytes.
    pub bytes: u64,
}
