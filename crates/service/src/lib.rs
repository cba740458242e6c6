//! The API that MQTT and HTTP use: propose, read, watch.
//!
//! Transports do not access consensus or storage. They propose operations and get the outcomes when this node applies
//! them; they read views with the consistency that they request; they subscribe through the broker.
//!
//! | module | responsibility |
//! |---|---|
//! | [`clients`] | MQTT clients: their connections, messages and counters |
//! | [`components`] | clock, randomness, network, disk and stores, which the simulator replaces |
//! | [`documents`] | revising the documents that clients read |
//! | [`drain`] | moving clients away before the node stops |
//! | [`feature`] | the feature level of the cluster |
//! | [`feeds`] | change feeds and message streams |
//! | [`status`], `first_status` | status of the node and its cluster |
//! | [`sys_topics`] | the topics below `$SYS` |
//! | `history` | the recent load of all members |
//! | [`jobs`] | the status of jobs, and the choice of their nodes |
//! | [`lists`] | lists of topics and their cursors |
//! | [`members`] | membership changes |
//! | [`metrics`] | metrics |
//! | [`needle`] | search for a text, ignoring case |
//! | [`sessions`] | waiting messages of sessions and groups |
//! | `refusals`, `password_cache` | what the nodes tell each other about logins |
//! | [`peer_requests`], [`events`] | requests and events from other nodes |
//! | this one | the [`Service`] itself |

pub mod clients;
pub mod components;
pub mod documents;
pub mod drain;
pub mod events;
pub mod feature;
pub mod feeds;
mod first_status;
mod history;
pub mod jobs;
pub mod lists;
pub mod members;
pub mod metrics;
pub mod needle;
mod password_cache;
pub mod peer_requests;
mod refusals;
pub mod sessions;
pub mod status;
pub mod sys_topics;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::Duration;

use banyan_alarms::{AlarmKind, Alarms};
use banyan_broker::Broker;
pub use banyan_consensus::members::plan::MemberPlan;
use banyan_consensus::{Applied, Replica};
use banyan_core::command::{Command, Event, Operation};
use banyan_core::control::ControlNames;
use banyan_core::state::{Receiver, StateView};
pub use banyan_delivery::session::Connecting;
use banyan_delivery::session::Registry;
pub use banyan_origin::{Answers, Completion, ProposeError, Reply, RequestId};
use banyan_origin::{Origin, message};
use banyan_peer::{Lane, Peers, kinds};
use banyan_runtime::net::Net;
use banyan_runtime::random::Random;
use banyan_runtime::trace::{Telemetry, context};
use banyan_security::{Access, Authenticator, AuthenticatorSettings, Refused, Rules};
use banyan_views::{ViewParts, Views};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, MissedTickBehavior};

use self::drain::{Drain, DrainState};
use self::lists::{LIST_VIEWS_MAX, ListViews};
use self::metrics::{ConnectionGauges, ReadCounts};
use self::status::Windows;
pub use self::status::{ClusterStatus, MemberRole, MemberStatus, NodeStatus};
use crate::components::Components;

/// A node is not ready if it needs longer than this to apply entries that it knows to be committed.
const APPLY_LAG_MAX: Duration = Duration::from_secs(1);

/// Interval for removing the turns of ended shared groups.
const GROUPS_INTERVAL: Duration = Duration::from_secs(5);

/// Tolerated error of a node's estimate of log time.
const CONNECT_SLACK: Duration = Duration::from_secs(5);

/// Consistency of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consistency {
    /// Not older than any write acknowledged before, on any node.
    Linearizable,
    /// The state that this node has applied.
    Local,
    /// Not older than this revision.
    AtLeast(u64),
}

/// Why a read failed. It had no effect; another node may succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No quorum, or this node lags behind.
    #[error("{0}")]
    Unavailable(String),
}

/// Settings of the service.
#[derive(Debug, Clone)]
pub struct ServiceSettings {
    /// Timeout of a linearizable read.
    pub read_timeout: Duration,
    /// Time that a write waits for its outcome.
    pub write_timeout: Duration,
    /// How long the view of a list's cursor is kept after its last use.
    pub view_lease: Duration,
    /// Clients per second that a drain disconnects by default; 0: all at once.
    pub drain_rate: u32,
    /// Addresses of this node.
    pub identity: Identity,
    /// The node's data directory.
    pub data_dir: PathBuf,
    /// Counts client connections.
    pub connections: ConnectionGauges,
    /// How clients are let in.
    pub authenticator: AuthenticatorSettings,
    /// The user properties that have a meaning.
    pub control_names: ControlNames,
}

