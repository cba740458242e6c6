//! Arithmetic for counts and sums of bytes that only a bug can take below zero.
//!
//! Tests and simulations panic at such a bug. A release continues with zero, because a wrong count is no reason to stop a node.

use std::fmt::Debug;
use std::ops::Sub;

/// `count - amount`.
///
/// # Panics
/// With debug assertions, if `amount` exceeds `count`.
#[must_use]
#[cfg_attr(debug_assertions, track_caller)]
pub fn subtract<T: Copy + Debug + Ord + Sub<Output = T>>(count: T, amount: T) -> T {
    debug_assert!(amount <= count, "a count of {count:?} is reduced by {amount:?}");
    count - amount.min(count)
}

/// `count + change`.
///
/// # Panics
/// With debug assertions, if the result is out of range.
#[must_use]
#[cfg_attr(debug_assertions, track_caller)]
pub fn add_signed(count: u64, change: i64) -> u64 {
    debug_assert!(
        count.checked_add_signed(change).is_some(),
        "a count of {count} is changed by {change}"
    );
    count.saturating_add_signed(change)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(debug_assertions, should_panic(expected = "a count of 1 is reduced by 2"))]
    fn a_subtraction_below_zero_panics_or_saturates() {
        assert_eq!(subtract(2_usize, 2), 0);
        assert_eq!(subtract(1_usize, 2), 0);
    }

    #[test]
    #[cfg_attr(debug_assertions, should_panic(expected = "a count of 1 is changed by -2"))]
    fn a_change_below_zero_panics_or_saturates() {
        assert_eq!(add_signed(2, -2), 0);
        assert_eq!(add_signed(1, -2), 0);
    }
}
