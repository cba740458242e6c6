//! Detects nodes, this one and others, that have lost their data.

use std::sync::Arc;

use banyan_core::feature::HAS_FOUNDING_IDS;
use banyan_core::planted::{Bug, planted};
use banyan_peer::DataLossCheck;
use banyan_storage::fatal::{Fatal, FatalError};

use crate::apply::state_machine::SharedState;
use crate::log_store::LogHandle;
use crate::types::NodeId;

/// The replica's part of the check for lost data.
pub(crate) struct ReplicaDataLossCheck {
    pub(crate) node_id: NodeId,
    pub(crate) shared: Arc<SharedState>,
    pub(crate) log: LogHandle,
    pub(crate) fatal: Fatal,
}

impl ReplicaDataLossCheck {
    /// Whether this node's disk contains more than the initial members. A node opens its origin only then, so a node
    /// with a known origin has had data to lose.
    pub(crate) fn has_data(&self) -> bool {
        self.log.flushed_index() > 0 || self.shared.snapshot.lock().is_some()
    }
}

impl DataLossCheck for ReplicaDataLossCheck {
    fn is_blank(&self) -> bool {
        let (_, last) = self.log.ends();
        last.is_none_or(|last| last.index == 0) && self.shared.applied.borrow().index == 0
    }

    fn has_taken_part(&self, node_id: NodeId) -> bool {
        let origin = self.shared.state.origin(node_id);
        node_id != self.node_id && !matches!(origin, Ok(None)) && !planted(Bug::P20)
    }

    fn on_data_gone(&self) {
        // Entries that were missing at the time of the request may have arrived since.
        if self.is_blank() {
            self.fatal.stop(FatalError::DataGone(self.node_id));
        }
    }

    fn refuses_earlier_versions(&self) -> bool {
        *self.shared.feature_level.borrow() >= HAS_FOUNDING_IDS
    }
}
