//! Changes a source, and writes the messages that it has received from another broker.
//!
//! ```text
//! ChangeSource  job
//! Import        name | revision u64 | node_id u64 | peer u64 | count u16 | message*
//! message       flag u8 | position if it is 1 | length u32 | kind u8 | body of a Put, Delete or Event
//! ```

use super::body::Body;
use super::{ChangeJob, Operation, OperationKind};
use crate::position::MessagePosition;
use crate::wire::{DecodeError, FieldReader, put_block, put_count, put_field, put_numbers, put_option, put_position};

/// A change of one source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangeSource(pub ChangeJob);

/// The next messages of a source. They take effect in their order, and none does after one that is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Import {
    /// The name of the source.
    pub name: String,
    /// Must be the revision of the source.
    pub revision: u64,
    /// Must be the node that runs it, so that a former one writes nothing behind its successor.
    pub node_id: u64,
    /// The id of the other side if it is a Banyan cluster; otherwise 0.
    pub peer: u64,
    /// Puts, deletes and events, each with its position in the log of `peer`.
    pub messages: Vec<(Operation, Option<MessagePosition>)>,
}

impl Body for ChangeSource {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let job = ChangeJob::decode(reader)?;
        reader.finish().map(|()| Self(job))
    }

    fn held_bytes(&self) -> usize {
        self.0.bytes()
    }

    fn subject(&self) -> String {
        self.0.name.clone()
    }
}

impl Body for Import {
    fn encode(&self, out: &mut Vec<u8>) {
        put_field(out, self.name.as_bytes());
        put_numbers(out, &[self.revision, self.node_id, self.peer]);
        put_count(out, self.messages.len());
        for (message, position) in &self.messages {
            put_option(out, *position, |position, out| put_position(out, position));
            put_block(out, |out| message.encode(out));
        }
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        use OperationKind::{Delete, Event, Put};
        let import = Self {
            name: reader.text()?,
            revision: reader.u64()?,
            node_id: reader.u64()?,
            peer: reader.u64()?,
            messages: reader.list(|reader| {
                let (position, block) = (reader.option(FieldReader::position)?, reader.block()?);
                Ok((
                    Operation::decode_one_of(&[Put, Delete, Event], &mut reader.within(block))?,
                    position,
                ))
            })?,
        };
        reader.finish().map(|()| import)
    }

    fn held_bytes(&self) -> usize {
        self.messages.iter().map(|(message, _)| message.held_bytes()).sum()
    }

    fn subject(&self) -> String {
        self.name.clone()
    }
}
