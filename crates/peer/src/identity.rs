//! The cluster that this node belongs to, and nodes that turn out to belong to another one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

/// How long a node of another cluster is remembered: several of its attempts to connect.
const STRANGER_AGE_MAX: Duration = Duration::from_secs(10);
/// Most nodes of other clusters that are remembered.
const STRANGERS_MAX: usize = 64;

/// The two ids of a cluster. They are equal unless it was restored or recovered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterIds {
    /// The id that clients and operators see.
    pub cluster_id: u64,
    /// The id that nodes compare in the handshake. No two foundings share it.
    pub founding_id: u64,
}

#[derive(Debug, Clone)]
enum Stage {
    /// The cluster is not founded yet, for this reason.
    Waiting(String),
    Founded(ClusterIds),
}

/// The cluster of this node. A node starts before its cluster is founded, and accepts no peers until then. Clones share the value.
#[derive(Debug, Clone)]
pub struct ClusterIdentity(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    stage: watch::Sender<Stage>,
    cluster_id: AtomicU64,
    /// The last contact with each node of another cluster.
    strangers: Mutex<BTreeMap<u64, Instant>>,
}

impl Default for ClusterIdentity {
    fn default() -> Self {
        Self(Arc::new(Inner {
            stage: watch::Sender::new(Stage::Waiting("this node is looking for other members".to_owned())),
            cluster_id: AtomicU64::new(0),
            strangers: Mutex::default(),
        }))
    }
}

impl From<u64> for ClusterIdentity {
    fn from(id: u64) -> Self {
        let identity = Self::default();
        identity.set_founded(ClusterIds {
            cluster_id: id,
            founding_id: id,
        });
        identity
    }
}

impl ClusterIdentity {
    /// The ids, once the cluster is founded. They never change afterwards.
    #[must_use]
    pub fn ids(&self) -> Option<ClusterIds> {
        match *self.0.stage.borrow() {
            Stage::Founded(ids) => Some(ids),
            Stage::Waiting(_) => None,
        }
    }

    /// The id that clients see; 0 until the cluster is founded, unless it was restored.
    #[must_use]
    pub fn cluster_id(&self) -> u64 {
        self.0.cluster_id.load(Ordering::Relaxed)
    }

    /// Sets the id that clients see before the founding. A restored node has it already, and needs it for the indexes of its views.
    pub fn set_cluster_id(&self, cluster_id: u64) {
        self.0.cluster_id.store(cluster_id, Ordering::Relaxed);
    }

    /// Waits until the cluster is founded.
    pub async fn founded(&self) -> ClusterIds {
        let mut stage = self.0.stage.subscribe();
        loop {
            if let Some(ids) = self.ids() {
                return ids;
            }
            // `self` holds the sender.
            let _ = stage.changed().await;
        }
    }

    /// The reason why the cluster is not founded yet; `None` once it is.
    #[must_use]
    pub fn wait_reason(&self) -> Option<String> {
        match &*self.0.stage.borrow() {
            Stage::Waiting(reason) => Some(reason.clone()),
            Stage::Founded(_) => None,
        }
    }

    /// Sets the [reason](Self::wait_reason). Must not be called after [`set_founded`](Self::set_founded).
    pub fn set_waiting(&self, reason: String) {
        self.0.stage.send_replace(Stage::Waiting(reason));
    }

    /// Opens the node to the peers of this cluster.
    pub fn set_founded(&self, ids: ClusterIds) {
        self.set_cluster_id(ids.cluster_id);
        self.0.stage.send_replace(Stage::Founded(ids));
        // Members of the same founding may have connected a moment too early.
        self.0.strangers.lock().clear();
    }

    /// Nodes of another cluster that have recently refused this node, or have taken it for one of their members.
    #[must_use]
    pub fn strangers(&self) -> Vec<u64> {
        let mut strangers = self.0.strangers.lock();
        strangers.retain(|_, at| at.elapsed() < STRANGER_AGE_MAX);
        strangers.keys().copied().collect()
    }

    /// Adds one of the [`strangers`](Self::strangers).
    pub fn note_stranger(&self, node_id: u64) {
        let mut strangers = self.0.strangers.lock();
        if strangers.len() < STRANGERS_MAX || strangers.contains_key(&node_id) {
            strangers.insert(node_id, Instant::now());
        }
    }
}
