//! Rate limit for the retained messages that are sent to one client.

use std::time::Duration;

use banyan_core::rate::Rate;
use tokio::time::Instant;

/// Burst allowance: a client may get as many bytes at once as its rate allows in this time.
const BURST_MS: u64 = 100;

/// Rate limiter for the retained messages of one connection.
#[derive(Debug)]
pub struct ReplayPace {
    /// The permitted rate; 0: unlimited.
    bytes_per_s: u64,
    rate: Rate<Instant, BURST_MS>,
    /// The end of the pause, while messages wait for it.
    paused_until: Option<Instant>,
}

impl ReplayPace {
    /// Limits the rate to `bytes_per_s`; 0: unlimited.
    #[must_use]
    pub fn new(bytes_per_s: u64) -> Self {
        Self {
            bytes_per_s,
            rate: Rate::default(),
            paused_until: None,
        }
    }

    /// Whether there is a limit.
    #[must_use]
    pub fn is_limited(&self) -> bool {
        self.bytes_per_s > 0
    }

    /// Whether more may be sent now. If not, [`deadline`](Self::deadline) returns the time at which it may.
    pub fn may_send(&mut self, now: Instant) -> bool {
        self.paused_until = self.rate.exceeded_until(now);
        self.paused_until.is_none()
    }

    /// Counts `bytes` that were sent.
    pub fn sent(&mut self, bytes: usize, now: Instant) {
        let us = (bytes as u64).saturating_mul(1_000_000).checked_div(self.bytes_per_s);
        if let Some(us) = us {
            self.rate.spend(Duration::from_micros(us), now);
        }
    }

    /// When sending may continue, if messages are waiting for that.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.paused_until
    }

    /// Clears the deadline: no messages are waiting.
    pub fn rest(&mut self) {
        self.paused_until = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn without_a_limit_nothing_waits() {
        let (mut pace, now) = (ReplayPace::new(0), Instant::now());
        pace.sent(usize::MAX, now);
        assert!(pace.may_send(now));
        assert_eq!(pace.deadline(), None);
    }

    #[test]
    fn what_is_sent_at_once_is_waited_for() {
        let (mut pace, now) = (ReplayPace::new(1_000), Instant::now());
        pace.sent(100, now);
        assert!(pace.may_send(now), "a burst");
        pace.sent(500, now);
        assert!(!pace.may_send(now));
        assert_eq!(pace.deadline(), Some(now + 500 * MS));
        assert!(!pace.may_send(now + 499 * MS));
        assert!(pace.may_send(now + 500 * MS));
        assert_eq!(pace.deadline(), None);
        pace.sent(200, now + 5_000 * MS);
        assert!(!pace.may_send(now + 5_000 * MS), "unused allowance does not accumulate");
        pace.rest();
        assert_eq!(pace.deadline(), None);
    }
}
