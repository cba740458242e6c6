//! The position of every entry in the files: rebuilt by recovery, updated by the writer.

use std::collections::VecDeque;
use std::fmt::Display;
use std::sync::Arc;

use super::record::{EntryId, SegmentKey};
use crate::disk::DiskFile;

/// Position of a record in its segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RecordPosition {
    /// Offset, bytes.
    pub(super) offset: u32,
    /// Length with padding, bytes.
    pub(super) bytes: u32,
}

/// A segment and its entries.
pub(super) struct IndexedSegment {
    pub(super) number: u64,
    pub(super) key: SegmentKey,
    pub(super) file: Arc<dyn DiskFile>,
    /// Size of the file.
    pub(super) bytes: u64,
    /// Offset of the end of its records.
    pub(super) end: u64,
    /// Index of the first entry in `positions`.
    pub(super) first: u64,
    /// Entries with consecutive indexes.
    pub(super) positions: Vec<RecordPosition>,
    /// The first damage that was found in its file.
    pub(super) damage: Option<String>,
}

impl IndexedSegment {
    /// Index after the last entry in it.
    fn end_index(&self) -> u64 {
        self.first + self.positions.len() as u64
    }
}

/// All written entries of the log by index, and the ends of the written log.
#[derive(Default)]
pub(super) struct Index {
    /// Oldest first; the last one is being written.
    pub(super) segments: VecDeque<IndexedSegment>,
    /// Last entry, or the last purged one if that is later.
    pub(super) last: Option<EntryId>,
    /// Last purged entry.
    pub(super) purged: Option<EntryId>,
}

impl Index {
    /// Whether an entry with `index` may come next without leaving a gap.
    pub(super) fn follows(&self, index: u64) -> bool {
        self.last.is_none_or(|last| index == last.index + 1)
    }

    /// Whether segment `number` is still part of the log. The file of one that is not may have been reused.
    pub(super) fn has_segment(&self, number: u64) -> bool {
        self.segments.iter().any(|segment| segment.number == number)
    }

    /// Notes that segment `number` has `damage`, if it is still part of the log.
    pub(super) fn mark_damaged(&mut self, number: u64, damage: &dyn Display) {
        let segment = self.segments.iter_mut().find(|segment| segment.number == number);
        if let Some(segment) = segment.filter(|segment| segment.damage.is_none()) {
            tracing::warn!(%damage, "log segment damaged; it is dropped once a checkpoint covers its entries");
            segment.damage = Some(damage.to_string());
        }
    }

    /// The index up to which the log must be purged to drop all damaged segments; `None` if there is none.
    pub(super) fn last_damaged_index(&self) -> Option<u64> {
        let newest = self.segments.iter().rposition(|segment| segment.damage.is_some())?;
        let mut filled = self
            .segments
            .range(..=newest)
            .filter(|segment| !segment.positions.is_empty());
        Some(filled.next_back().map_or(0, |segment| segment.end_index() - 1))
    }

    /// Adds an entry of the newest segment.
    ///
    /// # Panics
    /// If it leaves a gap, or there is no segment.
    pub(super) fn push(&mut self, id: EntryId, position: RecordPosition) {
        assert!(self.follows(id.index), "entry {} after {:?}", id.index, self.last);
        let segment = self.segments.back_mut().expect("an entry belongs to a segment");
        if segment.positions.is_empty() {
            segment.first = id.index;
        }
        assert_eq!(segment.end_index(), id.index, "entries of a segment are consecutive");
        segment.positions.push(position);
        self.last = Some(id);
    }

    /// Removes every entry after `after`.
    pub(super) fn truncate_after(&mut self, after: Option<EntryId>) {
        if let (Some(last), Some(after)) = (self.last, after)
            && last.index <= after.index
        {
            return;
        }
        let end = after.map_or(0, |after| after.index + 1);
        for segment in self.segments.iter_mut().rev() {
            if segment.end_index() <= end && !segment.positions.is_empty() {
                break;
            }
            segment.positions.truncate(end.saturating_sub(segment.first) as usize);
        }
        let is_held = |after: &EntryId| self.purged.is_none_or(|purged| purged.index < after.index);
        let held = after.filter(is_held);
        if held.is_none() {
            self.clear_positions();
        }
        self.last = held.or(self.purged);
    }

