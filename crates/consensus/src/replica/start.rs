//! The start of a replica: opens log and state, then starts Raft and the tasks around it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use banyan_core::feature::{FeatureLevel, UnknownLevel};
use banyan_core::state::{StateSnapshot, TombstoneBounds};
use banyan_peer::{ClusterIdentity, Peers};
use banyan_runtime::clock::Clock;
use banyan_storage::disk::Disk;
use banyan_storage::fatal::{DAMAGE_REMEDY, Fatal, FatalError};
use banyan_storage::log::{LogError, LogSettings};
use banyan_storage::owner::Owner;
use banyan_storage::{StoreOpenError, Stores};
use openraft::errors::{InitializeError, RaftError};
use openraft::{BasicNode, Raft};
use parking_lot::Mutex;
use tokio::sync::watch;

use super::leadership::{follow_metrics, leadership_of, members_of};
use super::{ClusterMember, Replica, contact, read_index_round};
use crate::apply::checkpoint;
use crate::apply::checkpoint_mark::CheckpointMark;
use crate::apply::compaction;
use crate::apply::log_repair;
use crate::apply::opening::open_state;
use crate::apply::ownership::ForeignState;
use crate::apply::state_machine::{ApplyObserver, SharedState, StateMachine};
use crate::apply::topic_cache::load_topic_cache;
use crate::apply::verification::verify_at_start;
use crate::changes::ChangeRing;
use crate::data_loss::ReplicaDataLossCheck;
use crate::founding::members_of_state;
use crate::leader::housekeeping::Housekeeper;
use crate::leader::proposal_queue::Reject;
use crate::leader::{proposal_queue, submissions};
use crate::log_store::{LogHandle, LogStore};
use crate::members::file::MembersFile;
use crate::network::NetworkFactory;
use crate::read_index::ReadIndex;
use crate::snapshot::SnapshotIntake;
use crate::time::availability::ContactFile;
use crate::time::voter_clocks::VoterClocks;
use crate::timing::clock::RaftClock;
use crate::timing::lost_leader::LostLeader;
use crate::timing::paused_leader::PausedLeader;
use crate::timing::timings::{Timings, TimingsKeeper};
use crate::types::{NodeId, TypeConfig};

/// Settings of a replica.
#[derive(Debug, Clone)]
pub struct ReplicaSettings {
    /// This node.
    pub node_id: NodeId,
    /// Settings of the log's segment files.
    pub log: LogSettings,
    /// Bytes of log kept for followers that lag.
    pub log_keep_bytes: u64,
    /// Bytes of changes between two checkpoints.
    pub checkpoint_bytes: usize,
    /// Memory for what writes need to know of their topics, bytes.
    pub topic_cache_bytes: usize,
    /// Bytes of recent changes kept in memory.
    pub change_ring_bytes: usize,
    /// Bytes of the store's block cache.
    pub cache_bytes: u64,
    /// Heartbeats and elections.
    pub timings: Timings,
    /// The longest time for which expiry waits after the clocks have jumped forward.
    pub clock_jump_wait: Duration,
    /// The highest feature level that this node supports.
    pub feature_level_max: FeatureLevel,
    /// The cluster of the data directory, if it has one.
    pub owner: Option<Owner>,
}

