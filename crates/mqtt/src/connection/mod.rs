//! The server side of an MQTT connection as a state machine without a socket: takes bytes and responses, returns
//! [`Effect`]s.
//!
//! A driver owns the socket and handles everything that the connection cannot decide alone. It passes received bytes to
//! [`Connection::on_bytes`], executes the effects in order, responds to those that need a response, and encodes
//! messages for the client with [`Connection::deliver`]:
//!
//! ```text
//!            bytes ──► on_bytes ──► Send, Close                    ──► socket
//!                                   Authenticated ──► on_registered
//!                                   Renew         ──► on_renewed
//!                                   Propose       ──► on_outcome
//!                                   Subscribe     ──► on_subscribed
//!                                   Unsubscribe   ──► on_unsubscribed
//!                                   Acknowledged  ──► release
//!                                   PublishEvent                   ──► broker
//!  messages for the client ───────► deliver                        ──► socket
//! ```
//!
//! After every response, and while [`Connection::wants_read`], the driver calls `on_bytes` again with the rest of its
//! buffer: a busy connection stops decoding, which creates back-pressure. [`ConnectionSettings`] limit everything that
//! a connection stores. No input can make it panic.
//!
//! A connection stores only the state of one network connection: windows, aliases, pending acknowledgements. The
//! cluster stores sessions that outlive it. For such a *replicated* session, packet identifiers are committed before
//! the client receives them: the driver reserves them ([`Connection::reserve`]), commits, and then sends
//! ([`Connection::deliver_reserved`]); a PUBREC or PUBREL of the client is committed before it is answered. The session
//! can therefore resume on any node in exactly the state that the client last saw ([`Resumed`]). Every command contains
//! the fence of the connection, by which the cluster refuses commands of former connections.
//!
//! | module | responsibility |
//! |---|---|
//! | [`effect`] | effects and responses |
//! | [`settings`], [`counters`] | limits; counters |
//! | `connect`, `will` | CONNECT to CONNACK, and resuming an existing session |
//! | [`authenticate`] | the authentication method `token`, and AUTH |
//! | `publish`, `properties` | PUBLISH of the client: checks, user properties, the command to propose |
//! | `outcome`, `acks`, `inbound` | outcomes as reason codes, PUBACK, PUBREC and PUBCOMP in order, QoS 2 identifiers |
//! | [`subscribe`], `pending` | SUBSCRIBE, UNSUBSCRIBE and the current subscriptions |
//! | `order` | keeps packets from overtaking earlier ones |
//! | [`deliver`], `inflight`, [`packet_ids`], `aliases` | messages to the client |
//! | `acknowledge` | acknowledgements and PUBREL from the client |
//! | [`refused`] | refused requests, for the log |
//! | `answer` | outgoing packets, and the ways a connection ends |
//! | `timers`, `pace` | CONNECT timeout, keep alive; publish rate limit |

pub mod authenticate;
pub mod counters;
pub mod deliver;
pub mod effect;
pub mod refused;
pub mod settings;
pub mod subscribe;

mod acknowledge;
mod acks;
mod aliases;
mod answer;
mod connect;
mod inbound;
mod inflight;
mod order;
mod outcome;
mod pace;
pub mod packet_ids;
mod pending;
mod properties;
mod publish;
mod timers;
mod will;

#[cfg(test)]
mod connection_test;

use std::num::NonZeroU64;
use std::sync::Arc;

use banyan_core::command;
use banyan_core::security::{Limits, Rights};
use bytes::BytesMut;

use self::acks::AckQueue;
use self::aliases::{InboundAliases, OutboundAliases};
pub use self::answer::Ending;
use self::connect::{ClientTerms, Pending, SessionTerms};
pub use self::counters::Counters;
pub use self::deliver::{Annotations, DeliverResult, MessageTemplates, OutgoingMessage};
pub use self::effect::{
    AckKind, Authenticated, Effect, HandOver, InFlight, ProposeResult, RegisterResult, Registered, Resumed,
    SubscribeRequest, SubscribeResult, Token, UnsubscribeResult,
};
use self::inbound::Inbound;
use self::inflight::Inflight;
use self::order::NextPacket;
use self::pace::PublishPace;
use self::pending::Subscriptions;
pub use self::publish::{HISTORY_TOPIC, is_request};
pub use self::refused::{FilterLimit, RefusedFilters, RefusedMessages};
pub use self::settings::ConnectionSettings;
pub use self::subscribe::{NewSubscription, Subscription, SubscriptionOptions};
use self::timers::{Elapsed, Timers};
use crate::codec::{DecodeError, DecodeLimits, announced_len, decode};
use crate::packet::{Disconnect, Packet, ProtocolVersion};
use crate::reason::ReasonCode;

