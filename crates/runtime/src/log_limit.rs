//! Limits repeated log lines.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::backoff::Backoff;

/// Interval between two lines of a kind.
const INTERVAL: Duration = Duration::from_secs(10);
/// Maximum interval for a lasting fault.
const FADED_INTERVAL: Duration = Duration::from_secs(60);

/// Passes the first of many equal events, then one every ten seconds.
pub struct LogLimit {
    state: Mutex<State>,
}

struct State {
    /// The earliest time of the next line.
    next: Option<Instant>,
    /// The intervals between the following lines.
    intervals: Backoff,
    /// The number of events since the last line.
    suppressed: u64,
}

impl Default for LogLimit {
    fn default() -> Self {
        Self::up_to(INTERVAL)
    }
}

impl LogLimit {
    /// For a fault that may last for days: the interval doubles after each line, up to a minute, until a
    /// [reset](Self::reset).
    pub fn fading() -> Self {
        Self::up_to(FADED_INTERVAL)
    }

    fn up_to(interval_max: Duration) -> Self {
        let state = State {
            next: None,
            intervals: Backoff::new(INTERVAL, interval_max),
            suppressed: 0,
        };
        Self {
            state: Mutex::new(state),
        }
    }

    /// Returns the number of events suppressed since the last line, if this one should be logged.
    pub fn pass(&self) -> Option<u64> {
        self.pass_at(Instant::now())
    }

    fn pass_at(&self, now: Instant) -> Option<u64> {
        let mut state = self.state.lock();
        if state.next.is_some_and(|next| now < next) {
            state.suppressed += 1;
            return None;
        }
        state.next = Some(now + state.intervals.next_wait());
        Some(std::mem::take(&mut state.suppressed))
    }

    /// Call it when the fault has ended: the next event is logged immediately.
    pub fn reset(&self) {
        let mut state = self.state.lock();
        (state.next, state.suppressed) = (None, 0);
        state.intervals.reset();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lets_one_through_and_counts_the_rest() {
        let limit = LogLimit::default();
        let now = Instant::now();
        assert_eq!(limit.pass_at(now), Some(0));
        assert_eq!(limit.pass_at(now), None);
        assert_eq!(limit.pass_at(now), None);
        assert_eq!(limit.pass_at(now + INTERVAL), Some(2));
        assert_eq!(limit.pass_at(now + INTERVAL), None);
        limit.reset();
        assert_eq!(limit.pass_at(now + INTERVAL), Some(0));
    }

    #[test]
    fn fades_until_it_is_reset() {
        let limit = LogLimit::fading();
        let begun = Instant::now();
        let lines = |seconds: std::ops::Range<u64>| -> Vec<u64> {
            let passes = |second: &u64| limit.pass_at(begun + Duration::from_secs(*second)).is_some();
            seconds.filter(passes).collect()
        };
        assert_eq!(lines(0..200), [0, 10, 30, 70, 130, 190]);
        limit.reset();
        assert_eq!(lines(200..215), [200, 210]);
    }
}
