//! The compactions that fjall does not start by itself.
//!
//! fjall does one step of compaction for each new table. A large store needs several, so its upper level would grow with every burst of
//! writes, and with it the time of each later step. It also takes no account of [removed rows](super::garbage).
//!
//! So the node's own threads continue until no step is due. If they fall behind, writers are slowed down in stages: beyond
//! `UNCOMPACTED_TABLES_MANY`, the leader pauses after each entry, longer with each further table. At the limit of `ingest`, a checkpoint
//! waits, and then the brake of apply in `banyan_consensus` takes over.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use banyan_core::store::{SortedChanges, StoreError, StoreSnapshot, TakeRow};
use fjall::Keyspace;
use lsm_tree::{AbstractTree, SeqNo, Table};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::TABLES_PER_COMPACTION;
use super::error::store_error;
use super::garbage::{Garbage, RemovalSampler, Removed};
use super::layout::Layout;
use super::snapshot::uncompressed_bytes;

/// Writers are slowed down above this many uncompacted tables.
const UNCOMPACTED_TABLES_MANY: usize = 18;
/// Their delay for each checkpoint is this, times the square of the surplus: half a minute at ten.
const DELAY_STEP: Duration = Duration::from_millis(300);
/// With this much garbage, a mass delete waits for a running compaction: further removals would slow down reads until the end of the next.
const HIDDEN_BYTES_MANY: u64 = 64 * 1024 * 1024;

/// The threads for a machine, beside the one of fjall: one for every four processors. More would find no tables that are free.
pub(super) fn thread_count() -> usize {
    (banyan_runtime::processors::count() / 4).clamp(1, 3)
}

/// Compacts one lsm. Any number of threads may do so at once.
pub(super) struct Compaction {
    lsm: Keyspace,
    garbage: Mutex<Garbage>,
    /// Held during a compaction of all tables.
    whole: Mutex<()>,
    /// This and the next are copies, since their sources may wait for a lock of fjall.
    uncompacted_tables: AtomicUsize,
    hidden_bytes: AtomicU64,
}

impl Compaction {
    /// Takes each stored removal to hide a row of the average size.
    pub(super) fn new(lsm: Keyspace) -> Self {
        let unflushed = lsm
            .tree
            .active_memtable()
            .iter()
            .filter(lsm_tree::InternalValue::is_tombstone)
            .count();
        let count = removal_count(&lsm) + unflushed as u64;
        let row_bytes = store_bytes(&lsm) / (lsm.approximate_len() as u64).saturating_sub(count).max(1);
        let removed = Removed {
            count,
            bytes: count.saturating_mul(row_bytes).min(store_bytes(&lsm)),
        };
        Self {
            garbage: Mutex::new(Garbage::new(removed, Instant::now())),
            whole: Mutex::default(),
            uncompacted_tables: AtomicUsize::default(),
            hidden_bytes: AtomicU64::default(),
            lsm,
        }
    }

    /// Calls `write` for `changes`, and records what they remove of `before`, the contents until now.
    pub(super) fn observe(
        &self,
        changes: &dyn SortedChanges,
        before: &dyn StoreSnapshot,
        write: impl FnOnce(&dyn SortedChanges) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let sampled = Sampled {
            changes,
            before,
            sampler: Mutex::default(),
        };
        write(&sampled)?;
        let removed = sampled.sampler.into_inner().removed;
        self.garbage.lock().add(removed, changes.bytes() as u64, Instant::now());
        self.copy_counts();
        Ok(())
    }

    /// See [`Store::expect_removals`](banyan_core::store::Store::expect_removals).
    pub(super) fn expect_removals(&self) {
        self.garbage.lock().expect_more(Instant::now());
    }

    /// Whether a compaction of all tables is running. fjall's thread may be waiting for it, and then flushes no memtable.
    pub(super) fn is_exclusive(&self) -> bool {
        self.whole.is_locked()
    }

    /// See [`Store::write_delay`](banyan_core::store::Store::write_delay).
    pub(super) fn write_delay(&self) -> Duration {
        let surplus = self
            .uncompacted_tables
            .load(Ordering::Relaxed)
            .saturating_sub(UNCOMPACTED_TABLES_MANY);
        DELAY_STEP * (surplus as u32).saturating_pow(2)
    }

