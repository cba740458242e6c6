//! Stores the progress of a sink of this node, which releases the messages that it has sent.
//!
//! Retention may drop a message after the sink has read it, and apply then counts it as lost. So the reporter remembers the messages that
//! the stored cursor has not passed, and counts those among them that were dropped as *rescued*.

use std::sync::Arc;

use banyan_core::command::{GiveUp, JobChange, Operation};
use banyan_core::keyspace::job::Sink;
use banyan_core::position::MessagePosition;
use banyan_core::state::Outcome;
use banyan_core::store::StoreError;
use banyan_core::tally::{DropCause, Fate};
use banyan_runtime::blocking;
use parking_lot::Mutex;

use super::{SinkDefinition, SinkKind, SinkReport};
use crate::jobs::{Assignment, JobKind, encode};
use crate::local_node::NodeHandle;

/// Attempts to store a report between two steps of retention.
const CHECKED_ATTEMPTS: usize = 8;

/// The report of one running sink.
pub struct Reporter {
    node: NodeHandle,
    name: String,
    sink: Sink,
    current: Mutex<Current>,
    /// Held while a report is proposed, so that no older one follows it.
    stored: tokio::sync::Mutex<Stored>,
}

#[derive(Clone)]
struct Current {
    report: SinkReport,
    /// The messages that the report has passed since the last [`Reporter::store`].
    passed: Vec<MessagePosition>,
}

#[derive(Default)]
struct Stored {
    report: Option<SinkReport>,
    /// The passed messages after the stored cursor, all of which still waited when retention had dropped `lost_count`.
    unreleased: Vec<MessagePosition>,
    lost_count: u64,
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

    async fn propose(&self, stored: &mut Stored, give_up: Option<GiveUp>) -> bool {
        for _ in 0..CHECKED_ATTEMPTS {
            if let Some(is_stored) = self.propose_once(stored, give_up.clone(), true).await {
                return is_stored;
            }
        }
        // Retention drops messages during each commit. Those of the next one may count as delivered and as dropped.
        self.propose_once(stored, give_up, false).await == Some(true)
    }

    /// Returns whether the report is stored; `None` if it `is_checked`, and retention has dropped further messages before its commit.
    async fn propose_once(&self, stored: &mut Stored, give_up: Option<GiveUp>, is_checked: bool) -> Option<bool> {
        let (mut report, passed) = {
            let current = &mut *self.current.lock();
            (current.report.clone(), std::mem::take(&mut current.passed))
        };
        let checked_count = stored.unreleased.len();
        stored.unreleased.extend(passed);
        let Ok(rescued) = self.take_rescued(stored, checked_count) else {
            return Some(false);
        };
        report.passed.rescued += rescued;
        self.with(|report| report.passed.rescued += rescued);
        if give_up.is_none() && stored.report.as_ref() == Some(&report) {
            return Some(true);
        }
        let mut change = SinkKind::command(
            &self.name,
            &self.sink,
            JobChange::Report(self.node.id(), encode(&report)),
        );
        change.give_up = give_up;
        if !self.sink.input.filters.is_empty() {
            change.hold.cursor = report.offset.cursor(self.node.feature_level());
        }
        change.seen_lost = (is_checked && !stored.unreleased.is_empty()).then_some(stored.lost_count);
        let seen_lost = change.seen_lost;
        let reply = self.node.write(Operation::from(change)).await;
        stored.report = matches!(reply, Ok(Outcome::Synced)).then_some(report);
        let is_outdated =
            stored.report.is_none() && seen_lost.is_some_and(|seen| self.lost_count().is_some_and(|now| now != seen));
        (!is_outdated).then_some(stored.report.is_some())
    }

    fn lost_count(&self) -> Option<u64> {
        let definitions = self.node.definitions();
        Some(
            definitions
                .sinks
                .get(&self.name)?
                .input
                .tally
                .of(Fate::Dropped(DropCause::Retention)),
        )
    }

    /// Removes the messages that the stored cursor has passed, and those that retention has dropped. Returns the number of the latter.
    /// The first `checked_count` still waited at the last call.
    fn take_rescued(&self, stored: &mut Stored, mut checked_count: usize) -> Result<u64, StoreError> {
        if stored.unreleased.is_empty() {
            return Ok(0);
        }
        let snapshot = self.node.snapshot();
        let Some(queue) = snapshot.sinks().get(&self.name).map(|sink| &sink.input) else {
            return Ok(0);
        };
        let lost_count = queue.tally.of(Fate::Dropped(DropCause::Retention));
        if lost_count != stored.lost_count {
            checked_count = 0;
        }
        let (mut waiting, mut rescued) = (Vec::new(), 0);
        for (index, position) in stored
            .unreleased
            .iter()
            .enumerate()
            .filter(|(_, position)| **position > queue.cursor)
        {
            let is_safe = index < checked_count || *position > queue.lost_through;
            match is_safe
                || blocking::read(snapshot.may_block(), || {
                    snapshot.waits_for_sink(&self.name, queue, *position)
                })? {
                true => waiting.push(*position),
                false => rescued += 1,
            }
        }
        (stored.unreleased, stored.lost_count) = (waiting, lost_count);
        Ok(rescued)
    }
}
