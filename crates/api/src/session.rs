//! MQTT sessions.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Answer to `GET /v1/sessions`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Sessions {
    /// The revision of the state that was read.
    pub revision: u64,
    /// Sessions, in the requested order, with the number of their subscriptions.
    pub items: Vec<Session>,
    /// Start of the next page; `null` on the last, and with `order=lag` or `order=rate`.
    pub next: Option<String>,
    /// Members that have not answered. Their sessions lack `connection`; with `address` or `order=rate` they are missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent: Vec<u64>,
}

/// A session. `GET /v1/sessions/{client_id}` returns one with its subscriptions.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Session {
    /// The client identifier.
    pub client_id: String,
    /// The tenant whose client identifier this is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The user who owns the session; absent if the client has not logged in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Whether the client is connected.
    pub connected: bool,
    /// The node that the client is connected to.
    pub node: Option<u64>,
    /// The open connection; absent if there is none, or if its node has not answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connection: Option<Connection>,
    /// Time since when it is connected, or disconnected, microseconds since the Unix epoch.
    pub since: Option<u64>,
    /// Time that the session outlives its connection, seconds; 0: it ends with the connection. Absent: it never
    /// expires.
    pub expiry_s: Option<u32>,
    /// Time at which the session ends unless the client reconnects, microseconds since the Unix epoch.
    pub expires_at: Option<u64>,
    /// Whether it has a pending will.
    pub has_will: bool,
    /// Number of subscriptions. If a session ends with its connection and `connection` is absent, only shared ones count.
    pub subscription_count: usize,
    /// Number of messages waiting to be sent.
    pub lag_messages: u64,
    /// Whether more messages are waiting than `lag_messages` counts.
    pub lag_is_partial: bool,
    /// Age of the oldest waiting message, seconds.
    pub lag_s: u64,
    /// Number of sent messages without an acknowledgement.
    pub in_flight: usize,
    /// The other messages of its own subscriptions with QoS 1 or 2; absent if it ends with its connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub counts: Option<crate::counts::Counts>,
    /// The subscriptions, by filter.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subscriptions: Vec<Subscription>,
}

/// An open connection. Its counts begin after its CONNECT.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Connection {
    /// The client's address and port.
    pub address: String,
    /// The version of MQTT: `3.1.1` or `5.0`.
    pub protocol: String,
    /// The keep alive in effect, seconds; 0: none.
    pub keep_alive_s: u16,
    /// Messages from the client per second, over the last five to ten seconds.
    pub rate: f64,
    /// Messages from the client.
    pub messages_received: u64,
    /// Messages to the client.
    pub messages_sent: u64,
    /// Bytes of MQTT from the client.
    pub bytes_received: u64,
    /// Bytes of MQTT to the client.
    pub bytes_sent: u64,
    /// Its messages and topic filters that were refused.
    pub refusals: u64,
}

/// A subscription.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Subscription {
    /// The topic filter, for a shared subscription with its group.
    pub filter: String,
    /// Maximum QoS.
    pub qos: u8,
    /// Excludes the client's own messages.
    pub no_local: bool,
    /// Keeps the RETAIN flag as published.
    pub retain_as_published: bool,
    /// Delivers only the latest value of each topic after an absence.
    pub latest: bool,
    /// Subscription Identifier.
    pub subscription_id: Option<u32>,
    /// Some retained messages are not sent yet.
    pub replaying: bool,
}

/// Answer to `DELETE /v1/sessions`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EndedSessions {
    /// The sessions that have ended; in a dry run, those that would.
    pub client_ids: Vec<String>,
    /// The `cursor` of the request that continues; `null` if no more sessions are selected.
    pub next: Option<String>,
    /// With `address`: members that have not answered, and whose sessions were not selected.
    pub silent: Vec<u64>,
}

/// Answer to `DELETE /v1/sessions/{client_id}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Kicked {
    /// The session has ended, and its connection is being closed.
    pub kicked: bool,
}
