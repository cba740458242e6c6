//! Layers of changes in memory above a store.
//!
//! ```text
//!   put_hot ──────► hot rows          a hash table
//!   put, delete ──► ordered rows      a persistent map
//!                   sealed layers     earlier hot and ordered rows since the last freeze; usually none
//!                   frozen layers     being written to the store as one checkpoint
//!                   base              the store
//!   get, range ──►  the uppermost layer that contains the key decides
//! ```
//!
//! Repeated changes of one key replace each other in a layer, and a checkpoint writes only the last. It
//! runs concurrently with the writer:
//!
//! 1. [`Layered::freeze`]: all changes so far are frozen; later ones go to new, empty layers.
//! 2. The caller writes [`FrozenLayer::changes`] to the store, on any thread.
//! 3. [`Layered::thaw`]: the store now contains the frozen changes, so their layers are dropped.
//!
//! Between 2 and 3 both contain the same values, so a snapshot is correct no matter which of them it reads.
//!
//! A snapshot copies the root of the ordered rows, and a later change copies only the nodes on one path. All keys share one map; the kind in
//! their first byte separates them.
//!
//! Rows that are written individually far more often than they are read in order go to a hash table ([`Layered::put_hot`]), so the writer
//! does not pay for their order. A snapshot moves a few of them to the ordered rows. Many are *sealed* as they are instead, and the first
//! reader that needs their order sorts them on its own thread. Each such row has a note with the data that the writer needs, so it does
//! not have to fetch the value ([`Layered::cache_notes`]).
//!
//! Rows that are known to be new ([`Layered::put_new`]) and are deleted before their layer is sealed never reach the store.

use std::hint::black_box;
use std::sync::Arc;

use bytes::Bytes;

use super::counted::ReadCount;
use super::hot::{HotRows, SealedRows, hash_of_key};
use super::layer::{Layer, LayerEntry, OrderedRows};
use super::layer_key::LayerKey;
use super::merge::{LayerRows, Merge};
use super::notes::Notes;
use super::{Direction, RangeIter, Store, StoreError, StoreSnapshot, WriteBatch, preloaded};

/// Memory of a layer entry in addition to its key and value, bytes: two handles, its share of a node that is three
/// quarters full on average, and the allocator's overhead for two allocations.
const ENTRY_OVERHEAD_BYTES: usize = 160;

/// Every read passes all layers, so from this many sealed ones on a checkpoint is due.
const SEALED_LAYERS_MANY: usize = 16;

/// Numbers of hot rows.
#[derive(Debug, Clone, Copy)]
struct HotLimits {
    /// The most that a snapshot moves to the ordered rows, or whose notes it moves to the cache. Limits the time that creating a snapshot can take to some milliseconds.
    folded: usize,
    /// The most in one table. Limits the time that sorting it can take to some tens of milliseconds.
    rows: usize,
}

const HOT_LIMITS: HotLimits = HotLimits {
    folded: 16 * 1024,
    rows: 200_000,
};

/// An ordered map whose changes stay in memory until they are written to the [`Store`] below as one checkpoint.
///
/// One thread changes it; any number of threads read snapshots. Until it is dropped, only the changes of a
/// [`FrozenLayer`] may be written to the store.
pub struct Layered<N = ()> {
    hot: HotRows,
    limits: HotLimits,
    /// Notes of the first hot rows, by index: a write that finds its note here need not look into the cache.
    hot_notes: Vec<Option<N>>,
    /// How many of those are `Some`.
    hot_note_count: usize,
    /// Notes of all other rows.
    notes: Notes<N>,
    ordered: OrderedRows,
    /// The sealed and the frozen layers, the uppermost first.
    below: Arc<[Layer]>,
    /// How many of those are frozen; `None` without a checkpoint in progress.
    frozen_count: Option<usize>,
    /// Memory of all changes that are not frozen.
    active_bytes: usize,
    base: Arc<dyn Store>,
    /// A snapshot of the base, created when it was opened or last thawed: creating one can cost more than the rest of a
    /// snapshot.
    base_snapshot: Arc<dyn StoreSnapshot>,
    read_count: ReadCount,
    /// A copy of the last new key, which is cheaper than a clone.
    new_key: Vec<u8>,
}

