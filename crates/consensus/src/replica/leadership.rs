//! The leader and the members, as known to this node, and transfers of the leadership.

use std::collections::BTreeSet;
use std::sync::Arc;

use banyan_storage::fatal::{Fatal, FatalError};
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use tokio::sync::watch;

use super::Replica;
use crate::apply::state_machine::StateMachine;
use crate::founding::members_of_membership;
use crate::observe::ReplicaCounts;
use crate::types::{LogId, NodeId, TypeConfig};

/// The leader and term, as known to this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leadership {
    /// The term.
    pub term: u64,
    /// The leader; `None` if there is none or it is unknown.
    pub leader: Option<NodeId>,
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterMember {
    /// Its id.
    pub node_id: NodeId,
    /// The address for connections of other nodes.
    pub peer_address: String,
    /// Whether it has a vote; a learner has none.
    pub voter: bool,
}

impl Replica {
    /// The current leader and term. Returns a copy, so that no caller holds the lock of the channel: with a waiting
    /// writer, a second read by the same caller would deadlock.
    #[must_use]
    pub fn leadership(&self) -> Leadership {
        *self.leadership.borrow()
    }

    /// Whether this node is the leader, according to its own information.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.leadership().leader == Some(self.node_id)
    }

    /// Follows the leader and term.
    #[must_use]
    pub fn follow_leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.clone()
    }

    /// The members, as of the last membership in the log; sorted by id.
    #[must_use]
    pub fn members(&self) -> Arc<[ClusterMember]> {
        Arc::clone(&self.members.borrow())
    }

    /// Follows the [members](Self::members).
    #[must_use]
    pub fn follow_members(&self) -> watch::Receiver<Arc<[ClusterMember]>> {
        self.members.clone()
    }

    /// Transfers the leadership to another voter, if this node is the leader, and waits until another node leads.
    pub async fn transfer_leadership(&self) {
        self.transfer_leadership_among(|_| true).await;
    }

    /// Like [`transfer_leadership`](Self::transfer_leadership), to the most advanced voter of `heirs`. Does nothing if
    /// none of them has a vote.
    pub async fn transfer_leadership_to(&self, heirs: BTreeSet<NodeId>) {
        self.transfer_leadership_among(|id| heirs.contains(&id)).await;
    }

    async fn transfer_leadership_among(&self, may_lead: impl Fn(NodeId) -> bool) {
        if !self.is_leader() {
            return;
        }
        if let Some(heir) = self.most_advanced_voter(may_lead) {
            self.hand_over_to(heir).await;
        }
    }

    /// Transfers the leadership to the voter `heir`, if this node is the leader, and waits until another node leads.
    /// After a cancellation the transfer may or may not take place.
    pub async fn hand_over_to(&self, heir: NodeId) {
        let mut leadership = self.follow_leadership();
        if leadership.borrow().leader != Some(self.node_id) {
            return;
        }
        if self.raft.trigger().transfer_leader(heir).await.is_ok() {
            let _ = leadership
                .wait_for(|now| now.leader.is_some_and(|leader| leader != self.node_id))
                .await;
        }
    }

    fn most_advanced_voter(&self, may_lead: impl Fn(NodeId) -> bool) -> Option<NodeId> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let replication = metrics.replication.as_ref()?;
        let voters: BTreeSet<_> = metrics.membership_config.voter_ids().collect();
        let others = replication
            .iter()
            .filter(|(id, _)| **id != self.node_id && voters.contains(id) && may_lead(**id));
        others
            .max_by_key(|(_, matched)| matched.as_ref().map(LogId::index))
            .map(|(id, _)| *id)
    }
}

pub(super) fn leadership_of(raft: &Raft<TypeConfig, StateMachine>) -> Leadership {
    let metrics = raft.server_metrics();
    let metrics = metrics.borrow_watched();
    let leader = metrics.current_leader.filter(|_| metrics.vote.is_committed());
    Leadership {
        term: metrics.vote.leader_id().term,
        leader,
    }
}

pub(super) fn members_of(raft: &Raft<TypeConfig, StateMachine>) -> Arc<[ClusterMember]> {
    let metrics = raft.server_metrics();
    let membership = Arc::clone(&metrics.borrow_watched().membership_config);
    members_of_membership(membership.membership()).into()
}

pub(super) async fn follow_metrics(
    raft: Raft<TypeConfig, StateMachine>,
    leadership: watch::Sender<Leadership>,
    members: watch::Sender<Arc<[ClusterMember]>>,
    counts: Arc<ReplicaCounts>,
    fatal: Fatal,
) {
    let mut metrics = raft.server_metrics();
    let mut last_leader = leadership.borrow().leader;
    loop {
        let now = leadership_of(&raft);
        leadership.send_if_modified(|former| {
            let changed = *former != now;
            if changed {
                tracing::info!(term = now.term, leader = now.leader, "leader changed");
                counts.on_leadership(*former, now, &mut last_leader);
                *former = now;
            }
            changed
        });
        let now = members_of(&raft);
        // A founder's log is empty for a moment while the leader's first entry replaces its own. Its connections must outlast that.
        members.send_if_modified(|former| !now.is_empty() && std::mem::replace(former, Arc::clone(&now)) != now);
        if metrics.changed().await.is_err() {
            break;
        }
    }
    let running = raft.metrics().borrow_watched().running_state.clone();
    if let Err(error) = running
        && !matches!(error, openraft::errors::Fatal::Stopped)
    {
        fatal.stop(FatalError::Consensus(error.to_string()));
    }
}
