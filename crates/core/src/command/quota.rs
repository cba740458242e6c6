//! Sets the quota of a subtree.
//!
//! ```text
//! SetQuota  topic | flag u8 | quota if it is 1
//! quota     bytes u64 | topics u64        0: no limit
//! ```

use std::num::NonZeroU64;

use super::body::Body;
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_field, put_numbers, put_option};

/// The most that the values of a subtree may take. `None`: no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Quota {
    /// Bytes of their topics, payloads and properties.
    pub bytes: Option<NonZeroU64>,
    /// Their number.
    pub topics: Option<NonZeroU64>,
}

/// Sets or removes the quota of a topic and everything beneath it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetQuota {
    /// The root of the subtree.
    pub topic: TopicName,
    /// `None` removes it.
    pub quota: Option<Quota>,
}

impl Quota {
    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        put_numbers(
            out,
            &[self.bytes, self.topics].map(|limit| limit.map_or(0, NonZeroU64::get)),
        );
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            bytes: NonZeroU64::new(reader.u64()?),
            topics: NonZeroU64::new(reader.u64()?),
        })
    }
}

impl Body for SetQuota {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.topic.as_bytes());
        put_option(out, self.quota, Quota::encode);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (topic, quota) = (reader.topic()?, reader.option(Quota::decode)?);
        reader.finish()?;
        Ok(Self { topic, quota })
    }

    fn held_bytes(&self) -> usize {
        self.topic.len()
    }

    fn subject(&self) -> String {
        self.topic.to_string()
    }
}
