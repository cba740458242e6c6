//! Stores sinks. Each is a [holder](super::retention) of its filters, so its messages wait like those of a session.

use bytes::Bytes;

use super::Consumers;
use super::retention::{Interest, Wants, is_waiting};
use crate::command::{ChangeSink, JobChange, SinkHold};
use crate::delivery_outcome::{ConsumerKind, DeliveryCounters, DeliveryOutcome, DropCause};
use crate::json::Json;
use crate::keyspace::DefinitionKind;
use crate::keyspace::backlog::BacklogName;
use crate::keyspace::job::{Sink, SinkQueue, own_backlog, sink_secret_key};
use crate::keyspace::sync::{Row, Table};
use crate::limits::SINK_FORMER_FILTERS_MAX;
use crate::position::MessagePosition;
use crate::state::former::{ADDRESSES_SINKS, RESCUES_FOR_SINKS, TELLS_COPIES_APART};
use crate::state::jobs::{changed_job, restored};
use crate::state::rows::{ROW_WORK, Rows, SMALL_WORK};
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, Jobs, Outcome, StateSnapshot, SyncRefusal};
use crate::store::{StoreError, StoreSnapshot};
use crate::topic::{TopicFilter, TopicName};

/// All sinks, by name. Cheap to clone.
pub type Sinks = Jobs<SinkQueue>;

impl Consumers {
    /// The copy of a cluster must not write to the targets of the original.
    pub(in crate::state) fn pause_restored_sinks(&mut self, rows: &mut Rows) {
        for (name, sink) in self.sinks.clone() {
            let mut sink = restored(rows, sink);
            // The count of delivered messages is in the report.
            sink.input.counters = DeliveryCounters::default();
            self.store_sink(rows, name, Some(sink));
        }
    }

    /// Begins the [epoch](SinkQueue::epochs) `id` of all sinks.
    pub(in crate::state) fn begin_epoch_of_sinks(&mut self, rows: &mut Rows, id: u64) {
        if rows.level() >= TELLS_COPIES_APART {
            let revision = rows.revision();
            for (name, _) in self.sinks.clone() {
                self.annotate_sink(rows, &name, |queue| queue.begin_epoch(revision, id));
            }
        }
    }

    /// Marks all sinks as those of version 0.4.
    pub(in crate::state) fn mark_sinks_of_0_4(&mut self, rows: &mut Rows) {
        for (name, sink) in self.sinks.clone() {
            self.store_sink(
                rows,
                name,
                Some(Sink {
                    is_of_0_4: true,
                    ..sink
                }),
            );
        }
    }

    /// Replaces the marks of all sinks with [settings](Sink::unmarked_definition).
    pub(in crate::state) fn drop_marks_of_sinks(&mut self, rows: &mut Rows) {
        for (name, sink) in self.sinks.clone() {
            let unmarked = Sink {
                definition: sink.unmarked_definition(),
                is_of_0_4: false,
                ..sink
            };
            self.store_sink(rows, name, Some(unmarked));
        }
    }

    /// Lets the stored tables and webhooks send late writes, unless their settings exclude that.
    pub(in crate::state) fn begin_sending_late(&mut self, rows: &mut Rows) {
        for (name, mut sink) in self.sinks.clone() {
            let Some(definition) = Json::parse(&sink.definition) else {
                continue;
            };
            let to = definition.text_at(&["settings", "to"]).unwrap_or_default();
            let is_broker = to.to_ascii_lowercase().starts_with("\"mqtt");
            // A sink of the latest values has no queue.
            if !is_broker && !sink.input.filters.is_empty() && definition.text_at(&["settings", "send_late"]).is_none()
            {
                sink.input.sends_late = true;
                self.store_sink(rows, name, Some(sink));
            }
        }
    }

    /// Lets a sink of the latest values begin a new pass.
    pub(super) fn start_sink_over(&mut self, rows: &mut Rows, name: &str) {
        if let Some(sink) = self.sinks.get(name).cloned() {
            let revision = rows.next_revision();
            self.store_sink(
                rows,
                name.to_owned(),
                Some(Sink {
                    revision,
                    pass: revision,
                    report: Bytes::new(),
                    ..sink
                }),
            );
        }
    }

