//! Log time within one term of a leader.
//!
//! It runs with the monotonic clock, and leaps forward only to a time that the voters have reached. If it is ahead of them, it runs a
//! little slower.
//!
//! A large leap may be the mistake of a clock, and expiry cannot be undone. So log time follows only after seconds, and is then *in doubt* for
//! minutes: the leader discards nothing by age, and sets the time back if the clocks return. Later only an operator does that.

use std::time::Duration;

use banyan_core::planted::{Bug, planted};
use banyan_runtime::clock::format_rough;
use tokio::time::Instant;

use super::voter_clocks::VoterTime;
use super::{CLOCKS_APART_MAX_US, NOISE_US, Reading};

/// A clock that is ahead loses one part in this many.
const SLOWDOWN_DIVISOR: u64 = 20;
/// Log time follows a large leap once it has lasted this long.
const FOLLOW_AFTER: Duration = Duration::from_secs(5);

/// The leader's clock.
#[derive(Debug)]
pub(crate) struct LogClock {
    last: Reading,
    /// When the term began for this node.
    pub(crate) led_since: Instant,
    /// Log time has not leapt since then, so it measures durations.
    pub(crate) steady_since: Instant,
    /// The longest time for which a leap is in doubt.
    jump_wait: Duration,
    /// Whether it has followed the voters in this term. The first leap is the time for which the cluster was stopped.
    has_followed: bool,
    /// Since when the voters are far ahead of it.
    behind_since: Option<Instant>,
    /// The size of the leaps that are in doubt, microseconds, and the end of the doubt.
    doubt: Option<(u64, Instant)>,
    /// The size of those that no entry has yet.
    pub(crate) unlogged_us: u64,
}

impl LogClock {
    /// Continues from the log time that this node has `applied`.
    pub(crate) fn new(applied: Reading, jump_wait: Duration) -> Self {
        let now = Instant::now();
        Self {
            last: applied,
            led_since: now,
            steady_since: now,
            jump_wait,
            has_followed: false,
            behind_since: None,
            doubt: None,
            unlogged_us: 0,
        }
    }

    /// The time of the next entry.
    pub(crate) fn stamp(&mut self, applied: Reading, voters: VoterTime) -> u64 {
        // Entries of earlier leaders may be applied after the term began, also one that sets the time back.
        if applied.time_us > self.last.time_us || self.last.at < self.led_since {
            self.last = applied;
        }
        let now = Instant::now();
        let steady_us = self.last.time_at(now);
        let time_us = match voters {
            _ if planted(Bug::LeaderClock) && self.last.at >= self.led_since => steady_us,
            VoterTime::Agreed(time_us) => time_us.max(steady_us - (steady_us - self.last.time_us) / SLOWDOWN_DIVISOR),
            VoterTime::AtLeast(time_us) => time_us.max(steady_us),
            VoterTime::Unknown => steady_us,
        };
        let time_us = if self.follows(time_us.saturating_sub(steady_us), now) {
            time_us
        } else {
            steady_us
        };
        self.has_followed |= voters != VoterTime::Unknown;
        if time_us.saturating_sub(steady_us) > NOISE_US {
            self.steady_since = now;
        }
        self.last = Reading { time_us, at: now };
        time_us
    }

    /// Decides whether log time follows voters that are `leap_us` ahead of it.
    fn follows(&mut self, leap_us: u64, now: Instant) -> bool {
        if leap_us <= CLOCKS_APART_MAX_US || !self.has_followed {
            if self.behind_since.take().is_some() {
                tracing::warn!("clock jumped back; the cluster's time has not followed the jump");
            }
            return true;
        }
        let wait = self.jump_wait.min(Duration::from_micros(leap_us));
        let since = *self.behind_since.get_or_insert_with(|| {
            tracing::warn!(
                by = format_rough(leap_us),
                wait_s = wait.as_secs(),
                "clock jumped forward; expiry waits until the jump has lasted"
            );
            now
        });
        if now - since < FOLLOW_AFTER.min(wait) {
            return false;
        }
        self.behind_since = None;
        let until = self.doubt.map_or(since + wait, |(_, until)| until.max(since + wait));
        self.doubt = Some((self.doubted_us() + leap_us, until));
        self.unlogged_us += leap_us;
        true
    }

