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
    /// Selects the root topic of each device, such as `cold/+/+`. It must not contain `#`.
    pub filter: String,
    /// The condition that raises the alert, written as in a query.
    #[serde(rename = "where")]
    pub condition: String,
    /// The time for which `where` must hold before the alert is raised.
    ///
    /// In seconds.
    #[serde(default)]
    #[serde(deserialize_with = "crate::duration::seconds")]
    pub for_s: u32,
    /// A further condition for clearing: the alert is cleared when `until` is true and `where` is false.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// Up to 32 paths or functions. When the alert is raised, their values are copied into the alert topic.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub select: Vec<String>,
    /// The name of the alert topic, relative to the device's root topic. The default is `alerts/NAME`.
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
    /// The number of objects with a value of another type or size than its conditions expect.
    pub mismatched: u64,
    /// The number of objects for which it stays raised only because a value that has raised it is missing or unreadable.
    #[serde(default)]
    pub unknown: u64,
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
    /// Whether it stays raised only because a value that has raised it is missing or unreadable. Deleting the alert topic clears it.
    #[serde(default)]
    pub unknown: bool,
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
