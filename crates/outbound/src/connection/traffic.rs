//! Detects that a connection has stalled, without mistaking a slow line for that.
//!
//! A write completes when the kernel has taken the bytes, and kernels, modems and proxies buffer megabytes. So written bytes count as
//! moving until a slow line would have carried them. Reads do not count: an endless answer must not hold the caller.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use banyan_runtime::net::BoxStream;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, sleep_until};

/// The rate at which buffered bytes are assumed to move, bytes per second: 16 kbit/s.
const RATE_MIN: u32 = 2_000;

/// The time that a slow line needs for `bytes`.
pub(crate) fn transfer_time(bytes: usize) -> Duration {
    Duration::from_secs(bytes as u64) / RATE_MIN
}

/// The time until which the bytes of some streams may be moving. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct Traffic(Arc<Mutex<Instant>>);

impl Default for Traffic {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(Instant::now())))
    }
}

impl Traffic {
    /// The same stream, whose writes count.
    pub(crate) fn watch(&self, stream: BoxStream) -> BoxStream {
        let traffic = self.clone();
        BoxStream::new(Watched { stream, traffic })
    }

    /// Records that no earlier byte is on its way any more.
    pub(crate) fn restart(&self) {
        *self.0.lock() = Instant::now();
    }

    /// Completes when no byte has moved for `patience`, to the second.
    pub(crate) async fn stalled(&self, patience: Duration) {
        let begun = Instant::now();
        let deadline = || begun + Duration::from_secs((*self.0.lock() - begun).as_secs()) + patience;
        while Instant::now() < deadline() {
            sleep_until(deadline()).await;
        }
    }

    fn count(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if let Poll::Ready(Ok(bytes)) = written {
            let until = &mut *self.0.lock();
            *until = Instant::now().max(*until) + transfer_time(bytes);
        }
        written
    }
}

struct Watched {
    stream: BoxStream,
    traffic: Traffic,
}

impl AsyncRead for Watched {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Watched {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        self.traffic.count(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(cx, buffers);
        self.traffic.count(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
