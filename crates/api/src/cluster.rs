//! Members of the cluster and their progress.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Answer to `GET /v1/cluster`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterStatus {
    /// The identity of the cluster, hexadecimal; zero until the cluster is founded.
    pub cluster_id: String,
    /// The node that answered.
    pub node_id: u64,
    /// The term the answering node is in.
    pub term: u64,
    /// The leader, if the answering node is in contact with one.
    pub leader: Option<u64>,
    /// Voters that must agree on a write.
    pub quorum: usize,
    /// Every member.
    pub members: Vec<Member>,
    /// All active alarms that the answering node has received, the most severe first. Also the notices `dead-letters`,
    /// `messages-dropped` and `settings-differ`.
    #[serde(default)]
    pub alarms: Vec<Alarm>,
    /// Problems that leave the cluster healthy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notices: Vec<Alarm>,
    /// When one of the answering members last sent a complete backup, microseconds since the Unix epoch.
    #[serde(default)]
    pub last_backup_at: Option<u64>,
}

impl ClusterStatus {
    /// The alarms that make the cluster unhealthy.
    pub fn faults(&self) -> impl Iterator<Item = &Alarm> {
        self.alarms.iter().filter(|alarm| !alarm.is_also_notice())
    }
}

/// An active alarm.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Alarm {
    /// `no-quorum`, `writes-refused`, `divergence`, `disk-space`, `disk-slow`, `network-slow`, `clock-skew`, `lagging`,
    /// `unreachable`, `insecure-peers`, `view-behind`, `time-ahead`, `expiring`, `group-stuck`, `sink-behind`, `sink-gap`,
    /// `messages-dropped`, `dead-letters`, `damaged`, `running-out`, `settings-differ`, `login-service`, `takeovers`,
    /// `not-kept`, `link-displaced`, `link-loop`, `source-gap`, `source-failing`, `alert-behind` or `other-cluster`; later versions may have more.
    pub kind: String,
    /// The node that the alarm concerns.
    pub node_id: u64,
    /// Time at which the alarm was raised, microseconds since the Unix epoch.
    pub since: u64,
    /// Measured values and bounds.
    pub detail: String,
    /// Meaning of this kind of alarm.
    pub meaning: String,
    /// Remedy.
    pub action: String,
    /// The nodes that have raised it.
    pub raised_by: Vec<u64>,
}

impl Alarm {
    /// Whether this alarm is also a notice. It leaves the cluster healthy, but is in
    /// the list, the metric and the topics of alarms, where programs read it.
    #[must_use]
    pub fn is_also_notice(&self) -> bool {
        matches!(
            self.kind.as_str(),
            "dead-letters" | "messages-dropped" | "settings-differ"
        )
    }
}

/// Answer to `GET /v1/cluster/members`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Members {
    /// Every member.
    pub items: Vec<Member>,
    /// Voters that must agree on a write.
    #[serde(default)]
    pub quorum: usize,
    /// Members that have a vote.
    #[serde(default)]
    pub voters: usize,
    /// Join tokens that can still be used.
    #[serde(default)]
    pub tokens: Vec<OpenToken>,
}

/// A join token that can still be used. The token itself is shown only once, when it is created.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct OpenToken {
    /// When it expires, microseconds since the epoch.
    pub expires_at: u64,
    /// Whether the node that joins with it becomes a voter.
    pub voter: bool,
}

/// Answer to a request that changes the members or the leader. Longer steps continue after the answer; `GET
/// /v1/cluster/members` shows their progress.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MembershipChange {
    /// Whether this was a dry run, which changes nothing.
    pub dry_run: bool,
    /// Whether the cluster was already in the requested state.
    pub unchanged: bool,
    /// Voters and quorum before.
    pub before: Quorum,
    /// Voters and quorum after the change. Id 0 stands for a node that has not joined yet.
    pub after: Quorum,
    /// Further notes and warnings.
    pub notes: Vec<String>,
    /// With `POST /v1/cluster/members`: the token, shown only here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<JoinToken>,
}

/// The voters and their quorum.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Quorum {
    /// Their ids.
    pub voters: Vec<u64>,
    /// How many of them must agree on a write.
    pub quorum: usize,
    /// How many of them can fail without stopping writes.
    pub spare: usize,
}

/// The settings with which a new node joins.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct JoinToken {
    /// The setting `join_token` of the new node.
    pub token: String,
    /// The setting `join` of the new node: peer addresses of the members.
    pub join: Vec<String>,
    /// When the token expires, microseconds since the epoch.
    pub expires_at: u64,
}

