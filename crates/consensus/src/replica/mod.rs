//! This node's copy of the shard: log, state, and its part in Raft.
//!
//! | module | responsibility |
//! |---|---|
//! | `start` | opening log and state, starting Raft and the tasks around it |
//! | `leadership` | the leader and the members, and transfers of the leadership |
//! | `contact` | contact with a leader that has a quorum |
//! | `resignation` | a leader that cannot serve makes way |
//! | `progress` | progress of log, state and snapshot |
//! | this one | the [`Replica`]: snapshots, linearizable reads, and its end |

mod contact;
mod leadership;
mod progress;
mod resignation;
pub(crate) mod start;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use banyan_core::feature::FeatureLevel;
use banyan_core::keep::KeepRules;
use banyan_core::keyspace::catalog::Catalog;
use banyan_core::planted::{Bug, planted};
use banyan_core::security::Directory;
use banyan_core::state::{Definitions, StateMemory, StateSnapshot};
use banyan_core::store::{Scrub, Store};
use banyan_core::topic::TopicName;
use banyan_peer::{DataLossCheck, Peers};
use banyan_runtime::tasks::Tasks;
use banyan_storage::in_place;
use banyan_storage::log::EntryId;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::ReadPolicy;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

pub use self::contact::Confirmation;
use self::contact::Contact;
use self::leadership::leadership_of;
pub use self::leadership::{ClusterMember, Leadership};
pub use self::progress::{LogIds, LogProgress};
pub use self::start::{ReplicaComponents, ReplicaOpenError, ReplicaSettings};
use crate::apply::checkpoint;
use crate::apply::digests::DigestMark;
use crate::apply::state_machine::{Applied, SharedState, StateMachine};
use crate::apply::topic_cache::load_topic_cache;
use crate::changes::ChangeRing;
use crate::data_loss::ReplicaDataLossCheck;
use crate::leader::housekeeping::DiscardLimits;
use crate::leader::proposal_queue::Submission;
use crate::leader::submissions::Submissions;
use crate::log_store::LogHandle;
use crate::network::Restraint;
use crate::read_index::{ReadIndex, ReadIndexError};
use crate::requests::READ_INDEX;
use crate::snapshot::{SnapshotIntake, SnapshotNeed};
use crate::time::availability::ContactFile;
use crate::time::voter_clocks::VoterClocks;
use crate::timing::clock::RaftClock;
use crate::timing::timings::Timings;
use crate::types::{NodeId, TypeConfig};

/// How long a follower waits for the leader's read index, and the leader for its quorum.
const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(2);

/// This node's replica of the shard.
pub struct Replica {
    node_id: NodeId,
    raft: Raft<TypeConfig, StateMachine>,
    pub(crate) shared: Arc<SharedState>,
    log: LogHandle,
    pub(crate) data_loss_check: Arc<ReplicaDataLossCheck>,
    pub(crate) intake: Arc<SnapshotIntake>,
    read_index: ReadIndex,
    contact: Mutex<Contact>,
    contact_file: ContactFile,
    restraint: Arc<Restraint>,
    submissions: Submissions,
    leadership: watch::Receiver<Leadership>,
    members: watch::Receiver<Arc<[ClusterMember]>>,
    pub(crate) peers: Peers,
    pub(crate) clock: Arc<RaftClock>,
    pub(crate) timings: Timings,
    pub(crate) voter_clocks: Arc<VoterClocks>,
    ring: Arc<ChangeRing>,
    opened_revision: u64,
    restored_members: Option<Vec<ClusterMember>>,
    /// The greatest committed entry that was observed so far.
    committed: Mutex<Option<EntryId>>,
    /// Raft is about to stop and gets no further requests.
    stops: AtomicBool,
    tasks: Tasks,
}

impl Replica {
    /// This node.
    #[must_use]
    pub fn node_id(&self) -> NodeId {
        self.node_id
    }

    /// openraft's handle, for the peer requests that belong to Raft itself.
    #[must_use]
    pub fn raft(&self) -> &Raft<TypeConfig, StateMachine> {
        &self.raft
    }

    /// The state as applied here.
    #[must_use]
    pub fn snapshot(&self) -> StateSnapshot {
        self.shared.snapshot()
    }

    /// As [`snapshot`](Self::snapshot), but does not block the thread while an entry is applied.
    pub async fn snapshot_soon(&self) -> StateSnapshot {
        self.shared.state.snapshot_soon().await
    }

