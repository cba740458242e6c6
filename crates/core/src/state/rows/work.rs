//! Bounds the time and memory of a log entry.
//!
//! A short command can cause much work: it may replace a large value that a history copies, or end a session with thousands of
//! subscriptions. So apply counts its work, in bytes, and leaves the rest to later entries; a checkpoint can run between those.
//! `docs/internals/bounds.md` has the bound of each command.
//!
//! The count decides outcomes. It must not depend on caches or checkpoints, and changing it needs a feature level.

use super::Rows;
use crate::command::Operation;
use crate::limits::{BATCH_WORK_MIN, DELETE_WORK_MAX, ENTRY_READ_BYTES_MAX, ENTRY_WORK_MAX};
use crate::state::former::BOUNDS_WORK;

/// The work of changing a row, in addition to its bytes.
pub(in crate::state) const ROW_WORK: usize = 256;
/// The work of a row in the index of names, in addition to its topic; also that of visiting an item of a list in memory.
pub(in crate::state) const SMALL_WORK: usize = 32;

/// The work of the current entry.
#[derive(Debug, Default)]
pub(super) struct Work {
    done: usize,
    /// `done` when the current item began.
    before_item: usize,
    /// `done` when the current command began, or the item if that has no commands.
    before_command: usize,
    is_weighed: bool,
    read_bytes: usize,
}

impl Rows {
    pub(in crate::state) const fn add_work(&mut self, bytes: usize) {
        self.work.done += bytes;
    }

    /// Bytes of stored values that the transactions, receipts and documents of the entry have read.
    pub(in crate::state) const fn read_bytes(&self) -> usize {
        self.work.read_bytes
    }

    pub(in crate::state) const fn add_read_bytes(&mut self, bytes: usize) {
        self.work.read_bytes += bytes;
    }

    pub(in crate::state) const fn begin_item(&mut self) {
        (self.work.before_item, self.work.before_command) = (self.work.done, self.work.done);
    }

    pub(in crate::state) const fn begin_command(&mut self) {
        self.work.before_command = self.work.done;
    }

    /// Sets whether the deletes of the current command were weighed before it began, and so run to their limits.
    pub(in crate::state) const fn set_weighed(&mut self, is_weighed: bool) {
        self.work.is_weighed = is_weighed;
    }

    /// Whether the current item must leave further work to a later entry.
    pub(in crate::state) fn is_item_full(&self) -> bool {
        self.has_worked(self.work.before_item, ENTRY_WORK_MAX)
    }

    /// Whether further work on documents must wait for another entry.
    pub(in crate::state) fn is_exhausted(&self) -> bool {
        self.work.read_bytes >= ENTRY_READ_BYTES_MAX || self.is_item_full()
    }

    /// Whether the current command must delete no further topic by filter.
    pub(in crate::state) fn is_delete_full(&self) -> bool {
        !self.work.is_weighed && self.has_worked(self.work.before_command, DELETE_WORK_MAX)
    }

    /// Whether the current batch must be interrupted before `next`.
    pub(in crate::state) fn is_batch_full(&self, next: &Operation) -> bool {
        self.has_worked(0, ENTRY_WORK_MAX)
            && (changes_many(next) || self.has_worked(self.work.before_item, BATCH_WORK_MIN))
    }

    fn has_worked(&self, since: usize, bytes: usize) -> bool {
        self.work.done - since >= bytes && self.feature_level >= BOUNDS_WORK
    }
}

fn changes_many(operation: &Operation) -> bool {
    match operation {
        Operation::WriteOnly(operation) => changes_many(operation),
        Operation::DeleteFilter(_)
        | Operation::Transaction(_)
        | Operation::Revert(_)
        | Operation::Withdraw(_)
        | Operation::Sync(_)
        | Operation::Transitions(_)
        | Operation::Delivered(_)
        | Operation::Import(_) => true,
        _ => false,
    }
}
