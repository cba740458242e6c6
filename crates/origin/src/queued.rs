//! A command that waits to be packed.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use banyan_budget::{PermitPool, PoolPermit};
use banyan_core::command::{Command, Operation};
use banyan_core::party::Party;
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
        let count = progress.sent.len()
            + progress.done.len()
            + progress.received.len()
            + progress.settled.len()
            + progress.delivered.len();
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

/// The limit on the bytes of commands that wait to be packed.
#[derive(Debug)]
pub struct Room {
    bytes_max: usize,
    /// Counted without parties: finding the party of each command would slow down all writes.
    total: Arc<AtomicUsize>,
    reserve: PermitPool,
}

impl Room {
    pub fn new(bytes_max: usize) -> Self {
        Self {
            bytes_max,
            total: Arc::default(),
            reserve: PermitPool::reserve_of(bytes_max),
        }
    }

    /// The bytes that are taken within the limit.
    pub fn used_bytes(&self) -> usize {
        self.total.load(Ordering::Relaxed)
    }

    /// Takes `bytes` within the limit, or else from the share of `party` in the reserve.
    pub fn try_take(&self, bytes: usize, party: impl FnOnce() -> Party) -> Option<Reserved> {
        let grow = |waiting: usize| waiting.checked_add(bytes).filter(|sum| *sum <= self.bytes_max);
        let source = match self.total.try_update(Ordering::Relaxed, Ordering::Relaxed, grow) {
            Ok(_) => Source::Limit(Arc::clone(&self.total)),
            Err(_) => Source::Reserve {
                _permit: Box::new(self.reserve.try_take_many(&party(), bytes)?),
            },
        };
        Some(Reserved { bytes, source })
    }
}

/// Bytes of a [`Room`] that count as waiting until this is dropped.
#[derive(Debug)]
pub struct Reserved {
    bytes: usize,
    source: Source,
}

#[derive(Debug)]
enum Source {
    None,
    Limit(Arc<AtomicUsize>),
    Reserve { _permit: Box<PoolPermit> },
}

impl Reserved {
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Nothing, for a command that was accepted before.
    pub const fn none() -> Self {
        Self {
            bytes: 0,
            source: Source::None,
        }
    }
}

impl Drop for Reserved {
    fn drop(&mut self) {
        if let Source::Limit(total) = &self.source {
            total.fetch_sub(self.bytes, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_party_with_all_waiting_bytes_leaves_room_for_the_largest_packet() {
        let room = Room::new(crate::QUEUE_BYTES_MAX);
        let take_all = |party, bytes| Vec::from_iter(std::iter::from_fn(|| room.try_take(bytes, || party)));
        let greedy = take_all(Party::User(1), 1 << 20);
        let other = take_all(Party::User(2), banyan_core::limits::PACKET_BYTES_LIMIT as usize);
        assert_eq!([greedy.len(), other.len()], [64 + 16, 1]);
        drop((greedy, other));
        assert_eq!(take_all(Party::User(2), 1 << 20).len(), 64 + 16);
    }
}
