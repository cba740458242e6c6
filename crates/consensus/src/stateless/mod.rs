//! A replica whose state is damaged and whose log is sound. It votes and acknowledges entries until it has a sound state again
//! (ADR 30).
//!
//! Raft's safety rests on the vote and the log alone. This replica applies nothing, never stands for election, and purges its log only
//! for a snapshot of the leader. So its log continues every checkpoint of another member that lies within it.
//!
//! | module | responsibility |
//! |---|---|
//! | `machine` | openraft's state machine, which discards the entries |
//! | `slot` | the directory of the state: checks it, sets it aside, and installs a copy |
//! | `search` | the order of the sources of a sound state |

mod machine;
mod search;
mod slot;

use std::path::Path;
use std::sync::Arc;

use banyan_core::state::State;
use banyan_core::store::MemoryStore;
use banyan_peer::{Channel, DataLossCheck, PeerStream, Peers, Response, kinds};
use banyan_runtime::tasks;
use banyan_storage::fatal::Fatal;
use bytes::Bytes;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;

use self::machine::Machine;
pub use self::search::{Outcome, Phase};
use self::slot::Slot;
use crate::apply::checkpoint_mark::CheckpointMark;
use crate::apply::state_machine::SharedState;
use crate::changes::ChangeRing;
use crate::data_loss::ReplicaDataLossCheck;
use crate::founding::members_of_membership;
use crate::log_store::LogHandle;
use crate::members::file::MembersFile;
use crate::network::{NetworkFactory, RaftServer};
use crate::replica::start::{open_log, raft_config};
use crate::replica::{ClusterMember, ReplicaComponents, ReplicaOpenError, ReplicaSettings};
use crate::requests::WITNESSED;
use crate::timing::clock::RaftClock;
use crate::types::{NodeId, TypeConfig};

/// See the module.
pub struct StatelessReplica {
    node_id: NodeId,
    raft: Raft<TypeConfig, Machine>,
    server: RaftServer<Machine>,
    log: LogHandle,
    slot: Arc<Slot>,
    peers: Peers,
    data_loss_check: Arc<ReplicaDataLossCheck>,
    stored_members: Vec<ClusterMember>,
}

impl StatelessReplica {
    /// Opens the log in `directory`, and starts Raft on it. Copies are loaded at `load_rate_max` bytes per second at most; 0 means no limit.
    ///
    /// Returns `None` if the log has no vote or no entry: it may have been lost together with the state.
    ///
    /// # Errors
    /// The log is in use, damaged, or an earlier copy.
    pub async fn open(
        settings: ReplicaSettings,
        directory: &Path,
        components: ReplicaComponents,
        load_rate_max: u64,
        peers: Peers,
        fatal: Fatal,
    ) -> Result<Option<Self>, ReplicaOpenError> {
        let log_store = open_log(&settings, directory, &components, &fatal)?;
        let log = log_store.handle();
        if log.vote().is_none() || log.ends().1.is_none() {
            log.close()?;
            return Ok(None);
        }
        let node_id = settings.node_id;
        // The check then judges this node by its log alone, and others by what it has witnessed.
        let empty = empty_state(&settings, directory, &components, &fatal);
        let data_loss_check = ReplicaDataLossCheck::open(node_id, &components.disk, directory, &empty, &log)?;
        peers.set_data_loss_check(Arc::clone(&data_loss_check) as _);
        let stored_members = MembersFile::new(Arc::clone(&components.disk), directory).read();
        let config = raft_config(&settings.timings).map_err(|error| ReplicaOpenError::Consensus(error.to_string()))?;
        let slot = Arc::new(Slot::new(
            settings,
            directory,
            components,
            load_rate_max,
            log.clone(),
            fatal,
        ));
        let network = NetworkFactory::new(peers.clone(), Arc::default(), Arc::default(), Arc::default());
        let machine = Machine::new(Arc::clone(&slot), log.clone());
        let raft = RaftClock::new()
            .scope(Raft::new(node_id, Arc::new(config), network, log_store, machine))
            .await
            .map_err(|error| ReplicaOpenError::Consensus(error.to_string()))?;
        let check = Arc::clone(&data_loss_check);
        let on_entry_lost = Arc::new(move |index| check.on_entry_lost(index));
        Ok(Some(Self {
            node_id,
            server: RaftServer::new(
                raft.clone(),
                Arc::clone(&empty.store),
                Arc::clone(&slot.intake),
                0,
                Arc::new(|| 0),
                on_entry_lost,
            ),
            raft,
            log,
            slot,
            peers,
            data_loss_check,
            stored_members,
        }))
    }

    /// The members, by the last membership in the log, or else as they were when the node had a state. Empty if neither is known.
    #[must_use]
    pub fn members(&self) -> Vec<ClusterMember> {
        let membership = Arc::clone(&self.raft.server_metrics().borrow_watched().membership_config);
        let in_log = members_of_membership(membership.membership());
        match in_log.is_empty() {
            true => self.stored_members.clone(),
            false => in_log,
        }
    }

    /// The log.
    #[must_use]
    pub fn log(&self) -> &LogHandle {
        &self.log
    }

    /// The check that decides which nodes may connect.
    #[must_use]
    pub fn data_loss_check(&self) -> &dyn DataLossCheck {
        &*self.data_loss_check
    }

    /// Handles the request of another node. A transfer of the leadership is refused, since it could make this node the leader.
    pub fn on_request(&self, from: u64, channel: Channel, kind: u8, body: &Bytes) -> Response {
        match kind {
            kinds::VOTE | kinds::PRE_VOTE | kinds::APPEND => self.server.on_request(from, channel, kind, body),
            kinds::WITNESSED => WITNESSED.answer(body, |()| std::future::ready(Ok(self.data_loss_check.report()))),
            _ => Box::pin(std::future::ready(Err("its state is being replaced".to_owned()))),
        }
    }

    /// Handles a stream of another node.
    pub fn on_stream(&self, from: u64, channel: Channel, kind: u8, stream: PeerStream) {
        match kind {
            kinds::APPEND_STREAM => self.server.on_stream(from, channel, kind, stream),
            // The leader has purged entries that this log lacks.
            kinds::SNAPSHOT_STREAM => {
                let (slot, raft) = (Arc::clone(&self.slot), self.raft.clone());
                tasks::spawn(async move {
                    match slot.inbox().await {
                        Ok(inbox) => inbox.receive(raft, from, stream).await,
                        Err(reason) => stream.sender.fail(&reason),
                    }
                });
            }
            _ => stream.sender.fail("its state is damaged too"),
        }
    }

    /// Stops Raft and closes the log.
    pub async fn shutdown(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(%error, "consensus did not stop cleanly");
        }
        if let Err(error) = self.log.close() {
            tracing::warn!(%error, "the log was not closed cleanly");
        }
    }
}

fn empty_state(
    settings: &ReplicaSettings,
    directory: &Path,
    components: &ReplicaComponents,
    fatal: &Fatal,
) -> Arc<SharedState> {
    SharedState::new(
        State::open(Arc::new(MemoryStore::new())).expect("an empty store is valid"),
        Arc::new(ChangeRing::new(0)),
        CheckpointMark::new(Arc::clone(&components.disk), directory),
        settings.checkpoint_bytes,
        settings.feature_level_max,
        fatal.clone(),
    )
}
