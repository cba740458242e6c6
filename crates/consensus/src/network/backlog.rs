//! Holds the leader's entries back while a follower cannot apply them.
//!
//! openraft queues committed entries for apply, and its task stops when that queue is full. The follower would then answer neither heartbeats nor
//! votes, and count as down. So the stream of entries waits instead, before the queue is full.
//!
//! openraft also reads up to two thousand committed entries into memory before they are applied, whatever their size. So the stream waits at
//! [`UNAPPLIED_BYTES_MAX`] too.
//!
//! Each request renews the lease of its leader. One that has waited therefore continues only after a heartbeat: if the leader has ended meanwhile, it
//! would delay the election.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use openraft::Raft;
use openraft::storage::RaftStateMachine;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::types::{LogId, TypeConfig};

/// A stream may fill a quarter of openraft's queue before it waits; each request adds at most one item. The rest is left for requests that
/// continue after [`WAIT_MAX`], and for later streams.
const QUEUE_DIVISOR: u64 = 4;
/// After this time a request continues even without room, so that the leader keeps the stream open.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// Committed entries beyond this size, and the rest of their segment of the log, must be applied before further ones are accepted.
pub(crate) const UNAPPLIED_BYTES_MAX: u64 = 16 * 1024 * 1024;

/// Returns the last index that is followed by [`UNAPPLIED_BYTES_MAX`] of log, or 0.
pub type OverdueIndex = Arc<dyn Fn() -> u64 + Send + Sync>;

/// The requests of one stream whose entries may not be applied yet.
pub(super) struct Backlog<SM: RaftStateMachine<TypeConfig>> {
    raft: Raft<TypeConfig, SM>,
    heartbeats: Arc<Notify>,
    overdue_index: OverdueIndex,
    /// The last entry that this node had committed at each of the latest requests, oldest first.
    committed: VecDeque<Option<LogId>>,
}

impl<SM: RaftStateMachine<TypeConfig>> Backlog<SM> {
    /// The waiters of `heartbeats` must be notified of each heartbeat that arrives.
    pub(super) fn new(raft: Raft<TypeConfig, SM>, heartbeats: Arc<Notify>, overdue_index: OverdueIndex) -> Self {
        Self {
            raft,
            heartbeats,
            overdue_index,
            committed: VecDeque::new(),
        }
    }

    /// Waits until the next request may be passed to openraft. A wait ends only at a heartbeat, so the caller must limit it.
    pub(super) async fn wait_for_room(&mut self) {
        let queue_length = self.raft.config().state_machine_channel_size.unwrap_or(u64::MAX);
        let (committed, applied) = (
            self.raft.watch_commit_progress().get(),
            self.raft.watch_apply_progress(),
        );
        let overdue_index = committed.map_or(0, |committed| committed.index.min((self.overdue_index)()));
        while applied.get().map_or(0, |applied| applied.index) < overdue_index {
            self.heartbeats.notified().await;
        }
        self.committed.push_back(committed);
        if self.committed.len() as u64 <= queue_length / QUEUE_DIVISOR {
            return;
        }
        let oldest = self.committed.pop_front().flatten();
        let begun = Instant::now();
        while applied.get() < oldest && begun.elapsed() < WAIT_MAX {
            self.heartbeats.notified().await;
        }
    }
}
