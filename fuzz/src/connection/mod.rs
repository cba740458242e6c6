//! The connection: a client that sends anything, a cluster that answers in any order, time that passes.
//!
//! Input: form u8 | form 0: how the stream is split u8, CONNECT, the stream | form 1: CONNECT, steps.
//!
//! Invariants:
//!
//! - No panic, no effect after Close, every request made once.
//! - The result does not depend on the pieces in which bytes arrive (form 0).
//! - Buffered and sent data is bounded, whatever the client sends.
//! - A QoS 2 message is proposed once until it is released or refused, and none is resent after its PUBREC.
//! - A client can decode everything that is sent, and nothing is larger than its Maximum Packet Size.

mod steps;
mod stream;

use std::sync::Arc;

use banyan_core::metadata::Metadata;
use banyan_mqtt::connection::{ConnectionSettings, InFlight, RegisterResult, Registered, Resumed};
use banyan_mqtt::encode;
use banyan_mqtt::packet::{Connect, Packet, ProtocolVersion, QoS, Will};
use bytes::{Bytes, BytesMut};

use crate::choices::Choices;

const RECEIVE_MAXIMUM: u16 = 4;
const INFLIGHT_MAX: u16 = 3;
const SUBSCRIPTIONS_MAX: usize = 3;
const VERSIONS: [ProtocolVersion; 2] = [ProtocolVersion::V5, ProtocolVersion::V3];
const USER_PROPERTIES: [(&str, &str); 17] = [
    ("k", "v"),
    ("timestamp", "12.5"),
    ("banyan-timestamp", "-1"),
    ("timestamp", "99999999999999999999"),
    ("banyan-if-absent", "on"),
    ("banyan-if-present", "on"),
    ("banyan-if-revision", "3"),
    ("banyan-if-revision", "x"),
    ("if-revision", "3"),
    ("banyan-since", "1"),
    ("banyan-since", "x"),
    ("banyan-marker", "on"),
    ("banyan-consistency", "local"),
    ("banyan-deliver", "latest"),
    ("banyan-deliver", "x"),
    ("banyan-annotate", "on"),
    ("banyan-annotate", "x"),
];

const WILL_TOPICS: [&str; 4] = ["a", "a/+", "$SYS/x", ""];
/// Part of every command.
const FENCE: u64 = 7;

/// Runs the target.
pub fn run(data: &[u8]) {
    let mut choices = Choices::new(data);
    if choices.bool() {
        steps::run(&mut choices);
    } else {
        stream::run(&mut choices);
    }
}

fn settings() -> Arc<ConnectionSettings> {
    Arc::new(ConnectionSettings {
        receive_maximum: RECEIVE_MAXIMUM,
        inflight_count_max: INFLIGHT_MAX,
        pending_bytes_max: 64,
        subscriptions_max: SUBSCRIPTIONS_MAX,
        filters_per_packet_max: 3,
        ..ConnectionSettings::default()
    })
}

/// A session: a new one that ends with the connection, one that outlives it, or an existing one.
fn registered(form: u8) -> RegisterResult {
    let in_flight = |packet_id, qos, received| InFlight {
        packet_id,
        qos,
        received,
    };
    let resumed = Resumed {
        subscriptions: Vec::new(),
        inbound: [1, 9].into(),
        in_flight: vec![
            in_flight(2, QoS::AtLeastOnce, false),
            in_flight(3, QoS::ExactlyOnce, true),
            in_flight(4, QoS::ExactlyOnce, false),
        ],
    };
    RegisterResult::Registered(Registered {
        fence: FENCE,
        replicated: !form.is_multiple_of(3),
        resumed: (form % 3 > 1).then_some(resumed),
        ..Registered::default()
    })
}

/// The bytes of a valid CONNECT, of a possibly invalid one, or none.
fn connect_bytes(choices: &mut Choices<'_>) -> BytesMut {
    let mut bytes = BytesMut::new();
    let form = choices.u8();
    if form >= 0xC0 {
        bytes.extend_from_slice(choices.bytes());
        return bytes;
    }
    let version = VERSIONS[usize::from(form & 1)];
    let flag = |bit: u8| form & 1 << bit != 0;
    let connect = Connect {
        version,
        is_bridge: false,
        clean_start: flag(1),
        keep_alive_s: if flag(2) { 10 } else { 0 },
        client_id: Bytes::from_static(if flag(3) { b"" } else { b"client" }),
        session_expiry_s: flag(4).then_some(60),
        receive_maximum: Some(2),
        maximum_packet_size: flag(5).then(|| 1 + u32::from(choices.u8())),
        topic_alias_maximum: Some(1),
        request_response_information: false,
        request_problem_information: !flag(1),
        user_properties: user_properties(choices),
        authentication_method: flag(3).then(|| Bytes::from_static(b"token")),
        authentication_data: flag(3).then(|| Bytes::from_static(b"bnyn_a_b")),
        will: (flag(4) && flag(5)).then(|| Will {
            topic: Bytes::from_static(WILL_TOPICS[usize::from(form) % WILL_TOPICS.len()].as_bytes()),
            payload: Bytes::from_static(b"gone"),
            qos: QoS::ExactlyOnce,
            retain: flag(1),
            delay_s: 5,
            message_expiry_s: None,
            metadata: Metadata::empty(),
        }),
        user_name: None,
        password: None,
    };
    encode(&Packet::Connect(Box::new(connect)), version, &mut bytes);
    bytes
}

fn user_properties(choices: &mut Choices<'_>) -> Vec<(Bytes, Bytes)> {
    let (name, value) = match choices.below(2 * USER_PROPERTIES.len()) {
        number if number < USER_PROPERTIES.len() => USER_PROPERTIES[number],
        _ => return Vec::new(),
    };
    vec![(Bytes::from(name), Bytes::from(value))]
}
