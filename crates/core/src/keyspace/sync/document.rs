//! The revisions of a topic.
//!
//! ```text
//! document  position | changed at, stands for, timestamp, bytes, start of the pace's interval: u64 each | used credit u8
//!           | is waiting u8 | is repeated u8 | due_us u64? | count u16 | (rev | closed at u64)* | tree
//! ```

use bytes::Bytes;

use super::{Database, END, MALFORMED, Row, Table};
use crate::keyspace::FormatError;
use crate::keyspace::topic::stored_topic;
use crate::limits::LOST_EDIT_AGE_US;
use crate::position::MessagePosition;
use crate::sync::{DatabaseSettings, Pace, Rev, RevTree};
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_count, put_numbers, put_option, put_position};

/// A topic as clients of the CouchDB protocol see it. Times are log time.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Document {
    /// Position of the last change of its leaves.
    pub position: MessagePosition,
    /// Time of that change.
    pub changed_at_us: u64,
    /// Revision of the record or tombstone that the winner stands for.
    pub stands_for: u64,
    /// Its timestamp.
    pub timestamp_us: u64,
    /// Size of the stored contents and their attachments, bytes.
    pub bytes: u64,
    /// Its credit for revisions of values.
    pub pace: Pace,
    /// A newer value waits for credit.
    pub is_waiting: bool,
    /// The record was written after the winner was made, with the same content.
    pub is_repeated: bool,
    /// The time of its row in [`Table::Due`].
    pub due_us: Option<u64>,
    /// Oldest first.
    pub lost: Vec<LostEdit>,
    /// Empty only in a document that is not stored.
    pub tree: RevTree,
}

/// An edit that a value has closed. Its content is still stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostEdit {
    /// The edit.
    pub rev: Rev,
    /// When it was closed.
    pub closed_at_us: u64,
}

impl Document {
    /// Whether the winner is live.
    #[must_use]
    pub fn is_live(&self) -> bool {
        self.tree.live().next().is_some()
    }

    /// Whether it has several live branches, or edits that lost.
    #[must_use]
    pub fn is_in_conflict(&self) -> bool {
        self.tree.live().nth(1).is_some() || !self.lost.is_empty()
    }

    /// Whether it must be revised for the record or tombstone with `revision`.
    #[must_use]
    pub fn is_behind(&self, revision: u64, database: &Database) -> bool {
        self.stands_for != revision || self.is_rolled_back(database)
    }

    /// Whether its value counts as written by a restore, and has no revision for that yet.
    pub(crate) fn is_rolled_back(&self, database: &Database) -> bool {
        self.changed_at_us < database.rolled_back_at_us && self.is_live()
    }

    /// The revisions whose content is stored.
    pub(crate) fn kept(&self) -> impl Iterator<Item = &Rev> {
        let leaves = self.tree.leaves().map(|leaf| leaf.rev);
        leaves.chain(self.lost.iter().map(|lost| &lost.rev))
    }

    /// When it is removed; `None` unless a deletion is all that remains of it.
    pub(crate) fn ends_at_us(&self, settings: &DatabaseSettings) -> Option<u64> {
        let has_ended = !self.is_live() && !self.is_waiting && self.lost.is_empty();
        has_ended.then(|| self.changed_at_us + u64::from(settings.keep_deletions_s) * 1_000_000)
    }

    /// When time alone changes it next.
    pub(crate) fn next_due_us(&self, settings: &DatabaseSettings) -> Option<u64> {
        let paced = self.is_waiting.then(|| self.pace.next_us(settings.pace_us()));
        let unlisted = self.lost.first().map(|lost| lost.closed_at_us + LOST_EDIT_AGE_US);
        [paced, unlisted, self.ends_at_us(settings)].into_iter().flatten().min()
    }
}

/// Key of the content of a revision.
#[must_use]
pub fn content_key(topic: &TopicName, rev: &Rev) -> Bytes {
    let mut encoded = Vec::new();
    rev.encode(&mut encoded);
    Table::Content.key(&[&stored_topic(topic), END, &encoded])
}

/// Key of a change in the feed of `subtree`.
#[must_use]
pub fn change_key(subtree: &TopicName, position: MessagePosition) -> Bytes {
    let (revision, ordinal) = (position.revision.to_be_bytes(), position.ordinal.to_be_bytes());
    Table::Change.key(&[&stored_topic(subtree), END, &revision, &ordinal])
}

/// The position in a [`change_key`].
///
/// # Errors
/// The key is malformed.
pub fn position_of_key(key: &Bytes) -> Result<MessagePosition, FormatError> {
    let mut reader = FieldReader::new(key, key.len().saturating_sub(12)..key.len());
    reader.position().map_err(|_| MALFORMED)
}

impl Row for Document {
    fn encode(&self, out: &mut Vec<u8>) {
        put_position(out, self.position);
        put_numbers(out, &[self.changed_at_us, self.stands_for, self.timestamp_us]);
        put_numbers(out, &[self.bytes, self.pace.since_us]);
        out.extend([self.pace.used, self.is_waiting.into(), self.is_repeated.into()]);
        put_option(out, self.due_us, |due_us, out| out.extend(due_us.to_be_bytes()));
        put_count(out, self.lost.len());
        for lost in &self.lost {
            lost.rev.encode(out);
            out.extend(lost.closed_at_us.to_be_bytes());
        }
        self.tree.encode(out);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            position: reader.position()?,
            changed_at_us: reader.u64()?,
            stands_for: reader.u64()?,
            timestamp_us: reader.u64()?,
            bytes: reader.u64()?,
            pace: Pace {
                since_us: reader.u64()?,
                used: reader.u8()?,
            },
            is_waiting: reader.flag()?,
            is_repeated: reader.flag()?,
            due_us: reader.option(FieldReader::u64)?,
            lost: reader.list(|reader| {
                let (rev, closed_at_us) = (Rev::decode(reader)?, reader.u64()?);
                Ok(LostEdit { rev, closed_at_us })
            })?,
            tree: RevTree::decode(reader)?,
        })
    }
}