/// A node's addresses.
#[derive(Debug, Clone, Default)]
pub struct Identity {
    /// Address for redirected MQTT clients; empty: none.
    pub mqtt_address: String,
    /// The same, with TLS.
    pub mqtts_address: String,
    /// Address for HTTP clients; that of the first listener.
    pub http_address: String,
    /// The origin at which browsers reach it, `SCHEME://HOST[:PORT]`.
    pub http_origin: Option<String>,
}

/// The service of a node; cheap to clone.
#[derive(Clone)]
pub struct Service(Arc<Inner>);

struct Inner {
    settings: ServiceSettings,
    components: Components,
    replica: Arc<Replica>,
    origin: Origin,
    registry: Registry,
    broker: Arc<Broker>,
    delivery: Arc<banyan_delivery::Context>,
    peers: Peers,
    alarms: Alarms,
    authenticator: Authenticator,
    drain: Drain,
    list_views: ListViews,
    views: Arc<Views>,
    subtrees: documents::OpenSubtrees,
    feed_turns: Semaphore,
    inspections: Arc<Semaphore>,
    /// The last receiver of each shared subscription, for events of QoS 0.
    turns: Mutex<BTreeMap<Bytes, Bytes>>,
    revision: watch::Receiver<u64>,
    heard: watch::Receiver<Option<Instant>>,
    reads: ReadCounts,
    windows: Windows,
    history: history::History,
    started: Instant,
}

