//! The thread that applies log entries, on machines with processors to spare.
//!
//! Apply is the one task that cannot be divided. On a thread of its own it waits behind no task of a client, and keeps its caches.

use std::io;
use std::sync::OnceLock;

use futures_util::FutureExt;
use tokio::runtime::{Builder, Runtime};
use tokio_util::task::AbortOnDropHandle;

static THREAD: OnceLock<Runtime> = OnceLock::new();

/// Starts the thread for this process.
///
/// # Errors
/// The system provides none.
pub fn start() -> io::Result<()> {
    let mut builder = Builder::new_multi_thread();
    let runtime = builder
        .thread_name("banyan-apply")
        .worker_threads(1)
        .enable_time()
        .build()?;
    THREAD.get_or_init(|| runtime);
    Ok(())
}

/// Runs `work` on that thread, or in this task if it was not started.
///
/// # Panics
/// If `work` does.
pub async fn run<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> T {
    match THREAD.get() {
        None => work.await,
        Some(thread) => (AbortOnDropHandle::new(thread.spawn(work.boxed())).await)
            .unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic())),
    }
}
