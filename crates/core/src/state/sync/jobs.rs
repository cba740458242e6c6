//! Stores jobs, the node that runs each, and their progress.

use bytes::Bytes;
use imbl::OrdMap;

use super::SyncRefusal;
use crate::command::{ChangeJob, JobChange};
use crate::keyspace::sync::{Job, Row, Table, secret_key};
use crate::limits::JOBS_MAX;
use crate::state::{OpenError, Outcome, State, StateSnapshot};
use crate::store::{Direction, StoreError, StoreSnapshot};
use crate::topic::TopicName;

/// All jobs, by name. Cheap to clone.
pub type Jobs = OrdMap<String, Job>;

/// Reads the rows when a state is opened.
pub(in crate::state) fn read_jobs(snapshot: &dyn StoreSnapshot) -> Result<Jobs, OpenError> {
    let (lower, upper) = Table::Job.range();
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

impl State {
    /// The jobs.
    #[must_use]
    pub const fn jobs(&self) -> &Jobs {
        &self.jobs
    }

    /// Fields are copied, so that they do not keep the log entry in memory.
    pub(super) fn change_job(
        &mut self,
        database: &TopicName,
        ChangeJob { name, revision, change }: ChangeJob,
    ) -> Outcome {
        let old = self.jobs.get(&name).cloned();
        if old.as_ref().map_or(0, |job| job.revision) != revision {
            return SyncRefusal::Conflict.into();
        }
        let new = match (change, old) {
            (JobChange::Put { .. }, None) if self.jobs.len() >= JOBS_MAX => return SyncRefusal::TooManyJobs.into(),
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
                    self.store_secret(&name, &secret);
                }
                let (revision, continued) = (self.next_revision(), old.as_ref().filter(|_| !starts_over));
                Some(Job {
                    database: database.detach(),
                    revision,
                    pass: continued.map_or(revision, |old| old.pass),
                    node_id: old.as_ref().map_or(0, |old| old.node_id),
                    is_paused,
                    definition: Bytes::copy_from_slice(&definition),
                    report: continued.map(|old| old.report.clone()).unwrap_or_default(),
                })
            }
            (JobChange::Delete, _) => {
                self.store_secret(&name, &[]);
                None
            }
            (JobChange::Assign(node_id), Some(old)) => Some(Job { node_id, ..old }),
            (JobChange::Report(node_id, report), Some(old)) if old.node_id == node_id => {
                let report = Bytes::copy_from_slice(&report);
                Some(Job { report, ..old })
            }
            _ => return SyncRefusal::Conflict.into(),
        };
        self.store_job(name, new);
        Outcome::Synced
    }

    /// The copy of a cluster must not write to the partners of the original.
    pub(in crate::state) fn pause_restored_jobs(&mut self) {
        for (name, mut job) in self.jobs.clone() {
            (job.revision, job.pass) = (self.revision(), self.revision());
            (job.is_paused, job.node_id, job.report) = (true, 0, Bytes::new());
            self.store_job(name, Some(job));
        }
    }

    fn store_job(&mut self, name: String, new: Option<Job>) {
        let old = self.jobs.remove(&name);
        self.replace(Table::Job.key(&[name.as_bytes()]), old.as_ref(), new.as_ref());
        self.jobs.extend(new.map(|job| (name, job)));
    }

    fn store_secret(&mut self, name: &str, secret: &[u8]) {
        match secret {
            [] => self.layer.delete(&secret_key(name)),
            _ => self.layer.put(&secret_key(name), Bytes::copy_from_slice(secret)),
        }
    }
}

impl StateSnapshot {
    /// The jobs.
    #[must_use]
    pub const fn jobs(&self) -> &Jobs {
        &self.jobs
    }

    /// The secret of the job `name`.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn job_secret(&self, name: &str) -> Result<Option<Bytes>, StoreError> {
        self.store.get(&secret_key(name))
    }
}
