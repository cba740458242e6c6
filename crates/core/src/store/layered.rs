//! Layers of changes in memory above a store.
//!
//! ```text
//!   put_hot ──────► hot rows          a hash table
//!   put, delete ──► ordered rows      a persistent map
//!   put_strip ────► strips            new rows side by side
//!   append ───────► sorted runs       buffers that are merged as they grow
//!                   sealed layers     earlier rows of the first three kinds since the last freeze; usually none
//!                   frozen layers     being written to the store as one checkpoint
//!                   base              the store
//!   get, range ──►  the uppermost layer that contains the key decides
//! ```
//!
//! Repeated changes of one key replace each other in a layer, and a checkpoint writes only the last. It
//! runs concurrently with the writer:
//!
//! 1. [`Layered::freeze`]: all changes so far are frozen; later ones go to new, empty layers.
//! 2. The caller writes the [`FrozenLayer`] to the store, on any thread.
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
use super::head::SearchKey;
use super::hot::{HotRows, SealedRows, hash_of_key};
use super::layer::{Layer, LayerRow, OrderedRows};
use super::layer_memory::{LayerMemory, Level, Mark};
use super::merge::{LayerRows, Merge};
use super::notes::Notes;
use super::ordered_row::{OrderedRow, RowState, SEPARATE_OVERHEAD_BYTES};
use super::runs::{OpenRun, SortedRuns};
use super::strips::{Strip, Strips};
use super::{
    Direction, MemoryStore, RangeIter, SortedChanges, Store, StoreError, StoreSnapshot, TakeRow, WriteBatch, preloaded,
};

/// Every read passes all layers, so from this many sealed ones on a checkpoint is due.
const SEALED_LAYERS_MANY: usize = 16;

/// Fewer rows are not worth a strip.
const STRIP_ROWS_MIN: usize = 4;

