//! The incremental refresh of a live result: from one snapshot to a later one, by the objects that have changed in between.
//!
//! It removes each changed object as it was, and adds it as it is. So it needs no memory for the objects outside the result. It takes
//! the objects from the tables of both snapshots if it has those, and otherwise from the store.

use std::sync::Arc;

use banyan_budget::PoolPermit;
use banyan_core::position::MessagePosition;
use banyan_document::columns::Table;
use banyan_document::query::{Evaluation, Side, Step};
use banyan_document::{Condition, Object};
use tokio::time::Instant;

use super::changed::{ChangedReader, Scope};
use super::snapshots::{RecentSnapshots, SharedStep, TimedSnapshot};
use crate::objects::query::TURN_TIME;
use crate::objects::{Follower, Objects, QueryError};

/// A clock that has gone back by less than this stands still, microseconds.
const CLOCK_SLACK_US: u64 = 1_000_000;

/// A result, and the state in which it is true.
pub(super) struct Current {
    pub evaluation: Evaluation,
    pub scope: Arc<Scope>,
    pub snapshot: Arc<TimedSnapshot>,
    pub snapshots: Arc<RecentSnapshots>,
    /// `None` if no columns can serve the query.
    pub follower: Option<Follower>,
    /// The table at `snapshot`.
    pub table: Option<Arc<Table>>,
}

/// A result on its way to a later snapshot.
pub(super) struct Refresh {
    /// The result, whose snapshot and table are the later ones already.
    current: Current,
    now_us: u64,
    way: Way,
}

enum Way {
    /// With the former snapshot, and the step once the changed rows are found.
    Tables([Arc<Table>; 2], Arc<TimedSnapshot>, Option<Step>),
    Store(ChangedReader, Option<Arc<SharedStep>>),
    Arrived,
}

impl Current {
    pub fn position(&self) -> MessagePosition {
        MessagePosition::end_of(self.snapshot.state.revision)
    }

    /// Replaces its table by the one at its snapshot. Returns the former.
    pub async fn follow_table(&mut self, objects: &Objects) -> Option<Arc<Table>> {
        let table = self
            .follower
            .as_mut()?
            .table_at(&objects.columns, &self.snapshot.state)
            .await;
        std::mem::replace(&mut self.table, table)
    }

    /// Waits for the next snapshot. `None` if the result cannot get there by changes.
    pub async fn leave(mut self, objects: &Objects) -> Option<Refresh> {
        let (target, shared) = self.next_snapshot(objects).await;
        let has_age = self.evaluation.query().condition().is_some_and(Condition::has_age);
        // After a reset of the time, the reviews of ages are void.
        if has_age && target.now_us + CLOCK_SLACK_US < self.evaluation.now_us() {
            return None;
        }
        let now_us = target.now_us.max(self.evaluation.now_us());
        let former = std::mem::replace(&mut self.snapshot, Arc::clone(&target));
        let way = match self.follow_table(objects).await.zip(self.table.clone()) {
            Some(tables) => Way::Tables(tables.into(), former, None),
            None => {
                let mut changed = ChangedReader::new(&self.scope, [former, target])?;
                changed.include(self.evaluation.due(now_us).map(str::to_owned));
                let shared = shared.filter(|_| changed.has_changes());
                Way::Store(changed, shared)
            }
        };
        Some(Refresh {
            current: self,
            now_us,
            way,
        })
    }

    /// With the step to it, if other queries can share that.
    async fn next_snapshot(&self, objects: &Objects) -> (Arc<TimedSnapshot>, Option<Arc<SharedStep>>) {
        if self.table.is_some() {
            return (self.snapshots.later_than(objects, &self.snapshot).await, None);
        }
        let position = self.position();
        let unchanged =
            (self.scope.watch.after(position)).map_or(position, |upcoming| upcoming.skip_through.max(position));
        // The watch may have stopped within a revision.
        let unchanged_through =
            unchanged.revision - u64::from(unchanged != MessagePosition::end_of(unchanged.revision));
        let former = (&*self.snapshot, unchanged_through);
        self.snapshots.after(objects, former, &self.scope.step_key).await
    }
}

impl Refresh {
    /// Whether [`work`](Self::work) has anything to do.
    pub fn has_work(&self) -> bool {
        match &self.way {
            Way::Tables([former, later], ..) => {
                !Arc::ptr_eq(former, later)
                    || self.current.evaluation.due(self.now_us).next().is_some()
                    || self.bytes().1 > 0
            }
            Way::Store(changed, _) => changed.has_more(),
            Way::Arrived => false,
        }
    }

    /// Whether a scan is the better way. Later changes may remove groups again, so only a scan shows whether there are too many.
    pub fn needs_scan(&self) -> bool {
        matches!(&self.way, Way::Store(changed, _) if changed.is_flooded)
            || self.current.evaluation.check_groups().is_err()
    }

    /// The memory of the result, and that of the objects that are still to be replaced.
    pub fn bytes(&self) -> (usize, usize) {
        let changed_bytes = match &self.way {
            Way::Tables(.., Some(step)) => step.bytes(),
            Way::Store(changed, _) if changed.has_more() => changed.root_bytes,
            _ => 0,
        };
        (self.current.evaluation.bytes(), changed_bytes)
    }

    /// Does the work of one turn, and blocks. A step that it reads for all queries counts as `memory`. Returns the number of topics that
    /// it has read.
    pub fn work(&mut self, memory: Option<PoolPermit>) -> Result<u64, QueryError> {
        let (current, now_us) = (&mut self.current, self.now_us);
        let evaluation = &mut current.evaluation;
        let mut row_count = 0;
        match &mut self.way {
            Way::Tables(tables, former, step) => {
                let due_at = Instant::now() + TURN_TIME;
                let filters = current
                    .follower
                    .as_ref()
                    .map(Follower::root_filters)
                    .unwrap_or_default();
                let step = step.get_or_insert_with(|| Step::new(evaluation, tables.clone(), &filters, now_us));
                let read = |side, root: &str, take: &mut dyn FnMut(Object<'_>)| {
                    let snapshot = if side == Side::Before {
                        &*former
                    } else {
                        &current.snapshot
                    };
                    let rows = current.scope.read(&snapshot.state, root, &mut row_count)?;
                    rows.with_object(root, |object| object.map(take));
                    Ok::<_, QueryError>(())
                };
                if step.work(evaluation, read, || Instant::now() >= due_at)? {
                    self.way = Way::Arrived;
                }
            }
            Way::Store(changed, shared) => {
                let shared = shared.take();
                match (shared.as_ref()).and_then(|step| step.get_or_read(|| changed.read_all(memory?))) {
                    Some(objects) => {
                        for object in objects {
                            object.apply_to(evaluation, now_us);
                        }
                        changed.pass(objects);
                    }
                    None => changed.read(|object| object.apply_to(evaluation, now_us))?,
                }
                row_count = std::mem::take(&mut changed.row_count);
            }
            Way::Arrived => {}
        }
        Ok(row_count)
    }

    /// The result at the later snapshot, once there is no work left; `None` if it has used up a reserve.
    pub fn finish(mut self) -> Option<Current> {
        self.current.evaluation.arrive(self.now_us);
        Some(self.current).filter(|current| current.evaluation.is_exact())
    }
}
