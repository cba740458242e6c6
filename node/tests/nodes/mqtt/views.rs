//! Subscriptions to the rows and groups of views.

use std::collections::BTreeMap;

use banyan_mqtt::packet::{Packet, Publish, QoS, RetainHandling};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ConnectOptions, SubscribeOptions};
use banyan_testing::packets::{filters, number, payload_of, state, topic_of, with_id};
use banyan_testing::wait;
use serde_json::{Value, json};

use crate::in_process::Node;

const HOT: &str = r#"{"filter":"t/#","where":"$ > 30","key":"$"}"#;
const COLD: &str = r#"{"filter":"t/#","where":"$ < 30","key":"$"}"#;
const ROWS: &str = "$view/v/rows/#";

#[track_caller]
fn define(node: &Node, definition: &str) {
    let (status, text) = node.put("/v1/views/v", definition);
    assert!(status < 300, "{text}");
}

/// Writes the topics `t/a` and `t/b`, of which the view contains the first. Returns their writer.
fn stock(node: &Node) -> Client {
    let mut writer = node.client("writer");
    writer.write("t/a", "31");
    writer.write("t/b", "20");
    define(node, HOT);
    writer
}

fn row(key: impl std::fmt::Display) -> String {
    format!(r#"[{{"key":{key},"value":null}}]"#)
}

fn marked(filter: &str) -> SubscribeOptions {
    SubscribeOptions::new(filter).property("banyan-marker", "on")
}

fn until_marker(client: &mut Client) -> Vec<Publish> {
    std::iter::repeat_with(|| client.next())
        .take_while(|message| message.topic != "$SYS/marker")
        .collect()
}

/// Returns the error of the notice.
#[track_caller]
fn expect_reset(client: &mut Client, filter: &str) -> Value {
    let notice = client.next();
    assert_eq!(topic_of(&notice), "$SYS/reset");
    let notice: Value = serde_json::from_slice(&notice.payload).unwrap();
    assert_eq!(notice["filter"], filter);
    notice["error"].clone()
}

fn persistent() -> ConnectOptions {
    let mut options = ConnectOptions::v3("kept");
    options.connect.clean_start = false;
    options
}

/// Disconnects after the session has stored its position: the write is committed behind it.
fn leave(mut client: Client) {
    client.write("other", "1");
    client.write("other", "2");
    client.disconnect();
}

#[test]
fn rows_are_retained_then_live() {
    let node = Node::start();
    let mut writer = stock(&node);
    let mut clients = [ConnectOptions::v5("5"), ConnectOptions::v3("3")].map(|options| node.connect(&options));
    for client in &mut clients {
        let subscribe = SubscribeOptions::new("$view/v/rows/t/+").each_filter(|filter| filter.qos = QoS::ExactlyOnce);
        assert_eq!(client.subscribed(&subscribe).reasons, [ReasonCode::GrantedQoS1]);
        let first = client.expect("$view/v/rows/t/a", &row(31));
        assert_eq!((first.retain, first.qos), (true, QoS::AtLeastOnce));
    }
    let deep = format!("t{}", "/x".repeat(31));
    for (topic, payload) in [(deep.as_str(), "50"), ("t/c", "1"), ("t/b", "40"), ("t/a", "5")] {
        writer.write(topic, payload);
    }
    for client in &mut clients {
        assert!(!client.expect("$view/v/rows/t/b", &row(40)).retain);
        client.expect("$view/v/rows/t/a", "");
        client.unsubscribe(&["$view/v/rows/t/+"]);
    }
    writer.write("t/b", "");
    for client in &mut clients {
        client.follow("$view/v/#");
        client.expect(&format!("$view/v/rows/{deep}"), &row(50));
    }
}

#[test]
fn levels_select_groups() {
    let node = Node::start();
    define(&node, r#"{"filter":"t/#","key":"$.k","value":"$.v"}"#);
    let mut client = node.client("client");
    let keys = json!([["DE", "a"], ["DE", "b"], [7, "a"], ["7"], "é/+#%\n", [[null]], ""]);
    for (at, key) in keys.as_array().unwrap().iter().enumerate() {
        client.write(&format!("t/{at}"), &json!({ "k": key, "v": at + 1 }).to_string());
    }
    let mut check = |levels: &str, expected: &[&str]| {
        let filter = format!("$view/v/groups{levels}");
        client.subscribed(&marked(&filter));
        let topics = until_marker(&mut client)
            .into_iter()
            .map(|group| topic_of(&group).replace("$view/v/groups", ""));
        assert_eq!(Vec::from_iter(topics), expected, "{filter}");
        client.unsubscribe(&[&filter]);
    };
    let first = ["/", "/é%2F%2B%23%25%0A", "/7", "/\"7\"", "/DE", "/[null]"];
    check("/+", &first);
    for level in first {
        check(level, &[level]);
    }
    check("", &[""]);
    check("/+/a", &["/7/a", "/DE/a"]);
    check("/DE/#", &["/DE/a", "/DE/b"]);
    check("/%", &[]);

    let group = "$view/v/groups/DE";
    client.follow(group);
    client.expect(group, r#"{"count":2,"sum":3,"min":1,"max":2}"#);
    client.write("t/0", "");
    client.expect(group, r#"{"count":1,"sum":2,"min":2,"max":2}"#);
    client.write("t/1", "");
    client.expect(group, "");
}

#[test]
fn since_continues_at_a_marker() {
    let node = Node::start();
    let mut writer = stock(&node);
    let subscribe = |options: SubscribeOptions| {
        let mut client = node.annotated("client");
        client.subscribed(&options);
        client
    };
    let mut client = subscribe(with_id(marked(ROWS).property("banyan-consistency", "local"), 9));
    assert_eq!(client.next().subscription_ids, [9]);
    let marker = client.expect("$SYS/marker", "");
    assert_eq!(marker.metadata.user_property("filter"), Some(ROWS));
    let revision = number(&marker, "revision");
    writer.write("t/b", "40");
    let mut client = subscribe(marked(ROWS).property("banyan-since", &revision.to_string()));
    assert_eq!(
        number(&client.expect("$view/v/rows/t/b", &row(40)), "revision"),
        revision + 1
    );
    client.expect("$SYS/marker", "");
    for since in ["1", "999"] {
        let mut client = subscribe(marked(ROWS).property("banyan-since", since));
        expect_reset(&mut client, ROWS);
        let resets = until_marker(&mut client)
            .into_iter()
            .map(|row| number(&row, "reset-revision"));
        assert_eq!(Vec::from_iter(resets), [revision + 1; 2]);
    }
    let mut client =
        subscribe(filters(&[ROWS]).each_filter(|filter| filter.retain_handling = RetainHandling::DoNotSend));
    writer.write("t/a", "");
    client.expect("$view/v/rows/t/a", "");
}

#[test]
fn subscription_outlives_definitions() {
    let node = Node::start();
    let mut client = node.client("client");
    client.subscribed(&marked(ROWS));
    stock(&node);
    client.expect("$view/v/rows/t/a", &row(31));
    client.expect("$SYS/marker", "");
    define(&node, COLD);
    assert!(expect_reset(&mut client, ROWS).is_null());
    for message in [
        client.expect("$view/v/rows/t/b", &row(20)),
        client.expect("$SYS/marker", ""),
    ] {
        assert_eq!(message.metadata.user_property("reset"), Some("on"));
    }
    assert_eq!(node.delete("/v1/views/v"), 200);
    assert!(expect_reset(&mut client, ROWS).is_string());
    define(&node, HOT);
    client.expect("$view/v/rows/t/a", &row(31));
}

#[test]
fn persistent_session_continues_at_any_node() {
    let nodes = Node::three();
    let mut writer = stock(&nodes[0]);
    let mut client = nodes[0].connect(&persistent());
    client.follow(ROWS);
    client.expect("$view/v/rows/t/a", &row(31));
    leave(client);
    for (topic, payload) in [("t/a", ""), ("t/b", "40"), ("t/b", "41")] {
        writer.write(topic, payload);
    }
    // Without acknowledgements, the position stays.
    let mut client = nodes[1].connect(&persistent());
    for _ in 0..2 {
        assert!(matches!(client.receive(ANSWER_TIMEOUT), Ok(Packet::Publish(_))));
    }
    client.send(&Packet::Disconnect(Default::default())).unwrap();
    client.end();
    nodes[1].client("barrier");
    let mut client = nodes[2].connect(&persistent());
    client.expect("$view/v/rows/t/a", "");
    client.expect("$view/v/rows/t/b", &row(41));

    client.unsubscribe(&[ROWS]);
    client.follow("$view/v/groups/+");
    assert_eq!(client.next().topic, "$view/v/groups/41");
    leave(client);
    writer.write("t/b", "42");
    let mut client = nodes[0].connect(&persistent());
    expect_reset(&mut client, "$view/v/groups/+");
    assert_eq!(client.next().topic, "$view/v/groups/42");
}

#[test]
fn repeated_subscribe_loses_no_deletion() {
    let node = Node::start();
    let mut writer = stock(&node);
    let mut client = node.connect(&ConnectOptions::v5("client").receive_maximum(1));
    client.subscribed(&marked(ROWS));
    // The unacknowledged row fills the window.
    let is_marker =
        |packet: &Packet| matches!(packet, Packet::Publish(message) if message.payload.is_empty()).then_some(());
    client.await_packet(is_marker).unwrap();
    writer.write("t/a", "");
    client.follow(ROWS);
    client.expect("$view/v/rows/t/a", &row(31));
    client.expect("$view/v/rows/t/a", "");
}

#[test]
fn slow_client_skips_to_the_latest_rows() {
    const TOPICS: usize = 300;
    let node = Node::start();
    define(&node, HOT);
    let mut client = node.connect(&ConnectOptions::v5("client").receive_maximum(2));
    client.subscribed(&filters(&[ROWS, "urgent"]));
    for value in 31..=40 {
        let entries = (0..TOPICS).map(|at| state(&format!("t/{at}"), value.to_string()));
        let mut writer = node.client("writer");
        for entry in entries {
            writer
                .publish_unacknowledged(Publish {
                    qos: QoS::AtMostOnce,
                    ..entry
                })
                .unwrap();
        }
        writer.write("other", "1");
    }
    node.client("writer").write("urgent", &row(40));
    // A query waits for the index. While that lags, the client would rightly get the rows in between.
    wait::until("a current index", ANSWER_TIMEOUT, || {
        (node.get("/v1/views/v/rows?limit=1").0 == 200).then_some(())
    });
    let (mut copy, mut topics) = (BTreeMap::new(), Vec::new());
    while copy.len() <= TOPICS || copy.values().any(|payload| *payload != row(40)) {
        let message = client.next();
        copy.insert(topic_of(&message), payload_of(&message));
        topics.push(topic_of(&message));
    }
    assert!(topics.len() < 4 * TOPICS, "{} messages", topics.len());
    assert!(
        topics[..TOPICS].contains(&"urgent".to_owned()),
        "the view takes the whole window"
    );
}

#[test]
fn views_are_read_only_unshared_and_limited() {
    let node = Node::start();
    let mut client = stock(&node);
    assert!(
        client
            .publish(state("$view/v/rows/t/a", "1"))
            .unwrap()
            .reason
            .is_failure()
    );
    let suback = client.subscribe(&filters(&["$share/g/$view/v/rows/#"])).unwrap();
    assert_eq!(suback.reasons, [ReasonCode::SharedSubscriptionsNotSupported]);
    client.subscribed(&filters(&["$view/#", "$view/+/rows/#", "$view/v/other"]).property("banyan-marker", "on"));
    client.expect("$SYS/marker", "");

    let many = Vec::from_iter((0..=100).map(|at| format!("$view/none/rows/{at}")));
    let suback = node
        .client("many")
        .subscribe(&filters(&Vec::from_iter(many.iter().map(String::as_str))))
        .unwrap();
    assert_eq!(
        suback.reasons[99..],
        [ReasonCode::GrantedQoS1, ReasonCode::QuotaExceeded]
    );
}
