//! Layers of changes in memory above a store.
//!
//! ```text
//!   put_hot ──────► hot rows          an unordered part of the active layer
//!   put, delete ──► active layer      everything since the last freeze
//!                   frozen layer      at most one: being written to the store as one checkpoint
//!                   base              the store
//!   get, range ──►  the uppermost layer that contains the key decides
//! ```
//!
//! Repeated changes of one key replace each other in a layer, so a checkpoint writes each changed key once. The
//! checkpoint runs concurrently with the writer:
//!
//! 1. [`Layered::freeze`]: the active layer becomes the frozen one; changes go to a new, empty one.
//! 2. The caller writes [`FrozenLayer::to_batch`] to the store, on any thread.
//! 3. [`Layered::thaw`]: the store now contains the changes of the frozen layer, so the layer is dropped.
//!
//! Between 2 and 3 both contain the same values, so a view is correct no matter which of them it reads.
//!
//! A layer is a persistent map: a view is a copy of its root, and a later change copies only the nodes on one path. All
//! keys share one map; the kind in their first byte separates them. A map per kind would save one or two of fifteen
//! comparisons in a layer of some ten thousand keys, but would require a merge for every range over several kinds.
//!
//! Rows that are read and written individually far more often than in order go to a hash table first
//! ([`Layered::put_hot`]). They are moved to the map when a view needs them in order, or one by one when there are too many. A
//! topic that is written repeatedly therefore costs one hash per write and only one insertion into the map. Each such
//! row has a note with the data that the writer needs, so it does not have to fetch the value. Notes stay in a
//! cache when their rows move on ([`Layered::cache_notes`]).
//!
//! Rows that are known to be new ([`Layered::put_new`]) and are deleted before the next checkpoint never reach the
//! store.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::hint::black_box;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use hashbrown::HashTable;
use imbl::OrdMap;
use imbl::ordmap::RangedIter;
use xxhash_rust::xxh3::xxh3_64;

use super::counted::ReadCount;
use super::notes::Notes;
use super::{Direction, RangeIter, ReadView, Store, StoreError, WriteBatch};

/// Memory of a layer entry in addition to its key and value, bytes: two handles, its share of a node that is three
/// quarters full on average, and the allocator's overhead for two allocations.
const ENTRY_OVERHEAD_BYTES: usize = 160;

/// Maximum number of hot rows: beyond it, the oldest is moved to the ordered layer. Limits the time that creating a view
/// can take to some milliseconds.
const HOT_ROWS_MAX: usize = 16 * 1024;

/// The state of a key in a layer.
#[derive(Debug, Clone)]
enum LayerEntry {
    /// The key has this value.
    Value(Bytes),
    /// The key has this value and does not exist below this layer: if it is removed, the entry is dropped.
    New(Bytes),
    /// The key is removed.
    Removed,
}

impl LayerEntry {
    fn value(&self) -> Option<&Bytes> {
        match self {
            Self::Value(value) | Self::New(value) => Some(value),
            Self::Removed => None,
        }
    }

    fn into_value(self) -> Option<Bytes> {
        match self {
            Self::Value(value) | Self::New(value) => Some(value),
            Self::Removed => None,
        }
    }
}

/// A row in the hash table. Kept as small as possible: each write loads one that is in no CPU cache.
struct HotRow<N> {
    key: Bytes,
    /// `None` if the row is removed.
    value: Option<Bytes>,
    /// The note stored with the value; `None` if the value was set without one, or removed.
    note: Option<N>,
    /// Whether the row has changed since its note was put in the cache.
    is_rewritten: bool,
}

impl<N> HotRow<N> {
    fn bytes(&self) -> usize {
        entry_bytes(self.key.len(), self.value.as_ref())
    }
}

/// The hash of a key in the table of hot rows.
pub fn hash_of_key(key: &[u8]) -> u64 {
    xxh3_64(key)
}

type Layer = OrdMap<Bytes, LayerEntry>;
type LayerIter<'a> = RangedIter<'a, Bytes, LayerEntry, imbl::shared_ptr::DefaultSharedPtr>;

