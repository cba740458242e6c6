//! The packets of one connection take effect in their order, although only some of them go through the log.

use std::time::Duration;

use banyan_mqtt::packet::{Packet, ProtocolVersion, Publish, QoS, Unsubscribe};
use banyan_testing::client::{Client, ConnectOptions, SubscribeOptions, message};
use banyan_testing::packets::{VERSIONS, ack, event, state, subscribe_packet};

use crate::in_process::Node;

const ROUNDS: u16 = 50;
const PATIENCE: Duration = Duration::from_secs(30);

fn qos_0(topic: &str, payload: impl AsRef<[u8]>, retain: bool) -> Packet {
    packet(message(topic, payload, QoS::AtMostOnce, retain))
}

fn packet(publish: Publish) -> Packet {
    Packet::Publish(Box::new(publish))
}

/// Sends `packets` with one write.
fn send(client: &mut Client, packets: impl IntoIterator<Item = Packet>) {
    packets.into_iter().for_each(|packet| client.queue(&packet));
    client.flush().unwrap();
}

/// A clean and a persistent session of each version.
fn sessions(node: &Node) -> impl Iterator<Item = (String, Client)> {
    let kinds = VERSIONS
        .into_iter()
        .flat_map(|version| [(version, true), (version, false)]);
    kinds.map(|(version, is_clean)| {
        let name = format!("{version:?}-{is_clean}");
        let mut options = ConnectOptions::new(version, &name);
        options.connect.clean_start = is_clean;
        options.connect.session_expiry_s = (!is_clean && version == ProtocolVersion::V5).then_some(60);
        (name, node.connect(&options))
    })
}

/// Values and events of QoS 0 on one topic keep their order at every node [MQTT-4.6.0-5], [MQTT-4.6.0-6].
/// Shows 3.1.1 [MQTT-4.6.0-5], [MQTT-4.6.0-6].
#[test]
fn values_and_events_of_qos_0_keep_their_order() {
    let nodes = Node::three();
    for (at, node) in nodes.iter().enumerate() {
        let topic = format!("mixed/{at}");
        let mut subscribers = nodes
            .each_ref()
            .map(|node| node.client(&format!("reader-{}", node.mqtt().port())));
        subscribers.iter_mut().for_each(|client| drop(client.follow(&topic)));
        let mut publisher = node.client_of(VERSIONS[at % 2], "publisher");
        let mut expect = |payloads: &[String]| {
            for subscriber in &mut subscribers {
                payloads
                    .iter()
                    .for_each(|payload| drop(subscriber.expect(&topic, payload)));
            }
        };
        for round in 0..ROUNDS {
            let payloads = ["value", "event", "second event"].map(|kind| format!("{kind} {round}"));
            send(
                &mut publisher,
                payloads
                    .iter()
                    .map(|payload| qos_0(&topic, payload, payload.starts_with('v'))),
            );
            expect(&payloads);
            // The publisher's node has answered the write, which another node may not have applied yet.
            publisher.put(state(&topic, &payloads[0]));
            send(&mut publisher, [qos_0(&topic, &payloads[1], false)]);
            expect(&payloads[..2]);
        }
    }
}

#[test]
fn events_leave_the_log_again_after_a_write() {
    const COUNT: u64 = 20_000;
    let node = Node::start();
    let mut publisher = node.client("publisher");
    let events = (0..COUNT).map(|number| qos_0("reading", number.to_string(), false));
    let before = node.service().reader().local().revision;
    send(&mut publisher, [qos_0("online", "1", true)].into_iter().chain(events));
    publisher.put(event("end", ""));
    let logged = node.service().reader().local().revision - before;
    assert!((3..COUNT / 4).contains(&logged), "{logged}");
}

#[test]
fn a_message_reaches_the_subscription_before_it() {
    let nodes = Node::three();
    for (name, mut client) in sessions(&nodes[1]) {
        for round in 0..ROUNDS / 10 {
            for (qos, retain) in [
                (QoS::AtMostOnce, false),
                (QoS::AtMostOnce, true),
                (QoS::AtLeastOnce, false),
            ] {
                let topic = format!("{name}/{round}/{qos:?}/{retain}");
                let mut publish = message(&topic, "own", qos, retain);
                publish.packet_id = (qos > QoS::AtMostOnce).then(|| client.next_packet_id());
                let subscribe = subscribe_packet(&SubscribeOptions::new(&topic), client.next_packet_id());
                send(&mut client, [subscribe, packet(publish)]);
                assert!(!client.expect(&topic, "own").retain, "{topic}");
            }
        }
    }
}

#[test]
fn a_subscription_finds_the_value_before_it() {
    let nodes = Node::three();
    for (name, mut client) in sessions(&nodes[2]) {
        for round in 0..ROUNDS / 10 {
            let topic = format!("{name}/{round}");
            client.write(&topic, "former");
            let subscribe = subscribe_packet(&SubscribeOptions::new(&topic), client.next_packet_id());
            send(&mut client, [qos_0(&topic, "latest", true), subscribe]);
            assert!(client.expect(&topic, "latest").retain, "{topic}");
        }
    }
}

