//! Sets a keep rule, deletes the values that it has left, and gives a message the values that such rules need of its client.
//!
//! ```text
//! SetKeep     name | flag u8 | rule if it is 1, see `crate::keep`
//! Withdraw    publisher | count u16 | (topic | revision u64)*
//! Attributed  flag u8 | user if it is 1 | flag u8 | client_id if it is 1 | count u16 | (name | value)* |
//!             0 u8 if it must stay an event | kind u8 | body of a Put or Event
//! ```

use bytes::Bytes;

use super::body::{Body, PART_BYTES};
use super::{Operation, OperationKind};
use crate::feature::{Need, WITHHOLDS_KEPT_VALUES};
use crate::keep::KeepRule;
use crate::limits::JOB_NAME_BYTES_MAX;
use crate::security::Subject;
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_option};

/// Precedes the kind of a message that must stay an event. No operation has this number.
const EVENT_ONLY: u8 = 0;

/// Sets or removes a keep rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetKeep {
    /// Its name.
    pub name: String,
    /// `None` removes it.
    pub rule: Option<KeepRule>,
}

/// Deletes values that a former rule has left, without a message to devices.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Withdraw {
    /// The user who deletes them.
    pub publisher: Bytes,
    /// Their topics and revisions. A topic with another revision stays.
    pub values: Vec<(TopicName, u64)>,
}

/// A put or an event with the facts about its client that keep rules need. The state lacks those of HTTP clients, and the claims of
/// sessions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attributed {
    /// The values that the rules of the proposing node need.
    pub subject: Subject,
    /// Whether a `deny` excludes that the message becomes the value of its topic.
    pub is_event_only: bool,
    /// The put or the event.
    pub message: Operation,
}

impl Operation {
    /// The same event, which no keep rule may store under its topic.
    #[must_use]
    pub fn event_only(self) -> Self {
        let (subject, message) = match self {
            Self::Attributed(attributed) => (attributed.subject, attributed.message),
            message => (Subject::default(), message),
        };
        Attributed {
            subject,
            is_event_only: true,
            message,
        }
        .into()
    }
}

impl Body for SetKeep {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.name.as_bytes());
        put_option(out, self.rule.as_ref(), KeepRule::encode);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let name = Some(reader.text()?).filter(|name| name.len() <= JOB_NAME_BYTES_MAX);
        let (name, rule) = (name.ok_or(DecodeError::Name)?, reader.option(KeepRule::decode)?);
        reader.finish().map(|()| Self { name, rule })
    }

    fn held_bytes(&self) -> usize {
        let filters = self.rule.iter().flat_map(|rule| rule.skip.iter().chain([&rule.filter]));
        filters.map(|filter| filter.as_str().len()).sum()
    }

    fn need(&self) -> Option<Need> {
        let withholds = self.rule.as_ref().is_some_and(|rule| rule.withholds);
        withholds.then_some(Need::of(WITHHOLDS_KEPT_VALUES, "a keep rule without `replay`"))
    }

    fn subject(&self) -> String {
        self.name.clone()
    }
}

impl Body for Withdraw {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, &self.publisher);
        put_count(out, self.values.len());
        for (topic, revision) in &self.values {
            put_field(out, topic.as_bytes());
            out.extend(revision.to_be_bytes());
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let publisher = reader.publisher()?;
        let values = reader.list(|reader| Ok((reader.topic()?, reader.u64()?)))?;
        reader.finish().map(|()| Self { publisher, values })
    }

    fn held_bytes(&self) -> usize {
        self.values.iter().map(|(topic, _)| PART_BYTES + topic.len()).sum()
    }
}

impl Body for Attributed {
    fn encode(&self, out: &mut Vec<u8>) {
        let put_text = |text: &String, out: &mut Vec<u8>| put_field(out, text.as_bytes());
        put_option(out, self.subject.user.as_ref(), put_text);
        put_option(out, self.subject.client_id.as_ref(), put_text);
        put_count(out, self.subject.attributes.len());
        for (name, value) in &self.subject.attributes {
            put_text(name, out);
            put_text(value, out);
        }
        out.extend(self.is_event_only.then_some(EVENT_ONLY));
        self.message.encode(out);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let (user, client_id) = (reader.option(FieldReader::text)?, reader.option(FieldReader::text)?);
        let attributes = reader.list(|reader| Ok((reader.text()?, reader.text()?)))?;
        if !attributes.is_sorted_by(|(one, _), (next, _)| one < next) {
            return Err(DecodeError::Name);
        }
        let attributes = attributes.into_iter().collect();
        let is_event_only = reader.skip(EVENT_ONLY);
        Ok(Self {
            is_event_only,
            subject: Subject {
                user,
                client_id,
                attributes,
            },
            message: Operation::decode_one_of(&[OperationKind::Put, OperationKind::Event], reader)?,
        })
    }

    fn held_bytes(&self) -> usize {
        self.message.body().held_bytes()
    }

    fn subject(&self) -> String {
        self.message.subject()
    }
}
