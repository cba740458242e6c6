//! Runs work that blocks on a disk outside of the tasks that serve clients. The simulator runs all of it on its own
//! thread, so blocking work must go through this module.
//!
//! Clients and consensus share the runtime's workers, one fewer than the machine has cores. So work of more than a millisecond belongs on
//! another thread. Checkpoints, snapshots, backups and the LSM's own workers run on low-priority threads, so client requests come first when
//! the CPU is short. They have the normal priority only while memory is short, and so has a checkpoint that is late.
//!
//! A state larger than the store's cache is read from the disk. So a task that reads many rows, or old entries of the log, uses `read`.

use std::any::Any;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{LazyLock, OnceLock};

use futures_util::FutureExt;
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};
use tokio_util::task::AbortOnDropHandle;

use crate::{processors, simulation};

/// Niceness of background work (see `nice(1)`): on a busy processor it gets about a tenth of the time of a thread that
/// serves clients.
#[cfg(target_os = "linux")]
const BACKGROUND_NICE: i32 = 10;

type AnyResult = Box<dyn Any + Send>;

static TRIM: parking_lot::Mutex<Option<fn()>> = parking_lot::Mutex::new(None);
static IS_BACKGROUND_URGENT: AtomicBool = AtomicBool::new(false);

/// Lets each thread call `trim` after its work, or ends that. Otherwise the heap of an idle thread keeps what the work has freed.
pub fn trim_after_work(trim: Option<fn()>) {
    *TRIM.lock() = trim;
}

/// Gives further background work the usual priority, or ends that. Work that waits for a processor keeps its snapshots alive.
pub fn set_background_urgent(is_urgent: bool) {
    IS_BACKGROUND_URGENT.store(is_urgent, Ordering::Relaxed);
}

/// Runs `work` on a thread that may block, and returns its result. `work` runs to its end even if this future is
/// cancelled.
///
/// # Panics
/// If `work` does.
pub async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    run_in(Handle::current, work).await
}

/// As [`run`], for work that can wait: on a busy processor, threads that serve clients have priority.
///
/// # Panics
/// If `work` does.
pub async fn run_in_background<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let pool = || match IS_BACKGROUND_URGENT.load(Ordering::Relaxed) {
        true => Handle::current(),
        false => background().clone(),
    };
    run_in(pool, work).await
}

/// Runs `read` on this thread. If it `may_block`, the other tasks of this thread continue on another one; otherwise
/// there is no overhead. `read` must not wait for other clients: each call holds a thread, of which consensus needs one.
///
/// On a busy processor, thousands of clients would start a thread each. So beyond as many as the memory affords, the other tasks wait.
pub fn read<T>(may_block: bool, read: impl FnOnce() -> T) -> T {
    let has_other_threads = || {
        let runtime = Handle::try_current();
        runtime.is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread && affords_thread(&runtime))
    };
    match (may_block && has_other_threads()).then(Reader::begin).flatten() {
        Some(_reader) => tokio::task::block_in_place(read),
        None => read(),
    }
}

/// Whether `runtime` has an idle thread, or may start one. A [`Reader`] that has ended keeps its thread until its task yields.
#[cfg(tokio_unstable)]
fn affords_thread(runtime: &Handle) -> bool {
    let threads = runtime.metrics();
    threads.num_idle_blocking_threads() > 0 || threads.num_blocking_threads() / 2 < processors::readers_max()
}

#[cfg(not(tokio_unstable))]
const fn affords_thread(_: &Handle) -> bool {
    true
}

/// A thread that has passed on its other tasks.
struct Reader;

static READER_COUNT: AtomicUsize = AtomicUsize::new(0);

impl Reader {
    fn begin() -> Option<Self> {
        let add = |count: usize| (count < processors::readers_max()).then_some(count + 1);
        let counted = READER_COUNT.try_update(Ordering::Relaxed, Ordering::Relaxed, add);
        counted.ok().map(|_| Self)
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        READER_COUNT.fetch_sub(1, Ordering::Relaxed);
    }
}

/// As [`run`], for a computation that any number of clients can request. One thread per processor runs them; the others
/// wait in a queue, without a thread.
///
/// # Panics
/// If `work` does.
pub async fn compute<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    static COMPUTE: LazyLock<Runtime> = LazyLock::new(|| {
        let cores = processors::count();
        let mut builder = Builder::new_current_thread();
        builder.thread_name("banyan-compute").max_blocking_threads(cores.max(2));
        builder
            .build()
            .expect("a runtime without drivers needs no system resources")
    });
    run_in(|| COMPUTE.handle().clone(), work).await
}

/// Runs `task`, which computes or reads from disk between its awaits, on threads that serve neither clients nor consensus. So do the
/// tasks that it spawns.
///
/// # Panics
/// If [`start_aside`] was not called before, and fails now.
pub fn spawn_aside<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> AbortOnDropHandle<T> {
    let task = task.boxed();
    AbortOnDropHandle::new(match simulation::blocking_delay() {
        None => start_aside().expect("the system provides a poller").spawn(task),
        Some(_) => tokio::spawn(task),
    })
}

