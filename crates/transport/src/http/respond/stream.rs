//! Bodies that are produced while they are read: a task passes on one chunk at a time and waits for the client.
//!
//! Every chunk counts against the output budget until it is sent. A producer holds no chunk while it waits for the client.

use std::io;
use std::time::Duration;

use axum::body::Body;
use banyan_budget::{Budget, Reservation, SMALL_BYTES_MAX};
use bytes::Bytes;
use tokio::sync::mpsc;

use crate::http::Http;
use crate::http::budget::keeping;

/// Size at which a chunk is sent, bytes.
pub(crate) const CHUNK_BYTES: usize = 256 * 1024;

/// Number of rows at which a chunk is sent.
pub(crate) const CHUNK_ROWS: usize = 256;

/// The writing end of a stream.
#[derive(Clone)]
pub(crate) struct Writer {
    sender: mpsc::Sender<io::Result<Bytes>>,
    stall_timeout: Duration,
    output: Budget,
}

/// The client has disconnected or has read nothing for too long, or the node has no room for the chunk: stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Closed;

/// Creates a body and its writer. Dropping the writer ends the body normally.
pub(crate) fn body(http: &Http) -> (Writer, Body) {
    let (sender, receiver) = mpsc::channel(1);
    let chunks = futures_util::stream::unfold(receiver, |mut receiver| async move {
        let chunk: io::Result<Bytes> = receiver.recv().await?;
        Some((chunk, receiver))
    });
    let writer = Writer {
        sender,
        stall_timeout: http.settings.stall_timeout,
        output: http.service.budgets().output.clone(),
    };
    (writer, Body::from_stream(chunks))
}

impl Writer {
    /// Writes a chunk that cannot be produced again. A large one that the budget has no room for ends the stream.
    pub(crate) async fn write(&self, chunk: Vec<u8>) -> Result<(), Closed> {
        if chunk.len() <= SMALL_BYTES_MAX {
            return self.write_patiently(chunk).await;
        }
        let reservation = self.output.try_reserve_urgently(chunk.len()).ok_or(Closed)?;
        self.send(chunk, reservation).await
    }

    /// Keeps `chunk` until the budget has room for it. Only for small chunks, and for streams of which there are few.
    pub(crate) async fn write_patiently(&self, chunk: Vec<u8>) -> Result<(), Closed> {
        let reservation = self.output.reserve(chunk.len()).await;
        self.send(chunk, reservation).await
    }

    /// Writes a chunk if there is room for it in `room` or in the budget. Otherwise discards it, waits until `room` is
    /// large enough, and returns false: the caller produces the chunk again.
    pub(crate) async fn offer(&self, chunk: Vec<u8>, room: &mut Option<Reservation>) -> Result<bool, Closed> {
        let bytes = chunk.len();
        if let Some(reservation) = self.output.try_reserve_with(bytes, room.take()) {
            return self.send(chunk, reservation).await.map(|()| true);
        }
        drop(chunk);
        *room = Some(self.output.reserve(bytes).await);
        Ok(false)
    }

    /// Passes `chunk` on, and waits until the connection has begun to send it.
    async fn send(&self, chunk: Vec<u8>, reservation: Reservation) -> Result<(), Closed> {
        if chunk.is_empty() {
            return Ok(());
        }
        let sending = async {
            self.sender.send(Ok(keeping(chunk, reservation))).await.ok()?;
            self.sender.reserve().await.ok().map(drop)
        };
        let sent = tokio::time::timeout(self.stall_timeout, sending).await;
        sent.ok().flatten().ok_or(Closed)
    }

    /// Aborts the body, so that the client detects that it is incomplete.
    pub(crate) async fn abort(self, reason: &'static str) {
        let _ = self
            .sender
            .send_timeout(Err(io::Error::other(reason)), self.stall_timeout)
            .await;
    }

    /// Completes when the client has disconnected.
    pub(crate) async fn closed(&self) {
        self.sender.closed().await;
    }
}
