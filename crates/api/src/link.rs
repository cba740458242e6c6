//! The settings that sinks and sources share if their other side is an MQTT broker.

use std::num::NonZeroU32;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How a link connects to another broker, and how it renames topics.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct LinkSettings {
    /// The user name at the other broker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The client identifier at the other broker. By default, the link chooses a random one and keeps it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// The version of MQTT. The default is 5 if the broker supports it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<MqttVersion>,
    /// Levels to remove from the start of each topic, such as `sites/7`. Each filter must begin with them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strip: Option<String>,
    /// Levels to put before each topic, after `strip` has been removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// Whether messages lose their retain flag.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub clear_retain: bool,
    /// For a sink: the largest number of messages per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate: Option<NonZeroU32>,
    /// The time without traffic after which the link sends a ping. The default is 60 s.
    ///
    /// In seconds. For a link that is older than version 0.6, it is 30.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::duration::seconds")]
    pub keep_alive_s: Option<u16>,
    /// The protocol that the link names in the TLS handshake, such as `x-amzn-mqtt-ca`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alpn: Option<String>,
    /// A value at the other broker that shows whether the link is connected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub will: Option<LinkWill>,
    /// For a sink in the mode `messages`: whether it also sends all current values after each connect.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub resend_values: bool,
    /// The client certificate with its chain, as PEM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// The private key of `certificate`, as PEM.
    ///
    /// It is never shown again. If it is omitted, the former one stays as long as `certificate` does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
}

/// The will of a link, and the message that replaces it at each connect. Both are retained, and have QoS 1.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct LinkWill {
    /// The topic at the other broker. `strip` and `prefix` do not apply to it.
    pub topic: String,
    /// The payload that the broker publishes when the connection ends.
    #[serde(default = "LinkWill::default_payload")]
    pub payload: String,
    /// The payload that the link publishes when it has connected.
    #[serde(default = "LinkWill::default_birth_payload")]
    pub birth_payload: String,
}

impl LinkWill {
    /// The default of `payload`.
    #[must_use]
    pub fn default_payload() -> String {
        "offline".to_owned()
    }

    /// The default of `birth_payload`.
    #[must_use]
    pub fn default_birth_payload() -> String {
        "online".to_owned()
    }
}

/// A version of MQTT.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[expect(missing_docs, reason = "described together, which keeps the schema a plain list")]
pub enum MqttVersion {
    #[serde(rename = "3.1.1")]
    V3,
    #[serde(rename = "5")]
    V5,
}

impl std::fmt::Display for MqttVersion {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::V3 => "3.1.1",
            Self::V5 => "5",
        })
    }
}

/// Connections of a link that its broker has ended, each less than a minute after the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Displacement {
    /// Their number. From three on, the link counts as displaced by another client.
    pub count: u64,
    /// When the last one ended, microseconds since the Unix epoch.
    pub last_at: u64,
    /// Whether the broker has reported a takeover. Otherwise it has only closed the connections, as it must with 3.1.1.
    pub confirmed: bool,
}

impl Displacement {
    /// A restart of the broker, or a move of the link to another node, causes fewer.
    const COUNT_MIN: u64 = 3;
    /// The time after the last one at which the series ends, microseconds.
    const QUIET_US: u64 = 60_000_000;

    /// The series after a further connection has ended at `now_us`.
    #[must_use]
    pub fn after(former: Option<Self>, confirmed: bool, now_us: u64) -> Self {
        let former = former.filter(|former| !former.has_ended(now_us));
        Self {
            count: former.map_or(0, |former| former.count) + 1,
            last_at: now_us,
            confirmed: confirmed || former.is_some_and(|former| former.confirmed),
        }
    }

    /// Whether no connection has ended for a minute.
    #[must_use]
    pub const fn has_ended(&self, now_us: u64) -> bool {
        now_us.abs_diff(self.last_at) >= Self::QUIET_US
    }

    /// The explanation for operators, if the link counts as displaced at `now_us`.
    #[must_use]
    pub fn explain(&self, now_us: u64) -> Option<String> {
        let (count, probably) = (self.count, if self.confirmed { "" } else { "probably " });
        (count >= Self::COUNT_MIN && !self.has_ended(now_us)).then(|| {
            format!("the broker has ended {count} connections in a row, {probably}because another client uses the same client identifier")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn displacement_needs_three_ends_less_than_a_minute_apart() {
        let explained = |ends_s: &[u64], now_s: u64| {
            let series = |former, at_s: &u64| Some(Displacement::after(former, false, at_s * 1_000_000));
            ends_s.iter().fold(None, series)?.explain(now_s * 1_000_000)
        };
        assert!(explained(&[0, 59, 118], 177).is_some_and(|text| text.contains("3 connections in a row, probably")));
        assert_eq!(explained(&[0, 59, 118], 178), None);
        assert_eq!(explained(&[0, 1, 61, 62], 62), None);
    }
}
