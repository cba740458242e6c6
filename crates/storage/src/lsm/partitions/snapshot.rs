//! Reads the main lsm and the partitions as one store.

use std::ops::Bound;
use std::sync::Arc;

use banyan_core::store::{Direction, PARTITION_KIND, PartitionId, RangeIter, StoreError, StoreSnapshot};
use bytes::Bytes;
use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::table::filter::standard_bloom::Builder as Filter;
use lsm_tree::{SeqNo, Slice, Table};

use super::folder::PartitionTable;
use super::{Partitions, Tables};
use crate::lsm::snapshot::LsmSnapshot;

/// A snapshot of the main lsm and its partitions.
pub(in crate::lsm) struct ContentsSnapshot {
    pub(in crate::lsm) main: LsmSnapshot,
    tables: Tables,
}

impl ContentsSnapshot {
    pub(in crate::lsm) fn new(main: LsmSnapshot, partitions: &Partitions) -> Self {
        let tables = partitions.tables();
        Self { main, tables }
    }

    /// The tables of all partitions.
    pub(in crate::lsm) fn partition_tables(&self) -> impl Iterator<Item = &Table> {
        self.tables.iter().map(|one| &one.table)
    }

    /// Whether the main lsm or its `partitions` have other tables now. May wait for compaction.
    pub(in crate::lsm) fn is_outdated(&self, partitions: &Partitions) -> bool {
        self.main.is_outdated() || !Arc::ptr_eq(&self.tables, &partitions.tables())
    }

    /// The tables of the partitions that may have keys within these bounds, for each partition.
    fn tables_within(
        &self,
        lower: &[u8],
        upper: Option<&[u8]>,
    ) -> impl DoubleEndedIterator<Item = &[Arc<PartitionTable>]> + use<'_> {
        let is_before = |prefix: &[u8]| prefix < lower && !lower.starts_with(prefix);
        let tables = &self.tables[self.tables.partition_point(|one| is_before(one.partition.prefix()))..];
        let count = tables.partition_point(|one| upper.is_none_or(|upper| one.partition.prefix() < upper));
        tables[..count].chunk_by(|one, next| one.partition == next.partition)
    }
}

impl StoreSnapshot for ContentsSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        if PartitionId::of_key(key).is_none() {
            return self.main.get(key);
        }
        let (tables, hash) = (self.tables_within(key, None).next(), Filter::get_hash(key));
        let mut tables = (tables.into_iter().flatten()).filter(|one| one.table.metadata.key_range.contains_key(key));
        let row = tables.find_map(|one| one.table.get(key, SeqNo::MAX, hash).transpose());
        self.main.value_of(row.transpose())
    }

    fn range<'a>(&'a self, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> RangeIter<'a> {
        if self.tables.is_empty() || upper.is_some_and(|upper| upper <= lower.max(&[PARTITION_KIND])) {
            return self.main.range(lower, upper, direction);
        }
        let main = (lower < &[PARTITION_KIND][..]).then(|| self.main.range(lower, upper, direction));
        let bounds = (
            Bound::Included(Slice::from(lower)),
            upper.map(Slice::from).map_or(Bound::Unbounded, Bound::Excluded),
        );
        let rows_of = move |tables: &'a [Arc<PartitionTable>]| {
            let keys = (bounds.0.as_ref().map(|key| &**key), bounds.1.as_ref().map(|key| &**key));
            let tables = tables.iter().map(|one| &one.table);
            let ranges = tables.filter(|table| table.metadata.key_range.overlaps_with_bounds(&keys));
            let rows = Merger::new(ranges.map(|table| table.range(bounds.clone())).collect());
            self.main.rows_of(MvccStream::new(rows), direction)
        };
        let (main, partitions) = (main.into_iter().flatten(), self.tables_within(lower, upper));
        match direction {
            Direction::Ascending => Box::new(main.chain(partitions.flat_map(rows_of))),
            Direction::Descending => Box::new(partitions.rev().flat_map(rows_of).chain(main)),
        }
    }

    fn may_block(&self) -> bool {
        self.main.may_block() || !self.tables.is_empty()
    }
}
