//! Detects clients that hold memory without transferring it.

use std::time::Duration;

use tokio::time::Instant;

/// Time between two checks.
const INTERVAL: Duration = Duration::from_secs(1);
/// Longest pause of a transfer.
const PAUSE_MAX: Duration = Duration::from_secs(3);
/// A client must transfer at the rate that moves all bytes that it holds in this time: 32 KiB/s for 4 MiB.
const TRANSFER_TIME_MAX: Duration = Duration::from_secs(128);

/// The progress of one client in one direction.
#[derive(Debug)]
pub struct TransferPace {
    /// How long it may still pause. Each check takes one interval, also if it is late: the node may be the slow side.
    credit: Duration,
    moved_bytes: usize,
    next_check: Instant,
}

impl TransferPace {
    /// Starts with the full credit.
    #[must_use]
    pub fn start() -> Self {
        Self {
            credit: PAUSE_MAX,
            moved_bytes: 0,
            next_check: Instant::now() + INTERVAL,
        }
    }

    /// Counts transferred `bytes`.
    pub const fn moved(&mut self, bytes: usize) {
        self.moved_bytes += bytes;
    }

    /// When to call [`is_stalled`](Self::is_stalled) next.
    #[must_use]
    pub const fn deadline(&self) -> Instant {
        self.next_check
    }

    /// Whether a check is due, and finds that a client that holds `held_bytes` is too slow.
    pub fn is_stalled(&mut self, held_bytes: usize) -> bool {
        let now = Instant::now();
        if now < self.next_check {
            return false;
        }
        self.next_check = now + INTERVAL;
        let share = std::mem::take(&mut self.moved_bytes) as f64 / held_bytes.max(1) as f64;
        let earned = TRANSFER_TIME_MAX.mul_f64(share.min(1.0));
        self.credit = (self.credit + earned).saturating_sub(INTERVAL).min(PAUSE_MAX);
        self.credit.is_zero()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silent_and_dripping_clients_are_stalled_and_slow_ones_are_not() {
        for (rate, expected) in [(0, Some(3)), (16 * 1024, Some(6)), (32 * 1024, None)] {
            let (mut pace, mut stalled_at) = (TransferPace::start(), None);
            for second in 1..100 {
                pace.moved(rate);
                tokio::time::advance(INTERVAL).await;
                stalled_at = stalled_at.or(pace.is_stalled(4 * 1024 * 1024).then_some(second));
            }
            assert_eq!(stalled_at, expected, "{rate} bytes per second");
        }
    }
}
