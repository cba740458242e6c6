//! Stores the progress of a sink of this node, which releases the messages that it has sent.
//!
//! Retention may drop a message after the sink has read it, and apply then counts it as lost. So a report names the messages that
//! it counts, as the progress of a session does, and apply counts those among them that were dropped as *rescued*.

use std::sync::Arc;
use std::time::Duration;

use banyan_api::url::BrokerUrl;
use banyan_core::command::{ChangeSink, GiveUp, JobChange, Operation};
use banyan_core::keyspace::job::Sink;
use banyan_core::position::MessagePosition;
use banyan_core::state::{Outcome, StateSnapshot};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::{SinkDefinition, SinkKind, SinkReport};
use crate::jobs::local_node::NodeHandle;
use crate::jobs::{Assignment, JobKind, encode};

/// The number of passed messages at which the sink waits for its report. With those of one more batch, they fit into one command.
const PASSED_MAX: usize = 8_192;
/// The longest time for which a report waits for the next write. After a power failure within it, the sink repeats its last batch.
const POSTPONED_MAX: Duration = Duration::from_secs(60);

/// The report of one running sink.
pub struct Reporter {
    node: NodeHandle,
    name: String,
    sink: Sink,
    is_for_broker: bool,
    current: Mutex<Current>,
    /// While a report is postponed: since when, and the report that the row had then.
    postponed: Mutex<Option<(Instant, Bytes)>>,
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
        let report = SinkKind::report(&job.row, definition);
        let passed = Vec::new();
        Self {
            node: Arc::clone(&job.node),
            name: job.name.clone(),
            sink: job.row.clone(),
            is_for_broker: BrokerUrl::is_meant(&definition.settings.to),
            current: Mutex::new(Current { report, passed }),
            postponed: Mutex::default(),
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

    /// Whether another runner has released messages in `snapshot` that this report has not passed.
    ///
    /// That happens if the sink leaves a node that is cut off, and returns before that node has seen it leave.
    #[must_use]
    pub fn is_overtaken_in(&self, snapshot: &StateSnapshot) -> bool {
        let Some(sink) = snapshot.sinks().get(&self.name) else {
            return false;
        };
        !sink.input.filters.is_empty() && sink.input.cursor > self.with(|report| report.offset.position())
    }

    /// Stores the report unless it is stored already. Returns whether it is stored now.
    pub async fn store(&self) -> bool {
        self.propose(&mut *self.stored.lock().await, None).await
    }

    /// As [`store`](Self::store), but a report that only moves the offset of a sink to a broker may wait for the next write of its node.
    pub async fn store_soon(&self) -> bool {
        let stored = &mut *self.stored.lock().await;
        let row = self.follow_row(stored);
        row.is_some_and(|row| self.postpone(stored.as_ref(), &row)) || self.propose(stored, None).await
    }

    /// Stores the report, unless the stored one has all that the target has confirmed. Returns whether it has that now.
    pub async fn store_confirmed(&self) -> bool {
        let stored = &mut *self.stored.lock().await;
        self.follow_row(stored);
        let confirmed = self.with(|report| report.offset.confirmed);
        stored
            .as_ref()
            .is_some_and(|stored| stored.offset.confirmed == confirmed)
            || self.propose(stored, None).await
    }

    /// Notes whether a postponed report has been stored. Returns the row, if reports for it may be postponed.
    fn follow_row(&self, stored: &mut Option<SinkReport>) -> Option<Sink> {
        if !self.is_for_broker {
            return None;
        }
        let row = self.node.definitions().sinks.get(&self.name).cloned();
        let row = row.filter(|row| (row.revision, row.node_id) == (self.sink.revision, self.node.id()))?;
        // Only this node reports, so a changed row has the postponed report.
        let arrived = self.postponed.lock().take_if(|(_, former)| *former != row.report);
        if arrived.is_some() {
            *stored = serde_json::from_slice(&row.report).ok();
            if let Some(stored) = stored {
                self.release(stored);
            }
        }
        Some(row)
    }

    fn postpone(&self, stored: Option<&SinkReport>, row: &Sink) -> bool {
        let Current { report, passed } = self.current.lock().clone();
        let mut postponed = self.postponed.lock();
        let since = postponed.as_ref().map_or_else(Instant::now, |(since, _)| *since);
        let is_postponed = since.elapsed() < POSTPONED_MAX
            && stored.is_some_and(|stored| *stored != report && report.has_only_advanced_from(stored))
            && self.node.postpone_report(row, self.command(&report, passed));
        if is_postponed {
            *postponed = Some((since, row.report.clone()));
        }
        is_postponed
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
        let Current { report, passed } = self.current.lock().clone();
        if give_up.is_none() && stored.as_ref() == Some(&report) {
            return true;
        }
        let mut change = self.command(&report, passed);
        change.give_up = give_up;
        let is_stored = matches!(self.node.write(Operation::from(change)).await, Ok(Outcome::Done));
        if is_stored {
            self.release(&report);
        }
        // A command without an answer may have taken effect, so the stored report is unknown after a failure.
        *stored = is_stored.then_some(report);
        *self.postponed.lock() = None;
        is_stored
    }

    fn command(&self, report: &SinkReport, passed: Vec<MessagePosition>) -> ChangeSink {
        let job = JobChange::Report(self.node.id(), encode(report));
        let mut change = SinkKind::command(&self.name, &self.sink, job);
        if !self.sink.input.filters.is_empty() {
            change.hold.cursor = report.offset.position();
        }
        change.passed = passed;
        change
    }

    /// Forgets the messages that the `stored` report has passed.
    fn release(&self, stored: &SinkReport) {
        let read = stored.offset.read.position();
        self.current.lock().passed.retain(|position| *position > read);
    }
}
