//! The sender's side.

use std::sync::Arc;
use std::time::Duration;

use banyan_peer::{PeerError, PeerStream};
use banyan_storage::lsm::is_damage;
use bytes::Bytes;
use openraft::StorageError;
use openraft::errors::{ErrorSource, NetworkError, StreamingError, Unreachable};
use openraft::raft::SnapshotResponse;
use openraft::type_config::alias::{ErrorSourceOf, SnapshotOf};

use super::chunk::read_chunk;
use super::{CHUNK_TIMEOUT, SnapshotData, TransferError, receive, sum_of, tag, tagged, tagged_sum};
use crate::apply::state_machine::CurrentSnapshot;
use crate::format;
use crate::log_hold::LogHold;
use crate::types::{NodeId, TypeConfig, Vote};
use crate::unfinished::{Sum, Unfinished};

/// Chunks in flight: one is read while another is sent.
const CHUNKS_IN_FLIGHT_MAX: u32 = 2;
/// Time limit for the other side to install the snapshot.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(600);

/// The sender's side of one transfer.
pub(crate) struct SnapshotOutbox<'a> {
    stream: PeerStream,
    to: NodeId,
    unfinished: &'a Unfinished,
    log_hold: &'a LogHold,
    untaken: u32,
}

/// The receiver's answers.
enum Answer {
    /// It has received the begin, and reports its part; or another chunk.
    Taken(Option<Sum>),
    /// The final answer.
    Done(SnapshotResponse<TypeConfig>),
}

impl<'a> SnapshotOutbox<'a> {
    /// Minimum time to wait for a connection.
    pub(crate) const CONNECT_TIMEOUT_MIN: Duration = Duration::from_secs(2);

    pub(crate) fn new(stream: PeerStream, to: NodeId, unfinished: &'a Unfinished, log_hold: &'a LogHold) -> Self {
        Self {
            stream,
            to,
            unfinished,
            log_hold,
            untaken: 0,
        }
    }

    /// Sends `snapshot`, or the part that the receiver lacks, and returns the receiver's final answer. If cancelled,
    /// the transfer can be resumed.
    pub(crate) async fn send(
        mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotData>,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let SnapshotData::Stored(rows) = snapshot.snapshot else {
            return Err(Unreachable::from_string("a received snapshot cannot be sent").into());
        };
        let meta = snapshot.meta;
        let sent = self.transfer(vote, &CurrentSnapshot { meta, rows }).await;
        if sent.is_ok() {
            self.unfinished.remove(self.to);
        }
        sent.map_err(|error| match error {
            // Damage stops the node anyway, and Raft must still hand over the leadership.
            TransferError::Store(error) if !is_damage(&error) => {
                StorageError::read_snapshot(None, ErrorSourceOf::<TypeConfig>::from_string(error)).into()
            }
            TransferError::Peer(PeerError::Disconnected) => NetworkError::from_string(error).into(),
            error => Unreachable::from_string(error).into(),
        })
    }

    /// Sends `snapshot` to a member that has requested it. Raft takes no part, so the votes in the messages are ignored.
    pub(super) async fn send_copy(mut self, snapshot: &CurrentSnapshot) -> Result<(), TransferError> {
        self.transfer(Vote::new(0, 0), snapshot).await?;
        self.unfinished.remove(self.to);
        Ok(())
    }

    async fn transfer(
        &mut self,
        vote: Vote,
        snapshot: &CurrentSnapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, TransferError> {
        let meta = snapshot.meta.clone();
        let begin = format::encode(&(vote, meta));
        self.stream.sender.send(tagged(tag::BEGIN, &begin))?;
        self.untaken += 1;
        let held = match self.take(CHUNK_TIMEOUT).await? {
            Answer::Done(early) => return Ok(early),
            Answer::Taken(held) => held,
        };
        let (mut sum, mut from) = (Sum::default(), Some(Bytes::new()));
        if let Some(held) = held
            && let Some(next) = self.unfinished.next_after(self.to, &snapshot.meta, held)
        {
            tracing::info!(to = self.to, pairs = held.pairs, "resuming a snapshot transfer");
            self.stream.sender.send(tagged_sum(tag::RESUME, held))?;
            (sum, from) = (held, next);
        }
        while let Some(lower) = from {
            let rows = Arc::clone(&snapshot.rows);
            let chunk = banyan_runtime::blocking::run_in_background(move || read_chunk(&*rows, &lower)).await?;
            self.log_hold
                .record_sent(self.to, chunk.message.len() as u64, sum.pairs == 0);
            sum.add(chunk.pairs, &chunk.message[1..]);
            from = chunk.next;
            self.unfinished.record(self.to, snapshot, sum, from.clone());
            if let Some(early) = self.put(chunk.message).await? {
                return Ok(early);
            }
        }
        self.stream.sender.send(tagged_sum(tag::END, sum))?;
        loop {
            if let Answer::Done(response) = self.take(INSTALL_TIMEOUT).await? {
                return Ok(response);
            }
        }
    }

    /// Sends a chunk once the receiver has processed enough of the previous ones.
    async fn put(&mut self, message: Bytes) -> Result<Option<SnapshotResponse<TypeConfig>>, TransferError> {
        self.stream.sender.send(message)?;
        self.untaken += 1;
        while self.untaken >= CHUNKS_IN_FLIGHT_MAX {
            if let Answer::Done(early) = self.take(CHUNK_TIMEOUT).await? {
                return Ok(Some(early));
            }
        }
        Ok(None)
    }

    /// Waits for the receiver.
    async fn take(&mut self, timeout: Duration) -> Result<Answer, TransferError> {
        match receive(&mut self.stream, timeout).await? {
            (tag::TAKEN, body) => {
                self.untaken = self
                    .untaken
                    .checked_sub(1)
                    .ok_or(TransferError::Protocol("acknowledged a message that was not sent"))?;
                Ok(Answer::Taken(sum_of(body)))
            }
            (tag::DONE, body) => Ok(Answer::Done(format::decode(&body)?)),
            _ => Err(TransferError::Protocol("an unknown answer")),
        }
    }
}