impl Service {
    /// The service of a running replica.
    #[must_use]
    #[expect(clippy::too_many_arguments, reason = "the components of a node that handle requests")]
    pub fn new(
        settings: ServiceSettings,
        components: Components,
        replica: Arc<Replica>,
        origin: Origin,
        registry: Registry,
        broker: Arc<Broker>,
        peers: Peers,
        alarms: Alarms,
    ) -> Self {
        let fatal = replica.fatal().clone();
        let (revision_sender, revision) = watch::channel(replica.view().revision);
        fatal.spawn("revision", follow_revision(replica.follow_applied(), revision_sender));
        let (heard_sender, heard) = watch::channel(None);
        fatal.spawn("readiness", follow_readiness(Arc::clone(&replica), heard_sender));
        let rules = {
            let replica = Arc::clone(&replica);
            Rules::new(replica.follow_directory(), replica.enforced_revision(), move || {
                replica.log_time_us()
            })
        };
        let catch_up = {
            let (replica, timeout) = (Arc::clone(&replica), settings.read_timeout);
            Arc::new(move || -> BoxFuture<'static, ()> {
                let replica = Arc::clone(&replica);
                // Without a quorum the rules of this node decide.
                Box::pin(async move { drop(replica.catch_up(Instant::now() + timeout).await) })
            })
        };
        let views = Views::new(ViewParts {
            directory: settings.data_dir.join("views"),
            lease: settings.view_lease,
            indexes: Arc::clone(&components.indexes),
            functions: Arc::clone(&components.functions),
            replica: Arc::clone(&replica),
            origin: origin.clone(),
            peers: peers.clone(),
            alarms: alarms.clone(),
        });
        let inner = Arc::new(Inner {
            authenticator: Authenticator::new(rules, settings.authenticator, &*components.random, catch_up),
            list_views: ListViews::new(settings.view_lease, LIST_VIEWS_MAX),
            views: Arc::clone(&views),
            settings,
            components,
            delivery: Arc::new(banyan_delivery::Context {
                broker: Arc::clone(&broker),
                state: Arc::<Replica>::clone(&replica),
                views: Some(views),
            }),
            replica,
            origin,
            registry,
            broker,
            peers,
            alarms,
            drain: Drain::default(),
            subtrees: documents::OpenSubtrees::default(),
            feed_turns: Semaphore::new(feeds::FEED_TURNS),
            inspections: Arc::new(Semaphore::new(sessions::INSPECTIONS_MAX)),
            turns: Mutex::default(),
            revision,
            heard,
            reads: ReadCounts::default(),
            windows: Windows::default(),
            history: history::History::default(),
            started: Instant::now(),
        });
        fatal.spawn("ended groups", remove_ended_groups(Arc::downgrade(&inner)));
        fatal.spawn(
            "password cache",
            password_cache::learn_from_members(Arc::downgrade(&inner)),
        );
        Self(inner)
    }

    /// This node's id.
    #[must_use]
    pub fn node_id(&self) -> u64 {
        self.0.replica.node_id()
    }

    /// The cluster's id; 0 until it is founded.
    #[must_use]
    pub fn cluster_id(&self) -> u64 {
        self.0.peers.identity().cluster_id()
    }

    /// The node's data directory.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        &self.0.settings.data_dir
    }

    /// With less free space on the disk of the data directory, the cluster refuses writes. Bytes.
    #[must_use]
    pub fn disk_floor_bytes(&self) -> u64 {
        self.0.alarms.floor_bytes()
    }

    /// Wall-clock time, microseconds since the epoch.
    #[must_use]
    pub fn now_us(&self) -> u64 {
        self.0.components.clock.now_us()
    }

    /// Reports traces of individual operations.
    #[must_use]
    pub fn telemetry(&self) -> &Telemetry {
        self.0.origin.telemetry()
    }

    /// Estimated log time, microseconds since the epoch. It also advances while nothing is written.
    #[must_use]
    pub fn log_time_us(&self) -> u64 {
        self.0.replica.log_time_us()
    }

    /// Randomness; that of the operating system unless the node is simulated.
    #[must_use]
    pub fn randomness(&self) -> &dyn Random {
        &*self.0.components.random
    }

    /// The network; that of the operating system unless the node is simulated.
    #[must_use]
    pub fn net(&self) -> &dyn Net {
        &*self.0.components.net
    }

    /// Random bits, not for secrets.
    #[must_use]
    pub fn random(&self) -> u64 {
        self.0.components.random.next_u64()
    }

    /// Lets clients in.
    #[must_use]
    pub fn authenticator(&self) -> &Authenticator {
        &self.0.authenticator
    }

    /// The user properties that have a meaning at this node.
    #[must_use]
    pub fn control_names(&self) -> ControlNames {
        self.0.settings.control_names
    }

    /// Proposes `command` for a client with `access`. `completion` gets the outcome within the write timeout, when this node
    /// applies the command. Never blocks.
    ///
    /// While disk space is low, commands that add to the state are refused; those that delete or end something are not.
    pub fn propose(&self, access: &Arc<Access>, command: impl Into<Command>, completion: Completion) {
        let command = command.into();
        let adds = command.adds_data();
        match self.0.alarms.refusal().filter(|_| adds) {
            Some(reason) => self
                .0
                .origin
                .refuse(&command.operation, completion, ProposeError::Full(reason)),
            None => self.0.origin.propose_as(Some(access), command, completion),
        }
    }

    /// Proposes `command` for a client with `access`, and waits for its outcome.
    ///
    /// # Errors
    /// The command had no effect, or its outcome is unknown.
    pub async fn write(&self, access: &Arc<Access>, command: impl Into<Command>) -> Reply {
        let (completion, reply) = Completion::oneshot();
        self.propose(access, command, completion.beneath(context::current()));
        // A dropped completion also sends a result, so the channel never closes without one.
        reply
            .await
            .unwrap_or_else(|_| Err(ProposeError::Unknown("the node is stopping".to_owned())))
    }

    /// Sends an event of QoS 0 of a client with `access` to the subscribers on all nodes, best effort.
    ///
    /// # Errors
    /// The client may not publish it.
    pub fn publish_event(&self, access: &Access, event: Event) -> Result<(), Refused> {
        let rules = events::enforced_rules(&self.0.replica.directory());
        let operation = Operation::Event(event);
        access.authorize(&operation)?;
        if let Operation::Event(event) = operation {
            self.send_event(event, rules);
        }
        Ok(())
    }

    fn send_event(&self, mut event: Event, rules: u64) {
        // All members at this feature level can decode it.
        event.metadata.lower_to(self.feature_level());
        let members = self.0.replica.members();
        if members.len() > 1 {
            let encoded = message::encode_event(&event, rules);
            for member in members.iter().filter(|member| member.node_id != self.node_id()) {
                // Best effort: nodes that are not connected miss it.
                let _ = self
                    .0
                    .peers
                    .send(member.node_id, Lane::Origin, kinds::EVENT, encoded.clone());
            }
        }
        if self.0.replica.has_groups() {
            self.share_event(&event, rules);
        }
        self.0.broker.dispatch_event(event, self.log_time_us());
    }

    /// Sends an event of QoS 0 to one member of each matching shared subscription, best effort.
    fn share_event(&self, event: &Event, rules: u64) {
        let view = self.local_view();
        let receivers = view.shared_receivers(&event.topic, &mut self.0.turns.lock());
        for receiver in receivers {
            let Receiver {
                node_id,
                fence,
                subscription_id,
                ..
            } = receiver;
            if node_id == self.node_id() {
                let log_time_us = self.log_time_us();
                let broker = &self.0.broker;
                broker.deliver_event(fence, subscription_id, event.clone(), log_time_us);
            } else {
                let body = message::encode_shared_event(fence, subscription_id, &message::encode_event(event, rules));
                let _ = self.0.peers.send(node_id, Lane::Origin, kinds::SHARED_EVENT, body);
            }
        }
    }

    /// Number of shared groups for which this node stores the last receiver of events of QoS 0.
    #[must_use]
    pub fn group_turn_count(&self) -> usize {
        self.0.turns.lock().len()
    }

    /// Returns a view with the requested consistency.
    ///
    /// # Errors
    /// No such view was available in time.
    pub async fn read(&self, consistency: Consistency) -> Result<StateView, ReadError> {
        let begun = Instant::now();
        let view = self.read_from(begun, consistency).await;
        let ended = Instant::now();
        self.0.reads.record(consistency, ended - begun, view.is_ok());
        if let Some(parent) = context::current() {
            let outcome = if view.is_ok() { "fresh" } else { "unavailable" };
            self.telemetry()
                .report_part("wait for consistency", outcome, (begun, ended), parent);
        }
        view
    }

    async fn read_from(&self, begun: Instant, consistency: Consistency) -> Result<StateView, ReadError> {
        let deadline = begun + self.0.settings.read_timeout;
        match consistency {
            Consistency::Local => {}
            Consistency::Linearizable => {
                let caught_up = self.0.replica.catch_up(deadline).await;
                caught_up.map_err(|error| ReadError::Unavailable(error.to_string()))?;
            }
            Consistency::AtLeast(revision) => {
                let mut applied = self.0.revision.clone();
                let reached = applied.wait_for(|applied| *applied >= revision);
                match tokio::time::timeout_at(deadline, reached).await {
                    Ok(Ok(_)) => {}
                    _ => {
                        let reason = format!("this node did not reach revision {revision} in time");
                        return Err(ReadError::Unavailable(reason));
                    }
                }
            }
        }
        self.view_of_this_cluster(deadline).await
    }

    /// Returns a view of the applied state. In a restored or recovered cluster it waits for the first entry: until then revisions
    /// are those of the former cluster, and cursors of its readers would seem valid.
    async fn view_of_this_cluster(&self, deadline: Instant) -> Result<StateView, ReadError> {
        let view = self.0.replica.view();
        if !view.position().is_founding() {
            return Ok(view);
        }
        let mut applied = self.0.replica.follow_applied();
        loop {
            let view = self.0.replica.view();
            if !view.position().is_founding() {
                return Ok(view);
            }
            if !matches!(tokio::time::timeout_at(deadline, applied.changed()).await, Ok(Ok(()))) {
                let reason =
                    "this cluster was restored and has committed no entry yet: start a majority of its members";
                return Err(ReadError::Unavailable(reason.to_owned()));
            }
        }
    }

    /// A view of the state that this node has applied.
    #[must_use]
    pub fn local_view(&self) -> StateView {
        self.0.replica.view()
    }

    /// Subscribes to the revision that this node has applied.
    #[must_use]
    pub fn applied_revision(&self) -> watch::Receiver<u64> {
        self.0.revision.clone()
    }

    /// Must be called before proposing a `Connect` of `client_id`.
    #[must_use]
    pub fn connecting(&self, client_id: Bytes) -> Connecting {
        let timeout = self.0.settings.write_timeout + CONNECT_SLACK;
        let timeout_us = u64::try_from(timeout.as_micros()).unwrap_or(u64::MAX);
        let applied_before_us = self.log_time_us().saturating_add(timeout_us);
        self.0.registry.connecting(client_id, applied_before_us)
    }

    /// Alarms of this node and the others.
    #[must_use]
    pub fn alarms(&self) -> &Alarms {
        &self.0.alarms
    }

    /// The indexes of views.
    #[must_use]
    pub fn views(&self) -> &Arc<Views> {
        &self.0.views
    }

    /// Clients and subscriptions of this node.
    #[must_use]
    pub fn broker(&self) -> &Arc<Broker> {
        &self.0.broker
    }

    /// Greatest possible age of this node's state: time since it was last in contact with the cluster and had applied
    /// everything committed by then; `None` if that has not happened since its start.
    #[must_use]
    pub fn staleness(&self) -> Option<Duration> {
        self.0.heard.borrow().map(|at| at.elapsed())
    }

    /// Waits until this node [is ready](Self::is_ready), at most `timeout`; returns at once while it drains.
    ///
    /// # Errors
    /// The reason why it is not ready, as readable text.
    pub async fn wait_until_ready(&self, timeout: Duration) -> Result<(), String> {
        let mut heard = self.0.heard.clone();
        let ready = async {
            loop {
                heard.mark_unchanged();
                if self.is_ready().is_ok() {
                    return;
                }
                // The value changes ten times a second while the node is in contact with the cluster, and never without
                // contact.
                if heard.changed().await.is_err() {
                    std::future::pending::<()>().await;
                }
            }
        };
        tokio::select! {
            biased;
            () = self.0.drain.begins() => {}
            _ = tokio::time::timeout(timeout, ready) => {}
        }
        self.is_ready()
    }

    /// Whether this node can serve writes and linearizable reads, according to its own information.
    ///
    /// # Errors
    /// The reason why it cannot, as readable text.
    pub fn is_ready(&self) -> Result<(), String> {
        match self.0.drain.state() {
            DrainState::Serving => {}
            DrainState::Draining => {
                return Err(format!("draining: {} clients left", self.0.broker.client_count()));
            }
            DrainState::ReadyToStop => return Err("drained: ready to stop".to_owned()),
        }
        if self.0.replica.member_goals().is_leaving(self.node_id()) {
            return Err("this node is leaving the cluster".to_owned());
        }
        if let Some(reason) = self.0.peers.identity().wait_reason() {
            return Err(format!("the cluster is not founded yet: {reason}"));
        }
        if !*self.0.origin.is_open().borrow() {
            return Err("this node has not joined the cluster yet".to_owned());
        }
        if self.0.replica.leadership().leader.is_none() {
            return Err("no quorum: no leader is known".to_owned());
        }
        if self.0.alarms.is_raised(AlarmKind::NoQuorum) {
            return Err("this node has no contact with a leader that has a quorum".to_owned());
        }
        if self.staleness().is_none_or(|age| age > APPLY_LAG_MAX) {
            return Err("this node lags behind the cluster".to_owned());
        }
        if self.authenticator().is_waiting() {
            return Err("the first administrator (`admin_password_file`) does not exist yet".to_owned());
        }
        Ok(())
    }
}