/// Starts the threads of [`spawn_aside`], unless they run already.
///
/// # Errors
/// The system has no file descriptor for them.
pub fn start_aside() -> io::Result<Handle> {
    static ASIDE: parking_lot::Mutex<Option<Runtime>> = parking_lot::Mutex::new(None);
    let mut aside = ASIDE.lock();
    if let Some(runtime) = &*aside {
        return Ok(runtime.handle().clone());
    }
    let cores = processors::count();
    let mut builder = Builder::new_multi_thread();
    builder.thread_name("banyan-aside").worker_threads((cores / 2).max(2));
    Ok(aside.insert(builder.enable_all().build()?).handle().clone())
}

async fn run_in<T: Send + 'static>(pool: fn() -> Handle, work: impl FnOnce() -> T + Send + 'static) -> T {
    let result = run_boxed(pool, Box::new(move || Box::new(work()))).await;
    *result.downcast().expect("the result of `work`")
}

/// Not generic, for the reason given at [`spawn`](crate::tasks::spawn).
fn run_boxed(pool: fn() -> Handle, work: Box<dyn FnOnce() -> AnyResult + Send>) -> impl Future<Output = AnyResult> {
    let task = match simulation::blocking_delay() {
        None => pool().spawn_blocking(move || {
            let (result, trim) = (work(), *TRIM.lock());
            trim.inspect(|trim| trim());
            result
        }),
        Some(delay) => tokio::spawn(async move {
            tokio::time::sleep(delay).await;
            work()
        }),
    };
    async {
        match task.await {
            Ok(result) => result,
            // The runtime is shutting down, and drops the caller too.
            Err(error) if error.is_cancelled() => std::future::pending().await,
            Err(error) => std::panic::resume_unwind(error.into_panic()),
        }
    }
}

/// The runtime for background work. Its threads are started on demand and end when idle.
fn background() -> &'static Handle {
    static BACKGROUND: OnceLock<Runtime> = OnceLock::new();
    let runtime = BACKGROUND.get_or_init(|| {
        let mut builder = Builder::new_current_thread();
        builder
            .thread_name("banyan-background")
            .on_thread_start(yield_to_others);
        builder
            .build()
            .expect("a runtime without drivers needs no system resources")
    });
    runtime.handle()
}

/// Runs `work` on a new thread and waits for it. Afterwards the threads that it has started, under the name `workers`, get the low
/// priority of background work. `work` itself keeps the normal one: a busy machine must not delay the start of a node for minutes.
///
/// # Errors
/// The system cannot start a thread.
///
/// # Panics
/// If `work` does.
pub fn run_where_workers_yield<T: Send>(workers: &str, work: impl FnOnce() -> T + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        // A thread has the name of its parent until it has set its own.
        let thread = std::thread::Builder::new()
            .name(workers.to_owned())
            .spawn_scoped(scope, work)?;
        let result = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        #[cfg(target_os = "linux")]
        lower_threads_named(workers);
        Ok(result)
    })
}

/// Errors are ignored: they only affect speed.
#[cfg(target_os = "linux")]
fn lower_threads_named(name: &str) {
    for thread in std::fs::read_dir("/proc/self/task").into_iter().flatten().flatten() {
        let id = thread
            .file_name()
            .to_str()
            .and_then(|id| rustix::process::Pid::from_raw(id.parse().ok()?));
        if id.is_some() && std::fs::read_to_string(thread.path().join("comm")).is_ok_and(|own| own.trim_end() == name) {
            let _ = rustix::process::setpriority_process(id, BACKGROUND_NICE);
        }
    }
}

/// Lowers the priority of this thread, and of every thread that it starts, below those that serve clients.
fn yield_to_others() {
    // On other systems this would affect the whole process. An error is ignored: it only affects speed.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::setpriority_process(None, BACKGROUND_NICE);
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_read_that_waits_holds_up_no_other_task() {
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .build()
            .expect("a runtime");
        runtime.block_on(async {
            let (begin, begun) = tokio::sync::oneshot::channel();
            let (end, ended) = std::sync::mpsc::channel();
            let reading = tokio::spawn(async move {
                read(true, || {
                    let _ = begin.send(());
                    ended.recv_timeout(Duration::from_secs(60))
                })
            });
            begun.await.expect("it reads");
            let other = tokio::spawn(async move { end.send(()) });
            assert_eq!(reading.await.expect("no panic"), Ok(()), "the other task did not run");
            other.await.expect("no panic").expect("it is read");
        });
    }

    #[test]
    fn work_that_comes_too_late_for_its_runtime_does_not_panic() {
        let runtime = Builder::new_current_thread().build().expect("a runtime");
        let handle = runtime.handle().clone();
        drop(runtime);
        let _entered = handle.enter();
        assert_eq!(run(|| 1).now_or_never(), None);
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn workers_get_a_low_priority_but_not_the_work_that_starts_them() {
        let niceness = || rustix::process::getpriority_process(None).unwrap();
        let (begin, begun) = std::sync::mpsc::channel();
        let start = || {
            (
                niceness(),
                std::thread::spawn(move || begun.recv().map(|()| niceness())),
            )
        };
        let (of_work, worker) = run_where_workers_yield("test-worker", start).unwrap();
        begin.send(()).unwrap();
        assert_eq!(of_work, niceness());
        assert!(worker.join().unwrap().unwrap() >= BACKGROUND_NICE);
    }

    #[tokio::test]
    async fn a_runtime_with_one_thread_reads_all_the_same() {
        assert_eq!(read(true, || 1), 1);
    }
}
