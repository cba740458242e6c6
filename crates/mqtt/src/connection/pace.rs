//! Limits a client's publish rate: reading from a faster client is paused; none of its messages is refused.

use std::time::Duration;

use banyan_core::rate::Rate;

/// How far a client may be ahead of its rate: the messages of one second may arrive at once.
const BURST_MS: u64 = 1_000;

/// The rate limit of one client. Times are those of the driver's monotonic clock.
#[derive(Debug)]
pub(super) struct PublishPace {
    /// Share of time for one message, microseconds; 0: no limit.
    message_us: u64,
    rate: Rate<Duration, BURST_MS>,
    /// The end of the pause that `rate` requires.
    paused_until_ms: Option<u64>,
    /// The end of the pause that the driver's limit requires; 0: no pause; `None`: the driver has no limit.
    held_until_ms: Option<u64>,
}

impl PublishPace {
    /// Creates a limit of `rate_max` messages per second; 0: no limit.
    pub(super) fn new(rate_max: u32) -> Self {
        Self {
            message_us: 1_000_000_u64.checked_div(u64::from(rate_max)).unwrap_or(0),
            rate: Rate::default(),
            paused_until_ms: None,
            held_until_ms: None,
        }
    }

    /// Records a received message.
    pub(super) fn message_received(&mut self, now_ms: u64) {
        if self.message_us == 0 {
            return;
        }
        let now = Duration::from_millis(now_ms);
        self.rate.spend(Duration::from_micros(self.message_us), now);
        if let Some(until) = self.rate.exceeded_until(now) {
            self.paused_until_ms = Some(u64::try_from(until.as_micros().div_ceil(1_000)).unwrap_or(u64::MAX));
        }
    }

    /// Pauses reading for `wait_ms` because of the driver's limit; `None`: it has none.
    pub(super) fn hold(&mut self, wait_ms: Option<u64>, now_ms: u64) {
        self.held_until_ms = wait_ms.map(|wait_ms| if wait_ms > 0 { now_ms.saturating_add(wait_ms) } else { 0 });
    }

    /// Whether the driver has a limit.
    pub(super) const fn is_shared(&self) -> bool {
        self.held_until_ms.is_some()
    }

    /// Whether reading is paused.
    pub(super) fn is_paused(&self) -> bool {
        self.deadline_ms().is_some()
    }

    /// Time at which reading resumes, if it is paused.
    pub(super) fn deadline_ms(&self) -> Option<u64> {
        self.paused_until_ms
            .max(self.held_until_ms.filter(|until_ms| *until_ms > 0))
    }

    /// Updates the state to the current time.
    pub(super) fn tick(&mut self, now_ms: u64) {
        self.paused_until_ms = self.paused_until_ms.filter(|until_ms| now_ms < *until_ms);
        self.held_until_ms = self
            .held_until_ms
            .map(|until_ms| if now_ms < until_ms { until_ms } else { 0 });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_limit_nobody_waits() {
        let mut pace = PublishPace::new(0);
        (0..100_000).for_each(|_| pace.message_received(5));
        assert!(!pace.is_paused());
    }

    #[test]
    fn a_second_at_once_then_one_by_one() {
        let mut pace = PublishPace::new(10);
        (0..10).for_each(|_| pace.message_received(0));
        assert!(!pace.is_paused(), "a burst of one second");
        let mut now_ms = 0;
        for _ in 0..20 {
            pace.message_received(now_ms);
            assert_eq!(pace.deadline_ms(), Some(now_ms + 100));
            pace.tick(now_ms + 99);
            assert!(pace.is_paused());
            now_ms += 100;
            pace.tick(now_ms);
            assert!(!pace.is_paused());
        }
    }
}
