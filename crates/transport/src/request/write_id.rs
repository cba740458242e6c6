//! The user property `banyan-write-id`: an idempotency key for the topic of a message. It is neither stored nor delivered.

use banyan_core::command::{Operation, RequestKey};
use banyan_core::control;
use banyan_core::topic::TopicName;
use banyan_security::Access;

use super::key;

/// Removes the write-id from a message, and returns it.
pub(crate) fn take(operation: &mut Operation) -> Option<String> {
    control::take_write_id(match operation {
        Operation::Put(put) => &mut put.metadata,
        Operation::Delete(delete) => &mut delete.metadata,
        Operation::Event(event) => &mut event.metadata,
        _ => return None,
    })
}

/// The key of a message with the write-id `id`; `None` if `operation` is not a message.
pub(crate) fn key_of(access: &Access, operation: &Operation, id: &str) -> Option<RequestKey> {
    match operation {
        Operation::Put(put) => Some(key(access, &put.topic, id, [b"value", &put.payload])),
        Operation::Delete(delete) => Some(key(access, &delete.topic, id, [b"value", b""])),
        Operation::Event(event) => Some(key(access, &event.topic, id, [b"event", &event.payload])),
        _ => None,
    }
}

/// The key for `request`, which is its kind and its payload. Properties are not compared: a client may compute timestamp,
/// expiry or response topic anew for each attempt.
pub(crate) fn key(access: &Access, topic: &TopicName, id: &str, request: [&[u8]; 2]) -> RequestKey {
    key::of(access, &[topic.as_bytes(), id.as_bytes()], request)
}
