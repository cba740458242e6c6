//! The asynchronous runtime for openraft: tokio, with a [clock](crate::timing::clock::RaftClock) that can be slowed down and randomness
//! that a simulation can seed.
//!
//! openraft takes its runtime as a type, so no value can be injected. Its own wrapper with seeded randomness keeps the
//! seed with each task and panics outside of such tasks. Here the seed belongs to the thread ([`banyan_runtime::simulation`]),
//! which only costs a lookup for each election timeout.

use std::future::Future;
use std::time::Duration;

use banyan_runtime::simulation;
use futures_util::FutureExt;
use openraft::impls::TokioRuntime;
use openraft_rt::deterministic_rng::DeterministicRng;
use openraft_rt::{AsyncRuntime, OptionalSend};

use crate::timing::clock;
use crate::timing::clock::RaftInstant;

/// Tokio, for openraft.
#[derive(Debug)]
pub struct Runtime(TokioRuntime);

type Seeded = DeterministicRng<TokioRuntime>;

impl AsyncRuntime for Runtime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = RaftInstant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <Seeded as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        // Boxed for the reason given at `banyan_runtime::tasks::spawn`.
        TokioRuntime::spawn(match clock::current() {
            Some(clock) => clock.scope(future).boxed(),
            None => future.boxed(),
        })
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        tokio::time::sleep(clock::real_duration(duration))
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        tokio::time::sleep_until(deadline.to_real())
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        tokio::time::timeout(clock::real_duration(duration), future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F> {
        tokio::time::timeout_at(deadline.to_real(), future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(join_error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        // A generator made of 64 random bits: openraft draws one number from it and drops it.
        let made = Seeded::scope(simulation::random_u64(), async { Seeded::thread_rng() });
        made.now_or_never().expect("nothing to wait for")
    }

    fn new(threads: usize) -> Self {
        Self(TokioRuntime::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }

    fn spawn_blocking<F, T>(f: F) -> impl Future<Output = Result<T, std::io::Error>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        TokioRuntime::spawn_blocking(f)
    }
}
