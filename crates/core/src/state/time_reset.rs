//! Sets log time back. No row of a topic or session is rewritten, so stored times may then be in the future:
//!
//! | stored time | afterwards |
//! |---|---|
//! | timestamp of a value or deletion | loses against every write, while it is [implausible](Rows::plausible_timestamp_us) |
//! | expiry of a value, session or token; delay of a will; age of a stored message | stays, so nothing ends early |
//! | age of a tombstone or receipt | is its distance from log time, so it does not hold up later ones |
//! | commit time of a change in a history | is at most the time of the reset |
//! | pace of a document | starts again |
//! | outages and jumps, for alerts | are set back too; alerts also correct the timestamps of earlier values |

use super::State;
use super::rows::Rows;
use super::topics::Current;
use crate::limits::TIMESTAMP_AHEAD_MAX_US;
use crate::state::former::RESETS_TIME;

/// Clients may be ahead by half of this, and each write without a timestamp adds a microsecond.
const PLAUSIBLE_LEAD_MAX_US: u64 = 2 * TIMESTAMP_AHEAD_MAX_US;

impl Rows {
    /// The timestamp of `current`, unless it is so far ahead that it must be from before a reset.
    pub(super) fn plausible_timestamp_us(&self, current: &Current) -> Option<u64> {
        let latest_us = self.log_time_us().saturating_add(PLAUSIBLE_LEAD_MAX_US);
        current
            .timestamp_us()
            .filter(|time_us| *time_us <= latest_us || self.level() < RESETS_TIME)
    }
}

impl State {
    /// `from_us` is the time of the entry before.
    pub(super) fn reset_time(&mut self, time_us: u64, from_us: u64) {
        self.rows.set_log_time_us(time_us);
        self.histories.reset_time(self.rows.revision(), time_us);
        self.jobs.follow_reset(&mut self.rows, from_us);
        self.receipts.reset_time_of_receipts(&mut self.rows);
    }
}
