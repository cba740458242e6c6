//! Counts the memory of a store, and what its outdated snapshots keep alive.
//!
//! The writer lists the tables and memtables of each new snapshot, because only it may wait for fjall. Snapshots are numbered, and a
//! table or memtable belongs to a range of them. Once replaced, it counts for as long as one of these has a reader.

use std::collections::HashMap;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use banyan_core::store::{StoreMemory, StoreSnapshot};
use lsm_tree::{Memtable, Table};
use parking_lot::Mutex;

use super::snapshot::LsmSnapshot;

/// The description of an open table, with its first and last key.
const OPEN_TABLE_BYTES: u64 = 1024;
/// The links of a row in a memtable, and the headers of its allocations.
const ROW_LINKS_BYTES: u64 = 16;
/// The allocator rounds sizes up, on average by this fraction.
const ROUNDING_SHARE: u64 = 8;

/// The account of one store.
#[derive(Default)]
pub(super) struct Account {
    /// Locked only by the writer, which may have a low priority.
    current: Mutex<CurrentParts>,
    figures: Mutex<Figures>,
}

/// The parts of the latest snapshot.
#[derive(Default)]
struct CurrentParts {
    snapshot_number: u64,
    /// By the address of their path, which stays unique while the path is kept here.
    tables: HashMap<usize, (Arc<PathBuf>, Part)>,
    memtables: Vec<(Weak<Memtable>, Part)>,
}

/// A table or a memtable.
#[derive(Clone, Copy)]
struct Part {
    first_snapshot: u64,
    bytes: u64,
    disk_bytes: u64,
}

#[derive(Default)]
struct Figures {
    current_bytes: u64,
    /// In the order of their numbers.
    outdated: Vec<(u64, Outdated)>,
    /// With the numbers of the snapshots that contain them.
    replaced: Vec<(Range<u64>, Part)>,
    /// The replaced memtables again. fjall keeps them for some time, also without a reader.
    flushed: Vec<(Range<u64>, u64, Weak<Memtable>)>,
}

/// A snapshot that a newer one has replaced.
pub(super) struct Outdated {
    snapshot: Weak<dyn StoreSnapshot>,
    own_references: usize,
}

impl Outdated {
    /// The store itself keeps `own_references` to `snapshot`. Any further one is a reader.
    pub(super) fn new(snapshot: &Arc<impl StoreSnapshot + 'static>, own_references: usize) -> Self {
        Self {
            snapshot: Arc::downgrade(snapshot) as _,
            own_references,
        }
    }

    fn is_read(&self) -> bool {
        self.snapshot.strong_count() > self.own_references
    }
}

impl Account {
    /// Records that `snapshot`, with `other_tables` beside its own, follows the `former` one.
    pub(super) fn renew<'a>(
        &self,
        snapshot: &'a LsmSnapshot,
        other_tables: impl Iterator<Item = &'a Table>,
        former: Option<Outdated>,
    ) {
        let mut current = self.current.lock();
        let number = current.snapshot_number + 1;
        let mut before = std::mem::take(&mut *current);
        current.snapshot_number = number;
        for table in snapshot.tables().iter().chain(other_tables) {
            let address = Arc::as_ptr(&table.path).addr();
            let new = || (Arc::clone(&table.path), Part::of_table(table, number));
            let known = || before.tables.remove(&address).unwrap_or_else(new);
            current.tables.entry(address).or_insert_with(known);
        }
        // fjall does not show its sealed memtables, but each was the active one of an earlier snapshot.
        let mut replaced = Vec::from_iter(before.tables.into_values().map(|(_, part)| part));
        let (active, mut active_since, mut flushed) = (snapshot.memtable(), number, Vec::new());
        for (known, mut part) in before.memtables {
            let memtable = known.upgrade();
            part.bytes = memtable.as_deref().map_or(part.bytes, memtable_bytes);
            match memtable {
                Some(memtable) if Arc::ptr_eq(&memtable, active) => active_since = part.first_snapshot,
                Some(memtable) if snapshot.has_sealed(&memtable) => current.memtables.push((known, part)),
                _ => {
                    replaced.push(part);
                    flushed.push((part.first_snapshot..number, part.bytes, known));
                }
            }
        }
        let part = Part {
            first_snapshot: active_since,
            bytes: memtable_bytes(active),
            disk_bytes: 0,
        };
        current.memtables.push((Arc::downgrade(active), part));
        let table_bytes: u64 = current.tables.values().map(|(_, part)| part.bytes).sum();
        let current_bytes = table_bytes + current.memtable_bytes();

        let mut figures = self.figures.lock();
        figures.current_bytes = current_bytes;
        figures.remove_unread();
        figures.outdated.extend(former.map(|former| (number - 1, former)));
        let with_snapshots = |part: Part| (part.first_snapshot..number, part);
        figures.replaced.extend(replaced.into_iter().map(with_snapshots));
        figures.flushed.extend(flushed);
    }

    /// The memory of the memtables of the latest snapshot.
    pub(super) fn memtable_bytes(&self) -> u64 {
        self.current.lock().memtable_bytes()
    }

    /// All figures but that of the cache. Waits neither for fjall nor for a disk.
    pub(super) fn memory(&self) -> StoreMemory {
        let mut figures = self.figures.lock();
        figures.remove_unread();
        let unread = (figures.flushed.iter()).filter(|(snapshots, ..)| !has_reader(&figures.outdated, snapshots));
        StoreMemory {
            cache_bytes: 0,
            table_bytes: figures.current_bytes + unread.map(|(_, bytes, _)| bytes).sum::<u64>(),
            snapshot_bytes: figures.replaced.iter().map(|(_, part)| part.bytes).sum(),
            snapshot_disk_bytes: figures.replaced.iter().map(|(_, part)| part.disk_bytes).sum(),
        }
    }
}

impl CurrentParts {
    fn memtable_bytes(&self) -> u64 {
        self.memtables.iter().map(|(_, part)| part.bytes).sum()
    }
}

impl Figures {
    fn remove_unread(&mut self) {
        self.outdated.retain(|(_, snapshot)| snapshot.is_read());
        self.replaced
            .retain(|(snapshots, _)| has_reader(&self.outdated, snapshots));
        self.flushed.retain(|(.., memtable)| memtable.strong_count() > 0);
    }
}

/// Whether one of the `snapshots` is among those that are still `read`.
fn has_reader(read: &[(u64, Outdated)], snapshots: &Range<u64>) -> bool {
    let first = read.partition_point(|(number, _)| *number < snapshots.start);
    read.get(first).is_some_and(|(number, _)| *number < snapshots.end)
}

impl Part {
    fn of_table(table: &Table, first_snapshot: u64) -> Self {
        let block_bytes =
            |block: Option<lsm_tree::table::BlockHandle>| block.map_or(0, |block| u64::from(block.size()));
        let blocks = &table.regions;
        // The top level of a filter in pieces is always pinned.
        let pinned_bytes =
            (table.pinned_filter_size() + table.pinned_block_index_size()) as u64 + block_bytes(blocks.filter_tli);
        Self {
            first_snapshot,
            bytes: OPEN_TABLE_BYTES + pinned_bytes,
            // The description follows the rows, their index and their filter.
            disk_bytes: *blocks.metadata.offset() + u64::from(blocks.metadata.size()),
        }
    }
}

fn memtable_bytes(memtable: &Memtable) -> u64 {
    memtable.size() + memtable.size() / ROUNDING_SHARE + memtable.len() as u64 * ROW_LINKS_BYTES
}

#[cfg(test)]
#[path = "account_test.rs"]
mod account_test;
