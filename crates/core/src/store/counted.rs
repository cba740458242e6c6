//! Counts the rows that are read: the cost of a request, independent of the speed of the machine.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The count of one map and all its snapshots.
#[derive(Debug, Clone, Default)]
pub(super) struct ReadCount(Arc<AtomicU64>);

impl ReadCount {
    pub(super) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn add(&self, rows: u64) {
        self.0.fetch_add(rows, Ordering::Relaxed);
    }

    /// Counts the items that are taken from `rows`.
    pub(super) const fn of<I>(&self, rows: I) -> CountedRows<'_, I> {
        CountedRows {
            rows,
            taken: 0,
            total: self,
        }
    }
}

/// Adds to the total only when it is dropped, so that concurrent scans do not compete for it.
pub(super) struct CountedRows<'a, I> {
    rows: I,
    taken: u64,
    total: &'a ReadCount,
}

impl<I: Iterator> Iterator for CountedRows<'_, I> {
    type Item = I::Item;

    fn next(&mut self) -> Option<I::Item> {
        self.rows.next().inspect(|_| self.taken += 1)
    }
}

impl<I> Drop for CountedRows<'_, I> {
    fn drop(&mut self) {
        self.total.add(self.taken);
    }
}
