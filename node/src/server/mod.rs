//! A complete node: starts its parts from the storage up and stops them in reverse order.
//!
//! [`Life`] has the phases of a node, and [`Node::run`] passes through them. The rest of this module is the running node.
//!
//! Its start has stages. Only a stage can create the next one, so no part runs before those that it needs:
//!
//! | stage | what holds |
//! |---|---|
//! | `Opened` | the node belongs to a cluster or is to found one, and its ports are open |
//! | `Replicating` | log and state are open, and Raft runs; applied entries reach the origin, the broker and the sessions |
//! | `Connected` | the node handles the requests of other nodes; it can write once its cluster is founded |
//! | [`Server`] | the service exists, and clients are accepted |
//!
//! Stop: accept no new clients; send DISCONNECT 0x8B to the connected ones once their requests are acknowledged, and
//! record the disconnects in the cluster; hand over the leadership; stop Raft; write a last checkpoint and close the log
//! cleanly.

mod announce;
mod clients;
mod damaged_state;
mod enter;
mod error;
mod file_watch;
mod files;
mod first_administrator;
mod founding;
mod join;
mod life;
mod listed;
mod listeners;
mod lost_administrator;
mod membership;
mod old_copies;
mod part_settings;
mod peer_requests;
mod peer_secret;
mod resources;
mod scrub;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::damage::Outlook;
use banyan_alarms::{AlarmKind, Alarms, Watched};
use banyan_broker::Broker;
use banyan_consensus::Replica;
use banyan_consensus::peer_requests::ReplicaRequests;
use banyan_core::store::Scrub;
use banyan_delivery::session::observer::Observer;
use banyan_delivery::session::{Registry, TakeSnapshot, backlog, delivered, housekeeping};
use banyan_mqtt::reason::ReasonCode;
use banyan_origin::Origin;
use banyan_peer::{ClusterIdentity, Peers};
use banyan_runtime::tasks::Tasks;
use banyan_runtime::trace::Telemetry;
use banyan_runtime::{blocking, simulation};
use banyan_service::components::Components;
use banyan_service::peer_requests::ServiceRequests;
use banyan_service::write::events::Events;
use banyan_service::{Layers, Service};
use banyan_settings::Settings;
use banyan_storage::fatal::{Fatal, FatalError};
use banyan_storage::verdict::DirectoryVerdict;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use self::clients::Serving;
pub use self::enter::stored_id_counts;
pub use self::error::RunError;
use self::file_watch::FileWatch;
use self::founding::Founder;
pub use self::life::{Ending, Life, Node};
use self::listed::ListedNode;
pub use self::listeners::due_certificates;
use self::listeners::{Addresses, Certificates, ClientListeners, Listeners, sync_validities};
use self::part_settings::{alarm_settings, replica_settings, service_settings, telemetry_settings, write_timeout};
use self::peer_requests::PeerRequests;

/// Time limit for disconnecting the clients when the node stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(4);
/// Time limit for the drain of a node that is being removed: the leader waits 10 s for its clients.
const LEAVING_DRAIN_MAX: Duration = Duration::from_secs(7);
/// Time limit for recording the disconnects in the cluster when the node stops.
const FAREWELL_TIMEOUT: Duration = Duration::from_secs(2);
/// Time limit for handing over the leadership when the node stops.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(1);

/// The node belongs to a cluster or is to found one, and its ports are open.
struct Opened {
    settings: Settings,
    components: Components,
    listeners: Listeners,
}

/// The parts of a node whose replica is open.
struct Parts {
    settings: Settings,
    layers: Layers,
    fatal: Fatal,
    /// The tasks that run until the replica has stopped.
    tasks: Tasks,
}

/// Log and state are open, and Raft runs. Applied entries reach the origin, the broker and the sessions.
struct Replicating {
    parts: Parts,
    listeners: Listeners,
    /// Starts once the node can be a member: its stream needs a leader.
    pending: banyan_origin::Pending,
}

