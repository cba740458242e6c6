//! Stores the progress of a sink of this node, which releases the messages that it has sent.
//!
//! Retention may drop a message after the sink has read it, and apply then counts it as lost. So a report names the messages that
//! it counts, as the progress of a session does, and apply counts those among them that were dropped as *rescued*.

use std::collections::BTreeSet;
use std::sync::Arc;

use banyan_core::command::{GiveUp, JobChange, Operation};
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
        let level = self.node.feature_level();
        if level < RESCUES_FOR_SINKS && self.count_rescued().is_err() {
            return false;
        }
        let Current { report, passed } = self.current.lock().clone();
        if give_up.is_none() && stored.as_ref() == Some(&report) {
            return true;
        }
        let job = JobChange::Report(self.node.id(), encode(&report));
        let mut change = SinkKind::command(&self.name, &self.sink, job);
        change.give_up = give_up;
        if !self.sink.input.filters.is_empty() {
            change.hold.cursor = report.offset.cursor(level);
        }
        if level >= RESCUES_FOR_SINKS {
            change.passed = passed;
        }
        let reply = self.node.write(Operation::from(change)).await;
        if matches!(reply, Ok(Outcome::Synced)) {
            let read = report.offset.read.position();
            self.current.lock().passed.retain(|position| *position > read);
        }
        *stored = matches!(reply, Ok(Outcome::Synced)).then_some(report);
        stored.is_some()
    }

    /// Counts the passed messages that retention has dropped, at a feature level at which apply does not. A message that is dropped
    /// between this check and the commit of the report is counted twice.
    fn count_rescued(&self) -> Result<(), StoreError> {
        let passed = self.current.lock().passed.clone();
        let snapshot = (!passed.is_empty()).then(|| self.node.snapshot());
        let Some((snapshot, sink)) = snapshot
            .iter()
            .find_map(|state| Some((state, state.sinks().get(&self.name)?)))
        else {
            return Ok(());
        };
        let (queue, mut rescued) = (&sink.input, BTreeSet::new());
        for position in passed
            .into_iter()
            .filter(|at| queue.cursor < *at && *at <= queue.lost_through)
        {
            if !blocking::read(snapshot.may_block(), || {
                snapshot.waits_for_sink(&self.name, queue, position)
            })? {
                rescued.insert(position);
            }
        }
        let current = &mut *self.current.lock();
        current.passed.retain(|position| !rescued.contains(position));
        current.report.passed.rescued += rescued.len() as u64;
        Ok(())
    }
}
