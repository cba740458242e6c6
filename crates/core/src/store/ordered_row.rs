//! The rows of an ordered layer, in little memory.
//!
//! The [head](super::head) of a row contains the whole key of a message. Beside it the node of the tree has only a pointer: nodes are
//! often half empty, and are copied after each snapshot.

use std::cmp::Ordering;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use equivalent::{Comparable, Equivalent};

use super::head::{Head, SearchKey, head_of};

/// A key and a value of up to this size together are copied into one allocation.
pub(super) const PACKED_BYTES_MAX: usize = 512;
/// The [`RowState`] and the length of the key (u16).
const PACKED_HEADER_BYTES: usize = 3;
/// Memory of a packed row in addition to its key and value, bytes: its share of a node, and the overhead of its allocation.
pub(super) const PACKED_OVERHEAD_BYTES: usize = 96;
/// The same for a row whose key and value have allocations of their own.
pub(super) const SEPARATE_OVERHEAD_BYTES: usize = 160;

/// Whether a key has a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RowState {
    /// It has one.
    Value,
    /// It has one, and does not exist below this layer: if it is removed, the row is dropped.
    New,
    /// It is removed.
    Removed,
}

impl RowState {
    /// The inverse of `as u8`.
    pub(super) const fn of_byte(byte: u8) -> Self {
        match byte {
            0 => Self::Value,
            1 => Self::New,
            _ => Self::Removed,
        }
    }
}

/// A changed key with its value. Rows are compared by their keys alone. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct OrderedRow {
    head: Head,
    body: Body,
}

#[derive(Debug, Clone)]
enum Body {
    /// Header, key and value.
    Packed(Arc<[u8]>),
    Large(Arc<LargeRow>),
}

#[derive(Debug)]
struct LargeRow {
    state: RowState,
    key: Bytes,
    value: Bytes,
}

impl OrderedRow {
    /// The row of a removed key.
    pub(super) fn removed(key: &[u8]) -> Self {
        Self::new(key, RowState::Removed, &Bytes::new())
    }

    /// A large `value` is stored without copying.
    pub(super) fn new(key: &[u8], state: RowState, value: &Bytes) -> Self {
        let body = if key.len() + value.len() <= PACKED_BYTES_MAX {
            let mut packed = [0; PACKED_HEADER_BYTES + PACKED_BYTES_MAX];
            let (value_at, [low, high]) = (PACKED_HEADER_BYTES + key.len(), (key.len() as u16).to_le_bytes());
            packed[..PACKED_HEADER_BYTES].copy_from_slice(&[state as u8, low, high]);
            packed[PACKED_HEADER_BYTES..value_at].copy_from_slice(key);
            packed[value_at..value_at + value.len()].copy_from_slice(value);
            Body::Packed(packed[..value_at + value.len()].into())
        } else {
            let (key, value) = (Bytes::copy_from_slice(key), value.clone());
            Body::Large(Arc::new(LargeRow { state, key, value }))
        };
        let head = head_of(key);
        Self { head, body }
    }

    /// Key and value.
    #[inline]
    fn parts(&self) -> (&[u8], &[u8]) {
        match &self.body {
            Body::Packed(packed) => {
                let key_bytes = u16::from_le_bytes([packed[1], packed[2]]);
                packed[PACKED_HEADER_BYTES..].split_at(key_bytes.into())
            }
            Body::Large(row) => (&row.key, &row.value),
        }
    }

    pub(super) fn state(&self) -> RowState {
        match &self.body {
            Body::Packed(packed) => RowState::of_byte(packed[0]),
            Body::Large(row) => row.state,
        }
    }

    #[inline]
    pub(super) fn key(&self) -> &[u8] {
        self.parts().0
    }

    /// `None` if the key is removed.
    pub(super) fn value(&self) -> Option<&[u8]> {
        (self.state() != RowState::Removed).then(|| self.parts().1)
    }