/// The node handles the requests of other nodes. It can write once its cluster is founded.
struct Connected {
    parts: Parts,
    listeners: ClientListeners,
    certificates: Certificates,
    requests: Arc<PeerRequests>,
    reload: watch::Sender<()>,
    stop_peers: CancellationToken,
    /// The hash of the first administrator's password, if this is a new cluster whose rules apply from the beginning.
    first_password: Option<Arc<str>>,
}

impl Opened {
    /// Opens the ports. They come first, so that the start fails at once if one is in use.
    async fn new(settings: Settings, components: Components) -> Result<Self, RunError> {
        let listeners = Listeners::open(&settings, &components).await?;
        Ok(Self {
            settings,
            components,
            listeners,
        })
    }

    /// Opens log and state, and starts Raft.
    async fn replicate(self) -> Result<Replicating, RunError> {
        let Self {
            settings,
            components,
            listeners,
        } = self;
        let fatal = Fatal::default();
        let node_id = settings.node_id;
        let peers = Peers::new(node_id, ClusterIdentity::default(), listeners.peer_net.clone());
        let owner = enter::owner(&settings, &*components.disk)?;
        let telemetry = Telemetry::start(&telemetry_settings(&settings), &components.clock, &components.random)
            .map_err(RunError::Tracing)?;
        // Before the replica, which passes every applied entry to them.
        let (origin, pending) = Origin::new(node_id, write_timeout(&settings), telemetry);
        let alarms = Alarms::new(node_id, alarm_settings(&settings), Arc::clone(&components.clock));
        let broker = Arc::new(Broker::new());
        let registry = Registry::new(node_id, Arc::clone(&broker));
        let observer = Observer {
            origin: origin.clone(),
            registry: registry.clone(),
        };
        let replica = Box::pin(Replica::open(
            replica_settings(&settings, owner, components.random.next_u64()),
            &settings.data_dir,
            &components.of_replica(),
            peers.clone(),
            Arc::new(observer),
            origin.rejections(peers.clone()),
            fatal.clone(),
        ))
        .await
        .map_err(|error| RunError::of_opening(error, &fatal))?;
        let tasks = fatal.tasks();
        broker.start_after(replica.opened_revision());
        tasks.spawn("dispatcher", Arc::clone(&broker).dispatch(Arc::clone(replica.ring())));
        let take_snapshot: TakeSnapshot = {
            let replica = Arc::clone(&replica);
            Arc::new(move || replica.snapshot())
        };
        registry.start(origin.clone(), Arc::clone(&take_snapshot), &tasks);
        tasks.spawn(
            "lagging connections",
            backlog::run(Arc::clone(&broker), take_snapshot, fatal.clone()),
        );
        tasks.spawn(
            "delivered messages",
            delivered::run(Arc::clone(&broker), origin.clone()),
        );
        tasks.spawn("idle cursors", housekeeping::run(Arc::clone(&broker), origin.clone()));
        let layers = Layers {
            components,
            peers,
            origin,
            alarms,
            registry,
            broker,
            replica,
        };
        let parts = Parts {
            settings,
            layers,
            fatal,
            tasks,
        };
        Ok(Replicating {
            parts,
            listeners,
            pending,
        })
    }
}

