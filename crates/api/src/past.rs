//! Histories, the earlier values that they keep, and reverts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::changes::ChangeItem;
use crate::object::ObjectDoubt;

/// The header of a table that stands for [`PastPage::partial`].
pub const PARTIAL_HEADER: &str = "banyan-partial";
/// The header of a table that stands for [`PastPage::truncated`]. It has the time of the horizon.
pub const TRUNCATED_HEADER: &str = "banyan-truncated";

/// Default of `keep_s`: 7 days.
pub const KEEP_S_DEFAULT: u64 = 7 * 86_400;
/// Default of `keep_bytes`: 1 GiB.
pub const KEEP_BYTES_DEFAULT: u64 = 1 << 30;

/// Body of `PUT /v1/histories/{name}`. The first bound that is reached drops the oldest changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HistorySettings {
    /// The topic filter of the history. To change it, you must delete the history.
    pub filter: String,
    /// Up to 32 filters of topics to leave out. You can add filters later, but not remove them.
    #[serde(default)]
    pub skip: Vec<String>,
    /// The time for which a value is kept after it was replaced.
    ///
    /// In seconds; `null`: no limit.
    #[serde(default = "default_keep_s")]
    #[serde(deserialize_with = "crate::duration::seconds")]
    pub keep_s: Option<u64>,
    /// The largest number of changes that the history keeps.
    ///
    /// `null`: no limit.
    #[serde(default)]
    pub keep_changes: Option<u64>,
    /// The largest size of the history, before compression.
    ///
    /// In bytes.
    #[serde(default = "default_keep_bytes")]
    pub keep_bytes: u64,
}

const fn default_keep_s() -> Option<u64> {
    Some(KEEP_S_DEFAULT)
}

const fn default_keep_bytes() -> u64 {
    KEEP_BYTES_DEFAULT
}

/// A history.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryStatus {
    /// Its name.
    pub name: String,
    /// What was set.
    #[serde(flatten)]
    pub settings: HistorySettings,
    /// The revision of its definition.
    pub revision: u64,
    /// All changes after this moment are kept.
    pub horizon: Horizon,
    /// Number of changes.
    pub changes: u64,
    /// Their size.
    pub bytes: u64,
    /// `keep_s`, `keep_changes` or `keep_bytes`: the bound that has last dropped a change. `null` if none has.
    pub limited_by: Option<String>,
}

/// Answer to `GET /v1/histories`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct HistoryList {
    /// The revision of the state.
    pub revision: u64,
    /// The histories, by name.
    pub items: Vec<HistoryStatus>,
}

/// Answer to a change of a definition, such as a history.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct SettingChanged {
    /// The revision from which it applies.
    pub revision: u64,
    /// Settings that are valid but probably do not do what is intended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The moment after which all changes are kept.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Horizon {
    /// Its revision.
    pub revision: u64,
    /// Its time, microseconds since the Unix epoch.
    pub time: u64,
}

/// A page of `GET /v1/history`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct PastPage {
    /// No page of this list has a later write.
    pub revision: u64,
    /// All changes after this moment are kept.
    pub horizon: Horizon,
    /// Whether the filter also matches topics without a history, which are absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    /// Whether values of the selected range may be missing: it begins before `horizon`. A range without `from` and `since`
    /// begins at the `horizon` of its first page, so this is set on a later page if the history has dropped changes since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub truncated: bool,
    /// Values and deletions, by topic and then by timestamp. Empty with `step_s`.
    pub items: Vec<ChangeItem>,
    /// With `step_s`: the steps that have figures, by topic or group and then by time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub steps: Option<Vec<PastStep>>,
    /// The sum of `mismatched` in the `steps` of this page.
    #[serde(default, skip_serializing_if = "crate::object::is_zero")]
    pub mismatched: u64,
    /// Up to five of those readings, with their causes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<ObjectDoubt>,
    /// The cursor of the next page; `null` on the last. A page may be empty and still have one.
    pub next: Option<String>,
}

/// The figures of a topic, or of a group of topics, in one step of time. A value holds until it is replaced, deleted or expires.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PastStep {
    /// The topic; absent with `group_by`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// With `group_by`: the levels that its topics have in common, joined by `/`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// With `group_by`: the number of topics that have figures in this step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topics: Option<u64>,
    /// The beginning of the step, microseconds since the Unix epoch.
    pub at: u64,
    /// The beginning of the next step, in the same unit.
    pub ends_at: u64,
    /// The beginning as a local date and time, with its offset.
    pub from: String,
    /// The number of readings within the step.
    pub count: u64,
    /// The least value that has held; `null` if none has.
    pub min: Option<f64>,
    /// The greatest one.
    pub max: Option<f64>,
    /// The sum of the readings.
    pub sum: f64,
    /// The last value that has held.
    pub last: Option<f64>,
    /// The mean of the readings; `null` without any.
    pub mean: Option<f64>,
    /// The mean of the values that have held, weighted by time.
    pub average: Option<f64>,
    /// What a counter has gained. The rise between two readings is spread evenly over the time between them.
    pub increase: f64,
    /// How often the counter has fallen by more than a tenth, and so has begun again at 0.
    pub resets: u64,
    /// The values that are no numbers, and the single low readings that `increase` leaves out.
    pub mismatched: u64,
}

impl PastStep {
    /// Its topic, or else its group.
    #[must_use]
    pub fn name(&self) -> &str {
        self.topic.as_ref().or(self.group.as_ref()).map_or("", String::as_str)
    }
}

/// Body of `POST /v1/history/revert`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevertRequest {
    /// The topics.
    pub filter: String,
    /// They get their values of this revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<u64>,
    /// Instead of `to`: those of this time. Unix time in any unit, or text of RFC 3339.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_time: Option<serde_json::Value>,
    /// Topics that have changed after this revision stay. Required, except in a dry run, which returns it as `revision`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unchanged_since: Option<u64>,
    /// Changes nothing, and returns the counts and the first topics.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dry_run: bool,
    /// The `after` of the previous answer. Without it, a repetition compares the same topics again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
}

/// Answer to `POST /v1/history/revert`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RevertAnswer {
    /// The revision of the last change. Of a dry run: the one to send as `unchanged_since`.
    pub revision: u64,
    /// The revision whose values return.
    pub to: u64,
    /// Topics that have their earlier value again.
    pub written: u64,
    /// Topics that are deleted.
    pub deleted: u64,
    /// Topics that differ, but have changed after `unchanged_since`.
    pub kept: u64,
    /// Topics whose earlier value would have expired by now, and does not return.
    pub expired: u64,
    /// Whether the request has stopped after 10,000 topics. Send it again.
    pub more: bool,
    /// With `more`: the last topic that it has compared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Whether the filter also matches topics without a history, which stay.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
    /// Of a dry run: the first 20 topics that would change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<RevertedTopic>,
}

/// A change that a revert would make.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RevertedTopic {
    /// The topic.
    pub topic: String,
    /// Its present value as text, cut with `…` after 120 bytes; `null` if it has none.
    pub now: Option<String>,
    /// The same of the value that it would get; `null` if it would be deleted.
    pub then: Option<String>,
}
