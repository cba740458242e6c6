//! Lets a leader that cannot serve make way for the other voters.
//!
//! A transfer would not do: the heir needs the whole log, and the leader stands again unless the heir reaches it. So the leader falls
//! silent, and the others elect one of themselves. Its uncommitted entries would win it any later election, so it then abstains for a while.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::Instant as _;
use tokio::time::Instant;

use super::Replica;
use crate::raft_state;

/// The others get this many [silences](crate::timing::timings::Timings::silence) to elect a leader: enough for several attempts.
const SILENCES: u32 = 4;
/// For this long, a node that has resigned stands only if the others elect nobody.
const ABSTENTION: Duration = Duration::from_secs(55);

impl Replica {
    /// Gives up the leadership, if this node has it and the others can elect a leader. Takes a few seconds, and must not be cancelled.
    pub async fn resign(&self) {
        let mut leadership = self.follow_leadership();
        let own = *leadership.borrow();
        if own.leader != Some(self.node_id) {
            return;
        }
        let (patience, until) = (
            self.stretched(SILENCES * self.timings.silence()),
            Instant::now() + ABSTENTION,
        );
        self.restraint.is_silent.store(true, Ordering::Relaxed);
        // If no successor reaches this node, the next heartbeat reveals whether there is one.
        let _ = tokio::time::timeout(patience, leadership.wait_for(|now| *now != own)).await;
        self.restraint.is_silent.store(false, Ordering::Relaxed);
        let (raft, restraint, pause) = (self.raft.clone(), Arc::clone(&self.restraint), self.timings.heartbeat);
        self.tasks.spawn_finite(async move {
            while let Some(heard) = raft_state::read(&raft, openraft::RaftState::vote_last_modified).await
                && Instant::now() < until
            {
                let abstains = heard.is_some_and(|at| at.elapsed() < patience);
                restraint.abstains.store(abstains, Ordering::Relaxed);
                tokio::time::sleep(pause).await;
            }
            restraint.abstains.store(false, Ordering::Relaxed);
        });
    }
}
