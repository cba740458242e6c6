//! Lets a leader stay in office after its own process has stood still for a moment.
//!
//! When its lease ends, openraft's leader assumes that it has lost its quorum: it refuses writes, and alternates between a phase without heartbeats and one
//! with them. After a pause the followers are still there, and would wait half as long again, but the silence makes them elect another leader.
//! So a leader that has noticed a pause sets its [clock](super::clock) forward into the phase with heartbeats. Their answers renew the lease.

use std::sync::Arc;
use std::time::Duration;

use openraft::Raft;
use openraft::async_runtime::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::SerdeInstant;
use tokio::time::Instant;

use super::clock::{RaftClock, RaftInstant};
use super::timings::Timings;
use crate::apply::state_machine::StateMachine;
use crate::types::TypeConfig;

/// Watches for pauses of the node with one `Raft`.
pub(crate) struct PausedLeader {
    pub(crate) timings: Timings,
    pub(crate) raft: Raft<TypeConfig, StateMachine>,
    pub(crate) clock: Arc<RaftClock>,
}

impl PausedLeader {
    /// Runs until consensus stops.
    pub(crate) async fn run(self) {
        let metrics = self.raft.metrics();
        let mut skipped_after = None;
        while metrics.borrow_watched().running_state.is_ok() {
            let begun = Instant::now();
            tokio::time::sleep(self.timings.heartbeat).await;
            if begun.elapsed() < 2 * self.timings.heartbeat || self.raft.as_leader().is_err() {
                continue;
            }
            let answered = metrics.borrow_watched().last_quorum_acked.map(SerdeInstant::into_inner);
            // Once for each lease: a second step would lead into the next silence.
            if answered == skipped_after || !answered.is_some_and(|answered| self.has_just_lost_lease(answered)) {
                continue;
            }
            skipped_after = answered;
            // The whole lease too: an answer that is on its way may renew it as of now.
            self.clock.advance(self.lease() + self.timings.silence());
            if self.raft.trigger().heartbeat().await.is_err() {
                return;
            }
        }
    }

    fn lease(&self) -> Duration {
        self.timings.election_max
    }

    /// Whether the lease that began at `answered` is at its end, but the followers may still wait.
    fn has_just_lost_lease(&self, answered: RaftInstant) -> bool {
        let stretch = self.clock.stretch();
        let from = stretch.lengthen(self.lease().saturating_sub(self.timings.heartbeat / 2));
        (from..stretch.lengthen(self.timings.silence())).contains(&answered.elapsed())
    }
}
