//! A command that waits to be packed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use banyan_core::command::{Command, Operation};
use banyan_security::Access;
use tokio::task;
use tokio::time::Instant;

use crate::completion::{Completion, ProposeError};
use crate::measure::{Waiter, WriteCounts};

/// A `Progress` of at least this many messages goes ahead of the commands of other connections.
const OVERTAKING_MESSAGES_MIN: usize = 32;
/// What one message adds to a `Progress` at most, bytes.
const PROGRESS_MESSAGE_BYTES: usize = 16;

/// A command with its client.
#[derive(Debug)]
pub struct Queued {
    pub command: Command,
    /// The rights of its client; `None` if it comes from this node.
    pub access: Option<Arc<Access>>,
    pub completion: Completion,
    /// Its share of the limit for waiting bytes.
    pub reserved: Reserved,
    /// The task that has proposed it.
    pub task: Option<task::Id>,
    /// When the command arrived.
    pub received: Instant,
    /// When its client must have a response.
    pub deadline: Instant,
}

impl Queued {
    /// Whether it must not take effect without the earlier commands of one of these connections.
    pub fn is_of_any(&self, fences: &BTreeSet<u64>) -> bool {
        ordered_sender(&self.command).is_some_and(|fence| fences.contains(&fence))
    }

    /// The approximate size of a command that may overtake others; `None` for any other.
    pub fn overtaking_bytes(&self) -> Option<usize> {
        let Operation::Progress(progress) = &self.command.operation else {
            return None;
        };
        let count = progress.sent.len() + progress.done.len() + progress.received.len() + progress.settled.len();
        (count >= OVERTAKING_MESSAGES_MIN).then_some(count * PROGRESS_MESSAGE_BYTES)
    }

    pub fn fence(&self) -> Option<u64> {
        self.command.sender.map(|sender| sender.fence)
    }

    pub fn give_up(self, reason: &str, counts: &WriteCounts) {
        let waiter = Waiter::new(&self.command.operation, self.completion, self.received);
        waiter.give_up(ProposeError::Unavailable(reason.to_owned()), counts);
    }
}

/// The connection whose later commands must not take effect if `command` is dropped. A command whose failure the client
/// is notified of, and the end of a connection, leave no gap.
pub fn ordered_sender(command: &Command) -> Option<u64> {
    let in_place = matches!(
        command.operation,
        Operation::Subscribe(_) | Operation::Unsubscribe(_) | Operation::Disconnect(_)
    );
    command.sender.filter(|_| !in_place).map(|sender| sender.fence)
}

/// Bytes that count as waiting until this is dropped.
#[derive(Debug)]
pub struct Reserved {
    bytes: usize,
    total: Arc<AtomicUsize>,
}

impl Reserved {
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Nothing, for a command that was accepted before.
    pub fn none() -> Self {
        Self {
            bytes: 0,
            total: Arc::default(),
        }
    }

    /// Adds `bytes` to `total`, unless that would exceed `bytes_max`.
    pub fn try_new(bytes: usize, total: &Arc<AtomicUsize>, bytes_max: usize) -> Option<Self> {
        let grow = |waiting: usize| waiting.checked_add(bytes).filter(|sum| *sum <= bytes_max);
        total.fetch_update(Ordering::Relaxed, Ordering::Relaxed, grow).ok()?;
        Some(Self {
            bytes,
            total: Arc::clone(total),
        })
    }
}

impl Drop for Reserved {
    fn drop(&mut self) {
        self.total.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