impl<N> Layered<N> {
    /// Creates a map without changes above `base`.
    pub fn new(base: Arc<dyn Store>) -> Self {
        let base_snapshot = base.snapshot();
        Self {
            hot: HotRows::default(),
            limits: HOT_LIMITS,
            hot_notes: Vec::new(),
            hot_note_count: 0,
            notes: Notes::new(0),
            ordered: OrderedRows::new(),
            below: Arc::default(),
            frozen_count: None,
            active_bytes: 0,
            base,
            base_snapshot,
            read_count: ReadCount::default(),
            new_key: Vec::new(),
        }
    }

    /// From now on, keeps the notes of rows in about `bytes_max` of memory.
    pub fn cache_notes(&mut self, bytes_max: usize) {
        self.notes = Notes::new(bytes_max);
    }

    /// The limit from [`cache_notes`](Self::cache_notes).
    pub fn notes_bytes_max(&self) -> usize {
        self.notes.bytes_max()
    }

    /// The number of rows that have a note.
    pub fn note_count(&self) -> usize {
        self.hot_note_count + self.notes.count()
    }

    /// The number of notes that the cache can hold if their keys have `key_bytes`.
    pub fn note_capacity(&self, key_bytes: usize) -> usize {
        self.notes.capacity(key_bytes)
    }

