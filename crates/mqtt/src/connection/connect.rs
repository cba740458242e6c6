//! Handling of CONNECT, up to CONNACK (§3.1, §3.2).

use std::borrow::Cow;
use std::sync::Arc;

use banyan_core::control::Control;
use banyan_core::limits::CLIENT_ID_BYTES_MAX;
use banyan_core::publisher;
use banyan_core::tenant::qualify;
use banyan_core::timestamp::format_timestamp_us;
use bytes::Bytes;

use super::authenticate::Authentication;
use super::effect::{Authenticated, Effect, RegisterResult, Registered, Resumed};
use super::publish::annotation;
use super::{Connection, Inflight, OutboundAliases, Phase, properties, will};
use crate::packet::{ConnAck, Connect, Packet, ProtocolVersion};
use crate::reason::ReasonCode;

/// Properties of the client that CONNECT sets for the whole connection.
#[derive(Debug)]
pub(super) struct ClientTerms {
    pub(super) version: ProtocolVersion,
    /// The client is a broker that connects as a bridge: its subscriptions get No Local and Retain As Published, for
    /// which 3.1.1 has no bits.
    pub(super) is_bridge: bool,
    /// In a buffer of exact size; empty before CONNECT.
    pub(super) client_id: Bytes,
    /// The tenant whose groups it joins.
    pub(super) tenant: Option<Arc<str>>,
    /// The [publisher](banyan_core::publisher) of its messages.
    pub(super) publisher: Bytes,
    pub(super) authentication: Authentication,
    /// `banyan-annotate=on`
    pub(super) annotate: bool,
    /// `banyan-own-properties=on`
    pub(super) own_properties: bool,
    /// `banyan-cursors=on`
    pub(super) cursors: bool,
    /// `banyan-failures=on`
    pub(super) failures: bool,
    /// The client has subscribed with `banyan-since` or `banyan-marker=on`, so it takes `reset` for a property of the node.
    pub(super) keeps_copy: bool,
    /// Request Problem Information.
    pub(super) problem_information: bool,
    /// Maximum Packet Size of the client, bytes.
    pub(super) packet_bytes_max: u32,
}

impl ClientTerms {
    /// The defaults before CONNECT.
    pub(super) fn unknown() -> Self {
        Self {
            version: ProtocolVersion::V3,
            is_bridge: false,
            client_id: Bytes::new(),
            tenant: None,
            publisher: Bytes::new(),
            authentication: Authentication::Plain,
            annotate: false,
            own_properties: false,
            cursors: false,
            failures: false,
            keeps_copy: false,
            problem_information: true,
            packet_bytes_max: u32::MAX,
        }
    }
}

/// The session of the connection.
#[derive(Debug, Default)]
pub(super) struct SessionTerms {
    /// Session Expiry Interval requested in CONNECT, seconds.
    pub(super) asked_expiry_s: u32,
    /// Part of every command.
    pub(super) fence: u64,
    /// Whether the session is replicated; packet identifiers are then committed by the cluster.
    pub(super) replicated: bool,
}

/// The state kept until the client is registered.
#[derive(Debug, Default)]
pub(super) struct Pending {
    connack: ConnAck,
    /// The Keep Alive in effect, seconds.
    keep_alive_s: u16,
    wants_response_information: bool,
}

