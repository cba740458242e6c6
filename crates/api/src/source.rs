//! `/v1/sources`: subscriptions of the cluster at other MQTT brokers.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::job::JobState;
use crate::link::{Displacement, LinkSettings, MqttVersion};

/// Body of `PUT /v1/sources/{name}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SourceSettings {
    /// 1 to 16 topic filters to subscribe to at the other broker.
    pub filters: Vec<String>,
    /// `mqtt://HOST[:PORT]` or `mqtts://HOST[:PORT]`.
    pub from: String,
    /// User, version, topics and client certificate.
    #[serde(default)]
    pub mqtt: LinkSettings,
    /// The certificates that the source trusts, as PEM. The default is the setting `sync_ca`, or else the system's certificates.
    ///
    /// The broker's own certificate works too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// Whether the source is paused. Its messages wait at the other broker.
    #[serde(default)]
    pub paused: bool,
    /// The password of the user.
    ///
    /// It is never shown again. If it is omitted, the former one stays as long as `from` does; an empty one removes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
}

/// A source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Source {
    /// Its name. Its messages have the publisher `$source/NAME`.
    pub name: String,
    /// Its settings, without password and key.
    #[serde(flatten)]
    pub settings: SourceSettings,
    /// Whether it was given a password.
    pub with_password: bool,
    /// The client identifier of its session.
    pub client_id: String,
    /// Whether a restore or a recovery has paused it, and it was not resumed since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restored: bool,
    /// The other links that use its connection to the broker, such as `sink cloud`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shares_connection_with: Vec<String>,
    /// The node that runs it.
    pub node: Option<u64>,
    /// The number of messages that it has written.
    pub received: u64,
    /// Its progress, at most a second old while that node runs.
    #[serde(flatten)]
    pub progress: SourceProgress,
    /// Settings that are valid but probably do not do what is intended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// The progress of a source.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceProgress {
    /// Its state; never `done`.
    pub state: JobState,
    /// The version of its connection; `null` until the broker has confirmed the subscriptions, and after an error.
    pub connected: Option<MqttVersion>,
    /// Why it is waiting.
    pub error: Option<String>,
    /// Since when it fails, microseconds since the Unix epoch.
    pub failing_since: Option<u64>,
    /// When it tries again, microseconds since the Unix epoch.
    pub next_try_at: Option<u64>,
    /// The recent connections that the broker has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub displaced: Option<Displacement>,
    /// The limits that the broker set when the source last connected.
    #[serde(default, skip_serializing_if = "SourceGrant::is_full")]
    pub granted: SourceGrant,
    /// The messages that were lost since the source was last told to run.
    pub gap: Option<SourceGap>,
    /// The number of messages that it has acknowledged although they could not be written.
    pub dropped: u64,
    /// The number of messages that it has left out because they came from this cluster.
    pub echoes: u64,
}

/// The respects in which a broker grants less than a source requests.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceGrant {
    /// The filters for which it grants only QoS 0.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub qos0_filters: Vec<String>,
    /// The time for which it keeps the session without a connection, seconds, if that is less than 30 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session_expiry_s: Option<u32>,
}

impl SourceGrant {
    /// A session that lasts this long survives common outages, so it matters only during a pause, seconds.
    const AMPLE_EXPIRY_S: u32 = 86_400;

    const fn is_full(&self) -> bool {
        self.qos0_filters.is_empty() && self.session_expiry_s.is_none()
    }

    /// The losses of which an operator is warned.
    #[must_use]
    pub fn warnings(&self, is_paused: bool) -> Vec<String> {
        let qos = self.qos0_filters.iter().map(|filter| {
            format!("The broker grants only QoS 0 for `{filter}`: these messages are lost while the source is paused or cut off.")
        });
        let expiry = self
            .session_expiry_s
            .filter(|seconds| is_paused || *seconds < Self::AMPLE_EXPIRY_S);
        let expiry = expiry.map(|seconds| {
            let time = match seconds {
                0 => return "The broker ends the session with the connection: messages are lost while the source is paused or cut off.".to_owned(),
                1..7_200 => format!("{seconds} s"),
                7_200..172_800 => format!("{} hours", seconds / 3_600),
                _ => format!("{} days", seconds / 86_400),
            };
            format!("The broker keeps the session for only {time}: messages are lost if the source is paused or cut off for longer.")
        });
        qos.chain(expiry).collect()
    }
}

/// A time in which messages of the other broker may be missing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceGap {
    /// When the first loss was detected, microseconds since the Unix epoch.
    pub first_at: u64,
    /// When the last was.
    pub last_at: u64,
    /// The cause of the last.
    pub reason: String,
}

/// Answer to `GET /v1/sources`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SourceList {
    /// The time of the cluster, microseconds since the Unix epoch.
    pub now: u64,
    /// The sources, by name.
    pub items: Vec<Source>,
}