/// An ordered map whose changes stay in memory until they are written to the [`Store`] below as one checkpoint.
///
/// One thread changes it; any number of threads read views. Until it is dropped, only batches from
/// [`FrozenLayer::to_batch`] may be written to the store.
pub struct Layered<N = ()> {
    /// Rows that override those of `active`, by [`hash_of_key`].
    hot: HashTable<HotRow<N>>,
    /// The hash of each hot row, the oldest first.
    hot_order: VecDeque<u64>,
    /// Notes of rows that are or were hot; outdated for those that are rewritten.
    notes: Notes<N>,
    active: Layer,
    /// Memory of the hot rows and the active layer.
    active_bytes: usize,
    frozen: Option<FrozenLayer>,
    base: Arc<dyn Store>,
    /// A view of the base, created when it was opened or last thawed: creating one can cost more than the rest of a
    /// view.
    base_view: Arc<dyn ReadView>,
    read_count: ReadCount,
}

impl<N> Layered<N> {
    /// Creates a map without changes above `base`.
    pub fn new(base: Arc<dyn Store>) -> Self {
        let base_view = base.view();
        Self {
            hot: HashTable::new(),
            hot_order: VecDeque::new(),
            notes: Notes::new(0),
            active: Layer::new(),
            active_bytes: 0,
            frozen: None,
            base,
            base_view,
            read_count: ReadCount::default(),
        }
    }

    /// From now on, keeps the notes of rows that are no longer hot, in about `bytes_max` of memory.
    pub fn cache_notes(&mut self, bytes_max: usize) {
        self.notes = Notes::new(bytes_max);
    }

    /// The limit from [`cache_notes`](Self::cache_notes).
    pub fn notes_bytes_max(&self) -> usize {
        self.notes.bytes_max()
    }

