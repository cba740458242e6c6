//! A transfer that the receiver begins: a member [without a state](crate::stateless) requests the checkpoint of any other.
//!
//! Its first message is *want*. From the sender's *begin* on, the stream is that of a snapshot.

use std::sync::Arc;
use std::time::Duration;

use banyan_peer::{Channel, PeerStream, Peers, kinds};
use bytes::Buf;

use super::{CHUNK_TIMEOUT, SnapshotOutbox, TransferError, receive, tag, tagged};
use crate::apply::state_machine::{CurrentSnapshot, SharedState};
use crate::format;
use crate::types::{NodeId, SnapshotMeta, Vote, last_index};
use crate::unfinished::UNFINISHED_TIMEOUT;

/// Time limit for the connection, and then for the offer.
const OFFER_TIMEOUT: Duration = Duration::from_secs(2);

/// The begin of a copy. Dropping it declines the copy.
pub(crate) struct Offer {
    pub(super) from: NodeId,
    pub(super) stream: PeerStream,
    pub(crate) meta: SnapshotMeta,
}

impl Offer {
    /// Requests a checkpoint of node `from` that reaches the log index `index_min`.
    pub(crate) async fn request(peers: &Peers, from: NodeId, index_min: u64) -> Result<Self, TransferError> {
        let opened = peers.open_stream(from, Channel::Snapshot, kinds::COPY_STREAM, OFFER_TIMEOUT);
        let mut stream = opened.await?;
        stream.sender.send(tagged(tag::WANT, &index_min.to_be_bytes()))?;
        let timeout = OFFER_TIMEOUT + 2 * peers.round_trip(from).unwrap_or_default();
        let (tag::BEGIN, body) = receive(&mut stream, timeout).await? else {
            return Err(TransferError::Protocol("no begin"));
        };
        let (_, meta): (Vote, SnapshotMeta) = format::decode(&body)?;
        Ok(Self { from, stream, meta })
    }
}

/// Answers the request of node `to`. A checkpoint contains only committed entries, so the role of this node does not matter.
pub(crate) async fn send_copy(shared: Arc<SharedState>, to: NodeId, mut stream: PeerStream) {
    let index_min = match receive(&mut stream, CHUNK_TIMEOUT).await {
        Ok((tag::WANT, mut body)) if body.len() == size_of::<u64>() => body.get_u64(),
        _ => return stream.sender.fail("invalid request for a copy"),
    };
    let snapshot = match checkpoint_from(&shared, index_min) {
        Ok(snapshot) => snapshot,
        Err(reason) => return stream.sender.fail(reason),
    };
    let outbox = SnapshotOutbox::new(stream, to, &shared.unfinished, &shared.log_hold);
    match outbox.send_copy(&snapshot).await {
        Ok(()) => tracing::info!(to, meta = %snapshot.meta, "copy of the state sent"),
        Err(error) => {
            tracing::warn!(to, %error, "copy of the state not sent");
            let unfinished = Arc::clone(&shared.unfinished);
            drop((snapshot, shared));
            // Releases the rows unless the transfer was resumed. Only a leader does so otherwise.
            tokio::time::sleep(UNFINISHED_TIMEOUT).await;
            unfinished.snapshot();
        }
    }
}

fn checkpoint_from(shared: &SharedState, index_min: u64) -> Result<CurrentSnapshot, &'static str> {
    if shared.fatal.is_stopping() {
        return Err("it is stopping");
    }
    let candidates = [shared.unfinished.snapshot(), shared.snapshot.lock().clone()];
    let mut candidates = candidates.into_iter().flatten();
    if let Some(snapshot) = candidates.find(|snapshot| last_index(&snapshot.meta) >= index_min) {
        return Ok(snapshot);
    }
    if shared.applied.borrow().index < index_min {
        return Err("its state ends before this node's log begins");
    }
    shared.checkpoint_due.notify_one();
    Err("it is writing a checkpoint")
}
