//! Conditions, timestamps and annotations: the user properties that a retained PUBLISH supports.

use std::time::{SystemTime, UNIX_EPOCH};

use banyan_mqtt::packet::{Ack, Publish};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{Client, ConnectOptions, SubscribeOptions, number_property};
use banyan_testing::packets::{event, number, state, with_properties};

use crate::in_process::Node;

fn revision(ack: &Ack) -> u64 {
    number_property(&ack.user_properties, "revision").expect("an annotated PUBACK has a revision")
}

/// Publishes, asserts PUBACK 0x83 and returns the reason string.
#[track_caller]
fn refused(client: &mut Client, publish: Publish) -> String {
    let ack = client.publish(publish).expect("PUBACK");
    assert_eq!(ack.reason, ReasonCode::ImplementationSpecificError, "{ack:?}");
    assert!(ack.user_properties.is_empty(), "{ack:?}");
    ack.reason_string.expect("a reason string")
}

/// `banyan-if-absent`, `banyan-if-present` and `banyan-if-revision` are evaluated at commit, whichever node received the
/// message. A failed condition returns 0x83 with the current revision, 0 if there is no value; nothing is changed or delivered.
#[test]
fn conditional_publishes() {
    let nodes = Node::three();
    let mut follower = nodes[2].client("follower");
    follower.follow("c/#");
    let mut one = nodes[0].annotated("one");
    let mut other = nodes[1].annotated("other");
    let topic = "c/lock";
    let with = |payload: &str, name: &str, value: &str| with_properties(state(topic, payload), &[(name, value)]);

    assert_eq!(
        refused(&mut one, with("0", "banyan-if-present", "")),
        "condition-failed: current revision 0"
    );
    assert_eq!(
        refused(&mut one, with("0", "banyan-if-revision", "12")),
        "condition-failed: current revision 0"
    );
    let first = revision(&one.put(with("1", "banyan-if-absent", "")));
    for value in ["", "on"] {
        assert_eq!(
            refused(&mut other, with("no", "banyan-if-absent", value)),
            format!("condition-failed: current revision {first}")
        );
    }
    assert_eq!(
        refused(&mut other, with("no", "banyan-if-revision", "0")),
        format!("condition-failed: current revision {first}")
    );
    let second = revision(&other.put(with("2", "banyan-if-revision", &first.to_string())));
    assert!(second > first);
    assert_eq!(
        refused(&mut one, with("no", "banyan-if-revision", &first.to_string())),
        format!("condition-failed: current revision {second}")
    );
    let third = revision(&one.put(with("3", "banyan-if-present", "")));
    // Deletes support them too.
    assert_eq!(
        refused(&mut other, with("", "banyan-if-revision", &second.to_string())),
        format!("condition-failed: current revision {third}")
    );
    other.put(with("", "banyan-if-revision", &third.to_string()));
    assert_eq!(
        refused(&mut one, with("", "banyan-if-present", "")),
        "condition-failed: current revision 0"
    );
    one.put(with("4", "banyan-if-revision", "0"));

    for payload in ["1", "2", "3", "", "4"] {
        let publish = follower.expect(topic, payload);
        // The conditions are not forwarded.
        assert_eq!(publish.metadata.user_properties().count(), 0);
    }
}

/// Contradictory or unreadable conditions are refused, and the reason shows what to write instead.
#[test]
fn invalid_conditions_are_refused() {
    let node = Node::start();
    let mut client = node.client("client");
    for (properties, begins) in [
        (&[("banyan-if-revision", "x")][..], "condition-invalid: "),
        (&[("banyan-if-absent", "maybe")], "condition-invalid: "),
        (
            &[("banyan-if-absent", ""), ("banyan-if-present", "")],
            "condition-invalid: ",
        ),
        (&[("banyan-timestamp", "-1")], "timestamp-invalid: "),
        (&[("banyan-timestamp", "99999999999999999999")], "timestamp-ahead: "),
    ] {
        let text = refused(&mut client, with_properties(state("bad", "x"), properties));
        assert!(text.starts_with(begins), "{text}");
    }
    assert_eq!(node.topic_status("bad"), 404);
    // Non-retained messages have no conditions: these are ordinary user properties.
    client.follow("bad");
    client.put(with_properties(
        event("bad", "x"),
        &[("if-revision", "x"), ("timestamp", "-1")],
    ));
    let publish = client.expect("bad", "x");
    assert_eq!(publish.metadata.user_property("if-revision"), Some("x"));
    assert_eq!(publish.metadata.user_property("timestamp"), Some("-1"));
}