    /// The current value of `key`.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.read_count.add(1);
        if let Some(row) = self.hot_row(key, hash_of_key(key)) {
            return Ok(row.value.clone());
        }
        if let Some(entry) = self.active.get(key) {
            return Ok(entry.value().cloned());
        }
        if let Some(entry) = self.frozen.as_ref().and_then(|frozen| frozen.layer.get(key)) {
            return Ok(entry.value().cloned());
        }
        self.base.get(key)
    }

    /// The note stored with the value of `key`. `None` if the value was not last set by [`put_hot`](Self::put_hot), or
    /// its note was not kept.
    pub fn note(&self, key: &[u8], hash: u64) -> Option<&N> {
        match self.hot_row(key, hash) {
            Some(row) => row.note.as_ref(),
            None => self.notes.get(key, hash),
        }
    }

    /// Loads the notes and hot rows with these [hashes](hash_of_key) into the processor's cache. A write waits for memory three times in a
    /// row: for table, row and value. Here the loads of many rows overlap.
    pub fn preload(&self, mut hashes: Vec<u64>) {
        let mut rows = Vec::with_capacity(hashes.len());
        hashes.retain(|hash| {
            let row = self.hot.find(*hash, |_| true);
            rows.extend(row);
            row.is_none()
        });
        for row in rows {
            let value = row.value.as_ref().and_then(|value| value.first());
            black_box((row.key.first().copied(), value.copied(), row.note.is_some()));
        }
        self.notes.preload(&hashes);
    }

    fn hot_row(&self, key: &[u8], hash: u64) -> Option<&HotRow<N>> {
        self.hot.find(hash, |row| row.key == key)
    }

    /// Sets `key` to `value`. Stores both without copying: slices of a larger buffer keep that buffer in memory.
    pub fn put(&mut self, key: Bytes, value: Bytes) {
        let is_new = matches!(self.active.get(&key), Some(LayerEntry::New(_))) && !self.is_hot(&key);
        self.set(
            key,
            if is_new {
                LayerEntry::New(value)
            } else {
                LayerEntry::Value(value)
            },
        );
    }

    /// Sets `key`, which must not have a value, to `value`. If it is deleted before the next freeze, neither the value
    /// nor the deletion is written to the store.
    pub fn put_new(&mut self, key: Bytes, value: Bytes) {
        debug_assert_eq!(self.get(&key), Ok(None), "a new key must not have a value");
        // If this layer contains the key as removed, the layers below may still have a value.
        let entry = if self.active.contains_key(&key) || self.is_hot(&key) {
            LayerEntry::Value(value)
        } else {
            LayerEntry::New(value)
        };
        self.set(key, entry);
    }

    /// As [`put`](Self::put), for rows that are written repeatedly and rarely read in order. `hash` is [`hash_of_key`]
    /// of `key`. Returns the stored key; callers that also store the key should share this one.
    pub fn put_hot(&mut self, key: Bytes, hash: u64, value: Bytes, note: N) -> Bytes
    where
        N: Clone,
    {
        debug_assert_eq!(hash, hash_of_key(&key));
        if let Some(row) = self.hot.find_mut(hash, |row| row.key == key) {
            self.active_bytes -= row.bytes();
            row.value = Some(value);
            row.note = Some(note);
            row.is_rewritten = true;
            self.active_bytes += row.bytes();
            return row.key.clone();
        }
        if self.hot.len() == HOT_ROWS_MAX {
            self.fold_oldest(1);
        }
        // The writer has just looked for the former note, so its place is in the processor's cache.
        self.notes.set(&key, hash, Some(note.clone()));
        let row = HotRow {
            key: key.clone(),
            value: Some(value),
            note: Some(note),
            is_rewritten: false,
        };
        self.active_bytes += row.bytes();
        self.hot.insert_unique(hash, row, |row| hash_of_key(&row.key));
        self.hot_order.push_back(hash);
        key
    }

    /// Removes `key`, whether it exists or not.
    pub fn delete(&mut self, key: Bytes) {
        if let Some(LayerEntry::New(value)) = self.active.get(&key)
            && !self.is_hot(&key)
        {
            self.active_bytes -= key.len() + value.len() + ENTRY_OVERHEAD_BYTES;
            self.active.remove(&key);
            return;
        }
        self.set(key, LayerEntry::Removed);
    }

    fn set(&mut self, key: Bytes, entry: LayerEntry) {
        let hash = hash_of_key(&key);
        if let Some(row) = self.hot.find_mut(hash, |row| row.key == key) {
            self.active_bytes -= row.bytes();
            // A hot row is never new: this layer already contains its key.
            row.value = entry.into_value();
            row.note = None;
            row.is_rewritten = true;
            self.active_bytes += row.bytes();
        } else {
            self.notes.set(&key, hash, None);
            self.set_ordered(key, entry);
        }
    }

    fn set_ordered(&mut self, key: Bytes, entry: LayerEntry) {
        let key_bytes = key.len();
        self.active_bytes += entry_bytes(key_bytes, entry.value());
        if let Some(replaced) = self.active.insert(key, entry) {
            self.active_bytes -= entry_bytes(key_bytes, replaced.value());
        }
    }

    fn is_hot(&self, key: &Bytes) -> bool {
        self.hot_row(key, hash_of_key(key)).is_some()
    }

    /// Moves the hot rows into the ordered layer.
    fn fold(&mut self) {
        self.fold_oldest(HOT_ROWS_MAX);
    }

    /// Moves up to `count` hot rows into the ordered layer, which the next view or freeze then need not do. Returns whether more remain.
    pub fn fold_oldest(&mut self, count: usize) -> bool {
        for _ in 0..count {
            let Some(hash) = self.hot_order.pop_front() else {
                return false;
            };
            let Ok(entry) = self.hot.find_entry(hash, |row| hash_of_key(&row.key) == hash) else {
                unreachable!("each hash in the order has a row");
            };
            let (row, _) = entry.remove();
            self.active_bytes -= row.bytes();
            if row.is_rewritten {
                self.notes.set(&row.key, hash, row.note);
            }
            self.set_ordered(row.key, row.value.map_or(LayerEntry::Removed, LayerEntry::Value));
        }
        !self.hot_order.is_empty()
    }

    /// A view of the current state; later changes do not affect it. O(1), plus the hot rows changed since the last
    /// view.
    pub fn view(&mut self) -> LayeredView {
        self.fold();
        self.settled_view()
    }

    /// As [`view`](Self::view), except that rows written by [`put_hot`](Self::put_hot) may be outdated or missing.
    /// O(1).
    pub fn settled_view(&self) -> LayeredView {
        LayeredView {
            active: self.active.clone(),
            frozen: self
                .frozen
                .as_ref()
                .map(|frozen| frozen.layer.clone())
                .unwrap_or_default(),
            base: Arc::clone(&self.base_view),
            read_count: self.read_count.clone(),
        }
    }

    /// Approximate memory of the active layer, bytes: keys, current values, and a fixed amount per entry.
    pub fn active_bytes(&self) -> usize {
        self.active_bytes
    }

    /// Freezes the active layer and starts an empty one. Costs as much as a view.
    ///
    /// # Panics
    /// If a layer is already frozen.
    pub fn freeze(&mut self) -> FrozenLayer {
        assert!(
            self.frozen.is_none(),
            "a layer is already frozen: thaw its checkpoint first"
        );
        self.fold();
        let frozen = FrozenLayer {
            layer: std::mem::take(&mut self.active),
            bytes: std::mem::take(&mut self.active_bytes),
        };
        self.frozen = Some(frozen.clone());
        frozen
    }

    /// Whether a layer is frozen.
    pub fn is_frozen(&self) -> bool {
        self.frozen.is_some()
    }

    /// Drops the frozen layer. Call it after [`FrozenLayer::to_batch`] is durably written to the store.
    ///
    /// Dropping the last [`FrozenLayer`] or view of the layer frees its memory, which takes time: keep the one from
    /// [`Layered::freeze`] until after this call, and drop it on a thread that may block.
    ///
    /// # Panics
    /// If no layer is frozen.
    pub fn thaw(&mut self) {
        assert!(self.frozen.take().is_some(), "no layer is frozen");
        self.base_view = self.base.view();
    }

    /// The view of the store below the layers that views of this map use.
    pub fn base_view(&self) -> &Arc<dyn ReadView> {
        &self.base_view
    }

    /// The store below the layers.
    pub fn base(&self) -> &Arc<dyn Store> {
        &self.base
    }
}

