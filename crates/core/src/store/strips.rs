//! New rows that arrive together and in order, such as the entries of one backlog.
//!
//! A *strip* keeps them side by side in one buffer, and takes one place in a tree. Such rows are mostly deleted in the same order, which only
//! shortens their strip.

use std::ops::Bound;

use bytes::{Buf, Bytes};
use imbl::OrdMap;

/// Memory of a strip in addition to its rows, bytes.
const STRIP_OVERHEAD_BYTES: usize = 256;

/// At least one row. All keys have the same size, and so have all values.
#[derive(Debug, Clone)]
pub struct Strip {
    /// Keys and values, one after another.
    rows: Bytes,
    key_bytes: usize,
    row_bytes: usize,
    /// Its memory, which is freed with its last row.
    bytes: usize,
}

/// A row of a strip.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StripRow<'a> {
    strip: &'a Strip,
    index: usize,
}

impl Strip {
    /// Copies `rows`: keys of `key_bytes`, each followed by a value of `value_bytes`.
    ///
    /// # Panics
    /// If there is no row, or the last is incomplete.
    #[must_use]
    pub fn new(rows: &[u8], key_bytes: usize, value_bytes: usize) -> Self {
        let row_bytes = key_bytes + value_bytes;
        assert!(
            !rows.is_empty() && rows.len().is_multiple_of(row_bytes),
            "a strip consists of whole rows"
        );
        Self {
            rows: Bytes::copy_from_slice(rows),
            key_bytes,
            row_bytes,
            bytes: rows.len() + STRIP_OVERHEAD_BYTES,
        }
    }

    pub(super) fn count(&self) -> usize {
        self.rows.len() / self.row_bytes
    }

    fn row(&self, index: usize) -> StripRow<'_> {
        StripRow { strip: self, index }
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = StripRow<'_>> {
        (0..self.count()).map(|index| self.row(index))
    }

    /// The first and the last key.
    pub(super) fn ends(&self) -> (&[u8], &[u8]) {
        (self.row(0).key(), self.row(self.count() - 1).key())
    }

    /// The number of rows before `key`.
    fn count_below(&self, key: &[u8]) -> usize {
        let (mut low, mut high) = (0, self.count());
        while low < high {
            let middle = low.midpoint(high);
            match self.row(middle).key() < key {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        low
    }
}

impl<'a> StripRow<'a> {
    fn bytes(self) -> &'a [u8] {
        &self.strip.rows[self.index * self.strip.row_bytes..][..self.strip.row_bytes]
    }

    pub(super) fn key(self) -> &'a [u8] {
        &self.bytes()[..self.strip.key_bytes]
    }

    pub(super) fn value(self) -> &'a [u8] {
        &self.bytes()[self.strip.key_bytes..]
    }

    /// Key and value, without copying them.
    pub(super) fn to_pair(self) -> (Bytes, Bytes) {
        let rows = &self.strip.rows;
        (rows.slice_ref(self.key()), rows.slice_ref(self.value()))
    }
}

/// A range of [`Strips`].
pub(super) type StripRows<'a> = Box<dyn DoubleEndedIterator<Item = StripRow<'a>> + 'a>;

/// Strips that do not overlap, by their last keys. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct Strips(OrdMap<Bytes, Strip>);

impl Strips {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the keys of `strip` increase, and no other strip reaches between them.
    pub(super) fn fits(&self, strip: &Strip) -> bool {
        let (first, last) = strip.ends();
        strip.rows().is_sorted_by(|one, next| one.key() < next.key())
            && self.0.get_next(first).is_none_or(|(_, next)| last < next.ends().0)
    }

    /// Adds a strip that [`fits`](Self::fits), and returns its memory.
    pub(super) fn insert(&mut self, strip: Strip) -> usize {
        let bytes = strip.bytes;
        // A copy, since the tree may keep a key after its strip.
        self.0.insert(Bytes::copy_from_slice(strip.ends().1), strip);
        bytes
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<StripRow<'_>> {
        let (_, strip) = self.0.get_next(key)?;
        Some(strip.row(strip.count_below(key))).filter(|row| row.key() == key)
    }

    /// Removes the row with `key` if it is the first of a strip, and returns the memory that this frees.
    pub(super) fn remove_first(&mut self, key: &[u8]) -> Option<usize> {
        let (last, _) = self.0.get_next(key).filter(|(_, strip)| strip.row(0).key() == key)?;
        if last == key {
            return self.0.remove(key).map(|strip| strip.bytes);
        }
        let strip = self.0.get_mut(&last.clone())?;
        strip.rows.advance(strip.row_bytes);
        Some(0)
    }

    /// The rows with `lower <= key < upper`.
    pub(super) fn range(&self, lower: &[u8], upper: Option<&[u8]>) -> StripRows<'_> {
        let last = upper.and_then(|upper| self.0.get_next(upper));
        let end = last.map_or(Bound::Unbounded, |(last, _)| Bound::Included(&last[..]));
        let strips = self.0.range::<_, [u8]>((Bound::Included(lower), end));
        let (lower, upper) = (lower.to_vec(), upper.map(<[u8]>::to_vec));
        Box::new(strips.flat_map(move |(_, strip)| {
            let end = upper.as_ref().map_or(strip.count(), |upper| strip.count_below(upper));
            (strip.count_below(&lower)..end).map(|index| strip.row(index))
        }))
    }

    /// The memory of all strips.
    #[cfg(test)]
    pub(super) fn bytes(&self) -> usize {
        self.0.values().map(|strip| strip.bytes).sum()
    }
}
