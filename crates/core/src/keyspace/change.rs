//! The latest change of each topic, by position (kind 0x12): the index for change feeds and resuming subscribers.
//!
//! | key | value |
//! |---|---|
//! | revision u64, ordinal u32 | stored topic |
//!
//! Each topic with a record or a tombstone has exactly one row, at the revision and ordinal stored there. A later
//! change of the topic moves the row, so the index is ordered by the last changes and never longer than the keyspace.

use bytes::Bytes;

use super::KeyKind;
use super::record::FormatError;
use crate::position::MessagePosition;

pub(crate) const POSITION_BYTES: usize = 1 + 8 + 4;

/// Key of the change at `position`.
#[must_use]
pub fn change_key(position: MessagePosition) -> Bytes {
    position_key(KeyKind::Change, position)
}

/// Position of a key of kind 0x12.
///
/// # Errors
/// The key is malformed.
pub fn change_of_key(key: &[u8]) -> Result<MessagePosition, FormatError> {
    position_of_key(KeyKind::Change, key)
}

/// `kind`, revision and ordinal.
pub(super) fn position_key(kind: KeyKind, position: MessagePosition) -> Bytes {
    Bytes::from_owner(position_bytes(kind, position))
}

/// As [`position_key`], without an allocation.
pub(crate) fn position_bytes(kind: KeyKind, position: MessagePosition) -> [u8; POSITION_BYTES] {
    let mut key = [0; POSITION_BYTES];
    key[0] = kind as u8;
    key[1..9].copy_from_slice(&position.revision.to_be_bytes());
    key[9..].copy_from_slice(&position.ordinal.to_be_bytes());
    key
}

pub(super) fn position_of_key(kind: KeyKind, key: &[u8]) -> Result<MessagePosition, FormatError> {
    match <[u8; POSITION_BYTES]>::try_from(key) {
        Ok([first, revision @ .., o0, o1, o2, o3]) if first == kind as u8 => Ok(MessagePosition {
            revision: u64::from_be_bytes(revision),
            ordinal: u32::from_be_bytes([o0, o1, o2, o3]),
        }),
        _ => Err(FormatError::new("index by revision", "has a malformed key")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(revision: u64, ordinal: u32) -> MessagePosition {
        MessagePosition { revision, ordinal }
    }

    #[test]
    fn keys_sort_as_their_numbers() {
        assert_eq!(change_key(at(1, 2))[..], [0x12, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 2]);
        assert!(change_key(at(1, u32::MAX)) < change_key(at(2, 0)));
        assert!(change_key(at(255, 0)) < change_key(at(256, 0)));
    }

    #[test]
    fn keys_return_to_their_position() {
        assert_eq!(change_of_key(&change_key(at(u64::MAX, 7))), Ok(at(u64::MAX, 7)));
        assert!(change_of_key(&change_key(at(1, 2))[..12]).is_err());
        assert!(change_of_key(&position_key(KeyKind::TombstoneAge, at(1, 2))).is_err());
    }
}
