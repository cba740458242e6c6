//! A cluster of one state, which applies each command at once. The test plays the leader's part, and assigns the jobs.

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use banyan_broker::Broker;
use banyan_core::command::{
    BatchBuilder, BatchId, ChangeJob, Condition, EntryBuilder, Event, Item, JobChange, Operation, Put,
};
use banyan_core::control::ControlNames;
use banyan_core::feature::FeatureLevel;
use banyan_core::keyspace::job::Job;
use banyan_core::metadata::Metadata;
use banyan_core::state::{
    Applied, AppliedId, Definitions, Disposition, Outcome, State, StateSnapshot, TombstoneBounds,
};
use banyan_core::store::MemoryStore;
use banyan_core::topic::{OrdinaryRoots, TopicName};
use banyan_outbound::sinks::Outlets;
use banyan_outbound::{JobParts, run_jobs};
use banyan_runtime::net::{BoxStream, Listener, Net};
use banyan_runtime::simulation;
use banyan_service::clients::groups::Ages;
use banyan_service::jobs::local_node::LocalNode;
use banyan_service::jobs::{JobKind, encode};
use banyan_service::{ProposeError, ReadError, Reply};
use bytes::Bytes;
use futures_util::future::{BoxFuture, FutureExt, ready};
use parking_lot::Mutex;
use serde::Serialize;
use tokio::io::DuplexStream;
use tokio::time::Instant;

use crate::sync_jobs::Database;
use crate::until_some;

/// The name of the job in each test.
pub const NAME: &str = "j";
/// The size of the largest message that a source writes, bytes.
pub const RECORD_BYTES_MAX: usize = 1 << 20;
/// The log time at which a cluster begins, microseconds.
const BEGIN_US: u64 = 1_800_000_000_000_000;

type Server = Box<dyn Fn(DuplexStream) + Send>;

pub struct Cluster {
    /// The state, and the number of its batches.
    state: Mutex<(State, u64)>,
    begun: Instant,
    /// The only other server; without one, connections are refused.
    server: Mutex<Option<Server>>,
    /// The local side of sync jobs.
    pub database: Database,
    /// The topic of each change and event.
    pub written: Mutex<Vec<String>>,
}

pub struct Node {
    id: u64,
    cluster: Arc<Cluster>,
    broker: Broker,
    roots: OrdinaryRoots,
    pub is_ready: Mutex<bool>,
    /// While the node lags or is cut off: the last state that it has applied.
    stale: Mutex<Option<StateSnapshot>>,
    is_cut_off: Mutex<bool>,
    /// The times at which the node has tried to connect.
    pub dials: Mutex<Vec<Instant>>,
    /// The number of commands that the node has proposed.
    pub write_count: Mutex<usize>,
    /// Whether retention drops all messages between the proposal and the commit of each command.
    pub trims_before_commit: Mutex<bool>,
    /// An earlier command of the node, which commits just before its next one.
    pub in_flight: Mutex<Option<Operation>>,
}

impl Cluster {
    pub fn new() -> Arc<Self> {
        Self::at(FeatureLevel::KNOWN)
    }

    pub fn at(level: FeatureLevel) -> Arc<Self> {
        // All tasks then run on this thread, whose clock is paused.
        simulation::begin(0, Duration::ZERO);
        let bounds = TombstoneBounds {
            age_us: 0,
            revisions: 0,
        };
        let cluster = Self {
            state: Mutex::new((State::open_bounded(Arc::new(MemoryStore::new()), bounds).unwrap(), 0)),
            begun: Instant::now(),
            server: Mutex::default(),
            database: Database::default(),
            written: Mutex::default(),
        };
        cluster.raise_level(level);
        cluster.apply(&Item::OpenOrigin { node_id: 1, nonce: 1 });
        Arc::new(cluster)
    }

    pub fn raise_level(&self, level: FeatureLevel) {
        self.apply(&Item::RaiseLevel(level));
    }

