//! Answers of nodes and of workers reach only the client that has asked, and need no rule.

use banyan_core::metadata::MetadataBuilder;
use banyan_mqtt::packet::{Publish, QoS};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{Client, ConnectOptions, SubscribeOptions, message};
use banyan_testing::packets::{event, payload_of, state, transaction, with_id};
use serde_json::json;

use super::{ADMIN, By, add_user, ask, enforce, login, put, secured, set_role};
use crate::in_process::Node;

const ALL_REPLIES: &str = "$db/reply/#";

/// A client that reads all replies that it can, and its reply topic.
fn caller(node: &Node, mut options: ConnectOptions) -> (Client, String) {
    options.connect.request_response_information = true;
    let mut client = node.connect(&options);
    let own = client
        .connack()
        .response_information
        .clone()
        .expect("Response Information");
    if !client.connack().session_present {
        client.follow(ALL_REPLIES);
    }
    (client, own)
}

fn with_response_topic(publish: Publish, topic: &str) -> Publish {
    let metadata = MetadataBuilder::new().response_topic(topic).build().unwrap();
    Publish { metadata, ..publish }
}

/// Asserts that `client` has got nothing before a message of its own to `topic`.
#[track_caller]
fn has_nothing(client: &mut Client, topic: &str) {
    client.put(event(topic, "own"));
    client.expect(topic, "own");
}

#[track_caller]
fn reason(client: &mut Client, publish: Publish) -> ReasonCode {
    client.publish(publish).expect("PUBACK").reason
}

