//! `/v1/sinks`: webhooks, PostgreSQL tables and MQTT brokers to which the cluster sends messages.

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::counts::Counts;
use crate::job::JobState;
use crate::link::{Displacement, LinkSettings};
use crate::messages::MessageItem;

/// Body of `PUT /v1/sinks/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SinkSettings {
    /// 1 to 16 topic filters.
    pub filters: Vec<String>,
    /// The URL of the target, without a password. It begins with `http://`, `https://`, `postgres://`, `mqtt://` or `mqtts://`.
    ///
    /// For PostgreSQL it is a URL of libpq, such as `postgres://USER@HOST/DATABASE`.
    pub to: String,
    /// For PostgreSQL: `TABLE` or `SCHEMA.TABLE`. The table is created if it is missing.
    pub table: Option<String>,
    /// With `messages`, the sink sends every message. With `state`, it sends all current values, and then the latest change of each
    /// topic.
    ///
    /// It cannot be changed later.
    #[serde(default)]
    pub mode: SinkMode,
    /// Whether an item that the target refuses becomes a dead letter at once; otherwise the sink waits.
    #[serde(default)]
    pub skip_refused: bool,
    /// The topic beneath which dead letters are written, as `TOPIC/sink:NAME/CURSOR`. The default is `dead-letters`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dead_letters: Option<String>,
    /// Whether the sink also sends writes whose timestamp is older than that of the current value. It marks them as `late`.
    ///
    /// By default a table or a webhook gets them, and a broker does not. Those that are not sent are counted as dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub send_late: Option<bool>,
    /// The largest number of items in a batch, from 1 to 500. The default is 500.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch_items: Option<NonZeroU16>,
    /// For a webhook: whether each request contains one item instead of an array.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub single: bool,
    /// For a webhook: further headers of its requests.
    ///
    /// Their values are shown as `null`, and `null` keeps a value as long as `to` stays.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, Option<String>>,
    /// For a broker: user, version, topics and client certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mqtt: Option<LinkSettings>,
    /// The certificates that the sink trusts, as PEM. The default is the setting `sync_ca`, or else the system's certificates.
    ///
    /// The server's own certificate works too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// For a webhook with `http://`: whether its requests go through the proxy of the node's environment.
    ///
    /// By default they go directly. If it is omitted, a sink keeps a route that an earlier version has chosen, as long as `to` stays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<bool>,
    /// Whether the sink is paused. Its messages wait.
    #[serde(default)]
    pub paused: bool,
    /// For a webhook: the key that signs requests. It is `whsec_`, followed by base64.
    ///
    /// Like `token` and `password` it is never shown again. If all three are omitted, the former one stays as long as `to` does; an
    /// empty one removes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// For a webhook: a bearer token, instead of signatures.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// For PostgreSQL or a broker: the password of the user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
}

/// `messages`: each value, deletion and event from now on. `state`: all values, and then the latest change of each topic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "described together, which keeps the schema a plain list")]
pub enum SinkMode {
    #[default]
    Messages,
    State,
}

/// The way to a webhook. `proxy`: through the HTTP proxy of the node's environment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "described together, which keeps the schema a plain list")]
pub enum Route {
    Direct,
    Proxy,
}

/// The setting that holds the credential of a sink.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "described together, which keeps the schema a plain list")]
pub enum SinkCredential {
    Secret,
    Token,
    Password,
}

/// A sink.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Sink {
    /// Its name.
    pub name: String,
    /// Its settings, without credentials.
    #[serde(flatten)]
    pub settings: SinkSettings,
    /// The credential that it was given.
    pub credential: Option<SinkCredential>,
    /// Whether a restore or a recovery has paused it, and it was not resumed since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restored: bool,
    /// The other links that use its connection to the broker, such as `source orders`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shares_connection_with: Vec<String>,
    /// The node that runs it.
    pub node: Option<u64>,
    /// Its progress, at most a second old while that node runs.
    #[serde(flatten)]
    pub progress: SinkProgress,
    /// The messages that wait no longer.
    #[serde(default)]
    pub counts: Counts,
    /// Its dead letters are the topics beneath this one.
    #[serde(default)]
    pub letters_topic: String,
    /// Their number, up to 10,000.
    #[serde(default)]
    pub stored_letters: u64,
    /// The most items of the next batch. It falls after failures.
    #[serde(default)]
    pub next_batch_items: u64,
    /// Number of messages that the target has not confirmed; in the mode `state`, of items.
    pub waiting: u64,
    /// Whether there may be more than were counted.
    pub waiting_is_partial: bool,
    /// Estimated seconds until retention drops the first of them; `null` if none has waited for 10 s, and in the mode `state`.
    pub left_s: Option<u64>,
    /// Settings that are valid but probably do not do what is intended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The progress of a sink.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SinkProgress {
    /// Its state; never `done`.
    pub state: JobState,
    /// For a webhook with `http://`: its route.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub route: Option<Route>,
    /// Why it is waiting.
    pub error: Option<String>,
    /// When it tries again, microseconds since the Unix epoch.
    pub next_try_at: Option<u64>,
    /// The item that the target refuses.
    pub refused: Option<RefusedItem>,
    /// The item at which the sink waits, whatever the error: it has failed alone, or the target cannot be reached. It can be skipped.
    #[serde(default)]
    pub failing: Option<RefusedItem>,
    /// Since when the oldest unconfirmed item waits, microseconds since the Unix epoch.
    pub oldest_at: Option<u64>,
    /// The recent connections that the broker has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub displaced: Option<Displacement>,
    /// The revisions in which messages were lost since the sink was last told to run.
    pub gap: Option<SinkGap>,
    /// Number of items that the target has confirmed.
    pub sent: u64,
    /// Number of values that were sent again to a broker that may have lost them. No other count includes them.
    #[serde(default)]
    pub resent: u64,
    /// For a broker: number of messages that were not sent, because they came from there or would circle.
    #[serde(default)]
    pub left_out: u64,
    /// For a broker: when messages were last seen to circle, microseconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub loop_at: Option<u64>,
    /// Number of messages that were skipped.
    pub skipped: u64,
    /// Number of the sent items that were published with QoS 0.
    pub qos0_sent: u64,
    /// Number of events of QoS 0 that were not in the log, and were dropped because the target failed or was too slow.
    pub qos0_dropped: u64,
}

