//! Commands about dead letters.
//!
//! ```text
//! RetryLetters  1 for a group, 2 for a sink u8 | name | count u16 | topic*
//! give up       position | topic | cause u8 | deliveries u32 | error
//! ```

use super::body::Body;
use super::undelivered::decode_failure_text;
use crate::dead_letter::{Failure, LetterCause, LetterOwner};
use crate::position::MessagePosition;
use crate::tenant::Qualified;
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_position};

/// Sends dead letters again, to their consumer alone, and deletes them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RetryLetters {
    /// The consumer.
    pub owner: LetterOwner,
    /// The topics of the letters, in the order in which their messages are sent.
    pub topics: Vec<TopicName>,
}

/// A message that a sink replaces by a dead letter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GiveUp {
    /// The message.
    pub position: MessagePosition,
    /// The topic of the letter.
    pub topic: TopicName,
    /// Its cause is `Skipped` or `Refused`.
    pub failure: Failure,
}

impl GiveUp {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_position(out, self.position);
        put_field(out, self.topic.as_bytes());
        out.push(self.failure.cause as u8);
        out.extend(self.failure.deliveries.to_be_bytes());
        put_field(out, self.failure.error.as_bytes());
    }

    pub(super) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (position, topic, number) = (reader.position()?, reader.topic()?, reader.u8()?);
        let cause = [LetterCause::Skipped, LetterCause::Refused]
            .into_iter()
            .find(|cause| *cause as u8 == number);
        let failure = Failure {
            cause: cause.ok_or(DecodeError::Kind(number))?,
            deliveries: reader.u32()?,
            error: decode_failure_text(reader)?,
        };
        Ok(Self {
            position,
            topic,
            failure,
        })
    }
}

impl Body for RetryLetters {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(match self.owner {
            LetterOwner::Group(_) => 1,
            LetterOwner::Sink(_) => 2,
        });
        let (LetterOwner::Group(name) | LetterOwner::Sink(name)) = &self.owner;
        put_field(out, name.as_bytes());
        put_count(out, self.topics.len());
        self.topics.iter().for_each(|topic| put_field(out, topic.as_bytes()));
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let owner = match reader.u8()? {
            1 => LetterOwner::Group(reader.group_name()?),
            // This bounds the length of the name.
            2 => LetterOwner::Sink(reader.topic()?.as_str().to_owned()),
            other => return Err(DecodeError::Kind(other)),
        };
        let topics = reader.list(FieldReader::topic)?;
        reader.finish().map(|()| Self { owner, topics })
    }

    fn held_bytes(&self) -> usize {
        self.topics.iter().map(TopicName::len).sum()
    }

    fn subject(&self) -> String {
        let (LetterOwner::Group(name) | LetterOwner::Sink(name)) = &self.owner;
        Qualified::of(name).to_string()
    }
}
