//! Histories (kind 0x50). The second byte of a key is its table.
//!
//! | table | rest of the key | value | file |
//! |---|---|---|---|
//! | 0x01 | id u64 | [`History`] | this one |
//! | 0x02 journal | id u64, revision u64, ordinal u32 | a page of [`JournalChange`]s | `journal` |
//! | 0x03 past | topic with `/` as 0x01, 0x00, [`Stamp`] | [`Version`]: a replaced value, a late value or a deletion | `past` |
//!
//! From feature level 6 on, a large history stores its versions in [`Partitions`] instead of that last table.
//!
//! ```text
//! history  version 1 u8 | name | definition | id u64 | revision u64 | deleted u8 | trimmed position | horizon_us u64 | oldest_us u64
//!          | changes u64 | bytes u64 | digest u128 | bound u8 | (from position | through u64)? | (after u64 | through u64)*
//!          and only after a reset of the time, or with the following: | unordered_through u64 | (revision u64 | time_us u64)*
//!          and only once it has had a partition, or with erasures: | partitions
//!          and only with erasures: | (filter | revision u64 | is in sweep u8)*
//! ```

mod journal;
mod partition;
mod past;

use std::sync::Arc;

use bytes::Bytes;

pub use self::journal::{JournalChange, encode_page, journal_range, parse_page};
pub use self::partition::{Partition, PartitionCopy, Partitions, partition_key, past_of_partition_key};
pub use self::past::{Stamp, Version, VersionContent, past_bound, past_key, stored_at, topic_key_of_past};
use super::group::RevisionGap;
use super::record::read_versioned;
use super::{FormatError, KeyKind};
use crate::command::HistoryDefinition;
use crate::position::MessagePosition;
use crate::store::PartitionId;
use crate::topic::TopicFilter;
use crate::wire::{put_count, put_field, put_numbers, put_option, put_position};

const VERSION: u8 = 1;
const DEFINITIONS: [u8; 2] = [KeyKind::History as u8, 1];
const JOURNAL: [u8; 2] = [KeyKind::History as u8, 2];
const PAST: [u8; 2] = [KeyKind::History as u8, 3];

/// The bounds `lower <= key < upper` of all rows of [`History`].
pub const HISTORIES_RANGE: ([u8; 2], [u8; 2]) = (DEFINITIONS, JOURNAL);

/// A history: its definition, and the extent of its changes. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct History {
    /// Its name.
    pub name: Arc<str>,
    /// Its topics and bounds.
    pub definition: Arc<HistoryDefinition>,
    /// The revision that has created it.
    pub id: u64,
    /// The revision of its definition.
    pub revision: u64,
    /// It covers no topic, and exists only until its rows are dropped.
    pub is_deleted: bool,
    /// The changes up to here are dropped. This revision is the *horizon*.
    pub trimmed_through: MessagePosition,
    /// Log time of the horizon, microseconds.
    pub horizon_us: u64,
    /// No change in the journal is older, microseconds of log time.
    pub oldest_us: u64,
    /// Number of changes in the journal.
    pub changes: u64,
    /// Size of those, and of their versions.
    pub bytes: u64,
    /// The share of those and of its partitions in the digest, so that a backup can leave them out.
    pub digest: u128,
    /// The bound that has last moved the horizon.
    pub limited_by: Option<HistoryBound>,
    /// Skipped or erased changes may be left after this position, up to this revision.
    pub unswept: Option<(MessagePosition, u64)>,
    /// The revisions that restores have skipped.
    pub gaps: Vec<RevisionGap>,
    /// Up to this revision, a version may have a lower timestamp than the one before it, because log time was set back.
    pub unordered_through: u64,
    /// The resets of log time since the horizon: the last revision before each, and the new time.
    pub time_resets: Vec<(u64, u64)>,
    /// Its partitions.
    pub partitions: Partitions,
    /// The erasures whose values may still be stored, the oldest first.
    pub erasures: Arc<Vec<Erasure>>,
}

/// Hides the changes of some topics until they are dropped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Erasure {
    /// The topics.
    pub filter: TopicFilter,
    /// Their changes up to this revision are erased, with the values that those have replaced.
    pub revision: u64,
    /// Whether the present sweep has begun after it, and so drops all of them.
    pub is_in_sweep: bool,
}

/// A bound of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistoryBound {
    /// `keep_s`
    Age = 1,
    /// `keep_changes`
    Changes = 2,
    /// `keep_bytes`
    Bytes = 3,
}

impl HistoryBound {
    /// The name of its setting.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Age => "keep_s",
            Self::Changes => "keep_changes",
            Self::Bytes => "keep_bytes",
        }
    }
}

impl History {
    /// All changes after this revision are kept.
    #[must_use]
    pub const fn horizon(&self) -> u64 {
        self.trimmed_through.revision
    }

