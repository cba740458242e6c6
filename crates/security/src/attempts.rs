//! Limits failed logins per client address and user name. Other addresses are not affected, so an attacker cannot lock out a user.

use std::net::IpAddr;
use std::time::Duration;

use banyan_runtime::swept_map::SweptMap;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Failed attempts in one period.
const FAILURES_MAX: u32 = 10;
const PERIOD: Duration = Duration::from_secs(60);

/// Failed attempts of the last minute.
#[derive(Debug, Default)]
pub(crate) struct Attempts {
    failed: Mutex<SweptMap<(IpAddr, String), Failures>>,
}

#[derive(Debug, Clone, Copy)]
struct Failures {
    since: Instant,
    count: u32,
}

impl Failures {
    fn have_expired(&self, now: Instant) -> bool {
        now >= self.since + PERIOD
    }
}

impl Attempts {
    /// Whether another attempt is allowed at `now`.
    pub(crate) fn may_try(&self, address: IpAddr, user: &str, now: Instant) -> bool {
        let failed = self.failed.lock();
        let failures = failed.get(&(address.to_canonical(), user.to_owned()));
        failures.is_none_or(|failures| failures.count < FAILURES_MAX || failures.have_expired(now))
    }

    /// Counts a failed attempt.
    pub(crate) fn fail(&self, address: IpAddr, user: &str, now: Instant) {
        let mut failed = self.failed.lock();
        let failures = failed
            .entry((address.to_canonical(), user.to_owned()), |failures| {
                failures.have_expired(now)
            })
            .or_insert(Failures { since: now, count: 0 });
        if failures.have_expired(now) {
            *failures = Failures { since: now, count: 0 };
        }
        failures.count += 1;
    }

    /// Takes back the last failed attempt: it was none.
    pub(crate) fn forgive(&self, address: IpAddr, user: &str) {
        if let Some(failures) = self.failed.lock().get_mut(&(address.to_canonical(), user.to_owned())) {
            failures.count = failures.count.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_failures_end_the_minute_for_one_pair() {
        let (attempts, now) = (Attempts::default(), Instant::now());
        let (here, there) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        for _ in 0..FAILURES_MAX {
            assert!(attempts.may_try(here, "ann", now));
            attempts.fail(here, "ann", now);
        }
        assert!(!attempts.may_try(here, "ann", now));
        assert!(attempts.may_try(there, "ann", now) && attempts.may_try(here, "bob", now));
        assert!(attempts.may_try(here, "ann", now + PERIOD));
        attempts.fail(here, "ann", now + PERIOD);
        assert!(attempts.may_try(here, "ann", now + PERIOD));
    }
}
