//! The changes of a history, in their order. A row describes the versions that its change has stored, so a trim need not read them.
//!
//! ```text
//! version 1 u8 | log time u64 | timestamp u64 | topic | is stored u8 | replaced stamp? | bytes u32 | digest u128
//! ```

use bytes::Bytes;

use super::{JOURNAL, Stamp, VERSION};
use crate::keyspace::FormatError;
use crate::keyspace::record::read_versioned;
use crate::position::MessagePosition;
use crate::topic::TopicName;
use crate::wire::{FieldReader, put_field, put_numbers, put_option};

const POSITION_AT: usize = JOURNAL.len() + 8;
const KEY_BYTES: usize = POSITION_AT + 12;
/// Size of a value without its topic and the replaced stamp.
const FIXED_BYTES: usize = 41;

/// One change of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalRow {
    /// The topic.
    pub topic: TopicName,
    /// Timestamp and position of the change.
    pub stamp: Stamp,
    /// Log time of its commit, microseconds.
    pub committed_at_us: u64,
    /// Whether it has stored itself as a version: it is a deletion, or late.
    pub is_stored: bool,
    /// The value that it has replaced, and stored as a version.
    pub replaced: Option<Stamp>,
    /// Size of the rows of these versions.
    pub bytes: u32,
    /// Their share of the digest.
    pub digest: u128,
}

/// Key of the change at `position` in the history `id`.
#[must_use]
pub fn journal_key(id: u64, position: MessagePosition) -> Bytes {
    [
        &JOURNAL[..],
        &id.to_be_bytes(),
        &position.revision.to_be_bytes(),
        &position.ordinal.to_be_bytes(),
    ]
    .concat()
    .into()
}

/// The bounds `lower <= key < upper` of the changes after `position`.
#[must_use]
pub fn journal_range(id: u64, position: MessagePosition) -> (Bytes, Bytes) {
    (
        journal_key(id, position.next().unwrap_or(position)),
        journal_key(id + 1, MessagePosition::default()),
    )
}

impl JournalRow {
    /// The stamps of the versions that it has stored.
    pub fn versions(&self) -> impl Iterator<Item = Stamp> {
        self.replaced.into_iter().chain(self.is_stored.then_some(self.stamp))
    }

    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(FIXED_BYTES + self.topic.len() + self.replaced.map_or(0, |_| Stamp::BYTES));
        out.push(VERSION);
        put_numbers(&mut out, &[self.committed_at_us, self.stamp.timestamp_us]);
        put_field(&mut out, self.topic.as_bytes());
        out.push(self.is_stored.into());
        put_option(&mut out, self.replaced, Stamp::encode);
        out.extend(self.bytes.to_be_bytes());
        out.extend(self.digest.to_be_bytes());
        out.into()
    }

    /// # Errors
    /// The row is malformed.
    pub fn parse(key: &Bytes, value: &Bytes) -> Result<Self, FormatError> {
        if key.len() != KEY_BYTES {
            return Err(FormatError::new("journal", "has a malformed key"));
        }
        read_versioned(value, VERSION, "journal", |reader| {
            Ok(Self {
                committed_at_us: reader.u64()?,
                stamp: Stamp {
                    timestamp_us: reader.u64()?,
                    position: FieldReader::new(key, POSITION_AT..KEY_BYTES).position()?,
                },
                topic: reader.topic()?,
                is_stored: reader.flag()?,
                replaced: reader.option(Stamp::decode)?,
                bytes: reader.u32()?,
                digest: reader.u128()?,
            })
        })
    }
}
