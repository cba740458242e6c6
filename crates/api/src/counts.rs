//! The delivery outcomes of the messages of a sink, a group or a persistent session, and their dead letters.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The messages that wait no longer, since the consumer began.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Counts {
    /// Number of messages that the receiver has acknowledged.
    pub delivered: u64,
    /// Number of messages that became dead letters. One that is sent again counts as a new message.
    pub dead_letters: u64,
    /// Numbers of discarded messages by cause: `retention`, `expired`, `late`, `qos0`, `not-stored`,
    /// `too-large`, `refused`, `not-authorized`,
    /// `unsubscribed`, `ended` or `displaced`. Later versions may have more.
    pub dropped: BTreeMap<String, u64>,
}

/// Answer to `POST /v1/sinks/{name}/retry` and `POST /v1/groups/{name}/retry`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Retried {
    /// Number of dead letters that were sent again, and deleted.
    pub retried: u64,
    /// Number of those that stay, because no group of that name has a filter for their topic.
    pub kept: u64,
    /// Whether there may be others. Repeat the request with `unchanged_since`.
    pub more: bool,
    /// The revision up to which dead letters were taken.
    pub unchanged_since: u64,
}

impl Counts {
    /// The number of dropped messages of all causes.
    #[must_use]
    pub fn dropped_sum(&self) -> u64 {
        self.dropped.values().sum()
    }
}