fn seconds(since_epoch: f64) -> String {
    format!("{since_epoch:.6}")
}

fn now() -> f64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("after 1970")
        .as_secs_f64()
}

/// The newest timestamp wins, independent of node and order of arrival. A superseded write is acknowledged as
/// successful and not delivered; a client that requested annotations also receives the winning revision. Ties: a value
/// wins over a deletion, then the greater payload.
#[test]
fn newest_timestamp_wins() {
    let nodes = Node::three();
    let mut plain = nodes[1].client("plain");
    plain.follow("t/#");
    let mut one = nodes[0].annotated("one");
    let mut other = nodes[2].annotated("other");
    let at = |payload: &str, timestamp: &str| with_properties(state("t/x", payload), &[("timestamp", timestamp)]);
    let superseded = |ack: &Ack| number_property(&ack.user_properties, "superseded");

    let second = one.put(at("2", "1490347944.000002"));
    assert_eq!(superseded(&second), None);
    let first = other.put(at("1", "1490347944.000001"));
    assert_eq!(superseded(&first), Some(revision(&second)));
    // Repeating the same write changes nothing.
    let again = other.put(at("2", "1490347944.000002"));
    assert_eq!((revision(&again), superseded(&again)), (revision(&second), None));
    // The later change wins a tie, also a deletion.
    for payload in ["1", "3", ""] {
        assert_eq!(superseded(&other.put(at(payload, "1490347944.000002"))), None);
    }
    other.put(at("3", "1490347944.000002"));
    let deleted = one.put(at("", "1490347944.000003"));
    let late = other.put(at("late", "1490347944.0000029"));
    assert_eq!(superseded(&late), Some(revision(&deleted)));
    other.put(at("4", "1490347944.000003"));
    // Without a timestamp the current time is used, which is later.
    one.put(state("t/x", "5"));
    let stale = other.put(at("stale", "1490347945"));
    assert!(superseded(&stale).is_some());

    for (payload, timestamp) in [
        ("2", Some("1490347944.000002")),
        ("1", Some("1490347944.000002")),
        ("3", Some("1490347944.000002")),
        ("", Some("1490347944.000002")),
        ("3", Some("1490347944.000002")),
        ("", Some("1490347944.000003")),
        ("4", Some("1490347944.000003")),
        ("5", None),
    ] {
        let publish = plain.expect("t/x", payload);
        // Stored and forwarded as an ordinary user property.
        assert_eq!(publish.metadata.user_property("timestamp"), timestamp);
        assert_eq!(publish.metadata.user_property("revision"), None);
    }
    // Without annotations, a superseded write looks like any other success.
    let ack = plain.put(at("stale", "1490347946"));
    assert_eq!((ack.reason_string, ack.user_properties), (None, Vec::new()));
}

/// Clients send seconds, milliseconds, microseconds or nanoseconds: the unit is inferred from the magnitude.
#[test]
fn timestamp_unit_is_inferred_from_magnitude() {
    let node = Node::start();
    let mut client = node.annotated("client");
    client.follow("t/#");
    for timestamp in ["1700000000", "1700000000000", "1700000000000000", "1700000000000000000"] {
        let topic = format!("t/{timestamp}");
        client.put(with_properties(state(&topic, "x"), &[("timestamp", timestamp)]));
        let stored = client.expect(&topic, "x");
        assert_eq!(
            stored.metadata.user_property("timestamp"),
            Some("1700000000.000000"),
            "{timestamp}"
        );
    }
}

