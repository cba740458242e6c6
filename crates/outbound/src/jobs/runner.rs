//! Runs one job: an attempt lasts until its first error, and the next continues from the checkpoints.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use banyan_api::job::{FlowProgress, JobDirection, JobProgress, JobSettings, JobState};
use banyan_api::url::RemoteUrl;
use banyan_runtime::backoff::Backoff;
use banyan_service::jobs::sync_jobs::{SyncKind, SyncReport};
use banyan_service::jobs::{Assignment, JobKind};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::flow::Flow;
use super::side::Side;
use super::{JobError, JobParts, Result, excerpt};
use crate::connection::of_cluster;
use crate::frame::Retries;

/// Waits after errors.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(300));
/// After an attempt that has made progress, or has worked for so long, the waits begin again.
const STEADY_TIME: Duration = Duration::from_secs(60);
/// Interval at which a changed progress is stored.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// Digests are compared after so long without a change.
const QUIET_TIME: Duration = Duration::from_secs(1);
/// Interval of further comparisons, for changes that no direction of the job reads.
const COMPARE_INTERVAL: Duration = Duration::from_secs(60);

/// One job at one revision of its settings.
pub(super) struct SyncRunner {
    parts: Arc<JobParts>,
    pub(super) job: Assignment<SyncKind>,
    pub(super) settings: JobSettings,
    report: Mutex<SyncReport>,
    /// The directions that have not completed a batch in this attempt. The last error is shown until then.
    unproven: Mutex<Vec<JobDirection>>,
    /// Whether this attempt has copied a revision or advanced a checkpoint.
    has_progressed: AtomicBool,
    changed: watch::Sender<()>,
}

/// Runs until the job is done, or until it is dropped. If two nodes run a job for a moment, revisions are sent twice, without effect.
pub(crate) async fn run(parts: Arc<JobParts>, job: Assignment<SyncKind>) {
    let (settings, report) = SyncKind::shown(&job.row);
    let runner = SyncRunner {
        parts,
        job,
        settings,
        report: report.into(),
        unproven: Mutex::default(),
        has_progressed: AtomicBool::default(),
        changed: watch::Sender::default(),
    };
    let is_done = || runner.progress().state == JobState::Done;
    if is_done() {
        return;
    }
    tracing::info!(
        job = runner.job.name,
        remote = runner.settings.remote,
        "sync job started"
    );
    let keep_reporting = async {
        loop {
            sleep(REPORT_INTERVAL).await;
            if let (true, Ok(())) = (is_done(), runner.report().await) {
                return;
            }
        }
    };
    tokio::join!(runner.retry_until_done(), keep_reporting);
}

