//! The effects that a connection requests from its driver, and the driver's results.

use std::collections::BTreeSet;

use banyan_core::command::{Command, Disconnect, Event, Sender, Will};
use banyan_core::state::Outcome;
use banyan_core::topic::SubscriptionFilter;
use bytes::Bytes;

use super::subscribe::{NewSubscription, Subscription};
use crate::packet::{Packet, ProtocolVersion, QoS};
use crate::reason::ReasonCode;

/// Identifies a request to the driver, unique among the open requests of its kind on this connection.
pub type Token = u64;

/// An action for the driver. The driver executes effects in order.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Encode the packet for [`Connection::version`](super::Connection::version) and send it, in order with everything
    /// that [`Connection::deliver`](super::Connection::deliver) encoded before.
    Send(Packet),
    /// The next [`Send`](Self::Send) acknowledges a message that was refused for this reason, which 3.1.1 cannot report. The driver may
    /// end the connection instead [MQTT-3.3.5-2 of 3.1.1], and must then send no further packet.
    Unreported(String),
    /// CONNECT is acceptable. The driver assigns the session to this connection, which ends an older connection of the
    /// same client identifier [MQTT-3.1.4-3], and calls
    /// [`Connection::on_registered`](super::Connection::on_registered). The connection reads no further input until
    /// then.
    Authenticated(Box<Authenticated>),
    /// The client presents a newer token for this connection: the driver checks it and calls
    /// [`Connection::on_renewed`](super::Connection::on_renewed).
    Renew(Bytes),
    /// Replicate a write, an event, or the release of a packet identifier by PUBREL. The driver calls
    /// [`Connection::on_outcome`](super::Connection::on_outcome) exactly once for the token. Outcomes may arrive in any
    /// order: the connection sends acknowledgements in the order of the packets. Commands are proposed in the order of
    /// the effects.
    Propose {
        /// Returned with the outcome.
        token: Token,
        /// The command to replicate, with its sender. It owns its bytes, so it does not keep the read buffer in memory.
        command: Command,
    },
    /// Run the request that the client has published to `$db/txn` or `$db/history`, and send it the answer. The driver then calls
    /// [`Connection::on_outcome`](super::Connection::on_outcome). The connection reads no further input until then.
    Transact {
        /// Returned with the outcome.
        token: Token,
        /// The sender of the transaction.
        sender: Sender,
        /// The message, whose payload is the transaction.
        request: Box<Event>,
    },
    /// Send a QoS 0 event to the subscribers of every node, best effort. The driver returns no result, unless it
    /// passes the event to [`Connection::log_event`](super::Connection::log_event) or
    /// [`queue_event`](super::Connection::queue_event).
    PublishEvent(Event),
    /// Subscribe. The driver determines the revision R, registers all filters and takes its view of R, then calls
    /// [`Connection::on_subscribed`](super::Connection::on_subscribed), which sends SUBACK. Retained messages are sent
    /// only after SUBACK.
    Subscribe(SubscribeRequest),
    /// Remove these subscriptions. Once no more messages are added for them, and the cluster has removed them if it
    /// stores them, the driver calls [`Connection::on_unsubscribed`](super::Connection::on_unsubscribed), which sends
    /// UNSUBACK [MQTT-3.10.4-2].
    Unsubscribe {
        /// Returned with the result.
        token: Token,
        /// Existing subscriptions, at least one, in the order of the packet.
        filters: Vec<SubscriptionFilter>,
    },
    /// The client has acknowledged a message of QoS 1 or 2 that was sent under this packet identifier.
    Acknowledged {
        /// The identifier that [`Connection::deliver`](super::Connection::deliver) or
        /// [`Connection::reserve`](super::Connection::reserve) returned.
        packet_id: u16,
        /// The acknowledged step.
        kind: AckKind,
    },
    /// The client has answered such a message with an error code: it is finished, and its packet identifier free. No other member of a
    /// shared subscription receives it [MQTT-4.8.2-6], unless the client [reports failures](super::Connection::reports_failures).
    Refused {
        /// The identifier.
        packet_id: u16,
        /// The client's Reason String; may be empty.
        reason: String,
    },
    /// Flush sent packets, then close the network connection. Always the last effect of a connection. If the session
    /// was assigned to this connection, the driver ends the connection in the cluster with this command, and adds
    /// the cause from [`Connection::take_ending`](super::Connection::take_ending). A connection
    /// whose socket fails has no such effect, and ends without a DISCONNECT: the expiry does not change, and the will
    /// is published.
    Close(Disconnect),
}

