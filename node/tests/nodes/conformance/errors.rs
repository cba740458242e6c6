//! Errors: the exact bytes of the response, nothing after them, and the client can read them before the close.

use banyan_mqtt::packet::ProtocolVersion;
use banyan_testing::client::ConnectOptions;

use super::{NOTHING, Raw, connect_bytes, field, framed, kept};
use crate::in_process::Node;

/// Description, bytes sent, and the reason code of 5.0.
type Row = (&'static str, Vec<u8>, u8);

/// The response to a connected client that sends `bytes` followed by more data, which must not prevent it from reading
/// the response.
fn answer(node: &Node, level: u8, bytes: &[u8]) -> Vec<u8> {
    let mut raw = Raw::open(node.mqtt());
    raw.send(&connect_bytes(level, 0b0000_0010, &field("c")));
    assert_eq!(raw.packet()[2..4], [0, 0], "CONNACK 0x00");
    let more = [0xC0, 0].repeat(8 * 1024); // PINGREQs, of which none is answered
    raw.send(&[bytes, &more].concat());
    raw.rest()
}

/// Asserts that each input is answered with DISCONNECT and its reason code, then closed, with nothing else.
fn check(rows: Vec<Row>) {
    let node = Node::start();
    for (what, bytes, code) in rows {
        let answer = answer(&node, 5, &bytes);
        assert_eq!((answer[0], answer[2]), (0xE0, code), "{what}: {answer:02X?}");
        assert_eq!(
            answer.len(),
            2 + usize::from(answer[1]),
            "{what}: data after DISCONNECT"
        );
    }
}

/// PUBLISH of QoS 0 to topic "t" with `properties`.
fn publish(properties: &[u8]) -> Vec<u8> {
    framed(0x30, &[&field("t")[..], &[properties.len() as u8], properties].concat())
}

/// SUBSCRIBE to one filter with these options.
fn subscribe(filter: &str, options: u8) -> Vec<u8> {
    framed(0x82, &[&[0, 1, 0][..], &field(filter), &[options]].concat())
}

/// Packets that cannot be parsed are answered with 0x81.
/// Shows [MQTT-1.5.4-1], [MQTT-3.3.1-4], [MQTT-3.8.3-5], [MQTT-4.13.1-1].
#[test]
fn malformed_packets_get_disconnect_before_close() {
    check(vec![
        ("packet type 0", vec![0, 0], 0x81),
        (
            "Remaining Length of five bytes",
            vec![0x30, 0x80, 0x80, 0x80, 0x80, 1],
            0x81,
        ),
        ("Remaining Length with a redundant byte", vec![0xC0, 0x80, 0], 0x81),
        ("flags of PUBREL", vec![0x60, 2, 0, 1], 0x81),
        ("flags of SUBSCRIBE", vec![0x80, 2, 0, 1], 0x81),
        ("flags of DISCONNECT", vec![0xE1, 0], 0x81),
        ("QoS 3", framed(0x36, &[0, 1, b't', 0, 1, 0]), 0x81),
        ("a UTF-16 surrogate", framed(0x30, &[0, 3, 0xED, 0xA0, 0x80, 0]), 0x81),
        ("U+0000", framed(0x30, &[0, 1, 0, 0]), 0x81),
        ("packet identifier 0", framed(0x32, &[0, 1, b't', 0, 0, 0]), 0x81),
        ("reserved subscription options", subscribe("t", 0b0100_0000), 0x81),
        ("unknown property", publish(&[0x7F, 0]), 0x81),
        ("property of another packet type", publish(&[0x1F, 0, 0]), 0x81),
        ("bytes after the last field", framed(0x40, &[0, 1, 0, 0, 0]), 0x81),
    ]);
}

/// Packets that are well-formed but not allowed are answered with the code that the standard requires, mostly 0x82.
/// Shows [MQTT-3.1.0-2], [MQTT-3.3.2-2], [MQTT-3.8.3-2], [MQTT-3.8.3-4], [MQTT-3.10.3-2], [MQTT-3.14.4-1],
/// [MQTT-3.14.4-2], [MQTT-4.12.0-7], [MQTT-4.13.1-1], [MQTT-4.13.2-1].
#[test]
fn protocol_errors_get_disconnect_before_close() {
    check(vec![
        ("a second CONNECT", connect_bytes(5, 2, &field("c")), 0x82),
        ("CONNACK from a client", framed(0x20, &[0, 0, 0]), 0x82),
        ("SUBACK from a client", framed(0x90, &[0, 1, 0, 0]), 0x82),
        ("PINGRESP from a client", vec![0xD0, 0], 0x82),
        (
            "AUTH without a method",
            framed(0xF0, &[0x19, 4, 0x15, 0, 1, b'x']),
            0x82,
        ),
        ("SUBSCRIBE without a filter", framed(0x82, &[0, 1, 0]), 0x82),
        ("UNSUBSCRIBE without a filter", framed(0xA2, &[0, 1, 0]), 0x82),
        (
            "No Local on a shared subscription",
            subscribe("$share/g/t", 0b0000_0101),
            0x82,
        ),
        ("Retain Handling 3", subscribe("t", 0b0011_0000), 0x82),
        ("requested QoS 3", subscribe("t", 3), 0x82),
        (
            "subscription identifier 0",
            framed(0x82, &[&[0, 1, 2, 0x0B, 0][..], &field("t"), &[0]].concat()),
            0x82,
        ),
        ("subscription identifier from a client", publish(&[0x0B, 1]), 0x82),
        ("duplicate property", publish(&[0x01, 0, 0x01, 0]), 0x82),
        ("payload format 2", publish(&[0x01, 2]), 0x82),
        ("wildcard in the response topic", publish(&[0x08, 0, 1, b'#']), 0x82),
        ("neither topic nor alias", framed(0x30, &[0, 0, 0]), 0x82),
        ("unknown topic alias", framed(0x30, &[0, 0, 3, 0x23, 0, 1]), 0x82),
        ("topic alias 0", publish(&[0x23, 0, 0]), 0x94),
        ("topic alias 17, maximum 16", publish(&[0x23, 0, 17]), 0x94),
        (
            "wildcard in the topic",
            framed(0x30, &[&field("a/+")[..], &[0]].concat()),
            0x90,
        ),
        (
            "longer than Maximum Packet Size",
            vec![0x30, 0xFF, 0xFF, 0xFF, 0x7F],
            0x95,
        ),
        (
            "session expiry in DISCONNECT, but not in CONNECT",
            framed(0xE0, &[0, 5, 0x11, 0, 0, 0, 1]),
            0x82,
        ),
    ]);
}

/// 3.1.1 has no DISCONNECT from the server: all of these close the connection without a response.
/// Shows 3.1.1 [MQTT-1.5.3-1], [MQTT-1.5.3-2], [MQTT-2.2.2-2], [MQTT-3.1.0-2], [MQTT-3.3.1-4], [MQTT-3.3.2-2],
/// [MQTT-3.8.3-3], [MQTT-3.8.3-4], [MQTT-3.10.3-2], [MQTT-4.8.0-1].
#[test]
fn mqtt_3_1_1_errors_close_without_disconnect() {
    let node = Node::start();
    let rows: Vec<(&str, Vec<u8>)> = vec![
        ("packet type 0", vec![0, 0]),
        ("AUTH, which is reserved", vec![0xF0, 0]),
        ("flags of PUBREL", vec![0x60, 2, 0, 1]),
        ("flags of SUBSCRIBE", vec![0x80, 2, 0, 1]),
        ("QoS 3", framed(0x36, &[0, 1, b't', 0, 1])),
        ("a UTF-16 surrogate", framed(0x30, &[0, 3, 0xED, 0xA0, 0x80])),
        ("U+0000", framed(0x30, &[0, 1, 0])),
        ("wildcard in the topic", framed(0x30, &field("a/#"))),
        ("empty topic", framed(0x30, &field(""))),
        ("a second CONNECT", connect_bytes(4, 2, &field("c"))),
        ("PINGRESP from a client", vec![0xD0, 0]),
        ("SUBSCRIBE without a filter", framed(0x82, &[0, 1])),
        ("UNSUBSCRIBE without a filter", framed(0xA2, &[0, 1])),
        (
            "requested QoS 3",
            framed(0x82, &[&[0, 1][..], &field("t"), &[3]].concat()),
        ),
        (
            "subscription option of 5.0",
            framed(0x82, &[&[0, 1][..], &field("t"), &[0b0000_1000]].concat()),
        ),
        ("longer than the limit", vec![0x30, 0xFF, 0xFF, 0xFF, 0x7F]),
    ];
    for (what, bytes) in rows {
        assert_eq!(answer(&node, 4, &bytes), NOTHING, "{what}");
    }
}

/// 5.0 is answered with CONNACK, 3.1.1 only if it has a return code for the error; data that is not MQTT gets no
/// response.
/// Shows [MQTT-3.1.4-1]; 3.1.1 [MQTT-3.1.2-1], [MQTT-3.1.2-2], [MQTT-3.1.2-3], [MQTT-3.1.4-1], [MQTT-3.2.2-6].
#[test]
fn malformed_connect_is_refused() {
    let node = Node::start();
    let answer = |bytes: &[u8]| {
        let mut raw = Raw::open(node.mqtt());
        raw.send(bytes);
        raw.rest()
    };
    let named = |name: &str, level| framed(0x10, &[&field(name)[..], &[level, 2, 0, 60, 0], &field("c")].concat());
    assert_eq!(answer(&named("HTTP", 5)), NOTHING, "another protocol");
    assert_eq!(answer(&named("MQTT", 3)), [0x20, 2, 0, 1], "an older level");
    assert_eq!(answer(&named("MQTT", 6))[..4][2..], [0, 0x84], "a newer level");
    for flags in [0b0000_0011, 0b0000_1010, 0b0010_0010, 0b0001_1110] {
        let payload = [field("c"), vec![0], field("w"), field("x")].concat();
        assert_eq!(answer(&connect_bytes(4, flags, &payload)), NOTHING, "{flags:08b}");
        assert_eq!(
            answer(&connect_bytes(5, flags, &payload))[..4][2..],
            [0, 0x81],
            "{flags:08b}"
        );
    }
    assert_eq!(answer(&connect_bytes(4, 2, &[])), NOTHING, "no client identifier");
    assert_eq!(
        answer(&connect_bytes(4, 2, &[0, 1, 0xFF])),
        NOTHING,
        "client identifier that is not UTF-8"
    );
}

/// CONNECT with an authentication method, which is not configured here.
fn with_method(client_id: &str) -> Vec<u8> {
    let properties = [&[0x15][..], &field("x")].concat();
    let head = [&field("MQTT")[..], &[5, 0, 0, 60, properties.len() as u8], &properties].concat();
    framed(0x10, &[head, field(client_id)].concat())
}

/// Packets after a refused CONNECT are not processed.
/// Shows [MQTT-3.1.4-6]; 3.1.1 [MQTT-3.1.4-5].
#[test]
fn packets_after_refused_connect_are_ignored() {
    let node = Node::start();
    for (connect, publish) in [
        (
            with_method("c"),
            framed(0x31, &[&field("refused")[..], &[0], b"x"].concat()),
        ),
        (
            connect_bytes(4, 0, &field("")),
            framed(0x31, &[&field("refused")[..], b"x"].concat()),
        ),
    ] {
        let mut raw = Raw::open(node.mqtt());
        raw.send(&[connect, publish].concat());
        let rest = raw.rest();
        assert_eq!(rest.len(), 2 + usize::from(rest[1]), "one CONNACK");
        node.client("fence").write("fence", "");
        assert_eq!(node.topic_status("refused"), 404);
    }
}

/// CONNACK with a failure code: Session Present is 0 although a session exists, the property length is valid, and the
/// connection is closed.
/// Shows [MQTT-2.2.2-1], [MQTT-3.2.2-6], [MQTT-3.2.2-7], [MQTT-4.12.0-1], [MQTT-4.13.2-1]; 3.1.1 [MQTT-3.2.2-4],
/// [MQTT-3.2.2-5].
#[test]
fn refusing_connack_has_no_session_present_and_closes() {
    let node = Node::start();
    node.connect(&kept(ConnectOptions::new(ProtocolVersion::V5, "s")))
        .disconnect();
    let mut raw = Raw::open(node.mqtt());
    raw.send(&with_method("s"));
    let rest = raw.rest();
    assert_eq!((rest[0], rest[2], rest[3]), (0x20, 0, 0x8C));
    assert_eq!(usize::from(rest[4]), rest.len() - 5, "the length of the properties");
    assert_eq!(rest.len(), 2 + usize::from(rest[1]));
    let mut raw = Raw::open(node.mqtt());
    raw.send(&connect_bytes(4, 0, &field("")));
    assert_eq!(raw.rest(), [0x20, 2, 0, 2]);
}
