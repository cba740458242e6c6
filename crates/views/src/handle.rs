//! The data that the worker of an index shares with readers and with the supervisor.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use banyan_api::view::{IndexStatus, ViewState};
use banyan_core::keyspace::catalog::StoredDefinition;
use banyan_core::store::{LayerUsage, StoreError};
use banyan_index::{Definition, IndexMemory, IndexSnapshot, InvalidDefinition};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// One definition on this node.
pub(crate) struct IndexHandle {
    pub(crate) name: String,
    /// The revision of the definition.
    pub(crate) id: u64,
    /// It was valid for the node that accepted it, which may run a later version.
    pub(crate) definition: Result<Definition, InvalidDefinition>,
    pub(crate) directory: PathBuf,
    /// The result of the last step. Its receivers are the followers, and the queries that wait.
    pub(crate) snapshot: watch::Sender<Option<Arc<IndexSnapshot>>>,
    /// The greatest revision that a query has waited for.
    pub(crate) wanted: watch::Sender<u64>,
    /// An error that a reader has met.
    pub(crate) damage: watch::Sender<Option<StoreError>>,
    pub(crate) status: Mutex<IndexStatus>,
    /// As of the worker's last report.
    pub(crate) memory: Mutex<IndexMemory>,
    /// The revision of the state that the worker is reading.
    pub(crate) reading: Mutex<Option<u64>>,
    /// Whether the worker has found a complete index on the disk.
    pub(crate) was_built: AtomicBool,
    /// No write that the index lacks is older; `None` while it lacks none.
    pub(crate) behind_since: Mutex<Option<Instant>>,
    /// Cancelled when the definition is deleted, replaced or stopped.
    pub(crate) retired: CancellationToken,
}

impl IndexHandle {
    pub(crate) fn new(name: &str, stored: &StoredDefinition, directory: PathBuf, retired: CancellationToken) -> Self {
        Self {
            name: name.to_owned(),
            id: stored.revision,
            definition: Definition::parse(&stored.text),
            directory,
            snapshot: watch::Sender::new(None),
            wanted: watch::Sender::new(0),
            damage: watch::Sender::new(None),
            status: Mutex::default(),
            memory: Mutex::default(),
            reading: Mutex::default(),
            was_built: AtomicBool::new(false),
            behind_since: Mutex::default(),
            retired,
        }
    }

    /// The revision of the snapshot, if there is one.
    pub(crate) fn revision(&self) -> Option<u64> {
        self.snapshot.borrow().as_ref().map(|snapshot| snapshot.revision())
    }

    /// The revisions of the states that the index keeps.
    pub(crate) fn held_revisions(&self) -> impl Iterator<Item = u64> + use<> {
        self.revision().into_iter().chain(*self.reading.lock())
    }

    /// The memory of the index outside its store. Its caches count as changes.
    pub(crate) fn memory_usage(&self) -> LayerUsage {
        let memory = self.memory.lock();
        let mut usage = memory.layers.usage();
        usage.change_bytes += memory.cached_bytes;
        usage
    }

    /// Resolves when a query waits for a newer snapshot; never during a build, which stays in the background.
    pub(crate) async fn until_wanted(&self) {
        let revision = self.revision().unwrap_or(u64::MAX);
        let _ = self.wanted.subscribe().wait_for(|wanted| *wanted > revision).await;
    }

    pub(crate) fn is_followed(&self) -> bool {
        self.snapshot.receiver_count() > 0
    }

    pub(crate) fn status(&self) -> IndexStatus {
        let lag = self
            .behind_since
            .lock()
            .map(|since| since.elapsed())
            .unwrap_or_default();
        IndexStatus {
            lag_s: lag.as_millis() as f64 / 1e3,
            ..self.status.lock().clone()
        }
    }

    /// Withdraws the snapshot, so that queries go to other members.
    pub(crate) fn pause(&self, reason: &str) {
        self.snapshot.send_replace(None);
        (*self.memory.lock(), *self.reading.lock()) = Default::default();
        self.behind_since.lock().get_or_insert_with(Instant::now);
        let paused = IndexStatus {
            state: ViewState::Paused,
            reason: Some(reason.to_owned()),
            ..IndexStatus::default()
        };
        if std::mem::replace(&mut *self.status.lock(), paused).reason.as_deref() != Some(reason) {
            tracing::warn!(view = self.name, definition = self.id, reason, "index paused");
        }
    }
}
