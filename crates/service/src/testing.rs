//! A state in memory, for tests of the rules that read it.

use std::sync::Arc;

use banyan_core::command::{
    BatchBuilder, BatchId, ChangeHistory, Condition, DeleteFilter, EntryBuilder, HistoryDefinition, Item, Operation,
    Put,
};
use banyan_core::feature::FeatureLevel;
use banyan_core::metadata::Metadata;
use banyan_core::state::{AppliedId, State, StateSnapshot};
use banyan_core::store::MemoryStore;
use banyan_core::topic::TopicName;
use bytes::Bytes;

pub(crate) const SECOND_US: u64 = 1_000_000;

/// A tree in which `a/#` has a history.
pub(crate) struct Tree {
    state: State,
    sequence: u64,
    /// The log time of the next write, which advances it by one.
    pub(crate) now_s: u64,
}

impl Tree {
    pub(crate) fn new() -> Self {
        let mut tree = Self {
            state: State::open(Arc::new(MemoryStore::new())).unwrap(),
            sequence: 0,
            now_s: 1,
        };
        tree.apply(&Item::RaiseLevel(FeatureLevel::KNOWN));
        tree.apply(&Item::OpenOrigin { node_id: 1, nonce: 1 });
        tree.write(ChangeHistory {
            name: "a".to_owned(),
            condition: Condition::None,
            definition: Some(Box::new(HistoryDefinition {
                filter: "a/#".parse().unwrap(),
                skip: Vec::new(),
                keep_s: None,
                keep_changes: None,
                keep_bytes: 1 << 30,
            })),
        });
        tree
    }

    pub(crate) fn snapshot(&mut self) -> StateSnapshot {
        self.state.snapshot()
    }

    /// Returns the revision.
    pub(crate) fn put(&mut self, topic: &str, payload: &'static str) -> u64 {
        self.write(Operation::Put(Put {
            topic: TopicName::parse(topic).unwrap(),
            payload: payload.into(),
            metadata: Metadata::empty(),
            publisher: Bytes::new(),
            timestamp_us: None,
            expiry_s: None,
            never_expires: false,
            condition: Condition::None,
            qos: 1,
        }));
        self.state.revision()
    }

    pub(crate) fn delete(&mut self, filter: &str) {
        self.write(DeleteFilter {
            filter: filter.parse().unwrap(),
            limit: 100,
            unchanged_since: None,
            publisher: Bytes::new(),
            found: None,
        });
    }

    fn write(&mut self, operation: impl Into<Operation>) {
        self.sequence += 1;
        let mut batch = BatchBuilder::new();
        batch.push(&operation.into().into());
        let id = BatchId {
            node_id: 1,
            incarnation: 1,
            sequence: self.sequence,
        };
        self.apply(&Item::Batch(batch.finish(id, u64::MAX)));
        self.now_s += 1;
    }

    fn apply(&mut self, item: &Item) {
        let index = self.state.applied().map_or(0, |applied| applied.index + 1);
        let mut entry = EntryBuilder::new();
        entry.push_item(item);
        let id = AppliedId {
            term: 1,
            node_id: 1,
            index,
        };
        self.state.apply(id, &entry.finish(self.now_s * SECOND_US)).unwrap();
    }
}