    /// The names of the sinks that have yet to send the message of `topic` at `position`, by their filters.
    pub(super) fn sinks_of(&self, topic: &TopicName, position: MessagePosition) -> Vec<String> {
        let sinks = self.sinks.iter();
        let waiting = sinks.filter(|(_, sink)| sink.input.cursor < position && sink.input.matches(topic, position));
        waiting.map(|(name, _)| name.clone()).collect()
    }

    /// The number of `passed` messages up to `cursor` that retention has counted as lost for the sink `name`. An earlier report has
    /// counted those before the cursor of `queue`.
    fn count_rescued_of_sink(
        &mut self,
        rows: &mut Rows,
        name: &str,
        queue: &SinkQueue,
        cursor: MessagePosition,
        passed: &[MessagePosition],
    ) -> Result<u64, ApplyError> {
        let (last, mut count) = (cursor.min(queue.lost_through), 0);
        for &position in passed
            .iter()
            .filter(|position| queue.cursor < **position && **position <= last)
        {
            self.write_appended(rows);
            rows.add_work(backlogs_at(name, queue, position).count() * SMALL_WORK);
            let backlogs = backlogs_at(name, queue, position);
            count += u64::from(!rows.read_positions(|reader| is_waiting(reader, backlogs, position))?);
        }
        Ok(count)
    }

    /// Counts messages that the sink `name` will not send.
    pub(super) fn count_for_sink(&mut self, rows: &mut Rows, name: &str, outcome: DeliveryOutcome, count: u64) {
        self.report_outcome(ConsumerKind::Sink, name.as_bytes(), outcome, count);
        self.annotate_sink(rows, name, |queue| queue.counters.add(outcome, count));
    }

    /// Changes the queue of the sink `name`, apart from its filters and its cursor.
    pub(super) fn annotate_sink(&mut self, rows: &mut Rows, name: &str, change: impl FnOnce(&mut SinkQueue)) {
        let Some(sink) = self.sinks.get_mut(name) else {
            return;
        };
        let old = sink.to_row();
        change(&mut sink.input);
        let new = sink.to_row();
        rows.add_work(ROW_WORK + new.len());
        rows.replace_row(Table::Sink.key(&[name.as_bytes()]), Some(old), Some(new));
    }

    pub(super) fn store_sink(&mut self, rows: &mut Rows, name: String, new: Option<Sink>) {
        let old = self.sinks.remove(&name);
        rows.replace(Table::Sink.key(&[name.as_bytes()]), old.as_ref(), new.as_ref());
        self.interest.replace_sink(&name, old.as_ref(), new.as_ref());
        self.sinks.extend(new.map(|sink| (name, sink)));
    }

    /// Adds the holders of a state that is being opened.
    pub(super) fn open_sinks(&mut self) {
        for (name, sink) in &self.sinks {
            self.interest.replace_sink(name, None, Some(sink));
        }
    }
}