impl SyncRunner {
    fn progress(&self) -> MappedMutexGuard<'_, JobProgress> {
        MutexGuard::map(self.report.lock(), |report| &mut report.progress)
    }

    pub(super) async fn report(&self) -> Result<()> {
        let report = self.report.lock().clone();
        match self.job.store(&report).await {
            Ok(true) => Ok(()),
            _ => Err(JobError::new(of_cluster("the progress could not be stored"))),
        }
    }

    /// Records that `direction` has completed a batch.
    pub(super) fn has_worked(&self, direction: JobDirection) {
        let mut unproven = self.unproven.lock();
        unproven.retain(|other| *other != direction);
        if unproven.is_empty() && SyncKind::status(&mut self.report.lock()).recover() {
            tracing::info!(job = self.job.name, "sync job recovered");
        }
    }

    /// Records that the next attempt has less to do.
    pub(super) fn note_progress(&self) {
        self.has_progressed.store(true, Ordering::Relaxed);
    }

    /// Records that documents have changed on one side.
    pub(super) fn note_change(&self) {
        self.progress().in_sync = None;
        self.changed.send_replace(());
    }

    async fn retry_until_done(&self) {
        let mut retries = Retries::new(&self.job.node, BACKOFF);
        loop {
            let own = Side::own(&self.parts, &self.job.name, &self.job.row.input);
            let begun = Instant::now();
            let Err(error) = Box::pin(self.attempt(&own)).await else {
                break;
            };
            let was_steady = begun.elapsed() >= STEADY_TIME && self.unproven.lock().is_empty();
            if self.has_progressed.swap(false, Ordering::Relaxed) || was_steady {
                retries.reset();
            }
            self.wait_after(&error, &mut retries, &own).await;
        }
        self.progress().state = JobState::Done;
        tracing::info!(job = self.job.name, "sync job done");
    }

    async fn wait_after(&self, error: &JobError, retries: &mut Retries, own: &Side) {
        let (error, retry_after) = (excerpt(&error.text), error.retry_after);
        let wait = retries.fail(SyncKind::status(&mut self.report.lock()), &error, retry_after);
        tracing::warn!(job = self.job.name, error, wait_s = wait.seconds, "sync job failed");
        self.progress().in_sync = None;
        if self.has(JobDirection::Pull) {
            self.set_pending(JobDirection::Pull, None);
        }
        // Counting revises documents, so it is as rare as the attempts.
        if self.has(JobDirection::Push) {
            self.set_pending(
                JobDirection::Push,
                self.flow(JobDirection::Push, own).count_pending().await,
            );
        }
        sleep_until(wait.until).await;
    }

    async fn attempt(&self, own: &Side) -> Result<()> {
        SyncKind::definition(&self.job.row).map_err(JobError::new)?;
        let directions = [JobDirection::Push, JobDirection::Pull];
        *self.unproven.lock() = directions
            .into_iter()
            .filter(|direction| self.has(*direction))
            .collect();
        let other = &self.connect().await?;
        let (push, pull) = (self.flow(JobDirection::Push, own), self.flow(JobDirection::Pull, other));
        let run_both = || async { tokio::try_join!(push.run(other), pull.run(own)) };
        tokio::select! {
            biased;
            result = run_both() => result?,
            never = self.keep_comparing(own, other) => match never {},
        };
        for flow in [&push, &pull] {
            if self.has(flow.direction) {
                flow.source.wait_for_pace().await?;
            }
        }
        // What has arrived may have closed branches, which the other side needs too.
        run_both().await?;
        self.compare(own, other).await;
        Ok(())
    }

    async fn connect(&self) -> Result<Side> {
        let confirmed = self
            .job
            .confirm()
            .await
            .map_err(|error| JobError::new(of_cluster(error)))?;
        let snapshot = confirmed.ok_or_else(|| JobError::new("the job has changed"))?;
        if snapshot.databases().get(&self.job.row.input).is_none() {
            return Err(JobError::new(
                "this cluster: the database was dropped; create it again, or remove the job",
            ));
        }
        let secret = snapshot.job_secret(&self.job.name).map_err(JobError::new)?;
        drop(snapshot);
        let url = RemoteUrl::parse(&self.settings.remote).map_err(JobError::new)?;
        Side::other(&self.parts, url, secret.as_deref(), self.settings.proxy).await
    }

    async fn keep_comparing(&self, own: &Side, other: &Side) -> ! {
        let mut changed = self.changed.subscribe();
        let is_behind = || {
            let is_starting = !self.unproven.lock().is_empty();
            let progress = self.progress();
            is_starting || progress.push.behind_since.or(progress.pull.behind_since).is_some()
        };
        loop {
            while timeout(QUIET_TIME, changed.changed()).await.is_ok() || is_behind() {}
            self.compare(own, other).await;
            let _ = timeout(COMPARE_INTERVAL, changed.changed()).await;
        }
    }

    async fn compare(&self, own: &Side, other: &Side) {
        if other.is_banyan && self.settings.filter.is_none() {
            let changed = self.changed.subscribe();
            let (own, other) = tokio::join!(own.digest(), other.digest());
            let digests = own.zip(other).filter(|_| matches!(changed.has_changed(), Ok(false)));
            self.progress().in_sync = digests.map(|(own, other)| own == other);
        }
    }

    /// Whether the job has `direction`.
    pub(super) fn has(&self, direction: JobDirection) -> bool {
        [JobDirection::Both, direction].contains(&self.settings.direction)
    }

    pub(super) fn set_pending(&self, direction: JobDirection, pending: Option<u64>) {
        let now_us = self.job.node.log_time_us();
        self.update(direction, |flow| {
            flow.pending = pending;
            flow.behind_since = (pending != Some(0)).then(|| flow.behind_since.unwrap_or(now_us));
        });
    }

    pub(super) fn update(&self, direction: JobDirection, change: impl FnOnce(&mut FlowProgress)) {
        let progress = &mut *self.progress();
        change(if direction == JobDirection::Push {
            &mut progress.push
        } else {
            &mut progress.pull
        });
    }

    const fn flow<'a>(&'a self, direction: JobDirection, source: &'a Side) -> Flow<'a> {
        Flow {
            runner: self,
            direction,
            source,
        }
    }
}
