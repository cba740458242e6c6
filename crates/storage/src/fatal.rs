//! Stops the node after a fatal error. The first fatal error ends the process.

use std::sync::Arc;

use banyan_core::feature::{FeatureLevel, UnknownLevel};
use banyan_runtime::tasks::Tasks;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::log::LogError;
use crate::os_error::remedy_in;

/// Instructions for a node whose state has diverged.
pub const NEVER_AGAIN: &str = "do not start this node again: replace it with a new node that has an empty directory and a new id \
                               (without a list of nodes: banyanctl member add --replace ID), and keep this directory to find the cause";

/// Instructions for a node whose stored bytes are wrong.
pub const DAMAGE_REMEDY: &str = "if a majority of the members is sound, a node with a list of nodes takes a fresh copy when it starts; \
                                 for any other, move the data directory aside and let the node join again under a new id (banyanctl \
                                 member add --replace ID). Without a sound majority, keep the directory, and restore a backup";

/// A fatal error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FatalError {
    /// Log or state could not be read or written, or contain impossible data.
    #[error("storage failed: {}{}", .0, remedy_in(.0))]
    Storage(String),
    /// Stored bytes are wrong or unreadable.
    #[error("the data of this node is damaged: {0}; {DAMAGE_REMEDY}")]
    Damaged(String),
    /// Stored bytes of the state are wrong or missing. The log may be sound.
    #[error("the state of this node is damaged: {0}")]
    StateDamaged(String),
    /// The state differs from that of a majority of the voters.
    #[error("{0}; {NEVER_AGAIN}")]
    Diverged(String),
    /// The cluster uses a feature level that this node does not support.
    #[error("{0}")]
    Level(#[from] UnknownLevel),
    /// Another member cannot reach the floor of the feature level, and this node cannot serve clients below it.
    #[error(
        "node {node_id} runs version {version} and goes up to feature level {level_max}, but this node needs level 7: stop all nodes \
         first, or upgrade through 0.6. Remove the setting `feature_level_max` where it is below 7"
    )]
    OldMember {
        /// The id of that member.
        node_id: u64,
        /// Its version.
        version: String,
        /// The highest level that it supports.
        level_max: FeatureLevel,
    },
    /// According to the cluster this node has data, but its data directory is empty.
    #[error(
        "the data of node {0} is missing: node {0} was a member, but its data directory is empty or has no log. Put its data \
         back. Otherwise, if a majority of the members has its data, run `banyanctl member add --replace {0}` and start this \
         machine with the printed settings, an empty data directory and no `node_id`; if only a minority has, keep that data \
         and run `banyanctl recover` there"
    )]
    DataGone(u64),
    /// The node has an empty data directory, and the id of a member that was removed.
    #[error(
        "node {0} was removed from the cluster, and ids are never reused; let this machine enter with a join token (`banyanctl \
         member add`) and without `node_id`"
    )]
    Removed(u64),
    /// The node lacks votes or entries that another node has witnessed.
    #[error(
        "the data directory of node {0} is an earlier copy, as after the rollback of a disk or a virtual machine: it lacks votes or \
         log entries that node {0} has acknowledged. Put its latest data back. Otherwise, if a majority of the members has its \
         latest data, run `banyanctl member add --replace {0}` and start this machine with the printed settings, an empty data \
         directory and no `node_id`; if only a minority has, run `banyanctl recover` on the member with the latest data"
    )]
    RolledBack(u64),
    /// Another process runs under the id of this node.
    #[error(
        "node {0} already runs at another address, and this is a copy of it. To add this machine, give it an empty data directory \
         and no `node_id` (`banyanctl member add`); to move the node, stop the original and then copy its data again"
    )]
    Duplicate(u64),
    /// Consensus stopped.
    #[error("consensus stopped: {0}")]
    Consensus(String),
    /// A task that must run as long as the node has returned.
    #[error("the task `{0}` ended while the node was running; restart the node, and report this as a bug")]
    TaskEnded(&'static str),
}

impl FatalError {
    /// Whether stored bytes are wrong or unreadable.
    #[must_use]
    pub const fn is_damage(&self) -> bool {
        matches!(self, Self::Damaged(_) | Self::StateDamaged(_))
    }
}

impl From<&LogError> for FatalError {
    fn from(error: &LogError) -> Self {
        match error {
            LogError::Damaged { .. } => Self::Damaged(error.to_string()),
            _ => Self::Storage(error.to_string()),
        }
    }
}

/// The fatal error of a node, shared by all components that can detect one.
#[derive(Clone, Default)]
pub struct Fatal(Arc<Inner>);

#[derive(Default)]
struct Inner {
    error: Mutex<Option<FatalError>>,
    token: CancellationToken,
}

impl Fatal {
    /// Stops the node because of `error`. Later errors are ignored.
    pub fn stop(&self, error: FatalError) {
        let mut first = self.0.error.lock();
        if first.is_none() {
            tracing::error!(%error, "fatal error; shutting down");
            *first = Some(error);
        }
        drop(first);
        self.0.token.cancel();
    }

    /// Creates a set of tasks, each of which stops the node if it returns early. Without one of its tasks the node would seem
    /// healthy, but no longer deliver messages or write checkpoints, for example.
    #[must_use]
    pub fn tasks(&self) -> Tasks {
        let fatal = self.clone();
        Tasks::new(move |name| fatal.stop(FatalError::TaskEnded(name)))
    }

    /// Waits for a fatal error and returns it.
    pub async fn wait(&self) -> FatalError {
        self.0.token.cancelled().await;
        self.0
            .error
            .lock()
            .clone()
            .unwrap_or_else(|| FatalError::Consensus("stopped".to_owned()))
    }

    /// The fatal error, if any.
    #[must_use]
    pub fn error(&self) -> Option<FatalError> {
        self.0.error.lock().clone()
    }

    /// Whether the node is stopping because of a fatal error.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.0.token.is_cancelled()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn task_that_ends_stops_the_node_unless_it_is_stopping() {
        let [running, stopping, failing] = std::array::from_fn(|_| Fatal::default());
        let cause = FatalError::Consensus("the cause".to_owned());
        let owners = [&running, &stopping, &failing].map(Fatal::tasks);
        owners[1].let_end();
        for tasks in &owners {
            tasks.spawn_finite(async {});
            tasks.spawn("dispatcher", async {});
        }
        tokio::task::yield_now().await;
        failing.stop(cause.clone());
        // The clock is paused: this only lets all timers expire.
        tokio::time::sleep(std::time::Duration::from_secs(60)).await;
        assert_eq!(running.error(), Some(FatalError::TaskEnded("dispatcher")));
        assert_eq!((stopping.error(), failing.error()), (None, Some(cause)));
    }
}
