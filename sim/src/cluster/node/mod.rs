//! One node over all its restarts.

mod image;
mod listed;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use banyan_consensus::replica::ReplicaOpenError;
use banyan_core::feature::FeatureLevel;
use banyan_core::state::TombstoneBounds;
use banyan_node::server::{self, Ending, Life, RunError, Server};
use banyan_service::components::Components;
use banyan_settings::join_token::JoinToken;
use banyan_settings::node_list::JoinSecret;
use banyan_settings::{Address, Entry, InitialMember, Settings};
use banyan_storage::fatal::FatalError;
use banyan_storage::owner;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

pub use self::image::Image;
use super::ClusterSettings;
use super::links::host;
use crate::bugs::{Part, PlantedBug};
use crate::components::clock::SimClock;
use crate::components::disk::SimDisk;
use crate::components::engine::SimEngine;
use crate::components::net::{HTTP_PORT, MQTT_PORT, PEER_PORT, SimNet, Wire};
use crate::components::random::{SimRandom, stream};
use crate::components::store::SimStores;

/// Settings that a run varies, equal for all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Knobs {
    /// Size of a log segment.
    pub log_segment_bytes: u64,
    /// Log kept for followers that lag.
    pub log_keep_bytes: u64,
    /// Size of changes between two checkpoints.
    pub checkpoint_bytes: usize,
    /// The setting of that name. A simulated node uses the sum of its parts.
    pub memory_bytes: Option<u64>,
    /// Ring of recent changes.
    pub change_ring_bytes: usize,
    /// How long a write may wait.
    pub write_timeout_ms: u64,
    /// Heartbeat interval.
    pub heartbeat_ms: u64,
    /// Minimum and maximum election timeout.
    pub election_timeout_ms: (u64, u64),
    /// Whether the timings are constant, whatever the distance between the nodes.
    pub timings_are_fixed: bool,
    /// Maximum size of messages queued for one client.
    pub outbound_bytes_max: usize,
    /// Maximum number of unacknowledged messages accepted from one client.
    pub receive_maximum: u16,
    /// Storage for the messages that sessions wait for.
    pub message_keep_bytes: u64,
    /// Retention of tombstones.
    pub tombstone_bounds: TombstoneBounds,
    /// Whether the cluster begins with a restored state, one without topics.
    pub begins_restored: bool,
    /// Whether entries often leave the rest of a batch to a later one.
    pub interrupts_batches: bool,
    /// The highest feature level of a node until it is [upgraded](SimNode::install_latest).
    pub first_level_max: FeatureLevel,
    /// Time by which a node that stops in order delays the wills of its clients, seconds.
    pub drain_will_delay_s: u16,
}

/// Reason why a process ended by itself.
#[derive(Debug, Clone)]
pub struct Exit {
    /// The error text.
    pub reason: String,
    /// Whether it refused to start on the contents of its disk.
    pub is_refusal: bool,
    /// Its relation to the cluster from then on.
    pub membership: MembershipOnExit,
}

/// The relation of an ended node to the cluster, as it reports it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MembershipOnExit {
    /// Unchanged.
    Unchanged,
    /// It asked for admission and was refused.
    Refused,
    /// It was removed.
    Removed,
}

/// A node: its persistent parts, and its process while it runs.
pub struct SimNode {
    id: u64,
    /// The id with which it starts: that of the node whose image it has [loaded](Self::load).
    loaded_id: AtomicU64,
    name: String,
    settings: Settings,
    /// How it joins the cluster, if it is not an initial member.
    entry: Mutex<Entry>,
    /// The highest feature level of its next start.
    level_max: Mutex<FeatureLevel>,
    tombstone_bounds: TombstoneBounds,
    seed: u64,
    disk: SimDisk,
    stores: Arc<SimStores>,
    functions: Arc<SimEngine>,
    clock: Arc<SimClock>,
    net: SimNet,
    lives: AtomicU32,
    server: Mutex<Weak<Server>>,
    runtime: Mutex<Option<Handle>>,
    exit: Mutex<Option<Exit>>,
    /// The last start that refused.
    refused: Mutex<Option<u32>>,
    /// Number of starts that ended because the node was removed.
    removals: AtomicU32,
    admission_refused: AtomicBool,
    /// Stands for SIGTERM.
    terminate: Notify,
}