    /// Key and value, without copying them; `None` if the key is removed.
    pub(super) fn to_pair(&self) -> Option<(Bytes, Bytes)> {
        (self.state() != RowState::Removed).then(|| match &self.body {
            Body::Packed(packed) => {
                let mut value = Bytes::from_owner(Arc::clone(packed));
                value.advance(PACKED_HEADER_BYTES);
                (value.split_to(self.key().len()), value)
            }
            Body::Large(row) => (row.key.clone(), row.value.clone()),
        })
    }

    /// Its approximate memory, bytes.
    pub(super) fn bytes(&self) -> usize {
        match &self.body {
            Body::Packed(packed) => packed.len() - PACKED_HEADER_BYTES + PACKED_OVERHEAD_BYTES,
            Body::Large(row) => row.key.len() + row.value.len() + SEPARATE_OVERHEAD_BYTES,
        }
    }

    /// Drops a row that has left its layer, and returns the memory to deduct. An inner node of the tree may still have the row as a
    /// separator, which matters only if it is large.
    pub(super) fn release(self) -> usize {
        match &self.body {
            Body::Large(row) if Arc::strong_count(row) > 1 => 0,
            _ => self.bytes(),
        }
    }
}

impl Ord for OrderedRow {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        self.head.cmp(&other.head).then_with(|| self.key().cmp(other.key()))
    }
}

impl PartialOrd for OrderedRow {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for OrderedRow {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for OrderedRow {}

impl Equivalent<OrderedRow> for SearchKey<'_> {
    fn equivalent(&self, row: &OrderedRow) -> bool {
        self.compare(row).is_eq()
    }
}

impl Comparable<OrderedRow> for SearchKey<'_> {
    #[inline]
    fn compare(&self, row: &OrderedRow) -> Ordering {
        self.head.cmp(&row.head).then_with(|| self.key.cmp(row.key()))
    }
}

const _: () = assert!(size_of::<OrderedRow>() <= 32 && PACKED_BYTES_MAX <= u16::MAX as usize);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::head::{HEAD_BYTES, TreeKey};

    #[test]
    fn heads_keep_the_order_of_their_keys() {
        let ends: [&[u8]; 5] = [b"", b"\x01", b"\x01\0", b"\x01\xFF", b"\xFF"];
        let lengths = (0..=HEAD_BYTES + 1).chain([PACKED_BYTES_MAX - 1]);
        let keys: Vec<_> = (lengths.flat_map(|zeros| ends.map(|end| [&vec![0; zeros], end].concat()))).collect();
        let row = |key: &[u8]| OrderedRow::new(key, RowState::Value, &Bytes::from_static(b"\x01"));
        let tree_key = |key: &[u8]| TreeKey::new(Bytes::copy_from_slice(key));
        for one in &keys {
            for other in &keys {
                assert_eq!(row(one).cmp(&row(other)), one.cmp(other));
                assert_eq!(SearchKey::new(one).compare(&row(other)), one.cmp(other));
                assert_eq!(tree_key(one).cmp(&tree_key(other)), one.cmp(other));
                assert_eq!(SearchKey::new(one).compare(&tree_key(other)), one.cmp(other));
            }
        }
    }

    #[test]
    fn packed_and_large_rows_return_their_contents() {
        let sizes = [0, 1, 255, 256, 257, PACKED_BYTES_MAX, PACKED_BYTES_MAX + 1];
        for (key_bytes, value_bytes) in sizes.into_iter().flat_map(|key| sizes.map(|value| (key, value))) {
            let (key, value) = (Bytes::from(vec![1; key_bytes]), Bytes::from(vec![2; value_bytes]));
            for state in [RowState::Value, RowState::New] {
                let row = OrderedRow::new(&key, state, &value);
                assert_eq!((row.state(), row.key(), row.value()), (state, &*key, Some(&*value)));
                assert_eq!(row.to_pair(), Some((key.clone(), value.clone())));
            }
            let removed = OrderedRow::removed(&key);
            assert_eq!((removed.key(), removed.value(), removed.to_pair()), (&*key, None, None));
        }
    }
}
