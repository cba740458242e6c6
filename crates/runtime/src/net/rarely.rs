//! Waiting for rare events beside frequent ones.
//!
//! A task polls all its futures whenever one of them wakes it. For an event of the whole node, such as its stop, every
//! connection would thus take the same locks for every packet.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use futures_util::task::AtomicWaker;

/// Polls a future only after that future itself has woken the task.
pub struct Rarely<'a, F> {
    future: Pin<&'a mut F>,
    signal: Arc<Signal>,
}

struct Signal {
    is_woken: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::SeqCst);
        self.task.wake();
    }
}

impl<'a, F: Future> Rarely<'a, F> {
    /// Wraps `future`.
    pub fn new(future: Pin<&'a mut F>) -> Self {
        let signal = Arc::new(Signal {
            is_woken: AtomicBool::new(true),
            task: AtomicWaker::new(),
        });
        Self { future, signal }
    }
}

impl<F: Future> Future for Rarely<'_, F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        self.signal.task.register(cx.waker());
        if !self.signal.is_woken.swap(false, Ordering::SeqCst) {
            return Poll::Pending;
        }
        let waker = Waker::from(Arc::clone(&self.signal));
        self.future.as_mut().poll(&mut Context::from_waker(&waker))
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::future::poll_fn;
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn the_future_is_polled_once_and_again_when_it_wakes_the_task() {
        let ((sender, mut receiver), polls) = (tokio::sync::oneshot::channel(), Cell::new(0));
        let future = pin!(poll_fn(|cx| {
            polls.update(|count| count + 1);
            receiver.poll_unpin(cx)
        }));
        let mut rarely = Rarely::new(future);
        (0..3).for_each(|_| assert!((&mut rarely).now_or_never().is_none()));
        tokio::spawn(async { sender.send(7) });
        assert_eq!((rarely.await, polls.get()), (Ok(7), 2));
    }
}
