//! Tombstones of deleted topics (kind 0x11), and their index by age (kind 0x14).
//!
//! A tombstone prevents a late older write from restoring the value, and informs a resuming subscriber of the deletion.
//! A topic has a record or a tombstone or neither, never both.
//!
//! | offset | bytes | field of the tombstone |
//! |---|---|---|
//! | 0 | 1 | format version: 2 for the expiry of a value, 3 for a deletion by a source, otherwise 1 |
//! | 1 | 8 | revision of the delete |
//! | 9 | 4 | ordinal of the topic within its revision |
//! | 13 | 8 | timestamp of the delete, microseconds since the Unix epoch |
//! | 21 | 8 | log time of the delete, microseconds since the Unix epoch |
//! | 29 | 8 | in version 2: the time at which the value expired, microseconds since the Unix epoch |
//! | 29 | 8 | in version 3: the hash of the source's publisher |
//! | 29 or 37 | 4 | the [tie number](crate::control::tie_of), unless it is 0 |
//!
//! | key of kind 0x14 | value |
//! |---|---|
//! | revision u64, ordinal u32 of the delete | stored topic |

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::KeyKind;
use super::change::{position_key, position_of_key};
use super::record::FormatError;
use crate::control::with_tie;
use crate::metadata::Metadata;
use crate::position::MessagePosition;
use crate::publisher::SOURCE_PREFIX;

const VERSION: u8 = 1;
const VERSION_EXPIRED: u8 = 2;
const VERSION_OF_SOURCE: u8 = 3;
const BYTES: usize = 29;
const LONG_BYTES: usize = BYTES + 8;
const TIE_BYTES: usize = 4;

/// A tombstone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tombstone {
    /// Revision of the delete.
    pub revision: u64,
    /// Place of the topic among the topics that its revision changed.
    pub ordinal: u32,
    /// Timestamp of the delete, microseconds since the Unix epoch.
    pub timestamp_us: u64,
    /// Log time of the delete, microseconds since the Unix epoch: the beginning of its retention.
    pub deleted_at_us: u64,
    /// The time at which the value expired, if no client has deleted it.
    /// It is 0 for a [withdrawn](crate::state::DeleteCause::Withdrawn) value.
    pub expired_at_us: Option<u64>,
    /// [`Tombstone::source_of`] the publisher of the delete. A sink of the latest values must not send it back to its broker.
    pub source: Option<u64>,
    /// The [tie number](crate::control::tie_of) of the delete.
    pub tie: u32,
}

impl Tombstone {
    /// The hash of `publisher`, if that is a source.
    #[must_use]
    pub fn source_of(publisher: &[u8]) -> Option<u64> {
        publisher
            .starts_with(SOURCE_PREFIX.as_bytes())
            .then(|| xxh3_64(publisher))
    }

    /// The position of the delete among all messages.
    #[must_use]
    pub const fn position(&self) -> MessagePosition {
        MessagePosition {
            revision: self.revision,
            ordinal: self.ordinal,
        }
    }

    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        self.with_bytes(Bytes::copy_from_slice)
    }

    /// Passes the stored form to `visit`, on the stack.
    pub(crate) fn with_bytes<R>(self, visit: impl FnOnce(&[u8]) -> R) -> R {
        let mut bytes = [VERSION; LONG_BYTES + TIE_BYTES];
        bytes[1..9].copy_from_slice(&self.revision.to_be_bytes());
        bytes[9..13].copy_from_slice(&self.ordinal.to_be_bytes());
        bytes[13..21].copy_from_slice(&self.timestamp_us.to_be_bytes());
        bytes[21..BYTES].copy_from_slice(&self.deleted_at_us.to_be_bytes());
        let further = match (self.expired_at_us, self.source) {
            (Some(expired_at_us), _) => Some((VERSION_EXPIRED, expired_at_us)),
            (None, Some(source)) => Some((VERSION_OF_SOURCE, source)),
            (None, None) => None,
        };
        let mut length = BYTES;
        if let Some((version, further)) = further {
            bytes[0] = version;
            bytes[BYTES..LONG_BYTES].copy_from_slice(&further.to_be_bytes());
            length = LONG_BYTES;
        }
        if self.tie > 0 {
            bytes[length..length + TIE_BYTES].copy_from_slice(&self.tie.to_be_bytes());
            length += TIE_BYTES;
        }
        visit(&bytes[..length])
    }

    /// The metadata with which a link passes the deletion on.
    #[must_use]
    pub fn metadata(&self) -> Metadata {
        with_tie(&Metadata::empty(), self.tie)
    }

    /// Reads the stored form.
    ///
    /// # Errors
    /// The bytes are not a tombstone: storage is damaged, or a newer version wrote it.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        let (bytes, tie) = match bytes.split_last_chunk() {
            Some((head, tie)) if matches!(head.len(), BYTES | LONG_BYTES) && *tie != [0; TIE_BYTES] => {
                (head, u32::from_be_bytes(*tie))
            }
            _ => (bytes, 0),
        };
        let (version, rest) = match (bytes, bytes.len()) {
            ([version @ VERSION, rest @ ..], BYTES)
            | ([version @ (VERSION_EXPIRED | VERSION_OF_SOURCE), rest @ ..], LONG_BYTES) => (*version, rest),
            ([VERSION..=VERSION_OF_SOURCE, ..], _) => return Err(FormatError::new("tombstone", "has a wrong length")),
            _ => return Err(FormatError::new("tombstone", "has an unknown version")),
        };
        let u64_at = |at: usize| u64::from_be_bytes(std::array::from_fn(|i| rest[at + i]));
        Ok(Self {
            revision: u64_at(0),
            ordinal: u32::from_be_bytes(std::array::from_fn(|i| rest[8 + i])),
            timestamp_us: u64_at(12),
            deleted_at_us: u64_at(20),
            expired_at_us: (version == VERSION_EXPIRED).then(|| u64_at(28)),
            source: (version == VERSION_OF_SOURCE).then(|| u64_at(28)),
            tie,
        })
    }
}

