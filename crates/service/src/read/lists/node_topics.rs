//! Topics beneath `$SYS` that a node publishes about itself.
//!
//! They are not part of the replicated state: each node has its own values, and their records have revision 0.

use banyan_core::keyspace::{RecordFields, Scan, Selection, TopicRecord, topic_key};
use banyan_core::metadata::Metadata;
use banyan_core::store::{MemoryStore, Store, StoreError};
use banyan_core::topic::{TopicName, is_system};
use bytes::Bytes;

use super::Lists;
use super::cursor::Listing;

impl Listing {
    /// Whether the list contains topics that the node publishes about itself, and not stored ones.
    #[must_use]
    pub fn selects_node_topics(&self) -> bool {
        match &self.selection {
            Selection::Filter(filter) => is_system(filter.as_str()),
            Selection::Range { prefix, .. } => prefix.as_ref().is_some_and(TopicName::is_system),
        }
    }
}

impl Lists {
    /// The record of `topic`, if this node publishes it about itself.
    #[must_use]
    pub fn node_topic(&self, topic: &TopicName) -> Option<TopicRecord> {
        let payload = self.broker.status(topic)?;
        (!payload.is_empty()).then(|| record(self.clock.now_us(), &payload))
    }

    /// The topics that `listing` selects, as of now; those after `after` if it is given.
    pub(super) fn scan_node_topics(&self, listing: &Listing, after: Option<&TopicName>) -> Result<Scan, StoreError> {
        let statuses = self.broker.statuses();
        let now_us = self.clock.now_us();
        let rows = statuses
            .iter()
            .filter(|(_, payload)| !payload.is_empty())
            .map(|(topic, payload)| (topic_key(topic), Some(record(now_us, payload).as_bytes().clone())));
        let store = MemoryStore::new();
        store.write(rows.collect())?;
        let snapshot = store.snapshot();
        let selection = listing.selection.clone();
        let direction = listing.direction;
        Ok(match after {
            None => Scan::new(snapshot, selection, direction),
            Some(after) => Scan::resume_after(snapshot, selection, direction, after),
        })
    }
}

/// A record as shown to clients. `payload` must not be empty.
pub(super) fn record(timestamp_us: u64, payload: &Bytes) -> TopicRecord {
    let fields = RecordFields {
        revision: 0,
        ordinal: 0,
        created_revision: 0,
        timestamp_us,
        expires_at_us: None,
        qos: 0,
        publisher: b"",
        user: None,
        metadata: &Metadata::empty(),
        payload,
    };
    fields.encode()
}