async fn follow_revision(mut applied: watch::Receiver<Applied>, revision: watch::Sender<u64>) {
    loop {
        let now = applied.borrow_and_update().revision;
        revision.send_if_modified(|former| std::mem::replace(former, now) != now);
        if applied.changed().await.is_err() {
            return;
        }
    }
}

/// Removes the turns of ended shared groups until the service is dropped.
async fn remove_ended_groups(service: Weak<Inner>) {
    let mut tick = tokio::time::interval(GROUPS_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        let Some(service) = service.upgrade() else { return };
        if !service.turns.lock().is_empty() {
            let view = service.replica.view();
            view.remove_ended_groups(&mut service.turns.lock());
        }
    }
}

/// Records when this node was last in contact with the cluster and had applied everything committed by then.
async fn follow_readiness(replica: Arc<Replica>, heard: watch::Sender<Option<Instant>>) {
    let mut tick = tokio::time::interval(Duration::from_millis(100));
    let mut target: Option<(u64, Instant)> = None;
    loop {
        tick.tick().await;
        if heard.is_closed() {
            return;
        }
        if !replica.has_contact().await {
            target = None;
            continue;
        }
        let progress = replica.progress();
        let (index, since) = *target.get_or_insert((progress.committed_index, Instant::now()));
        if replica.applied().index >= index {
            heard.send_replace(Some(since));
            target = None;
        }
    }
}
