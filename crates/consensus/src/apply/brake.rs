//! Slows apply down while the layer of changes is full and the previous checkpoint is still being written.
//!
//! That can take half a minute if compaction is behind. If apply stopped, all writes would time out. So it continues into a reserve, more slowly
//! the longer it lasts, and clients that wait for their acknowledgements slow down with it. Entries that are large compared with the reserve still
//! stop apply until the checkpoint is written. At the leader, the brake slows all writers. A follower falls behind instead, and holds
//! further entries back (`network::backlog`).
//!
//! While the node is short of memory, the layer also grows no faster than a given rate. Snapshots then come to keep less alive, and
//! their readers get the processor.

use std::time::Duration;

use tokio::time::Instant;

/// Time in which half of the reserve may be used. Two thirds take twice as long, three quarters three times.
const HALF_RESERVE_TIME: Duration = Duration::from_secs(10);

/// The longest pause for one entry while memory is short.
const SLOW_PAUSE_MAX: Duration = Duration::from_millis(250);

/// Decides how long apply pauses.
#[derive(Debug, Clone)]
pub(crate) struct Brake {
    full_bytes: usize,
    reserve_bytes: usize,
    full_since: Option<Instant>,
    /// The size of the layer at the last pause for memory.
    paused_bytes: usize,
}

impl Brake {
    /// A layer is full at twice `checkpoint_bytes`; the reserve is half of `checkpoint_bytes`.
    pub(crate) fn new(checkpoint_bytes: usize) -> Self {
        Self {
            full_bytes: checkpoint_bytes.saturating_mul(2),
            reserve_bytes: checkpoint_bytes / 2,
            full_since: None,
            paused_bytes: 0,
        }
    }

    /// The pause that the growth of the layer to `layer_bytes` costs, if it must take `fill_time` to reach the size of a checkpoint.
    pub(crate) fn pause_for_memory(&mut self, layer_bytes: usize, fill_time: Duration) -> Option<Duration> {
        self.paused_bytes = self.paused_bytes.min(layer_bytes);
        let checkpoints = 2.0 * (layer_bytes - self.paused_bytes) as f64 / self.full_bytes.max(1) as f64;
        let pause = fill_time.mul_f64(checkpoints).min(SLOW_PAUSE_MAX);
        // Shorter pauses add up, since a timer would lengthen them.
        (pause >= Duration::from_millis(2)).then(|| {
            self.paused_bytes = layer_bytes;
            pause
        })
    }

    /// The time until an entry may be added to a layer of `layer_bytes`; [`Duration::MAX`] if a large entry has used up the reserve.
    pub(crate) fn pause(&mut self, layer_bytes: usize) -> Duration {
        let Some(used_bytes) = layer_bytes.checked_sub(self.full_bytes) else {
            self.full_since = None;
            return Duration::ZERO;
        };
        let full_since = self.full_since.get_or_insert_with(Instant::now);
        let left_bytes = self.reserve_bytes.saturating_sub(used_bytes);
        let allowed_ms = (HALF_RESERVE_TIME.as_millis() * used_bytes as u128).checked_div(left_bytes as u128);
        match allowed_ms.and_then(|ms| u64::try_from(ms).ok()) {
            Some(ms) => Duration::from_millis(ms).saturating_sub(full_since.elapsed()),
            None => Duration::MAX,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_entries_pause_as_long_together_as_large_ones() {
        for entry_bytes in [100, 10_000] {
            let mut brake = Brake::new(1_000_000);
            let layers = (0..=1_000_000).step_by(entry_bytes);
            let total: Duration = layers
                .filter_map(|bytes| brake.pause_for_memory(bytes, Duration::from_secs(8)))
                .sum();
            assert_eq!(total.as_secs_f64().round(), 8.0);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_reserve_opens_more_and_more_slowly_and_again_for_each_layer() {
        let mut brake = Brake::new(240);
        for _layer in 0..2 {
            assert_eq!([0, 479, 480].map(|bytes| brake.pause(bytes)), [Duration::ZERO; 3]);
            let seconds = [540, 560, 570].map(|bytes| brake.pause(bytes).as_secs());
            assert_eq!(seconds, [10, 20, 30]);
            tokio::time::advance(Duration::from_secs(20)).await;
            let seconds = [540, 560, 570].map(|bytes| brake.pause(bytes).as_secs());
            assert_eq!(seconds, [0, 0, 10]);
            assert_eq!([600, 10_000].map(|bytes| brake.pause(bytes)), [Duration::MAX; 2]);
        }
    }
}
