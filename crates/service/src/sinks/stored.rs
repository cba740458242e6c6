//! The two texts in the row of a sink, which apply does not read.

use banyan_api::job::JobState;
use banyan_api::sink::{self as api, SinkCredential, SinkProgress, SinkSettings};
use banyan_core::keyspace::sync::Sink;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::place::Place;

/// [`Sink::definition`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Definition {
    /// Without credentials.
    pub settings: SinkSettings,
    /// Random. A table recognises the sink by it, also after a restore, and tells it from one of the same name in another cluster.
    pub id: String,
    /// The kind of its secret.
    pub credential: Option<SinkCredential>,
    /// How often an operator has told it to run, which acknowledges its gap.
    pub runs: u64,
    /// The cursor of the refused item that an operator has given up.
    pub skip: Option<String>,
}

/// [`Sink::report`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The revision of the sink that it is about.
    revision: u64,
    /// [`Definition::runs`] at that revision.
    runs: u64,
    /// What operators see.
    pub progress: SinkProgress,
    /// Where the sink continues.
    pub place: Place,
}

impl Definition {
    /// # Errors
    /// This version cannot read it; the text is for operators. Such a sink must not run.
    pub fn of(sink: &Sink) -> Result<Self, String> {
        serde_json::from_slice(&sink.definition)
            .map_err(|error| format!("the stored settings are unreadable ({error}); upgrade all nodes"))
    }

    /// The stored form.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("JSON supports the type").into()
    }
}

impl Report {
    /// The last report, without the parts that a later change of the sink has outdated.
    #[must_use]
    pub fn of(sink: &Sink, definition: &Definition) -> Self {
        let mut report: Self = serde_json::from_slice(&sink.report).unwrap_or_default();
        let progress = &mut report.progress;
        if std::mem::replace(&mut report.revision, sink.revision) != sink.revision {
            progress.state = if sink.is_paused {
                JobState::Paused
            } else {
                JobState::Running
            };
            (progress.error, progress.next_try_at, progress.refused) = (None, None, None);
        }
        if std::mem::replace(&mut report.runs, definition.runs) != definition.runs {
            progress.gap = None;
        }
        if !sink.source.filters.is_empty() {
            report.place.begin_after(sink.source.cursor);
        }
        report
    }
}

/// A sink as the API shows it, without its waiting items, and its place.
pub(super) fn describe(name: &str, sink: &Sink) -> (api::Sink, Place) {
    let definition = Definition::of(sink);
    let error = definition.as_ref().err().cloned();
    let definition = definition.unwrap_or_default();
    let Report {
        mut progress, place, ..
    } = Report::of(sink, &definition);
    progress.error = error.or(progress.error);
    let described = api::Sink {
        name: name.to_owned(),
        settings: SinkSettings {
            paused: sink.is_paused,
            ..definition.settings
        },
        credential: definition.credential,
        node: Some(sink.node_id).filter(|node_id| *node_id != 0 && !sink.is_paused),
        progress,
        ..api::Sink::default()
    };
    (described, place)
}

/// The fates of the messages of `sink`.
pub(crate) fn counts_of(sink: &Sink) -> banyan_api::counts::Counts {
    crate::accounting::counts(&sink.source.tally)
}
