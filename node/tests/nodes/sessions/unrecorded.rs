//! Messages of QoS 1 that are sent before the state records them, and acknowledgements that arrive on a later connection.

use banyan_mqtt::packet::{Ack, Packet, Publish};
use banyan_testing::client::{Client, ConnectOptions, SubscribeOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::event;

use super::{expect_silence, go_away, lose, next_unacknowledged, resume, session, session_once};
use crate::in_process::Node;

const GROUP: &str = "$share/g/a";

/// Acknowledges `message`, and waits until the node has read that.
fn acknowledge(client: &mut Client, message: &Publish) {
    let packet_id = message.packet_id.expect("QoS 1");
    client.queue(&Packet::PubAck(Ack {
        packet_id,
        ..Ack::default()
    }));
    client.send(&Packet::PingReq).expect("PINGREQ");
    (client.await_packet(|packet| matches!(packet, Packet::PingResp).then_some(()))).expect("PINGRESP");
}

#[test]
fn a_worker_gets_its_suback_before_the_messages_that_wait() {
    let node = Node::start();
    let (mut publisher, mut absent) = (node.client("p"), resume(node.mqtt(), &session("absent"), false));
    absent.follow(GROUP);
    go_away(absent, &node, "absent");
    for options in [ConnectOptions::v5("clean"), session("persistent")] {
        publisher.put(event("a", "waiting"));
        let mut worker = Client::connect_soon(node.mqtt(), &options);
        worker.follow(GROUP);
        let after_suback = worker.await_packet(|packet| match packet {
            Packet::Publish(publish) => Some(Publish::clone(publish)),
            _ => None,
        });
        acknowledge(&mut worker, &after_suback.expect("the message"));
        worker.unsubscribe(&[GROUP]);
    }
}

#[test]
fn a_late_acknowledgement_of_a_worker_finishes_no_other_message() {
    let node = Node::start();
    let (mut publisher, mut other) = (node.client("p"), resume(node.mqtt(), &session("other"), false));
    for options in [session("w"), ConnectOptions::v5("w")] {
        let join = || {
            let mut worker = Client::connect_soon(node.mqtt(), &options);
            worker.follow(GROUP);
            worker
        };
        let mut worker = join();
        publisher.put(event("a", "1"));
        let first = next_unacknowledged(&mut worker);
        other.follow(GROUP);
        lose(worker);
        other.expect("a", "1");

        let mut worker = join();
        other.unsubscribe(&[GROUP]);
        publisher.put(event("a", "2"));
        assert_eq!(next_unacknowledged(&mut worker).payload, "2");
        acknowledge(&mut worker, &first);
        other.follow(GROUP);
        lose(worker);
        other.expect("a", "2");
        other.unsubscribe(&[GROUP]);
    }
}

#[test]
fn a_second_acknowledgement_on_a_later_connection_finishes_no_other_message() {
    let node = Node::start();
    let (mut publisher, mut device) = (node.client("p"), resume(node.mqtt(), &session("d"), false));
    device.follow("a");
    publisher.put(event("a", "1"));
    let first = device.expect("a", "1");
    go_away(device, &node, "d");

    let mut device = resume(node.mqtt(), &session("d"), true);
    publisher.put(event("a", "2"));
    let second = next_unacknowledged(&mut device);
    acknowledge(&mut device, &first);
    go_away(device, &node, "d");
    let again = resume(node.mqtt(), &session("d"), true).expect("a", "2");
    assert_eq!(
        (second.dup, again.dup, again.packet_id),
        (false, true, second.packet_id)
    );
}

#[test]
fn a_takeover_repeats_unrecorded_messages_under_their_identifiers() {
    let node = Node::start();
    let (mut publisher, mut device) = (node.client("p"), resume(node.mqtt(), &session("d"), false));
    device.follow("a");
    let sent = ["1", "2", "3"].map(|payload| {
        publisher.put(event("a", payload));
        next_unacknowledged(&mut device)
    });
    acknowledge(&mut device, &sent[0]);
    let shown = session_once(&node, "d", |session| session.counts.as_ref().unwrap().delivered == 1);
    assert_eq!((shown.in_flight, shown.lag_messages), (2, 0));

    let mut successor = resume(node.mqtt(), &session("d"), true);
    for former in &sent[1..] {
        let again = successor.next();
        assert_eq!(
            (&again.payload, again.packet_id, again.dup),
            (&former.payload, former.packet_id, true)
        );
    }
    publisher.put(event("a", "4"));
    assert!(!successor.expect("a", "4").dup);
    go_away(successor, &node, "d");
    assert_eq!(session_once(&node, "d", |_| true).counts.unwrap().delivered, 4);
}

/// The window of a client that does not acknowledge.
const WINDOW: usize = 64;

/// Acknowledges the next `count` messages, and returns those that have DUP.
fn take_repeated(client: &mut Client, count: usize) -> Vec<usize> {
    let messages = (0..count).map(|number| (number, client.expect("a", &number.to_string())));
    Vec::from_iter(messages.filter(|(_, message)| message.dup).map(|(number, _)| number))
}

/// Shows [MQTT-3.3.1-1]; 3.1.1 [MQTT-3.3.1-1].
#[test]
fn after_a_takeover_only_the_messages_that_were_sent_have_dup() {
    let cluster = Cluster::start(3, &[]);
    let mut publisher = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("p"));
    for (client_id, path) in [("same node", &[0][..]), ("other node", &[1]), ("twice", &[1, 2])] {
        let mut device = resume(cluster.mqtt(0), &session(client_id), false);
        device.follow("a");
        (0..200).for_each(|number| drop(publisher.put(event("a", number.to_string()))));
        let mut displaced = Vec::new();
        for node in path {
            (0..WINDOW).for_each(|_| drop(next_unacknowledged(&mut device)));
            let successor = resume(cluster.mqtt(*node), &session(client_id), true);
            displaced.push(std::mem::replace(&mut device, successor));
        }
        assert_eq!(
            take_repeated(&mut device, 200),
            Vec::from_iter(0..WINDOW),
            "{client_id}"
        );
    }
}