/// The state of a message after the client's acknowledgement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AckKind {
    /// PUBACK or PUBCOMP: the message is finished and its packet identifier free.
    Done,
    /// PUBREC in a replicated session: the driver replicates it, then calls
    /// [`Connection::release`](super::Connection::release). In other sessions the connection sends PUBREL at once,
    /// without this effect.
    Received,
}

/// An acceptable CONNECT, which only the cluster can still refuse.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Authenticated {
    /// The client identifier: UTF-8, 1 to [`CLIENT_ID_BYTES_MAX`](banyan_core::limits::CLIENT_ID_BYTES_MAX) bytes.
    pub client_id: Bytes,
    /// Whether the server assigned the identifier because the client sent none [MQTT-3.1.3-6].
    pub assigned: bool,
    /// Protocol version of the connection.
    pub version: ProtocolVersion,
    /// Clean Start (5.0) or Clean Session (3.1.1): an existing session is ended first [MQTT-3.1.2-4].
    pub clean_start: bool,
    /// Granted Session Expiry Interval, seconds, limited by the setting. 0: the session ends with its connection. Clean
    /// Session 0 of 3.1.1 requests the maximum.
    pub session_expiry_s: u32,
    /// The validated will. It owns its bytes.
    pub will: Option<Will>,
    /// Whether the client asked for annotations with the user property `banyan-annotate=on`.
    pub annotate: bool,
    /// User name, which the driver checks with the password.
    pub user_name: Option<Bytes>,
    /// Password, or the token of the authentication method `token`.
    pub password: Option<Bytes>,
}

impl Authenticated {
    /// Size of the fields that the client sent, bytes.
    #[must_use]
    pub fn content_bytes(&self) -> usize {
        let credentials = [&self.user_name, &self.password].into_iter().flatten().map(Bytes::len);
        self.client_id.len() + self.will.as_ref().map_or(0, Will::content_bytes) + credentials.sum::<usize>()
    }
}

/// Result of [`Effect::Authenticated`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RegisterResult {
    /// The session is assigned to this connection: CONNACK 0x00.
    Registered(Registered),
    /// This node cannot accept the client at present: the connection is closed without a CONNACK. Common clients (for
    /// example MQTT.js) treat a refusing CONNACK as final, whatever its code, but reconnect after a close.
    Unavailable,
    /// The client is refused: CONNACK with this code, 0x80 or greater, and the text as reason string.
    Refused(ReasonCode, String),
}

/// Redirects a client to another server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HandOver {
    /// [`ReasonCode::UseAnotherServer`], or [`ReasonCode::ServerMoved`] if the redirect is permanent.
    pub reason: ReasonCode,
    /// Explanation for people.
    pub detail: String,
    /// Server Reference; `None`: the one in the settings.
    pub server_reference: Option<String>,
}

/// The session of a connection.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Registered {
    /// The fence of the connection, which every command of the client contains.
    pub fence: u64,
    /// Whether the cluster stores the session's packet identifiers: those of inbound QoS 2 messages are replicated and
    /// released, and the receipt of an outgoing one is replicated before its PUBREL.
    pub replicated: bool,
    /// The packet identifier [after which](super::packet_ids::before_first) it counts its messages to the client.
    pub last_packet_id: u16,
    /// State of the existing session; `None` if the session is new [MQTT-3.2.2-2], [MQTT-3.2.2-3].
    pub resumed: Option<Resumed>,
    /// For the annotation `cluster`: a restored cluster has another id, and its revisions mean another state.
    pub cluster_id: u64,
    /// For the annotation `time`: log time, microseconds since the Unix epoch.
    pub time_us: u64,
    /// For the annotation `banyan-start`, by which a link tells this cluster from its copies.
    pub start_id: Option<u64>,
    /// For the annotation `banyan-expires`: the end of the client's credentials in log time.
    pub expires_at_us: Option<u64>,
    /// For Response Information: the topic beneath which only this client reads.
    pub reply_topic: Option<String>,
}

