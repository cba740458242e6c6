//! Log time within one term of a leader.
//!
//! It runs with the monotonic clock, and leaps forward only to a time that the voters have reached. If it is ahead of them, it runs a
//! little slower. Only an operator sets it back.

use banyan_core::planted::{Bug, planted};
use tokio::time::Instant;

use super::voter_clocks::VoterTime;
use super::{NOISE_US, Reading};

/// A clock that is ahead loses one part in this many.
const SLOWDOWN_DIVISOR: u64 = 20;

/// The leader's clock.
#[derive(Debug)]
pub(crate) struct LogClock {
    last: Reading,
    /// When the term began for this node.
    pub(crate) led_since: Instant,
    /// Log time has not leapt since then, so it measures durations.
    pub(crate) steady_since: Instant,
}

impl LogClock {
    /// Continues from the log time that this node has `applied`.
    pub(crate) fn new(applied: Reading) -> Self {
        let now = Instant::now();
        Self {
            last: applied,
            led_since: now,
            steady_since: now,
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
        if time_us.saturating_sub(steady_us) > NOISE_US {
            self.steady_since = now;
        }
        self.last = Reading { time_us, at: now };
        time_us
    }

    /// Whether nodes that estimate log time from the `applied` one are wrong, until they get another entry.
    pub(crate) fn differs_from(&self, applied: Reading) -> bool {
        applied.time_at(self.last.at).abs_diff(self.last.time_us) > NOISE_US
    }

    /// Continues from an earlier time, once the log has it too.
    pub(crate) fn set_back(&mut self, time_us: u64) {
        self.last = Reading::new(time_us);
        self.steady_since = self.last.at;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::VoterTime::{Agreed, AtLeast};
    use super::*;

    const S: u64 = 1_000_000;

    #[tokio::test(start_paused = true)]
    async fn a_reset_by_the_previous_leader_holds() {
        let ahead = Reading::new(9_000 * S);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(LogClock::new(ahead).stamp(Reading::new(S), Agreed(S)), S);
    }

    #[tokio::test(start_paused = true)]
    async fn time_leaps_only_forward_and_only_with_the_voters() {
        let applied = Reading::new(1_000 * S);
        let mut clock = LogClock::new(applied);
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