impl Replicating {
    /// Opens the node to its peers, and begins to found the cluster if the node has none.
    async fn connect(self) -> Result<Connected, RunError> {
        let Self {
            parts,
            listeners,
            pending,
        } = self;
        let Parts {
            settings,
            layers,
            fatal,
            tasks,
        } = &parts;
        let Layers {
            components,
            peers,
            replica,
            ..
        } = layers;
        peer_secret::require_from_level(settings, layers, &listeners.peer_net, fatal, tasks);
        let founder = Founder::open(settings, components, replica, peers).await?;
        let listed = ListedNode::new(settings, layers, &founder, &listeners.peer_net);
        let stop_peers = CancellationToken::new();
        let requests = Arc::new(PeerRequests {
            replica: ReplicaRequests::new(Arc::clone(replica), settings.catch_up_rate_max),
            alarms: layers.alarms.clone(),
            peers: peers.clone(),
            origin: layers.origin.clone(),
            events: Arc::new(Events::new(layers)),
            service: ServiceRequests::new(layers.alarms.clone()),
            founder: Arc::clone(&founder),
            listed: listed.clone(),
        });
        let reload = watch::Sender::new(());
        listeners.certificates.follow(&reload, tasks);
        tasks.spawn(
            "peer listener",
            banyan_peer::serve(
                listeners.peer,
                settings.node_id,
                peers.identity().clone(),
                listeners.peer_net.clone(),
                Arc::clone(&requests) as _,
                stop_peers.clone(),
            ),
        );
        tasks.spawn(
            "peer links",
            membership::follow_members(Arc::clone(replica), peers.clone()),
        );
        tasks.spawn("membership", Arc::clone(replica).keep_members(stop_peers.clone()));
        if settings.peer_advertise.port() != 0 {
            let address = settings.peer_advertise.to_string();
            let announce =
                membership::announce_address(Arc::clone(replica), peers.clone(), address, settings.entry.clone());
            tasks.spawn("address", announce);
        }
        let first_password = match founder.is_first_member() {
            true => {
                first_administrator::awaited_password(settings, components, &replica.snapshot(), &replica.directory())
                    .map_err(RunError::Settings)?
            }
            false => None,
        };
        tasks.spawn_finite(enter::find_cluster(
            founder,
            listed,
            listeners.peer_net.clone(),
            fatal.clone(),
        ));
        pending.start(Arc::clone(replica), peers.clone(), &components.random, tasks);
        Ok(Connected {
            parts,
            listeners: listeners.clients,
            certificates: listeners.certificates,
            requests,
            reload,
            stop_peers,
            first_password,
        })
    }
}

impl Connected {
    /// Creates the service and accepts clients.
    fn serve(self) -> Server {
        let Self {
            parts,
            listeners,
            certificates,
            requests,
            reload,
            stop_peers,
            first_password,
        } = self;
        let Parts {
            settings,
            layers,
            fatal,
            tasks,
        } = parts;
        let disk = &layers.components.disk;
        let watched = Watched {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            disk: Arc::clone(disk),
            fatal: fatal.clone(),
        };
        layers.alarms.start(watched, &tasks);
        if !simulation::is_active() {
            let watch = FileWatch::new(Arc::clone(&layers.replica), settings.data_dir.clone());
            tasks.spawn_finite(watch.run(fatal.clone()));
        }
        let service = Service::new(
            service_settings(&settings, &listeners, first_password.is_some()),
            &layers,
            Arc::clone(&requests.events),
            &tasks,
        );
        requests.service.set_service(service.clone());
        if let Some(files) = listeners.files.clone() {
            tasks.spawn(
                "resources",
                resources::watch(service.clone(), layers.alarms.clone(), files),
            );
        }
        let sync_ca = settings.sync_ca.clone();
        let of_files = move || {
            let of_jobs = blocking::read(sync_ca.is_some(), || sync_validities(sync_ca.as_deref()));
            [certificates.validities(), of_jobs].concat()
        };
        tasks.spawn("expiry", Arc::clone(service.expiry()).watch(of_files));
        if settings.scrub_s > 0 {
            let (replica, views) = (Arc::clone(&layers.replica), Arc::clone(service.views()));
            let founder = Arc::clone(&requests.founder);
            let begin = move || Scrub::of_all([founder.scrub(), replica.scrub(), views.scrub()]);
            tasks.spawn("scrub", scrub::run(Duration::from_secs(settings.scrub_s), begin));
        }
        if let Some(listed) = &requests.listed {
            tasks.spawn("list of nodes", Arc::clone(listed).keep_members(service.clone()));
        }
        let old_copies = old_copies::run(layers.clone(), settings.data_dir.clone(), requests.listed.clone());
        tasks.spawn("old copies", old_copies);
        if let Some(password) = first_password {
            tasks.spawn_finite(first_administrator::create_administrator(service.clone(), password));
        }
        Server {
            addresses: listeners.addresses(),
            listed: requests.listed.clone(),
            clients: clients::serve_clients(&service, &settings, disk, listeners, &fatal),
            service,
            settings,
            layers,
            fatal,
            tasks,
            reload,
            stop_peers,
        }
    }
}

