//! Stores the versions of a large history in partitions, each for a span of time, and drops them as a whole.
//!
//! The journal is trimmed change by change as ever, so the horizon is exact. The versions behind it stay, hidden, until it has passed their
//! whole partition. No row is removed from a partition: it loses skipped and erased versions by being copied.
//!
//! Each partition with new versions adds a file to a checkpoint. So only the histories that lead the [`Ranking`] write to partitions.

use std::cell::Cell;
use std::cmp::Reverse;

use super::table::Table;
use super::versions::Versions;
use super::{Histories, HistoryState};
use crate::keyspace::history::{
    History, JournalChange, Partition, PartitionCopy, partition_key, stored_at, topic_key_of_past,
};
use crate::keyspace::scan;
use crate::limits::HISTORIES_PARTITIONED_MAX;
use crate::state::ApplyError;
use crate::state::former::{HAS_MANY_HISTORIES, PARTITIONS_HISTORIES};
use crate::state::rows::{RowSum, Rows, row_hash};
use crate::store::{Direction, PartitionId, RowState};

/// A smaller history has no use for files of its own, bytes.
const HISTORY_BYTES_MIN: u64 = 32 * 1024 * 1024;
/// A partition ends at this fraction of any bound of its history. A read searches about this many.
const PARTS: u64 = 8;

thread_local! {
    static IS_FORCED: Cell<bool> = const { Cell::new(false) };
}

/// Sets whether the states of this thread partition histories of any size, for tests and the simulator. Has no effect in a release build.
pub fn force_partitions(is_on: bool) {
    IS_FORCED.set(is_on);
}

/// `keep_bytes` and id. The lowest is the first.
type Rank = (Reverse<u64>, u64);

/// The order of the histories that have partitions. It depends on their bounds and not on their sizes, so that it seldom changes.
///
/// Invariant: between entries, it follows from the rows alone.
pub(super) struct Ranking {
    /// That of the last history that writes to partitions; `None` while there is room for another.
    last: Option<Rank>,
    /// It was computed from histories that the current entry may still change.
    is_provisional: bool,
}

impl Ranking {
    pub(super) fn of(table: &Table) -> Self {
        let mut ranks = Vec::from_iter(table.iter().filter_map(History::rank));
        ranks.sort_unstable();
        Self {
            last: ranks.get(HISTORIES_PARTITIONED_MAX - 1).copied(),
            is_provisional: false,
        }
    }

    /// Whether `history` may write to partitions. One without any must have a higher bound than the one that it displaces.
    fn admits(&self, history: &History) -> bool {
        let as_newcomer = || (Reverse(history.definition.keep_bytes), u64::MAX);
        self.last
            .is_none_or(|last| history.rank().unwrap_or_else(as_newcomer) <= last)
    }

    /// Ends an entry, before the changes of `table` are written.
    pub(super) fn follow(&mut self, table: &Table) {
        let has_moved = |at: &usize| table.stored(*at).and_then(History::rank) != table[*at].rank();
        if self.is_provisional || table.changed().iter().any(has_moved) {
            *self = Self::of(table);
        }
    }
}

impl History {
    fn rank(&self) -> Option<Rank> {
        let is_ranked = !self.partitions.list.is_empty() && !self.is_deleted;
        is_ranked.then(|| (Reverse(self.definition.keep_bytes), self.id))
    }

    /// Whether `partition` takes no further change at `now_us`. A history may be far beyond a bound that was lowered: then its own size
    /// counts, so that it does not get a partition for every few changes.
    fn has_filled(&self, partition: &Partition, now_us: u64) -> bool {
        let (bounds, age_ms) = (&self.definition, |since_us| now_us.saturating_sub(since_us) / 1_000);
        let is_part = |part: u64, bound: Option<u64>, all: u64| bound.is_some_and(|most| part >= most.max(all) / PARTS);
        let keep_ms = bounds.keep_s.map(|keep_s| keep_s.saturating_mul(1_000));
        partition.is_unswept && self.erasures.is_empty()
            || is_part(partition.bytes, Some(bounds.keep_bytes), self.bytes)
            || is_part(partition.changes, bounds.keep_changes, self.changes)
            || is_part(age_ms(partition.since_us), keep_ms, age_ms(self.oldest_us))
    }

    /// The index of the partition that is copied next.
    pub(super) fn first_unswept(&self) -> Option<usize> {
        let mut list = self.partitions.list.iter();
        list.position(|partition| partition.is_unswept && !self.is_deleted)
    }

    /// Lets the journal be swept up to `revision`, and all partitions be copied.
    pub(super) fn begin_sweep(&mut self, revision: u64) {
        self.unswept = Some((self.trimmed_through, revision));
        self.partitions.copy = None;
        for partition in &mut self.partitions.list {
            partition.is_unswept = true;
        }
    }
}

impl Histories {
    /// The partitions that the store must keep, in order.
    pub(in crate::state) fn stored_partitions(&self) -> Vec<PartitionId> {
        let copy_of = |history: &History| Some(PartitionId::new(history.id, history.partitions.copy.as_ref()?.number));
        let mut all = self.partition_ids();
        all.extend(self.with_deleted().filter_map(copy_of));
        all.sort_unstable();
        all
    }

