//! A database, and the totals of its subtrees.
//!
//! ```text
//! database  name | settings | phase u8 | (key of the sweep)? | last position | dropped through position
//!           | instance, revision, started at, rolled back at, locals, local serial, waiting, conflicts, discarded: u64 each
//!           | unless all are 0: shares locals u8 | locals of readers u64 | shared locals u64
//! settings  count u16 | filter* | pace_s u32 | keep_deletions_s u32
//! subtree   live, deleted, bytes, revised through: u64 each | digest u128 | dropped through position
//! ```

use bytes::Bytes;

use super::Row;
use crate::position::MessagePosition;
use crate::sync::DatabaseSettings;
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_field, put_numbers, put_option, put_position};

/// A subtree whose topics are documents.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Database {
    /// The topic above them.
    pub name: TopicName,
    /// Its settings.
    pub settings: DatabaseSettings,
    /// Whether it is being dropped.
    pub phase: Phase,
    /// Documents from this key on are still to be dropped, or adapted to new settings.
    pub sweep: Option<Bytes>,
    /// Position of the latest change of a document. Such changes take no revision: they count on within the current one.
    pub last: MessagePosition,
    /// Position of the latest deletion that is no longer stored.
    pub dropped_through: MessagePosition,
    /// The revision that created, restored or widened it. Sequence numbers and `_local` documents of other instances are void.
    pub instance: u64,
    /// The revision that set its settings, or restored it.
    pub revision: u64,
    /// Log time of `instance`.
    pub started_at_us: u64,
    /// Log time of the last restore that rolled the database back; 0 if there was none. Older values compete with this
    /// timestamp, so that they win against the changes that other replicas still have.
    pub rolled_back_at_us: u64,
    /// Number of `_local` documents.
    pub local_count: u64,
    /// Among them, the checkpoints of users that may only read.
    pub reader_local_count: u64,
    /// Among them, the shared ones.
    pub shared_local_count: u64,
    /// Counts the writes of `_local` documents.
    pub local_serial: u64,
    /// Number of documents whose latest value waits for the pace.
    pub waiting_count: u64,
    /// Number of documents in conflict.
    pub conflict_count: u64,
    /// Number of conflicting revisions that were discarded because their document had too many.
    pub discarded_count: u64,
}

/// Whether a database is being dropped. Clients see only open ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// In use.
    Open = 0,
    /// Its topics are being deleted; its rows follow.
    DeletingTopics = 1,
    /// Its rows are being removed.
    Dropping = 2,
}

/// The totals of the documents beneath a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Subtree {
    /// Number of documents whose winner is live.
    pub live_count: u64,
    /// Number of the others.
    pub deleted_count: u64,
    /// Size of contents and attachments, bytes.
    pub bytes: u64,
    /// Changes of topics up to this revision are revised, or wait for their pace. Void below [`Database::revision`].
    pub revised_through: u64,
    /// Sum of the hashes of id and revision of all live leaves.
    pub digest: u128,
    /// Deletions up to this position may be missing.
    pub dropped_through: MessagePosition,
}

impl Database {
    /// Marks [`rolled_back_at_us`](Self::rolled_back_at_us) in a restored state, until its first entry brings the time.
    pub const ROLLS_BACK: u64 = u64::MAX;

    /// Whether `topic` can be a document: it has an id, and is not skipped.
    #[must_use]
    pub fn holds(&self, topic: &TopicName) -> bool {
        topic.relative_to(&self.name).is_some() && !self.settings.skip.iter().any(|filter| filter.matches(topic))
    }

    /// The subtrees of the database in which `topic` has an id.
    pub fn subtrees_of<'a>(&self, topic: &'a TopicName) -> impl Iterator<Item = TopicName> + use<'a> {
        let lengths = self.name.len()..topic.len() - 1;
        topic
            .ancestors()
            .filter(move |ancestor| lengths.contains(&ancestor.len()))
    }

    /// The totals of a subtree without a row. It may have had documents once.
    #[must_use]
    pub fn empty_subtree(&self) -> Subtree {
        Subtree {
            dropped_through: self.dropped_through,
            ..Subtree::default()
        }
    }
}

impl Row for Database {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.name.as_bytes());
        self.settings.encode(out);
        out.push(self.phase as u8);
        put_option(out, self.sweep.as_ref(), |key, out| put_field(out, key));
        put_position(out, self.last);
        put_position(out, self.dropped_through);
        put_numbers(out, &[self.instance, self.revision]);
        put_numbers(out, &[self.started_at_us, self.rolled_back_at_us]);
        put_numbers(out, &[self.local_count, self.local_serial]);
        put_numbers(out, &[self.waiting_count, self.conflict_count, self.discarded_count]);
        let counts = [self.reader_local_count, self.shared_local_count];
        if self.settings.shares_locals || counts != [0, 0] {
            out.push(self.settings.shares_locals.into());
            put_numbers(out, &counts);
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let mut database = Self {
            name: reader.topic()?.detach(),
            settings: DatabaseSettings::decode(reader)?,
            phase: match reader.u8()? {
                0 => Phase::Open,
                1 => Phase::DeletingTopics,
                2 => Phase::Dropping,
                other => return Err(DecodeError::Kind(other)),
            },
            sweep: reader.option(FieldReader::field)?,
            last: reader.position()?,
            dropped_through: reader.position()?,
            instance: reader.u64()?,
            revision: reader.u64()?,
            started_at_us: reader.u64()?,
            rolled_back_at_us: reader.u64()?,
            local_count: reader.u64()?,
            reader_local_count: 0,
            shared_local_count: 0,
            local_serial: reader.u64()?,
            waiting_count: reader.u64()?,
            conflict_count: reader.u64()?,
            discarded_count: reader.u64()?,
        };
        if !reader.is_at_end() {
            database.settings.shares_locals = reader.flag()?;
            (database.reader_local_count, database.shared_local_count) = (reader.u64()?, reader.u64()?);
        }
        Ok(database)
    }
}

impl Row for Subtree {
    fn encode(&self, out: &mut Vec<u8>) {
        put_numbers(out, &[self.live_count, self.deleted_count]);
        put_numbers(out, &[self.bytes, self.revised_through]);
        out.extend(self.digest.to_be_bytes());
        put_position(out, self.dropped_through);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            live_count: reader.u64()?,
            deleted_count: reader.u64()?,
            bytes: reader.u64()?,
            revised_through: reader.u64()?,
            digest: reader.u128()?,
            dropped_through: reader.position()?,
        })
    }
}
