//! Decides when an index that nobody waits for may use a processor.
//!
//! A low priority alone does not protect writers: the scheduler still grants such a thread its share, and lets it finish its time slice.
//! So workers take turns, and a turn stays closed for a while after work that has competed with writes, or was wasted on faults.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::simulation;

/// Longest wait for an ordinary turn, which a function that does not return may hold.
const TURN_TIMEOUT: Duration = Duration::from_secs(5);

/// A turn stays closed this many times as long as its work has waited for a processor, within the following bound.
const CONTENTION_FACTOR: u32 = 9;
const CONTENTION_PAUSE_MAX: Duration = Duration::from_millis(800);

/// The same for the duration of work on faulty records.
const FAULT_FACTOR: u32 = 19;
const FAULT_PAUSE_MAX: Duration = Duration::from_secs(10);

/// The turns of one node.
pub(super) struct Pace {
    ordinary: Arc<Semaphore>,
    /// For indexes whose latest records were mostly faulty. They delay only each other.
    faulty: Arc<Semaphore>,
}

/// The permission to do one chunk of work.
pub(super) enum Turn {
    Ordinary(OwnedSemaphorePermit),
    Faulty(OwnedSemaphorePermit),
}

impl Pace {
    pub(super) fn new(cores: usize) -> Self {
        Self {
            ordinary: Arc::new(Semaphore::new(cores.div_ceil(2))),
            faulty: Arc::new(Semaphore::new(1)),
        }
    }

    /// Waits until an index may work; `None` if it need not hold a turn.
    pub(super) async fn turn(&self, is_faulty: bool, is_followed: bool) -> Option<Turn> {
        if is_faulty {
            Arc::clone(&self.faulty).acquire_owned().await.ok().map(Turn::Faulty)
        } else if is_followed {
            None
        } else {
            let turn = tokio::time::timeout(TURN_TIMEOUT, Arc::clone(&self.ordinary).acquire_owned());
            turn.await.ok()?.ok().map(Turn::Ordinary)
        }
    }
}

impl Turn {
    /// Ends a turn that `took` so long, and has `competed` with writes for that much of it.
    pub(super) fn end(self, took: Duration, competed: Duration) {
        let (permit, pause) = match self {
            Self::Ordinary(permit) => (permit, CONTENTION_PAUSE_MAX.min(competed * CONTENTION_FACTOR)),
            Self::Faulty(permit) => (permit, FAULT_PAUSE_MAX.min(took * FAULT_FACTOR)),
        };
        if !pause.is_zero() {
            tokio::spawn(async move {
                tokio::time::sleep(pause).await;
                drop(permit);
            });
        }
    }
}

/// Runs `work`, and also returns how long this thread has waited for a processor meanwhile: zero where the system does not report it.
pub(super) fn with_contention<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let (before, result, after) = (run_queue_ns(), work(), run_queue_ns());
    (
        result,
        Duration::from_nanos(
            after
                .zip(before)
                .map_or(0, |(after, before)| after.saturating_sub(before)),
        ),
    )
}

/// See `Documentation/scheduler/sched-stats.rst` of Linux.
fn run_queue_ns() -> Option<u64> {
    if simulation::is_active() {
        return None;
    }
    std::fs::read_to_string("/proc/thread-self/schedstat")
        .ok()?
        .split(' ')
        .nth(1)?
        .parse()
        .ok()
}
