//! The jobs of the cluster as every node sees them, and the leader's choice of nodes for them, sinks and sources. `banyan_outbound::jobs` runs them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::Alarms;
use banyan_api::job::{self as api, JobProgress, JobSettings, JobState};
use banyan_consensus::Replica;
use banyan_core::command::{ChangeJob, ChangeSync, JobChange, Operation, SyncChange};
use banyan_core::keyspace::job::Job;
use banyan_core::state::{Definitions, Jobs, Outcome};
use banyan_runtime::metrics::Families;
use banyan_runtime::metrics::sample::{counter, gauge};
use banyan_security::Access;
use futures_util::future::{join, join_all};
use serde::{Deserialize, Serialize};

use crate::drain::Drain;
use crate::layers::Layers;
use crate::writer::Writer;
use crate::{sinks, sources};

/// Interval at which the leader checks the nodes of the jobs.
const SPREAD_INTERVAL: Duration = Duration::from_millis(200);
/// A node that has not answered for so long loses its jobs. Members request each other's status every second.
const SILENCE_MAX: Duration = Duration::from_secs(3);
/// A node that is further behind the leader loses its jobs, or gets none: it runs them only once it has caught up.
const LAG_MAX: Duration = Duration::from_secs(10);

/// [`Job::report`].
#[derive(Default, Serialize, Deserialize)]
struct SyncReport {
    /// The revision of the job that it is about.
    revision: u64,
    progress: JobProgress,
}

/// The stored settings of a job.
///
/// # Errors
/// This version cannot read them; the text is for operators. Such a job must not run.
pub fn settings_of(job: &Job) -> Result<JobSettings, String> {
    serde_json::from_slice(&job.definition).map_err(|error| {
        format!("the stored settings are unreadable ({error}); upgrade all nodes, or set the job again")
    })
}

/// A job as the API shows it.
#[must_use]
pub fn describe(name: &str, job: &Job) -> api::Job {
    // A job has no report until it runs, and each report replaces the last one.
    let SyncReport { revision, mut progress } = serde_json::from_slice(&job.report).unwrap_or_default();
    if revision != job.revision {
        progress.state = if job.is_paused {
            JobState::Paused
        } else {
            JobState::Running
        };
        (progress.error, progress.next_try_at, progress.in_sync) = (None, None, None);
        (progress.push.pending, progress.pull.pending) = (None, None);
    }
    let settings = settings_of(job).unwrap_or_else(|error| {
        progress.error = Some(error);
        JobSettings {
            database: job.input.to_string(),
            ..JobSettings::default()
        }
    });
    let is_active = matches!(progress.state, JobState::Running | JobState::Waiting);
    api::Job {
        name: name.to_owned(),
        settings: JobSettings {
            paused: job.is_paused,
            ..settings
        },
        node: Some(job.node_id).filter(|node_id| *node_id != 0 && is_active),
        progress,
    }
}

/// The command for `change` of `job`. It has no effect if the job was set or started meanwhile.
#[must_use]
pub fn command(name: &str, job: &Job, change: JobChange) -> ChangeSync {
    let (name, revision) = (name.to_owned(), job.revision);
    ChangeSync {
        topic: job.input.clone(),
        change: SyncChange::Job(ChangeJob { name, revision, change }),
    }
}

/// Assigns jobs to nodes, and stores their progress.
pub struct Scheduler {
    replica: Arc<Replica>,
    alarms: Alarms,
    writer: Writer,
    drain: Arc<Drain>,
}

