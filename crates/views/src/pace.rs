//! Decides when an index that nobody waits for may use a processor.
//!
//! A low priority alone does not protect writers: the scheduler still grants such a thread its share, and lets it finish its time slice.
//! So workers take turns, and a turn stays closed for a while after work that has competed with writes, or was wasted on faults.

use std::sync::Arc;
use std::time::Duration;

use banyan_runtime::simulation;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// Longest wait for an ordinary turn, which a function that does not return may hold.
const TURN_TIMEOUT: Duration = Duration::from_secs(15);
/// The same for an index that somebody waits for, while there is memory for further threads.
const WANTED_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause after an ordinary turn, as a multiple of the time for which its work has waited for a processor.
const CONTENTION_FACTOR: u32 = 39;
/// Longest pause after an ordinary turn.
const CONTENTION_PAUSE_MAX: Duration = Duration::from_secs(2);
/// Longest pause for each write that was applied during the work, so that a trickle of writes hardly slows a build.
const WRITE_PAUSE_MAX: Duration = Duration::from_millis(1);

/// The pause after a turn on faulty records, as a multiple of the duration of its work.
const FAULT_FACTOR: u32 = 19;
/// Longest pause after a turn on faulty records.
const FAULT_PAUSE_MAX: Duration = Duration::from_secs(10);

/// The turns of one node.
pub(crate) struct IndexPace {
    ordinary: Arc<Semaphore>,
    /// The turn of indexes whose latest records were mostly faulty. They delay only each other.
    faulty: Arc<Semaphore>,
    /// Limits the threads of the indexes that somebody waits for.
    wanted: Semaphore,
    /// The same for checkpoints, which would each wait for the store in a thread.
    saving: Arc<Semaphore>,
}

/// The permission to do one chunk of work.
pub(crate) enum Turn {
    Ordinary(OwnedSemaphorePermit),
    Faulty(OwnedSemaphorePermit),
}

impl IndexPace {
    pub(crate) fn new(cores: usize) -> Self {
        Self {
            ordinary: Arc::new(Semaphore::new(cores.div_ceil(2))),
            faulty: Arc::new(Semaphore::new(1)),
            wanted: Semaphore::new(2 * cores),
            saving: Arc::new(Semaphore::new(2 * cores)),
        }
    }

    /// Resolves when an index may write a checkpoint.
    pub(crate) fn saving_turn(&self) -> impl Future<Output = Option<OwnedSemaphorePermit>> + use<> {
        let saving = Arc::clone(&self.saving);
        async move { saving.acquire_owned().await.ok() }
    }

    /// Waits until an index that somebody waits for may work; `None` if the others take too long.
    pub(crate) async fn wanted_turn(&self, is_short_of_memory: bool) -> Option<SemaphorePermit<'_>> {
        let time = if is_short_of_memory {
            TURN_TIMEOUT
        } else {
            WANTED_TIMEOUT
        };
        tokio::time::timeout(time, self.wanted.acquire()).await.ok()?.ok()
    }

    /// Waits until an index may work; `None` if it need not hold a turn.
    pub(crate) async fn turn(&self, is_faulty: bool, must_keep_up: bool) -> Option<Turn> {
        if is_faulty {
            Arc::clone(&self.faulty).acquire_owned().await.ok().map(Turn::Faulty)
        } else if must_keep_up {
            None
        } else {
            let turn = tokio::time::timeout(TURN_TIMEOUT, Arc::clone(&self.ordinary).acquire_owned());
            turn.await.ok()?.ok().map(Turn::Ordinary)
        }
    }
}

impl Turn {
    /// Ends a turn that `took` so long, of which it has `waited` for a processor, while so many `writes` were applied.
    pub(crate) fn end(self, took: Duration, waited: Duration, writes: u64) {
        let pause_max = CONTENTION_PAUSE_MAX.min(WRITE_PAUSE_MAX * writes.try_into().unwrap_or(u32::MAX));
        let (permit, pause) = match self {
            Self::Ordinary(permit) => (permit, pause_max.min(waited * CONTENTION_FACTOR)),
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
pub(crate) fn with_contention<T>(work: impl FnOnce() -> T) -> (T, Duration) {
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

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_contention_with_writes_and_faults_close_a_turn() {
        let (pace, ms) = (IndexPace::new(2), Duration::from_millis);
        for (is_faulty, waited_ms, writes, pause_ms) in [
            (false, 0, 5_000, 0),
            (false, 10, 0, 0),
            (false, 10, 3, 3),
            (false, 10, 5_000, 390),
            (true, 0, 0, 380),
        ] {
            pace.turn(is_faulty, false)
                .await
                .unwrap()
                .end(ms(20), ms(waited_ms), writes);
            let begun = Instant::now();
            pace.turn(!is_faulty, false).await;
            assert_eq!(begun.elapsed(), Duration::ZERO, "the other kind of turn stays open");
            pace.turn(is_faulty, false).await;
            assert_eq!(begun.elapsed(), ms(pause_ms));
        }
    }
}
