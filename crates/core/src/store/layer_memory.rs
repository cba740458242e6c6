//! Estimates the memory of layers, and that which only their outdated snapshots keep alive.
//!
//! The writer counts the bytes that leave its layers. A snapshot keeps at most the size that the layers had when it was taken, and at
//! most the bytes that have left them since. What leaves after the next snapshot is charged to that one, so shared rows count once.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Memory of the nodes of a persistent tree for each of its rows, bytes.
const NODE_BYTES_PER_ROW: usize = 56;
/// Memory of the nodes that a change copies if a snapshot shares them, bytes.
const COPIED_BYTES_PER_CHANGE: u64 = 768;
/// Snapshots share a mark until this fraction of the layers has changed.
const MARK_SHARE: usize = 256;

/// The sizes and counters of the layers at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Level {
    /// The memory of all layers.
    pub(super) bytes: usize,
    /// The rows in the persistent tree.
    pub(super) tree_rows: usize,
    /// All bytes that have left the layers so far.
    pub(super) freed_bytes: u64,
    /// All changes of the tree so far.
    pub(super) tree_changes: u64,
}

impl Level {
    /// The memory that a snapshot of this moment keeps, and that the layers no longer had at a `later` one.
    fn left_by(self, later: Self) -> usize {
        let at_most = |bytes: u64, max: usize| usize::try_from(bytes).map_or(max, |bytes| bytes.min(max));
        let rows = at_most(later.freed_bytes - self.freed_bytes, self.bytes);
        let copied = (later.tree_changes - self.tree_changes).saturating_mul(COPIED_BYTES_PER_CHANGE);
        self.bytes
            .min(rows + at_most(copied, self.tree_rows * NODE_BYTES_PER_ROW))
    }
}

/// The part of the snapshots of about one moment by which they are counted.
#[derive(Debug)]
pub(super) struct Mark {
    level: Level,
    /// What they would keep alive if there were no others, as of the last [`LayerMemory::usage`].
    outdated_bytes: AtomicUsize,
}

impl Mark {
    pub(super) fn outdated_bytes(&self) -> usize {
        self.outdated_bytes.load(Ordering::Relaxed)
    }
}

/// The account of one [`Layered`](super::Layered). Any thread may read it. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct LayerMemory(Arc<Mutex<Ledger>>);

#[derive(Debug, Default)]
struct Ledger {
    present: Level,
    /// The oldest first. One without another owner has no snapshot.
    marks: Vec<Arc<Mark>>,
}

/// The memory of layers, bytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LayerUsage {
    /// The changes that are not in the store yet.
    pub change_bytes: usize,
    /// Former changes that only snapshots keep alive.
    pub snapshot_bytes: usize,
}

impl LayerMemory {
    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn update(&self, present: Level) {
        self.ledger().present = present;
    }

    /// The mark for a snapshot of the `present` layers.
    pub(super) fn mark(&self, present: Level) -> Arc<Mark> {
        let mut ledger = self.ledger();
        ledger.present = present;
        let is_alike = |Mark { level, .. }: &Mark| {
            level.left_by(present) + level.bytes.abs_diff(present.bytes) <= present.bytes / MARK_SHARE
        };
        if let Some(last) = ledger.marks.last().filter(|last| is_alike(last)) {
            return Arc::clone(last);
        }
        let mark = Arc::new(Mark {
            level: present,
            outdated_bytes: AtomicUsize::new(0),
        });
        ledger.marks.retain(|mark| Arc::strong_count(mark) > 1);
        ledger.marks.push(Arc::clone(&mark));
        mark
    }

    /// The memory as of the writer's last snapshot or [report](super::Layered::memory).
    #[must_use]
    pub fn usage(&self) -> LayerUsage {
        let ledger = self.ledger();
        let (mut next, mut snapshot_bytes) = (ledger.present, 0);
        for mark in ledger.marks.iter().rev().filter(|mark| Arc::strong_count(mark) > 1) {
            let outdated_bytes = mark.level.left_by(ledger.present);
            mark.outdated_bytes.store(outdated_bytes, Ordering::Relaxed);
            snapshot_bytes += mark.level.left_by(std::mem::replace(&mut next, mark.level));
        }
        LayerUsage {
            change_bytes: ledger.present.bytes,
            snapshot_bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::store::{Layered, MemoryStore, RowState};

    const VALUE_BYTES: usize = 400;
    const ROWS: usize = 1_000;
    const LAYER_BYTES: usize = ROWS * VALUE_BYTES;

    fn rewrite(layered: &mut Layered) {
        for number in 0..ROWS {
            layered.put(&number.to_be_bytes(), Bytes::from(vec![1; VALUE_BYTES]));
        }
    }

    fn checkpoint(layered: &mut Layered) {
        let frozen = layered.freeze();
        layered.base().write_sorted(&frozen).unwrap();
        layered.thaw();
    }

    /// The memory of the snapshots, in whole layers.
    fn layers_held(layered: &Layered) -> usize {
        layered.memory().usage().snapshot_bytes / LAYER_BYTES
    }

    #[test]
    fn snapshots_are_charged_once_for_what_the_layers_no_longer_have() {
        let mut layered = Layered::new(Arc::new(MemoryStore::new()));
        rewrite(&mut layered);
        let first = [layered.snapshot(), layered.snapshot()];
        assert_eq!(layered.memory().usage().snapshot_bytes, 0);
        rewrite(&mut layered);
        let second = layered.snapshot();
        assert_eq!(layers_held(&layered), 1);
        for _ in 0..3 {
            checkpoint(&mut layered);
            assert_eq!(layers_held(&layered), 2, "later checkpoints add nothing");
            rewrite(&mut layered);
        }
        assert_eq!(second.outdated_bytes() / LAYER_BYTES, 1);
        drop(first);
        assert_eq!(layers_held(&layered), 1);
        drop(second);
        assert_eq!(layered.memory().usage().snapshot_bytes, 0);
    }

    #[test]
    fn a_snapshot_keeps_the_runs_that_were_merged() {
        let mut layered: Layered = Layered::new(Arc::new(MemoryStore::new()));
        let mut snapshots = Vec::new();
        for _ in 0..4 {
            (0..ROWS).for_each(|number| layered.append(&number.to_be_bytes(), RowState::Value, &[1; VALUE_BYTES]));
            snapshots.push(layered.snapshot());
        }
        assert_eq!(layers_held(&layered), 3);
        assert_eq!(layered.memory().usage().change_bytes / LAYER_BYTES, 1);
    }
}
