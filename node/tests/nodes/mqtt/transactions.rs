//! Transactions by request and response, and messages that count once.

use banyan_core::timestamp::parse_timestamp_us;
use banyan_mqtt::packet::{Packet, Publish, QoS};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{Client, ConnectOptions, message, number_property, property};
use banyan_testing::packets::{event, number, state, transaction, with_properties};
use serde_json::{Value, json};

use crate::in_process::Node;

const CREATE: &str = r#"{"if":[{"topic":"t/a","absent":true}],"then":[{"put":{"topic":"t/a","json":1}},{"put":{"topic":"t/b","json":2}}]}"#;

fn annotated(node: &Node, client_id: &str) -> Client {
    Client::connect_soon(node.mqtt(), &ConnectOptions::v5(client_id).annotated())
}

#[track_caller]
fn response(client: &mut Client, content_type: &str) -> Value {
    let response = client.next();
    assert_eq!(response.metadata.correlation_data(), Some(&b"42"[..]));
    assert_eq!(response.metadata.content_type(), Some(content_type));
    serde_json::from_slice(&response.payload).expect("JSON")
}

#[test]
fn a_transaction_is_answered_and_repeated_at_any_node() {
    let nodes = Node::three();
    let mut reader = annotated(&nodes[2], "reader");
    reader.follow("t/#");
    let written = json!({ "revision": 1, "applied": true });
    for node in &nodes[..2] {
        let mut client = annotated(node, "writer");
        client.follow("reply");
        let ack = client.put(transaction(CREATE, "reply", &[("banyan-write-id", "1")]));
        assert_eq!(number_property(&ack.user_properties, "revision"), Some(1));
        assert_eq!(
            response(&mut client, "application/json"),
            json!({ "succeeded": true, "revision": 1, "results": [written, written] })
        );
        client.put(transaction(CREATE, "reply", &[]));
        assert_eq!(response(&mut client, "application/json")["succeeded"], false);
    }
    for (topic, payload) in [("t/a", "1"), ("t/b", "2")] {
        let change = reader.expect(topic, payload);
        assert_eq!(
            (number(&change, "revision"), change.metadata.user_property("publisher")),
            (1, Some("writer"))
        );
    }
}

#[test]
fn later_packets_do_not_overtake_a_transaction() {
    let node = Node::start();
    let (mut reader, mut client) = (node.client("reader"), node.client("writer"));
    reader.follow("t/a");
    client.queue(&Packet::Publish(Box::new(Publish {
        qos: QoS::AtMostOnce,
        packet_id: None,
        ..transaction(CREATE, "reply", &[])
    })));
    client.queue(&Packet::Publish(message("t/a", "later", QoS::AtMostOnce, true).into()));
    client.disconnect();
    reader.expect("t/a", "1");
    reader.expect("t/a", "later");
}

#[test]
fn errors_are_answered_and_answers_fit_into_a_packet() {
    let node = Node::start_with(|settings| settings.packet_bytes_max = 65_536);
    let mut client = node.client("writer");
    client.follow("reply");
    for (request, reason) in [
        (event("$db/txn", CREATE), ReasonCode::ImplementationSpecificError),
        (
            transaction(CREATE, &"a/".repeat(100), &[]),
            ReasonCode::ImplementationSpecificError,
        ),
        (state("$db/txn", CREATE), ReasonCode::NotAuthorized),
    ] {
        assert_eq!(client.publish(request).expect("PUBACK").reason, reason);
    }
    client.put(transaction("{", "reply", &[]));
    assert_eq!(
        response(&mut client, "application/problem+json")["type"],
        "/problems/invalid-body"
    );
    client.write("large", &"\"".repeat(40_000));
    client.put(transaction(
        r#"{"then":[{"get":{"topic":"large"}},{"delete":{"filter":"t/#"}}]}"#,
        "reply",
        &[],
    ));
    let answer = response(&mut client, "application/json");
    assert_eq!(
        (&answer["results"][0]["status"], &answer["results"][1]["deleted"]),
        (&json!(413), &json!(0))
    );
}

#[test]
fn the_answer_fits_the_packet_size_of_its_client() {
    let node = Node::start();
    let mut options = ConnectOptions::v5("small");
    options.connect.maximum_packet_size = Some(1_024);
    let mut client = Client::connect_soon(node.mqtt(), &options);
    client.follow("reply");
    client.write("large", &"x".repeat(2_000));
    client.put(transaction(r#"{"then":[{"get":{"topic":"large"}}]}"#, "reply", &[]));
    assert_eq!(response(&mut client, "application/json")["results"][0]["status"], 413);
    client.put(transaction(format!(r#"{{"{}":1}}"#, "x".repeat(2_000)), "reply", &[]));
    assert_eq!(response(&mut client, "application/problem+json")["status"], 400);
}

#[test]
fn a_message_with_a_write_id_counts_once() {
    let nodes = Node::three();
    let mut reader = nodes[2].client("reader");
    reader.follow("#");
    let once = |publish: Publish| match publish.retain {
        true => with_properties(publish, &[("banyan-write-id", "7"), ("banyan-if-absent", "on")]),
        false => with_properties(publish, &[("banyan-write-id", "7")]),
    };
    for (node, client_id) in nodes.iter().zip(["first", "second"]) {
        let mut client = annotated(node, client_id);
        for (revision, publish) in [(1, state("value", "1")), (2, event("bell", "ring"))] {
            assert_eq!(
                number_property(&client.put(once(publish)).user_properties, "revision"),
                Some(revision)
            );
        }
        let other = client.publish(once(state("value", "2"))).expect("PUBACK");
        assert!(other.reason_string.expect("a reason").starts_with("write-id-reused"));
    }
    nodes[0].client("last").write("end", "x");
    for (topic, payload) in [("value", "1"), ("bell", "ring"), ("end", "x")] {
        reader.expect(topic, payload);
    }
}

#[test]
fn annotations_name_cluster_and_time_and_keep_a_clients_own_publisher() {
    let node = Node::start();
    assert!(node.client("plain").connack().user_properties.is_empty());
    let mut client = annotated(&node, "annotated");
    let [cluster, (name, time), _] = &client.connack().user_properties[..] else {
        panic!("{:?}", client.connack())
    };
    assert_eq!(
        *cluster,
        property("cluster", &format!("{:016x}", node.service().cluster_id()))
    );
    let time_us = parse_timestamp_us(&String::from_utf8_lossy(time))
        .expect("in range")
        .expect("a number");
    assert!(name == "time" && time_us.abs_diff(node.service().now_us()) < 60_000_000);
    client.follow("book");
    client.put(with_properties(state("book", "1"), &[("publisher", "Penguin")]));
    assert_eq!(client.next().metadata.user_property("publisher"), Some("Penguin"));
}
