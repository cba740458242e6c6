//! Keep rules: messages without retain become values.

use std::time::Duration;

use banyan_api::keep::Keep;
use banyan_mqtt::packet::{ProtocolVersion, Publish, QoS, Will};
use banyan_testing::client::{Client, ConnectOptions, SubscribeOptions, message};
use banyan_testing::packets::{event, state, topic_of, transaction, with_properties};
use banyan_testing::wait::until;
use serde_json::{Value, json};

use crate::in_process::Node;
use crate::sinks::{await_alarm, ctl};

const PATIENCE: Duration = Duration::from_secs(30);

#[track_caller]
pub(super) fn ok(node: &Node, line: &str) -> String {
    let ran = ctl(node, line);
    assert_eq!(ran.code, 0, "{line}");
    ran.stdout
}

pub(super) fn reading(topic: &str, payload: &str) -> Publish {
    message(topic, payload, QoS::AtMostOnce, false)
}

/// Sends `messages` as they are, and waits until the cluster has handled them.
pub(super) fn send(device: &mut Client, messages: impl IntoIterator<Item = Publish>) {
    for publish in messages {
        device.publish_unacknowledged(publish).unwrap();
    }
    device.publish(event("done", "")).unwrap();
}

pub(super) fn value(node: &Node, topic: &str) -> Option<String> {
    let (status, body) = node.get(&format!("/v1/topics/{topic}"));
    (status == 200).then_some(body)
}

fn counts(node: &Node, name: &str) -> (u64, Value) {
    let keep: Keep = serde_json::from_str(&node.get(&format!("/v1/keeps/{name}")).1).unwrap();
    (keep.kept, json!(keep.not_kept))
}

#[test]
fn a_message_becomes_a_value_and_its_subscribers_get_it_once() {
    let nodes = Node::three();
    let mut subscriber = nodes[2].client("subscriber");
    subscriber.follow("tele/#");
    let mut device = nodes[1].client_of(ProtocolVersion::V3, "device");
    send(&mut device, [reading("tele/a/SENSOR", "before")]);
    subscriber.expect("tele/a/SENSOR", "before");
    assert!(ctl(&nodes[2], "list").stderr.contains("keep set readings '"));
    assert!(
        ctl(&nodes[2], "list tele/a/#")
            .stderr
            .contains("keep set readings 'tele/a/#'")
    );
    assert_eq!(ctl(&nodes[2], "list other/#").stderr, "");

    ok(&nodes[1], "history set all tele/#");
    ok(
        &nodes[1],
        "keep set readings tele/# --replay --skip tele/+/RESULT --expiry 1h",
    );
    assert_eq!(ctl(&nodes[1], "list tele/#").stderr, "");
    let sent = [
        ("tele/a/SENSOR", "1"),
        ("tele/a/RESULT", "skipped"),
        ("tele/a/SENSOR", "2"),
        ("tele/a/SENSOR", ""),
    ];
    send(&mut device, sent.map(|(topic, payload)| reading(topic, payload)));
    for (topic, payload) in sent {
        let received = subscriber.expect(topic, payload);
        assert_eq!(
            (received.retain, received.qos == QoS::AtLeastOnce),
            (false, payload != "skipped")
        );
    }
    assert_eq!(value(&nodes[0], "tele/a/SENSOR").as_deref(), Some("2"));
    assert_eq!(value(&nodes[0], "tele/a/RESULT"), None);
    assert_eq!(ok(&nodes[0], "history show tele/a/SENSOR").lines().count(), 3);
    let mut later = nodes[0].client("later");
    later.follow("tele/#");
    let kept = later.expect("tele/a/SENSOR", "2");
    assert!(kept.retain && kept.message_expiry_s.is_some_and(|seconds| seconds <= 3_600));
    assert_eq!(counts(&nodes[0], "readings"), (2, json!({ "empty": 1 })));

    // The same rule again changes nothing.
    ok(
        &nodes[0],
        "keep set readings tele/# --replay --skip tele/+/RESULT --expiry 3600",
    );
    assert!(ok(&nodes[0], "keep list").contains("1 empty"));
    ok(&nodes[1], "keep delete readings");
    send(&mut device, [reading("tele/a/SENSOR", "after")]);
    subscriber.expect("tele/a/SENSOR", "after");
    assert_eq!(value(&nodes[0], "tele/a/SENSOR").as_deref(), Some("2"));
    assert_eq!(ctl(&nodes[0], "keep delete readings").code, 3);
}

