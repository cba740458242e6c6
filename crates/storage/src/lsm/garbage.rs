//! Decides when removed rows are worth a compaction of the whole store.
//!
//! A removal is a small row that hides an older one. Both take space, and every range passes both, until a compaction merges them in
//! the last level. fjall compacts only as new tables arrive, so after a mass delete on a quiet cluster that would never happen.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

/// A removal counts as this many bytes in addition to its row, for the time that reads take to pass both.
const REMOVAL_BYTES: u64 = 64;
/// Less garbage than this is left alone, and so is less than this share of the store.
const BYTES_MIN: u64 = 2 * 1024 * 1024;
const SHARE_MIN: f64 = 1.0 / 64.0;
/// The expected speed of a compaction, in uncompressed bytes per second.
const COMPACTED_BYTES_PER_S: f64 = 200e6;
/// The shortest wait, also after a write with many removals: more may follow.
const WAIT_MIN: Duration = Duration::from_secs(8);
/// Garbage counts as growing for this long, a little more than the longest time between two checkpoints. Meanwhile compactions are this
/// many times rarer: the removal of a large history would otherwise cause one after another, each for a small gain.
const GROWING_TIME: Duration = Duration::from_secs(35);
const GROWING_FACTOR: u32 = 16;
/// No other compaction runs meanwhile. So a store is only quiet if it has received less than this, a few tables, during the wait.
const QUIET_BYTES_MAX: u64 = 128 * 1024 * 1024;
/// After N removals of one kind in a write, one in N divided by this is looked up.
const SAMPLING: u64 = 16;

/// An estimate of removed rows.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Removed {
    pub(super) count: u64,
    pub(super) bytes: u64,
}

/// Estimates what one write removes, from a few hundred lookups.
#[derive(Debug, Default)]
pub(super) struct RemovalSampler {
    pub(super) removed: Removed,
    /// The first byte of the last key. Rows of different kinds have very different sizes.
    kind: Option<u8>,
    of_kind: u64,
    next_sample: u64,
    sampled_bytes: u64,
}

impl RemovalSampler {
    /// Counts the removal of `key`; keys come in order. `value_bytes` looks up the size of its value.
    pub(super) fn add<E>(&mut self, key: &[u8], value_bytes: impl FnOnce() -> Result<usize, E>) -> Result<(), E> {
        if self.kind != key.first().copied() {
            (self.kind, self.of_kind, self.next_sample) = (key.first().copied(), 0, 0);
        }
        if self.of_kind == self.next_sample {
            self.sampled_bytes = value_bytes()? as u64;
            self.next_sample += 1 + self.of_kind / SAMPLING;
        }
        self.of_kind += 1;
        self.removed.count += 1;
        self.removed.bytes += key.len() as u64 + self.sampled_bytes;
        Ok(())
    }
}

/// The removed rows that a store still contains, and its recent writes.
#[derive(Debug)]
pub(super) struct Garbage {
    removed: Removed,
    /// When the store was opened, or last compacted as a whole.
    since: Instant,
    /// When a write last removed [`BYTES_MIN`], or more removals were announced.
    grown_at: Instant,
    /// The time and size of the latest writes, oldest first: no more than reach [`QUIET_BYTES_MAX`].
    writes: VecDeque<(Instant, u64)>,
    written_bytes: u64,
}

impl Garbage {
    pub(super) const fn new(removed: Removed, now: Instant) -> Self {
        Self {
            removed,
            since: now,
            grown_at: now,
            writes: VecDeque::new(),
            written_bytes: 0,
        }
    }

    /// Records a write of `bytes`.
    pub(super) fn add(&mut self, removed: Removed, bytes: u64, now: Instant) {
        self.removed.count += removed.count;
        self.removed.bytes += removed.bytes;
        if removed.bytes >= BYTES_MIN {
            self.grown_at = now;
        }
        // The minimum bounds the length of the list.
        let bytes = bytes.max(QUIET_BYTES_MAX / 1024);
        self.writes.push_back((now, bytes));
        self.written_bytes += bytes;
        while let Some((_, oldest)) = self
            .writes
            .pop_front_if(|(_, oldest)| self.written_bytes - *oldest >= QUIET_BYTES_MAX)
        {
            self.written_bytes -= oldest;
        }
    }

    /// Further removals are on their way.
    pub(super) const fn expect_more(&mut self, now: Instant) {
        self.grown_at = now;
    }

