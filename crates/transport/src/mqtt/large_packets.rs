//! Counts large incoming packets against the input budget.
//!
//! A packet is kept in memory until it is complete, even if a client sends it slowly or never finishes it. So it reserves
//! its size first, and the node does not read from the client while it waits for that.

use std::task::{Context, Poll, ready};

use banyan_budget::{Budget, Reservation, TransferPace, Waiting};
use banyan_core::limits::PACKET_BYTES_LIMIT;
use futures_util::FutureExt;
use tokio::time::Instant;

use super::buffers::READ_BYTES;

/// The reservation of one connection for the packet that it is receiving.
#[derive(Default)]
pub(super) enum LargePacket {
    /// No large packet is being received.
    #[default]
    None,
    /// Waiting for the budget. The node does not read from the client.
    Waiting(Box<Waiting>),
    /// The packet can be received.
    Granted(Box<(Reservation, TransferPace)>),
}

impl LargePacket {
    /// Reserves the `announced` size of the packet at the start of the receive buffer, unless that is done already.
    pub(super) fn reserve(&mut self, announced: usize, input: &Budget) {
        if announced > READ_BYTES && matches!(self, Self::None) {
            let bytes = announced.min(PACKET_BYTES_LIMIT as usize);
            *self = match input.try_reserve(bytes) {
                Some(reservation) => Self::Granted(Box::new((reservation, TransferPace::start()))),
                None => Self::Waiting(Box::new(input.reserve(bytes))),
            };
        }
    }

    /// Whether the node must not read from the client.
    pub(super) const fn is_waiting(&self) -> bool {
        matches!(self, Self::Waiting(_))
    }

    /// Waits for the reservation; never ready if there is none to wait for.
    pub(super) fn poll_granted(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Self::Waiting(waiting) = self else {
            return Poll::Pending;
        };
        let reservation = ready!(waiting.poll_unpin(cx));
        *self = Self::Granted(Box::new((reservation, TransferPace::start())));
        Poll::Ready(())
    }

    /// What is left to read of a granted packet, of which `received` bytes have arrived; otherwise 0.
    pub(super) fn missing_bytes(&self, received: usize) -> usize {
        match self {
            Self::Granted(granted) => granted.0.bytes().saturating_sub(received),
            Self::None | Self::Waiting(_) => 0,
        }
    }

    /// Counts `bytes` from the client.
    pub(super) fn received(&mut self, bytes: usize) {
        if let Self::Granted(granted) = self {
            granted.1.moved(bytes);
        }
    }

    /// The next time at which [`Self::is_stalled`] can become true.
    pub(super) fn deadline(&self) -> Option<Instant> {
        match self {
            Self::Granted(granted) => Some(granted.1.deadline()),
            Self::None | Self::Waiting(_) => None,
        }
    }

    /// Whether the client sends its packet too slowly while others wait. Never while the node `is_pausing` the client.
    pub(super) fn is_stalled(&mut self, is_pausing: bool, input: &Budget) -> bool {
        let Self::Granted(granted) = self else { return false };
        let (reservation, pace) = &mut **granted;
        if is_pausing {
            *pace = TransferPace::start();
        }
        pace.is_stalled(reservation.bytes()) && input.is_contended()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LARGE: usize = 4 * 1024 * 1024;

    fn reserved(input: &Budget, bytes: usize) -> LargePacket {
        let mut packet = LargePacket::None;
        packet.reserve(bytes, input);
        packet
    }

    /// Whether a check within ten seconds finds `packet` stalled.
    async fn stalls(packet: &mut LargePacket, is_pausing: bool, input: &Budget) -> bool {
        let mut is_stalled = false;
        for _ in 0..10 {
            tokio::time::sleep_until(packet.deadline().unwrap()).await;
            is_stalled |= packet.is_stalled(is_pausing, input);
        }
        is_stalled
    }

    #[tokio::test(start_paused = true)]
    async fn silent_client_is_stalled_only_while_others_wait() {
        let input = Budget::new(2 * LARGE);
        let mut silent = reserved(&input, LARGE);
        assert!(!stalls(&mut silent, false, &input).await, "no client waits");
        let mut next = reserved(&input, LARGE);
        assert!(next.is_waiting() && !reserved(&input, 2 * READ_BYTES).is_waiting());
        assert!(!stalls(&mut silent, true, &input).await, "the node does not read");
        assert!(stalls(&mut silent, false, &input).await);
        drop(silent);
        std::future::poll_fn(|cx| next.poll_granted(cx)).await;
        assert!(!next.is_waiting());
    }
}
