//! The sync jobs of the cluster as every node sees them. `banyan_outbound` runs them.

use banyan_alarms::AlarmKind;
use banyan_api::job::{self as api, JobProgress, JobSettings, JobState};
use banyan_core::command::{ChangeJob, ChangeSync, SyncChange};
use banyan_core::keyspace::job::Job;
use banyan_core::state::{Definitions, Jobs, StateSnapshot};
use banyan_core::topic::TopicName;
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::{counter, gauge};
use serde::{Deserialize, Serialize};

use crate::jobs::{JobKind, JobStatus, Scrape, node_of};

/// [`Job::report`] of a sync job.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct SyncReport {
    /// The revision of the job that the report is about.
    revision: u64,
    /// The progress that the API shows.
    pub progress: JobProgress,
}

/// A sync job as the API shows it.
#[must_use]
pub fn describe(name: &str, job: &Job) -> api::Job {
    let (settings, SyncReport { progress, .. }) = SyncKind::shown(job);
    api::Job {
        name: name.to_owned(),
        settings: JobSettings {
            database: job.input.to_string(),
            paused: job.is_paused,
            ..settings
        },
        restored: SyncKind::is_restored(job),
        node: if progress.state == JobState::Done {
            None
        } else {
            node_of(job)
        },
        progress,
        warnings: Vec::new(),
    }
}

/// The jobs that link a database with another server.
pub struct SyncKind;

impl JobKind for SyncKind {
    type Input = TopicName;
    type Definition = JobSettings;
    type Report = SyncReport;
    type Command = ChangeSync;

    const ALARMS: &[AlarmKind] = &[AlarmKind::SyncFailing];
    const RESUME_COMMAND: &str = "sync job resume";
    const UNREADABLE_REMEDY: &str = "upgrade all nodes, or set the job again";

    fn all(definitions: &Definitions) -> &Jobs {
        &definitions.jobs
    }

    fn complete(database: &TopicName, change: ChangeJob) -> ChangeSync {
        ChangeSync {
            topic: database.clone(),
            change: SyncChange::Job(change),
        }
    }

    fn status(SyncReport { revision, progress }: &mut SyncReport) -> JobStatus<'_> {
        JobStatus {
            revision,
            state: &mut progress.state,
            error: &mut progress.error,
            next_try_at: &mut progress.next_try_at,
        }
    }

    fn refresh(SyncReport { progress, .. }: &mut SyncReport, _: &Job, _: &JobSettings, is_former: bool) {
        if is_former {
            progress.in_sync = None;
            progress.push.pending = None;
            progress.pull.pending = None;
        }
    }

    fn alarms(_: &StateSnapshot, name: &str, job: &Job, _: u64) -> Vec<(AlarmKind, String)> {
        let is_waiting = describe(name, job).progress.state == JobState::Waiting;
        Vec::from_iter(is_waiting.then(|| {
            (
                AlarmKind::SyncFailing,
                format!("the sync job {name} waits after an error"),
            )
        }))
    }

    fn is_restored(job: &Job) -> bool {
        job.is_paused && Self::definition(job).is_ok_and(|stored| !stored.paused)
    }

    #[rustfmt::skip] // one line a row
    fn gather(scrape: &Scrape<'_>, families: &mut Families) {
        let definitions = scrape.definitions;
        families.add(definitions.databases.iter().map(|database| {
            gauge("banyan_sync_conflicts", database.conflict_count, "Documents in conflict.").label("database", database.name.as_str())
        }));
        for (name, job) in definitions.jobs.iter().filter(|(_, job)| !job.is_paused) {
            let progress = describe(name, job).progress;
            let lag_s = progress.lag_s(scrape.now_us);
            // Prometheus itself uses the label `job`.
            families.add([
                gauge("banyan_sync_waiting", progress.state == JobState::Waiting, "1 while a job waits after an error."),
                gauge("banyan_sync_lag", lag_s, "Time since a job last had all changes.").seconds(),
                gauge("banyan_sync_equal", progress.in_sync, "1 if both sides of a job have one digest."),
            ].map(|sample| sample.label("link", name.as_str())));
            for (direction, flow) in [("push", &progress.push), ("pull", &progress.pull)] {
                families.add([
                    gauge("banyan_sync_pending", flow.pending, "Changed documents that wait."),
                    gauge("banyan_sync_refused", flow.refused.len(), "Documents that were refused."),
                    counter("banyan_sync_revisions", flow.revisions, "Revisions that were copied."),
                ].map(|sample| sample.label("link", name.as_str()).label("direction", direction)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn job_with_unreadable_settings_shows_an_error() {
        let job = Job {
            input: TopicName::parse("shop").unwrap(),
            revision: 1,
            pass: 1,
            node_id: 1,
            is_paused: false,
            is_of_0_4: false,
            definition: r#"{"of_a_later_version":1}"#.into(),
            report: "".into(),
        };
        let shown = describe("link", &job);
        assert_eq!(shown.settings.database, "shop");
        assert!(shown.progress.error.unwrap().contains("set the job again"));
    }
}