/// Key of the tombstone of a stored topic.
#[must_use]
pub fn tombstone_key(stored_topic: &[u8]) -> Bytes {
    let mut key = Vec::with_capacity(1 + stored_topic.len());
    key.push(KeyKind::Tombstone as u8);
    key.extend_from_slice(stored_topic);
    Bytes::from(key)
}

/// Key of a tombstone in the index by age.
#[must_use]
pub fn tombstone_age_key(position: MessagePosition) -> Bytes {
    position_key(KeyKind::TombstoneAge, position)
}

/// Position of a key of kind 0x14.
///
/// # Errors
/// The key is malformed.
pub fn tombstone_age_of_key(key: &[u8]) -> Result<MessagePosition, FormatError> {
    position_of_key(KeyKind::TombstoneAge, key)
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(revision: u64, ordinal: u32) -> MessagePosition {
        MessagePosition { revision, ordinal }
    }

    const TOMBSTONE: Tombstone = Tombstone {
        revision: 1,
        ordinal: 2,
        timestamp_us: 3,
        deleted_at_us: 4,
        expired_at_us: None,
        source: None,
        tie: 0,
    };

    #[test]
    fn fields_come_back_as_they_went() {
        let bytes = TOMBSTONE.encode();
        assert_eq!(bytes[..13], [1, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 2]);
        assert_eq!(Tombstone::parse(&bytes), Ok(TOMBSTONE));
        let expiry = Tombstone {
            expired_at_us: Some(5),
            ..TOMBSTONE
        };
        assert_eq!(expiry.encode(), [&[2], &bytes[1..], &5_u64.to_be_bytes()].concat());
        assert_eq!(Tombstone::parse(&expiry.encode()), Ok(expiry));
        let imported = Tombstone {
            source: Some(6),
            ..TOMBSTONE
        };
        assert_eq!(imported.encode(), [&[3], &bytes[1..], &6_u64.to_be_bytes()].concat());
        assert_eq!(Tombstone::parse(&imported.encode()), Ok(imported));
        for untied in [TOMBSTONE, imported] {
            let tied = Tombstone { tie: 7, ..untied };
            assert_eq!(tied.encode(), [&untied.encode()[..], &[0, 0, 0, 7]].concat());
            assert_eq!(Tombstone::parse(&tied.encode()), Ok(tied));
        }
    }

    #[test]
    fn other_bytes_are_refused() {
        let bytes = TOMBSTONE.encode();
        assert!(Tombstone::parse(&bytes[..BYTES - 1]).is_err());
        assert!(Tombstone::parse(&[&bytes[..], &[0]].concat()).is_err());
        assert!(Tombstone::parse(&[&[2], &bytes[1..]].concat()).is_err());
    }

    #[test]
    fn keys_sort_as_their_numbers() {
        assert_eq!(tombstone_key(b"a\0b")[..], *b"\x11a\0b");
        assert!(tombstone_age_key(at(1, u32::MAX)) < tombstone_age_key(at(2, 0)));
        assert_eq!(tombstone_age_of_key(&tombstone_age_key(at(5, 6))), Ok(at(5, 6)));
        assert!(tombstone_age_of_key(&tombstone_key(b"123456789012")).is_err());
    }
}
