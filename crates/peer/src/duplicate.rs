//! Detects two processes under one node id, as after a machine was cloned. The one at the node's known address is the original.

use std::time::Duration;

use banyan_core::planted::{Bug, planted};

use crate::{Peers, outgoing};

/// A process that does not answer in this time counts as ended. The opener that waits for the result has twice as long.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

impl Peers {
    pub(crate) fn process_id(&self) -> u64 {
        self.0.context.process_id
    }

    /// Whether another process runs as this node at `address`.
    pub async fn has_original_at(&self, address: &str) -> bool {
        self.has_other_process(address, self.local(), self.process_id()).await
    }

    /// Whether `node` runs at its address as another process than `process_id`. Connects only if that process is new.
    pub(crate) async fn is_duplicate(&self, node: u64, process_id: u64) -> bool {
        let processes = &self.0.context.processes;
        let is_new = process_id != 0 && processes.lock().get(&node) != Some(&process_id);
        let Some(address) = self.address(node).filter(|_| is_new) else {
            return false;
        };
        let is_duplicate = self.has_other_process(&address, node, process_id).await;
        if !is_duplicate {
            processes.lock().insert(node, process_id);
        }
        is_duplicate
    }

    async fn has_other_process(&self, address: &str, node: u64, process_id: u64) -> bool {
        let found = tokio::time::timeout(PROBE_TIMEOUT, outgoing::identify(&self.0.context, address)).await;
        matches!(found, Ok(Ok(found)) if found.node_id == node && found.process_id != process_id && !found.is_blank)
            && !planted(Bug::Duplicate)
    }
}
