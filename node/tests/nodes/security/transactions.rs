//! Rights within transactions, and the owners of idempotency keys.

use banyan_testing::client::Client;
use banyan_testing::packets::{payload_of, transaction};
use serde_json::{Value, json};

use super::{ADMIN, Answer, By, add_token, add_user, ask, get, login, put, secured};
use crate::in_process::Node;

const APP: By<'_> = By::User("app");

fn node() -> Node {
    let node = secured();
    add_user(
        &node,
        "app",
        &["allow read,write own/#", "allow read seen/#", "allow write inbox/#"],
    );
    for topic in ["own/1", "seen/1", "inbox/1", "hidden/1"] {
        put(&node, ADMIN, &format!("/v1/topics/{topic}"), &json!({})).ok();
    }
    node
}

fn transact(node: &Node, by: By<'_>, request: &Value) -> Answer {
    ask(
        node,
        by,
        "POST",
        "/v1/transactions",
        &[("Idempotency-Key", "k")],
        request,
    )
}

#[test]
fn every_part_is_judged_even_in_the_branch_that_does_not_run() {
    let node = node();
    for (member, part) in [
        ("if", json!({ "topic": "inbox/1", "present": true })),
        ("else", json!({ "get": { "topic": "hidden/1" } })),
        ("else", json!({ "put": { "topic": "seen/1", "json": 1 } })),
        ("else", json!({ "publish": { "topic": "seen/1", "json": 1 } })),
        ("else", json!({ "patch": { "topic": "seen/1", "json": 1 } })),
        ("else", json!({ "patch": { "topic": "inbox/1", "json": 1 } })),
        ("else", json!({ "delete": { "topic": "seen/1" } })),
        ("else", json!({ "delete": { "filter": "inbox/#" } })),
    ] {
        transact(
            &node,
            APP,
            &json!({ "then": [{ "delete": { "topic": "own/1" } }], member: [part] }),
        )
        .problem(403);
    }
    get(&node, APP, "/v1/topics/own/1").ok();

    let blind = ["inbox/1", "inbox/none"].map(|topic| json!({ "delete": { "topic": topic } }));
    let answer = transact(&node, APP, &json!({ "then": blind })).ok().json();
    assert_eq!(
        answer["results"],
        json!(vec![json!({ "revision": answer["revision"] }); 2])
    );
}

#[test]
fn lists_and_their_receipts_show_only_readable_topics() {
    let node = node();
    let (_, token) = add_token(
        &node,
        "app",
        json!({ "rules": ["allow read seen/#", "allow write inbox/#"] }),
    );
    let request = json!({ "then": [{ "list": { "filter": "#", "limit": 2 } }, { "delete": { "topic": "inbox/2" } }] });
    let listed = |by| {
        let answer = transact(&node, by, &request).ok().json();
        let items = answer["results"][0]["items"].as_array().expect("items");
        Vec::from_iter(items.iter().map(|item| item["topic"].clone()))
    };
    assert_eq!(listed(ADMIN), ["hidden/1", "inbox/1"]);
    assert_eq!(listed(APP), ["own/1", "seen/1"], "the same key of another user");
    assert_eq!(listed(By::Token(&token)), ["seen/1"]);
}

#[test]
fn a_request_over_mqtt_has_the_rights_of_the_requester() {
    let node = node();
    let mut client = Client::connect(node.mqtt(), &login("app", APP)).expect("CONNACK");
    let delete = |topic| json!({ "then": [{ "delete": { "topic": topic } }] }).to_string();
    client.put(transaction(delete("seen/1"), "own/reply", &[]));
    assert!(payload_of(&client.next()).contains("/problems/forbidden"));
}