impl SimNode {
    /// Creates node `id` of the cluster with the initial members `ids`, which may not include it.
    pub(super) fn new(id: u64, ids: &[u64], settings: &ClusterSettings, wire: Arc<Wire>) -> Self {
        let name = host(id);
        let bug = settings.bug;
        let random = stream(settings.seed, &format!("disk of {name}"));
        let disk = SimDisk::new(random, bug.and_then(PlantedBug::of_disks));
        let own = Settings {
            bootstrap_majority: bug.is_some_and(|bug| bug.is_in(Part::Founding)),
            ..node_settings(id, ids, &settings.knobs)
        };
        Self {
            id,
            loaded_id: AtomicU64::new(id),
            entry: Mutex::new(own.entry.clone()),
            level_max: Mutex::new(settings.knobs.first_level_max),
            settings: own,
            tombstone_bounds: match bug.is_some_and(|bug| bug.is_in(Part::Retention)) {
                true => TombstoneBounds {
                    age_us: 0,
                    revisions: 0,
                },
                false => settings.knobs.tombstone_bounds,
            },
            seed: settings.seed,
            stores: Arc::new(SimStores::new(
                disk.clone(),
                settings.knobs.begins_restored,
                bug.and_then(PlantedBug::of_stores),
            )),
            disk,
            functions: Arc::new(SimEngine::new(
                stream(settings.seed, &format!("functions of {name}")),
                bug.is_some_and(|bug| bug.is_in(Part::Functions)),
            )),
            clock: Arc::default(),
            net: SimNet::of_node(wire),
            lives: AtomicU32::new(0),
            server: Mutex::default(),
            runtime: Mutex::default(),
            exit: Mutex::default(),
            refused: Mutex::default(),
            removals: AtomicU32::new(0),
            admission_refused: AtomicBool::new(false),
            terminate: Notify::new(),
            name,
        }
    }

    /// Its id.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Name of its host.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Its disk.
    #[must_use]
    pub fn disk(&self) -> &SimDisk {
        &self.disk
    }

    /// Its network.
    #[must_use]
    pub fn net(&self) -> &SimNet {
        &self.net
    }

    /// The store of its state.
    #[must_use]
    pub fn stores(&self) -> &SimStores {
        &self.stores
    }

    /// Its wall clock.
    #[must_use]
    pub fn clock(&self) -> &SimClock {
        &self.clock
    }

    /// The directory of its log.
    #[must_use]
    pub fn log_directory(&self) -> PathBuf {
        self.settings.data_dir.join("log")
    }

    /// The cluster id in its data directory.
    #[must_use]
    pub fn cluster_id_file(&self) -> Option<Vec<u8>> {
        self.disk.durable_files().remove(&self.cluster_id_path())
    }

    /// Writes `cluster_id` into its data directory.
    pub(super) fn name_cluster(&self, cluster_id: Vec<u8>) {
        self.disk.memory().replace(&self.cluster_id_path(), Some(cluster_id));
    }

    /// Makes it ask the members at `addresses` for admission with `token`.
    pub(super) fn join(&self, addresses: Vec<Address>, token: JoinToken) {
        *self.entry.lock() = Entry::Join(addresses, token);
    }

    fn cluster_id_path(&self) -> PathBuf {
        self.settings.data_dir.join("cluster-id")
    }

    /// Whether it is an initial member.
    #[must_use]
    pub fn is_first(&self) -> bool {
        matches!(self.settings.entry, Entry::Bootstrap(_))
    }

