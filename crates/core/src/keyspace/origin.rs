//! The position of each origin (kind 0x02): a node whose clients' commands arrive in numbered batches.
//!
//! The key is the node id, u64.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 1 | format version: 1, or 2 while a batch is interrupted |
//! | 1 | 8 | current incarnation |
//! | 9 | 8 | nonce with which it was opened |
//! | 17 | 8 | sequence of the next batch |
//! | 25 | 2 | in version 2: number of its commands that are applied, not 0 |

use bytes::Bytes;

use super::KeyKind;
use super::record::FormatError;
use crate::wire::put_numbers;

const VERSION: u8 = 1;
const VERSION_INTERRUPTED: u8 = 2;
const BYTES: usize = 25;

/// The position of an origin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OriginRow {
    /// The node's current incarnation, from 1. Batches of earlier ones are refused.
    pub incarnation: u64,
    /// Random number that the node generated for this incarnation: repeating the request with it has no effect.
    pub nonce: u64,
    /// Sequence of the next accepted batch, from 1.
    pub next_sequence: u64,
    /// Number of commands of that batch that earlier entries have applied.
    pub applied_count: u16,
}

impl OriginRow {
    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut bytes = Vec::with_capacity(BYTES + 2);
        bytes.push(VERSION);
        put_numbers(&mut bytes, &[self.incarnation, self.nonce, self.next_sequence]);
        if self.applied_count > 0 {
            bytes[0] = VERSION_INTERRUPTED;
            bytes.extend_from_slice(&self.applied_count.to_be_bytes());
        }
        bytes.into()
    }

    /// Reads the stored form.
    ///
    /// # Errors
    /// The bytes are not an origin row: storage is damaged, or a newer version wrote it.
    pub fn parse(bytes: &[u8]) -> Result<Self, FormatError> {
        let wrong_length = || FormatError::new("origin", "has a wrong length");
        let ([version, rest @ ..], tail) = bytes.split_first_chunk::<BYTES>().ok_or_else(wrong_length)?;
        let applied_count = match (*version, tail) {
            (VERSION, []) => 0,
            (VERSION_INTERRUPTED, &[high, low]) if tail != [0, 0] => u16::from_be_bytes([high, low]),
            (VERSION | VERSION_INTERRUPTED, _) => return Err(wrong_length()),
            _ => return Err(FormatError::new("origin", "has an unknown version")),
        };
        let u64_at = |at: usize| u64::from_be_bytes(std::array::from_fn(|i| rest[at + i]));
        Ok(Self {
            incarnation: u64_at(0),
            nonce: u64_at(8),
            next_sequence: u64_at(16),
            applied_count,
        })
    }
}

/// Key of the row of a node.
#[must_use]
pub fn origin_key(node_id: u64) -> Bytes {
    Bytes::copy_from_slice(&origin_key_bytes(node_id))
}

/// Key of the row of a node, on the stack.
pub(crate) fn origin_key_bytes(node_id: u64) -> [u8; 9] {
    let mut key = [KeyKind::Origin as u8; 9];
    key[1..].copy_from_slice(&node_id.to_be_bytes());
    key
}

/// Node id of a key of kind 0x02.
///
/// # Errors
/// The key is malformed.
pub fn origin_of_key(key: &[u8]) -> Result<u64, FormatError> {
    match key.split_first() {
        Some((kind, id)) if *kind == KeyKind::Origin as u8 => id
            .try_into()
            .map(u64::from_be_bytes)
            .map_err(|_| FormatError::new("origin", "has a malformed key")),
        _ => Err(FormatError::new("origin", "has a malformed key")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_and_keys_come_back_as_they_went() {
        let row = OriginRow {
            incarnation: 1,
            nonce: 2,
            next_sequence: 3,
            applied_count: 0,
        };
        assert_eq!(OriginRow::parse(&row.encode()), Ok(row));
        assert_eq!(origin_of_key(&origin_key(77)), Ok(77));
        assert_eq!(origin_key(1)[..], [2, 0, 0, 0, 0, 0, 0, 0, 1]);
    }

    #[test]
    fn other_bytes_are_refused() {
        let row = OriginRow {
            incarnation: 1,
            nonce: 2,
            next_sequence: 3,
            applied_count: 0,
        }
        .encode();
        assert!(OriginRow::parse(&row[1..]).is_err());
        assert!(OriginRow::parse(&[&[9], &row[1..]].concat()).is_err());
        assert!(origin_of_key(&origin_key(1)[1..]).is_err());
        assert!(origin_of_key(&[]).is_err());
    }
}
