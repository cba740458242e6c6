//! Bounds on the commands of sessions that a node has under way.
//!
//! All commands of a node wait in one queue. Without these bounds, a message to 100,000 persistent sessions, or their return after an
//! outage, would put as many commands before the next write, and most would pass their deadline there. Instead each waits for a turn
//! at its connection, and its deadline begins when it has one.

use std::sync::Arc;

use banyan_core::command::{Operation, Progress};
use futures_util::future::BoxFuture;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::requests::SessionRequest;
use super::task::Task;

/// Largest number of `Progress` commands under way: a little more than the batches in flight can contain.
pub(super) const PROGRESS_PENDING_MAX: usize = 1_024;

/// The right to have one command under way; returned when dropped.
pub(super) type Turn = OwnedSemaphorePermit;

/// The turns for one kind of command, given in the order of arrival. Cheap to clone.
#[derive(Clone)]
pub(super) struct Turns(Arc<Semaphore>);

impl Turns {
    pub(super) fn new(count: usize) -> Self {
        Self(Arc::new(Semaphore::new(count)))
    }

    /// A turn, unless all are taken.
    pub(super) fn try_take(&self) -> Option<Turn> {
        Arc::clone(&self.0).try_acquire_owned().ok()
    }

    /// Waits for a turn.
    pub(super) async fn take(self) -> Turn {
        self.0.acquire_owned().await.expect("the semaphore is never closed")
    }
}

/// A `Progress` that waits for its turn.
pub(super) struct WaitingProgress {
    progress: Progress,
    pub(super) turn: BoxFuture<'static, Turn>,
}

impl Task {
    /// Proposes `progress` once it has a turn. The driver returns no other before its commit.
    pub(super) fn request_progress(&mut self, progress: Progress) {
        let turns = &self.settings.progress_turns;
        match turns.try_take() {
            Some(turn) => self.request(Operation::Progress(progress), SessionRequest::Progress(Some(turn))),
            None => {
                let turn = Box::pin(turns.clone().take());
                self.waiting_progress = Some(Box::new(WaitingProgress { progress, turn }));
            }
        }
    }

    /// Proposes the waiting `Progress`. It goes without a turn if a later command of the session must not overtake it.
    pub(super) fn release_progress(&mut self, turn: Option<Turn>) {
        if let Some(waiting) = self.waiting_progress.take() {
            self.request(Operation::Progress(waiting.progress), SessionRequest::Progress(turn));
        }
    }
}
