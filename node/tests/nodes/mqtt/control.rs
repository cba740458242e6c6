//! Control properties: their spelling, and the names that subscribers never receive from a writer.

use banyan_core::command::{Condition, Operation, Put};
use banyan_mqtt::packet::{Publish, QoS};
use banyan_mqtt::reason::ReasonCode;
use banyan_security::Access;
use banyan_testing::client::{Client, ConnectOptions, SubscribeOptions, property, user_properties};
use banyan_testing::packets::{event, state, transaction, with_properties};

use crate::in_process::Node;

pub(super) fn names(publish: &Publish) -> Vec<&str> {
    publish.metadata.user_properties().map(|(name, _)| name).collect()
}

#[track_caller]
pub(super) fn refusal(client: &mut Client, publish: Publish) -> String {
    let ack = client.publish(publish).expect("PUBACK");
    assert_eq!(ack.reason, ReasonCode::ImplementationSpecificError, "{ack:?}");
    ack.reason_string.expect("a reason string")
}

#[test]
fn a_received_message_can_be_published_again() {
    let node = Node::start();
    let (mut reader, mut writer) = (node.client("reader"), node.client("writer"));
    reader.follow("t");
    let properties = [("banyan-write-id", "1"), ("unit", "C")];
    writer.put(with_properties(state("t", "1"), &properties));
    let received = reader.expect("t", "1");
    assert_eq!(names(&received), ["unit"]);
    assert!(!node.get("/v1/topics/t?view=record").1.contains("banyan-write-id"));
    writer.write("t", "2");
    writer.put(Publish {
        metadata: received.metadata,
        ..state("t", "1")
    });
    reader.expect("t", "2");
    reader.expect("t", "1");

    let unlogged = Publish {
        qos: QoS::AtMostOnce,
        ..with_properties(event("t", "0"), &properties)
    };
    writer.publish_unacknowledged(unlogged).unwrap();
    assert_eq!(names(&reader.expect("t", "0")), ["unit"]);
    writer.put(with_properties(state("t", ""), &[("banyan-write-id", "2")]));
    assert!(names(&reader.expect("t", "")).is_empty());
}

