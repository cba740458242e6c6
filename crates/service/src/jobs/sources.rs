//! The sources of the cluster as every node sees them. `banyan_outbound` runs them.

use banyan_alarms::AlarmKind;
use banyan_api::source::{self as api, SourceProgress, SourceSettings};
use banyan_core::command::{ChangeJob, ChangeSource};
use banyan_core::keyspace::job::{SourceJob, SourceOffset};
use banyan_core::state::{Definitions, Sources, StateSnapshot};
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::{counter, gauge};
use serde::{Deserialize, Serialize};

use crate::jobs::link_name::LinkName;
use crate::jobs::{JobKind, JobStatus, Scrape, node_of};

/// The time of failures that raises the alarm, microseconds.
const FAILING_US: u64 = 60_000_000;

/// [`SourceJob::definition`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct SourceDefinition {
    /// The settings, without password and key.
    pub settings: SourceSettings,
    /// The client identifier of the source's session.
    pub client_id: String,
    /// Whether the source's secret has a password.
    pub has_password: bool,
    /// How often an operator has requested the source to run, which acknowledges its gap.
    pub runs: u64,
    /// The Keep Alive if the settings name none, seconds. A link that version 0.5 has added lacks it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_keep_alive_s: Option<u16>,
}

/// [`SourceJob::report`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceReport {
    /// The revision of the source that the report is about.
    revision: u64,
    /// [`SourceDefinition::runs`] at that revision.
    runs: u64,
    /// The progress that the API shows.
    pub progress: SourceProgress,
    /// The subscriptions that the session may have. They are stored before they are sent. If there are any, a missing session is a gap.
    pub filters: Vec<String>,
    /// Whether each retained message that the source has had is recorded by its fingerprint.
    #[serde(default)]
    pub has_fingerprints: bool,
    /// Whether another link has found the session missing while this source was paused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_lost_session: bool,
    /// The sinks whose messages have come back by this source, each as a hash that includes the source's broker and account.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub heard_sinks: Vec<u64>,
}

/// A source as the API shows it.
#[must_use]
pub fn describe(name: &str, source: &SourceJob) -> api::Source {
    let (definition, SourceReport { progress, .. }) = SourceKind::shown(source);
    api::Source {
        name: name.to_owned(),
        settings: SourceSettings {
            paused: source.is_paused,
            ..definition.settings
        },
        with_password: definition.has_password,
        client_id: definition.client_id,
        restored: SourceKind::is_restored(source),
        shares_connection_with: Vec::new(),
        node: node_of(source),
        received: source.input.received,
        progress,
        warnings: Vec::new(),
    }
}

/// The filters of the topics that a source with these `settings` writes in this cluster.
#[must_use]
pub fn written_filters(settings: &SourceSettings) -> Vec<String> {
    let stripped_count = settings.mqtt.strip.as_ref().map_or(0, |strip| strip.split('/').count());
    let rename = |filter: &String| {
        let levels = settings.mqtt.prefix.as_deref().into_iter();
        Vec::from_iter(levels.chain(filter.split('/').skip(stripped_count))).join("/")
    };
    settings.filters.iter().map(rename).collect()
}

/// The jobs that subscribe at another broker.
pub struct SourceKind;

impl JobKind for SourceKind {
    type Input = SourceOffset;
    type Definition = SourceDefinition;
    type Report = SourceReport;
    type Command = ChangeSource;

    const ALARMS: &[AlarmKind] = &[AlarmKind::SourceFailing, AlarmKind::SourceGap, AlarmKind::LinkDisplaced];
    const RESUME_COMMAND: &str = "source run";

    fn all(definitions: &Definitions) -> &Sources {
        &definitions.sources
    }

    fn complete(_: &SourceOffset, change: ChangeJob) -> ChangeSource {
        ChangeSource(change)
    }

    fn link_name(name: &str) -> Option<LinkName> {
        Some(LinkName::Source(name.to_owned()))
    }

    fn status(SourceReport { revision, progress, .. }: &mut SourceReport) -> JobStatus<'_> {
        JobStatus {
            revision,
            state: &mut progress.state,
            error: &mut progress.error,
            next_try_at: &mut progress.next_try_at,
        }
    }

    fn refresh(report: &mut SourceReport, _: &SourceJob, definition: &SourceDefinition, is_former: bool) {
        if is_former {
            report.progress.connected = None;
            report.progress.failing_since = None;
            report.progress.displaced = None;
        }
        // An operator has run the source, which acknowledges its gap.
        if report.runs != definition.runs {
            report.runs = definition.runs;
            report.progress.gap = None;
        }
    }

    fn alarms(_: &StateSnapshot, name: &str, source: &SourceJob, now_us: u64) -> Vec<(AlarmKind, String)> {
        let progress = describe(name, source).progress;
        let failing_us = progress.failing_since.map_or(0, |since| now_us.saturating_sub(since));
        let failing = (failing_us >= FAILING_US).then(|| {
            let detail = format!("the source {name} has failed for {} min", failing_us / 60_000_000);
            (AlarmKind::SourceFailing, detail)
        });
        let gap = progress
            .gap
            .map(|_| (AlarmKind::SourceGap, format!("the source {name} has a gap")));
        let displaced = LinkName::Source(name.to_owned()).displaced(progress.displaced, now_us);
        failing.into_iter().chain(gap).chain(displaced).collect()
    }

    fn is_restored(source: &SourceJob) -> bool {
        // The messages of a source that was paused in the original wait in its session. Only a restore resets the node.
        let has_run_elsewhere = source.node_id == 0 && source.input.received > 0;
        source.is_paused && (has_run_elsewhere || Self::definition(source).is_ok_and(|stored| !stored.settings.paused))
    }

    #[rustfmt::skip] // one line a row
    fn gather(scrape: &Scrape<'_>, families: &mut Families) {
        for (name, source) in &scrape.definitions.sources {
            let api::Source { received, progress, .. } = describe(name, source);
            families.add([
                gauge("banyan_source_connected", progress.connected.is_some(), "1 while a source is subscribed at its broker."),
                counter("banyan_source_received", received, "Messages that a source has written."),
                counter("banyan_source_dropped", progress.dropped, "Messages that a source could not write."),
            ].map(|sample| sample.label("source", name.as_str())));
        }
    }
}
