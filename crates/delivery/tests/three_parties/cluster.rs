//! Two nodes and their shared log.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

use banyan_broker::{Broker, CatchUpOrder};
use banyan_consensus::changes::{ChangeBatch, ChangeRing};
use banyan_core::command::{BatchBuilder, BatchId, Command, Connect, EntryBuilder, Event, Item, Operation};
use banyan_core::feature::FeatureLevel;
use banyan_core::state::{AppliedId, Disposition, Outcome, Session, State, StateSnapshot};
use banyan_core::store::MemoryStore;
use banyan_delivery::session::Registry;
use banyan_delivery::session::delivered::Recorded;
use banyan_delivery::{AppliedState, Context};
use bytes::Bytes;

const START_US: u64 = 1_000_000_000;
const ENTRY_US: u64 = 1_000;
const INCARNATION: u64 = 1;

/// The recipient of a command's result.
#[derive(Debug, Clone, Copy)]
pub struct Question {
    /// A connection, by number.
    pub link: usize,
    /// Identifies the request within the connection.
    pub token: Token,
}

/// The recipient of the result of `Delivered`.
const OF_NODE: Question = Question {
    link: usize::MAX,
    token: Token::Answer(0),
};

/// Identifies a request of a connection.
#[derive(Debug, Clone, Copy)]
pub enum Token {
    /// The result of a packet from the client.
    Outcome(u64),
    /// The result of any other request.
    Answer(u64),
}

/// The applied state of a node.
struct Applied(Mutex<State>);

impl Applied {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no panic before")
    }
}

impl AppliedState for Applied {
    fn snapshot(&self) -> StateSnapshot {
        self.lock().snapshot()
    }

    fn log_time_us(&self) -> u64 {
        self.lock().log_time_us()
    }
}

pub struct Node {
    pub broker: Arc<Broker>,
    pub registry: Registry,
    pub context: Arc<Context>,
    state: Arc<Applied>,
    turns: CatchUpOrder,
    /// Number of applied entries.
    applied: u64,
    /// Sequence number of the last batch.
    sequence: u64,
    /// Proposed commands that are not in a batch yet.
    waiting: Vec<(Option<Question>, Command)>,
    /// The requests that belong to the commands of each batch.
    asked: BTreeMap<u64, Vec<Option<Question>>>,
    /// Applied changes not yet passed to the dispatcher.
    changes: Vec<ChangeBatch>,
    ring: Arc<ChangeRing>,
    /// The sessions of the pending `Delivered`.
    recorded: Option<Recorded>,
}

impl Node {
    fn new(node_id: u64) -> Self {
        let broker = Arc::new(Broker::new());
        let ring = Arc::new(ChangeRing::new(usize::MAX));
        tokio::spawn(Arc::clone(&broker).dispatch(Arc::clone(&ring)));
        let state = State::open(Arc::new(MemoryStore::new())).unwrap();
        let state = Arc::new(Applied(Mutex::new(state)));
        Self {
            registry: Registry::new(node_id, Arc::clone(&broker)),
            context: Arc::new(Context {
                views: None,
                broker: Arc::clone(&broker),
                state: Arc::<Applied>::clone(&state),
            }),
            broker,
            state,
            turns: CatchUpOrder::default(),
            applied: 0,
            sequence: 0,
            waiting: Vec::new(),
            asked: BTreeMap::new(),
            changes: Vec::new(),
            ring,
            recorded: None,
        }
    }

    pub fn snapshot(&self) -> StateSnapshot {
        self.state.snapshot()
    }

    pub fn propose(&mut self, question: Option<Question>, command: Command) {
        self.waiting.push((question, command));
    }

    /// Proposes the delivered messages of its sessions, unless such a command is pending.
    pub fn record_delivered(&mut self) {
        if self.recorded.is_none() {
            let (recorded, command) = Recorded::begin(&self.broker, &mut self.broker.take_delivered().into_iter());
            if !command.0.is_empty() {
                self.recorded = Some(recorded);
                self.propose(Some(OF_NODE), Operation::from(command).into());
            }
        }
    }
}

pub struct Cluster {
    log: Vec<Bytes>,
    pub nodes: [Node; 2],
}

impl Cluster {
    pub fn new() -> Self {
        let mut cluster = Self {
            log: Vec::new(),
            nodes: [1, 2].map(Node::new),
        };
        cluster.append(|entry| entry.push_item(&Item::RaiseLevel(FeatureLevel::KNOWN)));
        for node_id in [1, 2] {
            cluster.append(|entry| entry.push_item(&Item::OpenOrigin { node_id, nonce: 1 }));
        }
        cluster
    }

    fn append(&mut self, fill: impl FnOnce(&mut EntryBuilder)) {
        let mut entry = EntryBuilder::new();
        fill(&mut entry);
        self.log.push(entry.finish(START_US + ENTRY_US * self.log.len() as u64));
    }

