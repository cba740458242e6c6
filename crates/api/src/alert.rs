//! `/v1/alerts`: conditions on objects, whose results the cluster keeps as topics.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::job::JobState;

/// Largest size of the values in an alert topic, bytes.
pub const VALUES_BYTES_MAX: usize = 16 * 1024;

/// Body of `PUT /v1/alerts/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AlertSettings {
    /// The roots of the objects: a topic filter without `#`.
    pub filter: String,
    /// The condition that raises the alert, as in a query of objects.
    #[serde(rename = "where")]
    pub condition: String,
    /// Seconds for which the condition must hold before the alert is raised.
    #[serde(default)]
    pub for_s: u32,
    /// A condition that must hold as well before a raised alert is cleared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// Up to 32 paths or functions, whose values are copied into the alert topic when it is written.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub select: Vec<String>,
    /// The alert topic below the root of each object; `alerts/NAME` by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
}

/// The definition of an alert, with its counts.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Alert {
    /// Its name. Its topics have the publisher `$alert/NAME`.
    pub name: String,
    /// Its settings.
    #[serde(flatten)]
    pub settings: AlertSettings,
    /// The filter of all its alert topics.
    pub topics: String,
    /// The node that runs it.
    pub node: Option<u64>,
    /// The number of objects whose condition holds, but not yet for `for_s`.
    pub pending: u64,
    /// The number of objects for which it is raised.
    pub raised: u64,
    /// Its progress, at most five seconds old while that node runs.
    #[serde(flatten)]
    pub progress: AlertProgress,
    /// Settings that are valid but probably do not do what is intended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The progress of an alert.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AlertProgress {
    /// `running`, or `waiting` after an error.
    pub state: JobState,
    /// Why it is waiting.
    pub error: Option<String>,
    /// Whether it has not yet judged all objects since it was set.
    pub starting: bool,
    /// The number of objects that cannot be judged. They keep their state.
    pub mismatched: u64,
    /// Seconds by which it is behind; 0 if they are fewer than 2.
    pub lag_s: u64,
}

/// Answer to `GET /v1/alerts`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AlertList {
    /// The time of the cluster, microseconds since the Unix epoch.
    pub now: u64,
    /// The alerts, by name.
    pub items: Vec<Alert>,
}

/// An alert that is raised for one object.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct RaisedAlert {
    /// The name of the alert.
    pub alert: String,
    /// The root of the object.
    pub object: String,
    /// The alert topic.
    pub topic: String,
    /// When the condition began to hold, such as `2027-01-04T08:12:00Z`.
    pub since: String,
    /// The selected paths when the topic was written, in the shape of the object; `null` if they exceeded 16 KiB.
    pub values: Box<RawValue>,
    /// The selected functions, each under its own text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub computed: Option<Box<RawValue>>,
}

/// Answer to `GET /v1/raised-alerts`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct RaisedAlerts {
    /// The revision of the answer.
    pub revision: u64,
    /// The time of the cluster, microseconds since the Unix epoch.
    pub now: u64,
    /// The number of raised alerts that the caller may read, also beyond the limit.
    pub count: u64,
    /// The oldest of them, the oldest first.
    pub items: Vec<RaisedAlert>,
    /// The filters of the alert topics that the caller may read. A client subscribes to them to follow the list.
    pub filters: Vec<String>,
}
