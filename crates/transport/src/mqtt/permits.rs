//! Bounds on the commands of sessions that a node has under way.
//!
//! All commands of a node wait in one queue. Without these bounds, a message to 100,000 persistent sessions, or their return after an
//! outage, would put as many commands before the next write, and most would pass their deadline there. Instead each waits for a permit
//! at its connection, and its deadline begins when it has one.

use banyan_budget::Permit;
use banyan_core::command::{Operation, Progress};

use super::session_requests::{SessionRequest, WaitingProgress};
use super::task::Task;

/// Largest number of `Progress` commands under way: a little more than the batches in flight can contain.
pub(super) const PROGRESS_PENDING_MAX: usize = 1_024;

impl Task {
    /// Proposes `progress` once it has a permit. The driver returns no other before its commit.
    pub(super) fn request_progress(&mut self, progress: Progress) {
        let permits = &self.settings.progress_permits;
        match permits.try_take() {
            Some(permit) => self.request(Operation::from(progress), SessionRequest::Progress(Some(permit))),
            None => {
                let permit = permits.take(&self.access);
                self.session_requests.waiting_progress = Some(Box::new(WaitingProgress { progress, permit }));
            }
        }
    }

    /// Proposes the waiting `Progress`. It goes without a permit if a later command of the session must not overtake it.
    pub(super) fn release_progress(&mut self, permit: Option<Permit>) {
        if let Some(waiting) = self.session_requests.waiting_progress.take() {
            self.request(Operation::from(waiting.progress), SessionRequest::Progress(permit));
        }
    }
}
