//! The snapshots at which live results are evaluated. All queries of a node pass through the same ones, so that they can share their steps.
//!
//! Queries that read the same topics and fields share each step, so a changed object is read and parsed once for all of them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use banyan_budget::PoolPermit;
use banyan_core::state::StateSnapshot;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::changed::{Changed, StepKey};
use crate::objects::Objects;

/// The time between two snapshots, for each query of the node and at its bounds. The changes within it cost each object one evaluation.
const INTERVAL_OF_QUERY: Duration = Duration::from_millis(1);
const INTERVAL_MIN: Duration = Duration::from_millis(20);
const INTERVAL_MAX: Duration = Duration::from_millis(100);
/// Longest time by which a query can lag, as after its scan, and still share the steps of the others.
const KEPT_TIME: Duration = Duration::from_secs(10);
/// Memory of the steps at which the oldest snapshots are given up. The rest of their budget is for the steps that are being read.
const KEPT_BYTES: u64 = 24 * 1024 * 1024;

/// The recent snapshots, oldest first. They exist while a query has a result.
#[derive(Default)]
pub(super) struct RecentSnapshots {
    recent: Mutex<VecDeque<Arc<TimedSnapshot>>>,
}

/// A snapshot of the state, with the time of the cluster at which it was taken. Conditions on ages need both.
pub(super) struct TimedSnapshot {
    pub state: StateSnapshot,
    /// The time of the cluster, microseconds.
    pub now_us: u64,
    taken_at: Instant,
    /// The steps from the previous snapshot; `None` once this one is not recent.
    steps: Mutex<Option<BTreeMap<Arc<StepKey>, Arc<SharedStep>>>>,
}

/// The objects that have changed from one snapshot to the next. The first query that needs them reads them.
#[derive(Default)]
pub(super) struct SharedStep {
    /// The objects by root, with their memory; `None` if they are too many or too large to be kept.
    objects: OnceLock<Option<(Vec<Changed>, PoolPermit)>>,
}

impl RecentSnapshots {
    /// Returns a current snapshot that has at least `revision_min`.
    pub async fn present(&self, objects: &Objects, revision_min: u64) -> Arc<TimedSnapshot> {
        loop {
            let latest = self.latest(objects);
            if latest.state.revision >= revision_min {
                return latest;
            }
            tokio::time::sleep_until(latest.taken_at + interval(objects)).await;
        }
    }

    /// Returns the latest snapshot after `former`.
    pub async fn later_than(&self, objects: &Objects, former: &TimedSnapshot) -> Arc<TimedSnapshot> {
        tokio::time::sleep_until(former.taken_at + interval(objects)).await;
        self.present(objects, former.state.revision).await
    }

    /// Returns the snapshot at which a query continues, and the step to it if others can share that. The query is at `former`, and its
    /// topics are the same through the revision `unchanged_through`.
    pub async fn after(
        &self,
        objects: &Objects,
        (former, unchanged_through): (&TimedSnapshot, u64),
        step_key: &Arc<StepKey>,
    ) -> (Arc<TimedSnapshot>, Option<Arc<SharedStep>>) {
        let is_equivalent = |snapshot: &Arc<TimedSnapshot>| {
            snapshot.taken_at >= former.taken_at && snapshot.state.revision <= unchanged_through
        };
        let Some(from) = self
            .recent
            .lock()
            .iter()
            .rfind(|snapshot| is_equivalent(snapshot))
            .cloned()
        else {
            return (self.present(objects, former.state.revision).await, None);
        };
        tokio::time::sleep_until(from.taken_at + interval(objects)).await;
        let latest = self.latest(objects);
        let recent = self.recent.lock();
        let mut later = recent.iter().skip_while(|snapshot| !Arc::ptr_eq(snapshot, &from));
        let Some(next) = later.nth(1) else {
            return (latest, None);
        };
        let mut steps = next.steps.lock();
        let step = steps
            .as_mut()
            .map(|steps| Arc::clone(steps.entry(Arc::clone(step_key)).or_default()));
        (Arc::clone(next), step)
    }

    fn latest(&self, objects: &Objects) -> Arc<TimedSnapshot> {
        let mut recent = self.recent.lock();
        if let Some(latest) = recent.back().filter(|latest| latest.age() < interval(objects)) {
            return Arc::clone(latest);
        }
        let is_old = |oldest: &mut Arc<TimedSnapshot>| {
            let is_passed = Arc::strong_count(oldest) == 1;
            let is_recalled = objects
                .budgets
                .memory
                .recalls(oldest.state.outdated_bytes(), oldest.age());
            is_passed || is_recalled || oldest.age() > KEPT_TIME || objects.budgets.steps.taken_count() > KEPT_BYTES
        };
        while recent.len() > 1
            && let Some(oldest) = recent.pop_front_if(is_old)
        {
            *oldest.steps.lock() = None;
        }
        let snapshot = Arc::new(TimedSnapshot {
            state: objects.replica.snapshot(),
            now_us: objects.replica.log_time_us(),
            taken_at: Instant::now(),
            steps: Mutex::new(Some(BTreeMap::new())),
        });
        recent.push_back(Arc::clone(&snapshot));
        snapshot
    }
}

/// Each snapshot wakes each query whose topics have changed.
fn interval(objects: &Objects) -> Duration {
    let count = u32::try_from(objects.live.count.read()).unwrap_or(u32::MAX);
    (INTERVAL_OF_QUERY * count).clamp(INTERVAL_MIN, INTERVAL_MAX)
}

impl TimedSnapshot {
    pub fn age(&self) -> Duration {
        self.taken_at.elapsed()
    }
}

impl SharedStep {
    /// Blocks while another query reads them.
    pub fn get_or_read(&self, read: impl FnOnce() -> Option<(Vec<Changed>, PoolPermit)>) -> Option<&[Changed]> {
        self.objects.get_or_init(read).as_ref().map(|(objects, _)| &objects[..])
    }
}