/// Runs are merged up to this size by default, bytes, which takes about a millisecond.
const MERGED_BYTES_MAX: usize = 2 * 1024 * 1024;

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
    /// Notes of the first hot rows that were written again, by index: a write that finds its note here need not look into the cache.
    /// The others stay in the cache, so frequent snapshots have none to move back.
    hot_notes: Vec<Option<N>>,
    /// How many of those are `Some`.
    hot_note_count: usize,
    /// Notes of all other rows.
    notes: Notes<N>,
    ordered: OrderedRows,
    strips: Strips,
    open_run: OpenRun,
    runs: SortedRuns,
    merged_bytes_max: usize,
    /// The sealed and the frozen layers, the uppermost first.
    below: Arc<[Layer]>,
    /// How many of those are frozen; `None` without a checkpoint in progress.
    frozen_count: Option<usize>,
    /// Memory of all changes that are not frozen, except those in runs.
    active_bytes: usize,
    /// See [`attach_bytes`](Self::attach_bytes).
    attached_bytes: usize,
    /// Memory of the frozen layers, with what was attached to them.
    frozen_bytes: usize,
    /// See [`Level`].
    freed_bytes: u64,
    tree_changes: u64,
    memory: LayerMemory,
    base: Arc<dyn Store>,
    /// A snapshot of the base, created when it was opened or last thawed: creating one can cost more than the rest of a
    /// snapshot.
    base_snapshot: Arc<dyn StoreSnapshot>,
    read_count: ReadCount,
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
            strips: Strips::default(),
            open_run: OpenRun::default(),
            runs: SortedRuns::default(),
            merged_bytes_max: MERGED_BYTES_MAX,
            below: Arc::default(),
            frozen_count: None,
            active_bytes: 0,
            attached_bytes: 0,
            frozen_bytes: 0,
            freed_bytes: 0,
            tree_changes: 0,
            memory: LayerMemory::default(),
            base,
            base_snapshot,
            read_count: ReadCount::default(),
        }
    }

    /// From now on, keeps the notes of rows in about `bytes_max` of memory.
    pub fn cache_notes(&mut self, bytes_max: usize) {
        self.notes = Notes::new(bytes_max);
    }

    /// From now on, merges runs up to `bytes_max`, which must be below 4 GiB. Reads then search fewer runs, but a write may take longer.
    pub const fn merge_runs_up_to(&mut self, bytes_max: usize) {
        self.merged_bytes_max = bytes_max;
    }

    /// The limit from [`cache_notes`](Self::cache_notes).
    pub fn notes_bytes_max(&self) -> usize {
        self.notes.bytes_max()
    }

    /// The memory that the notes take now, bytes.
    pub fn note_bytes(&self) -> usize {
        self.notes.bytes()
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
        let hash = hash_of_key(key);
        if let Some(row) = self.open_run.get(key, hash) {
            return Ok(row.value().map(Bytes::copy_from_slice));
        }
        let changed = self.change(key, hash);
        changed.map_or_else(|| self.base.get(key), |row| Ok(row.to_value()))
    }

    /// As [`Layer::get`], for all layers but the open run.
    fn change(&self, key: &[u8], hash: u64) -> Option<LayerRow<'_>> {
        (self.hot.get(key, hash).map(LayerRow::Hot))
            .or_else(|| self.ordered.get(&SearchKey::new(key)).map(LayerRow::Ordered))
            .or_else(|| self.strips.get(key).map(LayerRow::Strip))
            .or_else(|| self.runs.get(key, hash).map(LayerRow::Run))
            .or_else(|| self.below.iter().find_map(|layer| layer.get(key, hash)))
    }

    /// Caches `note` for the value that `key` has in the [`base_snapshot`](Self::base_snapshot), unless the row has changed since.
    /// Returns whether it is unchanged.
    pub fn note_base_row(&mut self, key: &[u8], hash: u64, note: N) -> bool {
        let is_unchanged = self.change(key, hash).is_none();
        if is_unchanged {
            self.notes.set(key, hash, Some(note));
        }
        is_unchanged
    }

    /// The note of the value of `key`, from [`put_hot`](Self::put_hot) or [`note_base_row`](Self::note_base_row), if it was kept.
    pub fn note(&self, key: &[u8], hash: u64) -> Option<&N> {
        (self.hot.find(key, hash).and_then(|at| self.hot_note(at))).or_else(|| self.notes.get(key, hash))
    }

    fn hot_note(&self, at: usize) -> Option<&N> {
        self.hot_notes.get(at)?.as_ref()
    }

    /// Whether the row with `key` is hot or has a note. Otherwise a [`settled_snapshot`](Self::settled_snapshot) shows its current value.
    pub fn is_hot_or_noted(&self, key: &[u8], hash: u64) -> bool {
        self.hot.find(key, hash).is_some() || self.notes.get(key, hash).is_some()
    }

    /// Sets the note of the hot row with the index `at`, and takes its former one out of the cache.
    fn set_hot_note(&mut self, at: usize, key: &[u8], hash: u64, note: N) {
        if self.hot_notes.len() <= at {
            self.hot_notes.resize_with(at + 1, || None);
        }
        if self.hot_notes[at].replace(note).is_none() {
            self.hot_note_count += 1;
            self.notes.set(key, hash, None);
        }
    }

    fn cache_hot_notes(&mut self) {
        self.hot_note_count = 0;
        let rows = self.hot.rows().iter().zip(self.hot_notes.drain(..));
        for (row, note) in rows.filter(|(_, note)| note.is_some()) {
            self.notes.set(&row.key, row.hash, note);
        }
    }

    /// Loads the notes and hot rows with these [hashes](hash_of_key) into the processor's cache. A write waits for memory three times in a
    /// row: for table, row and value. Here the loads of many rows overlap.
    pub fn preload(&self, mut hashes: Vec<u64>) {
        let indexes: Vec<_> = hashes.iter().map(|hash| self.hot.guess(*hash)).collect();
        for at in indexes.iter().flatten() {
            let row = &self.hot.rows()[*at];
            let value = row.value.as_ref().and_then(|value| value.first());
            black_box((row.key.first().copied(), value.copied(), self.hot_note(*at).is_some()));
        }
        let mut hot_notes = indexes.into_iter().map(|at| self.hot_note(at?));
        hashes.retain(|_| hot_notes.next().flatten().is_none());
        self.notes.preload(&hashes);
    }

    /// Sets `key` to `value`. May store the value without copying: a slice of a larger buffer then keeps that buffer in memory.
    pub fn put(&mut self, key: &[u8], value: Bytes) {
        if let Some(at) = self.forget_note(key) {
            return self.replace_hot(at, Some(value));
        }
        self.put_cold(key, &value);
    }

    /// As [`put`](Self::put), for a row that is neither hot nor noted. Saves a search among the notes of all topics.
    pub fn put_cold(&mut self, key: &[u8], value: &Bytes) {
        debug_assert!(!self.is_hot_or_noted(key, hash_of_key(key)));
        if self.insert(OrderedRow::new(key, RowState::Value, value)) == Some(RowState::New) {
            self.insert(OrderedRow::new(key, RowState::New, value));
        }
    }

    /// For assertions. A damaged store breaks no invariant: the node repairs it, which a panic would prevent.
    fn is_known_to_have(&self, key: &[u8]) -> bool {
        matches!(self.get(key), Ok(Some(_)))
    }

    /// Sets `key`, which must not have a value, to `value`. If it is deleted before its layer is sealed, neither the value
    /// nor the deletion is written to the store.
    pub fn put_new(&mut self, key: &[u8], value: Bytes) {
        debug_assert!(!self.is_known_to_have(key), "a new key must not have a value");
        // A key without a value has no note.
        if !self.hot.rows().is_empty()
            && let Some(at) = self.hot.find(key, hash_of_key(key))
        {
            return self.replace_hot(at, Some(value));
        }
        // If this layer contains the key as removed, the layers below may still have a value. That is too rare to search for it first.
        if self.insert(OrderedRow::new(key, RowState::New, &value)).is_some() {
            self.insert(OrderedRow::new(key, RowState::Value, &value));
        }
    }

    /// As [`put_new`](Self::put_new) for each row of `strip`, none of which may be hot. Takes less time and memory if their keys increase.
    pub fn put_strip(&mut self, strip: Strip) {
        let (first, last) = strip.ends();
        // A removal among the ordered rows would hide a row of the strip.
        let is_clear = || {
            self.ordered
                .range(SearchKey::new(first)..=SearchKey::new(last))
                .next()
                .is_none()
        };
        if strip.count() >= STRIP_ROWS_MIN && self.strips.fits(&strip) && is_clear() {
            debug_assert!(strip.rows().all(|row| {
                !self.is_known_to_have(row.key()) && !self.is_hot_or_noted(row.key(), hash_of_key(row.key()))
            }));
            self.active_bytes += self.strips.insert(strip);
        } else {
            strip.rows().for_each(|row| self.put_new(row.key(), row.to_pair().1));
        }
    }

    /// As [`put`](Self::put), for rows that are written repeatedly and rarely read in order. `hash` is [`hash_of_key`]
    /// of `key`. Returns the stored key; callers that also store the key should share this one.
    pub fn put_hot(&mut self, key: Bytes, hash: u64, value: Bytes, note: N) -> Bytes {
        debug_assert_eq!(hash, hash_of_key(&key));
        if let Some(at) = self.hot.find(&key, hash) {
            self.replace_hot(at, Some(value));
            match at < self.limits.folded {
                true => self.set_hot_note(at, &key, hash, note),
                false => self.notes.set(&key, hash, Some(note)),
            }
            return self.hot.rows()[at].key.clone();
        }
        if self.hot.rows().len() == self.limits.rows {
            self.seal();
        }
        self.notes.set(&key, hash, Some(note));
        self.active_bytes += hot_bytes(&key, Some(&value));
        self.hot.add(key.clone(), hash, value);
        key
    }

    /// Sets or removes `key`, as `state` says. Much cheaper than [`put`](Self::put) for many keys in no order, but such a key must not be
    /// written in another way. A [`RowState::New`] key must not have a value.
    pub fn append(&mut self, key: &[u8], state: RowState, value: &[u8]) {
        debug_assert!(state != RowState::New || !self.is_known_to_have(key));
        self.open_run.append(key, state, value);
        if self.open_run.is_full() {
            self.close_run();
        }
    }

    /// Lets a [`settled_snapshot`](Self::settled_snapshot) show all rows that were [appended](Self::append).
    pub fn close_run(&mut self) {
        if self.open_run.bytes() > 0 {
            // Each run stays more than one and a half times as large as the next, so there are few.
            let may_merge = |later, earlier| 2 * earlier <= 3 * later && later + earlier <= self.merged_bytes_max;
            self.freed_bytes += self.runs.push(self.open_run.take(), may_merge) as u64;
        }
    }

    /// Merges all runs, so that the next checkpoint has no removal of a key that was new since the last.
    pub fn merge_runs(&mut self) {
        self.freed_bytes += self.runs.push(self.open_run.take(), |_, _| true) as u64;
    }

    /// Removes `key`, whether it exists or not.
    pub fn delete(&mut self, key: &[u8]) {
        if let Some(at) = self.forget_note(key) {
            return self.replace_hot(at, None);
        }
        match self.remove(key) {
            Some(RowState::New) => {}
            None if let Some(freed_bytes) = self.strips.remove_first(key) => self.active_bytes -= freed_bytes,
            _ => _ = self.insert(OrderedRow::removed(key)),
        }
    }

    /// As [`delete`](Self::delete), for a row that is neither hot nor noted. Searches once instead of twice, unless the row is new.
    pub fn delete_old(&mut self, key: &[u8]) {
        debug_assert!(!self.is_hot_or_noted(key, hash_of_key(key)));
        if self.insert(OrderedRow::removed(key)) == Some(RowState::New) {
            self.remove(key);
        }
    }

    /// Discards the note of `key`, and returns the index of its row if that is hot.
    fn forget_note(&mut self, key: &[u8]) -> Option<usize> {
        let hash = hash_of_key(key);
        let at = self.hot.find(key, hash);
        match at.and_then(|at| self.hot_notes.get_mut(at)?.take()) {
            Some(_) => self.hot_note_count -= 1,
            None => self.notes.set(key, hash, None),
        }
        at
    }

    fn replace_hot(&mut self, at: usize, value: Option<Bytes>) {
        self.active_bytes += value.as_ref().map_or(0, Bytes::len);
        self.active_bytes -= self.hot.replace(at, value).map_or(0, |former| former.len());
    }

    /// Adds `row` to the ordered rows, and returns the state of the one that it replaces.
    fn insert(&mut self, row: OrderedRow) -> Option<RowState> {
        self.active_bytes += row.bytes();
        self.tree_changes += 1;
        let former = self.ordered.insert(row)?;
        Some(self.release(former))
    }

    /// Removes `key` from the ordered rows, and returns its state.
    fn remove(&mut self, key: &[u8]) -> Option<RowState> {
        let former = self.ordered.remove(&SearchKey::new(key))?;
        Some(self.release(former))
    }

    fn release(&mut self, row: OrderedRow) -> RowState {
        let (state, bytes) = (row.state(), row.release());
        self.active_bytes -= bytes;
        self.freed_bytes += bytes as u64;
        state
    }

    /// Moves the hot rows to the ordered rows.
    fn fold(&mut self) {
        self.cache_hot_notes();
        let mut hot = std::mem::take(&mut self.hot);
        for row in preloaded(hot.rows().iter(), |row| [Some(&row.key[..]), row.value.as_deref()]) {
            self.active_bytes -= hot_bytes(&row.key, row.value.as_ref());
            self.insert(match &row.value {
                Some(value) => OrderedRow::new(&row.key, RowState::Value, value),
                None => OrderedRow::removed(&row.key),
            });
        }
        hot.clear();
        self.hot = hot;
    }

    /// Turns the active rows, except those of runs, into layers that no longer change.
    fn seal(&mut self) {
        self.cache_hot_notes();
        let next = HotRows::with_capacity(self.hot.rows().len());
        let (hot, ordered) = (
            std::mem::replace(&mut self.hot, next),
            std::mem::take(&mut self.ordered),
        );
        let hot = (!hot.rows().is_empty()).then(|| Layer::Hashed(Arc::new(SealedRows::new(hot))));
        let ordered = (!ordered.is_empty()).then_some(Layer::Ordered(ordered));
        let strips = (!self.strips.is_empty()).then(|| Layer::Strips(std::mem::take(&mut self.strips)));
        let layers = [hot, ordered, strips]
            .into_iter()
            .flatten()
            .chain(self.below.iter().cloned());
        self.below = layers.collect();
    }

    /// A snapshot of the current state; later changes do not affect it. Takes time for the hot rows since the last snapshot,
    /// but only for a limited number of them.
    pub fn snapshot(&mut self) -> LayeredSnapshot {
        self.close_run();
        match self.hot.rows().len() <= self.limits.folded {
            true => self.fold(),
            false => self.seal(),
        }
        LayeredSnapshot {
            mark: Some(self.memory.mark(self.level())),
            ..self.settled_snapshot()
        }
    }

    /// As [`snapshot`](Self::snapshot), for the writer's own ranges: it sorts what is sealed itself, because a reader that has begun to do so
    /// may have a low priority.
    pub fn sorted_snapshot(&mut self) -> LayeredSnapshot {
        let snapshot = self.snapshot();
        sort_aside(&snapshot.below);
        snapshot
    }

    /// As [`snapshot`](Self::snapshot), except that rows written by [`put_hot`](Self::put_hot) or [`append`](Self::append) may be
    /// outdated or missing. O(1). Its memory is not counted, so it must not be kept.
    pub fn settled_snapshot(&self) -> LayeredSnapshot {
        LayeredSnapshot {
            ordered: Layer::Ordered(self.ordered.clone()),
            strips: (!self.strips.is_empty()).then(|| Layer::Strips(self.strips.clone())),
            runs: (!self.runs.is_empty()).then(|| Layer::Runs(self.runs.clone())),
            below: Arc::clone(&self.below),
            base: Arc::clone(&self.base_snapshot),
            read_count: self.read_count.clone(),
            mark: None,
        }
    }

    /// Approximate memory of the changes since the last freeze, bytes: keys, values, and a fixed amount per entry.
    pub fn active_bytes(&self) -> usize {
        self.active_bytes + self.open_run.bytes() + self.runs.bytes()
    }

    /// Sets the memory of the caller's own data about the changes since the last freeze. It is frozen, thawed and kept by snapshots
    /// together with them.
    pub const fn attach_bytes(&mut self, bytes: usize) {
        self.attached_bytes = bytes;
    }

    /// Its account of memory, brought up to date.
    pub fn memory(&self) -> &LayerMemory {
        self.memory.update(self.level());
        &self.memory
    }

    fn level(&self) -> Level {
        Level {
            bytes: self.active_bytes() + self.attached_bytes + self.frozen_bytes,
            tree_rows: self.ordered.len(),
            freed_bytes: self.freed_bytes,
            tree_changes: self.tree_changes,
        }
    }

    /// Whether so many layers are sealed that a checkpoint should be written.
    pub fn has_many_layers(&self) -> bool {
        self.below.len() - self.frozen_count.unwrap_or(0) >= SEALED_LAYERS_MANY
    }

    /// Freezes all changes since the last freeze. Sorts only the open run, and moves the notes of the first hot rows to the cache.
    ///
    /// # Panics
    /// If a layer is already frozen.
    pub fn freeze(&mut self) -> FrozenLayer {
        assert!(
            !self.is_frozen(),
            "a layer is already frozen: thaw its checkpoint first"
        );
        self.seal();
        self.close_run();
        if !self.runs.is_empty() {
            self.active_bytes += self.runs.bytes();
            let runs = Layer::Runs(std::mem::take(&mut self.runs));
            self.below = std::iter::once(runs).chain(self.below.iter().cloned()).collect();
        }
        self.frozen_count = Some(self.below.len());
        self.frozen_bytes = self.active_bytes + std::mem::take(&mut self.attached_bytes);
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
        self.freed_bytes += std::mem::take(&mut self.frozen_bytes) as u64;
        self.renew_base_snapshot();
    }

    /// Takes a new snapshot of the store, for later snapshots of this map.
    pub fn renew_base_snapshot(&mut self) {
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
    layers.iter().for_each(Layer::sort_aside);
}

