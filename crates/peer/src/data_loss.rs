//! Excludes nodes that have lost their data, or a part of it.
//!
//! A node that has lost its data no longer has its votes and the entries it acknowledged. Under its old id it would
//! still be counted as having them: two of three nodes could then commit something that contradicts an earlier decision
//! of the three. So each node reports in the handshake whether it has no data yet, and a node that finds the id of such
//! a peer in the replicated state refuses the connection.
//!
//! The same holds for a node on an earlier copy of its disk, and for a clone of a running node. The handshake compares the [`Progress`]
//! of each side with what the other has witnessed, and carries a random id of each process.

use bytes::{Buf, BufMut};

/// The votes and entries on a node's disk. Neither number falls below one that another node has witnessed, unless the disk is rolled back.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    /// The term of its vote.
    pub term: u64,
    /// A log index up to which it has all entries.
    pub index: u64,
}

impl Progress {
    /// Passes every check.
    pub const MAX: Self = Self {
        term: u64::MAX,
        index: u64::MAX,
    };

    /// Whether nothing of `other` is missing.
    #[must_use]
    pub const fn covers(self, other: Self) -> bool {
        self.term >= other.term && self.index >= other.index
    }

    /// Raises each number to that of `other`.
    pub fn merge(&mut self, other: Self) {
        self.term = self.term.max(other.term);
        self.index = self.index.max(other.index);
    }

    /// Appends term and index, each as a big-endian u64.
    pub fn put(self, out: &mut impl BufMut) {
        out.put_u64(self.term);
        out.put_u64(self.index);
    }

    /// Reads the output of [`put`](Self::put).
    pub fn take(bytes: &mut impl Buf) -> Option<Self> {
        Some(Self {
            term: bytes.try_get_u64().ok()?,
            index: bytes.try_get_u64().ok()?,
        })
    }
}

/// The replica's answers for the handshake.
pub trait DataLossCheck: Send + Sync {
    /// Whether this node has no data except the initial members.
    fn is_blank(&self) -> bool;

    /// Whether node `node_id` has taken part in this cluster, according to this node's state.
    fn has_taken_part(&self, node_id: u64) -> bool;

    /// Called when another node reports that this one has taken part, although it has no data.
    fn on_data_gone(&self);

    /// The progress of this node.
    fn progress(&self) -> Progress {
        Progress::MAX
    }

    /// The progress that another node is known to have had.
    fn witnessed(&self, _node_id: u64) -> Progress {
        Progress::default()
    }

    /// Stops this node if it lacks the progress that another one has witnessed. Returns whether it may continue.
    fn verify(&self, _witnessed: Progress) -> bool {
        true
    }

    /// Called when another process runs under the id of this node.
    fn on_duplicate(&self) {}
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