/// A running node. Dropping it aborts its tasks; [`stop`](Self::stop) ends them in order.
pub struct Server {
    service: Service,
    settings: Settings,
    layers: Layers,
    fatal: Fatal,
    tasks: Tasks,
    addresses: Addresses,
    reload: watch::Sender<()>,
    clients: Serving,
    listed: Option<Arc<ListedNode>>,
    stop_peers: CancellationToken,
}

impl Server {
    /// Starts a node that has passed [`Life::Entering`], or that is one of the `members` of its settings.
    ///
    /// # Errors
    /// A listener, the log or the state could not be opened.
    pub async fn start(settings: Settings, components: Components) -> Result<Self, RunError> {
        let opened = Opened::new(settings, components).await?;
        let replicating = Box::pin(opened.replicate()).await?;
        let connected = replicating.connect().await?;
        Ok(connected.serve())
    }

    /// The service.
    #[must_use]
    pub fn service(&self) -> &Service {
        &self.service
    }

    /// This node's replica of the shard.
    #[must_use]
    pub fn replica(&self) -> &Arc<Replica> {
        &self.layers.replica
    }

    /// Clients and subscriptions of this node.
    #[must_use]
    pub fn broker(&self) -> &Broker {
        &self.layers.broker
    }

    /// Addresses of the MQTT listeners.
    #[must_use]
    pub fn mqtt_addresses(&self) -> &[SocketAddr] {
        &self.addresses.mqtt
    }

    /// Addresses of the MQTT listeners with TLS.
    #[must_use]
    pub fn mqtts_addresses(&self) -> &[SocketAddr] {
        &self.addresses.mqtts
    }

    /// Addresses of the HTTP listeners.
    #[must_use]
    pub fn http_addresses(&self) -> &[SocketAddr] {
        &self.addresses.http
    }

    /// Addresses of the HTTP listeners with TLS.
    #[must_use]
    pub fn https_addresses(&self) -> &[SocketAddr] {
        &self.addresses.https
    }

    /// Reloads the certificates now instead of at the next check of their files.
    pub fn reload_certificates(&self) {
        self.reload.send_replace(());
    }

    /// Reports failures that stop the node.
    #[must_use]
    pub fn fatal(&self) -> &Fatal {
        &self.fatal
    }

    /// Handles the fatal `error` of this node. Damage is recorded in the data directory, and announced to the other members. A node with a damaged
    /// state or a list of nodes then restarts, to be repaired.
    ///
    /// # Errors
    /// `error` in all other cases.
    pub async fn fail(&self, error: FatalError) -> Result<Ending, RunError> {
        const UNWRITABLE: Outlook<'_> =
            Outlook::Stops("its data directory cannot be written, so start it on a sound disk");
        let disk = &*self.layers.components.disk;
        match &error {
            FatalError::StateDamaged(reason) => {
                let ending = damaged_state::record(&self.settings, disk, reason);
                let outlook = if ending.is_ok() { Outlook::Restarts } else { UNWRITABLE };
                // Otherwise this node's log may be the longest, and no other node could be elected until it has a state again.
                futures_util::future::join(self.hand_over(), self.announce_damage(outlook, reason)).await;
                ending
            }
            FatalError::Damaged(reason) => {
                let written = DirectoryVerdict::Damaged.write(disk, &self.settings.data_dir, reason);
                let outlook = match (&self.listed, written) {
                    (Some(_), Ok(())) => Outlook::Restarts,
                    (Some(_), Err(_)) => UNWRITABLE,
                    (None, _) => Outlook::REPLACE,
                };
                let restarts = matches!(outlook, Outlook::Restarts);
                self.announce_damage(outlook, reason).await;
                if restarts {
                    Ok(Ending::Restart)
                } else {
                    Err(error.into())
                }
            }
            _ => Err(error.into()),
        }
    }

