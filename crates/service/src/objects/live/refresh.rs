//! The incremental refresh of a live result: from one snapshot to a later one, by the objects that have changed in between.
//!
//! It removes each changed object as it was, and adds it as it is. So it needs no memory for the objects outside the result.

use std::sync::Arc;

use banyan_budget::PoolPermit;
use banyan_core::position::MessagePosition;
use banyan_document::Condition;
use banyan_document::query::Evaluation;

use super::changed::{ChangedReader, Scope};
use super::snapshots::{RecentSnapshots, SharedStep, TimedSnapshot};
use crate::objects::{Objects, QueryError};

/// A clock that has gone back by less than this stands still, microseconds.
const CLOCK_SLACK_US: u64 = 1_000_000;

/// A result, and the state in which it is true.
pub(super) struct Current {
    pub evaluation: Evaluation,
    pub scope: Arc<Scope>,
    pub snapshot: Arc<TimedSnapshot>,
    pub snapshots: Arc<RecentSnapshots>,
}

/// A result on its way to a later snapshot.
pub(super) struct Refresh {
    /// The result, whose snapshot is the later one already.
    current: Current,
    now_us: u64,
    shared: Option<Arc<SharedStep>>,
    changed: ChangedReader,
}

impl Current {
    pub fn position(&self) -> MessagePosition {
        MessagePosition::end_of(self.snapshot.state.revision)
    }

    /// Waits for the next snapshot. `None` if the result cannot get there by changes.
    pub async fn leave(mut self, objects: &Objects) -> Option<Refresh> {
        let position = self.position();
        let unchanged = self
            .scope
            .watch
            .after(position)
            .map_or(position, |upcoming| upcoming.skip_through.max(position));
        // The watch may have stopped within a revision.
        let unchanged_through =
            unchanged.revision - u64::from(unchanged != MessagePosition::end_of(unchanged.revision));
        let (target, shared) = self
            .snapshots
            .after(objects, (&self.snapshot, unchanged_through), &self.scope.step_key)
            .await;
        let has_age = self.evaluation.query().condition().is_some_and(Condition::has_age);
        // After a reset of the time, the reviews of ages are void.
        if has_age && target.now_us + CLOCK_SLACK_US < self.evaluation.now_us() {
            return None;
        }
        let now_us = target.now_us.max(self.evaluation.now_us());
        let former = std::mem::replace(&mut self.snapshot, Arc::clone(&target));
        let mut changed = ChangedReader::new(&self.scope, [former, target])?;
        changed.include(self.evaluation.due(now_us).map(str::to_owned));
        Some(Refresh {
            current: self,
            now_us,
            shared: if changed.has_changes() { shared } else { None },
            changed,
        })
    }
}

impl Refresh {
    /// Whether [`work`](Self::work) has anything to read.
    pub fn has_work(&self) -> bool {
        self.changed.has_more()
    }

    /// Whether a scan is the better way. Later changes may remove groups again, so only a scan shows whether there are too many.
    pub fn needs_scan(&self) -> bool {
        self.changed.is_flooded || self.current.evaluation.check_groups().is_err()
    }

    /// The memory of the result, and that of the objects that are still to be replaced.
    pub fn bytes(&self) -> (usize, usize) {
        (
            self.current.evaluation.bytes(),
            if self.has_work() { self.changed.root_bytes } else { 0 },
        )
    }

    /// Does the work of one turn, and blocks. A step that it reads for all queries counts as `memory`. Returns the number of topics that
    /// it has read.
    pub fn work(&mut self, memory: Option<PoolPermit>) -> Result<u64, QueryError> {
        let evaluation = &mut self.current.evaluation;
        let now_us = self.now_us;
        let shared = self.shared.take();
        match shared
            .as_ref()
            .and_then(|step| step.get_or_read(|| self.changed.read_all(memory?)))
        {
            Some(objects) => {
                for object in objects {
                    object.apply_to(evaluation, now_us);
                }
                self.changed.pass(objects);
            }
            None => self.changed.read(|object| object.apply_to(evaluation, now_us))?,
        }
        Ok(std::mem::take(&mut self.changed.row_count))
    }

    /// The result at the later snapshot, once there is no work left; `None` if it has used up a reserve.
    pub fn finish(mut self) -> Option<Current> {
        self.current.evaluation.arrive(self.now_us);
        Some(self.current).filter(|current| current.evaluation.is_exact())
    }
}
