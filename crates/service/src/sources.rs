//! The sources of the cluster as every node sees them. `banyan_outbound::sources` runs them.

use std::time::Duration;

use banyan_alarms::AlarmKind;
use banyan_api::job::JobState;
use banyan_api::source::{self as api, SourceProgress, SourceSettings};
use banyan_core::command::{ChangeJob, ChangeSource, JobChange};
use banyan_core::keyspace::job::SourceJob;
use banyan_core::state;
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::{counter, gauge};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::counts::summary;
use crate::layers::Layers;

/// The publisher of a source's messages is this and its name. No client can have it ([`banyan_core::publisher`]).
pub const PUBLISHER_PREFIX: &str = "$source/";

const INTERVAL: Duration = Duration::from_secs(1);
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
}

impl SourceDefinition {
    /// # Errors
    /// This version cannot read it; the text is for operators. Such a source must not run.
    pub fn of(source: &SourceJob) -> Result<Self, String> {
        serde_json::from_slice(&source.definition)
            .map_err(|error| format!("the stored settings are unreadable ({error}); upgrade all nodes"))
    }

    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("JSON supports the type").into()
    }
}

impl SourceReport {
    /// The last report, without the parts that a later change of the source has outdated.
    #[must_use]
    pub fn of(source: &SourceJob, definition: &SourceDefinition) -> Self {
        let mut report: Self = serde_json::from_slice(&source.report).unwrap_or_default();
        let progress = &mut report.progress;
        if std::mem::replace(&mut report.revision, source.revision) != source.revision {
            progress.state = if source.is_paused {
                JobState::Paused
            } else {
                JobState::Running
            };
            (
                progress.connected,
                progress.error,
                progress.failing_since,
                progress.next_try_at,
            ) = (None, None, None, None);
        }
        if std::mem::replace(&mut report.runs, definition.runs) != definition.runs {
            progress.gap = None;
        }
        report
    }
}

/// The command for `change` of `source`. It has no effect if the source was set meanwhile.
#[must_use]
pub fn command(name: &str, source: &SourceJob, change: JobChange) -> ChangeSource {
    let (name, revision) = (name.to_owned(), source.revision);
    ChangeSource(ChangeJob { name, revision, change })
}

/// A source as the API shows it.
#[must_use]
pub fn describe(name: &str, source: &SourceJob) -> api::Source {
    let definition = SourceDefinition::of(source);
    let error = definition.as_ref().err().cloned();
    let definition = definition.unwrap_or_default();
    let mut progress = SourceReport::of(source, &definition).progress;
    progress.error = error.or(progress.error);
    api::Source {
        name: name.to_owned(),
        settings: SourceSettings {
            paused: source.is_paused,
            ..definition.settings
        },
        with_password: definition.has_password,
        client_id: definition.client_id,
        node: Some(source.node_id).filter(|node_id| *node_id != 0 && !source.is_paused),
        received: source.input.received,
        progress,
    }
}

/// Observes the sources.
#[derive(Clone)]
pub struct Sources {
    layers: Layers,
}

impl Sources {
    pub(crate) fn new(layers: &Layers) -> Self {
        Self { layers: layers.clone() }
    }

    /// The sources that this node has applied.
    #[must_use]
    pub fn all(&self) -> state::Sources {
        self.layers.replica.definitions().sources
    }

    /// Never returns. All nodes find the same, so only the leader raises the alarms.
    pub(crate) async fn keep_watching(self) {
        let replica = &self.layers.replica;
        loop {
            tokio::time::sleep(INTERVAL).await;
            let (mut failing, mut gaps) = (Vec::new(), Vec::new());
            for (name, source) in self.all().iter().filter(|_| replica.is_leader()) {
                let progress = describe(name, source).progress;
                let failing_us = progress
                    .failing_since
                    .map_or(0, |since| replica.log_time_us().saturating_sub(since));
                if failing_us >= FAILING_US {
                    failing.push(format!(
                        "the source {name} has failed for {} min",
                        failing_us / 60_000_000
                    ));
                }
                gaps.extend(progress.gap.map(|_| format!("the source {name} has a gap")));
            }
            for (kind, details) in [(AlarmKind::SourceFailing, failing), (AlarmKind::SourceGap, gaps)] {
                self.layers.alarms.set(kind, replica.node_id(), summary(&details));
            }
        }
    }

    /// Adds the samples of sources, which are the same on all nodes.
    #[rustfmt::skip] // one line a row
    pub(crate) fn gather(&self, families: &mut Families) {
        for (name, source) in &self.all() {
            let api::Source { received, progress, .. } = describe(name, source);
            families.add([
                gauge("banyan_source_connected", progress.connected.is_some(), "1 while a source is subscribed at its broker."),
                counter("banyan_source_received", received, "Messages that a source has written."),
                counter("banyan_source_dropped", progress.dropped, "Messages that a source could not write."),
            ].map(|sample| sample.label("source", name.as_str())));
        }
    }
}
