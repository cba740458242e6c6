//! The writes and reads of all clients, by topic.

use std::collections::BTreeMap;

use serde_json::Value;

use super::tree::{Rev, Tree};
use crate::history::Time;

/// The cluster that acknowledged a write, and when the request began.
pub(super) type Acknowledged = (usize, Time);

#[derive(Default)]
pub(super) struct Ledger {
    pub(super) topics: BTreeMap<String, TopicLedger>,
    /// The cluster that was replaced by its backup, and when.
    pub(super) restore: Option<(usize, Time)>,
}

/// Flags are set before the request is sent, since a request without an answer may take effect too.
#[derive(Default)]
pub(super) struct TopicLedger {
    /// Every revision that a client has made or fetched.
    pub(super) tree: Tree,
    /// Acknowledged edits; with `None` those that a roamer keeps.
    pub(super) edits: Vec<(Rev, Option<Acknowledged>)>,
    /// The timestamps of acknowledged values; a lower bound if the cluster chose one.
    pub(super) values: Vec<(u64, Acknowledged)>,
    /// Revision and payload of records that were read during the faults.
    pub(super) records: Vec<(Rev, Value)>,
    /// A deletion, an expiry or a resolution may have ended branches.
    pub(super) may_be_ended: bool,
    /// An edit at a cluster may have replaced a value that was not revised yet.
    pub(super) may_be_replaced: bool,
}

impl Ledger {
    pub(super) fn of(&mut self, topic: &str) -> &mut TopicLedger {
        self.topics.entry(topic.to_owned()).or_default()
    }

    /// Whether the restore cannot have discarded the write.
    pub(super) fn is_durable(&self, (cluster, began_at): Acknowledged) -> bool {
        self.restore
            .is_none_or(|(restored, at)| restored != cluster || began_at > at)
    }
}
