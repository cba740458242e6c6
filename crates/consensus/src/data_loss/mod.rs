//! Detects nodes, this one and others, that have lost their data or a part of it.
//!
//! A node cannot tell that its own disk was rolled back. So the members exchange the progress that each has had on its disk, store it
//! ([`witness`]), and compare it in every handshake. Only committed entries count, because a later leader may remove others.

pub mod witness;

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use banyan_core::planted::{Bug, planted};
use banyan_peer::{DataLossCheck, Peers, Progress};
use banyan_runtime::blocking;
use banyan_storage::disk::Disk;
use banyan_storage::fatal::{Fatal, FatalError};
use bytes::Bytes;
use openraft::RaftMetrics;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::type_config::alias::WatchReceiverOf;
use tokio::sync::watch;

use self::witness::Witness;
use crate::apply::state_machine::SharedState;
use crate::log_store::LogHandle;
use crate::replica::ClusterMember;
use crate::requests::WITNESSED;
use crate::types::{NodeId, TypeConfig};

/// Pause between two exchanges of the witnessed progress.
const EXCHANGE_INTERVAL: Duration = Duration::from_secs(1);
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(1);

/// The replica's part of the check for lost data.
pub(crate) struct ReplicaDataLossCheck {
    pub(crate) node_id: NodeId,
    pub(crate) shared: Arc<SharedState>,
    pub(crate) log: LogHandle,
    pub(crate) fatal: Fatal,
    pub(crate) witness: Witness,
    /// Set once Raft runs.
    pub(crate) metrics: OnceLock<WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>>,
}

impl ReplicaDataLossCheck {
    /// Reads the witnessed progress in `data_dir`.
    ///
    /// # Errors
    /// It cannot be read, or an earlier start on this data has found it rolled back.
    pub(crate) fn open(
        node_id: NodeId,
        disk: &Arc<dyn Disk>,
        data_dir: &Path,
        shared: &Arc<SharedState>,
        log: &LogHandle,
    ) -> Result<Arc<Self>, FatalError> {
        let witness = Witness::open(disk, &data_dir.join("log"))
            .map_err(|error| FatalError::Storage(format!("log/{}: {error}", witness::FILE)))?;
        let check = Self {
            node_id,
            shared: Arc::clone(shared),
            log: log.clone(),
            fatal: shared.fatal.clone(),
            witness,
            metrics: OnceLock::new(),
        };
        match check.lacks(check.witness.get(node_id)) {
            true => Err(FatalError::RolledBack(node_id)),
            false => Ok(Arc::new(check)),
        }
    }

    /// Whether this node's disk contains more than the initial members. A node opens its origin only then, so a node
    /// with a known origin has had data to lose.
    pub(crate) fn has_data(&self) -> bool {
        // A received snapshot is stored before it counts as applied. Until then, handshakes report a blank node.
        (self.log.flushed_index() > 0 || self.shared.snapshot.lock().is_some()) && !self.is_blank()
    }

    /// An empty disk has its own check.
    fn lacks(&self, witnessed: Progress) -> bool {
        !self.is_blank() && !self.progress().covers(witnessed)
    }

    /// Stops this node, which lacks the entry `index` although it has acknowledged it to the current leader.
    pub(crate) fn on_entry_lost(&self, index: u64) {
        if self.verify(Progress { term: 0, index }) && !planted(Bug::P20) {
            self.on_data_gone();
        }
    }

    /// The witnessed progress of all nodes, for another node.
    pub(crate) fn report(&self) -> Bytes {
        self.note_followers();
        let mut rows = self.witness.encode();
        // This node's own row is not stored: a copy of a running node could get the row without the entries.
        if matches!(self.shared.state.origin(self.node_id), Ok(Some(_))) {
            let applied = self.shared.applied.borrow().index;
            let durable = Progress {
                term: self.log.vote().map_or(0, |vote| vote.term),
                index: applied.min(self.log.flushed_index()),
            };
            rows.extend(witness::encode_row(self.node_id, durable));
        }
        rows.into()
    }

    /// On the leader: records the committed entries that each follower has acknowledged.
    fn note_followers(&self) {
        let Some(metrics) = self.metrics.get() else { return };
        let (replication, committed) = {
            let metrics = metrics.borrow_watched();
            (metrics.replication.clone(), metrics.local_committed)
        };
        for (node_id, matched) in replication.into_iter().flatten() {
            if let Some(kept) = matched.min(committed).filter(|_| self.has_taken_part(node_id)) {
                self.witness.raise(
                    node_id,
                    Progress {
                        term: 0,
                        index: kept.index,
                    },
                );
            }
        }
    }

    /// Collects and stores the reports of the other members, for ever.
    pub(crate) async fn exchange(self: Arc<Self>, peers: Peers, members: watch::Receiver<Arc<[ClusterMember]>>) {
        loop {
            let members = Arc::clone(&members.borrow());
            let others = members.iter().filter(|member| member.node_id != self.node_id);
            futures_util::future::join_all(others.map(|member| self.collect(&peers, member.node_id))).await;
            let check = Arc::clone(&self);
            blocking::run(move || check.save()).await;
            tokio::time::sleep(EXCHANGE_INTERVAL).await;
        }
    }

    async fn collect(&self, peers: &Peers, from: NodeId) {
        // The member may be down.
        let report = WITNESSED.send(peers, from, &(), EXCHANGE_TIMEOUT).await;
        for (node_id, progress) in witness::decode(&report.unwrap_or_default()) {
            if node_id == self.node_id {
                self.verify(progress);
            } else {
                self.witness.raise(node_id, progress);
            }
        }
    }

    /// Stores the witnessed progress. Blocks.
    pub(crate) fn save(&self) {
        self.note_followers();
        if let Err(error) = self.witness.save() {
            self.fatal
                .stop(FatalError::Storage(format!("log/{}: {error}", witness::FILE)));
        }
    }
}

impl DataLossCheck for ReplicaDataLossCheck {
    fn is_blank(&self) -> bool {
        let (_, last) = self.log.ends();
        last.is_none_or(|last| last.index == 0) && self.shared.applied.borrow().index == 0
    }

    fn has_taken_part(&self, node_id: NodeId) -> bool {
        let origin = self.shared.state.origin(node_id);
        node_id != self.node_id && !matches!(origin, Ok(None)) && !planted(Bug::P20)
    }

    fn on_data_gone(&self) {
        // Entries that were missing at the time of the request may have arrived since.
        if self.is_blank() {
            self.fatal.stop(FatalError::DataGone(self.node_id));
        }
    }

    fn progress(&self) -> Progress {
        // Without its log, the node is stopping.
        let progress = self.log.progress().filter(|_| !planted(Bug::Rollback));
        let mut progress = progress.unwrap_or(Progress::MAX);
        // A snapshot is installed before the log follows it.
        progress.index = progress.index.max(self.shared.applied.borrow().index);
        progress
    }

    fn witnessed(&self, node_id: NodeId) -> Progress {
        self.note_followers();
        self.witness.get(node_id)
    }

    fn verify(&self, witnessed: Progress) -> bool {
        if !self.lacks(witnessed) {
            return true;
        }
        tracing::warn!(found = ?self.progress(), ?witnessed, "acknowledged votes or log entries are missing");
        // The next start must fail too, even if it reaches no witness.
        self.witness.raise(self.node_id, witnessed);
        self.save();
        self.fatal.stop(FatalError::RolledBack(self.node_id));
        false
    }

    fn on_duplicate(&self) {
        self.fatal.stop(FatalError::Duplicate(self.node_id));
    }
}
