//! Partitions: rows that are only added, never change, and are then dropped together.
//!
//! A store may keep each partition in files of its own, so that no compaction of other rows copies it, and dropping it costs nothing. In
//! return, a partition has weaker guarantees:
//!
//! - Its rows may become durable before the rest of their write. So after a crash, it may have rows of a write that was lost.
//! - A partition that was dropped may come back after a crash, until it is dropped again.

use bytes::Bytes;

/// The first byte of the keys of all partitions. No other key begins with this or a greater byte.
pub const PARTITION_KIND: u8 = 0x51;

const ID_BYTES: usize = 17;

/// The bytes with which all keys of a partition begin. The byte after them is not 0xFF.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionId([u8; ID_BYTES]);

impl PartitionId {
    /// The partition with this `number` among those of `owner`.
    #[must_use]
    pub const fn new(owner: u64, number: u64) -> Self {
        let (mut bytes, both) = (
            [PARTITION_KIND; ID_BYTES],
            (owner as u128) << u64::BITS | number as u128,
        );
        bytes.split_at_mut(1).1.copy_from_slice(&both.to_be_bytes());
        Self(bytes)
    }

    /// The partition of the row with `key`, if it is in one.
    #[must_use]
    pub fn of_key(key: &[u8]) -> Option<Self> {
        key.first_chunk()
            .filter(|id| id[0] == PARTITION_KIND)
            .copied()
            .map(Self)
    }

    /// The beginning of its keys.
    #[must_use]
    pub const fn prefix(&self) -> &[u8] {
        &self.0
    }

    /// A key after all of its own, and before those of the next partition.
    #[must_use]
    pub fn end(&self) -> Bytes {
        [self.prefix(), &[u8::MAX]].concat().into()
    }
}
