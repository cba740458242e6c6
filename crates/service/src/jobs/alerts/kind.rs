//! Alerts as a kind of job.

use banyan_alarms::AlarmKind;
use banyan_api::alert::{self as api, AlertProgress, AlertSettings};
use banyan_core::command::{ChangeAlert, ChangeJob};
use banyan_core::keyspace::job::alert::{AlertInput, AlertJob};
use banyan_core::state::{Alerts, Definitions, StateSnapshot};
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::gauge;
use serde::{Deserialize, Serialize};

use crate::jobs::{JobKind, JobStatus, Scrape, node_of};

/// The lag that raises the alarm, seconds.
const BEHIND_S: u64 = 30;

/// [`AlertJob::report`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlertReport {
    /// The revision of the alert that the report is about.
    pub(super) revision: u64,
    pub(super) progress: AlertProgress,
    #[serde(skip)]
    pub(super) next_try_at: Option<u64>,
}

/// An alert as the API shows it.
#[must_use]
pub fn describe(name: &str, alert: &AlertJob) -> api::Alert {
    let (settings, AlertReport { progress, .. }) = AlertKind::shown(alert);
    let topics = alert.input.place.topics();
    api::Alert {
        name: name.to_owned(),
        settings,
        topics: topics.map(|topics| topics.to_string()).unwrap_or_default(),
        node: node_of(alert),
        pending: alert.input.pending,
        raised: alert.input.raised,
        progress,
        warnings: Vec::new(),
    }
}

/// The jobs that watch objects.
pub struct AlertKind;

impl JobKind for AlertKind {
    type Input = AlertInput;
    type Definition = AlertSettings;
    type Report = AlertReport;
    type Command = ChangeAlert;

    const ALARMS: &[AlarmKind] = &[AlarmKind::AlertBehind, AlarmKind::AlertUnknown];
    // A restore does not pause alerts.
    const RESUME_COMMAND: &str = "";

    fn all(definitions: &Definitions) -> &Alerts {
        &definitions.alerts
    }

    fn complete(input: &AlertInput, job: ChangeJob) -> ChangeAlert {
        let place = input.place.clone();
        ChangeAlert { place, job }
    }

    fn is_deleted(alert: &AlertJob) -> bool {
        alert.input.is_deleted
    }

    fn status(report: &mut AlertReport) -> JobStatus<'_> {
        JobStatus {
            revision: &mut report.revision,
            state: &mut report.progress.state,
            error: &mut report.progress.error,
            next_try_at: &mut report.next_try_at,
        }
    }

    fn refresh(report: &mut AlertReport, _: &AlertJob, _: &AlertSettings, is_former: bool) {
        if is_former {
            report.progress = AlertProgress {
                starting: true,
                ..AlertProgress::default()
            };
        }
    }

    fn alarms(_: &StateSnapshot, name: &str, alert: &AlertJob, _: u64) -> Vec<(AlarmKind, String)> {
        let AlertProgress {
            error, lag_s, unknown, ..
        } = describe(name, alert).progress;
        let failing = error.map(|_| format!("the alert {name} cannot run"));
        let detail = failing.or_else(|| (lag_s >= BEHIND_S).then(|| format!("the alert {name} is {lag_s} s behind")));
        let kept = (unknown > 0).then(|| format!("the alert {name} is kept for objects that it cannot judge"));
        let alarms = [(AlarmKind::AlertBehind, detail), (AlarmKind::AlertUnknown, kept)];
        Vec::from_iter(alarms.into_iter().filter_map(|(kind, detail)| Some((kind, detail?))))
    }

    fn is_restored(_: &AlertJob) -> bool {
        false
    }

    #[rustfmt::skip] // one line a row
    fn gather(scrape: &Scrape<'_>, families: &mut Families) {
        for (name, alert) in Self::select(scrape.definitions, None) {
            let api::Alert { pending, raised, progress, .. } = describe(name, alert);
            families.add([
                gauge("banyan_alert_raised", raised, "Objects for which an alert is raised."),
                gauge("banyan_alert_pending", pending, "Objects whose condition holds, but not yet for the duration of the alert."),
                gauge("banyan_alert_mismatched", progress.mismatched, "Objects with a value of another type or size than an alert expects."),
                gauge("banyan_alert_unknown", progress.unknown, "Objects whose alert stays raised because a value that raised it is missing or unreadable."),
                gauge("banyan_alert_lag_seconds", progress.lag_s, "Time by which an alert is behind; 0 below 2 s."),
            ].map(|sample| sample.label("alert", name.as_str())));
        }
    }
}
