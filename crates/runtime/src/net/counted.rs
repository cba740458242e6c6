//! Counts open connections.

use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{BoxStream, Listener, Peer};
use crate::metrics::{Counted, Gauge};

/// A listener whose connections are counted.
pub struct CountedListener {
    listener: Box<dyn Listener>,
    open: Gauge,
}

impl CountedListener {
    /// Wraps `listener`; `open` counts its connections.
    #[must_use]
    pub fn new(listener: Box<dyn Listener>, open: Gauge) -> Self {
        Self { listener, open }
    }
}

impl Listener for CountedListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, Peer)>> {
        Box::pin(async {
            let (stream, peer) = self.listener.accept().await?;
            Ok((counted(stream, &self.open), peer))
        })
    }
}

/// Wraps `stream`; `open` counts it until it is dropped.
#[must_use]
pub fn counted(stream: BoxStream, open: &Gauge) -> BoxStream {
    Box::new(CountedStream {
        stream,
        _counted: open.enter(),
    })
}

struct CountedStream {
    stream: BoxStream,
    _counted: Counted,
}

impl AsyncRead for CountedStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for CountedStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}
