//! The ordered map that stores the state.
//!
//! [`Store`] is the storage on disk of a node (fjall in `crates/storage`, [`MemoryStore`] in tests and simulation). It is
//! written only by whole checkpoints; between two checkpoints the changes are in [`Layered`], which reads through to
//! the store.
//!
//! Every error is final: after a failure the store is not used again, and the node stops.

mod counted;
mod head;
mod hot;
mod layer;
mod layer_memory;
mod layered;
mod memory;
mod merge;
mod notes;
mod ordered_row;
mod partition;
mod runs;
mod scrub;
mod sorted;
mod strips;

use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;

pub(crate) use self::head::{SearchKey, TreeKey};
pub use self::hot::{hash_of_key, seed_key_hashes};
pub use self::layer_memory::{LayerMemory, LayerUsage};
pub use self::layered::{FrozenLayer, Layered, LayeredSnapshot};
pub use self::memory::MemoryStore;
pub use self::notes::Notes;
pub use self::ordered_row::RowState;
pub use self::partition::{PARTITION_KIND, PartitionId};
pub use self::scrub::{SCRUB_STEP_BYTES, Scrub};
pub use self::sorted::{SortedBatch, SortedChanges, TakeRow};
pub(crate) use self::sorted::{batch_of, preloaded};
pub use self::strips::Strip;

/// The result of reading a range: keys and values in key order, or the error that ends the iteration.
pub type RangeIter<'a> = Box<dyn Iterator<Item = Result<(Bytes, Bytes), StoreError>> + 'a>;

/// One atomic change of a store: keys with their new value, or `None` to remove them. Each key occurs once.
pub type WriteBatch = Vec<(Bytes, Option<Bytes>)>;

/// The store cannot be read or written. The node must stop, because its stored state is uncertain.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("storage: {0}")]
pub struct StoreError(pub String);

/// Receives the description of stored bytes that are wrong or unreadable.
pub type OnDamage = Box<dyn Fn(&str) + Send + Sync>;

/// The memory of a store, and the disk space of its outdated snapshots.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct StoreMemory {
    /// The blocks that its cache holds now.
    pub cache_bytes: u64,
    /// Memtables, and the filters and indexes that the current tables keep outside the cache.
    pub table_bytes: u64,
    /// The same for the memtables and tables that only readers of outdated snapshots keep alive. Each counts once.
    pub snapshot_bytes: u64,
    /// The files of those tables.
    pub snapshot_disk_bytes: u64,
}

/// The order in which a range is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Smallest key first.
    Ascending,
    /// Largest key first.
    Descending,
}

/// A snapshot of an ordered map; later writes do not affect it.
pub trait StoreSnapshot: Send + Sync {
    /// The value of `key`.
    ///
    /// # Errors
    /// The store cannot be read.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// All pairs with `lower <= key < upper`, in `direction`. If `upper` is `None`, the range extends to the end of the
    /// map.
    fn range<'a>(&'a self, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> RangeIter<'a>;

    /// Whether reads can block, on a disk or to sort many rows. `false` if all data is in memory, at least after the first read.
    fn may_block(&self) -> bool {
        false
    }
}

/// A durable ordered map, written by one thread at a time.
pub trait Store: Send + Sync {
    /// The value of `key` that was written last.
    ///
    /// # Errors
    /// The store cannot be read.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError>;

    /// A snapshot of the current state. Cheap; until it is dropped, the data it shows cannot be reclaimed.
    fn snapshot(&self) -> std::sync::Arc<dyn StoreSnapshot>;

    /// Writes `batch` atomically and durably: after this returns, the whole batch survives a power loss. Only the rows of
    /// [partitions](PartitionId) may become durable earlier than the rest.
    ///
    /// # Errors
    /// Any failure is final for the store.
    fn write(&self, batch: WriteBatch) -> Result<(), StoreError>;

    /// As [`write`](Self::write), for changes that may be too many to be copied.
    ///
    /// # Errors
    /// As `write`.
    fn write_sorted(&self, changes: &dyn SortedChanges) -> Result<(), StoreError> {
        self.write(batch_of(changes)?)
    }

    /// Drops all partitions but those in `kept`. Existing snapshots keep showing them.
    ///
    /// # Errors
    /// As `write`.
    fn retain_partitions(&self, kept: &[PartitionId]) -> Result<(), StoreError> {
        let (snapshot, mut removals) = (self.snapshot(), WriteBatch::new());
        for row in snapshot.range(&[PARTITION_KIND], None, Direction::Ascending) {
            let (key, _) = row?;
            if PartitionId::of_key(&key).is_some_and(|partition| !kept.contains(&partition)) {
                removals.push((key, None));
            }
        }
        if removals.is_empty() {
            Ok(())
        } else {
            self.write(removals)
        }
    }

    /// Starts to build a complete replacement of the contents; the current contents stay in use.
    ///
    /// # Errors
    /// The store cannot be written.
    fn begin_replacement(&self) -> Result<Box<dyn Replacement>, StoreError>;

    /// The number of threads that should call [`compact`](Self::compact); 0 if it needs none.
    fn compactor_count(&self) -> usize {
        0
    }

    /// Does one step of the work that writes leave behind, such as reclaiming the space of removed rows. It may take minutes, and
    /// may run beside writes. Returns whether it has changed the files: then [`refresh`](Self::refresh) is due, and more may be left.
    ///
    /// # Errors
    /// Any failure is final for the store.
    fn compact(&self) -> Result<bool, StoreError> {
        Ok(false)
    }

    /// Announces more removals: for some seconds, [`compact`](Self::compact) does not begin to reclaim the earlier ones.
    fn expect_removals(&self) {}

    /// Lets later snapshots read the files that compactions have written, and deletes those that no snapshot reads. Must not run
    /// beside a write. Returns whether earlier snapshots should be replaced by new ones, which have the same contents.
    fn refresh(&self) -> bool {
        false
    }

    /// The time that writers should take for each checkpoint, so that compaction catches up. Usually zero. Does not block.
    fn write_delay(&self) -> Duration {
        Duration::ZERO
    }

    /// Whether a mass delete should wait for compaction. Does not block.
    fn is_behind(&self) -> bool {
        false
    }

    /// Its use of memory. Does not block.
    fn memory(&self) -> StoreMemory {
        StoreMemory::default()
    }

    /// Files that the current contents need.
    fn files(&self) -> Vec<PathBuf> {
        Vec::new()
    }

    /// Begins a pass over the files of the current contents.
    fn scrub(&self) -> Scrub {
        Scrub::default()
    }

    /// From now on, a read, write, compaction or scrub that meets damage calls `on_damage` before it returns its error.
    fn report_damage_to(&self, _on_damage: OnDamage) {}

    /// The failure of a background thread of the store, if any. Calls that depend on this thread may never return.
    fn failure(&self) -> Option<StoreError> {
        None
    }
}

/// New contents of a [`Store`], loaded in key order and activated in one step. Dropping it without
/// [`Replacement::install`] discards them.
pub trait Replacement: Send {
    /// Adds the next pair. Keys must strictly increase over all calls.
    ///
    /// # Errors
    /// The store cannot be written, or the keys do not increase.
    fn push(&mut self, key: Bytes, value: Bytes) -> Result<(), StoreError>;

    /// Makes the new contents durable, then activates them in one synced step. Existing snapshots keep showing the old
    /// contents.
    ///
    /// # Errors
    /// Any failure is final for the store; the old contents remain.
    fn install(self: Box<Self>) -> Result<(), StoreError>;
}
