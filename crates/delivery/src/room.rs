//! The share of one connection in the [budgets](banyan_budget) of the node.
//!
//! A large message is encoded only when the output budget has room for the copy. Small ones are counted afterwards.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use banyan_budget::{Budget, Budgets, Reservation, SMALL_BYTES_MAX, TINY_BYTES_MAX, TransferPace, Waiting};
use banyan_security::Access;
use tokio::time::Instant;

use crate::Driver;

/// Testing a larger message against a condition is blocking work, and takes a permit. Bytes.
const TESTED_INLINE_BYTES_MAX: usize = 2 * 1024;

pub(crate) struct Room {
    budgets: Arc<Budgets>,
    /// Counts the messages in all outboxes.
    queued: Budget,
    /// The write buffer, and the messages that wait for a commit.
    held: Reservation,
    /// Room for the next message, after waiting for it.
    granted: Option<Reservation>,
    permit: Option<Reservation>,
    waiting: Option<(Awaited, Waiting)>,
    /// Set while more than a few bytes of messages wait for the client.
    pace: Option<TransferPace>,
}

#[derive(Clone, Copy)]
enum Awaited {
    Bytes,
    Permit,
}

impl Room {
    pub(crate) fn new(budgets: &Arc<Budgets>, queued: &Budget) -> Self {
        Self {
            budgets: Arc::clone(budgets),
            queued: queued.clone(),
            held: budgets.output.count(0),
            granted: None,
            permit: None,
            waiting: None,
            pace: None,
        }
    }

    pub(crate) const fn is_waiting(&self) -> bool {
        self.waiting.is_some()
    }

    /// Whether it neither waits for room, nor watches the pace of the client.
    pub(crate) const fn is_idle(&self) -> bool {
        self.waiting.is_none() && self.pace.is_none()
    }

    /// Whether a message of `bytes` can be encoded now, after a condition if it is `tested_for` a client. If not, the connection joins
    /// the queue for it.
    pub(crate) fn admit(&mut self, bytes: usize, tested_for: Option<&Arc<Access>>) -> bool {
        if let Some(client) = tested_for
            && bytes > TESTED_INLINE_BYTES_MAX
            && self.permit.is_none()
        {
            self.permit = self.budgets.feeds.try_take();
            if self.permit.is_none() {
                let permits = &self.budgets.feeds;
                self.waiting
                    .get_or_insert_with(|| (Awaited::Permit, permits.take(client)));
                return false;
            }
        }
        if bytes <= SMALL_BYTES_MAX {
            return true;
        }
        let output = &self.budgets.output;
        let Some(reservation) = output.try_reserve_with(bytes, self.granted.take()) else {
            self.waiting
                .get_or_insert_with(|| (Awaited::Bytes, output.reserve(bytes)));
            return false;
        };
        self.held.merge(reservation);
        true
    }

    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.pace.as_ref().map(TransferPace::deadline)
    }
}

impl Driver {
    /// Ready once there is the room that [`pump`](Self::pump) has lacked. New messages [wake](banyan_broker::Outbox::wake_with) the
    /// connection through its outbox.
    pub fn poll_room(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let room = &mut self.room;
        let Some((awaited, waiting)) = &mut room.waiting else {
            return Poll::Pending;
        };
        let reservation = ready!(Pin::new(waiting).poll(cx));
        match awaited {
            Awaited::Bytes => room.granted = Some(reservation),
            Awaited::Permit => room.permit = Some(reservation),
        }
        room.waiting = None;
        Poll::Ready(())
    }

    /// Counts what the connection holds after [`pump`](Self::pump), with a write buffer of `buffer_bytes`.
    /// `is_window_full`: the client must acknowledge messages before it gets more.
    pub fn count_output(&mut self, buffer_bytes: usize, is_window_full: bool) {
        let bytes = buffer_bytes + self.uncommitted_bytes();
        let owes_acknowledgements = is_window_full && (self.outbox.bytes() > 0 || !self.views.is_empty());
        let room = &mut self.room;
        room.held.resize(if bytes > TINY_BYTES_MAX { bytes } else { 0 });
        room.permit = None;
        if room.waiting.is_none() {
            room.granted = None;
        }
        match buffer_bytes > 0 && bytes > TINY_BYTES_MAX || owes_acknowledgements {
            true => _ = room.pace.get_or_insert_with(TransferPace::start),
            false => room.pace = None,
        }
    }

    /// Counts `bytes` that the socket has taken.
    pub const fn count_sent(&mut self, bytes: usize) {
        if let Some(pace) = &mut self.room.pace {
            pace.moved(bytes);
        }
    }

    /// Whether the client receives too slowly while others need the memory that it holds.
    pub fn is_stalled(&mut self) -> bool {
        let room = &mut self.room;
        let (held, queued) = (room.held.bytes(), self.outbox.bytes());
        let has_queued = queued > TINY_BYTES_MAX || !self.views.is_empty();
        room.pace.as_mut().is_some_and(|pace| pace.is_stalled(held + queued))
            && (held > 0 && room.budgets.output.is_contended() || has_queued && room.queued.is_contended())
    }
}
