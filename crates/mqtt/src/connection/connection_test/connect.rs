//! CONNECT to CONNACK.

use std::assert_matches;

use ProtocolVersion::{V3, V5};

use super::*;
use crate::codec::encode;
use crate::packet::{Auth, Will};

fn first(connect: Connect) -> (Harness, Vec<Effect>) {
    let mut harness = Harness::accepted(ConnectionSettings::default());
    let effects = harness.packet(Packet::Connect(Box::new(connect)));
    (harness, effects)
}

/// Asserts that CONNECT is refused with this code and the connection closed.
#[track_caller]
fn assert_refused(connect: Connect, reason: ReasonCode) {
    let (harness, effects) = first(connect);
    assert_connack_and_close(&effects, reason);
    assert!(harness.connection.is_closed());
}

#[track_caller]
fn assert_connack_and_close(effects: &[Effect], reason: ReasonCode) {
    match effects {
        [Effect::Send(Packet::ConnAck(connack)), Effect::Close(_)] => {
            assert_eq!((connack.reason, connack.session_present), (reason, false)); // [MQTT-3.2.2-6]
        }
        other => panic!("expected CONNACK {reason} and close, got {other:?}"),
    }
}

/// [MQTT-3.1.4-5]: CONNACK advertises the limits of the server. QoS 2 and shared subscriptions are not limited.
#[test]
fn connack_advertises_the_limits() {
    let (mut harness, effects) = first(connect(V5));
    let authenticated = Authenticated {
        client_id: Bytes::from("client"),
        assigned: false,
        version: V5,
        clean_start: true,
        session_expiry_s: 0,
        will: None,
        annotate: false,
        user_name: None,
        password: None,
    };
    assert_eq!(effects, [Effect::Authenticated(Box::new(authenticated))]);
    assert!(!harness.connection.wants_read());
    let connack = ConnAck {
        receive_maximum: Some(1024),
        maximum_packet_size: Some(4 * 1024 * 1024),
        topic_alias_maximum: Some(16),
        ..ConnAck::default()
    };
    assert_eq!(
        harness.register(registered()),
        [send(Packet::ConnAck(Box::new(connack)))]
    );
    assert!(harness.connection.wants_read());
}

/// [MQTT-3.1.0-1]: the first packet is CONNECT. No DISCONNECT before CONNACK [MQTT-3.14.0-1].
#[test]
fn first_packet_is_connect() {
    let mut harness = Harness::accepted(ConnectionSettings::default());
    assert_eq!(harness.packet(Packet::PingReq), [lost()]);
    let mut harness = Harness::accepted(ConnectionSettings::default());
    let mut out = Vec::new();
    harness
        .connection
        .on_bytes(&mut BytesMut::from(&[0xC0, 0][..]), 0, &mut out);
    assert_eq!(out, [lost()]);
}

/// [MQTT-3.1.0-2]: a second CONNECT is a protocol error.
/// Shows [MQTT-3.2.0-2].
#[test]
fn second_connect() {
    let mut harness = Harness::connected(V5);
    assert_disconnects(
        &harness.packet(Packet::Connect(Box::new(connect(V5)))),
        ReasonCode::ProtocolError,
    );
    let mut harness = Harness::connected(V3);
    assert_eq!(harness.packet(Packet::Connect(Box::new(connect(V3)))), [lost()]);
}

/// [MQTT-3.1.3-6], [MQTT-3.1.3-7], [MQTT-3.2.2-16]: a client without an identifier gets one, and CONNACK contains it.
#[test]
fn an_identifier_is_assigned() {
    for version in [V5, V3] {
        let (mut harness, effects) = first(Connect {
            client_id: Bytes::new(),
            ..connect(version)
        });
        let Effect::Authenticated(authenticated) = &effects[0] else {
            panic!("{effects:?}")
        };
        assert_eq!(
            (&authenticated.client_id[..], authenticated.assigned),
            (&b"banyan-000000000000abcd"[..], true)
        );
        let Effect::Send(Packet::ConnAck(connack)) = &harness.register(registered())[0] else {
            panic!()
        };
        let told = connack.assigned_client_id.as_deref();
        assert_eq!(told, (version == V5).then_some(&b"banyan-000000000000abcd"[..]));
    }
}

/// 3.1.1 [MQTT-3.1.3-8]: clean session 0 without a client identifier gets return code 2. In 5.0 this is valid.
/// Shows 3.1.1 [MQTT-3.1.3-7], [MQTT-3.1.3-9].
#[test]
fn persistent_session_requires_a_client_identifier() {
    assert_refused(
        Connect {
            client_id: Bytes::new(),
            clean_start: false,
            ..connect(V3)
        },
        ReasonCode::ClientIdentifierNotValid,
    );
    let (_, effects) = first(Connect {
        client_id: Bytes::new(),
        clean_start: false,
        ..connect(V5)
    });
    assert_matches!(effects[..], [Effect::Authenticated(_)]);
}

