//! The drain of a node before it stops.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Answer to `GET`, `POST` and `DELETE /v1/cluster/members/{id}/drain`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Drain {
    /// The node.
    pub node_id: u64,
    /// `serving`, `draining` or `ready-to-stop`.
    pub state: String,
    /// MQTT clients connected to it.
    pub clients: u64,
    /// Change feeds and lists that it streams.
    pub streams: u64,
    /// Whether it is the leader.
    pub leader: bool,
    /// Clients disconnected per second; 0: all at once.
    pub rate: u32,
    /// Addresses offered to clients: the ready members.
    pub sends_to: Vec<String>,
    /// Number of voters that must agree on a write.
    pub quorum: u64,
    /// Number of voters that are ready after this node has stopped.
    pub voters_left: u64,
    /// Reasons against stopping it.
    pub objections: Vec<String>,
}
