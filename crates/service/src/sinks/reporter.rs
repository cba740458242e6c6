//! Stores the progress of a sink of this node, which releases the messages that it has sent.
//!
//! Retention may drop a message after the sink has read it, and apply then counts it as lost. So a report names the messages that
//! it counts, as the progress of a session does, and apply counts those among them that were dropped as *rescued*.

use std::collections::BTreeSet;
use std::sync::Arc;

use banyan_core::command::{GiveUp, JobChange, Operation};
use banyan_core::delivery_outcome::{DeliveryOutcome, DropCause};
use banyan_core::feature::RESCUES_FOR_SINKS;
use banyan_core::keyspace::job::Sink;
use banyan_core::position::MessagePosition;
use banyan_core::state::Outcome;
use banyan_core::store::StoreError;
use banyan_runtime::blocking;
use parking_lot::Mutex;

use super::{SinkDefinition, SinkKind, SinkReport};
use crate::jobs::{Assignment, JobKind, encode};
use crate::local_node::NodeHandle;

/// The number of passed messages at which the sink waits for its report. With those of one more batch, they fit into one command.
const PASSED_MAX: usize = 8_192;
/// Attempts to store a report between two steps of retention, below the feature level at which apply counts rescued messages.
const CHECKED_ATTEMPTS: usize = 8;

/// The report of one running sink.
pub struct Reporter {
    node: NodeHandle,
    name: String,
    sink: Sink,
    current: Mutex<Current>,
    /// The last report that was stored. Held while a report is proposed, so that no older one follows it.
    stored: tokio::sync::Mutex<Option<SinkReport>>,
}

#[derive(Clone)]
struct Current {
    report: SinkReport,
    /// The messages that the report has passed, and the stored one has not.
    passed: Vec<MessagePosition>,
}

impl Reporter {
    /// Continues the stored report of a sink that this node begins to run.
    #[must_use]
    pub fn new(job: &Assignment<SinkKind>, definition: &SinkDefinition) -> Self {
        let (report, passed) = (SinkKind::report(&job.row, definition), Vec::new());
        Self {
            node: Arc::clone(&job.node),
            name: job.name.clone(),
            sink: job.row.clone(),
            current: Mutex::new(Current { report, passed }),
            stored: tokio::sync::Mutex::default(),
        }
    }

    /// Reads or changes the report.
    pub fn with<R>(&self, change: impl FnOnce(&mut SinkReport) -> R) -> R {
        change(&mut self.current.lock().report)
    }

    /// Changes the report so that it passes the messages at `positions`.
    pub fn pass(&self, positions: impl IntoIterator<Item = MessagePosition>, change: impl FnOnce(&mut SinkReport)) {
        let current = &mut *self.current.lock();
        if !self.sink.input.filters.is_empty() {
            current.passed.extend(positions);
        }
        change(&mut current.report);
    }

    /// Stores the report unless it is stored already. Returns whether it is stored now.
    pub async fn store(&self) -> bool {
        self.propose(&mut *self.stored.lock().await, None).await
    }

    /// Changes the report so that it passes a message, and stores it together with the dead letter of that message. Until that has
    /// succeeded, no other report is stored.
    pub async fn give_up(&self, give_up: GiveUp, change: impl FnOnce(&mut SinkReport)) {
        let stored = &mut *self.stored.lock().await;
        self.pass([give_up.position], change);
        while !self.propose(stored, Some(give_up.clone())).await {
            tokio::time::sleep(super::REPORT_INTERVAL).await;
        }
    }

    /// Whether the report must be stored before the sink passes further messages.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.current.lock().passed.len() >= PASSED_MAX
    }

    async fn propose(&self, stored: &mut Option<SinkReport>, give_up: Option<GiveUp>) -> bool {
        // Below this level the node counts the rescued messages, and apply refuses its report if retention has dropped more since.
        for _ in (0..CHECKED_ATTEMPTS).take_while(|_| self.node.feature_level() < RESCUES_FOR_SINKS) {
            let Ok(seen_lost) = self.count_rescued() else {
                return false;
            };
            let is_stored = self.propose_once(stored, give_up.clone(), seen_lost).await;
            let sinks = self.node.definitions().sinks;
            if is_stored || seen_lost.is_none() || sinks.get(&self.name).map(lost_count) == seen_lost {
                return is_stored;
            }
        }
        // Below that level, the messages that retention drops during this commit may count as delivered and as dropped.
        let is_counted = self.node.feature_level() >= RESCUES_FOR_SINKS || self.count_rescued().is_ok();
        is_counted && self.propose_once(stored, give_up, None).await
    }

    async fn propose_once(
        &self,
        stored: &mut Option<SinkReport>,
        give_up: Option<GiveUp>,
        seen_lost: Option<u64>,
    ) -> bool {
        let Current { report, passed } = self.current.lock().clone();
        if give_up.is_none() && stored.as_ref() == Some(&report) {
            return true;
        }
        let (job, level) = (
            JobChange::Report(self.node.id(), encode(&report)),
            self.node.feature_level(),
        );
        let mut change = SinkKind::command(&self.name, &self.sink, job);
        (change.give_up, change.seen_lost) = (give_up, seen_lost);
        if !self.sink.input.filters.is_empty() {
            change.hold.cursor = report.offset.cursor(level);
        }
        if level >= RESCUES_FOR_SINKS {
            change.passed = passed;
        }
        let is_stored = matches!(self.node.write(Operation::from(change)).await, Ok(Outcome::Synced));
        if is_stored {
            let read = report.offset.read.position();
            self.current.lock().passed.retain(|position| *position > read);
        }
        *stored = is_stored.then_some(report);
        is_stored
    }

    /// Moves the passed messages that retention has dropped into the report's count of rescued ones. Returns the number of messages
    /// that retention has dropped so far, if it can still drop a passed one.
    fn count_rescued(&self) -> Result<Option<u64>, StoreError> {
        let passed = self.current.lock().passed.clone();
        if passed.is_empty() {
            return Ok(None);
        }
        let snapshot = self.node.snapshot();
        let Some(sink) = snapshot.sinks().get(&self.name) else {
            return Ok(None);
        };
        let (queue, mut rescued) = (&sink.input, BTreeSet::new());
        for position in passed
            .into_iter()
            .filter(|at| queue.cursor < *at && *at <= queue.lost_through)
        {
            let waits = || snapshot.waits_for_sink(&self.name, queue, position);
            if !blocking::read(snapshot.may_block(), waits)? {
                rescued.insert(position);
            }
        }
        let current = &mut *self.current.lock();
        current.passed.retain(|position| !rescued.contains(position));
        current.report.passed.rescued += rescued.len() as u64;
        Ok((!current.passed.is_empty()).then(|| lost_count(sink)))
    }
}

/// The number of messages of `sink` that retention has dropped.
fn lost_count(sink: &Sink) -> u64 {
    sink.input.counters.of(DeliveryOutcome::Dropped(DropCause::Retention))
}