/// [MQTT-3.1.3-8]
#[test]
fn refused_client_identifiers() {
    for client_id in [
        "a\u{1}",
        "a\nb",
        "\u{7F}",
        "\u{9F}",
        "\u{FDD0}",
        "\u{1FFFE}",
        &"x".repeat(257),
    ] {
        let client_id = Bytes::from(client_id.to_owned());
        assert_refused(
            Connect {
                client_id: client_id.clone(),
                ..connect(V5)
            },
            ReasonCode::ClientIdentifierNotValid,
        );
        assert_refused(
            Connect {
                client_id,
                ..connect(V3)
            },
            ReasonCode::ClientIdentifierNotValid,
        );
    }
}

/// [MQTT-3.1.3-5]; the server accepts more identifiers than the standard requires.
/// Shows 3.1.1 [MQTT-3.1.3-5].
#[test]
fn accepted_client_identifiers() {
    for client_id in ["0123456789abcdefABCDEFZ", "Zürich/+#$", &"x".repeat(256)] {
        let (_, effects) = first(Connect {
            client_id: Bytes::from(client_id.to_owned()),
            ..connect(V5)
        });
        assert!(matches!(effects[..], [Effect::Authenticated(_)]), "{client_id}");
    }
}

/// [MQTT-4.12.0-1]
/// Shows [MQTT-4.12.0-4].
#[test]
fn authentication_methods_are_refused() {
    let connect = Connect {
        authentication_method: Some(Bytes::from("SCRAM-SHA-256")),
        ..connect(V5)
    };
    assert_refused(connect, ReasonCode::BadAuthenticationMethod);
}

