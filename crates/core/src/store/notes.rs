//! A cache for the notes of rows.
//!
//! With a note, a write need not read the row that it replaces, which in a large store costs more than the rest of the write. A note
//! that leaves out the value lets the cache hold many more rows than the store's block cache does in the same memory.
//!
//! It consists of small parts, so that growing one delays no write noticeably. A full part keeps what it has: devices report in turns, and
//! with more of them than places, each note that made room for a newer one would be gone before its next use. After many refusals the part
//! starts again, so the cache follows a changing load.

use std::hint::black_box;

use hashbrown::HashTable;

use super::hash_of_key;

/// Size of a part, bytes, unless there would be too many.
const PART_BYTES: usize = 512 * 1024;
/// The list of this many parts still fits into the processor's cache.
const PARTS_MAX: usize = 1024;
/// A full part is emptied when it has refused this many keys for each note that it contains.
const REFUSALS_PER_NOTE_MAX: usize = 16;
/// A part is rebuilt before it grows if more than this fraction of its slots have no note.
const EMPTY_SLOTS_SHARE: usize = 4;
/// Memory of a key in the table of its part, bytes: a place of five bytes, at the average load.
const TABLE_BYTES_PER_KEY: usize = 8;

/// Notes by key. Every `hash` is [`hash_of_key`] of its key.
pub struct Notes<N> {
    parts: Vec<Part<N>>,
    bytes_max: usize,
    /// The memory that a note has outside its slot, bytes.
    weigh: fn(&N) -> usize,
    /// Notes in all parts.
    count: usize,
    /// The memory of all parts.
    bytes: usize,
}

struct Part<N> {
    /// Indexes into `slots`.
    table: HashTable<u32>,
    slots: Vec<Slot<N>>,
    /// The keys of all slots, one after another.
    keys: Vec<u8>,
    /// Slots with a note: the others stay for a while, for the return of their notes.
    note_count: usize,
    /// The weight of those notes, bytes.
    weight: usize,
    refusals: usize,
}

struct Slot<N> {
    key_start: u32,
    key_end: u32,
    note: Option<N>,
}

impl<N> Slot<N> {
    fn key<'a>(&self, keys: &'a [u8]) -> &'a [u8] {
        &keys[self.key_start as usize..self.key_end as usize]
    }
}

impl<N> Notes<N> {
    /// An empty cache that grows to about `bytes_max`.
    pub(super) fn new(bytes_max: usize) -> Self {
        Self::weighing(bytes_max, |_| 0)
    }

    /// An empty cache that grows to about `bytes_max`, for notes that own further memory. `weigh` returns its size in bytes.
    pub fn weighing(bytes_max: usize, weigh: fn(&N) -> usize) -> Self {
        let count = bytes_max.div_ceil(PART_BYTES).clamp(1, PARTS_MAX);
        Self {
            parts: std::iter::repeat_with(Part::new).take(count).collect(),
            bytes_max,
            weigh,
            count: 0,
            bytes: 0,
        }
    }

