//! Merges the tables of a partition, since a read searches all of them.
//!
//! The result of a merge is at least half as large again as each input, so a row is rewritten only a few times, however slowly its partition grows. Under
//! heavy writes, most partitions are dropped without any.

use std::sync::Arc;
use std::time::Duration;

use banyan_core::store::StoreError;
use lsm_tree::Slice;
use lsm_tree::merge::Merger;
use rustix::fs::statvfs;
use tokio::time::Instant;

use super::Partitions;
use super::folder::PartitionTable;
use crate::lsm::error::{read_error, table_error};

/// While a partition grows, a merge waits for this many tables.
const TABLES_PER_MERGE: usize = 8;
/// It takes no more than this many, since each needs a descriptor.
const TABLES_MAX: usize = 16;
/// Without a new table for this long, two are enough.
const GROWING_TIME: Duration = Duration::from_secs(120);
/// Limits the time of one merge to some seconds.
const MERGED_BYTES_MAX: u64 = 1024 * 1024 * 1024;
/// The buffers of a merge take at most this fraction of the capacity of the block cache, beside it.
const CACHE_DIVISOR: u64 = 4;
/// With less, even the tables of small checkpoints would not be merged.
const BUFFERED_BYTES_MIN: u64 = 1024 * 1024;

/// Those of the `tables` of one partition that should be merged at `now`. Together they have at most `bytes_max`, and need at most
/// `buffered_max` of memory.
fn due(
    tables: &[Arc<PartitionTable>],
    now: Instant,
    bytes_max: u64,
    buffered_max: u64,
) -> Option<Vec<Arc<PartitionTable>>> {
    let mut due = tables.to_vec();
    due.sort_by_key(|table| table.bytes());
    due.truncate(TABLES_MAX);
    let mut room = buffered_max;
    due.retain(|table| {
        let fits = table.buffered_bytes() <= room;
        room -= if fits { table.buffered_bytes() } else { 0 };
        fits
    });
    let mut bytes: u64 = due.iter().map(|table| table.bytes()).sum();
    while let Some(largest) = due.pop_if(|largest| 2 * bytes < 3 * largest.bytes() || bytes > bytes_max) {
        bytes -= largest.bytes();
    }
    // Waiting for more tables is of no use if they would not fit.
    let is_full = due.iter().map(|table| table.buffered_bytes()).sum::<u64>() > buffered_max / 2;
    let is_growing = tables.iter().any(|table| now < table.since + GROWING_TIME);
    (due.len() >= if is_growing && !is_full { TABLES_PER_MERGE } else { 2 }).then_some(due)
}

impl Partitions {
    /// Runs the next merge that is due at `now`, and returns whether there was one.
    pub(in crate::lsm) fn merge(&self, now: Instant) -> Result<bool, StoreError> {
        let free_bytes = statvfs(self.folder.path()).map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        self.merge_within(free_bytes, now)
    }

    /// A merge only makes reads faster, so it takes no more than a quarter of the `free_bytes`.
    pub(super) fn merge_within(&self, free_bytes: u64, now: Instant) -> Result<bool, StoreError> {
        let Some(_merging) = self.merging.try_lock() else {
            return Ok(false);
        };
        let buffered_max = (self.folder.cache_bytes() / CACHE_DIVISOR).max(BUFFERED_BYTES_MIN);
        let inputs = (self.tables().chunk_by(|one, next| one.partition == next.partition))
            .find_map(|tables| due(tables, now, MERGED_BYTES_MAX.min(free_bytes / 4), buffered_max));
        let Some(inputs) = inputs else {
            return Ok(false);
        };
        let merged = self.write_merged(&inputs)?;
        self.change(|all| {
            let count = all.len();
            all.retain(|table| !inputs.iter().any(|input| Arc::ptr_eq(input, table)));
            // The partition may have been dropped meanwhile.
            match all.len() < count {
                true => all.push(Arc::clone(&merged)),
                false => merged.discard(),
            }
        })?;
        inputs.iter().for_each(|input| input.discard());
        Ok(true)
    }

    fn write_merged(&self, inputs: &[Arc<PartitionTable>]) -> Result<Arc<PartitionTable>, StoreError> {
        let scans = inputs.iter().map(|input| input.table.scan().map_err(read_error));
        let (mut merged, mut previous) = (self.folder.begin_table().map_err(table_error)?, Slice::empty());
        for row in Merger::new(scans.collect::<Result<_, _>>()?) {
            let mut row = row.map_err(read_error)?;
            if std::mem::replace(&mut previous, row.key.user_key.clone()) != row.key.user_key {
                // The writer keeps some keys until its end, and each would keep the whole block from which it was read.
                row.key.user_key = Slice::from(&*row.key.user_key);
                merged.write(row).map_err(table_error)?;
            }
        }
        let since = inputs.iter().map(|input| input.since).max();
        let merged = merged.finish(since.unwrap_or_else(Instant::now)).map_err(table_error)?;
        self.folder.sync().map_err(|error| table_error(error.into()))?;
        Ok(merged)
    }
}