/// Shows [MQTT-4.12.0-5], [MQTT-4.12.1-2].
#[test]
fn a_token_is_renewed_with_auth() {
    let method = || Some(Bytes::from("token"));
    let with = |data: Option<&'static str>| Connect {
        user_name: Some(Bytes::from("ignored")),
        authentication_method: method(),
        authentication_data: data.map(Bytes::from),
        ..connect(V5)
    };
    assert_refused(with(None), ReasonCode::BadUserNameOrPassword);
    let (mut harness, effects) = first(with(Some("t1")));
    let [Effect::Authenticated(authenticated)] = &effects[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(authenticated.user_name, None);
    assert_eq!(authenticated.password.as_deref(), Some(&b"t1"[..]));
    let effects = harness.register(RegisterResult::Registered(Registered::default()));
    let [Effect::Send(Packet::ConnAck(connack))] = &effects[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(connack.authentication_method, method());
    let auth = |reason, data: &'static str| {
        Packet::Auth(Auth {
            reason,
            authentication_method: method(),
            authentication_data: Some(Bytes::from(data)),
            ..Auth::default()
        })
    };
    let renew = auth(ReasonCode::ReAuthenticate, "t2");
    assert_eq!(harness.packet(renew.clone()), [Effect::Renew(Bytes::from("t2"))]);
    let mut effects = Vec::new();
    harness.connection.on_renewed(Ok(None), &mut effects);
    let [Effect::Send(Packet::Auth(answer))] = &effects[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(
        (answer.reason, &answer.authentication_method),
        (ReasonCode::Success, &method())
    );
    assert_eq!(harness.packet(renew.clone()).len(), 1);
    let disconnected = |effects: &[Effect], expected: ReasonCode| matches!(effects, [Effect::Send(Packet::Disconnect(sent)), Effect::Close(_)] if sent.reason == expected);
    effects.clear();
    harness.connection.on_renewed(Err("wrong"), &mut effects);
    assert!(disconnected(&effects, ReasonCode::NotAuthorized), "{effects:?}");

    for (first_packet, second) in [
        (auth(ReasonCode::ContinueAuthentication, "t2"), None),
        (renew.clone(), Some(renew)),
    ] {
        let (mut harness, _) = first(with(Some("t1")));
        harness.register(RegisterResult::Registered(Registered::default()));
        let mut effects = harness.packet(first_packet);
        if let Some(second) = second {
            effects = harness.packet(second);
        }
        assert!(disconnected(&effects, ReasonCode::ProtocolError), "{effects:?}");
    }
}

/// The driver checks the credentials.
/// Shows [MQTT-3.1.4-2].
#[test]
fn credentials() {
    let named = Connect {
        user_name: Some(Bytes::from("u")),
        password: Some(Bytes::from("p")),
        ..connect(V5)
    };
    let (mut harness, effects) = first(named);
    let [Effect::Authenticated(authenticated)] = &effects[..] else {
        panic!("{effects:?}")
    };
    assert_eq!(authenticated.user_name.as_deref(), Some(&b"u"[..]));
    assert_eq!(authenticated.password.as_deref(), Some(&b"p"[..]));
    let reason = ReasonCode::BadUserNameOrPassword;
    assert_connack_and_close(
        &harness.register(RegisterResult::Refused(reason, String::new())),
        reason,
    );
}

/// Contract: a node that is temporarily unavailable closes without CONNACK; a CONNACK that refuses the client has a
/// reason code.
#[test]
fn unavailable_closes_without_connack() {
    for version in [V5, V3] {
        let (mut harness, _) = first(connect(version));
        assert_eq!(harness.register(RegisterResult::Unavailable), [lost()]);
        assert_eq!(harness.register(registered()), []);

        let (mut harness, _) = first(connect(version));
        let effects = harness.register(RegisterResult::Refused(ReasonCode::QuotaExceeded, "full".to_owned()));
        assert_connack_and_close(&effects, ReasonCode::QuotaExceeded);
    }
}

#[test]
fn annotations_on_request() {
    let user_properties = vec![user_property("banyan-annotate", "on")];
    let (harness, effects) = first(Connect {
        user_properties,
        ..connect(V5)
    });
    assert_matches!(&effects[..], [Effect::Authenticated(authenticated)] if authenticated.annotate);
    assert!(harness.connection.annotates());
}

/// [MQTT-3.1.4-6] and §3.1.4: packets received before CONNACK is sent wait for it.
/// Shows [MQTT-3.2.0-1], [MQTT-3.12.4-1].
#[test]
fn packets_behind_connect_wait_for_connack() {
    let mut harness = Harness::accepted(ConnectionSettings::default());
    let mut bytes = BytesMut::new();
    encode(&Packet::Connect(Box::new(connect(V5))), V5, &mut bytes);
    encode(&Packet::PingReq, V5, &mut bytes);
    let mut out = Vec::new();
    harness.connection.on_bytes(&mut bytes, 0, &mut out);
    assert_matches!(out[..], [Effect::Authenticated(_)]);
    assert_eq!(&bytes[..], [0xC0, 0]);
    harness.register(registered());
    out.clear();
    harness.connection.on_bytes(&mut bytes, 0, &mut out);
    assert_eq!(out, [send(Packet::PingResp)]);
    assert!(bytes.is_empty());
}

/// [MQTT-3.1.2-1], [MQTT-3.1.2-2]: for an unsupported version, the server sends the CONNACK that all versions
/// understand.
#[test]
fn other_versions() {
    let mut harness = Harness::accepted(ConnectionSettings::default());
    let mut bytes = BytesMut::from(&[0x10, 13, 0, 4, b'M', b'Q', b'T', b'T', 9, 2, 0, 60, 0, 1, b'x'][..]);
    let mut out = Vec::new();
    harness.connection.on_bytes(&mut bytes, 0, &mut out);
    assert_connack_and_close(&out, ReasonCode::UnsupportedProtocolVersion);
}

/// [MQTT-3.2.2-19]: the reason string is omitted if it exceeds the client's Maximum Packet Size.
#[test]
fn connack_fits_into_the_packet_size_of_the_client() {
    let method = Some(Bytes::from("x"));
    let tiny = Connect {
        authentication_method: method.clone(),
        maximum_packet_size: Some(10),
        ..connect(V5)
    };
    let (_, effects) = first(tiny);
    let connack = ConnAck {
        reason: ReasonCode::BadAuthenticationMethod,
        ..ConnAck::default()
    };
    assert_eq!(effects, [send(Packet::ConnAck(Box::new(connack))), lost()]);
    // Even the shortest CONNACK is too large: nothing is sent.
    let (_, effects) = first(Connect {
        authentication_method: method,
        maximum_packet_size: Some(1),
        ..connect(V5)
    });
    assert_eq!(effects, [lost()]);
}

/// [MQTT-3.1.2-21], [MQTT-3.2.2-22]: Server Keep Alive is sent only to 5.0 clients, and then applies.
#[test]
fn server_keep_alive() {
    let settings = ConnectionSettings {
        keep_alive_max_s: 100,
        ..Default::default()
    };
    for (version, keep_alive_s, told, deadline_ms) in [
        (V5, 60, None, Some(90_000)),
        (V5, 101, Some(100), Some(150_000)),
        (V5, 0, Some(100), Some(150_000)),
        (V3, 101, None, Some(151_500)),
        (V3, 0, None, None),
    ] {
        let mut harness = Harness::accepted(settings.clone());
        harness.packet(Packet::Connect(Box::new(Connect {
            keep_alive_s,
            ..connect(version)
        })));
        let Effect::Send(Packet::ConnAck(connack)) = &harness.register(registered())[0] else {
            panic!()
        };
        assert_eq!(
            (connack.server_keep_alive_s, harness.connection.deadline_ms()),
            (told, deadline_ms)
        );
    }
}

/// [MQTT-3.1.2-28]: Response Information is sent only on request.
#[test]
fn response_information_only_on_request() {
    for (asks, told) in [(true, Some("own")), (false, None)] {
        let mut harness = Harness::accepted(ConnectionSettings::default());
        harness.packet(Packet::Connect(Box::new(Connect {
            request_response_information: asks,
            ..connect(V5)
        })));
        let registered = RegisterResult::Registered(Registered {
            reply_topic: Some("own".to_owned()),
            ..Registered::default()
        });
        let Effect::Send(Packet::ConnAck(connack)) = &harness.register(registered)[0] else {
            panic!()
        };
        assert_eq!(connack.response_information.as_deref(), told);
    }
}

/// MQTT 3.1 is handled as 3.1.1, but requires a client identifier: return code 2.
#[test]
fn mqtt_3_1() {
    for (id, refused) in [(&b"x"[..], false), (b"", true)] {
        let mut harness = Harness::accepted(ConnectionSettings::default());
        let mut bytes = BytesMut::from(&b"\x10\x0e\x00\x06MQIsdp\x03\x02\x00\x3c\x00"[..]);
        bytes.extend_from_slice(&[id.len() as u8]);
        bytes.extend_from_slice(id);
        bytes[1] += id.len() as u8;
        let mut out = Vec::new();
        harness.connection.on_bytes(&mut bytes, 0, &mut out);
        if refused {
            assert_connack_and_close(&out, ReasonCode::ClientIdentifierNotValid);
            assert_eq!(ReasonCode::ClientIdentifierNotValid.to_connect_return_code(), 2);
        } else {
            assert_matches!(&out[..], [Effect::Authenticated(accepted)] if accepted.version == V3);
        }
    }
}

/// The default CONNECT of a Mosquitto bridge: the level of 3.1.1 or 3.1 with bit 7. Its subscriptions get No Local and
/// Retain As Published; shared ones cannot have No Local [MQTT-3.8.3-4].
#[test]
fn mosquitto_bridges() {
    let connects = [
        &b"\x10\x0d\x00\x04MQTT\x84\x02\x00\x3c\x00\x01b"[..],
        &b"\x10\x0f\x00\x06MQIsdp\x83\x02\x00\x3c\x00\x01b"[..],
    ];
    for connect in connects {
        let mut harness = Harness::accepted(ConnectionSettings::default());
        let mut out = Vec::new();
        harness.connection.on_bytes(&mut BytesMut::from(connect), 0, &mut out);
        assert_matches!(&out[..], [Effect::Authenticated(accepted)] if accepted.version == V3);
        assert_eq!(
            harness.register(registered()),
            [send(Packet::ConnAck(Box::default()))],
            "return code 0"
        );
        let request = requested(&harness.subscribe(subscribe(1, &["a/#", "$share/g/a"])));
        let options: Vec<_> = request
            .subscriptions
            .iter()
            .map(|new| new.subscription.options)
            .map(|options| (options.no_local, options.retain_as_published))
            .collect();
        assert_eq!(options, [(true, true), (false, true)]);
    }
}

/// A bridge publishes its connection state to `$SYS/broker/connection/CLIENT_ID/state`, with a retained message and a
/// will (`notifications` in mosquitto.conf).
#[test]
fn bridge_can_publish_its_connection_state() {
    for (topic, is_allowed) in [
        ("$SYS/broker/connection/office.bridge/state", true),
        ("$SYS/broker/connection/state", false),
        ("$SYS/broker/connection//state", false),
        ("$SYS/broker/connection/office.bridge", false),
        ("$SYS/broker/uptime", false),
    ] {
        let will = Will {
            topic: Bytes::from(topic),
            payload: Bytes::from("0"),
            qos: QoS::AtLeastOnce,
            retain: true,
            delay_s: 0,
            message_expiry_s: None,
            metadata: Metadata::empty(),
        };
        let (_, effects) = first(Connect {
            will: Some(will),
            ..connect(V3)
        });
        let is_taken = matches!(effects[..], [Effect::Authenticated(_)]);
        assert_eq!(is_taken, is_allowed, "{topic} as a will");
        let mut harness = Harness::connected(V5);
        let effects = harness.packet(Packet::Publish(Box::new(put(topic, 1))));
        let is_taken = matches!(effects[..], [Effect::Propose { .. }]);
        assert_eq!(is_taken, is_allowed, "{topic}");
    }
}
