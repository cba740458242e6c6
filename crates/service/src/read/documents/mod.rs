//! Keeps the documents of a subtree up to date while clients of this node read them, and wakes those clients.
//!
//! Readers do the work themselves (`reviser`), so a database that nobody reads costs nothing. Several nodes may revise the same
//! topic: the second command changes nothing.

mod reviser;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_broker::{Broker, ChangeWatch};
use banyan_consensus::Replica;
use banyan_core::keyspace::sync::Database;
use banyan_core::state::{Databases, StateSnapshot};
use banyan_core::store::Direction;
use banyan_core::topic::{TopicFilter, TopicName};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

pub use self::reviser::ReviseError;
use crate::layers::Layers;
use crate::write::writer::Writer;

/// How long a subtree stays open after the start of its last request, if none is running.
const IDLE_TIME: Duration = Duration::from_secs(30);
/// With more open subtrees than this, those without a request are closed at once.
const SUBTREES_MAX: usize = 20_000;
/// After more changes than this at once, all readers of a database are woken.
const MATCHED_CHANGES_MAX: usize = 256;

/// The subtrees that clients of this node read.
#[derive(Default)]
struct OpenSubtrees {
    by_root: Mutex<BTreeMap<TopicName, (Arc<OpenSubtree>, Instant)>>,
    opened: Notify,
}

/// The state that the readers of one subtree share.
pub struct OpenSubtree {
    root: TopicName,
    filter: TopicFilter,
    topics: ChangeWatch,
    documents: watch::Sender<()>,
    progress: tokio::sync::Mutex<reviser::Progress>,
}

impl OpenSubtree {
    /// The changes of its topics.
    #[must_use]
    pub const fn topics(&self) -> &ChangeWatch {
        &self.topics
    }

    /// Whether the changes up to `revision` are known to be revised.
    #[must_use]
    pub fn is_revised_through(&self, revision: u64) -> bool {
        self.progress
            .try_lock()
            .is_ok_and(|progress| progress.through >= revision)
    }

    /// Subscribes to the changes of its documents and of their database.
    #[must_use]
    pub fn follow(&self) -> watch::Receiver<()> {
        self.documents.subscribe()
    }
}

/// Revises the documents that clients of this node read.
pub struct Documents {
    replica: Arc<Replica>,
    broker: Arc<Broker>,
    writer: Writer,
    subtrees: OpenSubtrees,
}

impl Documents {
    pub(crate) fn new(layers: &Layers) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            broker: Arc::clone(&layers.broker),
            writer: Writer::new(layers),
            subtrees: OpenSubtrees::default(),
        }
    }

    /// The databases that this node has applied. Cheaper than a snapshot.
    #[must_use]
    pub fn databases(&self) -> Databases {
        self.replica.definitions().databases
    }

    /// Opens the subtree beneath `root`, which `filter` matches.
    #[must_use]
    pub fn open_subtree(&self, root: &TopicName, filter: &TopicFilter) -> Arc<OpenSubtree> {
        let mut by_root = self.subtrees.by_root.lock();
        if by_root.len() >= SUBTREES_MAX {
            by_root.retain(|_, (subtree, _)| Arc::strong_count(subtree) > 1);
        }
        let subtree = by_root.remove(root).map(|(subtree, _)| subtree).unwrap_or_else(|| {
            self.subtrees.opened.notify_one();
            Arc::new(OpenSubtree {
                root: root.clone(),
                filter: filter.clone(),
                topics: self.broker.watches().watch(Some(std::slice::from_ref(filter))),
                documents: watch::Sender::default(),
                progress: tokio::sync::Mutex::default(),
            })
        });
        by_root.insert(root.clone(), (Arc::clone(&subtree), Instant::now()));
        subtree
    }

    /// Wakes the readers of changed documents, and closes idle subtrees.
    pub(crate) async fn wake_readers(self: Arc<Self>) {
        let subtrees = &self.subtrees;
        let mut applied = self.replica.follow_applied();
        let mut former = Databases::default();
        let mut close_at = Instant::now();
        loop {
            if close_at <= Instant::now() {
                close_at = Instant::now() + IDLE_TIME;
                let mut by_root = subtrees.by_root.lock();
                by_root.retain(|_, (subtree, used)| Arc::strong_count(subtree) > 1 || used.elapsed() < IDLE_TIME);
            }
            if subtrees.by_root.lock().is_empty() {
                subtrees.opened.notified().await;
            }
            if !self.replica.definitions().databases.is_clone_of(&former) {
                let snapshot = self.replica.snapshot();
                subtrees.wake(&former, &snapshot);
                former = snapshot.databases().clone();
            }
            if let Ok(Err(_)) = tokio::time::timeout_at(close_at, applied.changed()).await {
                return;
            }
        }
    }
}

impl OpenSubtrees {
    fn wake(&self, former: &Databases, snapshot: &StateSnapshot) {
        for name in former.differing(snapshot.databases()) {
            let pair = former.get(name).zip(snapshot.databases().get(name));
            let changed = pair.and_then(|(old, new)| changed_documents(old, new, snapshot));
            let by_root = self.by_root.lock();
            let wake = |(subtree, _): &(Arc<OpenSubtree>, _)| subtree.documents.send_replace(());
            match changed {
                Some(topics) => {
                    let roots = topics.iter().flat_map(TopicName::ancestors);
                    roots.filter_map(|root| by_root.get(&root)).for_each(wake);
                }
                None => {
                    let beneath = by_root
                        .range(name..)
                        .take_while(|(root, _)| root.as_bytes().starts_with(name.as_bytes()));
                    beneath.for_each(|(_, open)| wake(open));
                }
            }
        }
    }
}

/// The topics whose documents have changed; `None` if all may have.
fn changed_documents(old: &Database, new: &Database, snapshot: &StateSnapshot) -> Option<Vec<TopicName>> {
    let changes = snapshot.document_changes(&new.name, (old.last, new.last), Direction::Ascending);
    let topics: Vec<_> = changes
        .take(MATCHED_CHANGES_MAX)
        .map(|change| Some(change.ok()?.1))
        .collect::<Option<_>>()?;
    (old.revision == new.revision && topics.len() < MATCHED_CHANGES_MAX).then_some(topics)
}
