//! Sets the defaults of a subtree.

use std::num::NonZeroU32;

use super::body::Body;
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_field};

/// The values that writes to a subtree get for fields that they omit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Defaults {
    /// Seconds after which values expire; `None`: they do not, whatever the defaults of an enclosing subtree are.
    pub expiry_s: Option<NonZeroU32>,
}

impl Defaults {
    pub(crate) fn to_bytes(self) -> [u8; 4] {
        self.expiry_s.map_or(0, NonZeroU32::get).to_be_bytes()
    }

    pub(crate) const fn from_bytes(bytes: [u8; 4]) -> Self {
        Self {
            expiry_s: NonZeroU32::new(u32::from_be_bytes(bytes)),
        }
    }
}

/// Sets or removes the defaults for later writes to a topic and everything beneath it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetDefaults {
    /// The root of the subtree.
    pub topic: TopicName,
    /// `None` removes them.
    pub defaults: Option<Defaults>,
}

impl Body for SetDefaults {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.topic.as_bytes());
        out.push(self.defaults.is_some().into());
        out.extend(self.defaults.into_iter().flat_map(Defaults::to_bytes));
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let topic = reader.topic()?;
        let defaults = reader
            .flag()?
            .then(|| reader.array().map(Defaults::from_bytes))
            .transpose()?;
        reader.finish()?;
        Ok(Self { topic, defaults })
    }

    fn held_bytes(&self) -> usize {
        self.topic.len()
    }

    fn subject(&self) -> String {
        self.topic.to_string()
    }
}
