//! When the leader removes the messages that all their subscribers have received.
//!
//! Cursors pass a message when it is sent, and its delivery holds it until it is acknowledged. A `Trim` in between writes its row once
//! more, and takes time from the sessions that are catching up. So it waits, unless new messages would pile up meanwhile.

/// Longest wait, microseconds: twice the time within which acknowledgements are recorded.
const WAIT_MAX_US: u64 = 2_000_000;
/// The wait ends when the stored messages have grown by this much, bytes.
const GROWTH_MAX: u64 = 512 * 1024;

/// Delays a `Trim` that is due but not urgent.
#[derive(Debug, Default)]
pub(crate) struct TrimPace {
    /// Log time and size of the stored messages when the wait began.
    began: Option<(u64, u64)>,
}

impl TrimPace {
    /// Whether to wait longer, at log time `now_us` and with `message_bytes` stored.
    pub(crate) fn waits(&mut self, now_us: u64, message_bytes: u64) -> bool {
        let (began_us, began_bytes) = *self.began.get_or_insert((now_us, message_bytes));
        now_us.abs_diff(began_us) < WAIT_MAX_US && message_bytes < began_bytes + GROWTH_MAX
    }

    /// Ends the wait, because a `Trim` is proposed.
    pub(crate) const fn reset(&mut self) {
        self.began = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trim_waits_for_two_seconds_or_until_messages_pile_up() {
        let mut pace = TrimPace::default();
        assert!(pace.waits(5_000_000, 10_000_000) && pace.waits(6_900_000, 10_100_000));
        assert!(!pace.waits(7_000_000, 10_100_000));
        pace.reset();
        assert!(pace.waits(7_200_000, 0));
        assert!(!pace.waits(7_400_000, 600_000));
    }
}
