//! Responses of any size in constant memory. A short one is sent whole, so an error can still replace it; a longer one becomes a stream.

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use banyan_api::record::encode_base64;
use banyan_budget::PoolPermit;
use banyan_budget::{Busy, Reservation, SMALL_BYTES_MAX};
use banyan_core::sync::Attachment;
use banyan_couch::{Part, Parts};
use banyan_runtime::tasks;
use bytes::Bytes;
use tokio::sync::mpsc;

use super::error::{Answer, CouchError, Result};
use super::memory::Memory;
use crate::http::access::Caller;
use crate::http::respond::problem::Failure;
use crate::http::respond::stream;
use crate::http::respond::stream::{CHUNK_BYTES, Writer};

pub(super) const JSON: &str = "application/json";

/// The body of a response.
pub(super) struct Output {
    http: Caller,
    buffer: Vec<u8>,
    writer: Writer,
    /// Its first message decides the response: the whole body, or `None` for a stream. Taken when the stream begins.
    head: Option<mpsc::Sender<Result<Option<Vec<u8>>>>>,
    /// Limits the number of streams, which may hold a snapshot of the state. A feed brings its own.
    pub(super) stream_permit: Option<PoolPermit>,
    /// The memory of the request's body, if the response is produced from it.
    pub(super) parameters: Option<Memory>,
}

/// Responds with what `produce` writes.
pub(super) async fn respond<F>(http: Caller, content_type: &str, produce: impl FnOnce(Output) -> F) -> Answer
where
    F: Future<Output = Result<Output>> + Send + 'static,
{
    let (writer, stream) = stream::body(&http);
    let (head, mut decided) = mpsc::channel(1);
    let producing = Box::pin(produce(Output {
        http: http.clone(),
        buffer: Vec::new(),
        writer: writer.clone(),
        head: Some(head.clone()),
        stream_permit: None,
        parameters: None,
    }));
    tasks::spawn(async move {
        let _streaming = http.service.drain().streaming();
        let result = tokio::select! {
            biased;
            () = writer.closed() => Ok(()),
            result = async { producing.await?.finish().await } => result,
            () = http.shutdown.cancelled() => Err(CouchError::stopping()),
        };
        drop(http);
        if let Err(error) = result {
            let _ = head.try_send(Err(error));
            writer.abort("the response is incomplete").await;
        }
    });
    let whole = decided.recv().await.ok_or_else(CouchError::stopping)??;
    Ok((
        [(CONTENT_TYPE, content_type.as_bytes())],
        whole.map_or(stream, Body::from),
    )
        .into_response())
}

impl Output {
    /// Appends a few bytes.
    pub(super) fn text(&mut self, text: impl AsRef<[u8]>) {
        self.buffer.extend_from_slice(text.as_ref());
    }

    /// Appends `text`, and waits for the client if enough has accumulated.
    pub(super) async fn write(&mut self, text: impl AsRef<[u8]>) -> Result<()> {
        let _held = self.reserve(text.as_ref().len())?;
        for part in text.as_ref().chunks(CHUNK_BYTES) {
            self.text(part);
            if self.buffer.len() >= CHUNK_BYTES {
                self.flush().await?;
            }
        }
        tokio::task::consume_budget().await;
        Ok(())
    }

    /// Counts `bytes` against the output budget, if they are many. A stream that has begun goes before new ones.
    fn reserve(&self, bytes: usize) -> Result<Option<Reservation>> {
        let output = &self.http.service.budgets().output;
        let reservation = match &self.head {
            _ if bytes <= SMALL_BYTES_MAX => return Ok(None),
            Some(_) => output.try_reserve(bytes),
            None => output.try_reserve_urgently(bytes),
        };
        Ok(Some(reservation.ok_or_else(|| Failure::from(Busy))?))
    }

    pub(super) async fn parts(&mut self, parts: Parts) -> Result<()> {
        for part in parts {
            match part {
                Part::Text(text) => self.write(text).await?,
                Part::Bytes(attachment) => self.attachment(&attachment).await?,
                Part::Base64(attachment) => self.base64(&attachment).await?,
            }
        }
        Ok(())
    }

    pub(super) async fn attachment(&mut self, attachment: &Attachment) -> Result<()> {
        for index in 0..attachment.piece_count() {
            self.write(self.piece(attachment, index)?).await?;
        }
        Ok(())
    }

    async fn base64(&mut self, attachment: &Attachment) -> Result<()> {
        let mut bytes = Vec::new();
        for index in 0..attachment.piece_count() {
            bytes.extend_from_slice(&self.piece(attachment, index)?);
            let rest = bytes.split_off(bytes.len() / 3 * 3);
            self.write(encode_base64(&std::mem::replace(&mut bytes, rest))).await?;
        }
        self.write(encode_base64(&bytes)).await
    }

    /// Pieces never change and outlive their last revision by an hour, so any snapshot will do.
    fn piece(&self, attachment: &Attachment, index: u32) -> Result<Bytes> {
        let piece = self.http.service.reader().local().piece(&attachment.blob, index)?;
        Ok(piece.ok_or_else(|| Failure::unavailable("The attachment was removed meanwhile. Try again."))?)
    }

    /// Sends all that was appended.
    pub(super) async fn flush(&mut self) -> Result<()> {
        if self.stream_permit.is_none() {
            self.stream_permit = Some(self.http.document_streams.try_take(&self.http.access).ok_or_else(|| {
                self.http.service.budgets().output.note_refusal();
                Failure::unavailable("This node is sending too many large responses. Try again.")
            })?);
        }
        // While the status can still report that there is no room.
        drop(self.reserve(self.buffer.len())?);
        if let Some(head) = self.head.take() {
            let _ = head.try_send(Ok(None));
        }
        let written = self.writer.write(std::mem::take(&mut self.buffer)).await;
        Ok(written.map_err(|_| Failure::unavailable("The client does not read."))?)
    }

    async fn finish(mut self) -> Result<()> {
        let Some(head) = self.head.take() else {
            return self.flush().await;
        };
        let _ = head.try_send(Ok(Some(self.buffer)));
        Ok(())
    }
}

/// Returns the text before each element of a JSON array: nothing, then commas.
pub(super) fn commas() -> impl FnMut() -> &'static str + Send {
    let mut next = "";
    move || std::mem::replace(&mut next, ",")
}