/// Why a replica could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum ReplicaOpenError {
    /// The log could not be opened.
    #[error("{}{}", .0, .0.remedy())]
    Log(#[from] LogError),
    /// The store could not be opened.
    #[error(transparent)]
    Store(#[from] StoreOpenError),
    /// Log and store do not fit together, or contain contradictions.
    #[error("the data of this node is damaged: log and state do not fit together: {0}; {DAMAGE_REMEDY}")]
    Damaged(String),
    /// The state belongs to another cluster.
    #[error(transparent)]
    Foreign(#[from] ForeignState),
    /// The cluster uses a feature level that this node does not support.
    #[error(transparent)]
    Level(#[from] UnknownLevel),
    /// The node must not run on this data.
    #[error(transparent)]
    Fatal(#[from] FatalError),
    /// Consensus did not start.
    #[error("consensus did not start: {0}")]
    Consensus(String),
}

/// The environment of a replica, which the simulator replaces.
pub struct ReplicaComponents {
    /// Wall-clock time.
    pub clock: Arc<dyn Clock>,
    /// Files of the log.
    pub disk: Arc<dyn Disk>,
    /// The checkpointed state.
    pub stores: Arc<dyn Stores>,
    /// Retention of tombstones; equal on all nodes.
    pub tombstone_bounds: TombstoneBounds,
}

impl Replica {
    /// Opens log and state in `directory`, replays committed entries, and starts Raft.
    ///
    /// `observer` receives every entry applied from now on; `reject` requests an origin to resend.
    ///
    /// # Errors
    /// Log or store are in use, damaged, or do not fit together.
    pub async fn open(
        settings: ReplicaSettings,
        directory: &Path,
        components: &ReplicaComponents,
        peers: Peers,
        observer: Arc<dyn ApplyObserver>,
        reject: Reject,
        fatal: Fatal,
    ) -> Result<Arc<Self>, ReplicaOpenError> {
        let log_store = open_log(&settings, directory, components, &fatal)?;
        let log = log_store.handle();
        let (mut state, mark) = open_state(directory, components, settings.cache_bytes, &log, settings.owner)?;
        state.feature_level().check(settings.feature_level_max)?;
        state.set_topic_cache_bytes(settings.topic_cache_bytes);
        let tasks = fatal.tasks();
        let opened_state = state.snapshot();
        let opened_revision = state.revision();
        let restored_members = restored_members(&state.snapshot(), &log)?;
        let ring = Arc::new(ChangeRing::new(settings.change_ring_bytes));
        let shared = SharedState::new(
            state,
            Arc::clone(&ring),
            mark,
            settings.checkpoint_bytes,
            settings.feature_level_max,
            fatal.clone(),
        );
        let contact_file = ContactFile::new(Arc::clone(&components.disk), directory);
        shared.availability.load(&contact_file);
        verify_at_start(directory, &components.disk, &log, &shared, opened_state, &tasks).await?;
        load_topic_cache(&shared);
        let data_loss_check = ReplicaDataLossCheck::open(settings.node_id, &components.disk, directory, &shared, &log)?;
        // Before Raft starts, since it connects to other nodes.
        peers.set_data_loss_check(Arc::clone(&data_loss_check) as _);
        // Before Raft starts, since it applies committed entries again during the start.
        let _ = shared.observer.set(observer);
        let machine = StateMachine::new(Arc::clone(&shared), log.clone())
            .map_err(|error| ReplicaOpenError::Damaged(error.to_string()))?;
        let network = NetworkFactory::new(
            peers.clone(),
            Arc::clone(&shared.unfinished),
            Arc::clone(&shared.log_hold),
            Arc::clone(&shared.counts),
        );
        let restraint = network.restraint();
        let raft_once = Arc::new(OnceLock::new());
        tasks.spawn(
            "checkpoints",
            checkpoint::run(
                Arc::clone(&shared),
                Arc::clone(&raft_once),
                log.clone(),
                settings.log_keep_bytes,
            ),
        );
        for _ in 0..shared.store.compactor_count() {
            tasks.spawn("compaction", compaction::run(Arc::clone(&shared)));
        }
        let config =
            Arc::new(raft_config(&settings.timings).map_err(|error| ReplicaOpenError::Consensus(error.to_string()))?);
        let clock = RaftClock::new();
        let raft = clock
            .scope(Raft::new(settings.node_id, config, network, log_store, machine))
            .await
            .map_err(|error| ReplicaOpenError::Consensus(error.to_string()))?;

        tasks.spawn_finite(elect_once_founded(raft.clone(), peers.identity().clone()));
        let _ = raft_once.set(raft.clone());
        tasks.spawn(
            "log repair",
            log_repair::run(Arc::clone(&shared), raft.clone(), log.clone()),
        );
        let (members_sender, members) = watch::channel(members_of(&raft));
        let members_file = MembersFile::new(Arc::clone(&components.disk), directory);
        members_file.save(&members_of(&raft))?;
        tasks.spawn_finite(members_file.follow(members.clone(), fatal.clone()));
        let _ = data_loss_check.metrics.set(raft.metrics());
        tasks.spawn(
            "witness",
            Arc::clone(&data_loss_check).exchange(peers.clone(), members.clone()),
        );
        let voter_clocks = Arc::new(VoterClocks::new(
            settings.node_id,
            Arc::clone(&components.clock),
            members.clone(),
        ));
        let (submissions, submitted) = submissions::queue();
        tasks.spawn(
            "proposal queue",
            proposal_queue::run(
                Arc::clone(&shared),
                raft.clone(),
                Arc::clone(&voter_clocks),
                submitted,
                reject,
                Housekeeper::new(Arc::clone(&shared), raft.clone()),
                settings.clock_jump_wait,
            ),
        );
        let (leadership_sender, leadership) = watch::channel(leadership_of(&raft));
        let counts = Arc::clone(&shared.counts);
        tasks.spawn(
            "leadership",
            follow_metrics(raft.clone(), leadership_sender, members_sender, counts, fatal),
        );
        let keeper = TimingsKeeper {
            node_id: settings.node_id,
            timings: settings.timings,
            raft: raft.clone(),
            clock: Arc::clone(&clock),
            peers: peers.clone(),
            members: members.clone(),
        };
        if !settings.timings.are_fixed {
            tasks.spawn("timings", keeper.run());
        }
        let lost_leader = LostLeader {
            node_id: settings.node_id,
            timings: settings.timings,
            raft: raft.clone(),
            clock: Arc::clone(&clock),
            peers: peers.clone(),
            leadership: leadership.clone(),
            members: members.clone(),
        };
        tasks.spawn("lost leader", lost_leader.run());
        let paused_leader = PausedLeader {
            timings: settings.timings,
            raft: raft.clone(),
            clock: Arc::clone(&clock),
        };
        tasks.spawn("paused leader", paused_leader.run());
        let read_index = ReadIndex::new(read_index_round(settings.node_id, raft.clone(), peers.clone()));
        let node_id = settings.node_id;
        let replica = Arc::new(Self {
            node_id,
            raft,
            shared,
            log,
            data_loss_check,
            intake: Arc::new(SnapshotIntake::new(Arc::clone(&components.disk), directory)),
            read_index,
            contact: Mutex::default(),
            contact_file,
            restraint,
            submissions,
            leadership,
            members,
            peers,
            clock,
            timings: settings.timings,
            voter_clocks,
            ring,
            opened_revision,
            restored_members,
            committed: Mutex::default(),
            stops: AtomicBool::new(false),
            tasks,
        });
        let keep_contact = contact::keep(Arc::downgrade(&replica), replica.follow_leadership());
        replica.tasks.spawn("contact", keep_contact);
        Ok(replica)
    }

    /// Whether this node has a vote, a log entry or a restored state.
    ///
    /// # Errors
    /// Consensus has stopped.
    pub async fn is_initialized(&self) -> Result<bool, ReplicaOpenError> {
        let is_initialized = self.raft.is_initialized().await;
        is_initialized.map_err(|fatal| ReplicaOpenError::Consensus(fatal.to_string()))
    }

    /// Starts a cluster of `members`, if this node has never been in one. Every initial member may do so, with equal members.
    ///
    /// # Errors
    /// Consensus refused the members.
    pub async fn bootstrap(&self, members: BTreeMap<NodeId, String>) -> Result<(), ReplicaOpenError> {
        let members: BTreeMap<_, _> = members
            .into_iter()
            .map(|(id, address)| (id, BasicNode::new(address)))
            .collect();
        match self.raft.initialize(members).await {
            Ok(()) => Ok(()),
            // Another initial member was faster: this node has already voted for it, or received its first entries.
            Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(refused) => Err(ReplicaOpenError::Consensus(refused.to_string())),
        }
    }
}

/// Opens the log in the data directory `directory`. A later failure of it stops the node.
pub(crate) fn open_log(
    settings: &ReplicaSettings,
    directory: &Path,
    components: &ReplicaComponents,
    fatal: &Fatal,
) -> Result<LogStore, ReplicaOpenError> {
    let log_settings = LogSettings {
        // If it cannot be read, the state does not open either.
        checkpoint_index: CheckpointMark::new(Arc::clone(&components.disk), directory)
            .read()
            .unwrap_or(0),
        ..settings.log.clone()
    };
    let log_store = LogStore::open(Arc::clone(&components.disk), &directory.join("log"), &log_settings, {
        let fatal = fatal.clone();
        Arc::new(move |error: &LogError| fatal.stop(error.into()))
    })?;
    Ok(log_store)
}

/// The members of a state that was restored or recovered, if no log entry follows it yet.
fn restored_members(snapshot: &StateSnapshot, log: &LogHandle) -> Result<Option<Vec<ClusterMember>>, ReplicaOpenError> {
    let (purged, last) = log.ends();
    let row = snapshot
        .membership()
        .filter(|_| snapshot.position().is_founding() && purged == last);
    let members = row.map(|row| members_of_state(&row)).transpose();
    members.map_err(|error| ReplicaOpenError::Damaged(error.to_string()))
}

/// A restored node may be the only voter of its data. If it led while it waits for the other listed nodes, it would accept writes that they
/// never see, and its next start would take it for founded.
async fn elect_once_founded(raft: Raft<TypeConfig, StateMachine>, identity: ClusterIdentity) {
    identity.founded().await;
    raft.runtime_config().elect(true);
}

pub(crate) fn raft_config(timings: &Timings) -> Result<openraft::Config, openraft::ConfigError> {
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    openraft::Config {
        cluster_name: "banyan".to_owned(),
        election_timeout_min: ms(timings.election_min),
        election_timeout_max: ms(timings.election_max),
        heartbeat_interval: ms(timings.heartbeat),
        quorum_loss_probe_interval: Some(ms(timings.silence())),
        install_snapshot_timeout: 60_000,
        // Entries are large batches: the log reader limits the bytes of a message.
        max_payload_entries: 64,
        // Commits that wait for apply. A follower holds entries back at a quarter of this (`network/backlog.rs`).
        state_machine_channel_size: Some(4096),
        snapshot_policy: openraft::SnapshotPolicy::Never,
        // This module triggers purging, after a checkpoint.
        max_in_snapshot_log_to_keep: u64::MAX,
        purge_batch_size: 1,
        backoff: Some("20ms 40ms 80ms ..200ms".to_owned()),
        enable_elect: false,
        enable_pre_vote: Some(true),
        // A follower that has lost entries stops itself (`data_loss`). Its leader must not stop with it.
        allow_log_reversion: Some(true),
        // Otherwise a restarted leader stands for election without a pre-vote, and disturbs its successor.
        enable_leader_restore: Some(false),
        ..openraft::Config::default()
    }
    .validate()
}
