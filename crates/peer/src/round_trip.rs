//! Measures the round trip to a peer.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Number of recent pings for the median, which a single late response does not change.
const RECENT: usize = 5;

/// The round trip of one connection, as its pings measure it.
#[derive(Debug, Default)]
pub(crate) struct RoundTrip(Mutex<Inner>);

#[derive(Debug, Default)]
struct Inner {
    /// When the unanswered ping was sent. Pongs do not identify their ping, so there is only one at a time.
    pinged_at: Option<Instant>,
    /// When the last answered ping was sent.
    received_until: Option<Instant>,
    recent: VecDeque<Duration>,
}

impl RoundTrip {
    /// Sends a ping with `send`, unless one is unanswered.
    pub(crate) fn ping(&self, send: impl FnOnce() -> bool) {
        let mut inner = self.0.lock();
        if inner.pinged_at.is_none() && send() {
            inner.pinged_at = Some(Instant::now());
        }
    }

    /// Records the response to the ping.
    pub(crate) fn on_pong(&self) {
        let mut inner = self.0.lock();
        if let Some(pinged_at) = inner.pinged_at.take() {
            inner.received_until = Some(pinged_at);
            inner.recent.push_back(pinged_at.elapsed());
            if inner.recent.len() > RECENT {
                inner.recent.pop_front();
            }
        }
    }

    /// The peer has received every frame that was queued before this time, because it has answered a ping behind them.
    pub(crate) fn received_until(&self) -> Option<Instant> {
        self.0.lock().received_until
    }

    /// The median of the recent pings; `None` before the first response.
    pub(crate) fn median(&self) -> Option<Duration> {
        let mut recent: Vec<_> = self.0.lock().recent.iter().copied().collect();
        recent.sort_unstable();
        recent.get(recent.len().saturating_sub(1) / 2).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_median_of_recent_pings() {
        let round_trip = RoundTrip::default();
        let mut medians = Vec::new();
        for answered_after_ms in [900, 20, 30, 10, 20, 40, 500, 500, 500] {
            round_trip.ping(|| true);
            // One at a time.
            round_trip.ping(|| panic!("a second ping"));
            tokio::time::advance(Duration::from_millis(answered_after_ms)).await;
            round_trip.on_pong();
            medians.push(round_trip.median().unwrap().as_millis());
        }
        assert_eq!(medians, [900, 20, 30, 20, 20, 20, 30, 40, 500]);
    }

    #[tokio::test]
    async fn a_ping_that_was_not_sent_and_an_answer_to_none_do_not_count() {
        let round_trip = RoundTrip::default();
        round_trip.ping(|| false);
        round_trip.on_pong();
        assert_eq!(round_trip.median(), None);
    }
}
