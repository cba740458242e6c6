//! The frame of all jobs: sync jobs, sinks, sources and alerts. A job is a row with a definition and a report, which the leader assigns to one
//! node. A change of the definition gives the row a new revision, and apply refuses each command that names another revision or node.
//! The node confirms its assignment by a linearizable read, and reports through the log.
//!
//! | a kind of job has | in |
//! |---|---|
//! | its stored forms, alarms and metrics | an implementation of [`JobKind`], and an entry in `scheduler::KINDS` |
//! | its work | a function that takes an [`Assignment`], and a line in `banyan_outbound::run_jobs`; alerts share one task instead |
//! | its routes | an implementation of `ServedKind` in `banyan_transport` |
//!
//! | module | responsibility |
//! |---|---|
//! | [`sync_jobs`], [`sinks`], [`sources`], [`alerts`] | the kinds: links of databases; messages for other servers; subscriptions at other brokers; conditions on objects |
//! | `scheduler` | the node of each job, and its alarms |
//! | [`local_node`] | the part of a node that jobs use |
//! | [`links`], `link_name` | the sinks and sources that share a connection to a broker |

pub mod alerts;
pub(crate) mod link_name;
pub mod links;
pub mod local_node;
pub(crate) mod scheduler;
pub mod sinks;
pub mod sources;
pub mod sync_jobs;

use banyan_alarms::AlarmKind;
use banyan_api::job::JobState;
use banyan_core::command::{ChangeJob, JobChange, Operation};
use banyan_core::keyspace::job::Job;
use banyan_core::state::{Definitions, Jobs, Outcome, StateSnapshot};
use banyan_origin::ProposeError;
use banyan_runtime::metrics::Families;
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::jobs::link_name::LinkName;
use crate::jobs::local_node::NodeHandle;
use crate::jobs::sinks::Sinks;
use crate::read::reader::ReadError;

/// A kind of job.
pub trait JobKind: Sync + 'static {
    /// The type of [`Job::input`].
    type Input: Clone + Send + Sync;
    /// The content of [`Job::definition`].
    type Definition: Default + DeserializeOwned;
    /// The content of [`Job::report`].
    type Report: Default + Serialize + DeserializeOwned + Sync;
    /// The command that changes such a job.
    type Command: Into<Operation> + Send;

    /// The alarms that [`alarms`](Self::alarms) may return.
    const ALARMS: &[AlarmKind];
    /// The command of `banyanctl` that resumes such a job.
    const RESUME_COMMAND: &str;
    /// The remedy for a definition that this version cannot read.
    const UNREADABLE_REMEDY: &str = "upgrade all nodes";

    /// The jobs of this kind.
    fn all(definitions: &Definitions) -> &Jobs<Self::Input>;

    /// Completes `change` of a job with `input` to a command.
    fn complete(input: &Self::Input, change: ChangeJob) -> Self::Command;

    /// The name of such a job among the links, if it can be one.
    #[must_use]
    fn link_name(_: &str) -> Option<LinkName> {
        None
    }

    /// Whether `job` was deleted, and its row stays only until its node has cleaned up.
    fn is_deleted(_: &Job<Self::Input>) -> bool {
        false
    }

    /// The fields that the reports of all kinds have.
    fn status(report: &mut Self::Report) -> JobStatus<'_>;

    /// Removes the further parts of `report` that a change of `job` has outdated. `is_former`: the report is about an earlier revision.
    fn refresh(report: &mut Self::Report, job: &Job<Self::Input>, definition: &Self::Definition, is_former: bool);

    /// The alarms about one job at the log time `now_us`, with their details. A detail contains no topic, URL or error, which its
    /// readers may have no right to see.
    fn alarms(snapshot: &StateSnapshot, name: &str, job: &Job<Self::Input>, now_us: u64) -> Vec<(AlarmKind, String)>;

    /// Whether a restore has paused `job`, which has not been resumed since. A restore pauses the row, and leaves the definition.
    fn is_restored(job: &Job<Self::Input>) -> bool;

    /// The setting `paused` to store when a request replaces the definition of `job`. A pause by a restore stays recognisable.
    #[must_use]
    fn stored_pause(job: Option<&Job<Self::Input>>, is_paused: bool) -> bool {
        is_paused && !job.is_some_and(Self::is_restored)
    }

    /// Adds the samples of this kind, which are the same on all nodes.
    fn gather(scrape: &Scrape<'_>, families: &mut Families);

    /// The jobs of this kind, or `only` the one with that name.
    fn select<'a>(
        definitions: &'a Definitions,
        only: Option<&'a str>,
    ) -> impl Iterator<Item = (&'a String, &'a Job<Self::Input>)> {
        let all = Self::all(definitions).iter();
        all.filter(move |(name, job)| only.is_none_or(|only| only == *name) && !Self::is_deleted(job))
    }

    /// The command for `change` of `job`. It has no effect if the job was set meanwhile.
    #[must_use]
    fn command(name: &str, job: &Job<Self::Input>, change: JobChange) -> Self::Command {
        let name = name.to_owned();
        let revision = job.revision;
        Self::complete(&job.input, ChangeJob { name, revision, change })
    }

    /// The text of the definition of `job`, in the format of the highest feature level.
    #[must_use]
    fn definition_text(job: &Job<Self::Input>) -> Bytes {
        job.definition.clone()
    }

    /// The stored definition of `job`.
    ///
    /// # Errors
    /// This version cannot read the definition; the text is for operators. Such a job must not run.
    fn definition(job: &Job<Self::Input>) -> Result<Self::Definition, String> {
        let definition = serde_json::from_slice(&Self::definition_text(job));
        definition.map_err(|error| {
            format!(
                "the stored settings are unreadable ({error}); {}",
                Self::UNREADABLE_REMEDY
            )
        })
    }

    /// The last report of `job`, without the parts that a later change has outdated.
    #[must_use]
    fn report(job: &Job<Self::Input>, definition: &Self::Definition) -> Self::Report {
        // A job has no report until it runs.
        let mut report = serde_json::from_slice(&job.report).unwrap_or_default();
        let status = Self::status(&mut report);
        let is_former = std::mem::replace(status.revision, job.revision) != job.revision;
        if is_former {
            *status.state = if job.is_paused {
                JobState::Paused
            } else {
                JobState::Running
            };
            *status.error = None;
            *status.next_try_at = None;
        }
        Self::refresh(&mut report, job, definition, is_former);
        report
    }

    /// The definition and the report of `job` for operators. An unreadable definition is the default, with an error in the report.
    #[must_use]
    fn shown(job: &Job<Self::Input>) -> (Self::Definition, Self::Report) {
        let definition = Self::definition(job);
        let error = definition.as_ref().err().cloned();
        let definition = definition.unwrap_or_default();
        let mut report = Self::report(job, &definition);
        if error.is_some() {
            *Self::status(&mut report).error = error;
        }
        (definition, report)
    }
}