    /// Why this node lacks the snapshot that a leader offers, if one does.
    #[must_use]
    pub fn snapshot_need(&self) -> Option<SnapshotNeed> {
        self.intake.need()
    }

    /// Whether a leader offers this node the snapshot from which it learns the members. It can have no contact with them before.
    #[must_use]
    pub fn awaits_first_snapshot(&self) -> bool {
        self.snapshot_need().is_some() && self.members().is_empty()
    }

    /// Whether its state contains the origin of this node. Takes no snapshot.
    #[must_use]
    pub fn has_own_origin(&self) -> bool {
        matches!(self.shared.state.origin(self.node_id()), Ok(Some(_)))
    }

    /// The definitions in that state. Takes no snapshot, but locks the state: for a path of every request, see
    /// [`directory`](Self::directory) and [`catalog`](Self::catalog).
    #[must_use]
    pub fn definitions(&self) -> Definitions {
        self.shared.state.definitions()
    }

    /// Digests of the state at recent log indexes, by index. Digests at the same index are equal on all nodes, unless
    /// one is damaged.
    #[must_use]
    pub fn digests(&self) -> Vec<DigestMark> {
        self.shared.digests()
    }

    /// Whether there are shared subscriptions.
    #[must_use]
    pub fn has_groups(&self) -> bool {
        self.shared.has_groups.load(Ordering::Relaxed)
    }

    /// Whether there are sinks, or policies of groups.
    #[must_use]
    pub fn has_defined_consumers(&self) -> bool {
        self.shared.has_defined_consumers.load(Ordering::Relaxed)
    }

    /// The size of the value of `topic` if that is known to be large, and replacing it may copy it; otherwise 0.
    #[must_use]
    pub fn large_value_bytes(&self, topic: &TopicName) -> usize {
        let values = self.shared.large_values.lock();
        values.as_ref().map_or(0, |values| values.bytes_of(topic))
    }

    /// The fence of the current connection of `client_id`, as far as this node has applied.
    #[must_use]
    pub fn fence_of(&self, client_id: &[u8]) -> Option<u64> {
        Some(self.shared.state.session(client_id)?.connection?.fence)
    }

    /// The keep rules that this node has applied; `None` if there are none.
    #[must_use]
    pub fn keep_rules(&self) -> Option<Arc<KeepRules>> {
        let has_any = self.shared.has_keep_rules.load(Ordering::Acquire);
        has_any.then(|| Arc::clone(&self.shared.keep_rules.borrow()))
    }

    /// Users, roles and tokens, as far as this node has applied.
    #[must_use]
    pub fn directory(&self) -> Arc<Directory> {
        Arc::clone(&self.shared.directory.borrow())
    }

    /// Follows users, roles and tokens, as far as this node has applied.
    #[must_use]
    pub fn follow_directory(&self) -> watch::Receiver<Arc<Directory>> {
        self.shared.directory.subscribe()
    }

