//! Events between nodes: one-way messages that bypass the log, on the lane of the origins.

use banyan_core::command::{Batch, BatchBuilder, BatchId, Command, Event, Found, Operation, Step, ViewChange, Will};
use banyan_core::wire::DecodeError;
use bytes::{Buf, BufMut, Bytes, BytesMut};

/// Encodes an event for [`EVENT`](banyan_peer::kinds::EVENT), authorized by `rules`: the revision of the last change that took rights away, or 0 if none apply.
#[must_use]
pub fn encode_event(event: &Event, rules: u64) -> Bytes {
    let mut builder = BatchBuilder::new();
    builder.push(&Command::from(Operation::Event(event.clone())));
    let id = BatchId {
        node_id: 0,
        incarnation: 0,
        sequence: 0,
    };
    builder.finish_authorized(id, 0, rules)
}

/// An event, and the revision of the rules that it was authorized by.
pub type AuthorizedEvent = (Event, u64);

/// Decodes the body of [`EVENT`](banyan_peer::kinds::EVENT).
///
/// # Errors
/// The body is invalid.
pub fn decode_event(body: Bytes) -> Result<AuthorizedEvent, DecodeError> {
    let batch = Batch::parse(body)?;
    let mut commands = batch.commands();
    match commands.next().transpose()?.map(|command| command.operation) {
        Some(Operation::Event(event)) => Ok((event, batch.rules())),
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
pub fn decode_shared_event(mut body: Bytes) -> Result<(u64, Option<u32>, AuthorizedEvent), DecodeError> {
    let fence = body.try_get_u64().map_err(|_| DecodeError::Truncated)?;
    let subscription_id = body.try_get_u32().map_err(|_| DecodeError::Truncated)?;
    Ok((fence, Some(subscription_id).filter(|id| *id > 0), decode_event(body)?))
}

/// Approximate memory that `command` takes while it waits, bytes.
#[must_use]
pub fn command_bytes(command: &Command) -> usize {
    const FIXED_BYTES: usize = 64;
    const PART_BYTES: usize = 64;
    let held = match &command.operation {
        write @ (Operation::Put(_)
        | Operation::Delete(_)
        | Operation::Event(_)
        | Operation::Sync(_)
        | Operation::Blind(_)) => write.written_bytes(),
        Operation::Transaction(transaction) => {
            let found: usize = transaction.steps().filter_map(Step::found).map(Found::bytes).sum();
            transaction.content_bytes() + found + (transaction.tests.len() + transaction.steps().count()) * PART_BYTES
        }
        Operation::DeleteFilter(delete) => {
            delete.filter.as_str().len() + delete.found.as_deref().map_or(0, Found::bytes)
        }
        Operation::Revert(revert) => revert.content_bytes(),
        Operation::ChangeHistory(change) => change
            .definition
            .iter()
            .flat_map(|definition| &definition.skip)
            .map(|filter| filter.as_str().len())
            .sum(),
        Operation::SetPresence(set) => set.0.as_ref().map_or(0, |presence| presence.topic.len()),
        Operation::SetDefaults(set) => set.topic.len(),
        Operation::ChangeGroup(change) => change.bytes(),
        Operation::ChangeSink(change) => change.bytes(),
        Operation::ChangeView(view) => match &view.change {
            ViewChange::Put { text, .. } => text.len(),
            _ => 0,
        },
        Operation::Connect(connect) => connect.client_id.len() + connect.will.as_ref().map_or(0, Will::content_bytes),
        Operation::Subscribe(subscribe) => {
            let filters = subscribe.subscriptions.iter().map(|subscription| &subscription.filter);
            filters.map(|filter| PART_BYTES + filter.as_str().len()).sum()
        }
        Operation::Unsubscribe(unsubscribe) => {
            let filters = unsubscribe
                .filters
                .iter()
                .map(|filter| PART_BYTES + filter.as_str().len());
            filters.sum::<usize>() + size_of_val(&unsubscribe.sending[..])
        }
        Operation::Progress(progress) => {
            (progress.settled.len() + progress.sent.len() + progress.replayed.len()) * PART_BYTES
        }
        Operation::CaughtUp(caught_up) => caught_up.fences.len() * 8,
        // At most some hundred rules.
        Operation::Security(_) => 16 * 1024,
        Operation::Disconnect(_) | Operation::Redirect(_) | Operation::Release(_) | Operation::Kick(_) => 0,
    };
    FIXED_BYTES + held
}
