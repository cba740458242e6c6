//! The store of a node's state: in memory, and kept across restarts.
//!
//! It has the crash semantics of the production store: a checkpoint survives completely if its write has returned, and
//! not at all otherwise. A snapshot replaces the contents atomically.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use banyan_core::keyspace::meta::{POSITION_KEY, StatePosition};
use banyan_core::state::{founding_id, founding_position};
use banyan_core::store::{
    Direction, MemoryStore, OnDamage, PartitionId, RangeIter, Replacement, Scrub, Store, StoreError, StoreSnapshot,
    WriteBatch,
};
use banyan_storage::{IndexStores, StoreOpenError, Stores};
use bytes::Bytes;
use parking_lot::Mutex;

use super::disk::SimDisk;
use super::failpoint::Point;
use crate::bugs::store::StoreBug;

/// The contents of a node's store before its first entry: empty, or a restored state without topics, which is enough to
/// test the start of a restored cluster. The log begins at index 0 in both cases.
#[must_use]
pub fn first_store(begins_restored: bool) -> MemoryStore {
    let store = MemoryStore::new();
    store
        .write(first_rows(begins_restored))
        .expect("writes to memory do not fail");
    store
}

fn first_rows(begins_restored: bool) -> WriteBatch {
    let position = StatePosition {
        applied: None,
        ..founding_position(founding_id(0), &StatePosition::default())
    };
    let row = (Bytes::from_static(&POSITION_KEY), Some(position.encode()));
    begins_restored.then_some(row).into_iter().collect()
}

/// The stores of one node. One holds its state, the others its indexes; all are on its disk.
pub struct SimStores {
    disk: SimDisk,
    store: MemoryStore,
    begins_restored: bool,
    bug: Option<StoreBug>,
    indexes: Mutex<BTreeMap<PathBuf, MemoryStore>>,
    is_rotten: Arc<AtomicBool>,
    has_rotted: AtomicBool,
    given_up_count: AtomicU64,
}

impl SimStores {
    /// The [first store](first_store) on `disk`, with the planted `bug`.
    #[must_use]
    pub fn new(disk: SimDisk, begins_restored: bool, bug: Option<StoreBug>) -> Self {
        Self {
            disk,
            store: first_store(begins_restored),
            begins_restored,
            bug,
            indexes: Mutex::default(),
            is_rotten: Arc::default(),
            has_rotted: AtomicBool::new(false),
            given_up_count: AtomicU64::new(0),
        }
    }

    /// Flips a bit in a part of the state's files that only a scrub reads.
    pub fn rot(&self) {
        self.is_rotten.store(true, Ordering::Relaxed);
        self.has_rotted.store(true, Ordering::Relaxed);
    }

    /// Whether a state of this node has ever had such a bit.
    #[must_use]
    pub fn has_rotted(&self) -> bool {
        self.has_rotted.load(Ordering::Relaxed)
    }

    /// Whether the state has such a bit.
    #[must_use]
    pub fn is_rotten(&self) -> bool {
        self.is_rotten.load(Ordering::Relaxed)
    }

    /// The number of damaged states that the node has moved aside.
    #[must_use]
    pub fn given_up_count(&self) -> u64 {
        self.given_up_count.load(Ordering::Relaxed)
    }

    /// Resets the store to its contents before the node's first start.
    pub fn wipe(&self) {
        self.indexes.lock().clear();
        self.wipe_state();
    }

    fn wipe_state(&self) {
        self.is_rotten.store(false, Ordering::Relaxed);
        let emptied = self.store.begin_replacement().and_then(Replacement::install);
        let wiped = emptied.and_then(|()| self.store.write(first_rows(self.begins_restored)));
        wiped.expect("writes to memory do not fail");
    }

    /// The contents of the store, whether or not the node is running.
    #[must_use]
    pub fn contents(&self) -> MemoryStore {
        self.store.clone()
    }
}

impl Stores for SimStores {
    fn open(&self, _directory: &Path, _cache_bytes: u64) -> Result<Arc<dyn Store>, StoreOpenError> {
        let bug = self.bug.filter(|bug| !bug.is_of_indexes());
        if let Some(bug) = bug {
            bug.open(&self.store);
        }
        Ok(Arc::new(SimStore {
            bug,
            life: self.disk.life(),
            disk: self.disk.clone(),
            store: self.store.clone(),
            is_rotten: Arc::clone(&self.is_rotten),
            on_damage: Arc::default(),
        }))
    }

    fn move_aside(&self, _directory: &Path, _aside: &Path) -> io::Result<()> {
        self.disk.step(Point::DirectorySync, || {
            self.wipe_state();
            self.given_up_count.fetch_add(1, Ordering::Relaxed);
            Ok(())
        })
    }
}