    /// The current value of `key`.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.read_count.add(1);
        let changed = self.change(key, hash_of_key(key));
        changed.map_or_else(|| self.base.get(key), |value| Ok(value.cloned()))
    }

    /// As [`Layer::get`], for all layers.
    fn change(&self, key: &[u8], hash: u64) -> Option<Option<&Bytes>> {
        (self.hot.get(key, hash).map(|row| row.value.as_ref()))
            .or_else(|| self.ordered.get(&LayerKey::new(key)).map(LayerEntry::value))
            .or_else(|| self.below.iter().find_map(|layer| layer.get(key, hash)))
    }

    /// Caches `note` for the value that `key` has in the [`base_snapshot`](Self::base_snapshot), unless the row has changed since.
    pub fn note_base_row(&mut self, key: &[u8], hash: u64, note: N) {
        if self.change(key, hash).is_none() {
            self.notes.set(key, hash, Some(note));
        }
    }

    /// The note of the value of `key`, from [`put_hot`](Self::put_hot) or [`note_base_row`](Self::note_base_row), if it was kept.
    pub fn note(&self, key: &[u8], hash: u64) -> Option<&N> {
        match self.hot.find(key, hash).and_then(|at| self.hot_notes.get(at)) {
            Some(note) => note.as_ref(),
            None => self.notes.get(key, hash),
        }
    }

    /// Whether the row with `key` is hot or has a note. Otherwise a [`settled_snapshot`](Self::settled_snapshot) shows its current value.
    pub fn is_hot_or_noted(&self, key: &[u8], hash: u64) -> bool {
        self.hot.find(key, hash).is_some() || self.notes.get(key, hash).is_some()
    }

    /// `at` is the index of the row if it is hot.
    fn set_note(&mut self, at: Option<usize>, key: &[u8], hash: u64, note: Option<N>) {
        match at.and_then(|at| self.hot_notes.get_mut(at)) {
            Some(former) => {
                self.hot_note_count += usize::from(note.is_some());
                self.hot_note_count -= usize::from(std::mem::replace(former, note).is_some());
            }
            None => self.notes.set(key, hash, note),
        }
    }

    fn cache_hot_notes(&mut self) {
        self.hot_note_count = 0;
        for (row, note) in self.hot.rows().iter().zip(self.hot_notes.drain(..)) {
            self.notes.set(&row.key, row.hash, note);
        }
    }

    /// Loads the notes and hot rows with these [hashes](hash_of_key) into the processor's cache. A write waits for memory three times in a
    /// row: for table, row and value. Here the loads of many rows overlap.
    pub fn preload(&self, mut hashes: Vec<u64>) {
        let mut indexes = Vec::<usize>::with_capacity(hashes.len());
        hashes.retain(|hash| {
            let at = self.hot.guess(*hash);
            indexes.extend(at);
            at.is_none_or(|at| at >= self.hot_notes.len())
        });
        for at in indexes {
            let row = &self.hot.rows()[at];
            let value = row.value.as_ref().and_then(|value| value.first());
            let note = self.hot_notes.get(at).map(Option::is_some);
            black_box((row.key.first().copied(), value.copied(), note));
        }
        self.notes.preload(&hashes);
    }

    /// Sets `key` to `value`. Stores both without copying: slices of a larger buffer keep that buffer in memory.
    pub fn put(&mut self, key: Bytes, value: Bytes) {
        if !self.is_hot(&key)
            && let Some(LayerEntry::New(old) | LayerEntry::Value(old)) = self.ordered.get_mut(&LayerKey::new(&key[..]))
        {
            self.active_bytes = self.active_bytes + value.len() - old.len();
            *old = value;
            return self.notes.set(&key, hash_of_key(&key), None);
        }
        self.set(key, LayerEntry::Value(value));
    }

    /// Sets `key`, which must not have a value, to `value`. If it is deleted before its layer is sealed, neither the value
    /// nor the deletion is written to the store.
    pub fn put_new(&mut self, key: Bytes, value: Bytes) {
        debug_assert_eq!(self.get(&key), Ok(None), "a new key must not have a value");
        if self.is_hot(&key) {
            return self.set(key, LayerEntry::Value(value));
        }
        // A key without a value has no note.
        self.active_bytes += entry_bytes(key.len(), Some(&value));
        key[..].clone_into(&mut self.new_key);
        // If this layer contains the key as removed, the layers below may still have a value. That is too rare to search for it first.
        if self
            .ordered
            .insert(LayerKey::new(key), LayerEntry::New(value))
            .is_some()
            && let Some(entry) = self.ordered.get_mut(&LayerKey::new(&self.new_key[..]))
            && let LayerEntry::New(value) = entry
        {
            self.active_bytes -= entry_bytes(self.new_key.len(), None);
            *entry = LayerEntry::Value(std::mem::take(value));
        }
    }

    /// As [`put`](Self::put), for rows that are written repeatedly and rarely read in order. `hash` is [`hash_of_key`]
    /// of `key`. Returns the stored key; callers that also store the key should share this one.
    pub fn put_hot(&mut self, key: Bytes, hash: u64, value: Bytes, note: N) -> Bytes {
        debug_assert_eq!(hash, hash_of_key(&key));
        self.active_bytes += entry_bytes(key.len(), Some(&value));
        if let Some(at) = self.hot.find(&key, hash) {
            self.active_bytes -= entry_bytes(key.len(), self.hot.replace(at, Some(value)).as_ref());
            self.set_note(Some(at), &key, hash, Some(note));
            return self.hot.rows()[at].key.clone();
        }
        if self.hot.rows().len() == self.limits.rows {
            self.seal();
        }
        let at = self.hot.rows().len();
        if at < self.limits.folded {
            self.notes.set(&key, hash, None);
            self.hot_notes.push(None);
        }
        self.set_note(Some(at), &key, hash, Some(note));
        self.hot.add(key.clone(), hash, value);
        key
    }

    /// Removes `key`, whether it exists or not.
    pub fn delete(&mut self, key: Bytes) {
        if !self.is_hot(&key)
            && let Some(entry) = self.ordered.remove(&LayerKey::new(&key[..]))
        {
            self.active_bytes -= entry_bytes(key.len(), entry.value());
            if let LayerEntry::New(_) = entry {
                return;
            }
        }
        self.set(key, LayerEntry::Removed);
    }

    /// As [`delete`](Self::delete), for a row that is neither hot nor noted. Searches once instead of twice, unless the row is new.
    pub fn delete_old(&mut self, key: &[u8]) {
        debug_assert!(!self.is_hot_or_noted(key, hash_of_key(key)));
        let copy = LayerKey::new(Bytes::copy_from_slice(key));
        let former = self.ordered.insert(copy, LayerEntry::Removed);
        self.active_bytes -= former.as_ref().map_or(0, |entry| entry_bytes(key.len(), entry.value()));
        if let Some(LayerEntry::New(_)) = former {
            self.ordered.remove(&LayerKey::new(key));
        } else {
            self.active_bytes += entry_bytes(key.len(), None);
        }
    }

    fn set(&mut self, key: Bytes, entry: LayerEntry) {
        let (hash, key_bytes) = (hash_of_key(&key), key.len());
        let at = self.hot.find(&key, hash);
        self.set_note(at, &key, hash, None);
        self.active_bytes += entry_bytes(key_bytes, entry.value());
        let replaced = match at {
            // A hot row is never new: this layer already contains its key.
            Some(at) => Some(self.hot.replace(at, entry.into_value())),
            None => self
                .ordered
                .insert(LayerKey::new(key), entry)
                .map(LayerEntry::into_value),
        };
        if let Some(replaced) = &replaced {
            self.active_bytes -= entry_bytes(key_bytes, replaced.as_ref());
        }
    }

    fn is_hot(&self, key: &Bytes) -> bool {
        !self.hot.rows().is_empty() && self.hot.find(key, hash_of_key(key)).is_some()
    }

    /// Moves the hot rows to the ordered rows.
    fn fold(&mut self) {
        self.cache_hot_notes();
        for row in self.hot.drain() {
            let key_bytes = row.key.len();
            let entry = row.value.map_or(LayerEntry::Removed, LayerEntry::Value);
            if let Some(replaced) = self.ordered.insert(LayerKey::new(row.key), entry) {
                self.active_bytes -= entry_bytes(key_bytes, replaced.value());
            }
        }
    }

    /// Turns the hot and the ordered rows into layers that no longer change.
    fn seal(&mut self) {
        self.cache_hot_notes();
        let next = HotRows::with_capacity(self.hot.rows().len());
        let (hot, ordered) = (
            std::mem::replace(&mut self.hot, next),
            std::mem::take(&mut self.ordered),
        );
        let hot = (!hot.rows().is_empty()).then(|| Layer::Hashed(Arc::new(SealedRows::new(hot))));
        let ordered = (!ordered.is_empty()).then_some(Layer::Ordered(ordered));
        let layers = hot.into_iter().chain(ordered).chain(self.below.iter().cloned());
        self.below = layers.collect();
    }

    /// A snapshot of the current state; later changes do not affect it. Takes time for the hot rows since the last snapshot,
    /// but only for a limited number of them.
    pub fn snapshot(&mut self) -> LayeredSnapshot {
        match self.hot.rows().len() <= self.limits.folded {
            true => self.fold(),
            false => self.seal(),
        }
        self.settled_snapshot()
    }

    /// As [`snapshot`](Self::snapshot), for the writer's own ranges: it sorts what is sealed itself, because a reader that has begun to do so
    /// may have a low priority.
    pub fn sorted_snapshot(&mut self) -> LayeredSnapshot {
        let snapshot = self.snapshot();
        sort_aside(&snapshot.below);
        snapshot
    }

    /// As [`snapshot`](Self::snapshot), except that rows written by [`put_hot`](Self::put_hot) may be outdated or missing.
    /// O(1).
    pub fn settled_snapshot(&self) -> LayeredSnapshot {
        LayeredSnapshot {
            ordered: Layer::Ordered(self.ordered.clone()),
            below: Arc::clone(&self.below),
            base: Arc::clone(&self.base_snapshot),
            read_count: self.read_count.clone(),
        }
    }

    /// Approximate memory of the changes since the last freeze, bytes: keys, values, and a fixed amount per entry.
    pub fn active_bytes(&self) -> usize {
        self.active_bytes
    }

    /// Whether so many layers are sealed that a checkpoint should be written.
    pub fn has_many_layers(&self) -> bool {
        self.below.len() - self.frozen_count.unwrap_or(0) >= SEALED_LAYERS_MANY
    }

    /// Freezes all changes since the last freeze. Sorts nothing, but moves the notes of the first hot rows to the cache.
    ///
    /// # Panics
    /// If a layer is already frozen.
    pub fn freeze(&mut self) -> FrozenLayer {
        assert!(
            !self.is_frozen(),
            "a layer is already frozen: thaw its checkpoint first"
        );
        self.seal();
        self.frozen_count = Some(self.below.len());
        FrozenLayer {
            layers: Arc::clone(&self.below),
            bytes: std::mem::take(&mut self.active_bytes),
        }
    }

    /// Whether a layer is frozen.
    pub fn is_frozen(&self) -> bool {
        self.frozen_count.is_some()
    }

    /// Drops the frozen layer. Call it after its changes are durably written to the store.
    ///
    /// Dropping the last [`FrozenLayer`] or snapshot of the layer frees its memory, which takes time: keep the one from
    /// [`Layered::freeze`] until after this call, and drop it on a thread that may block.
    ///
    /// # Panics
    /// If no layer is frozen.
    pub fn thaw(&mut self) {
        let frozen_count = self.frozen_count.take().expect("a layer is frozen");
        self.below = self.below[..self.below.len() - frozen_count].into();
        self.base_snapshot = self.base.snapshot();
    }

    /// The snapshot of the store below the layers that snapshots of this map use.
    pub fn base_snapshot(&self) -> &Arc<dyn StoreSnapshot> {
        &self.base_snapshot
    }

    /// The store below the layers.
    pub fn base(&self) -> &Arc<dyn Store> {
        &self.base
    }
}

