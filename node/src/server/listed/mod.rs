//! A cluster that follows a list of nodes (`nodes`, `nodes_file`). ADR 22 gives the reasons.
//!
//! Nodes poll the listed addresses for reports. A node without a cluster decides from them whether to found one or to apply to one.
//! The leader decides from them which node to admit or to remove. No node acts on a request of another.
//!
//! | module | responsibility |
//! |---|---|
//! | `report` | the poll and its answer |
//! | `entry_rules`, `entry` | the next step of a node without a cluster, and its execution |
//! | `member_rules`, `members` | the next change of the members, and its execution |
//! | `difference` | the alarm about members that differ from the list |
//! | `aside` | moves the data of a removed node aside |
//! | `repair` | replaces a node whose data is damaged |

mod aside;
mod difference;
mod entry;
mod entry_rules;
mod member_rules;
mod members;
mod repair;
mod report;
#[cfg(test)]
mod rules_test;

use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use banyan_peer::{PeerNet, wire};
use banyan_runtime::blocking;
use banyan_runtime::files::text;
use banyan_service::Layers;
use banyan_service::cluster::drain::Drain;
use banyan_service::cluster::members::{JoinAnswer, JoinQuestion};
use banyan_settings::node_list::{ListSettings, NodeList};
use banyan_settings::{Entry, Settings};
use banyan_storage::disk::Disk;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub(super) use self::aside::set_aside;
pub use self::repair::repair;
pub(super) use self::report::Poll;
use super::founding::Founder;

/// A problem is logged once it has lasted this long.
const LOG_AFTER: Duration = Duration::from_secs(2);

/// This node, if it has a list.
pub(super) struct ListedNode {
    /// Cancelled once the data directory contains an id that the running node does not have.
    pub(super) restart: CancellationToken,
    settings: Settings,
    list: ListSettings,
    layers: Layers,
    founder: Arc<Founder>,
    net: PeerNet,
    /// Changes only between two rounds of polls, so this node never reports another list than it acts on.
    nodes: Mutex<NodeList>,
    file_problem: Mutex<Lasting>,
    /// The id of the founding that this node wants to join.
    applies_to: Mutex<Option<u64>>,
    drain: OnceLock<Arc<Drain>>,
}

impl ListedNode {
    pub(super) fn new(
        settings: &Settings,
        layers: &Layers,
        founder: &Arc<Founder>,
        net: &PeerNet,
    ) -> Option<Arc<Self>> {
        let Entry::Listed(list) = &settings.entry else {
            return None;
        };
        Some(Arc::new(Self {
            restart: CancellationToken::new(),
            settings: settings.clone(),
            list: list.clone(),
            layers: layers.clone(),
            founder: Arc::clone(founder),
            net: net.clone(),
            nodes: Mutex::new(list.nodes.clone()),
            file_problem: Mutex::default(),
            applies_to: Mutex::default(),
            drain: OnceLock::new(),
        }))
    }

    /// Refuses the join `request` of a node that has a token, but is not listed: the leader would remove it at once.
    pub(super) fn refuse_unlisted(&self, request: &Bytes) -> Option<Bytes> {
        let Ok(JoinQuestion::Enter { address, .. }) = wire::decode(request) else {
            return None;
        };
        let reason = "the cluster follows a list of nodes that lacks this address; add it to `nodes` on all of them, and give this \
                      node the same list instead of `join` and `join_token`";
        (!self.nodes.lock().contains(&address)).then(|| wire::encode(&JoinAnswer::Refused(reason.to_owned())))
    }

    /// Whether the other listed nodes have a quorum in the cluster of `founding_id`.
    pub(super) async fn others_have_quorum(&self, founding_id: u64) -> bool {
        let nodes = self.nodes.lock().clone();
        let reports = self.poll_all(nodes.addresses().collect(), None).await;
        entry_rules::quorum_without(self.address(), None, founding_id, &reports).is_ok()
    }

    fn address(&self) -> &str {
        self.settings.peer_advertise.as_str()
    }

    /// Reads `nodes_file` again, and returns the list. While the file is invalid, the last valid list stays.
    async fn reload(&self) -> NodeList {
        let Some(path) = &self.list.file else {
            return self.list.nodes.clone();
        };
        let read = read_list(&self.layers.components.disk, path).await;
        if let Some(error) = self.file_problem.lock().update(read.clone().err()) {
            tracing::warn!(file = %path.display(), error, "cannot reload `nodes_file`; keeping the previous list");
        }
        let mut nodes = self.nodes.lock();
        if let Some(new) = read.ok().filter(|new| *new != *nodes) {
            tracing::info!(nodes = %new, "list of nodes changed");
            *nodes = new;
        }
        nodes.clone()
    }
}

/// Reads the `nodes_file` at `path`.
async fn read_list(disk: &Arc<dyn Disk>, path: &Path) -> Result<NodeList, String> {
    let (disk, path) = (Arc::clone(disk), path.to_owned());
    let read = blocking::run(move || {
        let bytes = disk.read(&path).map_err(|error| error.to_string())?;
        let text = text::read_from(&bytes[..], text::SMALL_BYTES_MAX).map_err(|error| error.to_string())?;
        NodeList::from_lines(&text).map_err(|error| error.to_string())
    });
    read.await
}

/// Selects the problems that last, for the log.
#[derive(Default)]
struct Lasting {
    problem: Option<String>,
    /// Since when there is any problem.
    since: Option<Instant>,
}

impl Lasting {
    /// Records the current problem. Returns it if it is to be logged now.
    fn update(&mut self, problem: Option<String>) -> Option<&str> {
        if problem.is_none() {
            *self = Self::default();
            return None;
        }
        if self.since.get_or_insert_with(Instant::now).elapsed() < LOG_AFTER || problem == self.problem {
            return None;
        }
        self.problem = problem;
        self.problem.as_deref()
    }
}