/// Approximate memory of a hot row, bytes.
fn hot_bytes(key: &[u8], value: Option<&Bytes>) -> usize {
    key.len() + value.map_or(0, Bytes::len) + SEPARATE_OVERHEAD_BYTES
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
        let copy = |row: LayerRow<'_>| match row.to_pair() {
            Some((key, value)) => (key, Some(value)),
            None => (Bytes::copy_from_slice(row.key()), None),
        };
        self.changes().map(copy).collect()
    }

    /// The changed keys in order, with their current values.
    pub(crate) fn changes(&self) -> impl Iterator<Item = LayerRow<'_>> {
        sort_aside(&self.layers);
        let ranges = self.layers.iter().flat_map(|layer| layer.ranges(&[], None));
        let rows = LayerRows::new(ranges, Direction::Ascending);
        preloaded(rows, |row| [Some(row.key()), row.value()])
    }
}

impl SortedChanges for FrozenLayer {
    /// See [`Layered::active_bytes`].
    fn bytes(&self) -> usize {
        self.bytes
    }

    fn for_each(&self, take: &mut TakeRow<'_>) -> Result<(), StoreError> {
        self.changes().try_for_each(|row| take(row.key(), row.value()))
    }
}

/// A snapshot of a [`Layered`]. Cheap to clone.
#[derive(Clone)]
pub struct LayeredSnapshot {
    ordered: Layer,
    strips: Option<Layer>,
    runs: Option<Layer>,
    below: Arc<[Layer]>,
    base: Arc<dyn StoreSnapshot>,
    read_count: ReadCount,
    mark: Option<Arc<Mark>>,
}

