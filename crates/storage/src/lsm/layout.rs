//! Fits new tables to the memory of the node, for which the size of the block cache stands.
//!
//! By default, a table has one index and one filter, each of up to some megabytes. These are pinned, or too large for a small cache, and
//! then read again by each lookup. Their writer also keeps 8 bytes for each key, and for values of 4 KiB or more all blocks that it has
//! read, uncompressed. Split into blocks of 4 KiB, they pass through the cache like rows, at the price of one more step in a lookup.
//!
//! fjall stores these options with each lsm, and has no call to change them. So they are changed in its catalog before it opens that.
//! Existing tables keep their form until they are compacted.

use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use fjall::compaction::Leveled;
use fjall::config::{CompressionPolicy, PartitioningPolicy};
use fjall::{CompressionType, KeyspaceCreateOptions};
use lsm_tree::{AbstractTree, Guard, SeqNo, SequenceNumberCounter};

use super::creation::{KEYSPACES, LOCK};
use super::lists::{CATALOG, POINTER};
use super::{STORE_LSM, TABLES_PER_COMPACTION};

const MIB: u64 = 1024 * 1024;
/// The size of compacted tables with less cache than [`AMPLE_CACHE_BYTES`], and otherwise. Their writer buffers index and filter.
const TABLE_BYTES: (u64, u64) = (16 * MIB, 64 * MIB);
/// From this size of the cache on, the filters of the state are whole. A new topic is looked up in all of them.
pub(super) const AMPLE_CACHE_BYTES: u64 = 64 * MIB;
/// From this size on, its indexes are whole too.
const LARGE_CACHE_BYTES: u64 = 256 * MIB;
/// For each level, whether index or filter are split: fjall's default, and always.
const SPLIT_IF_DEEP: &[bool] = &[false, false, false, true];
const SPLIT: &[bool] = &[true];

/// The form of new tables.
#[derive(Debug, Clone, Copy)]
pub(super) struct Layout {
    pub(super) table_bytes: u64,
    index_splits: &'static [bool],
    filter_splits: &'static [bool],
}

impl Layout {
    pub(super) fn of_state(cache_bytes: u64) -> Self {
        let splits_below = |bytes| if cache_bytes < bytes { SPLIT } else { SPLIT_IF_DEEP };
        Self {
            index_splits: splits_below(LARGE_CACHE_BYTES),
            filter_splits: splits_below(AMPLE_CACHE_BYTES),
            ..Self::of_index(cache_bytes)
        }
    }

    /// Any number of indexes share one cache, so its size does not show how much room each has.
    pub(super) const fn of_index(cache_bytes: u64) -> Self {
        Self {
            table_bytes: if cache_bytes < AMPLE_CACHE_BYTES {
                TABLE_BYTES.0
            } else {
                TABLE_BYTES.1
            },
            index_splits: SPLIT,
            filter_splits: SPLIT,
        }
    }

    /// The options of a new lsm.
    pub(super) fn options(self) -> KeyspaceCreateOptions {
        let leveled = Leveled::default()
            .with_l0_threshold(TABLES_PER_COMPACTION)
            .with_table_target_size(self.table_bytes);
        KeyspaceCreateOptions::default()
            .compaction_strategy(Arc::new(leveled))
            .index_block_partitioning_policy(PartitioningPolicy::new(self.index_splits))
            .filter_block_partitioning_policy(PartitioningPolicy::new(self.filter_splits))
    }

    /// The same for new contents of the state.
    pub(super) fn state_options(self) -> KeyspaceCreateOptions {
        // By default, new tables and the first level are not compressed. Under heavy writes they are several times the size of the state.
        let compressed = CompressionPolicy::all(CompressionType::Lz4);
        self.options().data_block_compression_policy(compressed)
    }

    /// Gives this layout to the existing lsms of the database in `directory`, unless that is open or its disk is full.
    pub(super) fn apply_to(self, directory: &Path) -> lsm_tree::Result<()> {
        let catalog = directory.join(KEYSPACES).join(CATALOG);
        let lock = File::open(directory.join(LOCK));
        if !catalog.join(POINTER).exists() || !lock.as_ref().is_ok_and(|lock| lock.try_lock().is_ok()) {
            return Ok(());
        }
        match self.write_to_catalog(&catalog) {
            Err(lsm_tree::Error::Io(error))
                if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) =>
            {
                tracing::warn!(%error, "cannot adapt new tables to the memory; the next start tries again");
                Ok(())
            }
            result => result,
        }
    }

    /// The catalog has the name of each lsm under `n` and its number, and each option under `c`, the number and the name of the option.
    fn write_to_catalog(self, folder: &Path) -> lsm_tree::Result<()> {
        let seqno = SequenceNumberCounter::default();
        let catalog = lsm_tree::Config::new(folder, seqno.clone(), SequenceNumberCounter::default()).open()?;
        seqno.set(catalog.get_highest_seqno().map_or(0, |highest| highest + 1));
        let mut changes = Vec::new();
        for row in catalog.prefix(b"n", SeqNo::MAX, None) {
            let (number, name) = row.into_inner()?;
            for (option, value) in self
                .stored_options()
                .into_iter()
                .filter(|_| *name != *STORE_LSM.as_bytes())
            {
                let key = [b"c", &number[1..], option.as_bytes()].concat();
                if catalog.get(&key, SeqNo::MAX)?.is_some_and(|stored| *stored != *value) {
                    changes.push((key, value));
                }
            }
        }
        if changes.is_empty() {
            return Ok(());
        }
        let mut table = catalog.ingestion()?;
        changes
            .into_iter()
            .try_for_each(|(key, value)| table.write(key, value))?;
        table.finish()?;
        // As fjall does after its own changes.
        catalog.compact(Arc::new(Leveled::default().with_l0_threshold(2)), 0)
    }

    /// In the order of their names.
    fn stored_options(self) -> [(&'static str, Vec<u8>); 3] {
        let counted = |splits: &[bool]| {
            [splits.len() as u8]
                .into_iter()
                .chain(splits.iter().copied().map(u8::from))
                .collect()
        };
        [
            ("filter_block_partitioning_policy", counted(self.filter_splits)),
            ("index_block_partitioning_policy", counted(self.index_splits)),
            ("leveled_target_size", self.table_bytes.to_le_bytes().to_vec()),
        ]
    }
}

#[cfg(test)]
#[path = "layout_test.rs"]
mod layout_test;