    /// The part of log time that is in doubt, microseconds.
    pub(crate) fn doubted_us(&self) -> u64 {
        self.doubt
            .filter(|(_, until)| self.last.at < *until)
            .map_or(0, |(leap_us, _)| leap_us)
    }

    /// Whether the `voters` have taken back a leap that is in doubt.
    pub(crate) fn must_return(&self, voters: VoterTime) -> bool {
        self.doubted_us() > 0
            && voters
                .agreed_us()
                .is_some_and(|time_us| time_us + CLOCKS_APART_MAX_US < self.last.time_us)
    }

    /// Whether nodes that estimate log time from the `applied` one are wrong, until they get another entry.
    pub(crate) fn differs_from(&self, applied: Reading) -> bool {
        applied.time_at(self.last.at).abs_diff(self.last.time_us) > NOISE_US
    }

    /// Continues from an earlier time, once the log has it too.
    pub(crate) fn set_back(&mut self, time_us: u64) {
        self.last = Reading::new(time_us);
        self.steady_since = self.last.at;
        (self.doubt, self.unlogged_us) = (None, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::VoterTime::{Agreed, AtLeast};
    use super::*;

    const S: u64 = 1_000_000;

    #[tokio::test(start_paused = true)]
    async fn a_reset_by_the_previous_leader_holds() {
        let ahead = Reading::new(9_000 * S);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(
            LogClock::new(ahead, Duration::ZERO).stamp(Reading::new(S), Agreed(S)),
            S
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_leap_is_followed_late_and_stays_in_doubt() {
        let applied = Reading::new(S);
        let mut clock = LogClock::new(applied, Duration::from_secs(300));
        for (passed_s, voters_s, expected_s, doubted_s, must_return) in [
            (0, 1_000, 1_000, 0, false),
            (1, 9_001, 1_001, 0, false),
            (3, 1_004, 1_004, 0, false),
            (6, 9_010, 1_010, 0, false),
            (5, 9_015, 9_015, 8_000, false),
            (280, 9_295, 9_295, 8_000, false),
            (0, 1_295, 9_295, 8_000, true),
            (20, 1_315, 9_314, 0, false),
        ] {
            tokio::time::advance(Duration::from_secs(passed_s)).await;
            let voters = Agreed(voters_s * S);
            assert_eq!(clock.stamp(applied, voters), expected_s * S);
            assert_eq!(
                (clock.doubted_us(), clock.must_return(voters)),
                (doubted_s * S, must_return)
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn time_leaps_only_forward_and_only_with_the_voters() {
        let applied = Reading::new(1_000 * S);
        let mut clock = LogClock::new(applied, Duration::ZERO);
        for (voters, expected_s, differs, steady_s) in [
            (Agreed(1_020 * S), 1_020, false, 20),
            (AtLeast(S), 1_040, false, 40),
            (Agreed(S), 1_059, false, 60),
            (Agreed(S), 1_078, true, 80),
            (Agreed(5_000 * S), 5_000, true, 0),
            (AtLeast(6_000 * S), 6_000, true, 0),
        ] {
            tokio::time::advance(Duration::from_secs(20)).await;
            assert_eq!(clock.stamp(applied, voters), expected_s * S);
            assert_eq!(clock.differs_from(applied), differs, "at {expected_s}");
            assert_eq!(clock.steady_since.elapsed().as_secs(), steady_s);
        }
        assert_eq!(clock.stamp(Reading::new(7_000 * S), Agreed(S)), 7_000 * S);
    }
}
