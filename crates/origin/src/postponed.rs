//! Commands that wait for the next other command, so that one log entry and one sync serve both.

use banyan_core::command::Command;
use banyan_core::party::Party;
use tokio::time::Instant;

use crate::queued::{Queued, Reserved};
use crate::{Completion, Origin, Queue};

/// A command of this node whose outcome nobody awaits.
pub(crate) struct Postponed {
    command: Command,
    reserved: Reserved,
}

impl Queue {
    /// Queues the postponed commands, for a command that has arrived at `received`.
    pub(crate) fn release_postponed(&mut self, received: Instant, deadline: Instant) {
        while let Some((_, Postponed { command, reserved })) = self.postponed.pop_first() {
            self.waiting.push(Queued {
                command,
                access: None,
                completion: Completion::oneshot().0,
                reserved,
                task: tokio::task::try_id(),
                received,
                deadline,
            });
        }
    }
}

impl Origin {
    /// Proposes `command` just before the next other one, in place of an earlier command with this `key`. Returns whether it is accepted.
    #[must_use]
    pub fn postpone(&self, key: &str, command: Command) -> bool {
        let bytes = command.operation.held_bytes();
        let reserved = self.shared.room.try_take(bytes, || Party::Administrator);
        let Some(reserved) = reserved.filter(|_| self.check_level(command.operation.need()).is_ok()) else {
            return false;
        };
        let mut queue = self.shared.queue.lock();
        queue.postponed.insert(key.to_owned(), Postponed { command, reserved });
        !queue.closed
    }

    /// Proposes the postponed commands now, and waits for their outcomes.
    pub async fn flush_postponed(&self) {
        let postponed = std::mem::take(&mut self.shared.queue.lock().postponed);
        let replies = postponed.into_values().map(|Postponed { command, .. }| {
            let (completion, reply) = Completion::oneshot();
            self.propose(command, completion);
            reply
        });
        for reply in Vec::from_iter(replies) {
            // The owner of a command sees in the state whether it has taken effect.
            let _ = reply.await;
        }
    }
}
