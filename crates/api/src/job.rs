//! `/v1/sync/jobs`: replication that the cluster runs with another cluster or a CouchDB.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Banyan counts waiting changes up to this number.
pub const PENDING_MAX: usize = 10_000;

/// Body of `PUT /v1/sync/jobs/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JobSettings {
    /// The name of an existing database of this cluster.
    pub database: String,
    /// The URL of an existing remote database, without credentials.
    pub remote: String,
    /// For a `remote` with `http://`: whether the requests go through the proxy of the node's environment.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub proxy: bool,
    /// Whether the job sends documents to the remote database, fetches them from there, or does both.
    #[serde(default)]
    pub direction: JobDirection,
    /// A topic filter, relative to the database. The job copies only the matching documents.
    pub filter: Option<String>,
    /// Whether the job keeps running after it has caught up.
    #[serde(default = "yes")]
    pub continuous: bool,
    /// Whether the job is paused.
    #[serde(default)]
    pub paused: bool,
    /// The user name for the remote database.
    pub user: Option<String>,
    /// The password of `user`.
    ///
    /// It is never shown again; if omitted, the former secret stays as long as `remote` and `user` do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
    /// A token for the remote database, instead of `user` and `password`.
    ///
    /// An empty one removes the secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

const fn yes() -> bool {
    true
}

/// `push`: to the other side. `pull`: from it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "described together, which keeps the schema a plain list")]
pub enum JobDirection {
    #[default]
    Both,
    Push,
    Pull,
}

/// `waiting`: for the next try after an error. `done`: a job that is not continuous has caught up.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "described together, which keeps the schema a plain list")]
pub enum JobState {
    #[default]
    Running,
    Waiting,
    Paused,
    Done,
}

/// A job; also the payload of `$SYS/sync/jobs/NAME`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Job {
    /// Its name.
    pub name: String,
    /// Its settings, without secrets.
    #[serde(flatten)]
    pub settings: JobSettings,
    /// Whether a restore or a recovery has paused it, and it was not resumed since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restored: bool,
    /// The node that runs it.
    pub node: Option<u64>,
    /// Its progress, at most a second old while that node runs.
    #[serde(flatten)]
    pub progress: JobProgress,
    /// Settings that are valid but probably do not do what is intended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// In the error of a job, only the part after this text may name a document.
pub const ABOUT_DOCUMENT: &str = "; document ";

/// The progress of a job.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobProgress {
    /// Its state.
    pub state: JobState,
    /// Why it is waiting.
    pub error: Option<String>,
    /// When it tries again, microseconds since the Unix epoch.
    pub next_try_at: Option<u64>,
    /// Whether the digests of both sides are equal; `null` while documents change, with a filter, or if the other side shows none.
    pub in_sync: Option<bool>,
    /// The way to the other side.
    pub push: FlowProgress,
    /// The way from it.
    pub pull: FlowProgress,
}

/// The progress of a job in one direction.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FlowProgress {
    /// Number of changed documents that wait; Banyan counts up to 10,000. `null` if it is unknown.
    pub pending: Option<u64>,
    /// When the job last had all changes, or began, microseconds since the Unix epoch; `null` while it has them.
    pub behind_since: Option<u64>,
    /// Number of revisions that were copied.
    pub revisions: u64,
    /// Their size as JSON, bytes.
    pub bytes: u64,
    /// The last 100 documents that the receiving side has refused. Each is tried again when it changes.
    pub refused: Vec<RefusedDocument>,
}

/// A document that was not copied.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RefusedDocument {
    /// Its id.
    pub id: String,
    /// The reason that the receiving side gave.
    pub reason: String,
}

/// Answer to `GET /v1/sync/jobs`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JobList {
    /// The time of the cluster, microseconds since the Unix epoch.
    pub now: u64,
    /// The jobs, by name.
    pub items: Vec<Job>,
}

impl JobProgress {
    /// Keeps the number of refused documents, but not their ids and reasons, which name topics.
    pub fn hide_documents(&mut self) {
        if let Some(error) = &mut self.error {
            error.truncate(error.find(ABOUT_DOCUMENT).unwrap_or(error.len()));
        }
        for refused in self.push.refused.iter_mut().chain(&mut self.pull.refused) {
            (refused.id, refused.reason) = (
                "(hidden)".to_owned(),
                "shown to readers of the whole database".to_owned(),
            );
        }
    }

    /// Seconds at `now` since both directions last had all changes.
    #[must_use]
    pub fn lag_s(&self, now: u64) -> u64 {
        let since = self.push.behind_since.into_iter().chain(self.pull.behind_since).min();
        since.map_or(0, |since| now.saturating_sub(since) / 1_000_000)
    }
}
