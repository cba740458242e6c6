//! Counts the messages of QoS 0 that a node has only delivered, because the log could not take them.
//!
//! ```text
//! CountUnstored  count u16 | (rule | messages u64 | last topic)* | count u16 | (sink | messages u64)* |
//!                count u16 | (text of a group | messages u64)*
//! ```

use std::collections::BTreeMap;

use super::body::{Body, PART_BYTES};
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_count, put_field};

/// Numbers of messages, which are added to the counts of those that still exist.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CountUnstored {
    /// By the name of a keep rule, with the topic of the last message.
    pub rules: BTreeMap<String, (u64, TopicName)>,
    /// By the name of a sink.
    pub sinks: BTreeMap<String, u64>,
    /// By the text of a group.
    pub groups: BTreeMap<String, u64>,
}

/// Only one encoding is valid: the names ascend.
fn by_name<T>(entries: Vec<(String, T)>) -> Result<BTreeMap<String, T>, DecodeError> {
    let is_sorted = entries.is_sorted_by(|(one, _), (next, _)| one < next);
    is_sorted
        .then(|| entries.into_iter().collect())
        .ok_or(DecodeError::Name)
}

impl Body for CountUnstored {
    fn encode(&self, out: &mut Vec<u8>) {
        put_count(out, self.rules.len());
        for (name, (count, last_topic)) in &self.rules {
            put_field(out, name.as_bytes());
            out.extend(count.to_be_bytes());
            put_field(out, last_topic.as_bytes());
        }
        for counts in [&self.sinks, &self.groups] {
            put_count(out, counts.len());
            for (name, count) in counts {
                put_field(out, name.as_bytes());
                out.extend(count.to_be_bytes());
            }
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let rules = by_name(reader.list(|reader| Ok((reader.text()?, (reader.u64()?, reader.topic()?))))?)?;
        let mut counts = || by_name(reader.list(|reader| Ok((reader.text()?, reader.u64()?)))?);
        let (sinks, groups) = (counts()?, counts()?);
        reader.finish().map(|()| Self { rules, sinks, groups })
    }

    fn held_bytes(&self) -> usize {
        let names = self.rules.keys().chain(self.sinks.keys()).chain(self.groups.keys());
        let topics = self.rules.values().map(|(_, topic)| topic.len());
        names.map(|name| PART_BYTES + name.len()).chain(topics).sum()
    }
}
