//! Closes connections whose client is still sending.
//!
//! If a socket is closed while bytes from the client are unread or in transit, TCP answers them with a reset. The reset
//! makes the client's system discard received data that the client has not read yet: the client reports "Broken pipe"
//! instead of the response with the reason. So the node first ends its own direction, then reads and discards incoming
//! data until the client closes too or a limit is reached (RFC 9112 §9.6).

use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use banyan_runtime::net::BoxStream;
use banyan_runtime::net::throttle::{Share, Throttle};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until};

use super::meter::MeteredReads;

/// Most bytes that are discarded. A client that starts reading only after it has sent more than this may miss the
/// response.
const BYTES_MAX: usize = 64 * 1024 * 1024;
/// Longest time spent discarding.
const TIME_MAX: Duration = Duration::from_secs(30);
/// Longest time without a byte from the client.
const SILENCE_MAX: Duration = Duration::from_secs(5);
/// Size of one read while discarding, bytes.
const CHUNK_BYTES: usize = 16 * 1024;

/// Whether the client may still be sending a request that the node will not read.
#[derive(Debug, Clone, Default)]
pub(crate) struct Unread(Arc<AtomicBool>);

impl Unread {
    /// Sets the flag. Every byte that arrives later sets it to true again.
    pub(crate) fn set(&self, is_unread: bool) {
        self.0.store(is_unread, Ordering::Relaxed);
    }
}

/// A connection that lingers when it is shut down while a request is [`Unread`].
pub(crate) struct LingeringStream {
    stream: BoxStream,
    unread: Unread,
    reads: MeteredReads,
    discards: Throttle,
    /// Set once the node has ended its direction.
    ending: Option<Ending>,
}

struct Ending {
    deadline: Instant,
    timer: Pin<Box<Sleep>>,
    bytes_left: usize,
    share: Share,
}

impl LingeringStream {
    pub(crate) fn new(stream: BoxStream, unread: Unread, reads: MeteredReads, discards: Throttle) -> Self {
        Self {
            stream,
            unread,
            reads,
            discards,
            ending: None,
        }
    }
}

impl Ending {
    fn new(share: Share) -> Self {
        let now = Instant::now();
        Self {
            deadline: now + TIME_MAX,
            timer: Box::pin(sleep_until(now + SILENCE_MAX)),
            bytes_left: BYTES_MAX,
            share,
        }
    }

    /// Ready when the client has closed the connection or it broke, or when a limit is reached.
    fn poll_discard(&mut self, stream: &mut BoxStream, cx: &mut Context<'_>) -> Poll<()> {
        let mut chunk = [const { MaybeUninit::uninit() }; CHUNK_BYTES];
        loop {
            ready!(self.share.poll_ready(cx));
            let mut chunk = ReadBuf::uninit(&mut chunk);
            match Pin::new(&mut *stream).poll_read(cx, &mut chunk) {
                Poll::Ready(Ok(())) if !chunk.filled().is_empty() => {
                    self.bytes_left = self.bytes_left.saturating_sub(chunk.filled().len());
                    self.share.spend(chunk.filled().len());
                    if self.bytes_left == 0 || Instant::now() >= self.deadline {
                        return Poll::Ready(());
                    }
                    let until = (Instant::now() + SILENCE_MAX).min(self.deadline);
                    self.timer.as_mut().reset(until);
                }
                Poll::Ready(_) => return Poll::Ready(()),
                Poll::Pending => return self.timer.as_mut().poll(cx),
            }
        }
    }
}

impl AsyncRead for LingeringStream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        ready!(self.reads.poll_room(cx));
        let filled = buffer.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buffer))?;
        if buffer.filled().len() > filled {
            self.unread.set(true);
            self.reads.add(buffer.filled().len() - filled);
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for LingeringStream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if this.ending.is_none() {
            ready!(Pin::new(&mut this.stream).poll_shutdown(cx))?;
            if !this.unread.0.load(Ordering::Relaxed) {
                return Poll::Ready(Ok(()));
            }
        }
        let ending = this.ending.get_or_insert_with(|| Ending::new(this.discards.share()));
        ending.poll_discard(&mut this.stream, cx).map(Ok)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    /// Shuts down a connection on which the client has sent one byte; returns it with the client's side.
    fn shut_down(is_unread: bool) -> (tokio::task::JoinHandle<Duration>, tokio::io::DuplexStream) {
        let (near, far) = duplex(CHUNK_BYTES);
        let unread = Unread::default();
        unread.set(is_unread);
        let reads = MeteredReads::default();
        let mut stream = LingeringStream::new(BoxStream::new(near), unread, reads, Throttle::start(1));
        let shutdown = tokio::spawn(async move {
            let begun = Instant::now();
            stream.shutdown().await.unwrap();
            begun.elapsed()
        });
        (shutdown, far)
    }

    #[tokio::test(start_paused = true)]
    async fn an_answered_connection_ends_at_once() {
        let (shutdown, _far) = shut_down(false);
        assert_eq!(shutdown.await.unwrap(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_sends_sees_the_end_and_may_finish() {
        let (shutdown, mut far) = shut_down(true);
        assert_eq!(far.read(&mut [0]).await.unwrap(), 0, "the node has ended its direction");
        far.write_all(&vec![0; 1024 * 1024]).await.unwrap();
        drop(far);
        assert_eq!(shutdown.await.unwrap(), Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_client_a_slow_one_and_an_endless_one_are_left() {
        let (shutdown, _far) = shut_down(true);
        assert_eq!(shutdown.await.unwrap(), SILENCE_MAX);

        let (shutdown, mut far) = shut_down(true);
        let sending = tokio::spawn(async move {
            while far.write_all(b".").await.is_ok() {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
        });
        assert_eq!(shutdown.await.unwrap(), TIME_MAX);
        sending.await.unwrap();

        let (shutdown, mut far) = shut_down(true);
        let chunk = [0; CHUNK_BYTES];
        let mut sent = 0;
        while far.write_all(&chunk).await.is_ok() {
            sent += chunk.len();
        }
        assert!((BYTES_MAX..BYTES_MAX + 4 * CHUNK_BYTES).contains(&sent), "{sent}");
        assert!(shutdown.await.unwrap() < SILENCE_MAX);
    }
}