    /// Starts a node that runs the jobs that are assigned to it.
    pub fn start(self: &Arc<Self>, id: u64) -> Arc<Node> {
        let node = Arc::new(Node {
            id,
            cluster: Arc::clone(self),
            broker: Broker::new(),
            roots: OrdinaryRoots::default(),
            is_ready: Mutex::new(true),
            stale: Mutex::default(),
            is_cut_off: Mutex::default(),
            dials: Mutex::default(),
            write_count: Mutex::default(),
            trims_before_commit: Mutex::default(),
            in_flight: Mutex::default(),
        });
        let database = self.database.clone();
        tokio::spawn(run_jobs(JobParts {
            node: Arc::clone(&node) as _,
            outlets: Outlets::default(),
            couch: Box::new(move |_, request| database.clone().answer(request).boxed()),
            record_bytes_max: RECORD_BYTES_MAX,
        }));
        node
    }

    /// Passes each further connection to `server`.
    pub fn serve(&self, server: impl Fn(DuplexStream) + Send + 'static) {
        *self.server.lock() = Some(Box::new(server));
    }

    pub fn now_us(&self) -> u64 {
        BEGIN_US + self.begun.elapsed().as_micros() as u64
    }

    pub fn snapshot(&self) -> StateSnapshot {
        self.state.lock().0.snapshot()
    }

    fn apply(&self, item: &Item) -> Applied {
        let state = &mut self.state.lock().0;
        let mut entry = EntryBuilder::new();
        entry.push_item(item);
        let id = AppliedId {
            term: 1,
            node_id: 1,
            index: state.applied().map_or(0, |applied| applied.index + 1),
        };
        state.apply(id, &entry.finish(self.now_us())).unwrap()
    }

    /// Drops all waiting messages.
    pub fn trim(&self) {
        self.apply(&Item::Trim {
            limit: u32::MAX,
            keep_bytes: 0,
            keep_us: u64::MAX,
        });
    }

    /// Drops all tombstones.
    pub fn compact(&self) {
        self.apply(&Item::Compact { limit: u32::MAX });
    }

    pub fn write(&self, operation: impl Into<Operation>) -> Outcome {
        let mut operation = operation.into();
        // The messages that a source has stored below the floor have no proofs and no fingerprints.
        if let Operation::Import(import) = &mut operation
            && self.snapshot().feature_level < FeatureLevel::FLOOR
        {
            import.notes.clear();
            for place in import.messages.iter_mut().filter_map(|(_, place)| place.as_mut()) {
                place.proof = None;
            }
        }
        let mut batch = BatchBuilder::new();
        batch.push(&operation.into());
        self.state.lock().1 += 1;
        let id = BatchId {
            node_id: 1,
            incarnation: 1,
            sequence: self.state.lock().1,
        };
        let mut applied = self.apply(&Item::Batch(batch.finish(id, u64::MAX)));
        let topics = applied.changes.iter().map(|change| change.topic.to_string());
        self.written.lock().extend(topics);
        match applied.batches.remove(0).disposition {
            Disposition::Taken(mut outcomes) => outcomes.remove(0),
            other => panic!("{other:?}"),
        }
    }

    pub fn put(&self, topic: &str, payload: &str) {
        self.write(Operation::Put(Put {
            topic: TopicName::parse(topic).unwrap(),
            payload: payload.to_owned().into(),
            metadata: Metadata::empty(),
            publisher: Bytes::new(),
            timestamp_us: None,
            expiry_s: None,
            never_expires: false,
            condition: Condition::None,
            qos: 1,
        }));
    }

    pub fn publish(&self, topic: &str, payload: &str) {
        self.write(Operation::Event(Event {
            topic: TopicName::parse(topic).unwrap(),
            payload: payload.to_owned().into(),
            metadata: Metadata::empty(),
            publisher: Bytes::new(),
            qos: 1,
            expiry_s: None,
        }));
    }

    /// Creates the job `name`, and assigns it to node 1.
    pub fn add<K: JobKind>(&self, name: &str, input: &K::Input, definition: &impl Serialize) {
        let job = ChangeJob {
            name: name.to_owned(),
            revision: 0,
            change: put(encode(definition), false),
        };
        assert_eq!(self.write(K::complete(input, job)), Outcome::Done);
        let row = K::all(self.snapshot().definitions())[name].clone();
        assert_eq!(self.write(K::command(name, &row, JobChange::Assign(1))), Outcome::Done);
    }

    pub fn row<K: JobKind>(&self) -> Job<K::Input> {
        K::all(self.snapshot().definitions())[NAME].clone()
    }

    pub fn change<K: JobKind>(&self, change: JobChange) {
        assert_eq!(self.write(K::command(NAME, &self.row::<K>(), change)), Outcome::Done);
    }

