//! The kinds of key.

use strum::VariantArray;

/// The first byte of every key. The values are part of the format: never changed, never used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, VariantArray)]
#[repr(u8)]
pub enum KeyKind {
    /// Counters and other single values.
    Meta = 0x01,
    /// The position of each origin.
    Origin = 0x02,
    /// The desired membership, and join tokens.
    Member = 0x08,
    /// Users, roles, tokens, and whether their rules apply.
    Security = 0x09,
    /// The defaults of a subtree.
    Defaults = 0x0A,
    /// The definitions of a view.
    Catalog = 0x0B,
    /// The setting of presence, and the topics of connected clients.
    Presence = 0x0C,
    /// The quota of a subtree.
    Quota = 0x0D,
    /// A keep rule.
    Keep = 0x0E,
    /// Index: the names of records and tombstones, by their levels.
    Name = 0x0F,
    /// A topic's record.
    Topic = 0x10,
    /// The remains of a deleted topic.
    Tombstone = 0x11,
    /// Index: the latest change of each topic, by revision.
    Change = 0x12,
    /// Index: expiring records, by time.
    Expiry = 0x13,
    /// Index: tombstones, by revision.
    TombstoneAge = 0x14,
    /// A client's session.
    Session = 0x20,
    /// A subscription of a session.
    Subscription = 0x21,
    /// The will of a session.
    Will = 0x22,
    /// A group of a shared subscription, or the backlog of a filter.
    Group = 0x23,
    /// A message stored for sessions that have not received it.
    Message = 0x24,
    /// The outcome of a command with an idempotency key.
    Receipt = 0x30,
    /// Databases and their documents.
    Sync = 0x40,
    /// The credentials of a job.
    Secret = 0x41,
    /// Histories and their changes.
    History = 0x50,
    /// The earlier values of large histories.
    Partition = crate::store::PARTITION_KIND,
}

impl KeyKind {
    /// Every kind, in key order.
    pub const ALL: [Self; Self::VARIANTS.len()] = *Self::VARIANTS.as_array().unwrap();

    /// The kind with this byte.
    pub fn from_u8(byte: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| *kind as u8 == byte)
    }

    /// The kind of `key`.
    pub fn of_key(key: &[u8]) -> Option<Self> {
        key.first().copied().and_then(Self::from_u8)
    }

    /// The bounds of all keys of this kind: `lower <= key < upper`.
    pub fn range(self) -> ([u8; 1], [u8; 1]) {
        // 0xFF is not a kind, and this line does not compile if one gets that value.
        ([self as u8], [self as u8 + 1])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_and_kinds_are_one_to_one() {
        for byte in 0..=u8::MAX {
            if let Some(kind) = KeyKind::from_u8(byte) {
                assert_eq!(kind as u8, byte);
            }
        }
        assert!(KeyKind::ALL.is_sorted());
        assert_eq!((0..=u8::MAX).filter_map(KeyKind::from_u8).count(), KeyKind::ALL.len());
        assert_eq!(KeyKind::of_key(b"\x10a"), Some(KeyKind::Topic));
        assert_eq!(KeyKind::of_key(b""), None);
    }

    #[test]
    fn a_range_holds_its_kind_alone() {
        for kind in KeyKind::ALL {
            let (lower, upper) = kind.range();
            for other in KeyKind::ALL {
                let inside = |key: &[u8]| key >= &lower[..] && key < &upper[..];
                assert_eq!(inside(&[other as u8]), other == kind);
                assert_eq!(inside(&[other as u8, 0xFF, 0xFF]), other == kind);
            }
        }
    }
}