/// A timestamp more than 5 s ahead of the cluster's clock is refused; a value that is not a number is an ordinary user
/// property.
#[test]
fn future_and_invalid_timestamps_are_refused() {
    let node = Node::start();
    let mut client = node.annotated("client");
    let ahead = with_properties(state("t", "ahead"), &[("banyan-timestamp", &seconds(now() + 3600.0))]);
    let text = refused(&mut client, ahead);
    assert!(text.starts_with("timestamp-ahead: 3"), "{text}");
    client.put(with_properties(
        state("t", "soon"),
        &[("timestamp", &seconds(now() + 1.0))],
    ));
    client.put(with_properties(state("other", "x"), &[("timestamp", "soon")]));
    let mut reader = node.client("reader");
    reader.follow("other");
    assert_eq!(reader.next().metadata.user_property("timestamp"), Some("soon"));
}

/// `banyan-annotate=on`: delivered retained values have `revision` and `timestamp`, which replace the publisher's own; PUBACK
/// and SUBACK have `revision`. Non-retained messages have neither, and clients that did not request annotations receive
/// none.
#[test]
fn annotations() {
    let nodes = Node::three();
    let mut client = nodes[0].annotated("client");
    let mut plain = nodes[0].client("plain");
    assert!(plain.follow("a/#").user_properties.is_empty());
    assert!(number_property(&client.follow("a/#").user_properties, "revision").is_some());
    let properties = [("timestamp", "1490347944.5"), ("revision", "mine"), ("unit", "K")];
    let ack = client.put(with_properties(state("a/1", "x"), &properties));
    client.put(with_properties(event("a/1", "event"), &properties));
    let deleted = client.put(state("a/1", ""));

    let live = client.expect("a/1", "x");
    assert_eq!(number(&live, "revision"), revision(&ack));
    assert_eq!(live.metadata.user_property("timestamp"), Some("1490347944.500000"));
    assert_eq!(live.metadata.user_property("unit"), Some("K"));
    assert!(live.metadata.user_property("publisher").is_some());
    assert_eq!(live.metadata.user_properties().count(), 4);
    let happened = client.expect("a/1", "event");
    assert_eq!(happened.metadata.user_property("revision"), None);
    assert_eq!(number(&client.expect("a/1", ""), "revision"), revision(&deleted));

    for payload in ["x", "event"] {
        let publish = plain.expect("a/1", payload);
        assert_eq!(publish.metadata.user_property("revision"), Some("mine"));
        assert_eq!(publish.metadata.user_property("timestamp"), Some("1490347944.5"));
    }
    assert_eq!(plain.expect("a/1", "").metadata.user_properties().count(), 0);

    // The revision is the same on every node, live and retained.
    let ack = client.write("a/2", "y");
    for node in &nodes {
        let mut late = node.annotated("late");
        let suback = late.follow("a/2");
        assert_eq!(
            number_property(&suback.user_properties, "revision"),
            Some(revision(&ack))
        );
        let publish = late.expect("a/2", "y");
        assert_eq!(number(&publish, "revision"), revision(&ack));
        assert!(publish.metadata.user_property("timestamp").is_some());
    }
}

/// Request Problem Information 0: acknowledgements have neither reason strings nor user properties [MQTT-3.1.2-29];
/// PUBLISH keeps its annotations.
#[test]
fn without_problem_information() {
    let node = Node::start();
    let mut options = ConnectOptions::v5("client").annotated();
    options.connect.request_problem_information = false;
    let mut client = node.connect(&options);
    let suback = client.subscribe(&SubscribeOptions::new("p")).expect("SUBACK");
    assert_eq!((suback.reason_string, suback.user_properties), (None, Vec::new()));
    let ack = client.write("p", "x");
    assert_eq!((ack.reason_string, ack.user_properties), (None, Vec::new()));
    let failed = with_properties(state("p", "y"), &[("banyan-if-absent", "")]);
    let ack = client.publish(failed).expect("PUBACK");
    assert_eq!(ack.reason, ReasonCode::ImplementationSpecificError);
    assert_eq!((ack.reason_string, ack.user_properties), (None, Vec::new()));
    number(&client.expect("p", "x"), "revision");
}
