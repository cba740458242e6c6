//! Starts tasks: long-lived ones with a name and an owner ([`Tasks`]), short ones with [`spawn`].
//!
//! The owner is the replica, the server, or its side for clients. If a long-lived task returns early, the node stops with an error that
//! names it. An owner aborts its tasks when it stops. The tasks of a single view, job or connection, and those of `net::throttle`, are not
//! supervised.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::task::{JoinHandle, JoinSet};

/// A task often ends because another part has failed. That part has this long to report the cause.
const CAUSE_WAIT: Duration = Duration::from_secs(1);

/// Starts a task that ends by itself, for example with its request.
///
/// The future is boxed for the sake of build times: `tokio::spawn` compiles about 200 functions for each type of future.
pub fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    spawn_boxed(Box::pin(task))
}

fn spawn_boxed(task: BoxFuture<'static, ()>) -> JoinHandle<()> {
    tokio::spawn(task)
}

/// The output of a long-lived task. It cannot be an error, which nobody would read.
pub trait TaskOutput: 'static {}

impl TaskOutput for () {}
impl TaskOutput for ! {}

/// The long-lived tasks of one part of a node. Dropping it aborts them.
pub struct Tasks {
    running: Mutex<JoinSet<()>>,
    may_end: Arc<AtomicBool>,
    on_early_end: Arc<dyn Fn(&'static str) + Send + Sync>,
}

impl Tasks {
    /// Creates an empty set. `on_early_end` gets the name of a task that returns while it is needed.
    pub fn new(on_early_end: impl Fn(&'static str) + Send + Sync + 'static) -> Self {
        Self {
            running: Mutex::default(),
            may_end: Arc::default(),
            on_early_end: Arc::new(on_early_end),
        }
    }

    /// Starts a task that must run until [`let_end`](Self::let_end) or [`abort`](Self::abort). Its output is `()` or `!`.
    pub fn spawn(&self, name: &'static str, task: impl Future<Output: TaskOutput> + Send + 'static) {
        self.supervise(name, Box::pin(task.map(drop)));
    }

    /// Starts a task that returns when its work is done.
    pub fn spawn_finite(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.own(Box::pin(task));
    }

    /// Announces an orderly stop: from now on, tasks may return.
    pub fn let_end(&self) {
        self.may_end.store(true, Ordering::Release);
    }

    /// Aborts all tasks at their next `await`.
    pub fn abort(&self) {
        self.running.lock().abort_all();
    }

    fn supervise(&self, name: &'static str, task: BoxFuture<'static, ()>) {
        let (may_end, on_early_end) = (Arc::clone(&self.may_end), Arc::clone(&self.on_early_end));
        self.own(Box::pin(async move {
            task.await;
            if !may_end.load(Ordering::Acquire) {
                tokio::time::sleep(CAUSE_WAIT).await;
                on_early_end(name);
            }
        }));
    }

    fn own(&self, task: BoxFuture<'static, ()>) {
        self.running.lock().spawn(task);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn tasks_end_with_their_owner() {
        let [aborted, dropped] = std::array::from_fn(|_| Tasks::new(|name| panic!("{name} has returned")));
        let ends = [&aborted, &dropped].map(|tasks| {
            let (mut alive, end) = oneshot::channel::<()>();
            tasks.spawn("endless", async move { alive.closed().await });
            tokio::time::timeout(CAUSE_WAIT, end)
        });
        aborted.abort();
        drop(dropped);
        for end in ends {
            assert!(end.await.is_ok(), "the task still runs");
        }
    }
}
