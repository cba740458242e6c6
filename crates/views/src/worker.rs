//! The task that builds one index and keeps it current.
//!
//! While no query waits, it works on a low-priority thread and rests between steps. There is no queue: a longer rest only means that
//! more writes of one topic are indexed as one. A waiting query ends the rest, and the work moves to an ordinary thread.
//!
//! A checkpoint can take seconds, because it may compact the whole index. So it is written by a task of its own, and steps wait for it
//! only when the next one is due.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_api::view::{BuildProgress, ViewState};
use banyan_core::command::ViewChange;
use banyan_core::planted::{Bug, planted};
use banyan_core::state::StateSnapshot;
use banyan_core::store::StoreError;
use banyan_core::topic::TopicFilter;
use banyan_function::{EngineError, Purpose};
use banyan_index::{IndexError, Indexer, Mapper, count_records};
use banyan_runtime::simulation::FaultPoint;
use banyan_runtime::{blocking, simulation, tasks};
use banyan_storage::{StoreOpenError, in_place, os_error};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use crate::handle::IndexHandle;
use crate::supervisor::Space;
use crate::{Views, pace};

/// A rest lasts this many times as long as the step before it, within the following bounds.
const REST_FACTOR: u32 = 9;
const REST_MIN: Duration = Duration::from_millis(10);
const REST_MAX: Duration = Duration::from_secs(1);
const FOLLOWED_REST_MAX: Duration = Duration::from_millis(100);

/// Longest time between checkpoints of a small index: the work that a crash can cost.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(20);
/// An index waits one more interval for every so many rows, up to a limit. A dozen checkpoints, however small, start a compaction that
/// rewrites most of it.
const ROWS_PER_INTERVAL: u64 = 250_000;
const INTERVALS_MAX: u64 = 15;

const RETRY_PAUSE: Duration = Duration::from_secs(2);

const NO_SPACE: &str = "the disk is nearly full; free some space";

/// Why the work on an index has stopped.
enum Interruption {
    /// The index is intact.
    Pause(String),
    /// The index must be built again.
    Discard(String),
    /// The function does not return, and would not on any node.
    Silent,
}

impl<E: Into<IndexError>> From<E> for Interruption {
    fn from(error: E) -> Self {
        match error.into() {
            IndexError::Store(StoreError(reason)) => Self::Discard(reason),
            IndexError::Engine(EngineError::Silent) => Self::Silent,
            IndexError::Engine(error) => Self::Pause(error.to_string()),
        }
    }
}

/// Works on the index of `handle`, and begins again after every failure.
pub(crate) async fn run(views: Arc<Views>, handle: Arc<IndexHandle>) {
    loop {
        let (mut space, mut damage) = (views.space.subscribe(), handle.damage.subscribe());
        let interruption = tokio::select! {
            biased;
            _ = space.wait_for(|space| *space == Space::Exhausted) => Interruption::Discard(NO_SPACE.to_owned()),
            Ok(error) = damage.wait_for(Option::is_some) => Interruption::Discard(error.iter().map(ToString::to_string).collect()),
            Err(interruption) = maintain(&views, &handle) => interruption,
        };
        match interruption {
            Interruption::Pause(_) if planted(Bug::P39) => return,
            Interruption::Pause(reason) => handle.pause(&reason),
            Interruption::Discard(reason) => discard(&views, &handle, &reason).await,
            Interruption::Silent => {
                handle.pause("the function does not return");
                views.propose(&handle.name, ViewChange::Fail(handle.id)).await;
            }
        }
        sleep(RETRY_PAUSE).await;
    }
}

