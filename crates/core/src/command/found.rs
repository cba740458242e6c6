//! The result of a search that a node has made before it proposed a command.

use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_field, put_numbers};

/// The first matches of a filter at some revision. Apply adds the topics that have changed since, so it need not search: a search can
/// pass any number of rows that do not match, or that are deleted. The outcome of the command is the same with and without this.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The revision of the state that was searched.
    pub revision: u64,
    /// In the order of the command, without leaving one out.
    pub topics: Vec<TopicName>,
    /// Whether no further topic matched.
    pub is_complete: bool,
}

impl Found {
    /// Size of the topics, bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.topics.iter().map(TopicName::len).sum()
    }

    /// Keeps the first topics that fit into `room` bytes, and returns the room that is left.
    pub fn fit_into(&mut self, mut room: usize) -> usize {
        let fits = |topic: &&TopicName| {
            room.checked_sub(size_of::<u16>() + topic.len())
                .map(|left| room = left)
                .is_some()
        };
        let count = self.topics.iter().take_while(fits).count();
        self.is_complete &= count == self.topics.len();
        self.topics.truncate(count);
        room
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_numbers(out, &[self.revision]);
        out.push(self.is_complete.into());
        out.extend_from_slice(&(self.topics.len() as u32).to_be_bytes());
        self.topics.iter().for_each(|topic| put_field(out, topic.as_bytes()));
    }

    pub(super) fn decode(reader: &mut FieldReader<'_>) -> Result<Box<Self>, DecodeError> {
        Ok(Box::new(Self {
            revision: reader.u64()?,
            is_complete: reader.flag()?,
            topics: (0..reader.u32()?).map(|_| reader.topic()).collect::<Result<_, _>>()?,
        }))
    }
}