/// The phase of a connection between accept and close.
#[derive(Debug)]
enum Phase {
    /// Only CONNECT is valid [MQTT-3.1.0-1].
    AwaitConnect,
    /// CONNECT is accepted and the driver registers the client identifier; further packets of the client wait.
    Registering(Box<Pending>),
    /// CONNACK 0x00 is sent.
    Connected,
    /// `Effect::Close` was returned; further calls have no effect.
    Closed,
}

/// One client's connection. See the [module](self) for how to drive it.
pub struct Connection {
    settings: Arc<ConnectionSettings>,
    /// Used to generate an identifier for a client without one.
    nonce: u64,
    phase: Phase,
    client: ClientTerms,
    session: SessionTerms,
    timers: Timers,
    /// See [`set_cluster_clock`](Self::set_cluster_clock).
    cluster_clock: Box<dyn Fn() -> u64 + Send + Sync>,
    pace: PublishPace,
    acks: AckQueue,
    inbound: Inbound,
    inbound_aliases: InboundAliases,
    subscriptions: Subscriptions,
    /// A SUBSCRIBE or UNSUBSCRIBE that waits for a pending one.
    held: Option<Packet>,
    /// Nothing is read until all pending writes are decided: after a transaction, which may be proposed several times, and after
    /// [`queue_event`](Self::queue_event).
    awaits_outcomes: bool,
    /// The last command that needs the log for its own sake.
    last_write: Token,
    next_packet: NextPacket,
    inflight: Inflight,
    outbound_aliases: OutboundAliases,
    unknown_acks: u64,
    /// What the client may read; `None`: everything.
    rights: Option<Arc<Rights>>,
    /// The most subscriptions, and shared ones, that its roles permit.
    counts_max: [u32; 2],
    refused_filters: Option<Box<RefusedFilters>>,
    refused_messages: Option<Box<RefusedMessages>>,
    refused_packet: Option<usize>,
    ending: Option<Box<Ending>>,
    counters: Counters,
}

impl Connection {
    /// Creates the state of a newly accepted connection at `now_ms` of a monotonic clock; time must not decrease
    /// between calls.
    ///
    /// `nonce` is random and makes generated client identifiers unique.
    #[must_use]
    pub fn new(settings: Arc<ConnectionSettings>, nonce: u64, now_ms: u64) -> Self {
        Self {
            nonce,
            phase: Phase::AwaitConnect,
            client: ClientTerms::unknown(),
            session: SessionTerms::default(),
            timers: Timers::new(now_ms, settings.connect_timeout_ms),
            cluster_clock: Box::new(|| u64::MAX),
            pace: PublishPace::new(settings.publish_rate_max),
            acks: AckQueue::default(),
            inbound: Inbound::default(),
            inbound_aliases: InboundAliases::default(),
            subscriptions: Subscriptions::default(),
            held: None,
            awaits_outcomes: false,
            last_write: 0,
            next_packet: NextPacket::Other,
            inflight: Inflight::new(1, 1),
            outbound_aliases: OutboundAliases::new(0),
            unknown_acks: 0,
            rights: None,
            counts_max: [u32::MAX; 2],
            refused_filters: None,
            refused_messages: None,
            refused_packet: None,
            ending: None,
            counters: Counters::default(),
            settings,
        }
    }

    /// Sets the clock by which the user property `timestamp` is judged. It returns microseconds since the Unix epoch.
    pub fn set_cluster_clock(&mut self, now_us: impl Fn() -> u64 + Send + Sync + 'static) {
        self.cluster_clock = Box::new(now_us);
    }

    /// Whether the client has identified itself as a bridge of MQTT 3.1.1.
    #[must_use]
    pub const fn is_bridge(&self) -> bool {
        self.client.is_bridge
    }

    /// The protocol version for encoding [`Effect::Send`]. 3.1.1 until CONNECT sets it.
    #[must_use]
    pub fn version(&self) -> ProtocolVersion {
        self.client.version
    }

