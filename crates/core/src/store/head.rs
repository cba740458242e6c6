//! Keys of search trees that are compared quickly.
//!
//! A search compares some twenty keys, and each lies elsewhere in memory. So the first bytes of a key, its *head*, are copied into the
//! node of the tree.

use std::cmp::Ordering;

use bytes::Bytes;
use equivalent::{Comparable, Equivalent};

pub(super) const HEAD_BYTES: usize = 16;

/// The first bytes of a key as big-endian numbers, padded with zeros. Unlike a `u128`, they add no padding to the rows.
pub(super) type Head = (u64, u64);

pub(super) fn head_of(key: &[u8]) -> Head {
    let (mut head, length) = ([0; HEAD_BYTES], key.len().min(HEAD_BYTES));
    head[..length].copy_from_slice(&key[..length]);
    let head = u128::from_be_bytes(head);
    ((head >> u64::BITS) as u64, head as u64)
}

/// A key to search for.
pub(crate) struct SearchKey<'a> {
    pub(super) head: Head,
    pub(super) key: &'a [u8],
}

impl<'a> SearchKey<'a> {
    pub(crate) fn new(key: &'a [u8]) -> Self {
        let head = head_of(key);
        Self { head, key }
    }
}

/// A key in a tree. It has the order of its bytes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct TreeKey {
    head: Head,
    key: Bytes,
}

impl TreeKey {
    pub(crate) fn new(key: Bytes) -> Self {
        let head = head_of(&key);
        Self { head, key }
    }

    pub(crate) const fn as_bytes(&self) -> &Bytes {
        &self.key
    }
}

impl Equivalent<TreeKey> for SearchKey<'_> {
    fn equivalent(&self, other: &TreeKey) -> bool {
        self.compare(other).is_eq()
    }
}

impl Comparable<TreeKey> for SearchKey<'_> {
    #[inline]
    fn compare(&self, other: &TreeKey) -> Ordering {
        self.head.cmp(&other.head).then_with(|| self.key.cmp(&other.key[..]))
    }
}