    /// The size to which it grows, bytes.
    pub const fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// Its present memory, bytes.
    pub fn bytes(&self) -> usize {
        debug_assert_eq!(self.bytes, self.parts.iter().map(Part::bytes).sum::<usize>());
        self.bytes
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// The number of notes that fit if their keys have `key_bytes`.
    pub(super) fn capacity(&self, key_bytes: usize) -> usize {
        self.bytes_max / (Part::<N>::SLOT_BYTES + key_bytes)
    }

    /// The note of `key`, if it was kept.
    pub fn get(&self, key: &[u8], hash: u64) -> Option<&N> {
        let part = &self.parts[self.part_of(hash)];
        part.slots[part.find(key, hash)?].note.as_ref()
    }

    /// Replaces the note of `key`. Afterwards the cache has `note` or none, never an earlier one.
    pub fn set(&mut self, key: &[u8], hash: u64, note: Option<N>) {
        let (at, bytes_max) = (self.part_of(hash), self.bytes_max / self.parts.len());
        let (part, weigh) = (&mut self.parts[at], self.weigh);
        self.count -= part.note_count;
        self.bytes -= part.bytes();
        let slot = part.find(key, hash);
        if let Some(former) = slot.and_then(|slot| part.slots[slot].note.take()) {
            part.note_count -= 1;
            part.weight -= weigh(&former);
        }
        if let Some(note) = note {
            if slot.is_none() {
                part.drop_empty_slots_if_many();
            }
            let (weight, slot_bytes) = (weigh(&note), slot.map_or(Part::<N>::SLOT_BYTES + key.len(), |_| 0));
            if part.bytes() + slot_bytes + weight > bytes_max {
                part.refuse();
            } else {
                let slot = slot.unwrap_or_else(|| part.add_slot(key, hash));
                part.slots[slot].note = Some(note);
                part.note_count += 1;
                part.weight += weight;
            }
        }
        self.count += part.note_count;
        self.bytes += part.bytes();
    }

    /// As [`Layered::preload`](super::Layered::preload).
    pub(crate) fn preload(&self, hashes: &[u64]) {
        let find = |hash: &u64| {
            let part = &self.parts[self.part_of(*hash)];
            part.table.find(*hash, |_| true).map(|slot| (part, slot))
        };
        for (part, slot) in hashes.iter().filter_map(find).collect::<Vec<_>>() {
            let slot = &part.slots[*slot as usize];
            black_box((slot.key(&part.keys).first().copied(), slot.note.is_some()));
        }
    }

    /// Uses bits of `hash` that the tables do not: they take the lowest and the highest.
    fn part_of(&self, hash: u64) -> usize {
        ((u64::from((hash >> 24) as u32) * self.parts.len() as u64) >> 32) as usize
    }
}

impl<N> Part<N> {
    /// Memory of a slot without its key, bytes.
    const SLOT_BYTES: usize = size_of::<Slot<N>>() + TABLE_BYTES_PER_KEY;

    fn new() -> Self {
        Self {
            table: HashTable::new(),
            slots: Vec::new(),
            keys: Vec::new(),
            note_count: 0,
            weight: 0,
            refusals: 0,
        }
    }

    fn bytes(&self) -> usize {
        self.slots.len() * Self::SLOT_BYTES + self.keys.len() + self.weight
    }

    fn find(&self, key: &[u8], hash: u64) -> Option<usize> {
        let has_key = |slot: &u32| self.slots[*slot as usize].key(&self.keys) == key;
        self.table.find(hash, has_key).map(|slot| *slot as usize)
    }

    /// Adds a slot without a note, and returns its index.
    fn add_slot(&mut self, key: &[u8], hash: u64) -> usize {
        let hash_of_slot = |slot: &u32| hash_of_key(self.slots[*slot as usize].key(&self.keys));
        self.table.insert_unique(hash, self.slots.len() as u32, hash_of_slot);
        reserve_sparingly(&mut self.keys, key.len());
        reserve_sparingly(&mut self.slots, 1);
        let key_start = self.keys.len() as u32;
        self.keys.extend_from_slice(key);
        self.slots.push(Slot {
            key_start,
            key_end: self.keys.len() as u32,
            note: None,
        });
        self.slots.len() - 1
    }

    /// Keeps the memory in proportion to the notes, although keys come and go.
    fn drop_empty_slots_if_many(&mut self) {
        if self.slots.len() - self.note_count <= self.slots.len() / EMPTY_SLOTS_SHARE {
            return;
        }
        let former = std::mem::replace(self, Self::new());
        (self.note_count, self.weight) = (former.note_count, former.weight);
        for slot in former.slots.into_iter().filter(|slot| slot.note.is_some()) {
            let key = slot.key(&former.keys);
            let at = self.add_slot(key, hash_of_key(key));
            self.slots[at].note = slot.note;
        }
    }

