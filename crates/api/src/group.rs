//! Groups of shared subscriptions.

use std::collections::BTreeMap;
use std::num::{NonZeroU8, NonZeroU32};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::counts::Counts;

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
    /// On the first page: the policies by the names of their groups, also of those without members.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub policies: BTreeMap<String, GroupPolicy>,
    /// On the first page: the policies that have a tenant or a filter. They are not in `policies`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scoped_policies: Vec<ScopedPolicy>,
}

/// A policy for some of the groups that have one name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ScopedPolicy {
    /// The name of the groups.
    pub group: String,
    /// Their tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The policy is for the groups whose filter this one covers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// Its settings.
    pub policy: GroupPolicy,
}

/// Answer to a change of a policy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PolicyChanged {
    /// The revision from which it applies.
    pub revision: u64,
    /// Other users whom the policy concerns, unless it is `shared`. Without `dry_run`, also settings that are misspelled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// Answer to `GET /v1/groups/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct NamedGroups {
    /// The revision of the state that was read.
    pub revision: u64,
    /// The policy of this name without a filter, if one is set.
    pub policy: Option<GroupPolicy>,
    /// Settings of these policies that are valid but probably do not do what is intended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The policies of this name that have a filter.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub scoped_policies: Vec<ScopedPolicy>,
    /// The dead letters are the topics beneath this one.
    pub dead_letters: String,
    /// Their number, up to 10,000.
    #[serde(default)]
    pub stored_letters: u64,
    /// The first 200 groups of this name: one for each filter.
    pub items: Vec<Group>,
}

/// The settings of the groups that have one name. Each works without the others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct GroupPolicy {
    /// The number of topic levels that form a message's ordering key; 32 means the whole topic. Messages with the same key go to
    /// one worker at a time, in order.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_levels: Option<NonZeroU8>,
    /// A worker is disconnected if it has messages and acknowledges none for this long. With `key_levels`, the default is 60 s.
    ///
    /// In seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::duration::seconds")]
    pub ack_timeout_s: Option<NonZeroU32>,
    /// A message becomes a dead letter after this many failed deliveries. A message that crashes its workers is delivered at least
    /// three times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_deliveries: Option<NonZeroU32>,
    /// The topic beneath which dead letters are written, as `TOPIC/GROUP/CURSOR`. The default is `dead-letters`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dead_letters: Option<String>,
    /// Messages wait for this long after the last worker has left; 0 ends the group at once. The default is a day.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::duration::seconds")]
    pub idle_timeout_s: Option<u32>,
    /// Confirms that the policy is meant for the groups of several users. A reader of the dead letters then sees the messages of
    /// all these users.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shared: bool,
}

/// Answer to `POST /v1/groups/{name}/skip`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Skipped {
    /// The topic of the dead letter; `null` for a message of a removed tenant, which is dropped.
    pub dead_letter: Option<String>,
    /// Its revision.
    pub revision: u64,
}

/// The oldest message of a group that is not acknowledged.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OldestMessage {
    /// Its position, as in the property `banyan-cursor`.
    pub cursor: String,
    /// Its topic; `null` if the caller may not read it.
    pub topic: Option<String>,
    /// Seconds since it was published.
    pub age_s: u64,
    /// The client that has it; `null` if it waits.
    pub holder: Option<String>,
    /// The number of its deliveries, including one in progress.
    pub deliveries: u32,
    /// If it pauses after a failure: seconds until its next delivery.
    pub retry_in_s: Option<u64>,
}

/// The subscribers of `$share/GROUP/FILTER`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Group {
    /// The name of the group.
    pub group: String,
    /// The tenant of its members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The topic filter.
    pub filter: String,
    /// The filter of the policy that applies, if that policy has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub policy_filter: Option<String>,
    /// Number of members, connected or not.
    pub member_count: usize,
    /// The first 100 members, by client identifier.
    pub members: Vec<GroupMember>,
    /// Number of messages that are not assigned to a member yet.
    pub waiting_messages: u64,
    /// Whether more messages may be waiting than `waiting_messages` counts.
    pub waiting_is_partial: bool,
    /// Number of those that pause after a failure.
    #[serde(default)]
    pub paused_messages: u64,
    /// The messages that neither wait nor are with a member.
    #[serde(default)]
    pub counts: Counts,
    /// Without members: seconds until the group ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_in_s: Option<u64>,
    /// `null` if all messages are acknowledged.
    #[serde(default)]
    pub oldest: Option<OldestMessage>,
    /// With a key: the member for which the whole group waits, because it has no room for the next message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits_for: Option<String>,
    /// With a key: whether the group waits for all acknowledgements, because keys move to another member.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub handing_over: bool,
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