    /// Its [`Directory::enforced_revision`].
    #[must_use]
    pub fn enforced_revision(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.shared.enforced_revision)
    }

    /// The definitions of views, as far as this node has applied.
    #[must_use]
    pub fn catalog(&self) -> Arc<Catalog> {
        Arc::clone(&self.shared.catalog.borrow())
    }

    /// Follows the definitions of views.
    #[must_use]
    pub fn follow_catalog(&self) -> watch::Receiver<Arc<Catalog>> {
        self.shared.catalog.subscribe()
    }

    /// The feature level of the cluster, as far as this node has applied.
    #[must_use]
    pub fn feature_level(&self) -> FeatureLevel {
        *self.shared.feature_level.borrow()
    }

    /// Follows that level.
    #[must_use]
    pub fn follow_feature_level(&self) -> watch::Receiver<FeatureLevel> {
        self.shared.feature_level.subscribe()
    }

    /// Waits until this node has applied `level`, at most `timeout`. Returns whether it has.
    pub async fn wait_for_level(&self, level: FeatureLevel, timeout: Duration) -> bool {
        let mut applied = self.follow_feature_level();
        let reached = tokio::time::timeout(timeout, applied.wait_for(|applied| *applied >= level));
        matches!(reached.await, Ok(Ok(_)))
    }

    /// Whether the applied level is below the [floor](FeatureLevel::FLOOR), so that this node must not use its state.
    #[must_use]
    pub fn is_below_floor(&self) -> bool {
        self.feature_level() < FeatureLevel::FLOOR
    }

    /// The highest feature level that this node supports.
    #[must_use]
    pub fn feature_level_max(&self) -> FeatureLevel {
        self.shared.feature_level_max
    }

    /// The last log position that this node has applied.
    #[must_use]
    pub fn applied(&self) -> Applied {
        *self.shared.applied().borrow()
    }

    /// Follows the last log position that this node has applied.
    #[must_use]
    pub fn follow_applied(&self) -> watch::Receiver<Applied> {
        self.shared.applied()
    }

    /// The check for nodes that have lost their data.
    #[must_use]
    pub fn data_loss_check(&self) -> &dyn DataLossCheck {
        &*self.data_loss_check
    }

    /// Whether this node's disk contains more than the initial members.
    #[must_use]
    pub fn has_data(&self) -> bool {
        self.data_loss_check.has_data()
    }

    /// Revision of the state when this process started; the ring of changes begins after it.
    #[must_use]
    pub fn opened_revision(&self) -> u64 {
        self.opened_revision
    }

    /// The members of the new cluster, if this process has found a restored or recovered state that no log entry follows yet.
    #[must_use]
    pub fn restored_members(&self) -> Option<&[ClusterMember]> {
        self.restored_members.as_deref()
    }

    /// Recent changes.
    #[must_use]
    pub fn ring(&self) -> &Arc<ChangeRing> {
        &self.ring
    }

    /// Counters of the log.
    #[must_use]
    pub fn log(&self) -> &LogHandle {
        &self.log
    }

    /// Sets the limits that this node applies while it leads. Without any it discards nothing.
    pub fn set_discard_limits(&self, limits: Option<DiscardLimits>) {
        *self.shared.discard_limits.lock() = limits;
    }

    /// The limits that were [set](Self::set_discard_limits) last.
    #[must_use]
    pub fn discard_limits(&self) -> Option<DiscardLimits> {
        *self.shared.discard_limits.lock()
    }

    /// Tells whether this node's disk is low: then it holds less of its log for followers that catch up.
    pub fn set_disk_low(&self, is_low: bool) {
        self.shared.log_hold.set_disk_low(is_low);
    }

    /// Passes a submission to this node's proposal queue, which accepts it if this node leads. It may be lost.
    pub fn submit(&self, submission: Submission) {
        self.submissions.push(submission);
    }

    /// Waits until this node has applied every write acknowledged anywhere before the call.
    ///
    /// # Errors
    /// No leader with a quorum responds, or this node lags too far, before `deadline`. Nothing was changed.
    pub async fn catch_up(&self, deadline: Instant) -> Result<(), ReadIndexError> {
        let mut last_error = ReadIndexError("no leader with a quorum answered in time".to_owned());
        let caught_up = async {
            let begun = Instant::now();
            let index = self
                .read_index
                .retry_until_confirmed(self.follow_leadership(), &mut last_error)
                .await;
            self.shared.counts.read_index.record(begun.elapsed());
            self.wait_applied(if planted(Bug::P06) { 0 } else { index }).await;
        };
        tokio::time::timeout_at(deadline, caught_up)
            .await
            .map_err(|_| last_error)
    }

    /// Waits until this node has applied log index `index`.
    pub async fn wait_applied(&self, index: u64) {
        let mut applied = self.follow_applied();
        // The sender lives as long as the replica.
        let _ = applied.wait_for(|applied| applied.index >= index).await;
    }

    /// Handles another node's request for a read index, as leader.
    ///
    /// # Errors
    /// This node is not the leader, or could not confirm it.
    pub async fn confirm_read_index(&self) -> Result<u64, ReadIndexError> {
        confirm_read_index(&self.raft).await
    }

    /// The store of the state, which receives snapshots.
    #[must_use]
    pub fn store(&self) -> Arc<dyn Store> {
        Arc::clone(&self.shared.store)
    }

    /// Begins a pass over all files of log and state. They repair or report their damage themselves.
    #[must_use]
    pub fn scrub(&self) -> Scrub {
        let (mark, check) = (self.shared.mark.clone(), Arc::clone(&self.data_loss_check));
        let small = in_place::step(move || mark.scrub().and_then(|()| check.witness.scrub()));
        Scrub::of_all([small, self.log.scrub(), self.store().scrub()])
    }

    /// The amount of changes in memory that starts a checkpoint, bytes.
    #[must_use]
    pub fn checkpoint_bytes(&self) -> usize {
        self.shared.checkpoint_bytes
    }

    /// The memory of the state outside its store.
    #[must_use]
    pub fn state_memory(&self) -> StateMemory {
        let mut memory = self.shared.state.memory();
        memory.layers.change_bytes += self.shared.freeing_bytes.load(Ordering::Relaxed);
        memory
    }

    /// Slows down apply, so that the changes of one checkpoint take at least `fill_time_s`; 0 ends that.
    pub fn set_slowdown(&self, fill_time_s: u64) {
        self.shared.fill_time_s.store(fill_time_s, Ordering::Relaxed);
    }

    /// Lets checkpoints begin earlier, or ends that. Each snapshot then keeps less alive.
    pub fn set_small_layers(&self, are_small: bool) {
        self.shared.has_small_layers.store(are_small, Ordering::Relaxed);
    }

    /// Replaces the topic cache by one of `bytes_max`, unless it has that size, and loads it if all topics fit.
    pub async fn resize_topic_cache(&self, bytes_max: usize) {
        let mut state = self.shared.state.lock().await;
        if state.topic_cache_bytes() != bytes_max {
            state.set_topic_cache_bytes(bytes_max);
            drop(state);
            load_topic_cache(&self.shared);
        }
    }

    /// Whether checkpoints or compactions are behind, so that a large change would slow down all writers.
    #[must_use]
    pub fn is_storage_behind(&self) -> bool {
        self.shared.state.active_bytes() >= self.shared.checkpoint_bytes || self.shared.store.is_behind()
    }

    /// Whether checkpoints or compactions are so far behind that writers are being slowed down.
    #[must_use]
    pub fn is_storage_braking(&self) -> bool {
        self.shared.state.active_bytes() >= self.shared.checkpoint_bytes || !self.shared.store.write_delay().is_zero()
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stops.load(Ordering::Relaxed)
    }

    /// Writes a last checkpoint and stops Raft. No proposals are allowed afterwards.
    pub async fn shutdown(&self) {
        self.stops.store(true, Ordering::Relaxed);
        self.tasks.let_end();
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "consensus did not stop cleanly");
        }
        if let Err(error) = checkpoint::write(&self.shared, &self.log).await {
            tracing::warn!(%error, "no last checkpoint was written; the log will be replayed");
        }
        self.data_loss_check.save();
        if let Err(error) = self.log.close() {
            tracing::warn!(%error, "the log was not closed cleanly");
        }
        self.tasks.abort();
    }
}

