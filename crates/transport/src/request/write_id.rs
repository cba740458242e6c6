//! The user property `write-id`: an idempotency key for the topic of a message. It is neither stored nor delivered.

use banyan_api::problem::ProblemKind;
use banyan_core::command::{Operation, RequestKey};
use banyan_core::control::ControlNames;
use banyan_core::feature::HAS_TRANSACTIONS;
use banyan_core::topic::TopicName;
use banyan_security::Access;
use banyan_service::Service;

use super::failure::Failure;
use super::{key, require_upgrade};

/// Removes the write-id from a message, and returns it.
pub(crate) fn take(operation: &mut Operation, names: ControlNames) -> Option<String> {
    names.take_write_id(match operation {
        Operation::Put(put) => &mut put.metadata,
        Operation::Delete(delete) => &mut delete.metadata,
        Operation::Event(event) => &mut event.metadata,
        _ => return None,
    })
}

/// Whether all members support keys. Waits a moment for a new cluster.
pub(crate) async fn is_supported(service: &Service) -> Result<bool, Failure> {
    match require_upgrade(service, "write-id").await {
        Ok(()) => Ok(true),
        Err(failure) if failure.0.kind() == Some(ProblemKind::UpgradeIncomplete) => Ok(false),
        Err(failure) => Err(failure),
    }
}

/// The key of a message with the write-id `id`. There is none until all members support keys.
pub(crate) fn key_of(service: &Service, access: &Access, operation: &Operation, id: &str) -> Option<RequestKey> {
    let key = match operation {
        Operation::Put(put) => key(access, &put.topic, id, [b"value", &put.payload]),
        Operation::Delete(delete) => key(access, &delete.topic, id, [b"value", b""]),
        Operation::Event(event) => key(access, &event.topic, id, [b"event", &event.payload]),
        _ => return None,
    };
    (service.levels().current() >= HAS_TRANSACTIONS).then_some(key)
}

/// The key for `request`, which is its kind and its payload. Properties are not compared: a client may compute timestamp,
/// expiry or response topic anew for each attempt.
pub(crate) fn key(access: &Access, topic: &TopicName, id: &str, request: [&[u8]; 2]) -> RequestKey {
    key::of(access, &[topic.as_bytes(), id.as_bytes()], request)
}