fn entry_bytes(key_bytes: usize, value: Option<&Bytes>) -> usize {
    key_bytes + value.map_or(0, Bytes::len) + ENTRY_OVERHEAD_BYTES
}

/// The changes of one checkpoint. Cheap to clone.
#[derive(Debug, Clone)]
pub struct FrozenLayer {
    layer: Layer,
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
        self.layer.iter().map(|(key, entry)| (key, entry.value()))
    }

    /// Memory of the layer, bytes; see [`Layered::active_bytes`].
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// The number of changed keys.
    pub fn len(&self) -> usize {
        self.layer.len()
    }

    /// Whether nothing changed.
    pub fn is_empty(&self) -> bool {
        self.layer.is_empty()
    }
}

/// A snapshot of a [`Layered`]. Cheap to clone.
#[derive(Clone)]
pub struct LayeredView {
    active: Layer,
    /// Empty if no layer was frozen.
    frozen: Layer,
    base: Arc<dyn ReadView>,
    read_count: ReadCount,
}

impl LayeredView {
    /// Lookups, and rows of ranges that have ended, in the map and all its views.
    pub fn rows_read(&self) -> u64 {
        self.read_count.get()
    }
}

impl ReadView for LayeredView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.read_count.add(1);
        match self.active.get(key).or_else(|| self.frozen.get(key)) {
            Some(entry) => Ok(entry.value().cloned()),
            None => self.base.get(key),
        }
    }

    fn range<'a>(&'a self, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> RangeIter<'a> {
        let base = self.base.range(lower, upper, direction);
        let active = LayerCursor::new(&self.active, lower, upper, direction);
        let frozen = LayerCursor::new(&self.frozen, lower, upper, direction);
        if active.head.is_none() && frozen.head.is_none() {
            return Box::new(self.read_count.of(base));
        }
        let layers = Layers::new(active, frozen, direction);
        Box::new(self.read_count.of(Merge {
            layers,
            base,
            base_head: None,
            base_ended: false,
        }))
    }

    fn may_block(&self) -> bool {
        self.base.may_block()
    }
}

