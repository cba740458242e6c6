//! The user properties `banyan-write-id`, `banyan-sequence` and `banyan-came-from` of a PUBLISH.

use banyan_core::command::{Command, Event, Operation, RequestKey};
use banyan_core::control::{self, ControlError};
use banyan_service::jobs::local_node::LocalNode;
use banyan_service::jobs::sinks::{CAME_FROM, is_own_id};

use super::task::Task;
use crate::request::{Requester, key, write_id};

/// Bounds the work for one message. Each id is a passage through this cluster or a copy of it.
const CAME_FROM_IDS_MAX: usize = 4;

impl Task {
    /// `command` with the write-id or number of its message as its key, and no longer as a property.
    pub(super) fn keyed(&self, mut command: Command) -> Result<Command, ControlError> {
        self.refuse_own_message(&mut command.operation)?;
        let numbered = self.numbered_key(&command.operation)?;
        let id = write_id::take(&mut command.operation);
        let key = numbered.or_else(|| write_id::key_of(&self.access, &command.operation, &id?));
        Ok(command.with_key(key))
    }

    /// Removes the question of another cluster's sink whether a message came from this cluster, or from a copy of it.
    fn refuse_own_message(&self, operation: &mut Operation) -> Result<(), ControlError> {
        let metadata = match operation {
            Operation::Put(put) => &mut put.metadata,
            Operation::Delete(delete) => &mut delete.metadata,
            Operation::Event(event) => &mut event.metadata,
            _ => return Ok(()),
        };
        if let Some(ids) = metadata.user_property(CAME_FROM) {
            let state = LocalNode::snapshot(&self.service);
            let mut ids = ids.split(',').take(CAME_FROM_IDS_MAX).filter_map(|id| id.parse().ok());
            if let Some(id) = ids.find(|id| is_own_id(&state, *id)) {
                return Err(ControlError::CameFromHere(id));
            }
            *metadata = metadata.without_user_properties(|name| name == CAME_FROM);
        }
        Ok(())
    }

    fn numbered_key(&self, operation: &Operation) -> Result<Option<RequestKey>, ControlError> {
        let (metadata, request): (_, [&[u8]; 3]) = match operation {
            Operation::Put(put) => (&put.metadata, [b"value", put.topic.as_bytes(), &put.payload]),
            Operation::Delete(delete) => (&delete.metadata, [b"value", delete.topic.as_bytes(), b""]),
            Operation::Event(event) => (&event.metadata, [b"event", event.topic.as_bytes(), &event.payload]),
            _ => return Ok(None),
        };
        match control::sequence_of(metadata)? {
            None => Ok(None),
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
    let id = control::take_write_id(&mut request.metadata.clone())?;
    Some(write_id::key(
        &requester.access,
        &request.topic,
        &id,
        [b"event", &request.payload],
    ))
}
