//! Divides time into steps, without gaps or overlaps.
//!
//! A step begins whenever the local clock reaches a multiple of its length, or jumps over one. So a day may have 23 or 25 hours. An hour
//! that occurs twice is two steps, but a day begins only once.

use std::num::{NonZeroU16, NonZeroU32};
use std::ops::Range;

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::Offset;

use crate::zone::{LATEST_US, SECOND_US, Zone, timestamp};

const DAY_US: i64 = 86_400 * SECOND_US;
const WEEK_US: i64 = 7 * DAY_US;
/// 1970 began on a Thursday.
const FIRST_MONDAY_US: i64 = 4 * DAY_US;

/// The length of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Length {
    /// Seconds of the local clock. Whole weeks begin on Monday.
    Seconds(NonZeroU32),
    /// Months, counted from January.
    Months(NonZeroU16),
}

/// See the module. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Calendar {
    grid: Grid,
    zone: Zone,
}

/// The steps on the local clock.
#[derive(Debug, Clone)]
enum Grid {
    Even {
        length_us: i64,
        first_us: i64,
    },
    Months(i64),
    /// One step, whatever the zone.
    Whole(Range<u64>),
}

impl Calendar {
    /// Steps of `length` in `zone`.
    #[must_use]
    pub fn new(length: Length, zone: Zone) -> Self {
        let grid = match length {
            Length::Months(count) => Grid::Months(count.get().into()),
            Length::Seconds(seconds) => {
                let length_us = i64::from(seconds.get()) * SECOND_US;
                let first_us = if length_us % WEEK_US == 0 { FIRST_MONDAY_US } else { 0 };
                Grid::Even { length_us, first_us }
            }
        };
        Self { grid, zone }
    }

    /// Steps of `length_s` seconds, of which one begins `offset_s` seconds after the Unix epoch.
    #[must_use]
    pub fn shifted(length_s: NonZeroU32, offset_s: i32) -> Self {
        let length_us = i64::from(length_s.get()) * SECOND_US;
        let offset_us = i64::from(offset_s) * SECOND_US;
        // Days that begin at midnight somewhere have the dates of that place.
        let is_local = length_us % DAY_US == 0 && offset_s % 60 == 0 && offset_s.unsigned_abs() <= 14 * 3_600;
        let (zone, first_us) = match Zone::ahead_by(offset_s.saturating_neg()).filter(|_| is_local) {
            Some(zone) => (zone, 0),
            None => (Zone::UTC, offset_us),
        };
        let grid = Grid::Even { length_us, first_us };
        Self { grid, zone }
    }

    /// One step for all `times`.
    #[must_use]
    pub const fn whole(times: Range<u64>, zone: Zone) -> Self {
        let grid = Grid::Whole(times);
        Self { grid, zone }
    }

    /// The zone of its dates.
    #[must_use]
    pub const fn zone(&self) -> &Zone {
        &self.zone
    }

    /// The step that contains `time_us`. None begins before the Unix epoch.
    #[must_use]
    pub fn step_at(&self, time_us: u64) -> Range<u64> {
        match &self.grid {
            Grid::Whole(times) if time_us < times.start => 0..times.start,
            Grid::Whole(times) if time_us >= times.end => times.end..u64::MAX,
            Grid::Whole(times) => times.clone(),
            _ if time_us >= LATEST_US => LATEST_US..u64::MAX,
            _ => self.start_us(time_us as i64).max(0) as u64..(self.end_us(time_us as i64) as u64).min(LATEST_US),
        }
    }

    fn start_us(&self, mut time_us: i64) -> i64 {
        loop {
            let offset_us = self.zone.offset_us(time_us);
            let start_us = self.grid.cell(time_us + offset_us).start - offset_us;
            match self.zone.last_change_us(time_us).filter(|at_us| *at_us >= start_us) {
                None => return start_us,
                Some(at_us) if self.begins_step(at_us) => return at_us,
                Some(at_us) => time_us = at_us - 1,
            }
        }
    }

    fn end_us(&self, mut time_us: i64) -> i64 {
        loop {
            let offset_us = self.zone.offset_us(time_us);
            let end_us = self.grid.cell(time_us + offset_us).end - offset_us;
            match self.zone.next_change_us(time_us).filter(|at_us| *at_us <= end_us) {
                None => return end_us,
                Some(at_us) if self.begins_step(at_us) => return at_us,
                Some(at_us) => time_us = at_us,
            }
        }
    }

    /// Whether the change of the offset at `at_us` begins a step.
    fn begins_step(&self, at_us: i64) -> bool {
        let [before_us, after_us] = [at_us - 1, at_us].map(|time_us| time_us + self.zone.offset_us(time_us));
        let cell = self.grid.cell(after_us);
        cell.start > before_us || cell.start == after_us && cell.end - cell.start < DAY_US
    }
}

impl Grid {
    /// The step that contains the time `local_us` of the local clock, in times of that clock.
    fn cell(&self, local_us: i64) -> Range<i64> {
        match *self {
            Self::Even { length_us, first_us } => {
                let start_us = local_us - (local_us - first_us).rem_euclid(length_us);
                start_us..start_us + length_us
            }
            Self::Months(count) => {
                let date = Offset::UTC.to_datetime(timestamp(local_us));
                let month = i64::from(date.year()) * 12 + i64::from(date.month()) - 1;
                let first = month - month % count;
                start_of_month_us(first)..start_of_month_us(first + count)
            }
            Self::Whole(_) => i64::MIN..i64::MAX,
        }
    }
}

/// `month` counts from January of the year 0.
fn start_of_month_us(month: i64) -> i64 {
    let date = Date::new((month / 12).min(9_999) as i16, (month % 12 + 1) as i8, 1).unwrap_or_default();
    let start = Offset::UTC.to_timestamp(date.into());
    start.map_or(LATEST_US as i64, Timestamp::as_microsecond)
}
