//! The parts that the runners of all kinds of jobs share: their start and end, and their waits after errors.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::Request;
use axum::response::Response;
use banyan_api::job::JobState;
use banyan_runtime::backoff::Backoff;
use banyan_runtime::blocking;
use banyan_service::jobs::local_node::NodeHandle;
use banyan_service::jobs::{Assignment, JobKind, JobStatus};
use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep};

use crate::link::Outlets;

/// Interval at which a node compares its running jobs with the state.
const INTERVAL: Duration = Duration::from_millis(100);

/// Serves a request to this node's `/couch` with all rights, as the user with the given name.
pub type ServeCouch = Box<dyn Fn(&str, Request) -> BoxFuture<'static, Response> + Send + Sync>;

/// The parts of a node that its jobs use.
pub struct JobParts {
    /// The node.
    pub node: NodeHandle,
    /// The servers to which jobs may connect, and the connections to brokers.
    pub outlets: Outlets,
    /// The local side of sync jobs.
    pub couch: ServeCouch,
    /// The size of the largest message that a source writes, bytes.
    pub record_bytes_max: usize,
}

/// Keeps one task of `run` for each job of a kind that the leader has assigned to this node, until it is dropped. A job that is set again
/// gets a new task. For a moment, two nodes may run the same job.
pub(crate) async fn supervise<K: JobKind, F: Future<Output = ()> + Send + 'static>(
    parts: &Arc<JobParts>,
    run: fn(Arc<JobParts>, Assignment<K>) -> F,
) {
    let (node, mut running) = (&parts.node, BTreeMap::new());
    // The jobs that this node has run, and that may return to it.
    let mut left = BTreeSet::new();
    // Until then its state may be outdated, or that of a backup whose jobs are not paused yet.
    while !node.is_ready() {
        sleep(INTERVAL).await;
    }
    loop {
        let mut former = std::mem::take(&mut running);
        let definitions = node.definitions();
        let jobs = K::all(&definitions);
        for (name, row) in jobs {
            if row.node_id == node.id() && !row.is_paused {
                let key = (name.clone(), row.revision);
                let task = former.remove(&key).unwrap_or_else(|| {
                    let (node, name, row) = (Arc::clone(node), name.clone(), row.clone());
                    let (parts, mut job, returns) =
                        (Arc::clone(parts), Assignment { node, name, row }, left.remove(&key));
                    blocking::spawn_aside(async move {
                        if returns {
                            settle(&mut job).await;
                        }
                        run(parts, job).await;
                    })
                });
                running.insert(key, task);
            }
        }
        left.extend(former.into_keys());
        left.retain(|(name, revision)| jobs.get(name).is_some_and(|row| row.revision == *revision));
        drop(definitions);
        sleep(INTERVAL).await;
    }
}

/// Lets a job that returns to this node continue the last report of its former runner here. That report may still be on its way, and
/// would release messages that the new runner has not counted.
pub(crate) async fn settle<K: JobKind>(job: &mut Assignment<K>) {
    job.row = loop {
        match job.settled_row().await {
            Some(row) => break row,
            None => sleep(INTERVAL).await,
        }
    };
}

/// The waits of one runner after its errors.
pub(crate) struct Retries {
    node: NodeHandle,
    backoff: Backoff,
}

/// The wait before the next attempt.
pub(crate) struct Wait {
    /// The whole seconds of the wait, for the log.
    pub(crate) seconds: u64,
    pub(crate) until: Instant,
}

impl Retries {
    pub(crate) fn new(node: &NodeHandle, backoff: Backoff) -> Self {
        let node = Arc::clone(node);
        Self { node, backoff }
    }

    /// Records a failed attempt in `status`, and returns the wait. `retry_after` is the wait that the other server demands.
    pub(crate) fn fail(&mut self, status: JobStatus<'_>, error: &str, retry_after: Duration) -> Wait {
        let wait = self.backoff.next_wait().max(retry_after);
        let JobStatus {
            state,
            error: shown,
            next_try_at,
            ..
        } = status;
        (*state, *shown) = (JobState::Waiting, Some(error.to_owned()));
        *next_try_at = Some(self.node.log_time_us() + wait.as_micros() as u64);
        Wait {
            seconds: wait.as_secs(),
            until: Instant::now() + wait,
        }
    }

    /// Lets the waits begin again with the shortest.
    pub(crate) const fn reset(&mut self) {
        self.backoff.reset();
    }
}
