//! Excludes nodes that have lost their data.
//!
//! A node that has lost its data no longer has its votes and the entries it acknowledged. Under its old id it would
//! still be counted as having them: two of three nodes could then commit something that contradicts an earlier decision
//! of the three. So each node reports in the handshake whether it has no data yet, and a node that finds the id of such
//! a peer in the replicated state refuses the connection.

/// The replica's answers for the handshake.
pub trait DataLossCheck: Send + Sync {
    /// Whether this node has no data except the initial members.
    fn is_blank(&self) -> bool;

    /// Whether node `node_id` has taken part in this cluster, according to this node's state.
    fn has_taken_part(&self, node_id: u64) -> bool;

    /// Called when another node reports that this one has taken part, although it has no data.
    fn on_data_gone(&self);

    /// Whether all members run version 0.3 or later. A node of an earlier version then has lost its data, and may have founded
    /// another cluster of the same id.
    fn refuses_earlier_versions(&self) -> bool {
        false
    }
}

/// For a new node, which is unknown to others and has no state to check them against.
pub(crate) struct NoDataLossCheck;

impl DataLossCheck for NoDataLossCheck {
    fn is_blank(&self) -> bool {
        false
    }

    fn has_taken_part(&self, _node_id: u64) -> bool {
        false
    }

    fn on_data_gone(&self) {}
}