async fn confirm_read_index(raft: &Raft<TypeConfig, StateMachine>) -> Result<u64, ReadIndexError> {
    match tokio::time::timeout(READ_INDEX_TIMEOUT, raft.get_read_linearizer(ReadPolicy::ReadIndex)).await {
        _ if planted(Bug::P05) => Ok(raft.metrics().borrow_watched().last_applied.map_or(0, |id| id.index())),
        Ok(Ok(linearizer)) => Ok(linearizer.read_log_id().index()),
        // Clients see the reason, and openraft's text is a dump of the membership.
        Ok(Err(error)) if error.api_error().is_some() => {
            Err(ReadIndexError("no quorum has confirmed the leader".to_owned()))
        }
        Ok(Err(error)) => Err(ReadIndexError(error.to_string())),
        Err(_) => Err(ReadIndexError("the leader reached no quorum in time".to_owned())),
    }
}

fn read_index_round(node_id: NodeId, raft: Raft<TypeConfig, StateMachine>, peers: Peers) -> crate::read_index::Round {
    Box::new(move || {
        let (raft, peers) = (raft.clone(), peers.clone());
        Box::pin(async move {
            match leadership_of(&raft).leader {
                None => Err(ReadIndexError("no leader is known".to_owned())),
                Some(leader) if leader == node_id => confirm_read_index(&raft).await,
                Some(leader) => {
                    let index = READ_INDEX.send(&peers, leader, &(), READ_INDEX_TIMEOUT).await;
                    index.map_err(|error| ReadIndexError(error.to_string()))
                }
            }
        })
    })
}
