//! The changes of a history, in their order. Each describes the versions that it has stored, so a trim need not read them.
//!
//! A row costs more than its bytes, so consecutive changes of one log entry share a row: a *page*. Its key has the position of the last.
//!
//! ```text
//! page    version 1 u8 | log time u64 | count u16 | change*
//! change  stamp | topic | is stored u8 | replaced stamp? | bytes u32 | digest u128
//! ```

use bytes::Bytes;

use super::{JOURNAL, Stamp, VERSION};
use crate::keyspace::FormatError;
use crate::keyspace::record::read_versioned;
use crate::position::MessagePosition;
use crate::topic::TopicName;
use crate::wire::{put_count, put_field, put_numbers, put_option};

/// Size of a page without its changes.
const HEADER_BYTES: usize = 11;

/// One change of a topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalChange {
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
    pub version_bytes: u32,
    /// Their share of the digest; 0 if they are in a partition, which has its own.
    pub version_digest: u128,
}

impl JournalChange {
    /// Its size in a page, without the topic and the replaced stamp.
    pub const FIXED_BYTES: usize = 44;

    /// The stamps of the versions that it has stored in the table `past`.
    pub fn own_rows(&self) -> impl Iterator<Item = Stamp> {
        let versions = self.replaced.into_iter().chain(self.is_stored.then_some(self.stamp));
        versions.filter(|_| self.version_digest != 0)
    }

    /// The size that it adds to its history.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.encoded_bytes() as u64 + u64::from(self.version_bytes)
    }

    fn encoded_bytes(&self) -> usize {
        Self::FIXED_BYTES + self.topic.len() + self.replaced.map_or(0, |_| Stamp::BYTES)
    }
}

fn journal_key(id: u64, position: MessagePosition) -> Bytes {
    [
        &JOURNAL[..],
        &id.to_be_bytes(),
        &position.revision.to_be_bytes(),
        &position.ordinal.to_be_bytes(),
    ]
    .concat()
    .into()
}

/// The bounds `lower <= key < upper` of the pages with changes after `position`. The first may also have earlier ones.
#[must_use]
pub fn journal_range(id: u64, position: MessagePosition) -> (Bytes, Bytes) {
    (
        journal_key(id, position.next().unwrap_or(position)),
        journal_key(id + 1, MessagePosition::default()),
    )
}

/// Key and value of a page of the history `id`; `None` without changes.
#[must_use]
pub fn encode_page(id: u64, changes: &[JournalChange]) -> Option<(Bytes, Bytes)> {
    let last = changes.last()?;
    let bytes = HEADER_BYTES + changes.iter().map(JournalChange::encoded_bytes).sum::<usize>();
    let mut out = Vec::with_capacity(bytes);
    out.push(VERSION);
    put_numbers(&mut out, &[last.committed_at_us]);
    put_count(&mut out, changes.len());
    for change in changes {
        change.stamp.encode(&mut out);
        put_field(&mut out, change.topic.as_bytes());
        out.push(change.is_stored.into());
        put_option(&mut out, change.replaced, Stamp::encode);
        out.extend(change.version_bytes.to_be_bytes());
        out.extend(change.version_digest.to_be_bytes());
    }
    debug_assert_eq!(out.len(), bytes);
    Some((journal_key(id, last.stamp.position), out.into()))
}

/// The changes of a page: at least one.
///
/// # Errors
/// The row is malformed.
pub fn parse_page(key: &Bytes, value: &Bytes) -> Result<Vec<JournalChange>, FormatError> {
    let changes = read_versioned(value, VERSION, "journal", |reader| {
        let committed_at_us = reader.u64()?;
        reader.list(|reader| {
            Ok(JournalChange {
                committed_at_us,
                stamp: Stamp::decode(reader)?,
                topic: reader.topic()?,
                is_stored: reader.flag()?,
                replaced: reader.option(Stamp::decode)?,
                version_bytes: reader.u32()?,
                version_digest: reader.u128()?,
            })
        })
    })?;
    let id = key.strip_prefix(&JOURNAL).and_then(<[u8]>::first_chunk);
    match id.zip(changes.last()) {
        Some((id, last)) if *key == journal_key(u64::from_be_bytes(*id), last.stamp.position) => Ok(changes),
        _ => Err(FormatError::new("journal", "has a malformed key")),
    }
}
