//! The user properties `write-id` and `banyan-sequence` of a PUBLISH.

use banyan_core::command::{Command, Event, Operation, RequestKey};
use banyan_core::control::{self, ControlError};
use banyan_core::feature::HAS_SEQUENCES;
use banyan_core::limits::SEQUENCE_WINDOW;

use super::task::Task;
use crate::request::{Requester, key, write_id};

impl Task {
    /// `command` with the write-id or number of its message as its key, and no longer as a property.
    pub(super) fn keyed(&self, mut command: Command) -> Result<Command, ControlError> {
        let numbered = self.numbered_key(&command.operation)?;
        let id = write_id::take(&mut command.operation, self.service.control_names());
        let key = numbered.or_else(|| write_id::key_of(&self.service, &self.access, &command.operation, &id?));
        Ok(command.with_key(key))
    }

    /// The number of numbered messages that a writer can have in flight.
    pub(super) fn sequence_window(&self) -> usize {
        match self.service.levels().current() >= HAS_SEQUENCES {
            true => SEQUENCE_WINDOW,
            false => 0,
        }
    }

    fn numbered_key(&self, operation: &Operation) -> Result<Option<RequestKey>, ControlError> {
        let (metadata, request): (_, [&[u8]; 3]) = match operation {
            Operation::Put(put) => (&put.metadata, [b"value", put.topic.as_bytes(), &put.payload]),
            Operation::Delete(delete) => (&delete.metadata, [b"value", delete.topic.as_bytes(), b""]),
            Operation::Event(event) => (&event.metadata, [b"event", event.topic.as_bytes(), &event.payload]),
            _ => return Ok(None),
        };
        match control::sequence_of(metadata, self.service.control_names())? {
            None => Ok(None),
            Some(_) if self.sequence_window() == 0 => Err(ControlError::SequenceUnsupported),
            Some((writer, number)) => Ok(Some(RequestKey {
                number: Some(number),
                // The first part of a write-id is its topic, which is never empty.
                ..key::of(&self.access, &[b"", writer.as_bytes()], request)
            })),
        }
    }
}

/// The key of a transaction.
pub(super) fn of_transaction(requester: &Requester, request: &Event) -> Option<RequestKey> {
    let id = requester
        .service
        .control_names()
        .take_write_id(&mut request.metadata.clone())?;
    Some(write_id::key(
        &requester.access,
        &request.topic,
        &id,
        [b"event", &request.payload],
    ))
}