    /// The client identifier, empty before CONNECT.
    #[must_use]
    pub fn client_id(&self) -> &bytes::Bytes {
        &self.client.client_id
    }

    /// The Keep Alive in effect, seconds; 0 before CONNACK, and if there is none.
    #[must_use]
    pub fn keep_alive_s(&self) -> u16 {
        self.timers.keep_alive_s()
    }

    /// The largest packet that the client accepts, bytes.
    #[must_use]
    pub fn client_packet_bytes_max(&self) -> u32 {
        self.client.packet_bytes_max
    }

    /// Whether the client requested annotations and its protocol version supports them.
    #[must_use]
    pub fn annotates(&self) -> bool {
        self.client.annotate
    }

    /// Whether the client is the link of another cluster, by the annotations that it requests. A worker also requests failures.
    #[must_use]
    pub const fn is_link(&self) -> bool {
        self.client.cursors && self.client.own_properties && !self.client.failures
    }

    /// Whether [`Effect::Close`] was returned: drop the connection after flushing it.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        matches!(self.phase, Phase::Closed)
    }

    /// Whether CONNACK 0x00 was sent and the connection is open.
    #[must_use]
    pub fn is_connected(&self) -> bool {
        matches!(self.phase, Phase::Connected)
    }

    /// The counters since the last [`take_counters`](Self::take_counters).
    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.counters
    }

    /// Counts bytes that the driver has read from the socket, and written to it.
    pub fn count_bytes(&mut self, received: usize, sent: usize) {
        self.counters.bytes_received += received as u64;
        self.counters.bytes_sent += sent as u64;
    }

    /// Returns the counters and resets them.
    pub fn take_counters(&mut self) -> Counters {
        std::mem::take(&mut self.counters)
    }

    /// Refuses later subscriptions to what `rights` do not permit to read; `None`: to nothing.
    pub fn set_rights(&mut self, rights: Option<Arc<Rights>>) {
        self.rights = rights;
    }

    /// Refuses later subscriptions beyond `limits`.
    pub fn set_limits(&mut self, limits: &Limits) {
        let count_max = |limit: Option<NonZeroU64>| limit.and_then(|limit| limit.get().try_into().ok());
        self.counts_max = [limits.subscriptions, limits.groups].map(|limit| count_max(limit).unwrap_or(u32::MAX));
    }

    /// Stops reading for `wait_ms`, because of a rate that the client shares with others; `None`: it shares none. While it does,
    /// [`on_bytes`](Self::on_bytes) returns after each packet with an effect, so that the driver can count it.
    pub fn share_rate(&mut self, wait_ms: Option<u64>, now_ms: u64) {
        self.pace.hold(wait_ms, now_ms);
        if self.pace.is_paused() {
            self.timers.stall();
        }
    }

    /// Whether the client [shares a rate](Self::share_rate).
    #[must_use]
    pub fn shares_rate(&self) -> bool {
        self.pace.is_shared()
    }

    /// The topic filters refused since the last call.
    pub fn take_refused_filters(&mut self) -> Option<Box<RefusedFilters>> {
        self.refused_filters.take()
    }

    /// The messages refused since the last call.
    pub fn take_refused_messages(&mut self) -> Option<Box<RefusedMessages>> {
        self.refused_messages.take()
    }

    /// Size of the packet that exceeded [`ConnectionSettings::packet_bytes_max`] and disconnected the client, bytes.
    /// Returned once.
    pub fn take_refused_packet(&mut self) -> Option<usize> {
        self.refused_packet.take()
    }

    /// Whether the driver has not yet reported the outcome of a packet from the client.
    #[must_use]
    pub fn has_pending_writes(&self) -> bool {
        self.acks.is_waiting()
    }

    /// Whether the connection accepts more bytes. While false, the driver must not read from the socket. Reasons: the
    /// cluster has not yet registered the client or confirmed its earlier packets, the next packet would
    /// overtake one that is pending, or the client exceeds its publish rate.
    #[must_use]
    pub fn wants_read(&self) -> bool {
        match self.phase {
            Phase::AwaitConnect => true,
            Phase::Registering(_) | Phase::Closed => false,
            Phase::Connected => {
                let receive_maximum = self.receive_maximum();
                // 5.0 clients must respect Receive Maximum, so they can still send other packets; a further PUBLISH is
                // an error.
                let awaits_quota = self.client.version == ProtocolVersion::V3 && self.acks.answers() >= receive_maximum;
                let busy = self.acks.len() >= 2 * receive_maximum
                    || self.acks.waiting_bytes() >= self.settings.pending_bytes_max.max(1);
                let is_behind = self.held.is_some() || self.awaits_outcomes || self.would_overtake();
                !is_behind && !awaits_quota && !busy && !self.pace.is_paused()
            }
        }
    }

    /// Decodes and handles whole packets from the front of `buf`, until none is left or the connection is busy.
    pub fn on_bytes(&mut self, buf: &mut BytesMut, now_ms: u64, out: &mut Vec<Effect>) {
        let effect_count = out.len();
        loop {
            self.next_packet = NextPacket::of(buf);
            if !self.wants_read() {
                return self.timers.stall();
            }
            let effects = out.get(effect_count..).unwrap_or_default();
            if self.pace.is_shared() && !effects.is_empty() || self.next_packet.awaits(effects) {
                return;
            }
            let version = match self.phase {
                Phase::AwaitConnect => None,
                _ => Some(self.client.version),
            };
            match decode(
                buf,
                version,
                &DecodeLimits {
                    packet_bytes_max: self.settings.packet_bytes_max,
                },
            ) {
                Ok(Some(packet)) => self.on_packet(packet, now_ms, out),
                Ok(None) => return self.timers.bytes_received(buf.len(), now_ms),
                Err(error) => {
                    if error.reason == ReasonCode::PacketTooLarge && self.is_connected() {
                        self.refused_packet = announced_len(buf);
                    }
                    return self.on_decode_error(error, out);
                }
            }
        }
    }

    /// Handles one packet. Like [`Self::on_bytes`], call it only while [`Self::wants_read`]; otherwise the packet is
    /// dropped.
    pub fn on_packet(&mut self, packet: Packet, now_ms: u64, out: &mut Vec<Effect>) {
        if !self.wants_read() {
            return;
        }
        self.timers.packet_received(now_ms);
        self.counters.packets_received += 1;
        if matches!(packet, Packet::Publish(_)) {
            self.pace.message_received(now_ms);
        }
        match (&self.phase, packet) {
            (Phase::AwaitConnect, Packet::Connect(connect)) => self.on_connect(&connect, out),
            // DISCONNECT must not be sent before CONNACK [MQTT-3.14.0-1].
            // [MQTT-3.1.0-1]
            (Phase::AwaitConnect, _) => self.close(ReasonCode::ProtocolError, "the first packet is not CONNECT", out),
            (_, packet) => self.dispatch(packet, out),
        }
    }

    /// Handles a packet of a connected client.
    fn dispatch(&mut self, packet: Packet, out: &mut Vec<Effect>) {
        match packet {
            Packet::Publish(publish) => self.on_publish(&publish, out),
            Packet::PubAck(ack) => self.on_puback(&ack, out),
            Packet::PubRec(ack) => self.on_pubrec(&ack, out),
            Packet::PubRel(ack) => self.on_pubrel(&ack, out),
            Packet::PubComp(ack) => self.on_pubcomp(&ack, out),
            Packet::Subscribe(subscribe) => self.on_subscribe(*subscribe, out),
            Packet::Unsubscribe(unsubscribe) => self.on_unsubscribe(unsubscribe, out),
            Packet::PingReq => self.send(Packet::PingResp, out), // [MQTT-3.12.4-1]
            Packet::Disconnect(disconnect) => self.on_disconnect(&disconnect, out),
            Packet::Connect(_) => self.disconnect(ReasonCode::ProtocolError, "second CONNECT", out), // [MQTT-3.1.0-2]
            Packet::Auth(auth) => self.on_auth(&auth, out),
            Packet::ConnAck(_) | Packet::SubAck(_) | Packet::UnsubAck(_) | Packet::PingResp => {
                self.disconnect(
                    ReasonCode::ProtocolError,
                    "this packet type is valid only from server to client",
                    out,
                );
            }
        }
    }

    /// The next time at which [`Self::on_tick`] must be called.
    #[must_use]
    pub fn deadline_ms(&self) -> Option<u64> {
        if self.is_closed() {
            return None;
        }
        [self.timers.deadline_ms(), self.pace.deadline_ms()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Handles timeouts: resumes reading from a client that exceeded its publish rate; closes the connection if CONNECT
    /// is not complete in time or the keep alive has expired [MQTT-3.1.2-22].
    pub fn on_tick(&mut self, now_ms: u64, out: &mut Vec<Effect>) {
        if self.is_closed() {
            return;
        }
        self.pace.tick(now_ms);
        match self.timers.elapsed(now_ms, self.wants_read()) {
            None => {}
            Some(Elapsed::Connect) => {
                self.close(ReasonCode::ProtocolError, "no CONNECT within connect_timeout_ms", out);
            }
            Some(Elapsed::KeepAlive) => {
                self.disconnect(
                    ReasonCode::KeepAliveTimeout,
                    "keep alive timeout: no packet received for 1.5 times the keep alive",
                    out,
                );
            }
        }
    }

    /// Reports that the driver has not been reading although the connection accepts bytes: this time does not count for
    /// the keep alive.
    pub fn on_stall(&mut self) {
        self.timers.stall();
    }

    /// Closes the connection from the server side: sends DISCONNECT with this code and text (5.0), then closes. Before
    /// CONNACK it only closes: DISCONNECT is not valid there [MQTT-3.14.0-1], and clients do not retry after a CONNACK
    /// that refuses them ([`RegisterResult::Unavailable`]).
    pub fn on_shutdown(&mut self, reason: ReasonCode, reason_string: &str, out: &mut Vec<Effect>) {
        match self.phase {
            Phase::AwaitConnect | Phase::Registering(_) => self.close(reason, reason_string, out),
            Phase::Connected => self.disconnect(reason, reason_string, out),
            Phase::Closed => {}
        }
    }

    /// Redirects the client to another server (§4.11): as [`on_shutdown`](Self::on_shutdown), with a Server Reference.
    pub fn on_hand_over(&mut self, hand_over: HandOver, out: &mut Vec<Effect>) {
        match self.phase {
            Phase::AwaitConnect | Phase::Registering(_) => self.close(hand_over.reason, &hand_over.detail, out),
            Phase::Connected => self.disconnect_to(hand_over, out),
            Phase::Closed => {}
        }
    }

    /// Handles DISCONNECT of the client (§3.14.4). Its pending writes continue, but are not acknowledged.
    fn on_disconnect(&mut self, disconnect: &Disconnect, out: &mut Vec<Effect>) {
        if self.session.asked_expiry_s == 0 && disconnect.session_expiry_s.is_some_and(|seconds| seconds > 0) {
            // §3.14.2.2.2
            let detail = "DISCONNECT must not set a session expiry interval if CONNECT had none";
            return self.disconnect(ReasonCode::ProtocolError, detail, out);
        }
        let expiry_max_s = self.settings.session_expiry_max_s;
        let end = command::Disconnect {
            expiry_s: disconnect.session_expiry_s.map(|seconds| seconds.min(expiry_max_s)),
            publishes_will: disconnect.reason != ReasonCode::Success, // [MQTT-3.14.4-3]
            cause: None,
            sent_through: None,
        };
        let detail = match disconnect.reason {
            ReasonCode::Success => String::new(),
            reason => format!("with reason code {:#04X}", reason as u8),
        };
        self.note_ending(ReasonCode::Success, &detail);
        self.end(end, out);
    }

    fn on_decode_error(&mut self, error: DecodeError, out: &mut Vec<Effect>) {
        match (&self.phase, error.answer_version) {
            (Phase::AwaitConnect, Some(version)) => {
                self.client.version = version;
                // 3.1.1 has no return code for a malformed CONNECT: the connection is closed without CONNACK
                // [MQTT-3.1.4-1].
                let has_return_code = matches!(
                    error.reason,
                    ReasonCode::UnsupportedProtocolVersion | ReasonCode::ClientIdentifierNotValid
                );
                if version == ProtocolVersion::V5 || has_return_code {
                    self.refuse_connect(error.reason, error.detail, out);
                } else {
                    self.close(error.reason, error.detail, out);
                }
            }
            (Phase::AwaitConnect, None) => {
                let detail = format!("no CONNECT of MQTT; check port and TLS: {}", error.detail);
                self.close(error.reason, &detail, out);
            }
            _ => self.disconnect(error.reason, error.detail, out),
        }
    }

    fn receive_maximum(&self) -> usize {
        usize::from(self.settings.receive_maximum.max(1))
    }
}
