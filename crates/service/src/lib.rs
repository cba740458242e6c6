//! The API that MQTT and HTTP use: propose, read, watch.
//!
//! Transports do not access consensus or storage. They use the parts of the [`Service`]. Each part has its own state, and holds only
//! the [`Layers`] and the other parts that it needs. The modules from `cluster` to `health` use only those above them in this table.
//!
//! | module | responsibility |
//! |---|---|
//! | [`cluster`] | status and readiness, membership, the feature level, and drains |
//! | [`mod@write`] | commands, events of QoS 0, and keep rules |
//! | [`read`] | values, lists, changes, histories and documents |
//! | [`clients`] | MQTT connections, their sessions and groups, and logins |
//! | [`objects`] | queries of objects, once and live |
//! | [`jobs`] | sync jobs, sinks, sources and alerts |
//! | [`definitions`] | what all kinds of definitions have in common |
//! | [`health`] | the memory limit, metrics and `$SYS` |
//! | [`peer_requests`] | passes the requests of other nodes to these parts |
//! | [`components`] | clock, randomness, network, disk and stores, which the simulator replaces |

pub mod clients;
pub mod cluster;
pub mod components;
pub mod counts;
pub mod definitions;
pub mod health;
pub mod jobs;
mod layers;
pub mod objects;
pub mod peer_requests;
pub mod read;
#[cfg(test)]
mod testing;
pub mod write;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use banyan_broker::Broker;
use banyan_budget::Budgets;
pub use banyan_consensus::members::plan::MemberPlan;
use banyan_core::command::{ChangeSink, Operation};
use banyan_core::control::ControlNames;
use banyan_core::keyspace::job::Sink;
use banyan_core::state::{Definitions, Retention, StateSnapshot};
use banyan_core::topic::OrdinaryRoots;
pub use banyan_origin::{Answers, Completion, News, ProposeError, Reply, RequestId};
use banyan_runtime::metrics::{Families, process};
use banyan_runtime::net::Net;
use banyan_runtime::random::Random;
use banyan_runtime::tasks::Tasks;
use banyan_runtime::trace::Telemetry;
use banyan_security::{Authenticator, AuthenticatorSettings, Rules};
use banyan_views::{ViewParts, Views};
use futures_util::future::BoxFuture;

use self::clients::Clients;
pub use self::clients::Connecting;
use self::clients::connections::Connections;
use self::clients::disconnects::{Disconnects, Recorder};
use self::clients::enforcer::Enforcer;
use self::clients::groups::{Ages, Groups};
use self::clients::issuer_keys::IssuerKeys;
use self::clients::logins::Logins;
use self::clients::sessions::Inspector;
use self::cluster::drain::Drain;
use self::cluster::drainer::Drainer;
use self::cluster::expiry::Expiry;
use self::cluster::feature::Levels;
use self::cluster::freshness::FreshnessMonitor;
use self::cluster::last_backup::LastBackup;
use self::cluster::load_statistics::LoadStatistics;
use self::cluster::members::Members;
use self::cluster::readiness::{Readiness, WhileCopying};
use self::cluster::status::Status;
pub use self::cluster::status::{ClusterStatus, Identity, MemberRole, MemberStatus, NodeStatus};
use self::health::memory::{MemoryLimiter, MemorySettings};
use self::health::metrics::{ConnectionGauges, NodeMetrics};
use self::health::sys_topics::SysTopics;
use self::jobs::alerts::Alerts;
use self::jobs::local_node::{LocalNode, NodeHandle, WithDefinitions};
use self::jobs::scheduler::Scheduler;
use self::jobs::sinks::Sinks;
pub use self::layers::Layers;
use self::objects::Objects;
use self::read::documents::Documents;
use self::read::feeds::Feeds;
use self::read::lists::Lists;
use self::read::reader::Reader;
pub use self::read::reader::{Consistency, ReadError};
use self::write::events::Events;
use self::write::keeps::Keeps;
use self::write::writer::Writer;

