//! Snapshots that never wait for compaction.
//!
//! Each read through fjall takes the lock of the list of tables. A compaction holds that lock while it completes and syncs its last table
//! and deletes old ones, at a low priority: in a large store for more than a second. A thread that serves consensus cannot wait so long.
//! So the writer resolves the list once after each write, and reads use that list through `lsm_tree`, the library beneath fjall.
//!
//! A snapshot keeps the files of its list, so fjall need not know of it. Otherwise a slow reader would make each compaction copy all rows that
//! were replaced since.

use std::ops::Bound;
use std::path::PathBuf;
use std::sync::Arc;

use banyan_core::store::{Direction, RangeIter, StoreError, StoreSnapshot};
use bytes::Bytes;
use fjall::{Database, Keyspace};
use lsm_tree::table::filter::standard_bloom::Builder as Filter;
use lsm_tree::{AbstractTree, InternalValue, Memtable, SeqNo, Table, Tree};

use super::error::{DamageReport, read_error};

/// The size at which fjall ends a block of a table, before compression.
const BLOCK_BYTES: u64 = 4096;

// These are closures because `lsm_tree` does not export the types that they contain.
/// Returns the rows between two bounds, without removals.
type Scan = Box<dyn Fn(Bound<&[u8]>, Bound<&[u8]>) -> Rows + Send + Sync>;
/// Returns the latest row of a key, which may be a removal.
type Lookup = Box<dyn Fn(&[u8]) -> lsm_tree::Result<Option<InternalValue>> + Send + Sync>;

type Rows = Box<dyn DoubleEndedIterator<Item = lsm_tree::Result<InternalValue>>>;

/// The contents of an lsm after a write.
pub(super) struct LsmSnapshot {
    scan: Scan,
    /// `None` if a full memtable was waiting for its flush when this snapshot was created. Only a scan reaches that, and is slower.
    lookup: Option<Lookup>,
    tables: Vec<Table>,
    memtable: Arc<Memtable>,
    /// The number of full memtables that were waiting for their flush.
    sealed_count: u64,
    /// Identifies its list of tables.
    version_id: u64,
    may_block: bool,
    damage: DamageReport,
    seqno: SeqNo,
    lsm: Keyspace,
}

impl LsmSnapshot {
    /// A snapshot of `lsm`, which must not be written meanwhile. May wait for compaction.
    ///
    /// Reads [may block](StoreSnapshot::may_block) unless the tables fit into a cache of `cached_bytes`.
    pub(super) fn new(database: &Database, lsm: &Keyspace, cached_bytes: u64) -> Self {
        let version_id = lsm.tree.current_version().id();
        // Until the end of this function, it keeps fjall from dropping the list.
        let snapshot = database.snapshot();
        let seqno = snapshot.seqno();
        let version = lsm.tree.get_version_history_lock().get_version_for_snapshot(seqno);
        // In this order: what a flush has taken from the memtables is in the tables afterwards.
        let (memtable, sealed_count) = (Arc::clone(&version.active_memtable), lsm.sealed_memtable_count() as u64);
        let lookup = (sealed_count == 0).then(|| lookup(Arc::clone(&memtable), lsm, seqno));
        let scan: Scan = Box::new(move |lower, upper| {
            let bounds = (lower.map(<[u8]>::to_vec), upper.map(<[u8]>::to_vec));
            Box::new(Tree::create_internal_range(version.clone(), &bounds, seqno, None))
        });
        Self {
            scan,
            lookup,
            tables: lsm.tree.current_version().iter_tables().cloned().collect(),
            memtable,
            sealed_count,
            may_block: uncompressed_bytes(lsm) >= cached_bytes,
            damage: DamageReport::default(),
            seqno,
            version_id,
            lsm: lsm.clone(),
        }
    }

    /// Reports the damage that its reads meet.
    pub(super) fn reporting_to(mut self, damage: &DamageReport) -> Self {
        self.damage = damage.clone();
        self
    }

    /// It shows the writes with lower sequence numbers.
    pub(super) const fn seqno(&self) -> SeqNo {
        self.seqno
    }

    /// Whether its lsm has other tables now. May wait for compaction.
    pub(super) fn is_outdated(&self) -> bool {
        self.lsm.tree.current_version().id() != self.version_id
    }