    /// The partitions that are part of the digest, in order.
    pub(super) fn partition_ids(&self) -> Vec<PartitionId> {
        let mut all = Vec::from_iter(self.with_deleted().flat_map(History::partition_ids));
        all.sort_unstable();
        all
    }
}

impl HistoryState {
    /// The partition for the next versions of the history with the index `at`: its last, or a new one. `None` if it is small or
    /// outranked, or if its last one has room but must be copied for an erasure. A new partition for each erasure would make reads ever slower.
    pub(super) fn open_partition(&mut self, rows: &Rows, at: usize) -> Option<PartitionId> {
        let is_large = self.table[at].bytes >= HISTORY_BYTES_MIN || cfg!(debug_assertions) && IS_FORCED.get();
        if !is_large || rows.level() < PARTITIONS_HISTORIES {
            return None;
        }
        if !self.ranking.admits(&self.table[at]) && rows.level() >= HAS_MANY_HISTORIES {
            return None;
        }
        let (history, since_us) = (self.table.change(at), rows.log_time_us());
        let (id, is_first) = (history.id, history.partitions.list.is_empty());
        let number = match history.partitions.list.last() {
            Some(last) if !history.has_filled(last, since_us) && last.is_unswept => return None,
            Some(last) if !history.has_filled(last, since_us) => last.number,
            _ => {
                let number = history.partitions.take_number();
                history.partitions.list.push(Partition {
                    number,
                    since_us,
                    ..Partition::default()
                });
                number
            }
        };
        if is_first {
            self.ranking = Ranking {
                is_provisional: true,
                ..Ranking::of(&self.table)
            };
        }
        Some(PartitionId::new(id, number))
    }

    /// Counts `change` for the last partition. `digest` is the share of the versions that it has stored there.
    pub(super) fn count_in_partition(&mut self, rows: &mut Rows, at: usize, change: &JournalChange, digest: u128) {
        self.replace_history_hash(rows, at, None, Some(digest));
        let list = &mut self.table.change(at).partitions.list;
        let partition = list.last_mut().expect("a partition was opened for the change");
        partition.changes += 1;
        partition.bytes += change.bytes();
        partition.through = change.stamp.position;
        partition.digest.replace_hash(None, Some(digest));
    }

    /// Drops the partitions of which no change is left in the journal.
    pub(super) fn drop_partitions(&mut self, rows: &mut Rows, at: usize) {
        let is_gone = |history: &History| {
            let oldest = history.partitions.list.first();
            oldest.is_some_and(|oldest| history.changes == 0 || oldest.through <= history.trimmed_through)
        };
        while is_gone(&self.table[at]) {
            let partitions = &mut self.table.change(at).partitions;
            let oldest = partitions.list.remove(0);
            partitions.copy.take_if(|_| oldest.is_unswept);
            self.replace_history_hash(rows, at, Some(oldest.digest), None);
        }
    }

    /// Continues to copy the first unswept partition, and takes the rows from `left`. At its end, the copy replaces it.
    pub(super) fn sweep_partition(&mut self, rows: &mut Rows, at: usize, left: &mut usize) -> Result<(), ApplyError> {
        let Some(index) = self.table[at].first_unswept() else {
            return Ok(());
        };
        let history = self.table.change(at);
        let mut copy = history.partitions.copy.take().unwrap_or_else(|| PartitionCopy {
            number: history.partitions.take_number(),
            ..PartitionCopy::default()
        });
        let [source, target] =
            [history.partitions.list[index].number, copy.number].map(|number| PartitionId::new(history.id, number));
        let history = history.clone();
        let (store, after) = (rows.appended_snapshot(), [&copy.last[..], &[0]].concat());
        let (store, revision) = (&store, rows.revision());
        for row in (Versions { store, revision }).of_partition(source, (&after, &[u8::MAX]), Direction::Ascending) {
            if *left == 0 || rows.is_item_full() {
                self.table.change(at).partitions.copy = Some(copy);
                return Ok(());
            }
            let (past, value) = row?;
            let topic = scan::topic(&topic_key_of_past(&past).collect())?;
            if history.keeps(&topic, stored_at(&past, &value)) {
                let digest = put_in_partition(rows, target, &past, &value);
                copy.digest.replace_hash(None, Some(digest));
            }
            rows.add_work(past.len() + value.len());
            (*left, copy.last) = (*left - 1, past);
        }
        let partition = &mut self.table.change(at).partitions.list[index];
        let former = std::mem::replace(&mut partition.digest, copy.digest);
        (partition.number, partition.is_unswept) = (copy.number, false);
        self.replace_history_hash(rows, at, Some(former), Some(copy.digest));
        Ok(())
    }
}

/// Adds a version to `partition`, and returns its share of the digest. `past` is its key in the table `past`.
pub(super) fn put_in_partition(rows: &mut Rows, partition: PartitionId, past: &[u8], value: &[u8]) -> u128 {
    let key = partition_key(partition, past);
    // It is not certain to be new: the store may have kept it from before a crash.
    rows.append(&key, RowState::Value, value);
    row_hash(&key, value)
}