/// Settings of the service.
#[derive(Debug, Clone)]
pub struct ServiceSettings {
    /// Timeout of a linearizable read.
    pub read_timeout: Duration,
    /// Time that a write waits for its outcome.
    pub write_timeout: Duration,
    /// Age of the state from which subscribers and feeds are ended.
    pub node_lost: Duration,
    /// How long the snapshot of a list's cursor is kept after its last use.
    pub snapshot_lease: Duration,
    /// The limit of the memory, and how it is measured.
    pub memory: MemorySettings,
    /// Clients per second that a drain disconnects by default; 0: all at once.
    pub drain_rate: u32,
    /// Addresses of this node.
    pub identity: Identity,
    /// The node's data directory.
    pub data_dir: PathBuf,
    /// The file with the key under which successful password checks are stored.
    pub password_cache_key_file: Option<PathBuf>,
    /// Counts client connections.
    pub connections: ConnectionGauges,
    /// Records the ends of MQTT connections.
    pub disconnects: Arc<Recorder>,
    /// Which requests are served until this node has copied the state for the first time.
    pub while_copying: WhileCopying,
    /// How clients are let in.
    pub authenticator: AuthenticatorSettings,
    /// The user properties that have a meaning.
    pub control_names: ControlNames,
    /// The roots with `$` that clients may write.
    pub ordinary_roots: OrdinaryRoots,
    /// The limits for messages that wait.
    pub retention: Retention,
}

/// The service of a node; cheap to clone.
#[derive(Clone)]
pub struct Service(Arc<Inner>);

struct Inner {
    settings: ServiceSettings,
    layers: Layers,
    parts: Parts,
    scheduler: Arc<Scheduler>,
}