impl Scheduler {
    pub(crate) fn new(layers: &Layers, drain: &Arc<Drain>) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            alarms: layers.alarms.clone(),
            writer: Writer::new(layers),
            drain: Arc::clone(drain),
        }
    }

    /// The jobs that this node has applied.
    #[must_use]
    pub fn jobs(&self) -> Jobs {
        self.replica.definitions().jobs
    }

    /// Stores the progress of a job of this node. Returns whether it did.
    pub async fn report(&self, name: &str, job: &Job, progress: JobProgress) -> bool {
        let report = serde_json::to_vec(&SyncReport {
            revision: job.revision,
            progress,
        })
        .expect("JSON supports the type");
        if self
            .replica
            .definitions()
            .jobs
            .get(name)
            .is_some_and(|stored| stored.report == report)
        {
            return true;
        }
        let change = command(name, job, JobChange::Report(self.replica.node_id(), report.into()));
        matches!(
            self.writer.change_sync(&Access::free(), change).await,
            Ok(Outcome::Synced)
        )
    }

    /// While this node leads, spreads the jobs over the nodes that are ready.
    pub(crate) async fn spread(self: Arc<Self>) {
        // The applied index at each of the last checks.
        let mut applied = VecDeque::from(vec![0; LAG_MAX.div_duration_f64(SPREAD_INTERVAL) as usize]);
        loop {
            tokio::time::sleep(SPREAD_INTERVAL).await;
            applied.push_back(self.replica.applied().index);
            let index_min = applied.pop_front().unwrap_or(0);
            let Definitions {
                jobs, sinks, sources, ..
            } = self.replica.definitions();
            if jobs.is_empty() && sinks.is_empty() && sources.is_empty() || !self.replica.is_leader() {
                continue;
            }
            let (access, ready) = (Access::free(), self.ready_nodes(index_min));
            let of_jobs = assignments(&jobs, &ready, command);
            let of_sinks = assignments(&sinks, &ready, sinks::command)
                .into_iter()
                .map(Operation::from);
            let of_sources = assignments(&sources, &ready, sources::command)
                .into_iter()
                .map(Operation::from);
            join(
                join_all(
                    of_jobs
                        .into_iter()
                        .map(|change| self.writer.change_sync(&access, change)),
                ),
                join_all(
                    of_sinks
                        .chain(of_sources)
                        .map(|change| self.writer.write(&access, change)),
                ),
            )
            .await;
        }
    }

    fn ready_nodes(&self, index_min: u64) -> Vec<u64> {
        let is_ready = |node_id: &u64| match *node_id == self.replica.node_id() {
            true => !self.drain.is_draining(),
            false => self.alarms.is_serving(*node_id, SILENCE_MAX, index_min),
        };
        self.replica
            .members()
            .iter()
            .map(|member| member.node_id)
            .filter(is_ready)
            .collect()
    }

    /// Adds the samples of databases and jobs, which are the same on all nodes.
    #[rustfmt::skip] // one line a row
    pub(crate) fn gather(&self, families: &mut Families) {
        let definitions = self.replica.definitions();
        families.add(definitions.databases.iter().map(|database| {
            gauge("banyan_sync_conflicts", database.conflict_count, "Documents in conflict.").label("database", database.name.as_str())
        }));
        for (name, job) in definitions.jobs.iter().filter(|(_, job)| !job.is_paused) {
            let progress = describe(name, job).progress;
            let lag_s = progress.lag_s(self.replica.log_time_us());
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

/// Moves the jobs whose node is not `ready`, or has two more than another.
fn assignments<S, C>(jobs: &Jobs<S>, ready: &[u64], command: fn(&str, &Job<S>, JobChange) -> C) -> Vec<C> {
    let active = || jobs.iter().filter(|(_, job)| !job.is_paused);
    let count_of = |node_id| active().filter(|(_, job)| job.node_id == node_id).count();
    let mut counts: BTreeMap<_, _> = ready.iter().map(|node_id| (*node_id, count_of(*node_id))).collect();
    let mut changes = Vec::new();
    for (name, job) in active() {
        let Some((&least_busy, &least)) = counts.iter().min_by_key(|(_, count)| **count) else {
            break;
        };
        if counts.get(&job.node_id).is_none_or(|count| *count > least + 1) {
            counts.entry(job.node_id).and_modify(|count| *count -= 1);
            counts.insert(least_busy, least + 1);
            changes.push(command(name, job, JobChange::Assign(least_busy)));
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use banyan_core::topic::TopicName;

    use super::*;

    #[test]
    fn job_with_unreadable_settings_shows_an_error() {
        let job = Job {
            input: TopicName::parse("shop").unwrap(),
            revision: 1,
            pass: 1,
            node_id: 1,
            is_paused: false,
            definition: r#"{"of_a_later_version":1}"#.into(),
            report: "".into(),
        };
        let shown = describe("link", &job);
        assert_eq!(shown.settings.database, "shop");
        assert!(shown.progress.error.unwrap().contains("set the job again"));
    }
}
