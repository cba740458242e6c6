//! A Mosquitto bridge with the defaults of its manual (mosquitto.conf, "Configuring bridges"): `try_private true`,
//! `cleansession false`, `notifications true`.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::process::{Child, Command, Stdio};

use banyan_mqtt::ReasonCode;
use banyan_mqtt::packet::{Packet, ProtocolVersion, QoS};
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ClientError, ConnectOptions, SubscribeOptions, message};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::ports::ReservedPort;
use banyan_testing::wait;

use super::{follow, next_parts};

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
                assert_eq!(next_parts(&mut bridge), (topic("while away"), "x".to_owned(), true));
            }
            bridge.write(&topic("own"), "echo");
            other.write(&topic("state"), "on");
            let event = message(&topic("event"), "rang", QoS::AtLeastOnce, false);
            other.publish(event).expect("PUBACK");
            assert_eq!(
                next_parts(&mut bridge),
                (topic("state"), "on".to_owned(), true),
                "node {node}"
            );
            assert_eq!(
                next_parts(&mut bridge),
                (topic("event"), "rang".to_owned(), false),
                "node {node}"
            );
        }
        // Ends the session, so that the next protocol name starts without subscriptions.
        let clean = ConnectOptions::v3("office.bridge");
        Client::connect_soon(cluster.mqtt(0), &clean).disconnect();
    }
}

/// The Mosquitto process, killed on drop.
struct Mosquitto {
    child: Child,
    address: SocketAddr,
    _port: ReservedPort,
    _dir: tempfile::TempDir,
}

impl Mosquitto {
    /// Starts Mosquitto with a bridge to `remote`.
    fn start(remote: SocketAddr) -> Self {
        let program = ["/usr/sbin/mosquitto", "mosquitto"]
            .into_iter()
            .find(|program| Command::new(program).arg("-h").output().is_ok())
            .expect("the program mosquitto is missing: apt install mosquitto");
        let port = ReservedPort::new();
        let dir = tempfile::tempdir().expect("a directory");
        let config = dir.path().join("mosquitto.conf");
        let number = port.number();
        let lines = format!(
            "listener {number} 127.0.0.1\nallow_anonymous true\n\
             connection office\naddress {remote}\ntopic in/# in\ntopic out/# out\ntopic both/# both\n"
        );
        fs::write(&config, lines).expect("a configuration");
        let child = Command::new(program)
            .arg("-c")
            .arg(&config)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("mosquitto starts");
        Self {
            child,
            address: (Ipv4Addr::LOCALHOST, number).into(),
            _port: port,
            _dir: dir,
        }
    }

    fn client(&self, client_id: &str) -> Client {
        wait::until("mosquitto", READY_TIMEOUT, || {
            Client::connect(self.address, &ConnectOptions::v3(client_id)).ok()
        })
    }
}

impl Drop for Mosquitto {
    fn drop(&mut self) {
        let _already_gone = self.child.kill();
        let _status = self.child.wait();
    }
}

fn parts(topic: &str, payload: &str, retain: bool) -> (String, String, bool) {
    (topic.to_owned(), payload.to_owned(), retain)
}

/// The directions `in`, `out` and `both`, retained messages, no loops, and the notification of the bridge.
#[test]
fn mosquitto_bridge_in_both_directions() {
    let cluster = Cluster::start(3, &[]);
    let mut banyan = Client::connect_soon(cluster.mqtt(1), &ConnectOptions::v5("banyan side"));
    banyan.write("in/before", "1");
    banyan.write("both/before", "2");
    let mosquitto = Mosquitto::start(cluster.mqtt(0));
    let as_published =
        |filter: &str| SubscribeOptions::new(filter).each_filter(|filter| filter.retain_as_published = true);

    // Retained messages are transferred as soon as the bridge subscribes, those of `both` last.
    let mut office = mosquitto.client("office side");
    follow(&mut office, "both/#");
    assert_eq!(next_parts(&mut office).0, "both/before");
    follow(&mut office, "in/#");
    assert_eq!(next_parts(&mut office), parts("in/before", "1", true));

    follow(&mut banyan, "$SYS/broker/connection/#");
    let (topic, payload, retain) = next_parts(&mut banyan);
    let is_state = |topic: &str| topic.contains("office") && topic.ends_with("/state");
    assert!(is_state(&topic), "{topic}");
    assert_eq!((payload.as_str(), retain), ("1", true));

    for filter in ["out/#", "both/#"] {
        banyan.subscribe(&as_published(filter)).expect("SUBACK");
    }
    assert_eq!(next_parts(&mut banyan), parts("both/before", "2", true));
    office.write("out/1", "a");
    assert_eq!(next_parts(&mut banyan), parts("out/1", "a", true));
    banyan.write("in/1", "b");
    assert_eq!(next_parts(&mut office), parts("in/1", "b", false));
    // Retained on the Mosquitto side too.
    let mut later = mosquitto.client("later");
    follow(&mut later, "in/1");
    assert_eq!(next_parts(&mut later), parts("in/1", "b", true));

    // Each message arrives once on each side: an echo would arrive before the response of the other side.
    office.write("both/1", "c");
    assert_eq!(next_parts(&mut office), parts("both/1", "c", false));
    assert_eq!(next_parts(&mut banyan), parts("both/1", "c", true));
    banyan.write("both/2", "d");
    assert_eq!(next_parts(&mut banyan), parts("both/2", "d", true));
    assert_eq!(next_parts(&mut office), parts("both/2", "d", false));
    office.write("both/end", "e");
    assert_eq!(next_parts(&mut office), parts("both/end", "e", false));
    assert_eq!(next_parts(&mut banyan), parts("both/end", "e", true));

    drop(mosquitto);
    let (topic, payload, _) = next_parts(&mut banyan);
    assert_eq!((is_state(&topic), payload.as_str()), (true, "0"), "its will");
}