    /// The log time of `change`, but not later than a reset that has followed. So these times never decrease.
    #[must_use]
    pub fn time_of(&self, change: &JournalChange) -> u64 {
        let later = self
            .time_resets
            .iter()
            .filter(|(revision, _)| change.stamp.position.revision <= *revision);
        later
            .map(|(_, time_us)| *time_us)
            .fold(change.committed_at_us, u64::min)
    }

    /// The partitions that have its versions, the oldest first.
    pub fn partition_ids(&self) -> impl Iterator<Item = PartitionId> {
        let list = self.partitions.list.iter();
        list.map(|partition| PartitionId::new(self.id, partition.number))
    }

    /// Its key.
    #[must_use]
    pub fn key(&self) -> Bytes {
        [&DEFINITIONS[..], &self.id.to_be_bytes()].concat().into()
    }

    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let out = &mut Vec::with_capacity(1024);
        out.push(VERSION);
        put_field(out, self.name.as_bytes());
        self.definition.encode(out);
        put_numbers(out, &[self.id, self.revision]);
        out.push(self.is_deleted.into());
        put_position(out, self.trimmed_through);
        put_numbers(out, &[self.horizon_us, self.oldest_us, self.changes, self.bytes]);
        out.extend(self.digest.to_be_bytes());
        out.push(self.limited_by.map_or(0, |bound| bound as u8));
        put_option(out, self.unswept, |(after, through), out| {
            put_position(out, after);
            put_numbers(out, &[through]);
        });
        put_count(out, self.gaps.len());
        self.gaps
            .iter()
            .for_each(|gap| put_numbers(out, &[gap.after, gap.through]));
        let has_partitions = self.partitions.next_number > 0 || !self.erasures.is_empty();
        if self.unordered_through > 0 || has_partitions {
            put_numbers(out, &[self.unordered_through]);
            put_count(out, self.time_resets.len());
            self.time_resets
                .iter()
                .for_each(|&(revision, time_us)| put_numbers(out, &[revision, time_us]));
        }
        if has_partitions {
            self.partitions.encode(out);
        }
        if !self.erasures.is_empty() {
            put_count(out, self.erasures.len());
            for erasure in &*self.erasures {
                put_field(out, erasure.filter.as_bytes());
                put_numbers(out, &[erasure.revision]);
                out.push(erasure.is_in_sweep.into());
            }
        }
        Bytes::copy_from_slice(out)
    }

    /// # Errors
    /// The row is malformed.
    pub fn parse(value: &Bytes) -> Result<Self, FormatError> {
        const BOUNDS: [Option<HistoryBound>; 4] = [
            None,
            Some(HistoryBound::Age),
            Some(HistoryBound::Changes),
            Some(HistoryBound::Bytes),
        ];
        read_versioned(value, VERSION, "history", |reader| {
            let mut history = Self {
                name: reader.text()?.into(),
                definition: Arc::new(HistoryDefinition::decode(reader)?),
                id: reader.u64()?,
                revision: reader.u64()?,
                is_deleted: reader.flag()?,
                trimmed_through: reader.position()?,
                horizon_us: reader.u64()?,
                oldest_us: reader.u64()?,
                changes: reader.u64()?,
                bytes: reader.u64()?,
                digest: reader.u128()?,
                limited_by: BOUNDS[usize::from(reader.flags(0b11)?)],
                unswept: reader.option(|reader| Ok((reader.position()?, reader.u64()?)))?,
                gaps: reader.list(|reader| {
                    Ok(RevisionGap {
                        after: reader.u64()?,
                        through: reader.u64()?,
                    })
                })?,
                unordered_through: 0,
                time_resets: Vec::new(),
                partitions: Partitions::default(),
                erasures: Arc::default(),
            };
            if !reader.is_at_end() {
                history.unordered_through = reader.u64()?;
                history.time_resets = reader.list(|reader| Ok((reader.u64()?, reader.u64()?)))?;
            }
            if !reader.is_at_end() {
                history.partitions = Partitions::decode(reader)?;
            }
            if !reader.is_at_end() {
                history.erasures = Arc::new(reader.list(|reader| {
                    Ok(Erasure {
                        filter: reader.filter()?.detach(),
                        revision: reader.u64()?,
                        is_in_sweep: reader.flag()?,
                    })
                })?);
            }
            Ok(history)
        })
    }
}

/// Checks a row of any table, or of a partition.
///
/// # Errors
/// It is malformed.
pub fn validate(key: &Bytes, value: &Bytes) -> Result<(), FormatError> {
    match key.first_chunk() {
        Some(&DEFINITIONS) => History::parse(value).map(drop),
        Some(&JOURNAL) => parse_page(key, value).map(drop),
        Some(&PAST) => Version::parse(key, value).map(drop),
        _ if PartitionId::of_key(key).is_some() => Version::parse(key, value).map(drop),
        _ => Err(FormatError::new("history", "has an unknown table")),
    }
}