    fn refuse(&mut self) {
        self.refusals += 1;
        if self.refusals > REFUSALS_PER_NOTE_MAX * self.note_count {
            *self = Self::new();
        }
    }
}

/// Makes room for `additional` items. Grows by a quarter: doubling could nearly double the memory of the cache.
fn reserve_sparingly<T>(items: &mut Vec<T>, additional: usize) {
    if items.capacity() - items.len() < additional {
        items.reserve_exact(additional + items.len() / 4);
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    const BYTES_PER_KEY: usize = Part::<u64>::SLOT_BYTES + size_of::<u64>();

    /// Writes each key once, as the layer does; returns how many had a note.
    fn write_all(notes: &mut Notes<u64>, keys: Range<u64>) -> usize {
        let mut found = 0;
        for number in keys {
            let key = number.to_be_bytes();
            if let Some(note) = notes.get(&key, hash_of_key(&key)) {
                assert_eq!(*note, number);
                found += 1;
            }
            notes.set(&key, hash_of_key(&key), Some(number));
        }
        found
    }

    #[test]
    fn all_parts_are_used_and_none_exceeds_its_share() {
        let mut notes = Notes::new(3 * PART_BYTES);
        let places = 3 * (PART_BYTES / BYTES_PER_KEY);
        write_all(&mut notes, 0..2 * places as u64);
        assert_eq!(write_all(&mut notes, 0..2 * places as u64), places);
    }

    #[test]
    fn a_full_cache_follows_other_keys_in_the_end() {
        let mut notes = Notes::new(100 * BYTES_PER_KEY);
        write_all(&mut notes, 0..100);
        let rounds = (0..20).map(|_| write_all(&mut notes, 100..200));
        let found: Vec<_> = rounds.collect();
        assert_eq!((found[10], found[19]), (0, 100));
    }

    #[test]
    fn keys_that_come_and_go_neither_fill_the_cache_nor_displace_others() {
        let mut notes = Notes::new(1000 * BYTES_PER_KEY);
        write_all(&mut notes, 0..100);
        for number in 100..5000 {
            write_all(&mut notes, number..number + 1);
            assert_eq!(notes.count(), 101);
            notes.set(&number.to_be_bytes(), hash_of_key(&number.to_be_bytes()), None);
            assert!(notes.parts[0].bytes() < 150 * BYTES_PER_KEY);
        }
        assert_eq!(write_all(&mut notes, 0..100), 100);
    }

    #[test]
    fn removed_rows_soon_give_way() {
        let mut notes = Notes::new(100 * BYTES_PER_KEY);
        write_all(&mut notes, 0..100);
        for key in (1..100_u64).map(u64::to_be_bytes) {
            notes.set(&key, hash_of_key(&key), None);
        }
        write_all(&mut notes, 100..200);
        assert!(write_all(&mut notes, 100..200) > 50);
    }

    #[test]
    fn a_note_is_replaced_and_removed_also_when_the_cache_is_full() {
        let mut notes = Notes::new(BYTES_PER_KEY);
        let key = [1; 8];
        for note in [Some(1_u64), Some(2), None, Some(3)] {
            notes.set(&key, hash_of_key(&key), note);
            assert_eq!(notes.get(&key, hash_of_key(&key)).copied(), note);
        }
    }

    #[test]
    fn the_weight_of_notes_counts_and_one_that_is_too_heavy_leaves_none() {
        let mut notes = Notes::weighing(2 * BYTES_PER_KEY + 100, |note: &u64| *note as usize);
        let mut set = |number: u8, weight| {
            let key = [number; 8];
            notes.set(&key, hash_of_key(&key), Some(weight));
            notes.get(&key, hash_of_key(&key)).is_some()
        };
        let kept = [(1, 60), (2, 41), (2, 40), (1, 61), (2, 100)].map(|(number, weight)| set(number, weight));
        assert_eq!(kept, [true, false, true, false, true]);
    }

    #[test]
    fn keys_with_the_same_hash_have_their_own_notes() {
        let mut notes = Notes::new(PART_BYTES);
        notes.set(b"a", 7, Some(1));
        assert_eq!(notes.get(b"b", 7), None);
        notes.set(b"b", 7, Some(2));
        assert_eq!((notes.get(b"a", 7), notes.get(b"b", 7)), (Some(&1), Some(&2)));
    }

    #[test]
    fn a_cache_without_memory_keeps_nothing() {
        let mut notes = Notes::new(0);
        write_all(&mut notes, 0..3);
        assert_eq!(write_all(&mut notes, 0..3), 0);
    }
}