    /// Appends the commands proposed on `node` to the log, in time or too late.
    pub fn commit(&mut self, node: usize, late: bool) {
        let from = &mut self.nodes[node];
        if from.waiting.is_empty() {
            return;
        }
        let mut batch = BatchBuilder::new();
        let mut asked = Vec::new();
        for (question, command) in std::mem::take(&mut from.waiting) {
            batch.push(&command);
            asked.push(question);
        }
        from.sequence += 1;
        from.asked.insert(from.sequence, asked);
        let id = BatchId {
            node_id: node as u64 + 1,
            incarnation: INCARNATION,
            sequence: from.sequence,
        };
        let batch = batch.finish(id, if late { 0 } else { u64::MAX });
        self.append(|entry| entry.push_batch(batch));
    }

    /// Deletes messages that no session needs, and the others beyond `keep_bytes`.
    pub fn trim(&mut self, keep_bytes: u64) {
        self.append(|entry| {
            entry.push_item(&Item::Trim {
                limit: 1_000,
                keep_bytes,
                keep_us: u64::MAX,
            });
        });
    }

    /// `node` applies the next entry, if there is one. Returns the results.
    pub fn apply(&mut self, node: usize) -> Vec<(Question, Outcome)> {
        let node_id = node as u64 + 1;
        let node = &mut self.nodes[node];
        let Some(entry) = self.log.get(node.applied as usize) else {
            return Vec::new();
        };
        let id = AppliedId {
            term: 1,
            node_id: 1,
            index: node.applied,
        };
        let mut state = node.state.lock();
        let applied = state.apply(id, entry).unwrap();
        let (revision, log_time_us) = (state.revision(), state.log_time_us());
        drop(state);
        node.applied += 1;
        // In the same order as a real node: readers first, ended connections before results.
        if !applied.changes.is_empty() {
            node.changes.push(ChangeBatch {
                revision,
                log_time_us,
                changes: applied.changes,
            });
        }
        applied.closed.iter().for_each(|closed| node.registry.on_closed(closed));
        for (fence, sent_through) in applied.departed {
            node.registry.on_departed(fence, sent_through);
        }
        let mut answers = Vec::<(Question, _)>::new();
        for batch in applied.batches.into_iter().filter(|batch| batch.id.node_id == node_id) {
            let Disposition::Taken(outcomes) = batch.disposition else {
                panic!("{batch:?}")
            };
            let asked = node.asked.remove(&batch.id.sequence).expect("sent once");
            let answered = asked.into_iter().zip(outcomes);
            answers.extend(answered.filter_map(|(question, outcome)| Some((question?, outcome))));
        }
        for (_, outcome) in answers.extract_if(.., |(question, _)| question.link == OF_NODE.link) {
            node.recorded.take().expect("pending").end(&node.broker, Some(&outcome));
        }
        answers
    }

    /// Passes the changes applied on `node` to its live sessions.
    pub async fn dispatch(&mut self, node: usize) {
        let node = &mut self.nodes[node];
        for batch in node.changes.drain(..) {
            node.ring.push(batch);
        }
        // Yields several times: the dispatcher is the only task.
        for _ in 0..4 {
            tokio::task::yield_now().await;
        }
    }

    /// Passes stored messages on `node` to the sessions that have fallen behind.
    pub fn feed(&mut self, node: usize) {
        let node = &mut self.nodes[node];
        let state = &node.state;
        let more = node.broker.feed_lagging(&mut node.turns, || state.snapshot());
        more.unwrap();
    }

    /// Delivers a QoS 0 message to every node.
    pub fn publish_event(&self, event: &Event) {
        for node in &self.nodes {
            node.broker.dispatch_event(event.clone(), node.state.log_time_us());
        }
    }

    pub fn has_applied_all(&self, node: usize) -> bool {
        self.nodes[node].applied as usize == self.log.len()
    }

    /// Whether nothing is in transit.
    pub fn is_quiet(&self) -> bool {
        let is_idle = |node: &Node| node.waiting.is_empty() && node.asked.is_empty() && node.changes.is_empty();
        self.nodes.iter().all(is_idle) && (0..2).all(|node| self.has_applied_all(node))
    }

    pub fn session(&self, client_id: &str) -> Arc<Session> {
        self.nodes[0]
            .snapshot()
            .session(client_id.as_bytes())
            .expect("it never expires")
    }
}

/// The replicated form of a CONNECT.
pub fn connect(client_id: Bytes, clean_start: bool, expiry_s: u32) -> Connect {
    Connect {
        client_id,
        clean_start,
        expiry_s,
        will: None,
        credential: None,
        reads: 0,
    }
}