fn sort_aside(layers: &[Layer]) {
    layers.iter().filter_map(Layer::hashed).for_each(SealedRows::sort_aside);
}

fn entry_bytes(key_bytes: usize, value: Option<&Bytes>) -> usize {
    key_bytes + value.map_or(0, Bytes::len) + ENTRY_OVERHEAD_BYTES
}

/// The changes of one checkpoint. Cheap to clone.
#[derive(Debug, Clone)]
pub struct FrozenLayer {
    layers: Arc<[Layer]>,
    bytes: usize,
}

impl FrozenLayer {
    /// The changes as one batch, in key order.
    pub fn to_batch(&self) -> WriteBatch {
        self.changes()
            .map(|(key, value)| (key.clone(), value.cloned()))
            .collect()
    }

    /// The changed keys in order, with their current values; `None` if they were removed.
    pub fn changes(&self) -> impl Iterator<Item = (&Bytes, Option<&Bytes>)> {
        sort_aside(&self.layers);
        let ranges = self.layers.iter().map(|layer| layer.range(&[], None));
        let rows = LayerRows::new(ranges, Direction::Ascending);
        preloaded(rows, |(key, value)| [Some(*key), *value])
    }

    /// Memory of the changes, bytes; see [`Layered::active_bytes`].
    pub fn bytes(&self) -> usize {
        self.bytes
    }
}