#[test]
fn after_the_loss_of_a_node_no_new_message_has_dup() {
    let cluster = Cluster::start(3, &[]);
    let mut device = resume(cluster.mqtt(0), &session("d"), false);
    device.follow("a");
    let mut publisher = Client::connect_soon(cluster.mqtt(1), &ConnectOptions::v5("p"));
    publisher.put(event("a", "0"));
    next_unacknowledged(&mut device);
    cluster.kill(0);
    (1..20).for_each(|number| drop(publisher.put(event("a", number.to_string()))));
    let repeated = take_repeated(&mut resume(cluster.mqtt(2), &session("d"), true), 20);
    assert!(repeated.iter().all(|number| *number == 0), "{repeated:?}");
}

#[test]
fn a_persistent_session_finishes_its_messages_after_unsubscribing() {
    let node = Node::start();
    let (mut publisher, mut other) = (node.client("p"), node.client("other"));
    let mut client = resume(node.mqtt(), &session("c"), false);
    for filter in [GROUP, "b"] {
        client.follow(filter);
    }
    let [shared, own] = ["a", "b"].map(|topic| {
        publisher.put(event(topic, "1"));
        next_unacknowledged(&mut client)
    });
    other.follow(GROUP);
    client.unsubscribe(&[GROUP, "b"]);
    expect_silence(&mut other);
    acknowledge(&mut client, &shared);
    go_away(client, &node, "c");

    let mut client = resume(node.mqtt(), &session("c"), true);
    assert_eq!(client.expect("b", "1").packet_id, own.packet_id);
    go_away(client, &node, "c");
    let counts = session_once(&node, "c", |_| true).counts.unwrap();
    assert_eq!((counts.delivered, counts.dropped_sum()), (1, 0));
    expect_silence(&mut other);
}

#[test]
fn a_replaced_value_in_flight_is_no_loss_to_retention() {
    let node = Node::start();
    let (mut publisher, mut client) = (node.client("p"), resume(node.mqtt(), &session("c"), false));
    client.subscribed(&SubscribeOptions::new("a").property("banyan-deliver", "latest"));
    for payload in ["old", "new"] {
        publisher.write("a", payload);
        next_unacknowledged(&mut client);
    }
    go_away(client, &node, "c");

    let mut client = resume(node.mqtt(), &session("c"), true);
    client.expect("a", "new");
    go_away(client, &node, "c");
    let counts = serde_json::to_value(session_once(&node, "c", |_| true).counts).unwrap();
    assert_eq!(counts["dropped"], serde_json::json!({ "late": 1 }));
}
