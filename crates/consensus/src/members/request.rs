//! Requests to the leader about the membership, and its refusals.

use banyan_core::command::TokenHash;
use serde::{Deserialize, Serialize};

use crate::types::NodeId;

/// A request. Repeating it has no further effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberRequest {
    /// Create a token that admits one node.
    IssueToken {
        /// SHA-256 of its secret.
        token: TokenHash,
        /// Its validity, microseconds.
        lifetime_us: u64,
        /// Whether the node becomes a voter once it has caught up.
        voter: bool,
        /// The node to remove once the new one is a voter.
        replaces: Option<NodeId>,
    },
    /// Admit a node.
    Enter {
        /// SHA-256 of the presented secret.
        token: TokenHash,
        /// Its id.
        node_id: NodeId,
        /// The nonce of its data directory.
        nonce: u64,
        /// Its peer address.
        address: String,
    },
    /// Give a learner a vote.
    Promote(NodeId),
    /// Remove the vote of a member, which stays as a learner.
    Demote(NodeId),
    /// Remove a member.
    Remove(NodeId),
    /// Replace a member by a learner.
    Replace {
        /// The leaving member.
        old: NodeId,
        /// The replacement.
        new: NodeId,
    },
    /// Transfer leadership to another voter; without an id to the best suited one.
    Lead(Option<NodeId>),
}

/// The reason why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum MemberRequestError {
    /// The contacted node is not the leader. Nothing happened.
    #[error("the node is not the leader")]
    NotLeader,
    /// The leader could not be reached, or has no quorum. Nothing happened.
    #[error("{0}")]
    Unavailable(String),
    /// The outcome is unknown. Repeating the request is safe.
    #[error("{0}")]
    Unknown(String),
    /// The member does not exist.
    #[error("node {0} is not a member")]
    NoSuchMember(NodeId),
    /// The request would do harm; the text contains the reason and a safe alternative.
    #[error("{0}")]
    Unsafe(String),
    /// The node may not join.
    #[error("{0}")]
    Entry(String),
}