/// A snapshot of a [`Layered`]. Cheap to clone.
#[derive(Clone)]
pub struct LayeredSnapshot {
    ordered: Layer,
    below: Arc<[Layer]>,
    base: Arc<dyn StoreSnapshot>,
    read_count: ReadCount,
}

impl LayeredSnapshot {
    /// Lookups, and rows of ranges that have ended, in the map and all its snapshots.
    pub fn rows_read(&self) -> u64 {
        self.read_count.get()
    }

    /// The uppermost first.
    fn layers(&self) -> impl Iterator<Item = &Layer> {
        std::iter::once(&self.ordered).chain(self.below.iter())
    }
}

impl StoreSnapshot for LayeredSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.read_count.add(1);
        let hash = hash_of_key(key);
        let changed = self.layers().find_map(|layer| layer.get(key, hash));
        changed.map_or_else(|| self.base.get(key), |value| Ok(value.cloned()))
    }

    fn range<'a>(&'a self, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> RangeIter<'a> {
        let base = self.base.range(lower, upper, direction);
        let layers = LayerRows::new(self.layers().map(|layer| layer.range(lower, upper)), direction);
        match layers.is_empty() {
            true => Box::new(self.read_count.of(base)),
            false => Box::new(self.read_count.of(Merge::new(layers, base))),
        }
    }

    fn may_block(&self) -> bool {
        let sorts_long = |rows: &SealedRows| rows.unsorted() > HOT_LIMITS.folded;
        self.base.may_block() || self.layers().filter_map(Layer::hashed).any(sorts_long)
    }
}

#[cfg(test)]
#[path = "layered_test.rs"]
mod layered_test;