    /// The size of the rows that removals hide.
    pub(super) const fn hidden_bytes(&self) -> u64 {
        self.removed.bytes
    }

    /// Ordinary compactions have left at most `count` removals.
    pub(super) fn limit_to(&mut self, count: u64) {
        if count < self.removed.count {
            let bytes = self.removed.bytes / self.removed.count * count;
            self.removed = Removed { count, bytes };
        }
    }

    /// Its share of a store of `store_bytes`, if that should be compacted now. The smaller the share, the longer the store must have been quiet:
    /// the part of the time that goes to these compactions stays about as small, and heavy writes rarely have to wait for one.
    pub(super) fn due_share(&self, store_bytes: u64, now: Instant) -> Option<f64> {
        let bytes = self.removed.bytes + self.removed.count * REMOVAL_BYTES;
        let share = bytes as f64 / store_bytes.max(bytes).max(1) as f64;
        let is_quiet = || {
            let wait = Duration::from_secs_f64(store_bytes as f64 / COMPACTED_BYTES_PER_S * (1.0 - share) / share);
            let is_busy = self.written_bytes >= QUIET_BYTES_MAX
                && self
                    .writes
                    .front()
                    .is_some_and(|(at, _)| now - *at < wait.max(WAIT_MIN));
            let distance = if now - self.grown_at < GROWING_TIME {
                wait * GROWING_FACTOR
            } else {
                wait
            };
            !is_busy && now - self.since >= distance.max(WAIT_MIN) && now - self.grown_at >= WAIT_MIN
        };
        (bytes >= BYTES_MIN && share >= SHARE_MIN && is_quiet()).then_some(share)
    }

    /// A compaction of the whole store begins.
    pub(super) fn clear(&mut self, now: Instant) {
        (self.removed, self.since) = (Removed::default(), now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GB: u64 = 1_000_000_000;

    /// The first second at which a store of 2 GB is due.
    fn due_after_s(garbage: &Garbage) -> Option<u64> {
        (0..100_000).find(|s| {
            garbage
                .due_share(2 * GB, garbage.since + Duration::from_secs(*s))
                .is_some()
        })
    }

    fn garbage(bytes: u64) -> Garbage {
        Garbage::new(Removed { count: 1_000, bytes }, Instant::now())
    }

    #[test]
    fn less_garbage_waits_longer() {
        let waits = [2 * GB, GB, GB / 10, GB / 100].map(|bytes| due_after_s(&garbage(bytes)));
        assert_eq!(waits, [Some(8), Some(35), Some(190), None]);
    }

    #[test]
    fn announced_removals_are_waited_for() {
        let mut garbage = garbage(2 * GB);
        garbage.expect_more(garbage.since + Duration::from_secs(300));
        assert_eq!(due_after_s(&garbage), Some(308));
    }

    #[test]
    fn growing_garbage_waits_longer() {
        let mut garbage = garbage(GB / 4);
        let mut due = (0..10_000).filter(|second| {
            let now = garbage.since + Duration::from_secs(*second);
            if second % 30 == 0 {
                garbage.add(
                    Removed {
                        count: 1,
                        bytes: BYTES_MIN,
                    },
                    0,
                    now,
                );
            }
            garbage.due_share(2 * GB, now).is_some()
        });
        assert!(due.next().is_some_and(|second| second > 600), "70 s without growth");
    }

    #[test]
    fn a_busy_store_is_left_to_ordinary_compactions() {
        let mut garbage = garbage(2 * GB);
        for second in 0..=60 {
            garbage.add(
                Removed::default(),
                QUIET_BYTES_MAX,
                garbage.since + Duration::from_secs(second),
            );
        }
        assert_eq!(due_after_s(&garbage), Some(68));
        garbage.limit_to(10);
        assert_eq!(due_after_s(&garbage), None);
    }

    #[test]
    fn a_few_large_rows_are_found_among_many_small_ones() {
        let (mut sampler, mut lookups) = (RemovalSampler::default(), 0);
        for (kind, count, bytes) in [(1, 100_000, 9), (2, 10, 999_999), (3, 100_000, 9)] {
            for _ in 0..count {
                sampler
                    .add(&[kind], || {
                        lookups += 1;
                        Ok::<_, ()>(bytes)
                    })
                    .unwrap();
            }
        }
        assert_eq!(sampler.removed.bytes, 12_000_000);
        assert!(lookups < 400, "{lookups}");
    }
}