    /// Marks everything up to `purged` as purged.
    pub(super) fn purge(&mut self, purged: EntryId) {
        if self.purged.is_some_and(|earlier| earlier.index >= purged.index) {
            return;
        }
        self.purged = Some(purged);
        if self.last.is_none_or(|last| last.index < purged.index) {
            self.clear_positions();
            self.last = Some(purged);
        }
    }

    /// The log is empty: the next entry need not follow those that remain in the files.
    fn clear_positions(&mut self) {
        for segment in &mut self.segments {
            segment.positions.clear();
        }
    }

    /// Removes and returns the oldest segments that contain only purged entries; never the newest segment.
    pub(super) fn take_purged(&mut self) -> Vec<IndexedSegment> {
        let Some(purged) = self.purged else { return Vec::new() };
        let mut taken = Vec::new();
        while self.segments.len() > 1
            && let Some(oldest) = self.segments.front()
            && (oldest.positions.is_empty() || oldest.end_index() <= purged.index + 1)
        {
            taken.extend(self.segments.pop_front());
        }
        taken
    }

    /// The segment that contains entry `index`.
    pub(super) fn segment_of(&self, index: u64) -> Option<&IndexedSegment> {
        self.segments
            .iter()
            .rev()
            .find(|segment| segment.first <= index && !segment.positions.is_empty())
            .filter(|segment| index < segment.end_index())
    }

    /// The first entry in the files that is not purged.
    pub(super) fn first_available(&self) -> Option<u64> {
        let first = self
            .segments
            .iter()
            .find(|segment| !segment.positions.is_empty())?
            .first;
        Some(self.purged.map_or(first, |purged| first.max(purged.index + 1)))
    }

    /// Bytes of records in all segments.
    pub(super) fn bytes(&self) -> u64 {
        self.segments
            .iter()
            .map(|segment| segment.end - super::segment::DATA_START)
            .sum()
    }

    /// The last index that can be purged so that at least `keep_bytes` of records stay; `None` if nothing can.
    pub(super) fn purge_index_keeping(&self, keep_bytes: u64) -> Option<u64> {
        let mut kept = 0;
        for segment in self.segments.iter().rev() {
            if kept >= keep_bytes && !segment.positions.is_empty() {
                return Some(segment.end_index() - 1);
            }
            kept += segment.end - super::segment::DATA_START;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::disk::{Disk, MemoryDisk};

    /// Found by fuzzing: ids sort by term first, so a truncation to before the purged entry, with a greater term, made
    /// the log end before its beginning.
    #[test]
    fn the_log_never_ends_before_what_is_purged() {
        let id = |term, index| EntryId {
            term,
            node_id: 1,
            index,
        };
        let mut index = Index::default();
        index.purge(id(1, 227));
        index.last = Some(id(18, 228));
        index.truncate_after(Some(id(17, 1)));
        assert_eq!(index.last, Some(id(1, 227)));
    }

    /// Found by fuzzing: the next entry did not follow those that a truncation to before the purged entry left in the
    /// segment.
    #[test]
    fn a_log_that_was_truncated_to_before_its_purged_entry_takes_the_next() {
        let id = |index| EntryId {
            term: 1,
            node_id: 1,
            index,
        };
        let position = RecordPosition { offset: 0, bytes: 0 };
        let disk = MemoryDisk::new();
        let mut index = Index::default();
        index.segments.push_back(IndexedSegment {
            number: 1,
            key: SegmentKey::new(1, 0),
            file: Arc::from(disk.open(Path::new("segment"), true).unwrap()),
            bytes: 4096,
            end: 0,
            first: 0,
            positions: Vec::new(),
            damage: None,
        });
        (0..6).for_each(|number| index.push(id(number), position));
        index.purge(id(3));
        index.truncate_after(Some(id(0)));
        assert_eq!(index.last, Some(id(3)));
        index.push(id(4), position);
        assert_eq!((index.first_available(), index.last), (Some(4), Some(id(4))));
        assert!(index.segment_of(4).is_some() && index.segment_of(3).is_none());
    }
}