/// A range of one layer and its next entry.
struct LayerCursor<'a> {
    rows: LayerIter<'a>,
    direction: Direction,
    head: Option<(&'a Bytes, &'a LayerEntry)>,
}

impl<'a> LayerCursor<'a> {
    fn new(layer: &'a Layer, lower: &[u8], upper: Option<&[u8]>, direction: Direction) -> Self {
        let upper = upper.map_or(Bound::Unbounded, Bound::Excluded);
        let rows = layer.range::<_, [u8]>((Bound::Included(lower), upper));
        let mut cursor = Self {
            rows,
            direction,
            head: None,
        };
        cursor.advance();
        cursor
    }

    fn advance(&mut self) {
        self.head = match self.direction {
            Direction::Ascending => self.rows.next(),
            Direction::Descending => self.rows.next_back(),
        };
    }
}

/// The entries of both layers in order; for equal keys, that of the active layer.
struct Layers<'a> {
    active: LayerCursor<'a>,
    frozen: LayerCursor<'a>,
    direction: Direction,
    head: Option<(&'a Bytes, &'a LayerEntry)>,
}

impl<'a> Layers<'a> {
    fn new(active: LayerCursor<'a>, frozen: LayerCursor<'a>, direction: Direction) -> Self {
        let mut layers = Self {
            active,
            frozen,
            direction,
            head: None,
        };
        layers.advance();
        layers
    }

    fn advance(&mut self) {
        let order = match (self.active.head, self.frozen.head) {
            (Some((active, _)), Some((frozen, _))) => compare(self.direction, active, frozen),
            (_, None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
        };
        self.head = match order {
            Ordering::Less | Ordering::Equal => self.active.head,
            Ordering::Greater => self.frozen.head,
        };
        if order != Ordering::Greater {
            self.active.advance();
        }
        if order != Ordering::Less {
            self.frozen.advance();
        }
    }
}

/// Compares two keys in the order of `direction`.
fn compare(direction: Direction, one: &Bytes, other: &Bytes) -> Ordering {
    match direction {
        Direction::Ascending => one.cmp(other),
        Direction::Descending => other.cmp(one),
    }
}

/// The rows of the layers and the base in order; for equal keys, that of the layers.
struct Merge<'a> {
    layers: Layers<'a>,
    base: RangeIter<'a>,
    /// The next row of the base, if already fetched.
    base_head: Option<(Bytes, Bytes)>,
    /// The base has no more rows or has returned an error.
    base_ended: bool,
}

impl Merge<'_> {
    fn next_of_base(&mut self) -> Option<Result<(Bytes, Bytes), StoreError>> {
        if self.base_ended {
            return None;
        }
        let next = self.base.next();
        match &next {
            Some(Ok(_)) => {}
            None => self.base_ended = true,
            Some(Err(_)) => {
                // Stop after an error: the remaining entries of the layers alone would be incomplete.
                self.base_ended = true;
                self.layers.head = None;
            }
        }
        next
    }
}

impl Iterator for Merge<'_> {
    type Item = Result<(Bytes, Bytes), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let Some((key, entry)) = self.layers.head else {
                return self.base_head.take().map(Ok).or_else(|| self.next_of_base());
            };
            if self.base_head.is_none() {
                match self.next_of_base() {
                    Some(Ok(row)) => self.base_head = Some(row),
                    Some(Err(error)) => return Some(Err(error)),
                    None => {}
                }
            }
            let order = match &self.base_head {
                Some((base_key, _)) => compare(self.layers.direction, key, base_key),
                None => Ordering::Less,
            };
            if order == Ordering::Greater {
                return self.base_head.take().map(Ok);
            }
            if order == Ordering::Equal {
                self.base_head = None;
            }
            self.layers.advance();
            if let Some(value) = entry.value() {
                return Some(Ok((key.clone(), value.clone())));
            }
        }
    }
}

#[cfg(test)]
#[path = "layered_test.rs"]
mod layered_test;
