//! `--rate`: limits the number of values per second.

use std::time::{Duration, Instant};

/// Batches per second at a limited rate, so that the load is even.
const BATCHES_PER_SECOND: usize = 10;

/// Parses `200` or `200/s`.
pub(crate) fn parse_rate(text: &str) -> Result<u32, String> {
    let number = text.strip_suffix("/s").unwrap_or(text);
    number
        .parse()
        .map_err(|_| format!("`{text}` is not a rate: write a whole number per second, such as 200/s"))
}

/// Delays batches to keep a rate.
pub(crate) struct Pace {
    rate: Option<u32>,
    last_batch: Instant,
}

impl Pace {
    /// Creates a limit of `rate` values per second; `None` and 0 are no limit.
    pub(crate) fn new(rate: Option<u32>) -> Self {
        Self {
            rate: rate.filter(|rate| *rate > 0),
            last_batch: Instant::now(),
        }
    }

    /// The number of values in a batch, at most `max`.
    pub(crate) fn batch_size(&self, max: usize) -> usize {
        self.rate
            .map_or(max, |rate| (rate as usize / BATCHES_PER_SECOND).clamp(1, max))
    }

    /// Waits until `count` more values are due. No burst follows an outage.
    pub(crate) fn wait(&mut self, count: usize) {
        if let Some(rate) = self.rate {
            let interval = Duration::from_secs(count as u64) / rate;
            std::thread::sleep(interval.saturating_sub(self.last_batch.elapsed()));
            self.last_batch = Instant::now();
        }
    }
}