    /// Runs `task` in its process, if it is running.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> Option<AbortHandle> {
        let runtime = self.runtime.lock();
        runtime.as_ref().map(|runtime| runtime.spawn(task).abort_handle())
    }

    /// Lets it support the latest feature level from its next start on.
    pub fn install_latest(&self) {
        *self.level_max.lock() = FeatureLevel::KNOWN;
    }

    /// Requests an orderly stop, if it is running.
    pub fn terminate(&self) {
        self.terminate.notify_waiters();
    }

    /// Deletes all stored data while it is down.
    pub fn wipe(&self) {
        for path in self.disk.durable_files().into_keys() {
            self.disk.memory().replace(&path, None);
        }
        self.stores.wipe();
    }

    /// Gives its data directory the form of version 0.2 while it is down: at its next start, it derives the cluster's id from its
    /// settings.
    pub fn forget_founding(&self) {
        let [founding, owner] = ["founding", owner::FILE].map(|name| self.settings.data_dir.join(name));
        for path in [founding, owner, self.cluster_id_path()] {
            self.disk.memory().replace(&path, None);
        }
    }

    /// Number of restarts so far.
    #[must_use]
    pub fn life(&self) -> u32 {
        self.lives.load(Ordering::Relaxed).saturating_sub(1)
    }

    /// Whether it has ever been started.
    #[must_use]
    pub fn was_started(&self) -> bool {
        self.lives.load(Ordering::Relaxed) > 0
    }

    /// The running server; `None` while the node starts, and after it has ended.
    #[must_use]
    pub fn server(&self) -> Option<Arc<Server>> {
        self.server.lock().upgrade()
    }

    /// Whether it is ready. Outside its runtime, the age of its state would be measured by the real clock.
    ///
    /// # Errors
    /// The reason why it is not.
    pub fn check_readiness(&self) -> Result<(), String> {
        let (server, runtime) = self.server().zip(self.runtime.lock().clone()).ok_or("it is down")?;
        let _simulated_clock = runtime.enter();
        server.service().readiness().check()
    }

    /// Its estimate of log time, by the simulated clock.
    #[must_use]
    pub fn log_time_us(&self) -> Option<u64> {
        let (server, runtime) = self.server().zip(self.runtime.lock().clone())?;
        let _simulated_clock = runtime.enter();
        Some(server.replica().log_time_us())
    }

    /// Number of tasks in its process.
    #[must_use]
    pub fn task_count(&self) -> u64 {
        let runtime = self.runtime.lock();
        runtime
            .as_ref()
            .map_or(0, |runtime| runtime.metrics().num_alive_tasks() as u64)
    }

    /// The reason why it ended by itself, if it did.
    #[must_use]
    pub fn exit(&self) -> Option<Exit> {
        self.exit.lock().clone()
    }

    /// Whether its latest start refused the contents of its disk.
    #[must_use]
    pub fn has_refused(&self) -> bool {
        *self.refused.lock() == Some(self.life())
    }

    /// Number of starts that ended because the node was removed from the cluster.
    #[must_use]
    pub fn removals(&self) -> u32 {
        self.removals.load(Ordering::Relaxed)
    }

    /// Whether it asked for admission and was refused.
    #[must_use]
    pub fn was_refused_admission(&self) -> bool {
        self.admission_refused.load(Ordering::Relaxed)
    }

    /// Records that its process was removed.
    pub(super) fn buried(&self) {
        *self.exit.lock() = None;
        *self.server.lock() = Weak::new();
        *self.runtime.lock() = None;
    }

    /// One start of the node: runs until the host is crashed.
    pub(super) async fn live(self: Arc<Self>) -> turmoil::Result {
        let life = self.lives.fetch_add(1, Ordering::Relaxed);
        *self.runtime.lock() = Some(Handle::current());
        let random = stream(self.seed, &format!("life {life} of {}", self.name));
        let components = Components {
            clock: Arc::clone(&self.clock) as _,
            random: Arc::new(SimRandom::new(random)),
            net: Arc::new(self.net.clone()),
            disk: Arc::new(self.disk.clone()),
            stores: Arc::clone(&self.stores) as _,
            indexes: Arc::clone(&self.stores) as _,
            functions: Arc::clone(&self.functions) as _,
            allocator: None,
            tombstone_bounds: self.tombstone_bounds,
        };
        let mut settings = Settings {
            node_id: self.loaded_id.load(Ordering::Relaxed),
            entry: self.entry.lock().clone(),
            feature_level_max: *self.level_max.lock(),
            ..self.settings.clone()
        };
        self.prepare_listed_start(&mut settings);
        let was_removed = self.removals() > 0;
        let mut node = server::Node {
            settings,
            components,
            reload: tokio::sync::watch::Sender::new(()).subscribe(),
            shutdown: Default::default(),
        };
        let mut phase = Life::Entering;
        let exit = loop {
            phase = match phase {
                Life::Running(_) if was_removed => panic!("node {} was removed, but starts again", self.id),
                Life::Running(server) => break self.serve(*server).await,
                // A replacement would hide the bug that has caused this damage.
                Life::StateDamaged(reason) if !self.stores.has_rotted() => {
                    break self.exit_of(Err(FatalError::StateDamaged(reason).into()));
                }
                // The run itself replaces such a node.
                Life::RolledBack(node_id) => break self.exit_of(Err(FatalError::RolledBack(node_id).into())),
                Life::Ended(ending) => break self.exit_of(ending),
                phase => Box::pin(node.advance(phase)).await,
            };
        };
        if exit.is_refusal {
            *self.refused.lock() = Some(life);
        }
        match exit.membership {
            MembershipOnExit::Unchanged => {}
            MembershipOnExit::Refused => self.admission_refused.store(true, Ordering::Relaxed),
            MembershipOnExit::Removed => drop(self.removals.fetch_add(1, Ordering::Relaxed)),
        }
        *self.exit.lock() = Some(exit);
        // After this step the run removes the host with all its tasks, as the end of a process does.
        std::future::pending().await
    }

    /// Runs until the node stops by itself, as the program does.
    async fn serve(&self, server: Server) -> Exit {
        let server = Arc::new(server);
        *self.server.lock() = Arc::downgrade(&server);
        let drained = async {
            self.terminate.notified().await;
            server.drain_before_stop().await;
        };
        let ending = tokio::select! {
            error = server.fatal().wait() => return match error.is_damage() {
                true if self.is_unprovoked(&error) => self.exit_of(Err(error.into())),
                true => self.exit_of(server.fail(error).await),
                false => Exit {
                    is_refusal: matches!(error, FatalError::DataGone(_) | FatalError::Removed(_) | FatalError::RolledBack(_) | FatalError::Duplicate(_)),
                    reason: error.to_string(),
                    membership: MembershipOnExit::Unchanged,
                },
            },
            () = server.removed() => server.mark_removed(),
            () = server.needs_restart() => Ok(Ending::Restart),
            () = drained => Ok(Ending::Stopped),
        };
        // Between two steps there is no other reference.
        if let Ok(server) = Arc::try_unwrap(server) {
            server.stop().await;
        }
        self.exit_of(ending)
    }

    /// Whether `error` is damage of the state that no fault has caused. A replacement would hide that bug.
    fn is_unprovoked(&self, error: &FatalError) -> bool {
        matches!(error, FatalError::StateDamaged(_)) && !self.stores.has_rotted()
    }

    fn exit_of(&self, ending: Result<Ending, RunError>) -> Exit {
        let error = &match ending {
            Err(error) => error,
            Ok(ending) => {
                return Exit {
                    reason: format!("{ending:?}"),
                    is_refusal: false,
                    membership: MembershipOnExit::Unchanged,
                };
            }
        };
        let is_outside = !self.is_first() && self.cluster_id_file().is_none();
        let membership = match error {
            RunError::Removed { .. } => MembershipOnExit::Removed,
            RunError::Refused(_) if is_outside => MembershipOnExit::Refused,
            _ => MembershipOnExit::Unchanged,
        };
        Exit {
            reason: error.to_string(),
            is_refusal: membership == MembershipOnExit::Unchanged && is_refusal(error),
            membership,
        }
    }
}