/// One member. Values that only the member itself can report are absent while it is unreachable.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Member {
    /// The node's id.
    pub id: u64,
    /// `leader`, `voter`, `learner`, or `entering` before it receives the log.
    pub role: String,
    /// The requested role: `voter`, `learner` or `leaves`; absent if none was ever requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub goal: Option<String>,
    /// The member that leaves once this one is a voter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaces: Option<u64>,
    /// Whether the answering node can reach it.
    pub reachable: bool,
    /// Its address for other nodes.
    pub peer_address: String,
    /// Its address for MQTT clients.
    pub mqtt_address: Option<String>,
    /// Its address for HTTP clients.
    pub http_address: Option<String>,
    /// The origin at which browsers reach it, `SCHEME://HOST[:PORT]`.
    pub http_origin: Option<String>,
    /// Version of its program.
    pub version: Option<String>,
    /// The feature level of the cluster, as far as this member has applied the log.
    pub feature_level: Option<u16>,
    /// The highest feature level that it supports.
    pub feature_level_max: Option<u16>,
    /// The term it is in.
    pub term: Option<u64>,
    /// Index of the last log entry in its log.
    pub last_log_index: Option<u64>,
    /// Index of the last log entry that it has recorded as committed.
    pub committed_index: Option<u64>,
    /// Index of the last log entry in its state.
    pub applied_index: Option<u64>,
    /// Index of the last log entry that is purged.
    pub purged_index: Option<u64>,
    /// Index of the last log entry that its checkpoint covers.
    pub snapshot_index: Option<u64>,
    /// The revision of its state.
    pub revision: Option<u64>,
    /// The digest of its state, hexadecimal: equal on all nodes at equal applied index.
    pub digest: Option<String>,
    /// The number of topics that hold a value.
    pub topic_count: Option<u64>,
    /// The number of MQTT clients connected to it.
    pub client_count: Option<u64>,
    /// The number of MQTT sessions in its state, connected or not.
    pub session_count: Option<u64>,
    /// The number of superseded messages that its state keeps for sessions that have not received them.
    pub message_count: Option<u64>,
    /// Total size of these messages, bytes.
    pub message_bytes: Option<u64>,
    /// Messages delivered to its clients since it started.
    pub delivered_count: Option<u64>,
    /// QoS 0 messages dropped since it started because a client reads too slowly.
    pub dropped_count: Option<u64>,
    /// How often a connected session read too slowly and was served from storage, since it started.
    pub fallen_behind_count: Option<u64>,
    /// How often a session was notified that undelivered messages were dropped, since it started.
    pub gap_count: Option<u64>,
    /// Appends to its log that were made durable, since it started.
    pub log_appends: Option<u64>,
    /// Syncs of log and vote, since it started.
    pub log_fsyncs: Option<u64>,
    /// Free space on the disk of its data directory, bytes.
    #[serde(default)]
    pub disk_free_bytes: Option<u64>,
    /// Free disk space below which it raises an alarm, bytes.
    #[serde(default)]
    pub disk_floor_bytes: Option<u64>,
    /// Median time of its log's syncs in the last seconds, microseconds; absent if there were none.
    #[serde(default)]
    pub log_sync_median_us: Option<u64>,
    /// Round trip of a small message between the answering node and this one, microseconds.
    #[serde(default)]
    pub round_trip_us: Option<u64>,
    /// Commands of its clients that it has answered, since it started.
    #[serde(default)]
    pub write_count: Option<u64>,
    /// 99th percentile of their latency in the last seconds, microseconds; absent if there were none.
    #[serde(default)]
    pub write_p99_us: Option<u64>,
    /// 99th percentile of its log's sync time in the last seconds, microseconds; absent if there were none.
    #[serde(default)]
    pub log_fsync_p99_us: Option<u64>,
    /// Memory that its process uses, bytes.
    #[serde(default)]
    pub memory_bytes: Option<u64>,
    /// Its limit of memory, and the parts; absent for a version before 0.6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<MemberMemory>,
    /// Time since it started, seconds.
    #[serde(default)]
    pub uptime_s: Option<u64>,
    /// The reason why it is not ready; absent if it is ready.
    pub not_ready: Option<String>,
}

/// The memory of a member.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct MemberMemory {
    /// Its setting `memory_bytes`.
    pub limit_bytes: u64,
    /// The resident memory of the node and of the processes that run its functions.
    pub used_bytes: u64,
    /// The bytes of each use, as in the metric `banyan_memory_bytes`.
    pub parts: std::collections::BTreeMap<String, u64>,
}

/// Answer to `/health/live` and `/health/ready`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Health {
    /// `ok`.
    pub status: String,
}

/// Answer to `POST /v1/cluster/time/reset`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TimeReset {
    /// Whether the request was only checked.
    pub dry_run: bool,
    /// The time of the cluster before the request, microseconds since the Unix epoch.
    pub before: u64,
    /// Its time afterwards: the same, unless it was ahead of the machines.
    pub after: u64,
}
