//! Databases and their documents (kind 0x40). The second byte of a key is its [`Table`]; topics are in stored form.
//!
//! | table | rest of the key | value | present while |
//! |---|---|---|---|
//! | 1 Database | topic | [`Database`] | it exists, or is being dropped |
//! | 2 Subtree | topic | [`Subtree`] | documents lie beneath the topic |
//! | 3 Document | topic | [`Document`] | the topic was revised, and its deletion is not too old |
//! | 4 Content | topic, 0xFF, revision | [`Content`] | the revision is a leaf with content, or a listed edit |
//! | 5 Change | topic of a subtree, 0xFF, position | topic of the document | that is its latest change; one row for each subtree above it |
//! | 6 Conflict | topic | empty | the document has several live branches, or listed edits |
//! | 7 Due | log time (u64), key of a document or blob | empty | the leader must tend that row then |
//! | 8 Blob | SHA-256 | [`Blob`] | a content names it, and for an hour without one |
//! | 9 Piece | SHA-256, index (u32) | bytes of an attachment | the blob exists |
//! | 10 Local | topic of a subtree, 0xFF, user (after 0xFE for a reader; only 0xFD if shared), 0xFF, id | [`Local`] | it is shared, or among the last written of its kind and database |
//! | 11 LocalAge | topic of the database, 0xFF, serial (u64) | key of the `_local` document | that exists |
//! | 12 Job, 13 Sink, 14 Source, 16 Alert | name | see [`job`](super::job) | it exists |
//! | 15 Fingerprints | name of a source, 0xFF, bucket (u16) | see [`fingerprints`](super::job::fingerprints) | the bucket has an entry |
//! | 17 AlertObject | name of an alert, 0xFF, levels (u16), root | see [`alert`](super::job::alert) | the alert is pending or raised for the object |
//! | 18 Outage | nothing | [`Lapses`](super::job::lapse::Lapses) | the cluster has had one, from level 7 |
//! | 19 Cancellations | nothing | see `keyspace/cancellation.rs` | a tenant was removed at level 8 |
//!
//! Values with a type begin with the version 1 (u8). UTF-8 never contains 0xFD to 0xFF.

mod blob;
mod database;
mod document;
mod local;

use bytes::Bytes;

pub use self::blob::{Blob, blob_key, piece_key};
pub use self::database::{Database, Phase, Subtree};
pub use self::document::{Document, LostEdit, change_key, content_key, position_of_key};
pub use self::local::{Local, local_age_key};
pub(crate) use self::local::{local_ranges, subtree_of_local};
use super::topic::{STORED_SEPARATOR, STORED_SUBTREE_END, stored_topic, topic_of_stored};
use super::{FormatError, KeyKind, TopicRecord};
use crate::sync::Content;
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader};

const VERSION: u8 = 1;

/// Ends a text within a key.
const END: &[u8] = &[0xFF];

const MALFORMED: FormatError = FormatError::new("row of a database", "is malformed");

/// The second byte of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the module describes them")]
pub enum Table {
    Database = 1,
    Subtree = 2,
    Document = 3,
    Content = 4,
    Change = 5,
    Conflict = 6,
    Due = 7,
    Blob = 8,
    Piece = 9,
    Local = 10,
    LocalAge = 11,
    Job = 12,
    Sink = 13,
    Source = 14,
    Fingerprints = 15,
    Alert = 16,
    AlertObject = 17,
    Outage = 18,
    Cancellations = 19,
}

impl Table {
    /// The key whose rest is `parts`.
    #[must_use]
    pub fn key(self, parts: &[&[u8]]) -> Bytes {
        let mut key = Vec::with_capacity(2 + parts.iter().map(|part| part.len()).sum::<usize>());
        key.extend([KeyKind::Sync as u8, self as u8]);
        parts.iter().for_each(|part| key.extend_from_slice(part));
        key.into()
    }

    /// The key of `topic`.
    #[must_use]
    pub fn key_of(self, topic: &TopicName) -> Bytes {
        self.key(&[&stored_topic(topic)])
    }

    /// The rest of `key`, if it belongs to this table.
    #[must_use]
    pub fn rest(self, key: &[u8]) -> Option<&[u8]> {
        key.strip_prefix(&[KeyKind::Sync as u8, self as u8])
    }

    /// The inverse of [`key_of`](Self::key_of).
    ///
    /// # Errors
    /// The key is malformed.
    pub fn topic_of(self, key: &[u8]) -> Result<TopicName, FormatError> {
        self.rest(key).and_then(topic_of_stored).ok_or(MALFORMED)
    }

    /// The bounds `lower <= key < upper` of the table.
    #[must_use]
    pub fn range(self) -> (Bytes, Bytes) {
        (self.key(&[]), vec![KeyKind::Sync as u8, self as u8 + 1].into())
    }

    /// The bounds of the topics that have an id in `subtree`: neither `home` nor `home/` has one in `home`.
    #[must_use]
    pub fn range_beneath(self, subtree: &TopicName) -> (Bytes, Bytes) {
        let stored = stored_topic(subtree);
        (
            self.key(&[&stored, &[STORED_SEPARATOR; 2]]),
            self.key(&[&stored, &[STORED_SUBTREE_END]]),
        )
    }
}

/// The least key after `key`.
#[must_use]
pub fn key_after(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// The key that makes the leader tend the row with `key` at log time `due_us`.
#[must_use]
pub fn due_key(due_us: u64, key: &[u8]) -> Bytes {
    Table::Due.key(&[&due_us.to_be_bytes(), key])
}

/// The key of the row that a [`due_key`] refers to.
pub(crate) fn key_of_due(key: &[u8]) -> Result<&[u8], FormatError> {
    Table::Due.rest(key).and_then(|rest| rest.get(8..)).ok_or(MALFORMED)
}

/// A value with a type.
pub(crate) trait Row: Sized {
    fn encode(&self, out: &mut Vec<u8>);

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError>;

    fn to_row(&self) -> Bytes {
        let mut out = vec![VERSION];
        self.encode(&mut out);
        out.into_boxed_slice().into()
    }

    fn from_row(row: &Bytes) -> Result<Self, FormatError> {
        let mut reader = FieldReader::new(row, 0..row.len());
        match (reader.u8(), Self::decode(&mut reader), reader.finish()) {
            (Ok(VERSION), Ok(value), Ok(())) => Ok(value),
            _ => Err(MALFORMED),
        }
    }
}

impl Content {
    /// The content of a value.
    #[must_use]
    pub fn of_record(record: &TopicRecord) -> Self {
        Self {
            payload: record.payload(),
            metadata: record.metadata(),
            expires_at_us: record.expires_at_us(),
            attachments: Vec::new(),
        }
    }
}

impl Row for Content {
    fn encode(&self, out: &mut Vec<u8>) {
        self.encode(out);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Self::decode(reader)
    }
}

/// The value of a row of a backup, for a restore whose values count as written now.
///
/// # Errors
/// The row is malformed.
pub fn rolled_back(key: &[u8], value: Bytes) -> Result<Bytes, FormatError> {
    if Table::Database.rest(key).is_none() {
        return Ok(value);
    }
    let mut database = Database::from_row(&value)?;
    database.rolled_back_at_us = Database::ROLLS_BACK;
    Ok(database.to_row())
}