/// Reason code and reason string of a CONNACK that refuses the client.
pub(super) struct Refusal(ReasonCode, Cow<'static, str>);

impl Refusal {
    pub(super) fn new(reason: ReasonCode, detail: impl Into<Cow<'static, str>>) -> Self {
        Self(reason, detail.into())
    }
}

impl Connection {
    pub(super) fn on_connect(&mut self, connect: &Connect, out: &mut Vec<Effect>) {
        self.timers.connect_received();
        let is_on =
            |control| connect.version == ProtocolVersion::V5 && properties::is_on(control, &connect.user_properties);
        self.client = ClientTerms {
            version: connect.version,
            is_bridge: connect.is_bridge,
            client_id: Bytes::copy_from_slice(&connect.client_id),
            tenant: None,
            publisher: Bytes::new(),
            authentication: Authentication::Plain,
            annotate: is_on(Control::Annotate),
            own_properties: is_on(Control::OwnProperties),
            cursors: is_on(Control::Cursors),
            failures: is_on(Control::Failures),
            keeps_copy: false,
            problem_information: connect.request_problem_information,
            packet_bytes_max: connect.maximum_packet_size.unwrap_or(u32::MAX),
        };
        let checked = match self.settings.refuse_all {
            Some((reason, detail)) => Err(Refusal::new(reason, detail)),
            None => check(connect),
        };
        let will = checked.and_then(|authentication| {
            self.client.authentication = authentication;
            connect
                .will
                .as_ref()
                .map(|will| will::check(will, &self.settings))
                .transpose()
        });
        let will = match will {
            Ok(will) => will,
            Err(Refusal(reason, detail)) => return self.refuse_connect(reason, &detail, out),
        };
        self.session.asked_expiry_s = asked_expiry_s(connect);
        let session_expiry_s = self.session.asked_expiry_s.min(self.settings.session_expiry_max_s);

        let assigned = self.client.client_id.is_empty();
        if assigned {
            // [MQTT-3.1.3-6]
            let client_id = format!("{}{:016x}", self.settings.assigned_client_id_prefix, self.nonce);
            self.client.client_id = Bytes::from(client_id);
        }
        self.client.publisher = self.client.client_id.clone();
        let receive_maximum = connect.receive_maximum.unwrap_or(u16::MAX);
        self.inflight = Inflight::new(receive_maximum, self.settings.inflight_count_max);
        let aliases_max = connect
            .topic_alias_maximum
            .unwrap_or(0)
            .min(self.settings.topic_alias_maximum);
        self.outbound_aliases = OutboundAliases::new(aliases_max);

        let server_keep_alive_s = self.server_keep_alive_s(connect);
        let keep_alive_s = server_keep_alive_s.unwrap_or(connect.keep_alive_s);
        let connack = match connect.version {
            ProtocolVersion::V5 => self.connack_5(assigned, session_expiry_s, server_keep_alive_s),
            ProtocolVersion::V3 => ConnAck::default(),
        };
        let is_plain = self.client.authentication == Authentication::Plain;
        self.phase = Phase::Registering(Box::new(Pending {
            connack,
            keep_alive_s,
            wants_response_information: connect.request_response_information,
        }));
        out.push(Effect::Authenticated(Box::new(Authenticated {
            client_id: self.client.client_id.clone(),
            assigned,
            version: connect.version,
            clean_start: connect.clean_start,
            session_expiry_s,
            will,
            annotate: self.client.annotate,
            user_name: connect
                .user_name
                .as_deref()
                .filter(|_| is_plain)
                .map(Bytes::copy_from_slice),
            password: match is_plain {
                true => connect.password.as_deref().map(Bytes::copy_from_slice),
                false => connect.authentication_data.as_deref().map(Bytes::copy_from_slice),
            },
        })));
    }

    /// Gives the client the names of `tenant`. To be called before [`on_registered`](Self::on_registered).
    pub fn set_tenant(&mut self, tenant: Arc<str>) {
        self.client.tenant = Some(tenant);
        self.client.publisher = self.qualified_client_id().into();
    }

    /// From now on its messages name `user`.
    pub fn sign_as(&mut self, user: Option<&str>) {
        let signed = publisher::sign(publisher::client_id(&self.client.publisher), user);
        if signed != self.client.publisher {
            self.client.publisher = signed;
        }
    }

    /// The client identifier by which the cluster distinguishes it from the clients of other tenants.
    #[must_use]
    pub fn qualified_client_id(&self) -> String {
        qualify(
            self.client.tenant.as_deref(),
            &String::from_utf8_lossy(&self.client.client_id),
        )
    }

    /// Whether the CONNACK that is still to be sent needs [`Registered::reply_topic`].
    #[must_use]
    pub fn wants_reply_topic(&self) -> bool {
        matches!(&self.phase, Phase::Registering(pending) if pending.wants_response_information)
    }

    /// The response to [`Effect::Authenticated`]: sends CONNACK; packets received in the meantime can now be decoded.
    pub fn on_registered(&mut self, result: RegisterResult, now_ms: u64, out: &mut Vec<Effect>) {
        let Phase::Registering(pending) = &mut self.phase else {
            return;
        };
        match result {
            RegisterResult::Registered(mut registered) => {
                let mut pending = std::mem::take(&mut **pending);
                if pending.wants_response_information {
                    pending.connack.response_information = registered.reply_topic.take(); // [MQTT-3.1.2-28]
                }
                self.phase = Phase::Connected;
                self.timers.connected(pending.keep_alive_s, now_ms);
                self.begin_session(pending.connack, registered, out);
            }
            RegisterResult::Unavailable => self.close(ReasonCode::ServerBusy, "", out),
            RegisterResult::Refused(reason, detail) => self.refuse_connect(reason, &detail, out),
        }
    }

    /// Sends CONNACK and resumes the session: PUBREL for each message that the client has received, in the order of its
    /// PUBRECs [MQTT-4.4.0-1], [MQTT-4.6.0-4].
    fn begin_session(&mut self, mut connack: ConnAck, registered: Registered, out: &mut Vec<Effect>) {
        let Registered {
            fence,
            replicated,
            last_packet_id,
            resumed,
            cluster_id,
            time_us,
            start_id,
            expires_at_us,
            reply_topic: _,
        } = registered;
        if self.client.annotate {
            connack.user_properties.extend([
                annotation(properties::CLUSTER, &format!("{cluster_id:016x}")),
                annotation(properties::TIME, &format_timestamp_us(time_us)),
                annotation(properties::SEQUENCE_WINDOW, &banyan_core::limits::SEQUENCE_WINDOW),
            ]);
            let start_id = start_id.filter(|_| self.client.cursors && self.client.own_properties);
            let start = start_id.map(|id| annotation(properties::START, &format!("{id:016x}")));
            connack.user_properties.extend(start);
        }
        connack.user_properties.extend(self.expiry_annotation(expires_at_us));
        self.session.fence = fence;
        self.session.replicated = replicated;
        self.inflight.count_after(last_packet_id);
        connack.session_present = resumed.is_some(); // [MQTT-3.2.2-2], [MQTT-3.2.2-3]
        self.send(Packet::ConnAck(Box::new(connack)), out); // [MQTT-3.1.4-5], [MQTT-3.2.0-1]
        let Some(Resumed {
            subscriptions,
            inbound,
            in_flight,
        }) = resumed
        else {
            return;
        };
        self.subscriptions.restore(subscriptions);
        self.inbound.restore(&inbound);
        self.inflight.restore(&in_flight);
        for message in in_flight.iter().filter(|message| message.received) {
            self.send_pubrel(message.packet_id, ReasonCode::Success, out);
        }
    }

    /// Server Keep Alive, if the server overrides the client's value [MQTT-3.2.2-22]. 3.1.1 has no field for it.
    fn server_keep_alive_s(&self, connect: &Connect) -> Option<u16> {
        let max_s = self.settings.keep_alive_max_s;
        let too_long = connect.keep_alive_s == 0 || connect.keep_alive_s > max_s;
        (connect.version == ProtocolVersion::V5 && max_s < u16::MAX && too_long).then_some(max_s)
    }

    /// CONNACK for an accepted 5.0 client: contains only limits and missing features, no defaults.
    fn connack_5(&self, assigned: bool, session_expiry_s: u32, server_keep_alive_s: Option<u16>) -> ConnAck {
        let settings = &self.settings;
        ConnAck {
            reason: ReasonCode::Success,
            session_expiry_s: (session_expiry_s != self.session.asked_expiry_s).then_some(session_expiry_s),
            receive_maximum: Some(settings.receive_maximum.max(1)),
            maximum_packet_size: Some(settings.packet_bytes_max),
            assigned_client_id: assigned.then(|| self.client.client_id.clone()), // [MQTT-3.1.3-7], [MQTT-3.2.2-16]
            topic_alias_maximum: (settings.topic_alias_maximum > 0).then_some(settings.topic_alias_maximum),
            server_keep_alive_s,
            wildcard_subscription_available: settings.refuse_wildcards.then_some(false),
            shared_subscription_available: settings.refuse_shared.then_some(false),
            authentication_method: self.client.authentication.method(),
            ..ConnAck::default()
        }
    }
}

/// Session Expiry Interval that a CONNECT requests, seconds. Clean Session of 3.1.1 means either 0 or no expiry (3.1.1
/// §3.1.2.4).
fn asked_expiry_s(connect: &Connect) -> u32 {
    match (connect.version, connect.clean_start) {
        (ProtocolVersion::V5, _) => connect.session_expiry_s.unwrap_or(0),
        (ProtocolVersion::V3, true) => 0,
        (ProtocolVersion::V3, false) => u32::MAX,
    }
}

/// Checks everything in a CONNECT that needs no other node, except the will and the credentials [MQTT-3.1.4-2].
fn check(connect: &Connect) -> Result<Authentication, Refusal> {
    if connect.receive_maximum == Some(0) || connect.maximum_packet_size == Some(0) {
        return Err(Refusal::new(
            ReasonCode::ProtocolError,
            "receive maximum and maximum packet size must not be 0",
        ));
    }
    let authentication = Authentication::of(connect)?;
    check_client_id(connect)?;
    properties::check_connect(&connect.user_properties)
        .map_err(|detail| Refusal::new(ReasonCode::ImplementationSpecificError, detail))?;
    Ok(authentication)
}

fn check_client_id(connect: &Connect) -> Result<(), Refusal> {
    let refused = |detail: &'static str| Err(Refusal::new(ReasonCode::ClientIdentifierNotValid, detail)); // [MQTT-3.1.3-8]
    if connect.client_id.len() > CLIENT_ID_BYTES_MAX {
        return refused("the client identifier is longer than 256 bytes; shorten it");
    }
    if connect.client_id.is_empty() && connect.version == ProtocolVersion::V3 && !connect.clean_start {
        // 3.1.1 §3.1.3.1 and [MQTT-3.1.3-8] of 3.1.1.
        return refused("clean session 0 requires a client identifier");
    }
    match std::str::from_utf8(&connect.client_id) {
        Ok(client_id) if !client_id.chars().any(is_refused) => Ok(()),
        _ => refused("the client identifier contains control characters or non-characters; remove them"),
    }
}

/// C0 and C1 control characters and the 66 non-characters (§1.5.4).
fn is_refused(character: char) -> bool {
    let code = u32::from(character);
    character.is_control() || matches!(code, 0xFDD0..=0xFDEF) || code & 0xFFFE == 0xFFFE
}

const _: () = assert!(
    CLIENT_ID_BYTES_MAX == 256,
    "the error text of check_client_id contains this limit"
);
