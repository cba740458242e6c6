//! Defines histories, erases their values, and reverts topics.
//!
//! ```text
//! ChangeHistory  name | condition | definition?
//! definition     filter | skipped filter* | keep_s u64? | keep_changes u64? | keep_bytes u64
//! EraseHistory   filter
//! Revert         filter | unchanged_since u64 | publisher | (topic | value?)*
//! value          qos u8 | expires_at_us u64? | metadata | length u32 | payload
//! x?             flag u8 | x if it is 1
//! ```

use bytes::Bytes;

use super::Condition;
use super::body::Body;
use crate::metadata::Metadata;
use crate::topic::{TopicFilter, TopicName};
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_long_field, put_numbers, put_option};

/// The topics and bounds of a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryDefinition {
    /// The topics.
    pub filter: TopicFilter,
    /// Exceptions.
    pub skip: Vec<TopicFilter>,
    /// Seconds of log time for which a change is kept.
    pub keep_s: Option<u64>,
    /// Largest number of changes.
    pub keep_changes: Option<u64>,
    /// Largest size of their rows, bytes.
    pub keep_bytes: u64,
}

/// Creates, changes or deletes a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeHistory {
    /// Its name.
    pub name: String,
    /// Compared with the revision of its definition.
    pub condition: Condition,
    /// `None` deletes it.
    pub definition: Option<Box<HistoryDefinition>>,
}

/// Erases the earlier values of the topics that match, in all histories. Their current and later values are kept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EraseHistory(pub TopicFilter);

/// Gives topics their earlier values, at one revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revert {
    /// Matches all these topics. The client needs its rights for the whole filter.
    pub filter: TopicFilter,
    /// Topics that have changed after this revision are kept.
    pub unchanged_since: u64,
    /// Client identifier or principal of the writer, UTF-8.
    pub publisher: Bytes,
    /// `None` deletes the topic.
    pub topics: Vec<(TopicName, Option<EarlierValue>)>,
}

/// The fields of a record that a revert brings back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EarlierValue {
    /// At least one byte.
    pub payload: Bytes,
    /// Without the properties of the earlier write itself, such as its timestamp.
    pub metadata: Metadata,
    /// 0 to 2.
    pub qos: u8,
    /// Microseconds since the Unix epoch.
    pub expires_at_us: Option<u64>,
}

impl HistoryDefinition {
    /// Whether the changes of `topic` are kept.
    #[must_use]
    pub fn covers(&self, topic: &TopicName) -> bool {
        self.filter.matches(topic) && !self.skip.iter().any(|skipped| skipped.matches(topic))
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.filter.as_bytes());
        put_count(out, self.skip.len());
        self.skip.iter().for_each(|filter| put_field(out, filter.as_bytes()));
        put_optional(out, self.keep_s);
        put_optional(out, self.keep_changes);
        put_numbers(out, &[self.keep_bytes]);
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            filter: reader.filter()?.detach(),
            skip: reader.list(|reader| Ok(reader.filter()?.detach()))?,
            keep_s: reader.option(FieldReader::u64)?,
            keep_changes: reader.option(FieldReader::u64)?,
            keep_bytes: reader.u64()?,
        })
    }
}

impl Body for ChangeHistory {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.name.as_bytes());
        self.condition.encode(out);
        put_option(out, self.definition.as_deref(), HistoryDefinition::encode);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let change = Self {
            name: reader.text()?,
            condition: Condition::decode(reader)?,
            definition: reader.option(HistoryDefinition::decode)?.map(Box::new),
        };
        reader.finish()?;
        Ok(change)
    }

    fn held_bytes(&self) -> usize {
        let skipped = self.definition.iter().flat_map(|definition| &definition.skip);
        skipped.map(|filter| filter.as_str().len()).sum()
    }

    fn subject(&self) -> String {
        self.name.clone()
    }
}

impl Body for EraseHistory {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.0.as_bytes());
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let filter = reader.filter()?;
        reader.finish()?;
        Ok(Self(filter))
    }

    fn held_bytes(&self) -> usize {
        self.0.as_str().len()
    }

    fn subject(&self) -> String {
        self.0.to_string()
    }
}

impl Revert {
    /// Size of its topics, metadata and payloads, bytes.
    #[must_use]
    pub fn content_bytes(&self) -> usize {
        self.topics
            .iter()
            .map(|(topic, value)| topic.len() + value.as_ref().map_or(0, EarlierValue::bytes))
            .sum()
    }
}

impl Body for Revert {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.filter.as_bytes());
        put_numbers(out, &[self.unchanged_since]);
        put_field(out, &self.publisher);
        put_count(out, self.topics.len());
        for (topic, value) in &self.topics {
            put_field(out, topic.as_bytes());
            put_option(out, value.as_ref(), EarlierValue::encode);
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let revert = Self {
            filter: reader.filter()?,
            unchanged_since: reader.u64()?,
            publisher: reader.publisher()?,
            topics: reader.list(|reader| Ok((reader.topic()?, reader.option(EarlierValue::decode)?)))?,
        };
        reader.finish()?;
        Ok(revert)
    }

    fn held_bytes(&self) -> usize {
        self.content_bytes()
    }

    fn subject(&self) -> String {
        self.filter.to_string()
    }
}

impl EarlierValue {
    /// Whether it would have expired at the log time `now_us`.
    #[must_use]
    pub fn has_expired(&self, now_us: u64) -> bool {
        self.expires_at_us.is_some_and(|time_us| time_us <= now_us)
    }

    /// Size of metadata and payload.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.payload.len() + self.metadata.as_bytes().len()
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.qos);
        put_optional(out, self.expires_at_us);
        put_field(out, self.metadata.as_bytes());
        put_long_field(out, &self.payload);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            qos: match reader.u8()? {
                qos @ 0..=2 => qos,
                other => return Err(DecodeError::Flags(other)),
            },
            expires_at_us: reader.option(FieldReader::u64)?,
            metadata: reader.metadata()?,
            payload: Some(reader.long_field()?)
                .filter(|payload| !payload.is_empty())
                .ok_or(DecodeError::EmptyPayload)?,
        })
    }
}

fn put_optional(out: &mut Vec<u8>, number: Option<u64>) {
    put_option(out, number, |number, out| put_numbers(out, &[number]));
}
