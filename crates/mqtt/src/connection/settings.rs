//! Limits of a connection, most of which CONNACK advertises.

use banyan_core::control::ControlNames;
use banyan_core::limits;
use banyan_core::topic::OrdinaryRoots;

use crate::reason::ReasonCode;

/// Limits of one connection, the same for all connections of a listener.
///
/// The node validates them at startup; a connection treats a `receive_maximum` or `inflight_count_max` of 0, which the
/// standard does not allow, as 1.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionSettings {
    /// Largest packet accepted from the client, bytes, including the fixed header. Advertised as Maximum Packet Size.
    pub packet_bytes_max: u32,
    /// Maximum number of QoS 1 and 2 PUBLISHes of the client that wait for PUBACK or PUBCOMP. Advertised as Receive
    /// Maximum. 3.1.1 has no such field: at this number of unconfirmed messages the connection stops reading instead.
    pub receive_maximum: u16,
    /// Maximum number of QoS 1 and 2 PUBLISHes to the client that wait for its PUBACK or PUBCOMP; the client's own
    /// Receive Maximum applies if it is lower. [`widen_window`](super::Connection::widen_window) raises it for one connection.
    pub inflight_count_max: u16,
    /// Maximum number of topic aliases in each direction. Advertised as Topic Alias Maximum.
    pub topic_alias_maximum: u16,
    /// Maximum number of topic filters in one SUBSCRIBE or UNSUBSCRIBE; further ones are refused.
    pub filters_per_packet_max: usize,
    /// Maximum number of subscriptions of the session.
    pub subscriptions_max: usize,
    /// Longest Session Expiry Interval, seconds; `u32::MAX` (no expiry) is the longest possible. If a 5.0 client
    /// requests more, CONNACK contains this value.
    pub session_expiry_max_s: u32,
    /// Longest Keep Alive, seconds. With 65,535 the client can choose any value, including 0 (off). With a lower value,
    /// a 5.0 client that requests more or 0 receives this value as Server Keep Alive.
    pub keep_alive_max_s: u16,
    /// Timeout for CONNECT, milliseconds.
    pub connect_timeout_ms: u64,
    /// The connection stops reading while this many bytes of the client's writes are unconfirmed.
    pub pending_bytes_max: usize,
    /// Prefix of assigned client identifiers; 16 hexadecimal digits follow.
    pub assigned_client_id_prefix: String,
    /// Maximum number of PUBLISHes per second, with bursts of one second; reading is throttled to this rate. 0: no
    /// limit.
    pub publish_rate_max: u32,
    /// Refuse filters with wildcards; CONNACK advertises this.
    pub refuse_wildcards: bool,
    /// Maximum number of subscriptions with wildcards. 0: no separate limit.
    pub wildcards_max: usize,
    /// Refuse the filter `#`, also in a shared subscription.
    pub refuse_root_wildcard: bool,
    /// Refuse shared subscriptions; CONNACK advertises this.
    pub refuse_shared: bool,
    /// Refuse every CONNECT with this code and reason string: the node has too many connections.
    pub refuse_all: Option<(ReasonCode, &'static str)>,
    /// Server Reference for 5.0 clients that are redirected to another server.
    pub server_reference: Option<String>,
    /// The user properties that have a meaning.
    pub control_names: ControlNames,
    /// The roots with `$` that clients may write.
    pub ordinary_roots: OrdinaryRoots,
}

impl Default for ConnectionSettings {
    fn default() -> Self {
        Self {
            packet_bytes_max: limits::PACKET_BYTES_MAX,
            receive_maximum: limits::RECEIVE_MAXIMUM,
            inflight_count_max: limits::RECEIVE_MAXIMUM,
            topic_alias_maximum: limits::TOPIC_ALIAS_MAXIMUM,
            filters_per_packet_max: limits::FILTERS_PER_PACKET_MAX,
            subscriptions_max: limits::SUBSCRIPTIONS_PER_SESSION_MAX,
            session_expiry_max_s: limits::SESSION_EXPIRY_MAX_S,
            keep_alive_max_s: u16::MAX,
            connect_timeout_ms: limits::CONNECT_TIMEOUT_MS,
            pending_bytes_max: limits::PENDING_BYTES_MAX,
            assigned_client_id_prefix: banyan_core::command::ASSIGNED_CLIENT_ID_PREFIX.to_owned(),
            publish_rate_max: 0,
            refuse_wildcards: false,
            wildcards_max: 0,
            refuse_root_wildcard: false,
            refuse_shared: false,
            refuse_all: None,
            server_reference: None,
            control_names: ControlNames::default(),
            ordinary_roots: OrdinaryRoots::default(),
        }
    }
}
