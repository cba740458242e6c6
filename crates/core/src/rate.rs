//! A rate limit with a burst: the generic cell rate algorithm, which equals a token bucket.

use std::ops::{Add, Sub};
use std::time::Duration;

/// The use that one party has made of a rate limit.
///
/// Each piece of work has a *cost*: the time that it takes at the permitted rate. The party may be ahead of that rate by `BURST_MS`
/// milliseconds; unused time does not accumulate beyond that. `T` is a monotonic time, such as an instant or the duration since one.
#[derive(Debug, Clone, Copy)]
pub struct Rate<T, const BURST_MS: u64> {
    /// The time at which all work so far would have ended at the permitted rate; `None` before the first.
    due: Option<T>,
}

impl<T, const BURST_MS: u64> Default for Rate<T, BURST_MS> {
    fn default() -> Self {
        Self { due: None }
    }
}

impl<T, const BURST_MS: u64> Rate<T, BURST_MS>
where
    T: Copy + Ord + Add<Duration, Output = T> + Sub<Duration, Output = T>,
{
    const BURST: Duration = Duration::from_millis(BURST_MS);

    /// Counts work of `cost` that was done at `now`, also beyond the burst.
    pub fn spend(&mut self, cost: Duration, now: T) {
        self.due = Some(self.due.map_or(now, |due| due.max(now)) + cost);
    }

    /// Counts work of `cost` at `now` only if it stays within the burst. Returns whether it does.
    pub fn try_spend(&mut self, cost: Duration, now: T) -> bool {
        let mut spent = *self;
        spent.spend(cost, now);
        let fits = spent.exceeded_until(now).is_none();
        if fits {
            *self = spent;
        }
        fits
    }

    /// The time at which the work so far is within the burst again; `None` if it is at `now`.
    pub fn exceeded_until(&self, now: T) -> Option<T> {
        let due = self.due.filter(|due| *due > now + Self::BURST)?;
        Some(due - Self::BURST)
    }

    /// Whether the whole burst is available at `now`, as in a new `Rate`.
    pub fn is_idle(&self, now: T) -> bool {
        self.due.is_none_or(|due| due <= now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn work_beyond_the_burst_delays_the_next() {
        let mut rate = Rate::<Duration, 100>::default();
        rate.spend(100 * MS, Duration::ZERO);
        assert_eq!(rate.exceeded_until(Duration::ZERO), None);
        rate.spend(500 * MS, Duration::ZERO);
        assert_eq!(
            [499, 500].map(|ms| rate.exceeded_until(ms * MS)),
            [Some(500 * MS), None]
        );
        assert_eq!([599, 600].map(|ms| rate.is_idle(ms * MS)), [false, true]);
    }

    #[test]
    fn neither_refused_work_nor_unused_time_counts() {
        let mut rate = Rate::<Duration, 100>::default();
        let accepted_at = |ms: u32| (0..10).filter(|_| rate.try_spend(50 * MS, ms * MS)).count();
        assert_eq!([0, 49, 50, 60_000].map(accepted_at), [2, 0, 1, 2]);
    }
}
