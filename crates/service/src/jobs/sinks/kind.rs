//! Sinks as a kind of job.

use banyan_alarms::AlarmKind;
use banyan_core::command::{ChangeJob, ChangeSink, JobChange, SinkHold};
use banyan_core::keyspace::job::{Sink, SinkQueue};
use banyan_core::state::{Definitions, Sinks, StateSnapshot};
use banyan_runtime::metrics::Families;
use bytes::Bytes;

use super::observe::describe_in;
use super::{SinkDefinition, SinkReport};
use crate::jobs::link_name::LinkName;
use crate::jobs::{JobKind, JobStatus, Scrape};

/// The wait of an item that raises the alarm, seconds.
const BEHIND_S: u64 = 300;

/// The jobs that send messages to a webhook, a table or another broker.
pub struct SinkKind;

impl JobKind for SinkKind {
    type Input = SinkQueue;
    type Definition = SinkDefinition;
    type Report = SinkReport;
    type Command = ChangeSink;

    const ALARMS: &[AlarmKind] = &[
        AlarmKind::SinkBehind,
        AlarmKind::SinkGap,
        AlarmKind::SinkProxy,
        AlarmKind::LinkDisplaced,
        AlarmKind::LinkLoop,
    ];
    const RESUME_COMMAND: &str = "sink run";

    fn all(definitions: &Definitions) -> &Sinks {
        &definitions.sinks
    }

    fn complete(queue: &SinkQueue, job: ChangeJob) -> ChangeSink {
        let filters = match job.change {
            JobChange::Put { .. } => queue.filters.clone(),
            _ => Vec::new(),
        };
        let sends_late = queue.sends_late && !filters.is_empty();
        let hold = SinkHold {
            filters,
            ..SinkHold::default()
        };
        ChangeSink {
            sends_late,
            ..ChangeSink::new(job, hold)
        }
    }

    fn definition_text(sink: &Sink) -> Bytes {
        sink.unmarked_definition()
    }

    fn link_name(name: &str) -> Option<LinkName> {
        Some(LinkName::Sink(name.to_owned()))
    }

    fn status(SinkReport { revision, progress, .. }: &mut SinkReport) -> JobStatus<'_> {
        JobStatus {
            revision,
            state: &mut progress.state,
            error: &mut progress.error,
            next_try_at: &mut progress.next_try_at,
        }
    }

    fn refresh(report: &mut SinkReport, sink: &Sink, definition: &SinkDefinition, is_former: bool) {
        let progress = &mut report.progress;
        progress.route = definition.route;
        if is_former {
            progress.refused = None;
            progress.displaced = None;
            progress.loop_at = None;
            progress
                .failing
                .take_if(|item| !sink.is_paused || definition.skip.as_ref() == Some(&item.cursor));
        }
        // An operator has run the sink, which acknowledges its gap.
        if report.runs != definition.runs {
            report.runs = definition.runs;
            progress.gap = None;
            if !report.convergence.refused.is_empty() {
                report.convergence.refused.clear();
                report.convergence.runs.clear();
            }
        }
        if !sink.input.filters.is_empty() {
            report.offset.begin_after(sink.input.cursor);
        }
    }

    fn alarms(snapshot: &StateSnapshot, name: &str, sink: &Sink, now_us: u64) -> Vec<(AlarmKind, String)> {
        let progress = describe_in(snapshot, name, sink).0.progress;
        let oldest_s = progress.oldest_s(now_us);
        let behind = (!sink.is_paused && oldest_s >= BEHIND_S).then(|| {
            let detail = format!("an item of the sink {name} has waited {} min", oldest_s / 60);
            (AlarmKind::SinkBehind, detail)
        });
        let gap = progress.gap.map(|gap| {
            let detail = format!(
                "the sink {name} has a gap in the revisions {} to {}",
                gap.from, gap.through
            );
            (AlarmKind::SinkGap, detail)
        });
        let displaced = LinkName::Sink(name.to_owned()).displaced(progress.displaced, now_us);
        let looping = progress.has_loop(now_us).then(|| {
            let detail = format!("the messages of the sink {name} come back, and are sent again");
            (AlarmKind::LinkLoop, detail)
        });
        let has_unnamed_proxy = Self::definition(sink).is_ok_and(|definition| definition.has_unnamed_proxy());
        let proxied = has_unnamed_proxy.then(|| {
            let detail = format!("the sink {name} sends plain HTTP through a proxy that its settings do not name");
            (AlarmKind::SinkProxy, detail)
        });
        [behind, gap, displaced, looping, proxied]
            .into_iter()
            .flatten()
            .collect()
    }

    fn is_restored(sink: &Sink) -> bool {
        sink.is_paused && Self::definition(sink).is_ok_and(|stored| !stored.settings.paused)
    }

    fn gather(scrape: &Scrape<'_>, families: &mut Families) {
        scrape.sinks.gather(families);
    }
}