#[test]
fn a_copy_is_merged_at_the_topic_of_its_user_who_needs_no_right_there() {
    let node = Node::start();
    let ctl_with = |line: &str, input| {
        let endpoint = format!("http://{}", node.server().http_addresses()[0]);
        let ran = banyan_testing::banyanctl::run_with_input(&endpoint, line.split('|'), input);
        ran.show(line);
        assert_eq!(ran.code, 0);
        ran.stdout
    };
    ok(&node, "keep set twins v1/me/# --to devices/%{site}/%u/%3 --merge");
    ok(&node, "keep set again devices/# --to again/%t");
    ctl_with("user|set|root|--ask-password|--role|admin", "password-1\n");
    for line in [
        "role|set|device|allow event v1/me/#|allow event done",
        "user|set|oven|--ask-password|--role|device|--attribute|site=north",
        "user|set|stray|--ask-password|--role|device",
    ] {
        ctl_with(&format!("--login|root|{line}"), "password-1\npassword-1\n");
    }
    let mut subscriber = node.connect(&as_user("root"));
    subscriber.follow("#");

    let mut options = as_user("oven");
    options.connect.will = Some(Will {
        topic: "v1/me/state".into(),
        payload: r#"{"online":false}"#.into(),
        qos: QoS::AtMostOnce,
        retain: false,
        delay_s: 0,
        message_expiry_s: None,
        metadata: banyan_core::metadata::Metadata::empty(),
    });
    let mut oven = node.connect(&options);
    let parts = [r#"{"temp":20,"door":1}"#, "ON", r#"{"door":null,"fan":2}"#];
    send(&mut oven, parts.map(|part| reading("v1/me/state", part)));
    send(&mut node.connect(&as_user("stray")), [reading("v1/me/state", "{}")]);
    oven.cut();
    let copy = "devices/north/oven/state";
    for (topic, payload) in [
        ("v1/me/state", parts[0]),
        (copy, parts[0]),
        ("v1/me/state", "ON"),
        ("v1/me/state", parts[2]),
        (copy, r#"{"temp":20,"fan":2}"#),
        ("done", ""),
        ("v1/me/state", "{}"),
        ("done", ""),
        ("v1/me/state", r#"{"online":false}"#),
        (copy, r#"{"temp":20,"fan":2,"online":false}"#),
    ] {
        let received = subscriber.expect(topic, payload);
        assert_eq!(received.qos == QoS::AtMostOnce, topic == "v1/me/state");
    }
    let list = ctl_with("--login|root|keep|list", "password-1\n");
    assert!(
        list.contains("1 no-topic, 1 not-an-object; last: v1/me/state"),
        "{list}"
    );
    assert_eq!(ctl_with("--login|root|list|--count", "password-1\n").trim(), "1");
}

fn as_user(name: &str) -> ConnectOptions {
    let mut options = ConnectOptions::v5(name);
    (options.connect.user_name, options.connect.password) = (Some(name.to_owned().into()), Some("password-1".into()));
    options
}

#[test]
fn events_wait_for_a_session_and_leave_no_value() {
    let node = Node::start();
    ok(&node, "keep set uplinks application/# --events");
    let mut options = ConnectOptions::v5("backend");
    (options.connect.clean_start, options.connect.session_expiry_s) = (false, Some(60));
    let mut backend = node.connect(&options);
    backend.follow("application/#");
    backend.disconnect();
    let sent = ["1", "", "2"];
    send(
        &mut node.client("server"),
        sent.map(|payload| reading("application/1/up", payload)),
    );
    let mut backend = node.connect(&options);
    sent.iter()
        .for_each(|payload| drop(backend.expect("application/1/up", payload)));
    assert_eq!(
        (value(&node, "application/1/up"), counts(&node, "uplinks")),
        (None, (3, json!({})))
    );
}

#[test]
fn a_message_that_cannot_be_kept_is_delivered_and_raises_the_alarm() {
    let node = Node::start();
    ok(&node, "keep set parts p/# --merge");
    ok(&node, "quota set p --topics 1");
    let (mut subscriber, mut device) = (node.client("subscriber"), node.client("device"));
    subscriber.follow("p/#");
    let large = |name: &str| json!({ name: "x".repeat(200_000) }).to_string();
    let sent = [("p/1", large("a")), ("p/1", large("b")), ("p/2", "{}".to_owned())];
    for (topic, payload) in &sent {
        device.put(event(topic, payload));
        subscriber.expect(topic, payload);
    }
    assert_eq!(counts(&node, "parts"), (1, json!({ "too-large": 1, "quota": 1 })));
    assert_eq!(value(&node, "p/1"), Some(large("a")));
    until("the alarm", PATIENCE, || {
        device.put(event("p/1", "text"));
        node.get("/v1/cluster").1.contains("not-kept").then_some(())
    });
    assert!(
        node.get("/metrics")
            .1
            .contains(r#"banyan_keep_not_kept_total{cause="quota",rule="parts"} 1"#)
    );
    ok(&node, "keep delete parts");
    await_alarm(&node, "not-kept", false);
}

#[test]
fn retained_messages_are_copied_with_their_time_but_transactions_are_not() {
    let node = Node::start();
    ok(&node, "keep set mirror a/+ --to b/%2");
    let mut device = node.client("device");
    device.put(with_properties(state("a/1", "new"), &[("banyan-timestamp", "2000")]));
    device.put(with_properties(state("a/1", "old"), &[("banyan-timestamp", "1000")]));
    device.put(with_properties(event("a/2", "once"), &[("banyan-write-id", "1")]));
    device.put(with_properties(event("a/2", "once"), &[("banyan-write-id", "1")]));
    device.put(transaction(
        r#"{"then":[{"put":{"topic":"a/3","payload":"3"}}]}"#,
        "answer",
        &[],
    ));
    assert_eq!(topic_of(&device.next()), "answer");
    let copy: Value = serde_json::from_str(&node.get("/v1/topics/b/1?view=record").1).unwrap();
    assert_eq!(
        (&copy["payload"], &copy["timestamp"]),
        (&json!("new"), &json!(2_000_000_000))
    );
    assert_eq!((value(&node, "b/3"), counts(&node, "mirror").0), (None, 2));

    // A subscription does not overtake the message before it, although only the node knows that it is a write.
    device.queue(&banyan_mqtt::Packet::Publish(Box::new(reading("a/4", "4"))));
    device.subscribed(&SubscribeOptions::new("b/4"));
    let received = device.next();
    assert_eq!((topic_of(&received).as_str(), received.retain), ("b/4", true));
}

#[test]
fn a_rule_that_would_repeat_commands_needs_a_confirmation() {
    let nodes = Node::three();
    let (mut plug, mut backend) = (nodes[1].client("plug"), nodes[2].client("backend"));
    plug.follow("home/plug/cmnd/#");
    backend.follow("home/+/tele/#");
    let mut options = ConnectOptions::new(ProtocolVersion::V3, "valve");
    options.connect.clean_start = false;
    let mut valve = nodes[2].connect(&options);
    valve.follow("home/7/do");
    valve.disconnect();
    let refused = ctl(&nodes[0], "keep set all home/# --replay");
    assert_eq!(refused.code, 2);
    for (text, is_named) in [
        ("home/plug/cmnd/#", true),
        ("valve", true),
        ("--yes", true),
        ("backend", false),
    ] {
        assert_eq!(refused.stderr.contains(text), is_named, "{text}");
    }
    for options in [
        "",
        "--replay --skip home/+/cmnd/# --skip home/+/do",
        "--events",
        "--to copy/%t",
        "--replay --yes",
    ] {
        ok(&nodes[0], &format!("keep set all home/# {options}"));
    }
}

#[test]
fn mistakes_are_explained() {
    let node = Node::start();
    for (line, advice) in [
        ("$aws/#", "ordinary_roots"),
        ("a/# --to $SYS/%t", "read-only"),
        ("a/# --to b/x%1", "no placeholder"),
        ("a/# --to b/#", "must not contain"),
        ("a/+ --to b/%3", "no level 3"),
        ("a/# --to %t", "omit it"),
        ("a/# --skip b/#", "from the first level on"),
        ("a/# --expiry 0", "at least 1s"),
        ("a/# --follow-deletes", "--to"),
        ("a/# --to b/%u --follow-deletes", "depends on the publisher"),
    ] {
        let ran = ctl(&node, &format!("keep set k {line}"));
        assert!(ran.code != 0 && ran.stderr.contains(advice), "{line}");
    }
}

/// The topics beneath `plant` that a new subscription with `options` gets as retained messages.
fn replayed(node: &Node, options: &SubscribeOptions) -> Vec<String> {
    let mut subscriber = node.client("");
    subscriber.subscribed(options);
    node.client("").write("plant/~end", "1");
    let topics = std::iter::repeat_with(|| topic_of(&subscriber.next()));
    topics.take_while(|topic| topic != "plant/~end").collect()
}

#[test]
fn a_device_gets_no_kept_command_again_unless_the_rule_replays() {
    let node = Node::start();
    let plain = SubscribeOptions::new("plant/#");
    let mut operator = node.client("operator");
    ok(&node, "keep set k plant/#");
    ok(&node, "keep set copies raw/+ --to plant/%2");
    operator.write("plant/retained", "1");
    send(&mut operator, [reading("plant/dose", "5 ml"), reading("raw/copy", "1")]);
    assert_eq!(value(&node, "plant/dose").as_deref(), Some("5 ml"));
    assert_eq!(replayed(&node, &plain), ["plant/copy", "plant/retained"]);
    let for_copy = plain.clone().property("banyan-marker", "on");
    assert_eq!(
        replayed(&node, &for_copy),
        ["plant/copy", "plant/dose", "plant/retained"]
    );

    // The mark belongs to each value, and neither a command nor a file without the key changes the rule's choice.
    ok(&node, "keep set k plant/# --replay");
    ok(&node, "keep set k plant/# --skip plant/debug");
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "[keeps.k]\nfilter = 'plant/#'").unwrap();
    ok(&node, &format!("apply --yes {}", file.path().display()));
    ok(&node, &format!("apply --dry-run {}", file.path().display()));
    send(&mut operator, [reading("plant/level", "7")]);
    assert_eq!(replayed(&node, &plain), ["plant/copy", "plant/level", "plant/retained"]);

    let (puller, receiver) = (Node::start(), Node::start());
    ok(
        &puller,
        &format!("source set all plant/# --from mqtt://{}", node.mqtt()),
    );
    ok(
        &node,
        &format!("sink set all plant/# --state --to mqtt://{}", receiver.mqtt()),
    );
    for linked in [puller, receiver] {
        for topic in [
            "plant/copy",
            "plant/dose",
            "plant/level",
            "plant/retained",
            "plant/~end",
        ] {
            until("the value in a linked cluster", PATIENCE, || value(&linked, topic));
        }
        assert_eq!(
            replayed(&linked, &plain),
            ["plant/copy", "plant/level", "plant/retained"]
        );
    }
}