/// Defines the parts of the service, with a method that returns each.
macro_rules! parts {
    ($($(#[$doc:meta])+ $name:ident: $part:ty,)+) => {
        struct Parts {
            $($name: $part,)+
        }

        impl Service {
            $($(#[$doc])+ #[must_use] pub fn $name(&self) -> &$part { &self.0.parts.$name })+
        }
    };
}

parts! {
    /// Reads of the state.
    reader: Arc<Reader>,
    /// Writes to the state.
    writer: Writer,
    /// Events of QoS 0.
    events: Arc<Events>,
    /// Lists of topics.
    lists: Arc<Lists>,
    /// Queries of objects.
    objects: Arc<Objects>,
    /// Change feeds and message streams.
    feeds: Arc<Feeds>,
    /// The indexes of views.
    views: Arc<Views>,
    /// The documents of sync.
    documents: Arc<Documents>,
    /// The sinks.
    sinks: Arc<Sinks>,
    /// The alerts.
    alerts: Arc<Alerts>,
    /// The keep rules.
    keeps: Keeps,
    /// MQTT clients.
    clients: Clients,
    /// The open MQTT connections at all members.
    connections: Connections,
    /// The MQTT connections that have ended.
    disconnects: Disconnects,
    /// The groups of shared subscriptions.
    groups: Arc<Groups>,
    /// Requests that examine all sessions or groups.
    inspector: Inspector,
    /// Checks credentials.
    authenticator: Arc<Authenticator>,
    /// The keys of identity providers.
    issuer_keys: IssuerKeys,
    /// The logins at all members.
    logins: Arc<Logins>,
    /// The age of this node's state.
    freshness: FreshnessMonitor,
    /// Whether this node can serve clients.
    readiness: Arc<Readiness>,
    /// The status of this node and its cluster.
    status: Arc<Status>,
    /// Certificates and tokens that will expire.
    expiry: Arc<Expiry>,
    /// The last backup from this node.
    last_backup: Arc<LastBackup>,
    /// The recent load of all members.
    load_statistics: Arc<LoadStatistics>,
    /// The feature level.
    levels: Arc<Levels>,
    /// Membership changes.
    members: Members,
    /// Whether this node is draining.
    drain: Arc<Drain>,
    /// Orders to drain a node.
    drainer: Arc<Drainer>,
    /// The memory of this node.
    memory: Arc<MemoryLimiter>,
    /// The topics beneath `$SYS`.
    sys_topics: SysTopics,
}

impl Service {
    /// Creates the service. `tasks` must run as long as it answers requests.
    #[must_use]
    pub fn new(settings: ServiceSettings, layers: &Layers, events: Arc<Events>, tasks: &Tasks) -> Self {
        let issuer_keys = IssuerKeys::new(layers, settings.read_timeout);
        let authenticator = Arc::new(new_authenticator(&settings, layers, &issuer_keys));
        let drain = Arc::default();
        let reader = Arc::new(Reader::new(layers, settings.read_timeout, tasks));
        let freshness = FreshnessMonitor::new(layers, settings.node_lost, tasks);
        let views = new_views(&settings, layers);
        let readiness = Arc::new(Readiness::new(
            layers,
            &authenticator,
            &drain,
            &views,
            settings.while_copying,
            freshness.clone(),
        ));
        let expiry = Arc::new(Expiry::new(layers, &authenticator));
        let last_backup = Arc::new(LastBackup::open(
            Arc::clone(&layers.components.disk),
            &settings.data_dir,
        ));
        let status = Arc::new(Status::new(
            layers,
            &readiness,
            &expiry,
            &last_backup,
            settings.identity.clone(),
        ));
        let levels = Arc::new(Levels::new(layers, &status));
        let lists = Arc::new(Lists::new(layers, settings.snapshot_lease, settings.read_timeout));
        let feeds = Arc::new(Feeds::new(layers, &reader));
        let objects = Arc::new(Objects::new(layers, &lists, &feeds));
        let alerts = Arc::new(Alerts::new(layers, &reader, objects.columns()));
        let memory = MemoryLimiter::new(
            layers,
            settings.memory.clone(),
            &lists,
            &views,
            objects.columns(),
            &alerts,
            &authenticator,
        );
        let parts = Parts {
            writer: Writer::new(layers),
            documents: Arc::new(Documents::new(layers)),
            sinks: Arc::new(Sinks::new(layers, settings.retention)),
            keeps: Keeps::new(layers),
            clients: Clients::new(layers, &views, settings.write_timeout),
            connections: Connections::new(layers),
            disconnects: Disconnects::new(layers, &settings.disconnects),
            groups: Arc::new(Groups::new(layers)),
            inspector: Inspector::new(),
            logins: Arc::new(Logins::new(
                layers,
                &authenticator,
                &settings.data_dir,
                settings.password_cache_key_file.as_deref(),
            )),
            load_statistics: Arc::new(LoadStatistics::new(layers, &status)),
            members: Members::new(layers),
            drainer: Arc::new(Drainer::new(layers, &status, &drain, settings.drain_rate)),
            memory: Arc::new(memory),
            sys_topics: SysTopics::new(layers, &status, &views),
            objects,
            lists,
            feeds,
            alerts,
            reader,
            events,
            views,
            authenticator,
            issuer_keys,
            freshness,
            readiness,
            expiry,
            last_backup,
            status,
            levels,
            drain,
        };
        let scheduler = Arc::new(Scheduler::new(layers, &parts.readiness, &parts.drain, &parts.sinks));
        Self(Arc::new(Inner {
            settings,
            layers: layers.clone(),
            parts,
            scheduler,
        }))
    }

    /// Starts the tasks that run while this node accepts clients.
    pub fn start_chores(&self, tasks: &Tasks) {
        let Inner {
            settings,
            layers,
            parts,
            scheduler,
        } = &*self.0;
        let enforcer = Arc::new(Enforcer::new(layers, &parts.authenticator, settings.drain_rate));
        tasks.spawn("rules", enforcer.follow_rules());
        tasks.spawn("password checks", Arc::clone(&parts.logins).follow_password_checks());
        tasks.spawn("password cache", Arc::clone(&parts.logins).maintain_password_cache());
        tasks.spawn("outdated hashes", Arc::clone(&parts.logins).replace_outdated_hashes());
        tasks.spawn(
            "unstored messages",
            Arc::clone(&parts.events).report_unstored(layers.clone()),
        );
        tasks.spawn("ended groups", Arc::clone(&parts.events).remove_ended_groups());
        tasks.spawn(
            "disconnects",
            Arc::clone(&settings.disconnects).keep_reporting(layers.alarms.clone()),
        );
        tasks.spawn("groups", Arc::clone(&parts.groups).keep_watching());
        tasks.spawn(
            "unacknowledged messages",
            clients::unacknowledged::keep_bounding(layers.clone()),
        );
        tasks.spawn("load statistics", Arc::clone(&parts.load_statistics).keep_recording());
        tasks.spawn("documents", Arc::clone(&parts.documents).wake_readers());
        tasks.spawn("job placement", Arc::clone(scheduler).keep_spreading());
        tasks.spawn("alerts", Arc::clone(&parts.alerts).keep_running());
        tasks.spawn("alarms of drops", health::accounting::keep_watching(layers.clone()));
        tasks.spawn("alarms of rules", definitions::alarms::keep_watching(layers.clone()));
        tasks.spawn("alarms of jobs", Arc::clone(scheduler).keep_watching());
        tasks.spawn(
            "counts of sinks",
            Arc::clone(&parts.sinks).keep_counting(Arc::clone(&parts.groups)),
        );
        tasks.spawn("alarm of keep rules", parts.keeps.clone().keep_watching());
        tasks.spawn(
            "notice of histories",
            read::past::shortfall::keep_watching(layers.clone()),
        );
        tasks.spawn("memory", Arc::clone(&parts.memory).keep_bounding());
        tasks.spawn("views", Arc::clone(&parts.views).run());
        tasks.spawn_finite(Arc::clone(&parts.readiness).await_indexes());
    }

    /// Adds all metrics of this node except those of its transports. Briefly takes the locks of log, state and index, and reads files.
    pub fn gather(&self, families: &mut Families) {
        let Inner {
            settings,
            layers,
            parts,
            scheduler,
        } = &*self.0;
        let node = NodeMetrics {
            layers,
            reader: &parts.reader,
            readiness: &parts.readiness,
            freshness: &parts.freshness,
            last_backup: &parts.last_backup,
            authenticator: &parts.authenticator,
            issuer_keys: &parts.issuer_keys,
            connections: &settings.connections,
        };
        node.gather(families);
        parts.disconnects.recorder().gather(families);
        parts.groups.gather(families);
        health::accounting::gather(layers, families);
        parts.expiry.gather(families);
        parts.views.gather(families);
        scheduler.gather(families);
        parts.keeps.gather(families);
        parts.objects.gather(families);
        parts.memory.gather(families);
        process::gather(families, &settings.data_dir);
    }

    /// The budgets that all clients of this node share.
    #[must_use]
    pub fn budgets(&self) -> &Arc<Budgets> {
        self.0.layers.broker.budgets()
    }

    /// This node's id.
    #[must_use]
    pub fn node_id(&self) -> u64 {
        self.0.layers.replica.node_id()
    }

    /// The cluster's id; 0 until it is founded.
    #[must_use]
    pub fn cluster_id(&self) -> u64 {
        self.0.layers.peers.identity().cluster_id()
    }

    /// The node's data directory.
    #[must_use]
    pub fn data_dir(&self) -> &Path {
        &self.0.settings.data_dir
    }

    /// With less free space on the disk of the data directory, the cluster refuses writes. Bytes.
    #[must_use]
    pub fn disk_floor_bytes(&self) -> u64 {
        self.0.layers.alarms.floor_bytes()
    }

    /// The least free space of a voter that has reported it, bytes.
    #[must_use]
    pub fn least_free_bytes(&self) -> Option<u64> {
        let members = self.0.layers.replica.members();
        let disks = members
            .iter()
            .filter(|member| member.voter)
            .filter_map(|member| self.0.layers.alarms.vitals_of(member.node_id)?.disk);
        disks.map(|disk| disk.free_bytes).min()
    }

    /// The time on which the machines of the voters agree, or else that of this one, microseconds since the epoch.
    #[must_use]
    pub fn now_us(&self) -> u64 {
        self.0.layers.now_us()
    }

    /// The time of this machine, microseconds since the epoch.
    #[must_use]
    pub fn machine_time_us(&self) -> u64 {
        self.0.layers.components.clock.now_us()
    }

    /// Reports traces of individual operations.
    #[must_use]
    pub fn telemetry(&self) -> &Telemetry {
        self.0.layers.origin.telemetry()
    }

    /// Estimated log time, microseconds since the epoch. It also advances while nothing is written.
    #[must_use]
    pub fn log_time_us(&self) -> u64 {
        self.0.layers.replica.log_time_us()
    }

    /// Randomness; that of the operating system unless the node is simulated.
    #[must_use]
    pub fn randomness(&self) -> &dyn Random {
        &*self.0.layers.components.random
    }

    /// The network; that of the operating system unless the node is simulated.
    #[must_use]
    pub fn net(&self) -> &dyn Net {
        &*self.0.layers.components.net
    }

    /// Random bits, not for secrets.
    #[must_use]
    pub fn random(&self) -> u64 {
        self.0.layers.components.random.next_u64()
    }

    /// The user properties that have a meaning at this node.
    #[must_use]
    pub fn control_names(&self) -> ControlNames {
        self.0.settings.control_names
    }

    /// The roots with `$` that clients of this node may write.
    #[must_use]
    pub fn ordinary_roots(&self) -> &OrdinaryRoots {
        &self.0.settings.ordinary_roots
    }

    /// This node, for its outbound connections.
    #[must_use]
    pub fn handle(&self) -> NodeHandle {
        Arc::new(self.clone())
    }

    /// As [`handle`](Self::handle), for checking a job against the definitions in `state`.
    #[must_use]
    pub fn handle_at(&self, state: &StateSnapshot) -> NodeHandle {
        Arc::new(WithDefinitions(self.handle(), state.definitions().clone()))
    }
}

impl LocalNode for Service {
    fn id(&self) -> u64 {
        self.node_id()
    }

    fn cluster_id(&self) -> u64 {
        self.cluster_id()
    }

    fn is_ready(&self) -> bool {
        self.readiness().check().is_ok()
    }

    fn log_time_us(&self) -> u64 {
        self.log_time_us()
    }

    fn now_us(&self) -> u64 {
        self.now_us()
    }

    fn random(&self) -> u64 {
        self.random()
    }

    fn net(&self) -> &dyn Net {
        self.net()
    }

    fn control_names(&self) -> ControlNames {
        self.control_names()
    }

    fn ordinary_roots(&self) -> &OrdinaryRoots {
        self.ordinary_roots()
    }

    fn data_dir_and_floor(&self) -> (&Path, u64) {
        (self.data_dir(), self.disk_floor_bytes())
    }

    fn broker(&self) -> &Broker {
        &self.0.layers.broker
    }

    fn ages(&self) -> Ages {
        self.groups().ages()
    }

    fn definitions(&self) -> Definitions {
        self.0.layers.replica.definitions()
    }

    fn snapshot(&self) -> StateSnapshot {
        self.reader().local()
    }

    fn read(&self) -> BoxFuture<'_, Result<StateSnapshot, ReadError>> {
        Box::pin(self.reader().read(Consistency::Linearizable))
    }

    fn write(&self, operation: Operation) -> BoxFuture<'_, Reply> {
        Box::pin(self.writer().write_as_node(operation))
    }

    fn postpone_report(&self, sink: &Sink, report: ChangeSink) -> bool {
        self.sinks().postpone(sink, report)
    }
}

fn new_authenticator(settings: &ServiceSettings, layers: &Layers, keys: &IssuerKeys) -> Authenticator {
    let replica = Arc::clone(&layers.replica);
    let rules = Rules::new(replica.follow_directory(), replica.enforced_revision(), move || {
        replica.log_time_us()
    });
    Authenticator::new(
        rules,
        settings.authenticator,
        &*layers.components.random,
        Arc::new(keys.clone()),
    )
}

fn new_views(settings: &ServiceSettings, layers: &Layers) -> Arc<Views> {
    Views::new(ViewParts {
        directory: settings.data_dir.join("views"),
        lease: settings.snapshot_lease,
        memory: layers.broker.budgets().memory.clone(),
        indexes: Arc::clone(&layers.components.indexes),
        functions: Arc::clone(&layers.components.functions),
        replica: Arc::clone(&layers.replica),
        origin: layers.origin.clone(),
        peers: layers.peers.clone(),
        alarms: layers.alarms.clone(),
    })
}
