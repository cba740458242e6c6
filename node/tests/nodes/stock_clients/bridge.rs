//! A Mosquitto bridge with the defaults of its manual (mosquitto.conf, "Configuring bridges"): `try_private true`,
//! `cleansession false`, `notifications true`.

use std::net::SocketAddr;

use banyan_mqtt::ReasonCode;
use banyan_mqtt::packet::{Packet, ProtocolVersion, Publish, QoS};
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ClientError, ConnectOptions, message};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::wait;

use super::{follow, next};

/// Connects as a bridge does, with this protocol name and level; returns the connection and Session Present.
fn connect(address: SocketAddr, name: &str, level: u8, client_id: &str) -> (Client, bool) {
    let field = |text: &str| [&(text.len() as u16).to_be_bytes()[..], text.as_bytes()].concat();
    let body = [&field(name)[..], &[level, 0, 0, 60], &field(client_id)].concat();
    let connect = [&[0x10, body.len() as u8][..], &body].concat();
    wait::until("node that takes the bridge", READY_TIMEOUT, || {
        let mut client = Client::open(address, ProtocolVersion::V3).expect("a connection");
        client.queue_bytes(&connect);
        match client.receive(ANSWER_TIMEOUT) {
            Ok(Packet::ConnAck(connack)) if connack.reason == ReasonCode::Success => {
                Some((client, connack.session_present))
            }
            // There is no leader at present.
            Ok(Packet::ConnAck(connack)) if connack.reason == ReasonCode::ServerUnavailable => None,
            Err(ClientError::Closed) => None,
            other => panic!("{name} {level:#x}: {other:?}"),
        }
    })
}

/// Topic, payload and RETAIN.
fn parts(publish: &Publish) -> (String, String, bool) {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (text(&publish.topic), text(&publish.payload), publish.retain)
}

/// Bridges of 3.1.1 and 3.1 are served, do not receive their own messages, and receive RETAIN as published. The same
/// holds after their session resumes on another node without a new SUBSCRIBE.
#[test]
fn bridge_gets_no_echo_and_keeps_retain_flag() {
    let cluster = Cluster::start(3, &[]);
    for (name, level) in [("MQTT", 0x84), ("MQIsdp", 0x83)] {
        let topic = |last: &str| format!("{name}/{last}");
        let mut other = Client::connect_soon(cluster.mqtt(2), &ConnectOptions::v5("other"));
        let (mut bridge, session_present) = connect(cluster.mqtt(0), name, level, "office.bridge");
        assert!(!session_present);
        follow(&mut bridge, &format!("{name}/#"));
        for node in [0, 1] {
            if node == 1 {
                // As with a lost connection.
                drop(bridge);
                other.write(&topic("while away"), "x");
                let present;
                (bridge, present) = connect(cluster.mqtt(node), name, level, "office.bridge");
                assert!(present);
                // Messages whose PUBACK was lost are sent again first. The new one also has DUP if the first node had sent it
                // before it saw the connection close.
                let missed = std::iter::repeat_with(|| next(&mut bridge))
                    .find(|publish| !publish.dup || publish.topic == topic("while away"))
                    .expect("a message");
                assert_eq!(parts(&missed), (topic("while away"), "x".to_owned(), true));
            }
            bridge.write(&topic("own"), "echo");
            other.write(&topic("state"), "on");
            let event = message(&topic("event"), "rang", QoS::AtLeastOnce, false);
            other.publish(event).expect("PUBACK");
            assert_eq!(
                parts(&next(&mut bridge)),
                (topic("state"), "on".to_owned(), true),
                "node {node}"
            );
            assert_eq!(
                parts(&next(&mut bridge)),
                (topic("event"), "rang".to_owned(), false),
                "node {node}"
            );
        }
        // Ends the session, so that the next protocol name starts without subscriptions.
        let clean = ConnectOptions::v3("office.bridge");
        Client::connect_soon(cluster.mqtt(0), &clean).disconnect();
    }
}
