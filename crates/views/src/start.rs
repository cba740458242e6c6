//! The indexes that a node must build after its start before it reports that it is ready.
//!
//! Operators restart the next node once this one is ready. If each restart loses an index, as an upgrade to another format does, they would
//! soon stop the last node that has it. A node waits only while another member answers for the view, so all nodes never wait at once.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_api::view::{NodeIndex, ViewState};

use crate::Views;
use crate::handle::IndexHandle;

/// Interval at which a waiting node polls the indexes of the members.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A node that has not been ready since its start.
pub(crate) struct Start {
    /// The directories of the indexes at the start.
    found: Vec<PathBuf>,
    /// The definitions for which the node does not wait, according to the last poll.
    exempt: BTreeSet<u64>,
}

impl Start {
    pub(crate) const fn new(found: Vec<PathBuf>) -> Self {
        Self {
            found,
            exempt: BTreeSet::new(),
        }
    }
}

impl Views {
    /// The name of a view whose index this node waits for. Once there is none, there is none for good, so call this only while the state
    /// is current.
    pub fn awaited_index(self: &Arc<Self>) -> Option<String> {
        let mut start = self.start.lock();
        let exempt = &start.as_ref()?.exempt;
        let awaited = self.unbuilt().into_iter().find(|handle| !exempt.contains(&handle.id));
        if awaited.is_none() {
            *start = None;
        }
        awaited.map(|handle| handle.name.clone())
    }

    /// Completes once there is no [awaited index](Self::awaited_index). Until then it polls the members for their indexes.
    pub async fn await_indexes(self: &Arc<Self>) {
        while self.awaited_index().is_some() {
            let views = self.describe(&self.parts.replica.catalog()).await;
            if let Some(start) = &mut *self.start.lock() {
                let active = views.iter().map(|view| &view.active);
                let exempt = active.filter(|active| !self.must_wait(&start.found, active.revision, &active.nodes));
                start.exempt = exempt.map(|active| active.revision).collect();
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// The indexes of active definitions that are being built, or have not been opened yet.
    fn unbuilt(self: &Arc<Self>) -> Vec<Arc<IndexHandle>> {
        let catalog = self.parts.replica.catalog();
        let handles = catalog.keys().filter_map(|name| Some(self.active(name).ok()?.handle));
        handles
            .filter(|handle| !handle.was_built.load(Ordering::Relaxed) && handle.status().state == ViewState::Building)
            .collect()
    }

    /// A node that had the index has followers of the view, and these need its own index. Any other node forwards queries, as it may while
    /// a member can fail.
    fn must_wait(&self, found: &[PathBuf], definition: u64, nodes: &[NodeIndex]) -> bool {
        let others = || nodes.iter().filter(|node| node.node_id != self.parts.replica.node_id());
        let is_built = |node: &&NodeIndex| node.index.state == ViewState::Active;
        let is_late = |node: &NodeIndex| {
            node.index.state == ViewState::Unknown && self.parts.alarms.vitals_of(node.node_id).is_some()
        };
        let had_index = found.iter().any(|found| self.definition_in(found) == Some(definition));
        match others().filter(is_built).count() {
            0 => others().any(is_late),
            1 => true,
            _ => had_index,
        }
    }
}