    /// See [`Store::is_behind`](banyan_core::store::Store::is_behind).
    pub(super) fn is_behind(&self) -> bool {
        let tables = self.uncompacted_tables.load(Ordering::Relaxed);
        let is_compacting = tables >= TABLES_PER_COMPACTION.into() || self.is_exclusive();
        !self.write_delay().is_zero() || is_compacting && self.hidden_bytes.load(Ordering::Relaxed) >= HIDDEN_BYTES_MANY
    }

    /// Runs the next compaction that is due at `now`, and returns whether the tables have changed. No snapshot may be created for a
    /// lower number than `seqno` from now on; existing ones keep their own tables.
    pub(super) fn step(&self, seqno: SeqNo, now: Instant) -> Result<bool, StoreError> {
        let tree = &self.lsm.tree;
        let version = tree.current_version().id();
        self.copy_counts();
        let compacted = match self.take_garbage(now) {
            true => self.compact_whole(seqno),
            false => tree
                .compact(self.lsm.config.compaction_strategy.clone(), seqno)
                .map_err(Into::into),
        };
        compacted.map_err(store_error)?;
        self.copy_counts();
        Ok(tree.current_version().id() != version)
    }

    fn copy_counts(&self) {
        self.uncompacted_tables
            .store(self.lsm.l0_table_count(), Ordering::Relaxed);
        self.hidden_bytes
            .store(self.garbage.lock().hidden_bytes(), Ordering::Relaxed);
    }

    /// Whether the caller must compact all tables.
    fn take_garbage(&self, now: Instant) -> bool {
        let mut garbage = self.garbage.lock();
        // In this order, because rows move from the active memtable through the sealed ones to the tables.
        let unflushed = self.lsm.tree.active_memtable().len() as u64;
        if self.lsm.sealed_memtable_count() == 0 {
            garbage.limit_to(unflushed + removal_count(&self.lsm));
        }
        let is_due = garbage
            .due_share(store_bytes(&self.lsm), now)
            .is_some_and(|share| self.has_room(share));
        if is_due {
            garbage.clear(now);
        }
        is_due
    }

    /// Whether the disk has room for a copy of the tables without their `garbage_share`, with a wide margin: that is an estimate.
    fn has_room(&self, garbage_share: f64) -> bool {
        let needed = self.lsm.disk_space() as f64 * (2.0 - garbage_share);
        rustix::fs::statvfs(self.lsm.path()).is_ok_and(|disk| disk.f_bavail as f64 * disk.f_frsize as f64 > needed)
    }

    fn compact_whole(&self, seqno: SeqNo) -> fjall::Result<()> {
        let _whole = self.whole.lock();
        let (begun, bytes_before) = (Instant::now(), self.lsm.disk_space());
        // Through fjall, whose lock keeps a batch from being split between two memtables.
        self.lsm.rotate_memtable_and_wait()?;
        let layout = Layout::of_state(self.lsm.tree.tree_config().cache.capacity());
        self.lsm.tree.major_compact(layout.table_bytes, seqno)?;
        let (bytes, seconds) = (self.lsm.disk_space(), begun.elapsed().as_secs());
        tracing::info!(
            bytes_before,
            bytes,
            seconds,
            "state store compacted to remove deleted rows"
        );
        Ok(())
    }
}

/// The number of removals in the tables of `lsm`.
pub(super) fn removal_count(lsm: &Keyspace) -> u64 {
    lsm.tree
        .current_version()
        .iter_tables()
        .map(Table::tombstone_count)
        .sum()
}

fn store_bytes(lsm: &Keyspace) -> u64 {
    uncompressed_bytes(lsm) + lsm.tree.active_memtable().size()
}

/// Changes whose removals are sampled while they are written.
struct Sampled<'a> {
    changes: &'a dyn SortedChanges,
    before: &'a dyn StoreSnapshot,
    sampler: Mutex<RemovalSampler>,
}

impl SortedChanges for Sampled<'_> {
    fn bytes(&self) -> usize {
        self.changes.bytes()
    }

    fn for_each(&self, take: &mut TakeRow<'_>) -> Result<(), StoreError> {
        let mut sampler = self.sampler.lock();
        self.changes.for_each(&mut |key, value| {
            if value.is_none() {
                sampler.add(key, || self.before.get(key).map(|old| old.map_or(0, |old| old.len())))?;
            }
            take(key, value)
        })
    }
}
