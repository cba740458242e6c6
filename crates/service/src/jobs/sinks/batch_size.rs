//! The number of items that a sink sends at a time.
//!
//! A target may fail because of the size of a batch, because of one item in it, or for no reason in the batch. It rarely says which. So a
//! repeated failure halves the size, which ends at a size that works or at the one item. A size that has failed is tried again only after
//! some successes, and much later each time.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::item::ItemKey;

/// Full batches that must succeed before a size that has failed is tried again.
const PATIENCE_MIN: u32 = 4;
/// Each further failure of that size multiplies their number by this, up to the maximum.
const PATIENCE_FACTOR: u32 = 8;
const PATIENCE_MAX: u32 = 16 * 1024;
/// A failure after this time may be a timeout, and is not repeated with the same size.
const SLOW: Duration = Duration::from_secs(1);

/// The size of the next batch, and what the last failures suggest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchSize {
    /// `None` while it is the sink's maximum.
    items: Option<usize>,
    ceiling: Option<Ceiling>,
    /// The last item of the last batch that has failed.
    suspect_through: Option<ItemKey>,
}

/// A size that has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Ceiling {
    items: usize,
    /// The time until its failure, milliseconds.
    failed_after_ms: u64,
    /// The number of successes before it is tried again, and those that are left.
    patience: u32,
    left: u32,
}

/// One request to a target.
#[derive(Debug, Clone, Copy)]
pub struct Attempt {
    /// Number of its items.
    pub items: usize,
    /// The keys of the first and the last one.
    pub keys: (ItemKey, ItemKey),
    /// The time until its answer.
    pub took: Duration,
}

impl BatchSize {
    /// The most items of the next batch, for a sink that permits `items_max`.
    #[must_use]
    pub fn items(&self, items_max: usize) -> usize {
        self.items.unwrap_or(items_max).clamp(1, items_max)
    }

    /// Records that the target has confirmed a batch.
    pub fn succeed(&mut self, attempt: Attempt, items_max: usize) {
        let Some(items) = self.items.filter(|items| attempt.items >= *items) else {
            return;
        };
        self.ceiling.take_if(|ceiling| attempt.items >= ceiling.items);
        if let Some(ceiling) = &mut self.ceiling {
            let limit = Duration::from_millis(ceiling.failed_after_ms);
            // Twice the items would take as long as the batch that has timed out.
            if limit >= SLOW && 2 * attempt.took >= limit {
                return;
            }
            ceiling.left = ceiling.left.saturating_sub(1);
            if ceiling.left > 0 {
                return;
            }
        }
        self.items = Some(2 * items).filter(|items| *items < items_max);
    }

    /// Records that a batch has reached the target and has failed. `is_refusal`: the target objects to its content. Returns whether the
    /// next batch is smaller.
    pub fn fail(&mut self, attempt: Attempt, is_refusal: bool) -> bool {
        let (first, last) = attempt.keys;
        let is_repeated = self.suspect_through.is_some_and(|suspect| first <= suspect);
        self.suspect_through = Some(last);
        let probed = self.ceiling.filter(|ceiling| attempt.items >= ceiling.items);
        if attempt.items <= 1 {
            // The size was not the cause, so it may rise as soon as the target works again.
            self.items = Some(1);
            self.ceiling = None;
            return false;
        }
        if !(is_refusal || is_repeated || probed.is_some() || attempt.took >= SLOW) {
            return false;
        }
        let patience = probed.map_or(PATIENCE_MIN, |probed| {
            (probed.patience * PATIENCE_FACTOR).min(PATIENCE_MAX)
        });
        let items = attempt.items;
        let failed_after_ms = attempt.took.as_millis() as u64;
        self.ceiling = Some(Ceiling {
            items: items - items % 2,
            failed_after_ms,
            patience,
            left: patience,
        });
        self.items = Some(items / 2);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends `count` items, and returns the sizes of the batches that have failed, and the last size.
    fn send(count: usize, mut target: impl FnMut(std::ops::Range<usize>) -> (bool, Duration)) -> (Vec<usize>, usize) {
        let (mut size, mut sent, mut failed) = (BatchSize::default(), 0, Vec::new());
        let key = |revision: usize| ItemKey {
            revision: revision as u64,
            ..ItemKey::default()
        };
        while sent < count {
            let items = size.items(500).min(count - sent);
            let (is_confirmed, took) = target(sent..sent + items);
            let attempt = Attempt {
                items,
                keys: (key(sent), key(sent + items - 1)),
                took,
            };
            if is_confirmed {
                size.succeed(attempt, 500);
                sent += items;
            } else {
                size.fail(attempt, false);
                failed.push(items);
            }
        }
        (failed, size.items(500))
    }

    #[test]
    fn a_size_that_fits_a_timeout_stays() {
        let gateway = Duration::from_secs(3);
        let sent = send(100_000, |items| {
            let took = Duration::from_millis(10 * items.len() as u64);
            (took < gateway, took.min(gateway))
        });
        assert_eq!(sent, (vec![500], 250));
    }

    #[test]
    fn a_size_that_fails_at_once_is_tried_ever_more_rarely() {
        let (failed, _) = send(100_000, |items| (items.len() <= 100, Duration::ZERO));
        assert_eq!(failed, [500, 500, 250, 125, 124, 124, 124]);
    }

    #[test]
    fn one_bad_item_is_found_and_the_size_recovers() {
        let mut alone_count = 0;
        let (failed, size) = send(5_000, |items| {
            alone_count += usize::from(items == (333..334));
            (!items.contains(&333) || alone_count > 3, Duration::ZERO)
        });
        assert!(failed.len() <= 14 && size == 500, "{failed:?} {size}");
    }

    #[test]
    fn failures_that_do_not_repeat_keep_the_size() {
        let mut is_confirmed = true;
        let (failed, size) = send(5_000, |_| {
            is_confirmed = !is_confirmed;
            (is_confirmed, Duration::ZERO)
        });
        assert_eq!((failed, size), (vec![500; 10], 500));
    }
}
