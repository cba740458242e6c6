//! Groups of shared subscriptions.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Largest number of members that are listed for one group.
pub const MEMBERS_LISTED_MAX: usize = 100;

/// Answer to `GET /v1/groups`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Groups {
    /// The revision of the state that was read.
    pub revision: u64,
    /// Groups, in the order of `$share/GROUP/FILTER`.
    pub items: Vec<Group>,
    /// The cursor of the next page; `null` on the last.
    pub next: Option<String>,
}

/// The subscribers of `$share/GROUP/FILTER`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Group {
    /// The name of the group.
    pub group: String,
    /// The topic filter.
    pub filter: String,
    /// Number of members, connected or not.
    pub member_count: usize,
    /// The first 100 members, by client identifier.
    pub members: Vec<GroupMember>,
    /// Number of messages that are not assigned to a member yet.
    pub waiting_messages: u64,
    /// Whether more messages may be waiting than `waiting_messages` counts.
    pub waiting_is_partial: bool,
}

/// A session as a member of a group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupMember {
    /// The client identifier.
    pub client_id: String,
    /// The node that the client is connected to; `null` while it is disconnected.
    pub node: Option<u64>,
    /// Maximum QoS of its subscription.
    pub qos: u8,
    /// Number of the group's messages that are assigned to it and not acknowledged.
    pub unacknowledged: u32,
}
