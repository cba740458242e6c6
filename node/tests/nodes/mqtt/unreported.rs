//! Refused messages of MQTT 3.1.1, which has no negative acknowledgement.

use banyan_mqtt::packet::{Packet, ProtocolVersion, QoS};
use banyan_testing::client::{ANSWER_TIMEOUT, ConnectOptions, message};
use banyan_testing::packets::state;
use banyan_testing::wait::until;

use crate::in_process::Node;
use crate::security::{ADMIN, By, add_user, get, login, secured};
use crate::sinks::{await_alarm, ctl};

/// Shows 3.1.1 [MQTT-3.3.5-2].
#[test]
fn the_connection_ends_in_place_of_the_acknowledgement() {
    let node = Node::start();
    let (deep, long) = (["a"; 40].join("/"), "a".repeat(1_100));
    for (topic, qos) in [
        ("$aws/things/1", QoS::AtLeastOnce),
        (&deep, QoS::ExactlyOnce),
        (&long, QoS::AtLeastOnce),
    ] {
        let client_id = format!("pump-{}", topic.len());
        let mut pump = node.client_of(ProtocolVersion::V3, &client_id);
        for mut publish in [
            state("before", "1"),
            message(topic, "1", qos, true),
            state("after", "1"),
        ] {
            publish.packet_id = Some(pump.next_packet_id());
            pump.queue(&Packet::Publish(Box::new(publish)));
        }
        pump.flush().unwrap();
        let answers = Vec::from_iter(std::iter::from_fn(|| pump.receive(ANSWER_TIMEOUT).ok()));
        assert!(matches!(answers[..], [Packet::PubAck(_)]), "{answers:?}");
        let ends = ctl(&node, &format!("session ends {client_id}")).stdout;
        assert!(ends.contains("refused") && ends.contains(&topic[..13]), "{ends}");
    }
}

#[test]
fn a_forbidden_message_closes_once_and_then_raises_an_alarm() {
    let node = secured();
    add_user(&node, "pump", &["allow write pump/#"]);
    let mut options = login("pump-7", By::User("pump"));
    options.connect.version = ProtocolVersion::V3;
    assert!(node.connect(&options).publish(state("valve/1", "open")).is_err());

    let mut pump = node.connect(&options);
    pump.write("valve/1", "open");
    pump.write("pump/1", "on");
    until("the alarm", ANSWER_TIMEOUT, || {
        let status = get(&node, ADMIN, "/v1/cluster").ok().json();
        let alarm = status["alarms"]
            .as_array()?
            .iter()
            .find(|alarm| alarm["kind"] == "writes-dropped")?;
        let detail = alarm["detail"].as_str()?;
        (detail.contains("pump-7") && detail.contains("valve/1")).then_some(())
    });
}

#[test]
fn a_bridge_stays_connected() {
    let node = Node::start();
    let mut options = ConnectOptions::v3("site");
    options.connect.is_bridge = true;
    let mut bridge = node.connect(&options);
    bridge.write("$aws/things/1", "1");
    bridge.write("a", "1");
    await_alarm(&node, "$aws/things/1", true);
}

#[test]
fn no_other_node_closes_the_client_again() {
    let nodes = Node::three();
    let is_closed = |node: &Node| {
        node.client_of(ProtocolVersion::V3, "pump")
            .publish(state("$aws/1", "1"))
            .is_err()
    };
    assert!(is_closed(&nodes[0]));
    // This request follows the announcement to each node.
    ctl(&nodes[0], "session ends pump");
    assert_eq!(nodes.each_ref().map(is_closed), [false; 3]);
}