    /// Gives the job a new revision with the same definition.
    pub fn set_paused<K: JobKind>(&self, is_paused: bool) {
        self.change::<K>(put(self.row::<K>().definition, is_paused));
    }

    /// The stored report of the job.
    pub fn report<K: JobKind>(&self) -> K::Report {
        K::shown(&self.row::<K>()).1
    }

    pub async fn await_report<K: JobKind>(&self, is_awaited: impl Fn(&K::Report) -> bool) -> K::Report {
        until_some("the report", || Some(self.report::<K>()).filter(&is_awaited)).await
    }
}

/// Sets a job, and keeps its secret and its progress.
pub const fn put(definition: Bytes, is_paused: bool) -> JobChange {
    JobChange::Put {
        definition,
        secret: None,
        is_paused,
        starts_over: false,
    }
}

impl Node {
    /// From now on, the local state of the node stays as it is. Its linearizable reads and its writes work.
    pub fn lag(&self) {
        *self.stale.lock() = Some(self.cluster.snapshot());
    }

    /// From now on, the node lags, and its linearizable reads and its writes fail.
    pub fn cut_off(&self) {
        self.lag();
        *self.is_cut_off.lock() = true;
    }

    pub fn rejoin(&self) {
        (*self.stale.lock(), *self.is_cut_off.lock()) = (None, false);
    }

    pub fn dial_count(&self) -> usize {
        self.dials.lock().len()
    }
}

impl Net for Node {
    fn bind<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        panic!("a job does not listen")
    }

    fn connect<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<BoxStream>> {
        self.dials.lock().push(Instant::now());
        let (near, far) = tokio::io::duplex(1 << 20);
        let accepted = self.cluster.server.lock().as_ref().map(|server| server(far));
        let stream = accepted.map(|()| BoxStream::new(near));
        ready(stream.ok_or_else(|| io::ErrorKind::ConnectionRefused.into())).boxed()
    }

    fn resolve<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        ready(Ok(vec![SocketAddr::from(([127, 0, 0, 1], 1))])).boxed()
    }
}

impl LocalNode for Node {
    fn id(&self) -> u64 {
        self.id
    }

    fn cluster_id(&self) -> u64 {
        7
    }

    fn is_ready(&self) -> bool {
        *self.is_ready.lock()
    }

    fn log_time_us(&self) -> u64 {
        self.cluster.now_us()
    }

    fn now_us(&self) -> u64 {
        self.cluster.now_us()
    }

    fn random(&self) -> u64 {
        simulation::random_u64()
    }

    fn net(&self) -> &dyn Net {
        self
    }

    fn control_names(&self) -> ControlNames {
        ControlNames::default()
    }

    fn ordinary_roots(&self) -> &OrdinaryRoots {
        &self.roots
    }

    /// The bodies of these tests stay in memory.
    fn data_dir_and_floor(&self) -> (&Path, u64) {
        (Path::new(env!("CARGO_TARGET_TMPDIR")), 0)
    }

    /// The broker dispatches nothing, so an idle sink finds new messages only each second.
    fn broker(&self) -> &Broker {
        &self.broker
    }

    fn ages(&self) -> Ages {
        Ages::without_samples(self.cluster.now_us())
    }

    fn definitions(&self) -> Definitions {
        self.snapshot().definitions().clone()
    }

    fn snapshot(&self) -> StateSnapshot {
        self.stale.lock().clone().unwrap_or_else(|| self.cluster.snapshot())
    }

    fn read(&self) -> BoxFuture<'_, Result<StateSnapshot, ReadError>> {
        ready(match *self.is_cut_off.lock() {
            true => Err(ReadError::Unavailable("no quorum".to_owned())),
            false => Ok(self.cluster.snapshot()),
        })
        .boxed()
    }

    fn write(&self, operation: Operation) -> BoxFuture<'_, Reply> {
        *self.write_count.lock() += 1;
        if let Some(earlier) = self.in_flight.lock().take() {
            self.cluster.write(earlier);
        }
        if *self.trims_before_commit.lock() {
            self.cluster.trim();
        }
        ready(match *self.is_cut_off.lock() {
            true => Err(ProposeError::Unavailable("no quorum".to_owned())),
            false => Ok(self.cluster.write(operation)),
        })
        .boxed()
    }
}