/// The sources of the metrics of jobs.
pub struct Scrape<'a> {
    definitions: &'a Definitions,
    /// The log time, microseconds.
    now_us: u64,
    sinks: &'a Sinks,
}

/// The fields that the reports of all kinds have.
pub struct JobStatus<'a> {
    /// The revision of the job that the report is about.
    pub revision: &'a mut u64,
    /// The state of the job.
    pub state: &'a mut JobState,
    /// The error after which the job waits.
    pub error: &'a mut Option<String>,
    /// The log time of the next attempt, microseconds.
    pub next_try_at: &'a mut Option<u64>,
}

impl JobStatus<'_> {
    /// Records that the job works. Returns whether it had failed before.
    #[must_use]
    pub fn recover(self) -> bool {
        *self.state = JobState::Running;
        *self.next_try_at = None;
        self.error.take().is_some()
    }
}

/// The stored form of a definition or a report.
#[must_use]
pub fn encode(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("JSON supports the type").into()
}

/// The node that runs `job`.
pub(crate) fn node_of<S>(job: &Job<S>) -> Option<u64> {
    Some(job.node_id).filter(|node_id| *node_id != 0 && !job.is_paused)
}

/// A job at one revision, which the leader has assigned to this node.
pub struct Assignment<K: JobKind> {
    /// This node.
    pub node: NodeHandle,
    /// The name of the job.
    pub name: String,
    /// The row of the job when this node began to run it.
    pub row: Job<K::Input>,
}

impl<K: JobKind> Assignment<K> {
    /// Whether the job has this revision and this node in `snapshot`.
    #[must_use]
    pub fn is_valid_in(&self, snapshot: &StateSnapshot) -> bool {
        let current = K::all(snapshot.definitions()).get(&self.name);
        current.is_some_and(|job| (job.revision, job.node_id) == (self.row.revision, self.node.id()))
    }

    /// Reads the state linearizably, and returns it if the assignment is still valid. Each job does so before it connects: a node that
    /// is cut off must not compete with its successor, and the secret of newer settings may be for another server.
    ///
    /// # Errors
    /// This node has no contact with a quorum.
    pub async fn confirm(&self) -> Result<Option<StateSnapshot>, ReadError> {
        let snapshot = self.node.read().await?;
        Ok(self.is_valid_in(&snapshot).then_some(snapshot))
    }

    /// Waits until the reports of this node's earlier runner have taken effect or failed, and returns the row after them. `None` if that is
    /// not known yet, or the assignment is no longer valid.
    pub async fn settled_row(&self) -> Option<Job<K::Input>> {
        // Apply refuses a report for revision 0, but only after the earlier commands of this node.
        let no_job = Job {
            revision: 0,
            ..self.row.clone()
        };
        let barrier = K::command(&self.name, &no_job, JobChange::Report(self.node.id(), Bytes::new()));
        self.node.write(barrier.into()).await.ok()?;
        let snapshot = self.node.snapshot();
        if !self.is_valid_in(&snapshot) {
            return None;
        }
        K::all(snapshot.definitions()).get(&self.name).cloned()
    }

    /// Stores `report`, unless the row has it already. Returns `false` if the assignment is no longer valid.
    ///
    /// # Errors
    /// The command had no effect, or its outcome is unknown.
    pub async fn store(&self, report: &K::Report) -> Result<bool, ProposeError> {
        let report = encode(report);
        let stored = K::all(&self.node.definitions())
            .get(&self.name)
            .map(|job| job.report.clone());
        if stored.as_ref() == Some(&report) {
            return Ok(true);
        }
        let command = K::command(&self.name, &self.row, JobChange::Report(self.node.id(), report));
        Ok(self.node.write(command.into()).await? == Outcome::Done)
    }
}
