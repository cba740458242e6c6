//! The transfer of snapshots between nodes.
//!
//! A snapshot is a frozen picture of the leader's store and costs nothing to take. It is read, verified and sent in
//! chunks, as a [`PeerStream`]; the receiver loads it beside the current contents of its store and passes the whole to
//! openraft.
//!
//! | from the sender | body after the tag |
//! |---|---|
//! | 0 begin | vote and metadata ([`format`](mod@crate::format)) |
//! | 1 chunk | pairs in key order: key length u32, value length u32, key, value (big-endian) |
//! | 2 end | number of pairs u64, CRC-32C of the bodies of all chunks u32 (big-endian) |
//! | 3 resume | as 2, for the data that the receiver has: the following chunks continue after it |
//!
//! | from the receiver | body after the tag |
//! |---|---|
//! | 0 taken | empty: the begin, or the next chunk, was received. After a begin: as 2, if it has part of this snapshot |
//! | 1 done | openraft's answer ([`format`](mod@crate::format)): installed, or a higher vote |
//! | 2 want | only as the first message of a requested copy (`copy`): the log index that it must reach, u64 (big-endian) |
//!
//! An interrupted transfer resumes: the receiver keeps the loaded part for some time, and reports it at the next begin
//! of the same snapshot. A sender that does not answer with *resume* starts again.
//!
//! A receiver whose disk was too small for a snapshot refuses the begin until it has more room ([`SnapshotIntake`]).

mod chunk;
mod copy;
mod inbox;
mod intake;
mod outbox;

use std::sync::Arc;
use std::time::Duration;

use banyan_core::store::{Replacement, StoreError, StoreSnapshot};
use banyan_peer::wire::WireError;
use banyan_peer::{PeerError, PeerStream};
use bytes::{Buf, BufMut, Bytes, BytesMut};

pub(crate) use self::copy::{Offer, send_copy};
pub(crate) use self::inbox::SnapshotInbox;
pub use self::intake::{SnapshotIntake, SnapshotNeed};
pub(crate) use self::outbox::SnapshotOutbox;
use crate::unfinished::Sum;

/// The contents of a snapshot.
pub enum SnapshotData {
    /// For sending: a snapshot of this node's store.
    Stored(Arc<dyn StoreSnapshot>),
    /// For installing: loaded beside the current contents.
    Received(Box<dyn Replacement>),
}

/// Time limit for the other side to receive or send the next chunk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);

mod tag {
    pub(crate) const BEGIN: u8 = 0;
    pub(crate) const CHUNK: u8 = 1;
    pub(crate) const END: u8 = 2;
    pub(crate) const RESUME: u8 = 3;
    pub(crate) const TAKEN: u8 = 0;
    pub(crate) const DONE: u8 = 1;
    pub(crate) const WANT: u8 = 2;
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum TransferError {
    #[error(transparent)]
    Peer(#[from] PeerError),
    #[error(transparent)]
    Wire(#[from] WireError),
    #[error("storage of this node: {0}")]
    Store(#[from] StoreError),
    #[error("the other side violated the protocol: {0}")]
    Protocol(&'static str),
    #[error("the disk of the receiver has no room for the snapshot")]
    NoRoom,
    #[error("replaced by a newer transfer")]
    Replaced,
    #[error("{0}")]
    Refused(String),
}

fn tagged(tag: u8, body: &[u8]) -> Bytes {
    let mut message = BytesMut::with_capacity(1 + body.len());
    message.put_u8(tag);
    message.extend_from_slice(body);
    message.freeze()
}

fn tagged_sum(tag: u8, sum: Sum) -> Bytes {
    let mut body = BytesMut::new();
    body.put_u64(sum.pairs);
    body.put_u32(sum.check);
    tagged(tag, &body)
}

/// Decodes the output of [`tagged_sum`].
fn sum_of(mut body: Bytes) -> Option<Sum> {
    let sum = Sum {
        pairs: body.try_get_u64().ok()?,
        check: body.try_get_u32().ok()?,
    };
    body.is_empty().then_some(sum)
}

async fn receive(stream: &mut PeerStream, timeout: Duration) -> Result<(u8, Bytes), TransferError> {
    let received = tokio::time::timeout(timeout, stream.receiver.recv())
        .await
        .map_err(|_| PeerError::Timeout)?;
    let mut message = received.ok_or(PeerError::Disconnected)??;
    let tag = message
        .try_get_u8()
        .map_err(|_| TransferError::Protocol("an empty message"))?;
    Ok((tag, message))
}
