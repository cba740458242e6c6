//! Advances the cursors of idle sessions periodically, so that no messages are kept for them needlessly.
//!
//! One command advances many sessions. A cursor also advances when its client disconnects.

use std::sync::Arc;
use std::time::Duration;

use banyan_broker::Broker;
use banyan_core::command::{CaughtUp, Operation};
use banyan_core::limits::CAUGHT_UP_FENCES_MAX;
use banyan_core::position::MessagePosition;
use banyan_origin::{Completion, Origin};

/// Shortest time between the beginnings of two rounds.
const INTERVAL: Duration = Duration::from_secs(5);
/// Number of connections that one command covers.
const CONNECTIONS_MAX: usize = CAUGHT_UP_FENCES_MAX;
/// Pause for each session that a command has advanced. Every node applies them all, so their rate must not grow with their number.
const PAUSE_EACH: Duration = Duration::from_millis(1);

/// Advances the cursors of the idle sessions of `broker`, until the process ends.
pub async fn run(broker: Arc<Broker>, origin: Origin) {
    let mut tick = tokio::time::interval(INTERVAL);
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tick.tick().await;
        let mut next = Some(0);
        while let Some(first) = next {
            let (revision, idle);
            (revision, idle, next) = broker.idle_sessions(first, CONNECTIONS_MAX);
            if idle.is_empty() {
                tokio::task::yield_now().await;
                continue;
            }
            let caught_up = CaughtUp {
                cursor: MessagePosition::end_of(revision),
                fences: idle.iter().map(|outbox| outbox.id()).collect(),
            };
            let (completion, reply) = Completion::oneshot();
            origin.propose(Operation::CaughtUp(caught_up), completion);
            if let Ok(Ok(_)) = reply.await {
                idle.iter().for_each(|outbox| outbox.set_persisted_cursor(revision));
            }
            tokio::time::sleep(PAUSE_EACH * idle.len() as u32).await;
        }
    }
}
