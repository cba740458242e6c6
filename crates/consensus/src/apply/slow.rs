//! Reports entries that hold up all other writes.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use banyan_core::command::Entry;
use banyan_runtime::log_limit::LogLimit;

/// An entry that takes this long to read its topics and to apply is slow.
const SLOW: Duration = Duration::from_millis(250);

/// Counts and logs the slow entries of a replica.
#[derive(Default)]
pub struct SlowEntries {
    count: AtomicU64,
    lines: LogLimit,
}

impl SlowEntries {
    /// Their number since the start.
    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Records that the entry with the log index `index` has made `changes` changes in the time `took`.
    pub(crate) fn record(&self, index: u64, entry: &Entry, changes: usize, took: Duration) {
        if took < SLOW {
            return;
        }
        self.count.fetch_add(1, Ordering::Relaxed);
        if let Some(more) = self.lines.pass() {
            let (took_ms, contents) = (took.as_millis() as u64, entry.summary());
            tracing::warn!(index, took_ms, contents, changes, more, "slow log entry");
        }
    }
}

impl std::fmt::Debug for SlowEntries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("SlowEntries").field(&self.count).finish()
    }
}
