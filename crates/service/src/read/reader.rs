//! Reads the state with the consistency that a client requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use banyan_consensus::{Applied, Replica};
use banyan_core::feature::FeatureLevel;
use banyan_core::state::StateSnapshot;
use banyan_runtime::metrics::Histogram;
use banyan_runtime::tasks::Tasks;
use banyan_runtime::trace::{Telemetry, context};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::layers::Layers;

/// Consistency of a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Consistency {
    /// Not older than any write acknowledged before, on any node.
    Linearizable,
    /// The state that this node has applied.
    Local,
    /// Not older than this revision.
    AtLeast(u64),
}

/// Why a read failed. It had no effect; another node may succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No quorum, or this node lags behind.
    #[error("{0}")]
    Unavailable(String),
}

/// Reads the state of the cluster.
pub struct Reader {
    replica: Arc<Replica>,
    telemetry: Telemetry,
    read_timeout: Duration,
    revision: watch::Receiver<u64>,
    pub(crate) counts: ReadCounts,
}

impl Reader {
    pub(crate) fn new(layers: &Layers, read_timeout: Duration, tasks: &Tasks) -> Self {
        let (sender, revision) = watch::channel(layers.replica.snapshot().revision);
        tasks.spawn("revision", follow_revision(layers.replica.follow_applied(), sender));
        Self {
            replica: Arc::clone(&layers.replica),
            telemetry: layers.origin.telemetry().clone(),
            read_timeout,
            revision,
            counts: ReadCounts::default(),
        }
    }

    /// Returns a snapshot with the requested consistency.
    ///
    /// # Errors
    /// No such snapshot was available in time.
    pub async fn read(&self, consistency: Consistency) -> Result<StateSnapshot, ReadError> {
        let begun = Instant::now();
        let snapshot = self.read_from(begun, consistency).await;
        let ended = Instant::now();
        self.counts.record(consistency, ended - begun, snapshot.is_ok());
        if let Some(parent) = context::current() {
            let outcome = if snapshot.is_ok() { "fresh" } else { "unavailable" };
            self.telemetry
                .report_part("wait for consistency", outcome, (begun, ended), parent);
        }
        snapshot
    }

    async fn read_from(&self, begun: Instant, consistency: Consistency) -> Result<StateSnapshot, ReadError> {
        let deadline = begun + self.read_timeout;
        match consistency {
            Consistency::Local => {}
            Consistency::Linearizable => {
                let caught_up = self.replica.catch_up(deadline).await;
                caught_up.map_err(|error| ReadError::Unavailable(error.to_string()))?;
            }
            Consistency::AtLeast(revision) => {
                let mut applied = self.revision.clone();
                let reached = applied.wait_for(|applied| *applied >= revision);
                match tokio::time::timeout_at(deadline, reached).await {
                    Ok(Ok(_)) => {}
                    _ => {
                        let reason = format!("this node did not reach revision {revision} in time");
                        return Err(ReadError::Unavailable(reason));
                    }
                }
            }
        }
        self.snapshot_of_this_cluster(deadline).await
    }

    /// Returns a snapshot of the applied state, once that contains an entry of this cluster, and has the floor of the feature level.
    async fn snapshot_of_this_cluster(&self, deadline: Instant) -> Result<StateSnapshot, ReadError> {
        loop {
            let snapshot = self.replica.snapshot_soon().await;
            let reason = if snapshot.position().is_founding() {
                // Revisions are still those of the former cluster, and cursors of its readers would seem valid.
                "this cluster was restored and has committed no entry yet: start a majority of its members"
            } else if snapshot.log_time_us == 0 {
                // It may be a member that has lost its disk.
                "this node has no data of a cluster yet: use another node, or see /health/ready"
            } else if snapshot.feature_level < FeatureLevel::FLOOR {
                "the cluster has not raised its feature level yet: see /health/ready"
            } else {
                return Ok(snapshot);
            };
            let next = snapshot.applied.map_or(1, |applied| applied.index + 1);
            let applied = tokio::time::timeout_at(deadline, self.replica.wait_applied(next)).await;
            applied.map_err(|_| ReadError::Unavailable(reason.to_owned()))?;
        }
    }

    /// A snapshot of the state that this node has applied.
    #[must_use]
    pub fn local(&self) -> StateSnapshot {
        self.replica.snapshot()
    }

    /// Subscribes to the revision that this node has applied.
    #[must_use]
    pub(crate) fn applied_revision(&self) -> watch::Receiver<u64> {
        self.revision.clone()
    }
}

async fn follow_revision(mut applied: watch::Receiver<Applied>, revision: watch::Sender<u64>) {
    loop {
        let now = applied.borrow_and_update().revision;
        revision.send_if_modified(|former| std::mem::replace(former, now) != now);
        if applied.changed().await.is_err() {
            return;
        }
    }
}

/// Time that readers waited until the state was as fresh as requested.
#[derive(Debug, Default)]
pub(crate) struct ReadCounts {
    pub(crate) times: [Histogram; READS.len()],
    pub(crate) failed: AtomicU64,
}

pub(crate) const READS: [&str; 3] = ["linearizable", "local", "at_least"];

impl ReadCounts {
    fn record(&self, consistency: Consistency, took: Duration, is_served: bool) {
        if !is_served {
            self.failed.fetch_add(1, Ordering::Relaxed);
            return;
        }
        let at = match consistency {
            Consistency::Linearizable => 0,
            Consistency::Local => 1,
            Consistency::AtLeast(_) => 2,
        };
        self.times[at].record(took);
    }
}
