//! What a counter gains from one reading to the next.
//!
//! A fall by more than a tenth is a *reset*: the counter has begun again at 0. But meters send a single 0 when they start. So a low
//! reading is only a *dip* if the next one is at or above the former value, and its meaning waits for that one. A counter that is
//! below 0 has not begun again: it also counts down, as the meter of a house with solar panels does.

use std::ops::Range;

/// A gain is spread over at most this time before its reading.
const SPREAD_MAX_US: u64 = 90 * 86_400 * 1_000_000;

#[derive(Clone, Copy)]
struct Reading {
    at_us: u64,
    value: f64,
}

/// See the module.
#[derive(Default)]
pub(crate) struct Counter {
    /// The last reading whose meaning is known.
    base: Option<Reading>,
    /// A later one that is a reset or a dip.
    low: Option<Reading>,
}

/// The meaning of a reading.
pub(crate) enum Finding {
    /// The counter has gained `amount` evenly within `times`, which end with the reading.
    Gain {
        times: Range<u64>,
        amount: f64,
        is_reset: bool,
    },
    Dip {
        at_us: u64,
    },
}

impl Counter {
    /// Takes the next reading, which is later than all others. Returns the meanings that are known now.
    pub fn read(&mut self, at_us: u64, value: f64) -> [Option<Finding>; 2] {
        let of_low = match self.base.zip(self.low) {
            Some((base, low)) if value >= base.value => Some(Finding::Dip { at_us: low.at_us }),
            _ => self.settle(),
        };
        let reading = Reading { at_us, value };
        self.low = None;
        match self.base {
            Some(base) if (0.0..base.value - base.value / 10.0).contains(&value) => {
                self.low = Some(reading);
                [of_low, None]
            }
            base => {
                self.base = Some(reading);
                [of_low, base.map(|base| gain(base, reading, false))]
            }
        }
    }

    /// Takes a low reading for a reset, because no reading follows that could show otherwise.
    pub fn settle(&mut self) -> Option<Finding> {
        let low = self.low.take()?;
        Some(gain(self.base.replace(low)?, low, true))
    }

    /// Whether later readings can still add to the time before `time_us`.
    pub fn is_open_before(&self, time_us: u64) -> bool {
        self.base.is_some_and(|base| base.at_us < time_us)
    }
}

fn gain(from: Reading, to: Reading, is_reset: bool) -> Finding {
    let amount = if is_reset { to.value } else { to.value - from.value };
    Finding::Gain {
        times: from.at_us.max(to.at_us.saturating_sub(SPREAD_MAX_US))..to.at_us,
        amount: amount.clamp(f64::MIN, f64::MAX),
        is_reset,
    }
}
