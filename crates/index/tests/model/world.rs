//! A state with its documents, and indexes that follow it each at its own pace.

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_core::command::{BatchBuilder, BatchId, Condition, DeleteFilter, EntryBuilder, Item, Operation, Put};
use banyan_core::metadata::Metadata;
use banyan_core::state::{AppliedId, State, TombstoneBounds};
use banyan_core::store::MemoryStore;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_function::{Engine, EngineError, Function, InPlace, Input, Output, Purpose};
use banyan_index::{Checkpoint, Definition, IndexSnapshot, Indexer, Mapper};
use bytes::Bytes;
use serde_json::json;

/// Room for the entries of a few topics.
const LIMITS: banyan_index::IndexLimits = banyan_index::IndexLimits {
    cache_bytes: 2_000,
    unsaved_bytes: 0,
    history_bytes: 4 << 20,
};

/// Each document is its keys, and the value of all its rows.
pub type Documents = BTreeMap<String, (Vec<[i64; 2]>, i64)>;

pub struct World {
    state: State,
    sequence: u64,
    pub documents: Documents,
}

impl World {
    pub fn new() -> Self {
        let state = State::open_bounded(
            Arc::new(MemoryStore::new()),
            TombstoneBounds {
                age_us: 0,
                revisions: 0,
            },
        )
        .unwrap();
        let mut world = Self {
            state,
            sequence: 0,
            documents: Documents::new(),
        };
        world.apply(&Item::OpenOrigin { node_id: 1, nonce: 1 });
        world
    }

    pub fn put(&mut self, topic: String, keys: Vec<[i64; 2]>, value: i64) {
        self.write(Operation::Put(Put {
            topic: TopicName::parse(&topic).unwrap(),
            payload: json!({ "keys": keys, "value": value }).to_string().into(),
            metadata: Metadata::empty(),
            publisher: Bytes::new(),
            timestamp_us: None,
            expiry_s: None,
            never_expires: false,
            condition: Condition::None,
            qos: 1,
        }));
        self.documents.insert(topic, (keys, value));
    }

    pub fn delete(&mut self, filter: &str) {
        let filter = TopicFilter::parse(filter).unwrap();
        self.documents
            .retain(|topic, _| !filter.matches(&TopicName::parse(topic).unwrap()));
        self.write(
            DeleteFilter {
                filter,
                limit: 10_000,
                unchanged_since: None,
                publisher: Bytes::new(),
                found: None,
            }
            .into(),
        );
    }

    pub fn drop_tombstones(&mut self) {
        self.apply(&Item::Compact { limit: 1_000 });
    }

    fn write(&mut self, operation: Operation) {
        self.sequence += 1;
        let mut batch = BatchBuilder::new();
        batch.push(&operation.into());
        self.apply(&Item::Batch(batch.finish(
            BatchId {
                node_id: 1,
                incarnation: 1,
                sequence: self.sequence,
            },
            u64::MAX,
        )));
    }

    fn apply(&mut self, item: &Item) {
        let index = self.state.applied().map_or(0, |applied| applied.index + 1);
        let mut entry = EntryBuilder::new();
        entry.push_item(item);
        self.state
            .apply(
                AppliedId {
                    term: 1,
                    node_id: 1,
                    index,
                },
                &entry.finish(index * 1_000),
            )
            .unwrap();
    }
}

/// Maps few records at a time, as a slow function does, so that builds and steps take many calls.
struct Slow<T>(T);

impl Engine for Slow<InPlace> {
    fn start(&self, source: &str, purpose: Purpose) -> Result<Box<dyn Function>, EngineError> {
        Ok(Box::new(Slow(self.0.start(source, purpose)?)))
    }
}

impl Function for Slow<Box<dyn Function>> {
    fn map(&mut self, inputs: &[Input]) -> Result<Vec<Output>, EngineError> {
        self.0.map(&inputs[..inputs.len().div_ceil(2).max(8).min(inputs.len())])
    }
}

pub struct Member {
    definition: &'static str,
    store: MemoryStore,
    pub indexer: Indexer,
    /// The documents at the revision to which the indexer steps.
    target: Option<Documents>,
    pub latest: Option<(IndexSnapshot, Documents)>,
    saving: Saving,
}

#[derive(Default)]
enum Saving {
    #[default]
    Ended,
    Begun(Checkpoint),
    Written,
}

impl Member {
    pub fn open(definition: &'static str, store: MemoryStore) -> Self {
        let mapper = Mapper::start(
            Definition::parse(definition.as_bytes()).unwrap(),
            &Slow(InPlace),
            Purpose::Index,
        )
        .unwrap();
        Self {
            definition,
            indexer: Indexer::open(Arc::new(store.clone()), mapper, LIMITS).unwrap(),
            store,
            target: None,
            latest: None,
            saving: Saving::Ended,
        }
    }

    pub fn crash(&mut self) {
        *self = Self::open(self.definition, self.store.fork());
    }

    /// Begins, writes or ends a checkpoint, whichever is next.
    pub fn save(&mut self) {
        match std::mem::take(&mut self.saving) {
            Saving::Ended => self.saving = Saving::Begun(self.indexer.begin_checkpoint().unwrap()),
            Saving::Begun(checkpoint) => self.saving = checkpoint.write().map(|()| Saving::Written).unwrap(),
            Saving::Written => self.indexer.end_checkpoint(),
        }
    }

    /// Makes one call of the indexer.
    pub fn work(&mut self, world: &mut World) {
        if !self.indexer.is_scanned() {
            return self.indexer.scan(&world.state.snapshot()).unwrap();
        }
        if self.target.is_none() {
            self.indexer.begin_step(world.state.snapshot());
            self.target = Some(world.documents.clone());
        }
        if let Some(snapshot) = self.indexer.continue_step().unwrap() {
            self.latest = Some(snapshot).zip(self.target.take());
        }
    }
}