impl LayeredSnapshot {
    /// The memory that it keeps alive and its map no longer needs, as of the last [`LayerMemory::usage`]. Other snapshots may share it.
    pub fn outdated_bytes(&self) -> usize {
        self.mark.as_deref().map_or(0, Mark::outdated_bytes)
    }

    /// Lookups, and rows of ranges that have ended, in the map and all its snapshots.
    pub fn rows_read(&self) -> u64 {
        self.read_count.get()
    }

    /// The rows of its layers alone, as if the store below were empty.
    pub(crate) fn without_base(&self) -> Self {
        let base = MemoryStore::new().snapshot();
        Self { base, ..self.clone() }
    }

    /// The uppermost first.
    fn layers(&self) -> impl Iterator<Item = &Layer> {
        std::iter::once(&self.ordered)
            .chain(&self.strips)
            .chain(&self.runs)
            .chain(self.below.iter())
    }
}

impl StoreSnapshot for LayeredSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.read_count.add(1);
        let hash = hash_of_key(key);
        let changed = self.layers().find_map(|layer| layer.get(key, hash));
        changed.map_or_else(|| self.base.get(key), |row| Ok(row.to_value()))
    }

    fn range<'a>(&'a self, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> RangeIter<'a> {
        let base = self.base.range(lower, upper, direction);
        let layers = LayerRows::new(self.layers().flat_map(|layer| layer.ranges(lower, upper)), direction);
        match layers.is_empty() {
            true => Box::new(self.read_count.of(base)),
            false => Box::new(self.read_count.of(Merge::new(layers, base))),
        }
    }

    fn may_block(&self) -> bool {
        self.base.may_block() || self.layers().any(|layer| layer.unsorted() > HOT_LIMITS.folded)
    }
}

#[cfg(test)]
#[path = "layered_test.rs"]
mod layered_test;
