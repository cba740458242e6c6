//! The versions of topics, by topic and then by timestamp.
//!
//! The key has `/` as 0x01 and ends the topic with 0x00. Names contain neither byte, so topics have the order of their records.
//!
//! ```text
//! flags u8: bit 0 deletion, 1 expiry, 2 late, 3 user | replaced_by u64, or 0 | the record, or a deletion
//! deletion  length u16 and name of the user if bit 3 | publisher
//! ```

use bytes::Bytes;

use super::PAST;
use crate::keyspace::topic::{STORED_SEPARATOR, STORED_SUBTREE_END};
use crate::keyspace::{FormatError, KeyKind, TopicRecord};
use crate::position::MessagePosition;
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_field, put_numbers, put_position};

const TOPIC_END: u8 = 0x00;
const SEPARATOR: u8 = 0x01;
const DELETION: u8 = 0b001;
const EXPIRY: u8 = 0b010;
const LATE: u8 = 0b100;
const USER: u8 = 0b1000;

/// The place of a version among those of its topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Stamp {
    /// When it became true, microseconds since the Unix epoch.
    pub timestamp_us: u64,
    /// The position of its write.
    pub position: MessagePosition,
}

/// A value that a topic has or had, or a deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Version {
    /// Timestamp and position.
    pub stamp: Stamp,
    /// The value, or the cause of the deletion.
    pub content: VersionContent,
    /// It has lost by its timestamp, and never was the state of the topic.
    pub is_late: bool,
    /// The revision that has replaced or deleted the value.
    pub replaced_by: Option<u64>,
}

/// What a version is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum VersionContent {
    /// A value.
    Value(TopicRecord),
    /// A deletion.
    Deleted {
        /// Client identifier or principal of the writer.
        publisher: Bytes,
        /// Its user.
        user: Option<String>,
    },
    /// The end of a value that has expired.
    Expired,
}

impl Stamp {
    pub(super) const BYTES: usize = 20;
    /// After all versions.
    pub const END: Self = Self::before(u64::MAX);

    /// Before all versions with this timestamp.
    #[must_use]
    pub const fn before(timestamp_us: u64) -> Self {
        Self {
            timestamp_us,
            position: MessagePosition::first_of(0),
        }
    }

    pub(super) fn encode(self, out: &mut Vec<u8>) {
        put_numbers(out, &[self.timestamp_us]);
        put_position(out, self.position);
    }

    pub(super) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            timestamp_us: reader.u64()?,
            position: reader.position()?,
        })
    }
}

/// Key of a version of `topic`.
#[must_use]
pub fn past_key(topic: &TopicName, stamp: Stamp) -> Bytes {
    let mut key = Vec::with_capacity(PAST.len() + topic.len() + 1 + Stamp::BYTES);
    key.extend(PAST);
    key.extend(
        topic
            .as_bytes()
            .iter()
            .map(|byte| if *byte == b'/' { SEPARATOR } else { *byte }),
    );
    key.push(TOPIC_END);
    stamp.encode(&mut key);
    key.into()
}

/// The key that divides the versions as `bound` divides the records of their topics.
#[must_use]
pub fn past_bound(bound: &[u8]) -> Vec<u8> {
    match bound.split_first() {
        Some((kind, stored)) if *kind == KeyKind::Topic as u8 => PAST
            .into_iter()
            .chain(stored.iter().map(|byte| byte + u8::from(*byte <= STORED_SUBTREE_END)))
            .collect(),
        _ => vec![
            PAST[0],
            PAST[1] + u8::from(bound.first() > Some(&(KeyKind::Topic as u8))),
        ],
    }
}

/// The key of the record of the topic whose version has `key`.
pub fn topic_key_of_past(key: &[u8]) -> impl Iterator<Item = u8> {
    let topic = key
        .get(PAST.len()..key.len().saturating_sub(1 + Stamp::BYTES))
        .unwrap_or_default();
    [KeyKind::Topic as u8].into_iter().chain(
        topic
            .iter()
            .map(|byte| if *byte == SEPARATOR { STORED_SEPARATOR } else { *byte }),
    )
}

/// [`Version::stored_at`] of a row, without parsing the rest; 0 if it is malformed.
#[must_use]
pub fn stored_at(key: &[u8], value: &[u8]) -> u64 {
    const POSITION_BYTES: usize = 12;
    let number = |bytes: Option<&[u8]>| {
        bytes
            .and_then(<[u8]>::first_chunk)
            .copied()
            .map_or(0, u64::from_be_bytes)
    };
    match number(value.get(1..)) {
        0 => number(key.get(key.len().saturating_sub(POSITION_BYTES)..)),
        replaced_by => replaced_by,
    }
}

impl Version {
    /// A value that is not replaced yet.
    #[must_use]
    pub fn current(record: TopicRecord) -> Self {
        Self::new(record.timestamp_us(), record.position(), VersionContent::Value(record))
    }

    pub(crate) const fn new(timestamp_us: u64, position: MessagePosition, content: VersionContent) -> Self {
        Self {
            stamp: Stamp { timestamp_us, position },
            content,
            is_late: false,
            replaced_by: None,
        }
    }

    /// The revision of its write.
    #[must_use]
    pub const fn revision(&self) -> u64 {
        self.stamp.position.revision
    }

    /// The revision of the change that has stored it.
    #[must_use]
    pub fn stored_at(&self) -> u64 {
        self.replaced_by.unwrap_or(self.revision())
    }

    /// Its record, if it is a value.
    #[must_use]
    pub const fn record(&self) -> Option<&TopicRecord> {
        match &self.content {
            VersionContent::Value(record) => Some(record),
            VersionContent::Deleted { .. } | VersionContent::Expired => None,
        }
    }

    /// Size of that record.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.record().map_or(0, |record| record.as_bytes().len())
    }

    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut name = Vec::new();
        let (flags, rest): (_, &[u8]) = match &self.content {
            VersionContent::Value(record) => (0, record.as_bytes()),
            VersionContent::Deleted { publisher, user } => {
                user.iter().for_each(|user| put_field(&mut name, user.as_bytes()));
                (DELETION | if user.is_some() { USER } else { 0 }, publisher)
            }
            VersionContent::Expired => (DELETION | EXPIRY, &[]),
        };
        [
            &[flags | if self.is_late { LATE } else { 0 }][..],
            &self.replaced_by.unwrap_or(0).to_be_bytes(),
            &name,
            rest,
        ]
        .concat()
        .into()
    }

    /// # Errors
    /// The row is malformed.
    pub fn parse(key: &Bytes, value: &Bytes) -> Result<Self, FormatError> {
        let malformed = |_| FormatError::new("version", "is malformed");
        let stamp = Stamp::decode(&mut FieldReader::new(
            key,
            key.len().saturating_sub(Stamp::BYTES)..key.len(),
        ));
        let mut reader = FieldReader::new(value, 0..value.len());
        let flags = reader.flags(DELETION | EXPIRY | LATE | USER).map_err(malformed)?;
        Ok(Self {
            stamp: stamp.map_err(malformed)?,
            is_late: flags & LATE != 0,
            replaced_by: Some(reader.u64().map_err(malformed)?).filter(|revision| *revision > 0),
            content: match flags & !(LATE | USER) {
                0 => VersionContent::Value(TopicRecord::parse(reader.rest())?),
                DELETION => VersionContent::Deleted {
                    user: (flags & USER != 0)
                        .then(|| reader.text())
                        .transpose()
                        .map_err(malformed)?,
                    publisher: reader.rest(),
                },
                _ => VersionContent::Expired,
            },
        })
    }
}
