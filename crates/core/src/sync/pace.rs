//! Limits the revisions of a topic that never rests, so that the history still reaches a client that was away for a day.

use crate::limits::PACE_CREDIT;

/// The credit that a document has used. Each revision of a value takes one, and one returns per interval.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Pace {
    /// At most [`PACE_CREDIT`].
    pub(crate) used: u8,
    /// Log time at which the current interval began.
    pub(crate) since_us: u64,
}

impl Pace {
    /// The earliest log time of the next revision.
    #[must_use]
    pub const fn next_us(self, interval_us: u64) -> u64 {
        if self.used < PACE_CREDIT {
            0
        } else {
            self.since_us + interval_us
        }
    }

    /// Returns all credit if log time was set back to `now_us`.
    pub fn follow_reset(&mut self, now_us: u64) {
        if self.since_us > now_us {
            *self = Self::default();
        }
    }

    /// Records a revision at `now_us`. One that could not wait leaves no debt.
    pub fn take(&mut self, now_us: u64, interval_us: u64) {
        match now_us.saturating_sub(self.since_us).checked_div(interval_us) {
            Some(returned) if returned < self.used.into() => {
                self.used -= returned as u8;
                self.since_us += returned * interval_us;
            }
            _ => (self.used, self.since_us) = (0, now_us),
        }
        self.used = self.used.saturating_add(1).min(PACE_CREDIT);
    }
}
