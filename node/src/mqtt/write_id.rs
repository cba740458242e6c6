//! The user property `write-id` of a PUBLISH: an idempotency key for its topic. It is forwarded like any user property.

use banyan_core::command::{Event, Operation, RequestKey};
use banyan_core::feature::HAS_TRANSACTIONS;
use banyan_core::metadata::Metadata;
use banyan_core::topic::TopicName;

use crate::request::key;
use crate::security::Access;
use crate::service::Service;

/// The key of a message. Until all members support keys, the property has no meaning, as at those members.
pub(super) fn of_write(service: &Service, access: &Access, operation: &Operation) -> Option<RequestKey> {
    let key = match operation {
        Operation::Put(put) => of(access, &put.topic, &put.metadata, [b"value", &put.payload]),
        Operation::Delete(delete) => of(access, &delete.topic, &delete.metadata, [b"value", b""]),
        Operation::Event(event) => of_event(access, event),
        _ => None,
    };
    key.filter(|_| service.feature_level() >= HAS_TRANSACTIONS)
}

/// The key of an event or a transaction.
pub(super) fn of_event(access: &Access, event: &Event) -> Option<RequestKey> {
    of(access, &event.topic, &event.metadata, [b"event", &event.payload])
}

/// Properties are not compared: a client may compute timestamp, expiry or response topic anew for each attempt.
fn of(access: &Access, topic: &TopicName, metadata: &Metadata, request: [&[u8]; 2]) -> Option<RequestKey> {
    let id = metadata.user_property("write-id").filter(|id| !id.is_empty())?;
    Some(key::of(access, &[topic.as_bytes(), id.as_bytes()], request))
}
