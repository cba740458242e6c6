//! MQTT connections that have ended, and failed attempts to connect.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Answer to `GET /v1/disconnects`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Disconnects {
    /// The latest first.
    pub items: Vec<Disconnect>,
    /// Whether there are older ones beyond `limit`.
    pub more: bool,
    /// Members that have not answered, and whose items are missing.
    pub silent: Vec<u64>,
}

/// The end of a connection, or of an attempt to connect. Repetitions at one node are one item.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Disconnect {
    /// The client identifier; `null` if the client has not sent one.
    pub client_id: Option<String>,
    /// The tenant of the client, if it has logged in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenant: Option<String>,
    /// The user. For a failed attempt, the one that the client has claimed to be.
    pub user: Option<String>,
    /// The client's address, with the port of the last repetition; `null` if its node was lost.
    pub address: Option<String>,
    /// The node that the client had connected to.
    pub node: u64,
    /// `closed`, `network`, `keep-alive`, `taken-over`, `protocol-error`, `limit`, `access-ended`, `kicked`, `drained`,
    /// `unavailable`, `node-lost`, `refused` or `tls`. Later versions may add others.
    pub cause: String,
    /// An explanation for people.
    pub detail: String,
    /// Whether the node had accepted the connection.
    pub accepted: bool,
    /// The number of repetitions, with the first.
    pub count: u64,
    /// The time of the first, microseconds since the Unix epoch.
    pub first: u64,
    /// The time of the last, likewise.
    pub last: u64,
}