impl Writer<'_> {
    pub(in crate::state) fn change_sink(
        &mut self,
        mut change: ChangeSink,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let (name, end) = (change.job.name.clone(), MessagePosition::end_of(self.rows.revision()));
        let old = self.consumers.sinks.get(&name).cloned();
        let former_cursor = old.as_ref().map(|old| old.input.cursor);
        let mut queue = old.as_ref().map_or_else(
            || SinkQueue {
                cursor: end,
                ..SinkQueue::default()
            },
            |old| old.input.clone(),
        );
        match change.job.change {
            JobChange::Put { .. } => {
                let filters = Vec::from_iter(change.hold.filters.iter().map(TopicFilter::detach));
                let former = std::mem::replace(&mut queue.filters, filters);
                if former != queue.filters && queue.cursor < end && self.rows.level() >= ADDRESSES_SINKS {
                    queue.former.push(SinkHold {
                        filters: former,
                        cursor: end,
                    });
                }
                queue.sends_late = change.sends_late;
                // The id of a new sink is random itself.
                if old.is_none() && self.rows.level() >= TELLS_COPIES_APART {
                    queue.begin_epoch(0, 0);
                }
            }
            JobChange::Report(_, ref mut report) => {
                // The sink has returned to a node that was cut off. The counts of its earlier runner lack the messages sent meanwhile.
                let is_outdated = !queue.filters.is_empty() && change.hold.cursor < queue.cursor;
                if let Some(old) = old
                    .as_ref()
                    .filter(|_| is_outdated && self.rows.level() >= RESCUES_FOR_SINKS)
                {
                    report.clone_from(&old.report);
                }
                let lost_count = queue.counters.of(DeliveryOutcome::Dropped(DropCause::Retention));
                if change.seen_lost.is_some_and(|seen| seen != lost_count) {
                    return Ok(SyncRefusal::Conflict.into());
                }
                let cursor = queue.cursor.max(change.hold.cursor.min(end));
                let rescued_count =
                    self.consumers
                        .count_rescued_of_sink(self.rows, &name, &queue, cursor, &change.passed)?;
                queue.counters.add(DeliveryOutcome::Rescued, rescued_count);
                queue.cursor = cursor;
                queue.former.retain(|former| former.cursor > queue.cursor);
            }
            JobChange::Delete | JobChange::Assign(_) => {}
        }
        if queue.former.len() > SINK_FORMER_FILTERS_MAX {
            return Ok(SyncRefusal::Conflict.into());
        }
        match changed_job(
            self.rows,
            old,
            change.job,
            DefinitionKind::Sink,
            self.consumers.sinks.len(),
            &sink_secret_key(&name),
            SinkQueue::default(),
        ) {
            Ok(new) => {
                self.consumers
                    .store_sink(self.rows, name.clone(), new.map(|new| Sink { input: queue, ..new }));
                if let Some((give_up, cursor)) = change.give_up.zip(former_cursor) {
                    self.give_up_for_sink(&name, give_up, cursor, applied)?;
                }
                Ok(Outcome::Done)
            }
            Err(refusal) => Ok(refusal),
        }
    }
}

impl Interest {
    fn replace_sink(&mut self, name: &str, old: Option<&Sink>, new: Option<&Sink>) {
        let [old, new] = [old, new].map(|sink| sink.map(|sink| &sink.input).filter(|queue| !queue.filters.is_empty()));
        let own = own_backlog(name);
        // Added first, so that a filter stays in its tree.
        for (queue, change) in [
            (new, Self::subscribe as fn(&mut Self, &TopicFilter, _, _, _)),
            (old, Self::unsubscribe),
        ] {
            let Some(queue) = queue else { continue };
            for (filter, position) in queue.holders().chain(own.iter().map(|own| (own, queue.cursor))) {
                change(self, filter, Wants::Queued, position, None);
            }
        }
        self.replace_cursor(old.map(|queue| queue.cursor), new.map(|queue| queue.cursor));
    }
}

impl StateSnapshot {
    /// The secret of the sink `name`.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn sink_secret(&self, name: &str) -> Result<Option<Bytes>, StoreError> {
        self.store.get(&sink_secret_key(name))
    }

    /// The last message after the cursor of `queue` that retention may have dropped.
    #[must_use]
    pub fn dropped_of(&self, queue: &SinkQueue) -> Option<MessagePosition> {
        Some(queue.lost_through).filter(|lost| *lost > queue.cursor)
    }

    /// Whether the message at `position` still waits for the sink `name`, so that retention has not counted it as dropped.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn waits_for_sink(&self, name: &str, queue: &SinkQueue, position: MessagePosition) -> Result<bool, StoreError> {
        self.positions(|reader| is_waiting(reader, backlogs_at(name, queue, position), position))
    }
}

/// The backlogs in which the message at `position` can wait for the sink `name`.
pub(super) fn backlogs_at(
    name: &str,
    queue: &SinkQueue,
    position: MessagePosition,
) -> impl Iterator<Item = BacklogName> {
    let filters = queue.filters_at(position).iter().cloned().chain(own_backlog(name));
    filters.map(Some).chain([None])
}
