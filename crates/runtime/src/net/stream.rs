//! A byte stream of any kind, with what its listeners have attached to it.
//!
//! These attachments are fields, not further streams around it: each of those would be another allocation that every read and
//! write must fetch from memory.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::throttle::Share;
use crate::metrics::{Counted, Gauge};

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A byte stream between two programs.
pub struct BoxStream {
    inner: Box<dyn Stream>,
    share: Option<Share>,
    counted: Vec<Counted>,
}

impl BoxStream {
    /// Boxes `stream`.
    pub fn new(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Self {
        Self {
            inner: Box::new(stream),
            share: None,
            counted: Vec::new(),
        }
    }

    /// The same stream, which `open` counts until it is dropped.
    #[must_use]
    pub fn counted_by(mut self, open: &Gauge) -> Self {
        self.counted.push(open.enter());
        self
    }

    /// The same stream, whose reads spend `share`.
    pub(super) fn throttled(self, share: Share) -> Self {
        let share = Some(share);
        Self { share, ..self }
    }
}

impl AsyncRead for BoxStream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { inner, share, .. } = self.get_mut();
        let Some(share) = share else {
            return Pin::new(inner).poll_read(cx, buffer);
        };
        ready!(share.poll_ready(cx));
        let filled = buffer.filled().len();
        ready!(Pin::new(inner).poll_read(cx, buffer))?;
        share.spend(buffer.filled().len() - filled);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for BoxStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write_vectored(cx, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.inner.is_write_vectored()
    }
}