/// State of a session from its former connections.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Resumed {
    /// Its subscriptions.
    pub subscriptions: Vec<(SubscriptionFilter, Subscription)>,
    /// Packet identifiers of the client's QoS 2 messages that were received and not released.
    pub inbound: BTreeSet<u16>,
    /// Messages to the client that are not acknowledged, in the order in which they were sent. The connection sends
    /// PUBREL for the received ones directly after CONNACK. The driver sends the others again, in this order, with
    /// [`Connection::deliver_reserved`](super::Connection::deliver_reserved) [MQTT-4.4.0-1], [MQTT-4.6.0-1].
    pub in_flight: Vec<InFlight>,
}

/// An unacknowledged message that was sent to the client, or was about to be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InFlight {
    /// Its packet identifier, not 0.
    pub packet_id: u16,
    /// 1 or 2.
    pub qos: QoS,
    /// Whether PUBREC has arrived (QoS 2).
    pub received: bool,
}

/// Result of [`Effect::Propose`].
#[derive(Debug, Clone, PartialEq)]
pub enum ProposeResult {
    /// The command was applied on this node with this outcome.
    Outcome(Outcome),
    /// The command was not applied and never will be: DISCONNECT 0x89, the PUBLISH or PUBREL is not acknowledged.
    Unavailable(String),
    /// The transaction failed, and the answer to it contains the reason: 0x00.
    Answered,
    /// The request is not valid: 0x83.
    Invalid(String),
    /// The client lacks the right to publish this: 0x87.
    Denied(String),
    /// The command was not applied and never will be, because there is no space for it: 0x97.
    Full(String),
    /// The command may have been applied, or may still be. The client receives the same response as for `Unavailable`
    /// and can resend.
    Unknown(String),
}

/// Payload of [`Effect::Subscribe`]: all acceptable filters of one SUBSCRIBE, at least one.
#[derive(Debug, Clone, PartialEq)]
pub struct SubscribeRequest {
    /// Returned with the result.
    pub token: Token,
    /// In the order of the packet; a filter may occur twice, as if in two packets [MQTT-3.8.4-5].
    pub subscriptions: Vec<NewSubscription>,
    /// `banyan-consistency=local`: R is this node's applied revision, without a request to the cluster.
    pub consistency_local: bool,
    /// `banyan-since=R0`: send only each topic's latest change after R0, deletions included.
    pub since: Option<u64>,
    /// `banyan-marker=on`: after the last retained message, send an empty PUBLISH to `$SYS/marker` with user property
    /// `revision=R`.
    pub marker: bool,
    /// `banyan-where=CONDITION`, not parsed yet: send only the messages that meet it, and deletions.
    pub condition: Option<Box<str>>,
    /// `banyan-query=JSON`, not parsed yet: the parameters of a query of objects.
    pub query: Option<Box<str>>,
}

/// Result of [`Effect::Subscribe`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SubscribeResult {
    /// All filters are registered, and their retained messages will be those of this revision.
    Subscribed {
        /// R, even if there are no retained messages to send.
        revision: u64,
    },
    /// No filter is registered, because R could not be determined: 0x83 for each, the text in the reason string.
    Unavailable(String),
}

/// Result of [`Effect::Unsubscribe`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum UnsubscribeResult {
    /// All subscriptions are removed.
    Unsubscribed,
    /// The subscriptions may still exist: 0x83 for each, the text in the reason string. 3.1.1 has no codes, so the
    /// connection is closed.
    Unavailable(String),
}
