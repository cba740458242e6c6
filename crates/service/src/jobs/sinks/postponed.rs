//! Reports of sinks that wait for the next log entry. A site of one node thus syncs its disk once for a reading, and not again when
//! the sink has sent it. Operators see such a report at once, which a cluster of several nodes could not offer.

use banyan_core::command::{ChangeSink, JobChange, Operation};
use banyan_core::keyspace::job::Sink;
use bytes::Bytes;

use super::Sinks;

/// A report that is not in the row of its sink yet.
pub(super) struct PostponedReport {
    /// The revision and the report of the row that it follows.
    row_revision: u64,
    row_report: Bytes,
    report: Bytes,
}

impl Sinks {
    /// Proposes `change`, the report that follows the one in `sink`, with the next command of this node. Returns whether it does.
    pub(crate) fn postpone(&self, sink: &Sink, change: ChangeSink) -> bool {
        let replica = &self.layers.replica;
        let name = change.job.name.clone();
        let JobChange::Report(_, report) = change.job.change.clone() else {
            return false;
        };
        let is_postponed =
            replica.members().len() == 1 && self.layers.origin.postpone(&name, Operation::from(change).into());
        if is_postponed {
            let mut postponed = self.postponed.lock();
            let sinks = replica.definitions().sinks;
            postponed.retain(|name, _| sinks.contains_key(name));
            let postponed_report = PostponedReport {
                row_revision: sink.revision,
                row_report: sink.report.clone(),
                report,
            };
            postponed.insert(name, postponed_report);
        }
        is_postponed
    }

    /// The row `sink` with the latest report of this node.
    pub(super) fn up_to_date(&self, name: &str, sink: &Sink) -> Sink {
        let postponed = self.postponed.lock();
        let follows = |one: &&PostponedReport| one.row_revision == sink.revision && one.row_report == sink.report;
        let report = postponed
            .get(name)
            .filter(follows)
            .map_or(&sink.report, |one| &one.report);
        Sink {
            report: report.clone(),
            ..sink.clone()
        }
    }
}