#[test]
fn a_group_gets_no_event_through_the_member_that_has_left_before_it() {
    let node = Node::start();
    let (mut leaving, mut staying) = (node.client("leaving"), node.client("staying"));
    staying.follow("$share/g/job");
    for round in 0..ROUNDS / 10 {
        leaving.follow("$share/g/job");
        let unsubscribe = Packet::Unsubscribe(Unsubscribe {
            packet_id: leaving.next_packet_id(),
            user_properties: Vec::new(),
            filters: vec!["$share/g/job".into()],
        });
        let payloads = ["a", "b"].map(|name| format!("{name} {round}"));
        let jobs = payloads.iter().map(|payload| qos_0("job", payload, false));
        send(&mut leaving, [unsubscribe].into_iter().chain(jobs));
        payloads.iter().for_each(|payload| drop(staying.expect("job", payload)));
    }
}

#[test]
fn an_array_over_http_keeps_its_order() {
    let node = Node::start();
    let mut subscriber = node.client("subscriber");
    subscriber.follow("t");
    let body = r#"[{"topic":"t","payload":"value","qos":0,"retain":true},{"topic":"t","payload":"event","qos":0}]"#;
    let url = format!("http://{}/v1/publish", node.server().http_addresses()[0]);
    banyan_testing::http_client(None)
        .post(url)
        .content_type("application/json")
        .send(body)
        .unwrap();
    subscriber.expect("t", "value");
    subscriber.expect("t", "event");
}

/// The node refuses some messages at once, and the others take a commit [MQTT-4.6.0-2], [MQTT-4.6.0-3].
/// Shows 3.1.1 [MQTT-4.6.0-2], [MQTT-4.6.0-3].
#[test]
fn acknowledgements_follow_their_messages() {
    let node = Node::start();
    for (name, mut client) in sessions(&node) {
        let ids = Vec::from_iter((1..=24).rev());
        let messages = ids.iter().map(|&id| {
            let qos = [QoS::AtLeastOnce, QoS::ExactlyOnce][usize::from(id % 2)];
            // A refusal is known at once, but would end a connection of 3.1.1.
            let is_refused = id % 3 == 0 && name.starts_with("V5");
            let mut publish = message(if is_refused { "$SYS/x" } else { &name }, "x", qos, id % 5 == 0);
            publish.packet_id = Some(id);
            packet(publish)
        });
        send(&mut client, messages);
        for id in ids {
            match client.receive(PATIENCE).unwrap() {
                Packet::PubAck(ack) | Packet::PubRec(ack) => assert_eq!(ack.packet_id, id, "{name}"),
                other => panic!("{other:?}"),
            }
        }
    }
}

/// PUBRELs follow the order of the PUBRECs [MQTT-4.6.0-4]. Another node repeats them, and the other messages, in their first order
/// [MQTT-4.6.0-1]. Shows 3.1.1 [MQTT-4.6.0-1], [MQTT-4.6.0-4].
#[test]
fn repetitions_keep_their_first_order() {
    let nodes = Node::three();
    for version in VERSIONS {
        let topic = format!("{version:?}");
        let mut options = ConnectOptions::new(version, &topic);
        options.connect.clean_start = false;
        options.connect.session_expiry_s = (version == ProtocolVersion::V5).then_some(60);
        let mut client = nodes[0].connect(&options);
        client.subscribed(&SubscribeOptions::new(&topic).each_filter(|filter| filter.qos = QoS::ExactlyOnce));
        let mut publisher = nodes[1].client("publisher");
        let messages = (1..=12).map(|id| {
            let mut publish = message(&topic, id.to_string(), QoS::ExactlyOnce, false);
            publish.packet_id = Some(id);
            packet(publish)
        });
        send(&mut publisher, messages);
        // The identifiers of the next `count` packets, and whether each is a PUBREL.
        let take = |client: &mut Client, count| {
            Vec::from_iter((0..count).map(|_| match client.receive(PATIENCE).unwrap() {
                Packet::Publish(publish) => (publish.packet_id.unwrap(), false),
                Packet::PubRel(ack) => (ack.packet_id, true),
                other => panic!("{other:?}"),
            }))
        };
        let first = take(&mut client, 12);
        let received = Vec::from_iter(first[..5].iter().map(|(id, _)| (*id, true)));
        send(&mut client, received.iter().map(|(id, _)| Packet::PubRec(ack(*id))));
        assert_eq!(take(&mut client, 5), received);
        client.cut();
        assert_eq!(
            take(&mut nodes[2].connect(&options), 12),
            [&received, &first[5..]].concat()
        );
    }
}
