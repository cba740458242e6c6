//! The recent load of the members.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Answer to `GET /v1/cluster/history`: the last 15 minutes, or the time since the answering node has started.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ClusterHistory {
    /// The node that has recorded the samples and answers.
    pub node_id: u64,
    /// Interval between samples, seconds.
    pub step_s: u64,
    /// The current members, by id.
    pub members: Vec<MemberHistory>,
}

/// The samples of one member.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct MemberHistory {
    /// Its node id.
    pub id: u64,
    /// Oldest first. Steps at which the member did not answer are missing.
    pub samples: Vec<HistorySample>,
}

/// The load of one member at one time.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HistorySample {
    /// The time on the answering node, microseconds since the Unix epoch; the same for all members.
    pub at: u64,
    /// Answered commands of its clients per second since the previous step; `null` without one, and after a restart.
    pub writes_per_s: Option<f64>,
    /// Messages passed to its MQTT clients per second; `null` in the same cases.
    pub deliveries_per_s: Option<f64>,
    /// 99th percentile of the latency of recent writes, microseconds; `null` if there were none.
    pub write_p99_us: Option<u64>,
    /// 99th percentile of recent syncs of its log, microseconds; `null` if there were none.
    pub log_fsync_p99_us: Option<u64>,
    /// Connected MQTT clients.
    pub client_count: u64,
    /// Memory of its process, bytes.
    pub memory_bytes: Option<u64>,
}
