//! Bounds on the commands of sessions that a node has under way.
//!
//! All commands of a node wait in one queue. Without these bounds, a message to 100,000 persistent sessions, or their return after an
//! outage, would put as many commands before the next write, and most would pass their deadline there. Instead each waits for a turn
//! at its connection, and its deadline begins when it has one.

use banyan_budget::Turn;
use banyan_core::command::{Operation, Progress};

use super::session_requests::{SessionRequest, WaitingProgress};
use super::task::Task;

/// Largest number of `Progress` commands under way: a little more than the batches in flight can contain.
pub(super) const PROGRESS_PENDING_MAX: usize = 1_024;

impl Task {
    /// Proposes `progress` once it has a turn. The driver returns no other before its commit.
    pub(super) fn request_progress(&mut self, progress: Progress) {
        let turns = &self.settings.progress_turns;
        match turns.try_take() {
            Some(turn) => self.request(Operation::from(progress), SessionRequest::Progress(Some(turn))),
            None => {
                let turn = turns.take(&self.access);
                self.session_requests.waiting_progress = Some(Box::new(WaitingProgress { progress, turn }));
            }
        }
    }

    /// Proposes the waiting `Progress`. It goes without a turn if a later command of the session must not overtake it.
    pub(super) fn release_progress(&mut self, turn: Option<Turn>) {
        if let Some(waiting) = self.session_requests.waiting_progress.take() {
            self.request(Operation::from(waiting.progress), SessionRequest::Progress(turn));
        }
    }
}