    /// The size of its tables.
    pub(super) fn table_bytes(&self) -> u64 {
        self.tables.iter().map(|table| table.metadata.file_size).sum()
    }

    pub(super) fn tables(&self) -> &[Table] {
        &self.tables
    }

    /// The memtable that receives the next rows.
    pub(super) const fn memtable(&self) -> &Arc<Memtable> {
        &self.memtable
    }

    /// Whether it also reads this `earlier` memtable of its lsm. Memtables are numbered, and flushed in that order.
    pub(super) fn has_sealed(&self, earlier: &Memtable) -> bool {
        (1..=self.sealed_count).contains(&self.memtable.id().saturating_sub(earlier.id()))
    }

    /// Converts the result of a lookup, and reports damage.
    pub(super) fn value_of(&self, row: lsm_tree::Result<Option<InternalValue>>) -> Result<Option<Bytes>, StoreError> {
        let row = row
            .map_err(|error| self.damage.pass(read_error(error)))?
            .filter(|row| !row.is_tombstone());
        Ok(row.map(|row| Bytes::from_owner(row.value)))
    }

    /// Converts the `rows` of a scan, and reports damage.
    pub(super) fn rows_of<'a>(
        &'a self,
        rows: impl DoubleEndedIterator<Item = lsm_tree::Result<InternalValue>> + 'a,
        direction: Direction,
    ) -> RangeIter<'a> {
        let read = |row: lsm_tree::Result<InternalValue>| match row {
            Ok(row) if row.value.is_empty() => Ok((Bytes::from_owner(row.key.user_key), Bytes::new())),
            Ok(row) => Ok((Bytes::from_owner(row.key.user_key), Bytes::from_owner(row.value))),
            Err(error) => Err(self.damage.pass(read_error(error))),
        };
        match direction {
            Direction::Ascending => Box::new(rows.map(read)),
            Direction::Descending => Box::new(rows.rev().map(read)),
        }
    }
}

/// The least memory that the tables of `lsm` need in the cache.
pub(super) fn uncompressed_bytes(lsm: &Keyspace) -> u64 {
    let bytes = |table: &Table| {
        table
            .metadata
            .file_size
            .max(table.metadata.data_block_count * BLOCK_BYTES)
    };
    lsm.tree.current_version().iter_tables().map(bytes).sum()
}

/// The current tables of `lsm`, and the file that leads to their list.
pub(super) fn files(lsm: &Keyspace) -> Vec<PathBuf> {
    let version = lsm.tree.current_version();
    let tables = version.iter_tables().map(|table| table.path.to_path_buf());
    tables.chain([lsm.path().join("current")]).collect()
}

/// Searches `memtable`, then the current tables of `lsm` from new to old. Unlike a scan, this skips most tables by their filters.
fn lookup(memtable: Arc<Memtable>, lsm: &Keyspace, seqno: SeqNo) -> Lookup {
    let tables = lsm.tree.current_version();
    Box::new(move |key| {
        if let Some(row) = memtable.get(key, seqno) {
            return Ok(Some(row));
        }
        let hash = Filter::get_hash(key);
        let runs = tables.iter_levels().flat_map(|level| level.iter());
        runs.filter_map(|run| run.get_for_key(key))
            .find_map(|table| table.get(key, seqno, hash).transpose())
            .transpose()
    })
}

impl StoreSnapshot for LsmSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        let row = match &self.lookup {
            Some(lookup) => lookup(key),
            None => (self.scan)(Bound::Included(key), Bound::Included(key))
                .next()
                .transpose(),
        };
        self.value_of(row)
    }

    fn range<'a>(&'a self, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> RangeIter<'a> {
        if upper.is_some_and(|upper| upper <= lower) {
            return Box::new(std::iter::empty());
        }
        let rows = (self.scan)(Bound::Included(lower), upper.map_or(Bound::Unbounded, Bound::Excluded));
        self.rows_of(rows, direction)
    }

    fn may_block(&self) -> bool {
        self.may_block
    }
}

#[cfg(test)]
#[path = "snapshot_test.rs"]
pub(super) mod snapshot_test;
