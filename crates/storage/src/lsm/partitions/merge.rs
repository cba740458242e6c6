//! Merges the tables of a partition, since a read searches all of them.
//!
//! The result of a merge is at least half as large again as each input, so a row is rewritten only a few times, however slowly its partition grows. Under
//! heavy writes, most partitions are dropped without any.

use std::sync::Arc;
use std::time::Duration;

use banyan_core::store::StoreError;
use lsm_tree::Slice;
use lsm_tree::merge::Merger;
use tokio::time::Instant;

use super::Partitions;
use super::folder::PartitionTable;
use crate::lsm::error::read_error;

/// While a partition grows, a merge waits for this many tables.
const TABLES_PER_MERGE: usize = 8;
/// Without a new table for this long, two are enough.
const GROWING_TIME: Duration = Duration::from_secs(120);
/// Limits the time of one merge to some seconds.
const MERGED_BYTES_MAX: u64 = 1024 * 1024 * 1024;

/// Those of the `tables` of one partition that should be merged at `now`.
fn due(tables: &[Arc<PartitionTable>], now: Instant) -> Option<Vec<Arc<PartitionTable>>> {
    let mut due = tables.to_vec();
    due.sort_by_key(|table| table.bytes());
    let mut bytes = total_bytes(&due);
    while let Some(largest) = due.pop_if(|largest| 2 * bytes < 3 * largest.bytes() || bytes > MERGED_BYTES_MAX) {
        bytes -= largest.bytes();
    }
    let is_growing = tables.iter().any(|table| now < table.since + GROWING_TIME);
    (due.len() >= if is_growing { TABLES_PER_MERGE } else { 2 }).then_some(due)
}

fn total_bytes(tables: &[Arc<PartitionTable>]) -> u64 {
    tables.iter().map(|table| table.bytes()).sum()
}

impl Partitions {
    /// Runs the next merge that is due at `now`, and returns whether there was one.
    pub(in crate::lsm) fn merge(&self, now: Instant) -> Result<bool, StoreError> {
        let Some(_merging) = self.merging.try_lock() else {
            return Ok(false);
        };
        let inputs = (self.tables().chunk_by(|one, next| one.partition == next.partition))
            .filter_map(|tables| due(tables, now))
            .find(|inputs| self.has_room(total_bytes(inputs)));
        let Some(inputs) = inputs else {
            return Ok(false);
        };
        let merged = self.write_merged(&inputs).map_err(read_error)?;
        self.change(|all| {
            let count = all.len();
            all.retain(|table| !inputs.iter().any(|input| Arc::ptr_eq(input, table)));
            // The partition may have been dropped meanwhile.
            match all.len() < count {
                true => all.push(Arc::clone(&merged)),
                false => merged.discard(),
            }
        });
        inputs.iter().for_each(|input| input.discard());
        Ok(true)
    }

    /// A merge only makes reads faster, so it must not fill the disk.
    fn has_room(&self, bytes: u64) -> bool {
        rustix::fs::statvfs(self.folder.path())
            .is_ok_and(|disk| disk.f_bavail.saturating_mul(disk.f_frsize) > 4 * bytes)
    }

    fn write_merged(&self, inputs: &[Arc<PartitionTable>]) -> lsm_tree::Result<Arc<PartitionTable>> {
        let scans = inputs.iter().map(|input| input.table.scan());
        let (mut merged, mut previous) = (self.folder.begin_table()?, Slice::empty());
        for row in Merger::new(scans.collect::<Result<_, _>>()?) {
            let row = row?;
            if std::mem::replace(&mut previous, row.key.user_key.clone()) != row.key.user_key {
                merged.write(row)?;
            }
        }
        let since = inputs.iter().map(|input| input.since).max();
        merged.finish(since.unwrap_or_else(Instant::now))
    }
}