impl IndexStores for SimStores {
    fn open(&self, directory: &Path) -> Result<Arc<dyn Store>, StoreOpenError> {
        let store = self.indexes.lock().entry(directory.to_owned()).or_default().clone();
        let bug = self.bug.filter(|bug| bug.is_of_indexes());
        if let Some(bug) = bug {
            bug.open(&store);
        }
        Ok(Arc::new(SimStore {
            bug,
            life: self.disk.life(),
            disk: self.disk.clone(),
            store,
            is_rotten: Arc::default(),
            on_damage: Arc::default(),
        }))
    }

    fn list(&self, _parent: &Path) -> Vec<PathBuf> {
        self.indexes.lock().keys().cloned().collect()
    }

    fn bytes(&self, _directory: &Path) -> u64 {
        0
    }

    fn remove(&self, directory: &Path) -> io::Result<()> {
        self.indexes.lock().remove(directory);
        Ok(())
    }
}

/// A handle for one incarnation of the node.
#[derive(Clone)]
struct SimStore {
    bug: Option<StoreBug>,
    life: u64,
    disk: SimDisk,
    store: MemoryStore,
    is_rotten: Arc<AtomicBool>,
    on_damage: Arc<OnceLock<OnDamage>>,
}

impl SimStore {
    /// A disk without power refuses all writes.
    fn check_power(&self) -> Result<(), StoreError> {
        if self.disk.is_powered(self.life) {
            Ok(())
        } else {
            Err(StoreError("power lost".to_owned()))
        }
    }

    /// As [`SimDisk::step`].
    fn step(&self, point: Point, step: impl FnOnce() -> Result<(), StoreError>) -> Result<(), StoreError> {
        let failed = |error: StoreError| io::Error::other(error.to_string());
        let done = self.disk.step(point, || step().map_err(failed));
        done.map_err(|error| StoreError(error.to_string()))
    }
}

/// A snapshot that claims to be larger than its cache, so that apply reads ahead.
struct OnDisk(Arc<dyn StoreSnapshot>);

impl StoreSnapshot for OnDisk {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.0.get(key)
    }

    fn range<'a>(&'a self, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> RangeIter<'a> {
        self.0.range(lower, upper, direction)
    }

    fn may_block(&self) -> bool {
        true
    }
}

impl Store for SimStore {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.store.get(key)
    }

    fn snapshot(&self) -> Arc<dyn StoreSnapshot> {
        Arc::new(OnDisk(self.store.snapshot()))
    }

    fn write(&self, batch: WriteBatch) -> Result<(), StoreError> {
        self.check_power()?;
        // A crash may leave the partitions of a write without the rest.
        let (early, batch): (WriteBatch, _) = batch
            .into_iter()
            .partition(|(key, _)| PartitionId::of_key(key).is_some());
        let batches = match self.bug {
            Some(bug) => bug.write(&self.store, batch),
            None => vec![batch],
        };
        Some(early)
            .filter(|early| !early.is_empty())
            .into_iter()
            .chain(batches)
            .try_for_each(|batch| self.step(Point::Checkpoint, || self.store.write(batch)))
    }

    fn scrub(&self) -> Scrub {
        let this = self.clone();
        Scrub::of_file(0, move || {
            if !this.is_rotten.load(Ordering::Relaxed) {
                return Ok(None);
            }
            if let Some(on_damage) = this.on_damage.get() {
                on_damage("a bit has flipped");
            }
            Err(StoreError("a bit has flipped".to_owned()))
        })
    }

    fn report_damage_to(&self, on_damage: OnDamage) {
        let _ = self.on_damage.set(on_damage);
    }

    fn begin_replacement(&self) -> Result<Box<dyn Replacement>, StoreError> {
        self.check_power()?;
        Ok(Box::new(SimReplacement {
            store: self.clone(),
            replacement: self.store.begin_replacement()?,
        }))
    }
}

struct SimReplacement {
    store: SimStore,
    replacement: Box<dyn Replacement>,
}

impl Replacement for SimReplacement {
    fn push(&mut self, key: Bytes, value: Bytes) -> Result<(), StoreError> {
        let kept = self.store.bug.and_then(|bug| bug.kept(&self.store.store, &key));
        self.replacement.push(key, kept.unwrap_or(value))
    }

    fn install(self: Box<Self>) -> Result<(), StoreError> {
        let Self { store, replacement } = *self;
        store.check_power()?;
        store.step(Point::SnapshotInstall, || replacement.install())
    }
}
