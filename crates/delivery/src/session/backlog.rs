//! The task that fills the outboxes of lagging connections.

use std::sync::Arc;

use banyan_broker::{Broker, CatchUpOrder};
use banyan_storage::fatal::{Fatal, FatalError};

use crate::replay::CHECK_INTERVAL;
use crate::session::TakeSnapshot;

/// Fills the outboxes of lagging connections of `broker` from stored state, until the process ends.
pub async fn run(broker: Arc<Broker>, take_snapshot: TakeSnapshot, fatal: Fatal) {
    let mut turns = CatchUpOrder::default();
    loop {
        match broker.feed_lagging(&mut turns, &*take_snapshot) {
            // Let the connections that send these messages run on this thread.
            Ok(true) => tokio::task::yield_now().await,
            Ok(false) => match turns.deadline() {
                Some(deadline) => {
                    // The node may need the memory of a snapshot before.
                    let check_at = deadline.min(tokio::time::Instant::now() + CHECK_INTERVAL);
                    let _ = tokio::time::timeout_at(check_at, broker.backlog().notified()).await;
                }
                None => broker.backlog().notified().await,
            },
            Err(error) => {
                fatal.stop(FatalError::Storage(error.to_string()));
                return;
            }
        }
    }
}
