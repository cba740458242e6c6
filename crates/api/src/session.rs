//! MQTT sessions.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Answer to `GET /v1/sessions`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Sessions {
    /// The revision of the state that was read.
    pub revision: u64,
    /// Sessions, by client identifier or by lag, with the number of their subscriptions.
    pub items: Vec<Session>,
    /// Start of the next page; `null` on the last, and with `order=lag`.
    pub next: Option<String>,
}

/// A session. `GET /v1/sessions/{client_id}` returns one with its subscriptions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Session {
    /// The client identifier.
    pub client_id: String,
    /// Whether the client is connected.
    pub connected: bool,
    /// The node that the client is connected to.
    pub node: Option<u64>,
    /// Time since when it is connected, or disconnected, microseconds since the Unix epoch.
    pub since: Option<u64>,
    /// Time that the session outlives its connection, seconds; 0: it ends with the connection. Absent: it never
    /// expires.
    pub expiry_s: Option<u32>,
    /// Time at which the session ends unless the client reconnects, microseconds since the Unix epoch.
    pub expires_at: Option<u64>,
    /// Whether it has a pending will.
    pub has_will: bool,
    /// Number of subscriptions. For a session that ends with its connection, only shared ones count.
    pub subscription_count: usize,
    /// Number of messages waiting to be sent.
    pub lag_messages: u64,
    /// Whether more messages are waiting than `lag_messages` counts.
    pub lag_is_partial: bool,
    /// Age of the oldest waiting message, seconds.
    pub lag_s: u64,
    /// Number of sent messages without an acknowledgement.
    pub in_flight: usize,
    /// The subscriptions, by filter.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub subscriptions: Vec<Subscription>,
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

/// Answer to `DELETE /v1/sessions/{client_id}`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Kicked {
    /// The session has ended, and its connection is being closed.
    pub kicked: bool,
}
