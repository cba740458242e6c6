//! Limits how much the node reads from all clients between two turns of its other tasks.
//!
//! Clients and consensus share threads, and each ready task may read megabytes before it yields. A thousand clients that
//! send at once would delay every heartbeat by seconds. The throttle adds no idle time: it only lets other tasks in.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures_util::future::BoxFuture;
use tokio::sync::{mpsc, oneshot};

use super::{BoxStream, Listener, Peer};

/// Bytes that a connection reads before it queues again.
const SHARE_BYTES: usize = 64 * 1024;

/// The queue of connections that have used their share. Cheap to clone.
///
/// A task serves it, not a semaphore: a connection may stop reading while it is queued, and would keep its permit.
#[derive(Clone)]
pub struct Throttle(mpsc::UnboundedSender<oneshot::Sender<()>>);

/// The place of one connection in a [`Throttle`].
pub struct Share {
    throttle: Throttle,
    used_bytes: usize,
    queued: Option<oneshot::Receiver<()>>,
}

impl Throttle {
    /// Starts a throttle that renews `count` shares between two turns of other tasks.
    #[must_use]
    pub fn start(count: usize) -> Self {
        let (sender, mut queue) = mpsc::unbounded_channel::<oneshot::Sender<()>>();
        tokio::spawn(async move {
            let mut next = Vec::new();
            while queue.recv_many(&mut next, count).await > 0 {
                next.drain(..).for_each(|renewed| _ = renewed.send(()));
                tokio::task::yield_now().await;
            }
        });
        Self(sender)
    }

    /// Returns an unused share.
    #[must_use]
    pub fn share(&self) -> Share {
        Share {
            throttle: self.clone(),
            used_bytes: 0,
            queued: None,
        }
    }

    /// Wraps `listener`, whose connections then read through this throttle.
    #[must_use]
    pub fn guard(&self, listener: Box<dyn Listener>) -> Box<dyn Listener> {
        Box::new(ThrottledListener(listener, self.clone()))
    }
}

impl Share {
    /// Counts `bytes` that were read.
    pub const fn spend(&mut self, bytes: usize) {
        self.used_bytes += bytes;
    }

    /// Ready when the connection may read.
    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.used_bytes >= SHARE_BYTES {
            let queued = self.queued.get_or_insert_with(|| {
                let (renew, renewed) = oneshot::channel();
                // The task ends only with its runtime.
                let _ = self.throttle.0.send(renew);
                renewed
            });
            let _ = ready!(Pin::new(queued).poll(cx));
            (self.used_bytes, self.queued) = (0, None);
        }
        Poll::Ready(())
    }
}

struct ThrottledListener(Box<dyn Listener>, Throttle);

impl Listener for ThrottledListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, Peer)>> {
        Box::pin(async {
            let (stream, peer) = self.0.accept().await?;
            Ok((stream.throttled(self.1.share()), peer))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn other_tasks_run_between_a_few_shares() {
        let (throttle, shares) = (Throttle::start(4), Arc::new(AtomicUsize::new(0)));
        let mut abandoned = throttle.share();
        abandoned.spend(SHARE_BYTES);
        assert_eq!(poll_fn(|cx| abandoned.poll_ready(cx)).now_or_never(), None);
        for _ in 0..1_000 {
            let (mut share, shares) = (throttle.share(), Arc::clone(&shares));
            tokio::spawn(async move {
                loop {
                    share.spend(SHARE_BYTES);
                    poll_fn(|cx| share.poll_ready(cx)).await;
                    shares.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        let other = tokio::spawn(async move {
            let mut before = 0;
            while before < 2_000 {
                tokio::task::yield_now().await;
                let now = shares.load(Ordering::Relaxed);
                assert!(now - before <= 16, "{} shares in a row", now - before);
                before = now;
            }
        });
        other.await.unwrap();
    }
}