#[test]
fn a_stored_write_id_is_not_delivered() {
    let node = Node::start();
    let put = Put {
        topic: "t".parse().unwrap(),
        payload: "1".into(),
        metadata: user_properties(&[("banyan-write-id", "1"), ("unit", "C")]),
        publisher: "old".into(),
        timestamp_us: None,
        expiry_s: None,
        never_expires: false,
        condition: Condition::None,
        qos: 1,
    };
    let operation = Operation::Put(put);
    node.runtime()
        .block_on(node.service().writer().write(&Access::free(), operation))
        .unwrap();
    let mut reader = node.client("reader");
    reader.follow("t");
    assert_eq!(names(&reader.expect("t", "1")), ["unit"]);
    for path in [
        "/v1/topics/t?view=record",
        "/v1/topics?details=true",
        "/v1/changes?details=true",
    ] {
        let (_, body) = node.get(path);
        assert!(body.contains(r#""user_properties":[["unit","C"]]"#), "{path}: {body}");
    }
}

#[test]
fn listed_names_belong_to_the_clients() {
    let load = |names: &str| {
        let environment = [("BANYAN_DATA_DIR", "unused"), ("BANYAN_PLAIN_USER_PROPERTIES", names)];
        let flags = clap::Command::new("banyan").args(banyan_settings::flags::arguments());
        let environment = environment.map(|(name, value)| (name.to_owned(), value.to_owned()));
        banyan_settings::load(None, environment, &flags.get_matches_from(["banyan"]))
    };
    let error = load("write_id").expect_err("an unknown name").to_string();
    assert!(error.contains("`write_id`") && error.contains("write-id"), "{error}");
    let all = "annotate,timestamp,if-revision,if-absent,if-present,write-id,since,marker,consistency,deliver,where";
    let listed = load(all).unwrap().with_node_id(1).control_names;
    let node = Node::start_with(|settings| settings.control_names = listed);
    let mut client = node.client("client");
    client.follow("t");
    for (payload, timestamp) in [("1", "9"), ("2", "5")] {
        client.put(with_properties(
            state("t", payload),
            &[("if-absent", "on"), ("timestamp", timestamp)],
        ));
        assert_eq!(names(&client.expect("t", payload)), ["if-absent", "timestamp"]);
    }
    let conditional = with_properties(state("t", "3"), &[("banyan-if-absent", "on")]);
    assert!(refusal(&mut client, conditional).starts_with("condition-failed"));
}

#[test]
fn other_names_without_the_prefix_have_no_meaning() {
    let node = Node::start();
    let mut options = ConnectOptions::v5("client");
    options.connect.user_properties.push(property("annotate", "on"));
    let mut client = node.connect(&options);
    let subscribe = ["since", "marker", "consistency", "deliver", "where"]
        .into_iter()
        .fold(SubscribeOptions::new("t"), |options, name| {
            options.property(name, "kitchen")
        });
    client.subscribed(&subscribe);
    for payload in ["1", "2"] {
        client.put(with_properties(state("t", payload), &[("write-id", "7")]));
        assert_eq!(names(&client.expect("t", payload)), ["write-id"]);
    }
    assert!(node.get("/v1/topics?details=true").1.contains("write-id"));
}

#[test]
fn a_condition_without_the_prefix_is_refused() {
    let node = Node::start();
    let mut client = node.client("client");
    client.write("t", "kept");
    for name in ["if-revision", "if-absent", "if-present"] {
        for payload in ["new", ""] {
            let reason = refusal(&mut client, with_properties(state("t", payload), &[(name, "1")]));
            assert!(
                reason.starts_with(&format!("condition-invalid: write banyan-{name};")),
                "{reason}"
            );
        }
    }
    assert_eq!(node.get("/v1/topics/t").1, "kept");
}

#[test]
fn a_writer_cannot_imitate_revisions_and_resets() {
    let node = Node::start();
    let (mut plain, mut annotated, mut marked) =
        (node.client("plain"), node.annotated("annotated"), node.client("marked"));
    plain.follow("t");
    annotated.follow("t");
    marked.subscribed(&SubscribeOptions::new("t").property("banyan-marker", "on"));
    marked.expect("$SYS/marker", "");
    let own = [("revision", "999"), ("reset", "on"), ("reset-revision", "999")];
    let mut writer = node.client("writer");
    writer.put(with_properties(state("t", "value"), &own));
    writer.put(with_properties(event("t", "event"), &own));
    let value = annotated.expect("t", "value");
    assert_eq!(names(&value), ["revision", "timestamp", "publisher"]);
    assert_ne!(value.metadata.user_property("revision"), Some("999"));
    assert!(names(&annotated.expect("t", "event")).is_empty());
    for payload in ["value", "event"] {
        assert_eq!(names(&marked.expect("t", payload)), ["revision"]);
        assert_eq!(plain.expect("t", payload).metadata, user_properties(&own));
    }
}

#[test]
fn own_properties_with_reserved_names_are_repeated_only_on_request() {
    let node = Node::start();
    let mut options = ConnectOptions::v5("editor");
    options.connect.user_properties = ["banyan-annotate", "banyan-own-properties"]
        .into_iter()
        .map(|name| property(name, "on"))
        .collect();
    let (mut editor, mut annotated) = (node.connect(&options), node.annotated("annotated"));
    editor.follow("t");
    annotated.follow("t");
    let mut writer = node.client("writer");
    for (timestamp, expected) in [("7", None), ("31.12.2026", Some("31.12.2026"))] {
        writer.put(with_properties(
            state("t", "1"),
            &[("timestamp", timestamp), ("revision", "B")],
        ));
        let metadata = editor.expect("t", "1").metadata;
        assert_eq!(metadata.user_property("banyan-own-timestamp"), expected);
        assert_eq!(metadata.user_property("banyan-own-revision"), Some("B"));
        assert_eq!(
            names(&annotated.expect("t", "1")),
            ["revision", "timestamp", "publisher"]
        );
    }
}

#[test]
fn names_with_the_prefix_are_observed_or_refused() {
    let node = Node::start();
    let mut options = ConnectOptions::v5("client");
    options.connect.user_properties.push(property("banyan-annotate", "on"));
    let mut client = node.connect(&options);
    client.put(with_properties(
        state("t", "1"),
        &[("banyan-timestamp", "7"), ("banyan-site", "a")],
    ));
    client.subscribed(&SubscribeOptions::new("t").property("banyan-marker", "on"));
    let value = client.expect("t", "1");
    assert_eq!(names(&value), ["banyan-site", "revision", "timestamp", "publisher"]);
    assert_eq!(value.metadata.user_property("timestamp"), Some("7.000000"));
    client.expect("$SYS/marker", "");
    for (publish, name, advice) in [
        (state("t", "2"), "banyan-if-absent", "condition-failed"),
        (state("t", "2"), "banyan-if-absnt", "write banyan-if-absent"),
        (state("t", "2"), "Banyan_If_Absent", "write banyan-if-absent"),
        (state("t", "2"), "banyan-timestamp", "timestamp-invalid"),
        (state("t", "2"), "banyan-marker", "only to SUBSCRIBE"),
        (event("t", "2"), "banyan-if-absent", "with retain"),
    ] {
        let reason = refusal(&mut client, with_properties(publish, &[(name, "on")]));
        assert!(reason.contains(advice), "{reason}");
    }
    let suback = client
        .subscribe(&SubscribeOptions::new("t").property("banyan-snice", "1"))
        .unwrap();
    assert!(suback.reason_string.unwrap().contains("write banyan-since"));
}

#[test]
fn a_condition_beside_a_transaction_is_refused() {
    let node = Node::start();
    let mut client = node.client("client");
    client.write("t", "kept");
    client.follow("reply");
    let deletion = |name| transaction(r#"{"then":[{"delete":{"topic":"t"}}]}"#, "reply", &[(name, "on")]);
    assert!(refusal(&mut client, deletion("banyan-if-absent")).starts_with("property-invalid"));
    client.put(deletion("if-absent"));
    assert_eq!(client.next().metadata.content_type(), Some("application/problem+json"));
    client.put(transaction(
        r#"{"then":[{"get":{"topic":"t"}}]}"#,
        "reply",
        &[("timestamp", "5")],
    ));
    let answer: serde_json::Value = serde_json::from_slice(&client.next().payload).unwrap();
    assert_eq!(
        (&answer["results"][0]["payload"], &answer["ignored"][0]),
        (&"kept".into(), &"timestamp".into())
    );
}