#[test]
fn the_node_answers_the_asking_connection_alone() {
    let node = secured();
    add_user(&node, "ana", &["allow read,put ana/#"]);
    let (mut spy, of_spy) = caller(&node, login("spy", ADMIN));
    spy.follow("replies/#");
    let mut ana = node.connect(&login("ana", By::User("ana")));
    ana.write("ana/secret", "4711");
    for topic in ["replies/1", "$db/reply/1", &of_spy] {
        ana.put(transaction(r#"{"then":[{"get":{"topic":"ana/secret"}}]}"#, topic, &[]));
        let answer = ana.next();
        assert!(
            answer.topic == topic && payload_of(&answer).contains("4711"),
            "{answer:?}"
        );
        ana.put(Publish {
            topic: "$db/history".into(),
            ..transaction(r#"{"topic":"ana/secret"}"#, topic, &[])
        });
        assert_eq!(ana.next().topic, topic);
    }
    has_nothing(&mut spy, &of_spy);

    // `mosquitto_rr` subscribes first.
    ana.subscribed(&with_id(SubscribeOptions::new("$db/reply"), 7));
    ana.put(transaction("{}", "$db/reply", &[]));
    assert_eq!(ana.next().subscription_ids, [7]);
}

#[test]
fn a_worker_answers_its_caller_alone_at_any_node() {
    for is_enforced in [false, true] {
        let nodes = Node::three();
        let by = |name| if is_enforced { By::User(name) } else { By::Nobody };
        if is_enforced {
            enforce(&nodes[0]);
            add_user(&nodes[0], "caller", &["allow event cmd"]);
            add_user(&nodes[0], "worker", &["allow read cmd"]);
        }
        let (mut client, own) = caller(&nodes[0], login("caller", by("caller")));
        let mut worker = nodes[1].connect(&login("worker", by("worker")));
        worker.follow("cmd");
        let mut spies =
            ["admin", "caller", "worker"].map(|user| caller(&nodes[2], login(&format!("{user}-2"), by(user))));
        for (spy, _) in &mut spies {
            for filter in ["$db/#", "$db/+/+/+", &format!("{own}/#"), &format!("{own}/1")] {
                spy.follow(filter);
            }
            let shared = spy.subscribe(&SubscribeOptions::new("$share/g/$db/reply/#")).unwrap();
            assert_eq!(shared.reasons, [ReasonCode::SharedSubscriptionsNotSupported]);
        }
        client.put(with_response_topic(event("cmd", "ask"), &format!("{own}/1")));
        let topic = worker.next().metadata.response_topic().unwrap().to_owned();
        worker.put(event(&topic, "logged"));
        client.expect(&topic, "logged");
        worker
            .publish_unacknowledged(message(&topic, "direct", QoS::AtMostOnce, false))
            .unwrap();
        client.expect(&topic, "direct");
        let answer = json!({ "topic": topic, "payload": "http", "qos": 1 });
        ask(&nodes[2], by("worker"), "POST", "/v1/publish", &[], &answer).ok();
        client.expect(&topic, "http");
        for (spy, own) in &mut spies {
            has_nothing(spy, own);
        }
        assert_eq!(reason(&mut worker, state(&topic, "kept")), ReasonCode::NotAuthorized);
    }
}

#[test]
fn an_answer_waits_in_the_session_and_not_for_the_next_user_of_its_identifier() {
    let node = secured();
    for name in ["ana", "bob"] {
        add_user(&node, name, &[]);
    }
    let mut persistent = login("device", By::User("ana"));
    persistent.connect.clean_start = false;
    persistent.connect.session_expiry_s = Some(3_600);
    let (client, own) = caller(&node, persistent.clone());
    client.disconnect();
    let mut worker = node.connect(&login("worker", By::User("bob")));
    worker.put(event(&own, "waits"));
    let (mut client, again) = caller(&node, persistent);
    assert_eq!(again, own);
    client.expect(&own, "waits");
    super::delete(&node, ADMIN, "/v1/sessions/device").ok();

    let (mut successor, other) = caller(&node, login("device", By::User("bob")));
    worker.put(event(&own, "late"));
    has_nothing(&mut successor, &other);
}

#[test]
fn a_tenant_cannot_reach_the_replies_of_another_even_through_a_worker() {
    let node = secured();
    set_role(&node, "customer", &["allow write cmd"]);
    for name in ["a", "b"] {
        let user = json!({ "roles": ["customer"], "tenant": name, "password": super::PASSWORD });
        put(&node, ADMIN, &format!("/v1/security/users/{name}"), &user).ok();
    }
    let [(mut a, of_a), (mut b, of_b)] = ["a", "b"].map(|name| caller(&node, login("device", By::User(name))));
    let (mut back_end, of_back_end) = caller(&node, login("back-end", ADMIN));
    let step = json!({ "publish": { "topic": of_b, "payload": "x" } });
    for refused in [
        event(&of_b, "x"),
        with_response_topic(event("cmd", "x"), &of_b),
        with_response_topic(state("cmd", "x"), &of_b),
        with_response_topic(event("cmd", "x"), "$db/reply/made-up"),
    ] {
        assert_eq!(reason(&mut a, refused), ReasonCode::NotAuthorized);
    }
    let by_http = ask(
        &node,
        By::User("a"),
        "POST",
        "/v1/transactions",
        &[],
        &json!({ "then": [step] }),
    );
    assert!(by_http.problem(403).1.contains("Response Information"));
    has_nothing(&mut b, &of_b);

    a.put(event(&of_back_end, "up"));
    back_end.expect(&of_back_end, "up");
    back_end.put(event(&of_a, "down"));
    a.expect(&of_a, "down");
}

#[test]
fn an_anonymous_client_answers_only_with_a_rule() {
    let node = secured();
    set_role(&node, "everyone", &["allow read cmd"]);
    let (mut client, own) = caller(&node, login("caller", By::Nobody));
    let mut worker = node.connect(&login("worker", By::Nobody));
    assert_eq!(reason(&mut worker, event(&own, "refused")), ReasonCode::NotAuthorized);
    let answer = json!({ "topic": own, "payload": "refused", "qos": 1 });
    assert_eq!(ask(&node, By::Nobody, "POST", "/v1/publish", &[], &answer).status, 401);
    set_role(&node, "everyone", &["allow read cmd", "allow event $db/reply/#"]);
    worker.put(event(&own, "allowed"));
    client.expect(&own, "allowed");
}

#[test]
fn a_stream_of_messages_shows_no_replies() {
    let node = Node::start();
    let (mut client, own) = caller(&node, login("caller", By::Nobody));
    let lines = node.json_lines("/v1/messages?filter=$db/%23&filter=end");
    client.put(event(&own, "secret"));
    client.put(event("end", "x"));
    let mut topics = lines.filter_map(|line| line["topic"].as_str().map(str::to_owned));
    assert_eq!(topics.next().as_deref(), Some("end"));
}