/// Removes the index as soon as its last reader has ended.
async fn discard(views: &Views, handle: &IndexHandle, reason: &str) {
    handle.pause(reason);
    if reason != NO_SPACE && os_error::error_in(reason).is_none_or(|error| os_error::is_unreadable(&error)) {
        let (directory, what) = (handle.directory.clone(), format!("the index is built again ({reason})"));
        blocking::run(move || in_place::report(&directory, &what)).await;
    }
    loop {
        views.leases.retain(|(definition, _)| *definition != handle.id);
        let (stores, directory) = (Arc::clone(&views.parts.indexes), handle.directory.clone());
        if blocking::run(move || stores.remove(&directory)).await.is_ok() {
            handle.damage.send_replace(None);
            return;
        }
        sleep(REST_MAX).await;
    }
}

async fn maintain(views: &Views, handle: &IndexHandle) -> Result<!, Interruption> {
    let definition = handle
        .definition
        .clone()
        .map_err(|error| Interruption::Pause(format!("upgrade this node: {error}")))?;
    let (functions, indexes, directory, filter) = (
        Arc::clone(&views.parts.functions),
        Arc::clone(&views.parts.indexes),
        handle.directory.clone(),
        definition.filter.clone(),
    );
    let limits = views.limits();
    let opened = blocking::run(move || {
        let mapper = Mapper::start(definition, &*functions, Purpose::Index)?;
        match indexes.open(&directory) {
            Ok(store) => Ok(Indexer::open(store, mapper, limits)?),
            Err(StoreOpenError::Damaged(reason)) => Err(Interruption::Discard(reason)),
            Err(StoreOpenError::Io { error, .. }) => {
                Err(Interruption::Pause(format!("cannot open the index: {error}")))
            }
            Err(StoreOpenError::InUse) => Err(Interruption::Pause("another process uses the index".to_owned())),
        }
    });
    let mut worker = Worker {
        views,
        handle,
        indexer: Arc::new(Mutex::new(opened.await?)),
        saved_at: Instant::now(),
        saving: None,
    };
    let Err(interruption) = worker.follow(filter).await;
    // The next worker must not open the store while it changes.
    if let Some(saving) = worker.saving {
        if let Interruption::Pause(reason) | Interruption::Discard(reason) = &interruption {
            handle.pause(reason);
        }
        saving.await.unwrap_or(Ok(()))?;
    }
    Err(interruption)
}

struct Worker<'a> {
    views: &'a Views,
    handle: &'a IndexHandle,
    /// Shared with the thread that works on it, which this task waits for.
    indexer: Arc<Mutex<Indexer>>,
    /// When the latest checkpoint began.
    saved_at: Instant,
    /// The result of the checkpoint that has not ended yet.
    saving: Option<oneshot::Receiver<Result<(), StoreError>>>,
}

