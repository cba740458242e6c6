//! Lets the simulator force interruptions of batches. Its commands are too small to reach the limit of [work](super::work).

use std::cell::Cell;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::feature::FeatureLevel;
use crate::state::former::BOUNDS_WORK;

/// One of this many commands is left to a later entry.
const ONE_IN: u64 = 8;

thread_local! {
    static IS_ON: Cell<bool> = const { Cell::new(false) };
}

/// Sets whether the states of this thread interrupt batches without need. Has no effect in a release build.
pub fn force_interruptions(is_on: bool) {
    IS_ON.set(is_on);
}

/// Whether an entry with the time `log_time_us` interrupts a batch before its command `index`, without need.
#[inline]
#[must_use]
pub fn is_interruption_forced(level: FeatureLevel, log_time_us: u64, index: usize) -> bool {
    cfg!(debug_assertions)
        && IS_ON.get()
        && level >= BOUNDS_WORK
        && xxh3_64_with_seed(&log_time_us.to_be_bytes(), index as u64).is_multiple_of(ONE_IN)
}