    async fn announce_damage(&self, outlook: Outlook<'_>, reason: &str) {
        let Layers {
            alarms, replica, peers, ..
        } = &self.layers;
        alarms
            .announce_damage(replica, peers, &outlook.with_cause(reason))
            .await;
    }

    /// Hands the leadership over to a voter that is not damaged, if this node leads.
    async fn hand_over(&self) {
        let Layers { alarms, replica, .. } = &self.layers;
        let mut heirs = BTreeSet::from_iter(replica.members().iter().map(|member| member.node_id));
        for damaged in alarms.all().iter().filter(|one| one.alarm.kind == AlarmKind::Damaged) {
            heirs.remove(&damaged.alarm.node_id);
        }
        let handing_over = replica.transfer_leadership_to(heirs);
        if tokio::time::timeout(replica.stretched(HAND_OVER_TIMEOUT), handing_over)
            .await
            .is_err()
        {
            tracing::warn!("the leadership was not handed over in time");
        }
    }

    /// Waits until this node is no longer a member. Disconnects its clients before, as soon as its removal is
    /// requested.
    pub async fn removed(&self) {
        membership::leaving(&self.layers.replica, &self.layers.peers).await;
        tracing::info!(
            node = self.layers.replica.node_id(),
            "leaving the cluster: disconnecting clients"
        );
        self.drain_within(LEAVING_DRAIN_MAX).await;
        self.part_with_clients().await;
        membership::removed(&self.layers.replica, &self.layers.peers).await;
    }

    /// Marks the data directory as removed from the cluster. A node with a list of nodes then restarts, and waits to join again.
    ///
    /// # Errors
    /// The node has no such list, or the directory cannot be written.
    pub fn mark_removed(&self) -> Result<Ending, RunError> {
        tracing::warn!(node = self.settings.node_id, "removed from the cluster; the node stops");
        enter::mark_removed(&self.settings, &*self.layers.components.disk)?;
        match self.listed {
            Some(_) => Ok(Ending::Restart),
            None => Err(enter::removed(&self.settings)),
        }
    }

    /// Waits until a cluster has assigned an id to this node, which takes effect at its next start.
    pub async fn needs_restart(&self) {
        match &self.listed {
            Some(listed) => listed.restart.cancelled().await,
            None => std::future::pending().await,
        }
    }

    /// Hands the clients over to other nodes gradually, if `drain_on_stop_s` is set.
    pub async fn drain_before_stop(&self) {
        self.drain_within(Duration::MAX).await;
    }

    async fn drain_within(&self, limit: Duration) {
        let limit = limit.min(Duration::from_secs(self.settings.drain_on_stop_s.into()));
        if !limit.is_zero() {
            self.service.drainer().drain_within(limit).await;
        }
    }

    /// Disconnects the clients and waits until the cluster has recorded it.
    async fn part_with_clients(&self) {
        self.service.drain().stop();
        if tokio::time::timeout(DRAIN_TIMEOUT, self.clients.stop()).await.is_err() {
            tracing::warn!("some clients did not disconnect in time");
            self.layers.broker.close_all(ReasonCode::ServerShuttingDown);
        }
        // Otherwise their wills and sessions would wait until the cluster considers this node lost.
        if tokio::time::timeout(FAREWELL_TIMEOUT, self.layers.registry.settled())
            .await
            .is_err()
        {
            tracing::warn!("some disconnects were not recorded in the cluster in time");
        }
    }

    /// Stops the node in order: no acknowledged write is lost, and clients receive a DISCONNECT.
    pub async fn stop(self) {
        self.tasks.let_end();
        tracing::info!("shutting down: disconnecting clients and handing over the leadership");
        self.part_with_clients().await;
        // Otherwise a sink would send its last batch again after the start.
        let _ = tokio::time::timeout(FAREWELL_TIMEOUT, self.layers.origin.flush_postponed()).await;
        self.layers.origin.close();
        self.hand_over().await;
        self.layers.replica.shutdown().await;
        self.stop_peers.cancel();
        self.tasks.abort();
        tracing::info!("stopped");
    }
}