impl Worker<'_> {
    async fn follow(&mut self, filter: TopicFilter) -> Result<!, Interruption> {
        let was_built = self.indexer.lock().is_scanned();
        self.handle.was_built.store(was_built, Ordering::Relaxed);
        if !was_built {
            self.build(filter).await?;
        }
        loop {
            let begun = Instant::now();
            let revision = self.step().await?;
            self.rest(begun.elapsed(), revision).await;
        }
    }

    async fn build(&mut self, filter: TopicFilter) -> Result<(), Interruption> {
        let IndexHandle { name, id, .. } = self.handle;
        let resumed = self.indexer.lock().statistics().scanned;
        let (_, state) = self.state(0).await;
        self.report(Some(BuildProgress {
            done: resumed,
            total: state.topic_count,
            seconds_left: 0,
        }));
        let total = self.work(move |_| Ok(count_records(&state, &filter)?)).await?;
        tracing::info!(
            view = name,
            definition = id,
            done = resumed,
            total,
            "index build started"
        );
        let begun = Instant::now();
        while !self.indexer.lock().is_scanned() {
            while *self.views.space.borrow() != Space::Enough {
                self.handle.pause(NO_SPACE);
                sleep(REST_MAX).await;
            }
            *self.handle.behind_since.lock() = None;
            let (_, state) = self.state(0).await;
            let done = self
                .work(move |indexer| indexer.scan(&state).map(|()| indexer.statistics().scanned))
                .await?;
            let left_s =
                begun.elapsed().as_secs_f64() * total.saturating_sub(done) as f64 / (done - resumed).max(1) as f64;
            self.report(Some(BuildProgress {
                done,
                total: total.max(done),
                seconds_left: left_s.ceil() as u64,
            }));
            self.save_if_due().await?;
        }
        self.begin_saving().await?;
        self.end_saving().await?;
        tracing::info!(
            view = name,
            definition = id,
            took_ms = begun.elapsed().as_millis(),
            "index built"
        );
        Ok(())
    }

    /// Publishes a newer snapshot, and returns its revision.
    async fn step(&mut self) -> Result<u64, IndexError> {
        let applied = self.views.parts.replica.applied().revision;
        let unwatched = self.handle.revision().filter(|_| !self.handle.is_followed());
        let (taken, state) = self
            .state(unwatched.map_or(applied, |revision| applied.min(revision + 1)))
            .await;
        self.indexer.lock().begin_step(state);
        let snapshot = loop {
            match self.work(Indexer::continue_step).await? {
                Some(snapshot) => break snapshot,
                None => self.save_if_due().await?,
            }
        };
        let revision = snapshot.revision();
        let is_behind = self.views.parts.replica.applied().revision > revision;
        *self.handle.behind_since.lock() = is_behind.then_some(taken);
        self.report(None);
        let former = self.handle.snapshot.send_replace(Some(Arc::new(snapshot)));
        // It may hold the last reference to a whole layer of the state.
        match self.views.is_short_of_memory() {
            true => blocking::run(move || drop(former)).await,
            false => drop(tasks::spawn(blocking::run_in_background(move || drop(former)))),
        }
        self.save_if_due().await?;
        Ok(revision)
    }

    /// Waits until the next step is due, after one that `took` so long and ended at `revision`.
    async fn rest(&self, took: Duration, revision: u64) {
        let longest = if self.handle.is_followed() {
            FOLLOWED_REST_MAX
        } else {
            REST_MAX
        };
        let end = Instant::now() + (took * REST_FACTOR).clamp(REST_MIN, longest);
        // An idle index steps too: its snapshot would keep the store from freeing the rows of sessions, which take no revision.
        if timeout(CHECKPOINT_INTERVAL, self.views.applied(revision + 1))
            .await
            .is_ok()
        {
            self.handle.behind_since.lock().get_or_insert_with(Instant::now);
        }
        let _ = tokio::time::timeout_at(end, self.handle.until_wanted()).await;
    }

    /// A snapshot of the state that suits the index, with the time at which it was taken. It has at least `revision`, unless memory is
    /// short: then any that is newer than the index must do, and the worker waits for the others if there is none.
    async fn state(&self, revision: u64) -> (Instant, StateSnapshot) {
        let revision_min = self.indexer.lock().revision_min().max(self.handle.id);
        let revision = revision.max(revision_min);
        self.views.applied(revision).await;
        *self.handle.reading.lock() = None;
        loop {
            let must_share = self.views.must_share_states();
            let found = {
                let mut recent = self.views.recent_state.lock();
                if !must_share {
                    recent.take_if(|(taken, state)| state.revision < revision || taken.elapsed() > REST_MAX);
                }
                let (taken, state) =
                    recent.get_or_insert_with(|| (Instant::now(), self.views.parts.replica.snapshot()));
                let is_newer = state.revision >= revision_min && Some(state.revision) > self.handle.revision();
                (is_newer || !must_share).then(|| (*taken, state.clone()))
            };
            if let Some((taken, state)) = found {
                *self.handle.reading.lock() = Some(state.revision);
                return (taken, state);
            }
            sleep(FOLLOWED_REST_MAX).await;
        }
    }

    async fn save_if_due(&mut self) -> Result<(), IndexError> {
        let (statistics, limits) = (self.indexer.lock().statistics(), self.views.limits());
        self.indexer.lock().set_limits(limits);
        let memory = self.indexer.lock().memory();
        *self.handle.memory.lock() = memory;
        let intervals = INTERVALS_MAX.min(1 + statistics.rows / ROWS_PER_INTERVAL);
        let is_due = statistics.unsaved_bytes >= limits.unsaved_bytes
            || self.saved_at.elapsed() >= CHECKPOINT_INTERVAL * intervals as u32
            || simulation::is_triggered(FaultPoint::EarlyCheckpoint);
        if is_due && !self.indexer.lock().is_saved() {
            self.begin_saving().await
        } else if self.saving.as_ref().is_some_and(|saving| !saving.is_empty()) {
            self.end_saving().await
        } else {
            Ok(())
        }
    }

    /// Begins a checkpoint, once the previous one has ended.
    async fn begin_saving(&mut self) -> Result<(), IndexError> {
        self.end_saving().await?;
        let checkpoint = self.work(Indexer::begin_checkpoint).await?;
        let (result, saving) = oneshot::channel();
        let turn = self.views.pace.saving_turn();
        tasks::spawn(async move {
            let _turn = turn.await;
            // At the usual priority, since a query may come to wait for it. The steps that cause its work have given way to writers.
            blocking::run(move || drop(result.send(checkpoint.write()))).await;
        });
        (self.saving, self.saved_at) = (Some(saving), Instant::now());
        Ok(())
    }

    /// Waits for the checkpoint that is being written, if there is one, and ends it.
    async fn end_saving(&mut self) -> Result<(), IndexError> {
        let Some(saving) = self.saving.take() else {
            return Ok(());
        };
        // Without a result, the node is stopping.
        let Ok(written) = saving.await else {
            return std::future::pending().await;
        };
        written?;
        let indexer = Arc::clone(&self.indexer);
        blocking::run(move || indexer.lock().end_checkpoint()).await;
        Ok(())
    }

    async fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut Indexer) -> Result<T, IndexError> + Send + 'static,
    ) -> Result<T, IndexError> {
        let indexer = Arc::clone(&self.indexer);
        let work = move || work(&mut indexer.lock());
        let (is_faulty, is_built) = (
            self.indexer.lock().meets_mostly_faults(),
            self.handle.revision().is_some(),
        );
        let turn = tokio::select! {
            biased;
            () = self.handle.until_wanted() => {
                let _turn = self.views.pace.wanted_turn(self.views.is_short_of_memory()).await;
                return blocking::run(work).await;
            }
            turn = self.views.pace.turn(is_faulty, is_built && self.must_keep_up()) => turn,
        };
        let _thread = match turn {
            Some(_) => None,
            None => self.views.pace.wanted_turn(self.views.is_short_of_memory()).await,
        };
        let applied = || self.views.parts.replica.applied().revision;
        let (begun, revision) = (Instant::now(), applied());
        let (result, waited) = blocking::run_in_background(move || pace::with_contention(work)).await;
        if let Some(turn) = turn {
            turn.end(begun.elapsed(), waited, applied().saturating_sub(revision));
        }
        result
    }

    /// Whether the index has followers, others wait for its state, or it is a replacement: that becomes active only once it has caught up.
    fn must_keep_up(&self) -> bool {
        let catalog = self.views.parts.replica.catalog();
        let is_replacement = catalog
            .get(&self.handle.name)
            .is_some_and(|view| view.active.revision < self.handle.id);
        is_replacement || self.handle.is_followed() || self.views.must_share_states()
    }

    /// Updates the status of the index, which is built unless it has a `progress`.
    fn report(&self, progress: Option<BuildProgress>) {
        let statistics = self.indexer.lock().statistics();
        let mut status = self.handle.status.lock();
        status.state = progress.map_or(ViewState::Active, |_| ViewState::Building);
        (status.reason, status.progress) = (None, progress);
        (status.rows, status.errors) = (statistics.rows, statistics.errors);
    }
}