/// An item that a target does not accept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct RefusedItem {
    /// Its cursor.
    pub cursor: String,
    /// Its topic; `null` for a client that may not read it, and for an item that is no message.
    pub topic: Option<String>,
}

/// Revisions of which a target may lack messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SinkGap {
    /// The first.
    pub from: u64,
    /// The last.
    pub through: u64,
    /// The cause.
    pub reason: GapReason,
}

/// `retention`: the messages waited too long. `refused`: the target refused one, which was skipped. `target`: the table lacks
/// messages that were confirmed, because it was restored or replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "described together, which keeps the schema a plain list")]
pub enum GapReason {
    Retention,
    Refused,
    Target,
}

/// Answer to `GET /v1/sinks`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SinkList {
    /// The time of the cluster, microseconds since the Unix epoch.
    pub now: u64,
    /// The sinks, by name.
    pub items: Vec<Sink>,
}

/// An element of the array that a webhook receives. Items ascend by pass, revision and ordinal.
#[derive(Debug, Clone, Serialize)]
pub struct SinkItem {
    /// `value`, `deletion`, `event`, `gap`, `reset` or `complete`.
    pub kind: &'static str,
    /// The name of the sink. Each sink has its own order of items.
    pub sink: String,
    /// `None` for an event of QoS 0 that is not in the log.
    pub cursor: Option<String>,
    /// In the mode `state`, it rises with each `reset`; otherwise 0.
    pub pass: u64,
    /// Its place within its revision.
    pub ordinal: Option<u32>,
    /// Whether it is a write that has lost by its timestamp, and never was the value of its topic.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub late: bool,
    /// Whether it is the deletion of a value that has expired. Its `timestamp` is the time of that.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub expired: bool,
    /// The other members.
    #[serde(flatten)]
    pub content: SinkItemContent,
}

/// The members of a [`SinkItem`] that depend on its kind.
#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
pub enum SinkItemContent {
    /// Of a value, a deletion or an event.
    Message(Box<MessageItem>),
    /// Of the other kinds.
    Notice {
        /// That of its cursor.
        revision: u64,
        /// Of a gap.
        #[serde(flatten)]
        gap: Option<SinkGap>,
    },
}

impl SinkSettings {
    /// Whether it sends late writes. The subscribers of a broker would take one for the latest value, so a broker gets them only on request.
    #[must_use]
    pub fn sends_late(&self) -> bool {
        let is_broker = self.to.get(..4).is_some_and(|start| start.eq_ignore_ascii_case("mqtt"));
        self.mode == SinkMode::Messages && self.send_late.unwrap_or(!is_broker)
    }

    /// Whether the target is a webhook without TLS.
    #[must_use]
    pub fn is_plain_webhook(&self) -> bool {
        self.to
            .get(..7)
            .is_some_and(|start| start.eq_ignore_ascii_case("http://"))
    }
}

impl SinkGap {
    /// The smallest gap that contains this one and `former`.
    #[must_use]
    pub fn with(self, former: Option<Self>) -> Self {
        former.map_or(self, |former| Self {
            from: self.from.min(former.from),
            through: self.through.max(former.through),
            ..self
        })
    }
}

impl SinkProgress {
    /// Whether messages have circled in the minute before `now`.
    #[must_use]
    pub fn has_loop(&self, now: u64) -> bool {
        self.loop_at.is_some_and(|at| now.abs_diff(at) < 60_000_000)
    }

    /// Seconds at `now` for which the oldest unconfirmed item has waited.
    #[must_use]
    pub fn oldest_s(&self, now: u64) -> u64 {
        self.oldest_at.map_or(0, |since| now.saturating_sub(since) / 1_000_000)
    }
}
