//! The rates that roles permit, at this node. The writes, bytes, subscriptions and connects of a user add to its *debt*, which falls at the permitted rate. A client
//! waits after its write, until the debt of that moment is within the burst. So the clients of a user take turns, and the size of a
//! write need not be known before it is read.

use std::num::NonZeroU64;
use std::time::Duration;

use banyan_runtime::swept_map::SweptMap;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A debt that the rate pays within this time causes no wait.
const BURST: Duration = Duration::from_secs(10);
/// Keeps deadlines within the range of a clock.
const PAYING_MAX: Duration = Duration::from_secs(365 * 86_400);

/// The debts of all users, by [`Credential::user_key`](banyan_core::security::Credential::user_key).
#[derive(Debug, Default)]
pub(crate) struct Debts<const KINDS: usize>(Mutex<SweptMap<u128, Debt<KINDS>>>);

/// The permitted amount a second, of each kind.
type Rates<const KINDS: usize> = [Option<NonZeroU64>; KINDS];

/// Amounts and not times, so that a new limit applies to them at once.
#[derive(Debug, Clone, Copy)]
struct Debt<const KINDS: usize> {
    /// Of each kind, at the time `at`.
    amounts: [f64; KINDS],
    at: Instant,
    /// When it is paid at the rates of that time.
    paid_at: Instant,
}

impl<const KINDS: usize> Debt<KINDS> {
    /// The debt at `now`, with `usage` added.
    fn after(former: Option<&Self>, usage: [usize; KINDS], limits: Rates<KINDS>, now: Instant) -> Self {
        let (mut amounts, mut paying_s) = ([0.0; KINDS], 0.0_f64);
        for (kind, rate) in limits.into_iter().enumerate() {
            let Some(rate) = rate.map(NonZeroU64::get).map(|rate| rate as f64) else {
                continue;
            };
            let left = |debt: &Self| debt.amounts[kind] - rate * now.saturating_duration_since(debt.at).as_secs_f64();
            amounts[kind] = former.map_or(0.0, left).max(0.0) + usage[kind] as f64;
            paying_s = paying_s.max(amounts[kind] / rate);
        }
        let paid_at = now + Duration::from_secs_f64(paying_s.min(PAYING_MAX.as_secs_f64()));
        Self {
            amounts,
            at: now,
            paid_at,
        }
    }

    fn wait(&self) -> Duration {
        (self.paid_at - self.at).saturating_sub(BURST)
    }
}

impl<const KINDS: usize> Debts<KINDS> {
    /// The time until the debt of `user` is within the burst.
    pub(crate) fn wait(&self, user: u128, limits: Rates<KINDS>, now: Instant) -> Duration {
        Debt::after(self.0.lock().get(&user), [0; KINDS], limits, now).wait()
    }

    /// Adds `usage` to the debt of `user`. Returns the [`wait`](Self::wait) after that.
    pub(crate) fn add(&self, user: u128, usage: [usize; KINDS], limits: Rates<KINDS>, now: Instant) -> Duration {
        let mut debts = self.0.lock();
        let debt = debts
            .entry(user, |debt| debt.paid_at <= now)
            .and_modify(|debt| *debt = Debt::after(Some(debt), usage, limits, now))
            .or_insert_with(|| Debt::after(None, usage, limits, now));
        debt.wait()
    }
}

#[cfg(test)]
mod tests {
    use banyan_runtime::swept_map::SWEEP_LEN_MIN;

    use super::*;

    fn limits(writes_per_s: u64, bytes_per_s: u64) -> Rates<2> {
        [writes_per_s, bytes_per_s].map(NonZeroU64::new)
    }

    #[test]
    fn ten_seconds_are_free_and_do_not_accumulate() {
        let (debts, start, limits) = (Debts::default(), Instant::now(), limits(4, 0));
        for now in [start, start + Duration::from_secs(3_600)] {
            assert!((0..40).all(|_| debts.add(1, [1, 1 << 20], limits, now).is_zero()));
            assert_eq!(
                [(); 2].map(|()| debts.add(1, [1, 0], limits, now).as_millis()),
                [250, 500]
            );
            assert!(debts.wait(2, limits, now).is_zero(), "another user");
            assert!(debts.wait(1, limits, now + Duration::from_millis(500)).is_zero());
        }
    }

    #[test]
    fn a_large_write_delays_the_next_by_the_current_limit() {
        let (debts, now) = (Debts::default(), Instant::now());
        assert_eq!(debts.add(1, [1, 64_000], limits(100, 1_000), now).as_secs(), 54);
        assert_eq!(debts.wait(1, limits(100, 4_000), now).as_secs(), 6);
        assert!(debts.wait(1, limits(100, 0), now).is_zero());
        assert!(debts.add(1, [usize::MAX; 2], limits(1, 1), now) <= PAYING_MAX);
    }

    #[test]
    fn only_unpaid_debts_take_memory() {
        let (debts, start, limits) = (Debts::default(), Instant::now(), limits(10, 0));
        debts.add(0, [10_000, 0], limits, start);
        for user in 1..100_000 {
            debts.add(u128::from(user), [1, 0], limits, start + Duration::from_millis(user));
        }
        assert!(debts.0.lock().entry_count() <= SWEEP_LEN_MIN);
        assert_eq!(debts.wait(0, limits, start + Duration::from_secs(100)).as_secs(), 890);
    }
}
