//! Exponential backoff.

use std::time::Duration;

/// A sequence of waits, each twice as long as the one before, up to a maximum. It reads no clock and adds no jitter.
#[derive(Debug, Clone)]
pub struct Backoff {
    first: Duration,
    max: Duration,
    /// The next wait. Invariant: `first <= next <= max`.
    next: Duration,
}

impl Backoff {
    /// Creates the sequence from `first` to `max`.
    ///
    /// # Panics
    /// `first` is longer than `max`. In a constant, that fails the build.
    #[must_use]
    pub const fn new(first: Duration, max: Duration) -> Self {
        assert!(first.as_nanos() <= max.as_nanos(), "the first wait exceeds the longest");
        Self {
            first,
            max,
            next: first,
        }
    }

    /// Returns the next wait, and doubles the one after it.
    pub fn next_wait(&mut self) -> Duration {
        let wait = self.next;
        self.next = wait.saturating_mul(2).min(self.max);
        wait
    }

    /// Restarts the sequence.
    pub const fn reset(&mut self) {
        self.next = self.first;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_up_to_the_maximum_until_a_reset() {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(5));
        assert_eq!([(); 5].map(|()| backoff.next_wait().as_secs()), [1, 2, 4, 5, 5]);
        backoff.reset();
        assert_eq!([(); 2].map(|()| backoff.next_wait().as_secs()), [1, 2]);
    }
}
