//! Keys of an ordered layer, which are mostly compared without reading their bytes.
//!
//! A search compares some twenty keys, and each lies elsewhere in memory. So the first bytes of a key are copied into the node of the
//! tree. They contain the whole key of a message.

use std::cmp::Ordering;

use bytes::Bytes;
use equivalent::{Comparable, Equivalent};

const HEAD_BYTES: usize = 16;

/// A key, stored as `Bytes` or borrowed for a search. Has the order of its bytes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LayerKey<B = Bytes> {
    /// The first bytes as big-endian numbers, padded with zeros. Unlike a `u128`, they add no padding to the rows.
    head: (u64, u64),
    pub(super) bytes: B,
}

impl<B: AsRef<[u8]>> LayerKey<B> {
    pub(super) fn new(bytes: B) -> Self {
        let (mut head, length) = ([0; HEAD_BYTES], bytes.as_ref().len().min(HEAD_BYTES));
        head[..length].copy_from_slice(&bytes.as_ref()[..length]);
        let head = u128::from_be_bytes(head);
        Self {
            head: ((head >> u64::BITS) as u64, head as u64),
            bytes,
        }
    }
}

impl Equivalent<LayerKey> for LayerKey<&[u8]> {
    fn equivalent(&self, stored: &LayerKey) -> bool {
        self.compare(stored).is_eq()
    }
}

impl Comparable<LayerKey> for LayerKey<&[u8]> {
    #[inline]
    fn compare(&self, stored: &LayerKey) -> Ordering {
        self.head.cmp(&stored.head).then_with(|| {
            if self.bytes.len() <= HEAD_BYTES {
                // One key is the start of the other.
                self.bytes.len().cmp(&stored.bytes.len())
            } else {
                self.bytes.cmp(&stored.bytes)
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_the_order_of_their_bytes() {
        let ends: [&[u8]; 5] = [b"", b"\x01", b"\x01\0", b"\x01\xFF", b"\xFF"];
        let keys = (0..=HEAD_BYTES + 1).flat_map(|zeros| ends.map(|end| [&vec![0; zeros], end].concat()));
        let keys: Vec<_> = keys.map(Bytes::from).collect();
        for one in &keys {
            for other in &keys {
                let stored = LayerKey::new(other.clone());
                assert_eq!(LayerKey::new(one.clone()).cmp(&stored), one.cmp(other));
                assert_eq!(LayerKey::new(&one[..]).compare(&stored), one.cmp(other));
            }
        }
    }
}
