//! The user property `write-id` of a PUBLISH.

use banyan_core::command::{Command, Event, RequestKey};

use super::task::Task;
use crate::request::{Requester, write_id};

impl Task {
    /// `command` with the write-id of its message as its key, and no longer as a property.
    pub(super) fn keyed(&self, mut command: Command) -> Command {
        let id = write_id::take(&mut command.operation, self.service.control_names());
        let key = id.and_then(|id| write_id::key_of(&self.service, &self.access, &command.operation, &id));
        command.with_key(key)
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