/// Whether a node refuses to start because of the contents of its disk, as opposed to a failing disk.
fn is_refusal(error: &RunError) -> bool {
    match error {
        RunError::Open(ReplicaOpenError::Log(error)) => error.is_damage(),
        RunError::Open(ReplicaOpenError::Store(_) | ReplicaOpenError::Damaged(_))
        | RunError::Refused(_)
        | RunError::Fatal(
            FatalError::DataGone(_) | FatalError::RolledBack(_) | FatalError::Damaged(_) | FatalError::StateDamaged(_),
        ) => true,
        _ => false,
    }
}

fn address(host: &str, port: u16) -> Address {
    Address::parse(&format!("{host}:{port}")).expect("a valid address")
}

/// The peer address of node `id`.
pub(crate) fn peer_address(id: u64) -> Address {
    address(&host(id), PEER_PORT)
}

/// The address of the HTTP listener of node `id`.
pub(crate) fn http_address(id: u64) -> String {
    format!("{}:{HTTP_PORT}", host(id))
}

/// The address of a node's MQTT listener.
pub(crate) fn mqtt_address(id: u64) -> String {
    format!("{}:{MQTT_PORT}", host(id))
}

fn node_settings(id: u64, ids: &[u64], knobs: &Knobs) -> Settings {
    let members = ids.iter().map(|id| InitialMember {
        node_id: *id,
        address: peer_address(*id),
    });
    Settings {
        mqtt: vec![address("0.0.0.0", MQTT_PORT)],
        http: vec![address("0.0.0.0", HTTP_PORT)],
        peer: address("0.0.0.0", PEER_PORT),
        peer_advertise: peer_address(id),
        entry: match ids.contains(&id) {
            true => Entry::Bootstrap(members.collect()),
            false => Entry::None,
        },
        // Only the scenario `founding` empties the disks of all listed members, and it has no others.
        bootstrap_wait_ms: 0,
        allow_anonymous: true,
        insecure_peers: true,
        join_secret: JoinSecret::parse("the secret of simulated nodes").expect("long enough"),
        write_timeout_ms: knobs.write_timeout_ms,
        heartbeat_ms: knobs.heartbeat_ms,
        election_timeout_min_ms: knobs.election_timeout_ms.0,
        election_timeout_max_ms: knobs.election_timeout_ms.1,
        timings_are_fixed: knobs.timings_are_fixed,
        log_segment_bytes: knobs.log_segment_bytes,
        log_keep_bytes: knobs.log_keep_bytes,
        memory_bytes: knobs.memory_bytes,
        checkpoint_bytes: knobs.checkpoint_bytes,
        // From one topic to all of a run.
        topic_cache_bytes: Some(knobs.checkpoint_bytes / 16),
        change_ring_bytes: knobs.change_ring_bytes,
        outbound_bytes_max: knobs.outbound_bytes_max,
        receive_maximum: knobs.receive_maximum,
        message_keep_bytes: knobs.message_keep_bytes,
        drain_will_delay_s: knobs.drain_will_delay_s,
        // Few enough that clients have to wait.
        connects_pending_max: 4,
        // The file is in memory here.
        disk_reserve_bytes: 4 * 1024,
        scrub_s: 10,
        clock_jump_wait_s: 8,
        ..Settings::defaults(id, format!("/{}", host(id)))
    }
}
