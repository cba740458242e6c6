//! Events between nodes: one-way messages that bypass the log, on the channel of the origins.

use banyan_core::command::{Batch, BatchBuilder, BatchId, Command, Event, Operation};
use banyan_core::wire::DecodeError;
use bytes::{Buf, BufMut, Bytes, BytesMut};

/// The revisions that accompany an event.
#[derive(Debug, Clone, Copy)]
pub struct Envelope {
    /// The last change that took rights away before the event was authorized; 0 if no rules apply.
    pub rules: u64,
    /// The event is delivered after this one. It takes the place of the sequence.
    pub after: u64,
}

/// Encodes an event for [`EVENT`](banyan_peer::kinds::EVENT).
#[must_use]
pub fn encode_event(event: &Event, Envelope { rules, after }: Envelope) -> Bytes {
    let mut builder = BatchBuilder::new();
    builder.push(&Command::from(Operation::Event(event.clone())));
    let id = BatchId {
        node_id: 0,
        incarnation: 0,
        sequence: after,
    };
    builder.finish_authorized(id, 0, rules)
}

/// Decodes the body of [`EVENT`](banyan_peer::kinds::EVENT).
///
/// # Errors
/// The body is invalid.
pub fn decode_event(body: Bytes) -> Result<(Event, Envelope), DecodeError> {
    let batch = Batch::parse(body)?;
    let (mut commands, rules, after) = (batch.commands(), batch.rules(), batch.id().sequence);
    match commands.next().transpose()?.map(|command| command.operation) {
        Some(Operation::Event(event)) => Ok((event, Envelope { rules, after })),
        _ => Err(DecodeError::Kind(0)),
    }
}

/// Encodes an event for [`SHARED_EVENT`](banyan_peer::kinds::SHARED_EVENT): `event` is the body of [`EVENT`](banyan_peer::kinds::EVENT).
#[must_use]
pub fn encode_shared_event(fence: u64, subscription_id: Option<u32>, event: &Bytes) -> Bytes {
    let mut body = BytesMut::with_capacity(12 + event.len());
    body.put_u64(fence);
    body.put_u32(subscription_id.unwrap_or(0));
    body.put_slice(event);
    body.freeze()
}

/// Decodes the body of [`SHARED_EVENT`](banyan_peer::kinds::SHARED_EVENT): fence, subscription identifier, and as [`decode_event`].
///
/// # Errors
/// The body is invalid.
pub fn decode_shared_event(mut body: Bytes) -> Result<(u64, Option<u32>, Event, Envelope), DecodeError> {
    let fence = body.try_get_u64().map_err(|_| DecodeError::Truncated)?;
    let subscription_id = body.try_get_u32().map_err(|_| DecodeError::Truncated)?;
    let (event, envelope) = decode_event(body)?;
    Ok((fence, Some(subscription_id).filter(|id| *id > 0), event, envelope))
}
