//! Stores sinks. Each is a [holder](crate::state::interest) of its filters, so its messages wait like those of a session.

use bytes::Bytes;

use super::Jobs;
use crate::command::{ChangeSink, JobChange, SinkHold};
use crate::keyspace::sync::{Sink, Table, sink_secret_key};
use crate::limits::SINKS_MAX;
use crate::position::MessagePosition;
use crate::state::interest::{Interest, Wants};
use crate::state::{Outcome, State, StateSnapshot};
use crate::store::{StoreError, StoreSnapshot};
use crate::topic::TopicFilter;

/// All sinks, by name. Cheap to clone.
pub type Sinks = Jobs<SinkHold>;

impl State {
    pub(in crate::state) fn change_sink(&mut self, ChangeSink { job, hold }: ChangeSink) -> Outcome {
        let (name, end) = (job.name.clone(), MessagePosition::end_of(self.position.revision));
        let old = self.definitions.sinks.get(&name).cloned();
        let source = SinkHold {
            filters: hold.filters.iter().map(TopicFilter::detach).collect(),
            cursor: old.as_ref().map_or(end, |old| old.source.cursor),
        };
        let reported = matches!(job.change, JobChange::Report(..)).then_some(hold.cursor.min(end));
        match self.changed_job(
            old,
            job,
            self.definitions.sinks.len() < SINKS_MAX,
            &sink_secret_key(&name),
            source,
        ) {
            Ok(mut new) => {
                if let Some((new, cursor)) = new.as_mut().zip(reported) {
                    new.source.cursor = new.source.cursor.max(cursor);
                }
                self.store_sink(name, new);
                Outcome::Synced
            }
            Err(refusal) => refusal.into(),
        }
    }

    pub(super) fn store_sink(&mut self, name: String, new: Option<Sink>) {
        let old = self.definitions.sinks.remove(&name);
        self.replace(Table::Sink.key(&[name.as_bytes()]), old.as_ref(), new.as_ref());
        self.interest.replace_sink(old.as_ref(), new.as_ref());
        self.definitions.sinks.extend(new.map(|sink| (name, sink)));
    }

    /// Adds the holders of a state that is being opened.
    pub(in crate::state) fn open_sinks(&mut self) {
        for sink in self.definitions.sinks.values() {
            self.interest.replace_sink(None, Some(sink));
        }
    }
}

impl Interest {
    fn replace_sink(&mut self, old: Option<&Sink>, new: Option<&Sink>) {
        let [old, new] = [old, new].map(|sink| sink.map(|sink| &sink.source).filter(|hold| !hold.filters.is_empty()));
        // Added first, so that a filter stays in its tree.
        if let Some(SinkHold { filters, cursor }) = new {
            filters
                .iter()
                .for_each(|filter| self.subscribe(filter, Wants::Every, *cursor));
        }
        if let Some(SinkHold { filters, cursor }) = old {
            filters
                .iter()
                .for_each(|filter| self.unsubscribe(filter, Wants::Every, *cursor));
        }
        self.replace_cursor(old.map(|hold| hold.cursor), new.map(|hold| hold.cursor));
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

    /// The last message that retention may have dropped before `sink` had sent it.
    #[must_use]
    pub fn dropped_of(&self, sink: &SinkHold) -> Option<MessagePosition> {
        let marks = sink.filters.iter().map(|filter| self.dropped_through(filter));
        marks.max().filter(|mark| *mark > sink.cursor)
    }
}
