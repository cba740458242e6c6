//! Replaces a leader whose process has ended at once, instead of after its lease.
//!
//! A killed process closes its connections, and its machine refuses new ones. A member that sees this respects the lease of that leader no longer, and
//! the members stand for election in turns. Nothing depends on the observation being right: a member that is alone with it gets no votes,
//! because the others still hear the leader, and the leader itself stays in office.
//!
//! A machine that fails as a whole refuses nothing. Its lease has to end.

use std::sync::Arc;
use std::time::Duration;

use banyan_peer::Peers;
use openraft::Raft;
use tokio::sync::watch;

use super::clock::RaftClock;
use super::timings::Timings;
use crate::apply::state_machine::StateMachine;
use crate::raft_state;
use crate::replica::{ClusterMember, Leadership};
use crate::types::{NodeId, TypeConfig};

/// Time for the other members to see the same: until then they refuse to vote.
const NOTICE: Duration = Duration::from_millis(50);
/// Time for a member to be elected before the next one stands. It may lack entries that the next one has.
const TURN: Duration = Duration::from_millis(75);

/// Watches the leader of one `Raft`.
pub(crate) struct LostLeader {
    pub(crate) node_id: NodeId,
    pub(crate) timings: Timings,
    pub(crate) raft: Raft<TypeConfig, StateMachine>,
    pub(crate) clock: Arc<RaftClock>,
    pub(crate) peers: Peers,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) members: watch::Receiver<Arc<[ClusterMember]>>,
}

impl LostLeader {
    /// Runs until consensus stops.
    pub(crate) async fn run(self) {
        let mut leadership = self.leadership.clone();
        let mut known = *leadership.borrow_and_update();
        loop {
            let watching = async {
                if let Some(leader) = known.leader.filter(|leader| *leader != self.node_id) {
                    self.watch(leader).await;
                }
                std::future::pending::<()>().await;
            };
            // An election without a result does not end the search for a leader.
            let next = tokio::select! {
                biased;
                next = leadership.wait_for(|now| now.leader.is_some() && *now != known) => next.map(|next| *next),
                () = watching => continue,
            };
            match next {
                Ok(next) => known = next,
                Err(_) => return,
            }
        }
    }

    /// Returns if the node is no longer a member.
    async fn watch(&self, leader: NodeId) {
        let mut refused = self.peers.refused(leader);
        while refused.wait_for(|is_refused| *is_refused).await.is_ok() {
            let replacing = async {
                self.replace(leader).await;
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = replacing => {}
                _ = refused.wait_for(|is_refused| !is_refused) => {}
            }
        }
    }

    /// Has this node vote for another leader, and stand for election itself until there is one. Returns if it has no vote, or
    /// consensus has stopped.
    async fn replace(&self, leader: NodeId) {
        let mut known = self.leadership.borrow().term;
        let stretch = self.clock.stretch();
        // The lease is as long. If the leader is there after all, its next heartbeat renews the lease.
        self.clock.advance(self.timings.election_max);
        let members = Arc::clone(&self.members.borrow());
        let heirs = members.iter().filter(|member| member.voter && member.node_id != leader);
        let heirs: Vec<_> = heirs.map(|member| member.node_id).collect();
        let turn = |count: usize| stretch.lengthen(TURN * u32::try_from(count).unwrap_or(u32::MAX));
        // Members are sorted by id.
        let Some(earlier) = heirs.iter().position(|id| *id == self.node_id) else {
            return;
        };
        tokio::time::sleep(stretch.lengthen(NOTICE) + turn(earlier)).await;
        tracing::info!(leader, "the process of the leader has ended: standing for election");
        // The answer also shows that consensus has carried out the former attempt: on a busy disk they would queue up.
        while let Some(term) = raft_state::read(&self.raft, |state| state.vote_ref().leader_id().term).await {
            if std::mem::replace(&mut known, term) != term {
                // An election has begun since. A second one would spoil it.
                tokio::time::sleep(stretch.lengthen(self.timings.election_max) + turn(earlier)).await;
                continue;
            }
            // With a vote beforehand, which changes nothing.
            if self.raft.trigger().elect(true).await.is_err() {
                return;
            }
            tokio::time::sleep(turn(heirs.len())).await;
        }
    }
}
