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
    /// The client identifier there. The default is a random one that stays.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_id: Option<String>,
    /// The default is 5, unless the broker answers that it does not support that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<MqttVersion>,
    /// First levels that are removed from each topic. Each filter must begin with them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strip: Option<String>,
    /// Levels that are then put before each topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// Whether messages lose their retain flag.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub clear_retain: bool,
    /// For a sink: the most messages per second.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate: Option<NonZeroU32>,
    /// The client certificate with its chain, as PEM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// Its private key, as PEM. It is never shown again. If it is omitted, the former one stays as long as `certificate` does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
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
