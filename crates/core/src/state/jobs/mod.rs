//! Stores jobs, the node that runs each, and their progress.

mod alerts;
mod lapses;
mod sources;

use bytes::Bytes;
use imbl::OrdMap;

pub use self::alerts::{Alerts, rival_alert};
pub use self::sources::Sources;
use super::rows::Rows;
use super::sync::SyncRefusal;
use super::{OpenError, Outcome, StateSnapshot};
use crate::command::{ChangeJob, JobChange};
use crate::keyspace::DefinitionKind;
use crate::keyspace::job::lapse::Lapses;
use crate::keyspace::job::{Job, secret_key};
use crate::keyspace::sync::{Row, Table};
use crate::store::{Direction, StoreError, StoreSnapshot};
use crate::topic::TopicName;

/// The sync jobs, sources and alerts. Sinks are [consumers](super::consumers).
pub(super) struct JobState {
    /// The jobs that replicate databases, with their nodes and progress.
    sync_jobs: Jobs,
    /// The sources, with their nodes and counts.
    sources: Sources,
    /// The alerts, with their nodes and counts.
    alerts: Alerts,
    lapses: Lapses,
}

impl JobState {
    pub(super) fn open(store: &dyn StoreSnapshot) -> Result<Self, OpenError> {
        Ok(Self {
            sync_jobs: read_jobs(store, Table::Job)?,
            sources: read_jobs(store, Table::Source)?,
            alerts: read_jobs(store, Table::Alert)?,
            lapses: (store.get(&Table::Outage.key(&[]))?.as_ref().map(Lapses::from_row))
                .transpose()?
                .unwrap_or_default(),
        })
    }

    pub(super) const fn sync_jobs(&self) -> &Jobs {
        &self.sync_jobs
    }

    pub(super) const fn sources(&self) -> &Sources {
        &self.sources
    }

    pub(super) const fn alerts(&self) -> &Alerts {
        &self.alerts
    }

    pub(super) const fn lapses(&self) -> &Lapses {
        &self.lapses
    }
}

/// All jobs of one kind, by name. Cheap to clone.
pub type Jobs<S = TopicName> = OrdMap<String, Job<S>>;

/// Reads the rows of `table` when a state is opened.
pub(in crate::state) fn read_jobs<S: Row + Clone>(
    snapshot: &dyn StoreSnapshot,
    table: Table,
) -> Result<Jobs<S>, OpenError> {
    let (lower, upper) = table.range();
    let mut jobs = Jobs::new();
    for row in snapshot.range(&lower, Some(&upper), Direction::Ascending) {
        let (key, value) = row?;
        jobs.insert(
            String::from_utf8_lossy(&key[lower.len()..]).into_owned(),
            Job::from_row(&value)?,
        );
    }
    Ok(jobs)
}

impl JobState {
    pub(super) fn change_job(&mut self, rows: &mut Rows, database: &TopicName, job: ChangeJob) -> Outcome {
        let name = job.name.clone();
        let old = self.sync_jobs.get(&name).cloned();
        match changed_job(
            rows,
            old,
            job,
            DefinitionKind::Job,
            self.sync_jobs.len(),
            &secret_key(&name),
            database.detach(),
        ) {
            Ok(new) => self.store_job(rows, name, new),
            Err(refusal) => return refusal,
        }
        Outcome::Done
    }

    /// The copy of a cluster must not write to the partners of the original, or take the messages of its sources.
    pub(in crate::state) fn pause_restored_jobs(&mut self, rows: &mut Rows) {
        for (name, job) in self.sync_jobs.clone() {
            self.store_job(rows, name, Some(restored(rows, job)));
        }
        for (name, source) in self.sources.clone() {
            self.store_source(rows, name, Some(restored(rows, source)));
        }
    }

    /// Marks all sync jobs as those of version 0.4, which had no sources.
    pub(in crate::state) fn mark_jobs_of_0_4(&mut self, rows: &mut Rows) {
        for (name, job) in self.sync_jobs.clone() {
            self.store_job(rows, name, Some(Job { is_of_0_4: true, ..job }));
        }
    }

    /// Removes the marks of all sync jobs. A mark has meant no proxy, which is the default for plain HTTP.
    pub(in crate::state) fn drop_marks_of_jobs(&mut self, rows: &mut Rows) {
        for (name, job) in self.sync_jobs.clone() {
            self.store_job(
                rows,
                name,
                Some(Job {
                    is_of_0_4: false,
                    ..job
                }),
            );
        }
    }

    fn store_job(&mut self, rows: &mut Rows, name: String, new: Option<Job>) {
        let old = self.sync_jobs.remove(&name);
        rows.replace(Table::Job.key(&[name.as_bytes()]), old.as_ref(), new.as_ref());
        self.sync_jobs.extend(new.map(|job| (name, job)));
    }
}

impl StateSnapshot {
    /// The secret of the job `name`.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn job_secret(&self, name: &str) -> Result<Option<Bytes>, StoreError> {
        self.store.get(&secret_key(name))
    }
}

/// Returns the job `old` after a change, and stores its secret. A `Put` gives it `input`. The cluster has `count` jobs of its `kind`.
/// Fields are copied, so that they do not keep the log entry in memory.
pub(in crate::state) fn changed_job<S>(
    rows: &mut Rows,
    old: Option<Job<S>>,
    ChangeJob { revision, change, .. }: ChangeJob,
    kind: DefinitionKind,
    count: usize,
    secret_key: &[u8],
    input: S,
) -> Result<Option<Job<S>>, Outcome> {
    if old.as_ref().map_or(0, |job| job.revision) != revision {
        return Err(SyncRefusal::Conflict.into());
    }
    Ok(match (change, old) {
        (JobChange::Put { .. }, None) if count >= kind.count_max() => return Err(Outcome::TooMany(kind)),
        (
            JobChange::Put {
                definition,
                secret,
                is_paused,
                starts_over,
            },
            old,
        ) => {
            if let Some(secret) = secret {
                rows.store_secret(secret_key, &secret);
            }
            let (revision, continued) = (rows.next_revision(), old.as_ref().filter(|_| !starts_over));
            Some(Job {
                input,
                revision,
                pass: continued.map_or(revision, |old| old.pass),
                node_id: old.as_ref().map_or(0, |old| old.node_id),
                is_paused,
                is_of_0_4: old.as_ref().is_some_and(|old| old.is_of_0_4),
                definition: Bytes::copy_from_slice(&definition),
                report: continued.map(|old| old.report.clone()).unwrap_or_default(),
            })
        }
        (JobChange::Delete, _) => {
            rows.store_secret(secret_key, &[]);
            None
        }
        (JobChange::Assign(node_id), Some(old)) => Some(Job { node_id, ..old }),
        (JobChange::Report(node_id, report), Some(old)) if old.node_id == node_id => {
            let report = Bytes::copy_from_slice(&report);
            Some(Job { report, ..old })
        }
        _ => return Err(SyncRefusal::Conflict.into()),
    })
}

/// `job` in a restored cluster.
pub(super) fn restored<S>(rows: &Rows, job: Job<S>) -> Job<S> {
    Job {
        revision: rows.revision(),
        pass: rows.revision(),
        node_id: 0,
        is_paused: true,
        report: Bytes::new(),
        ..job
    }
}
