//! Rights that end while they are used.

use std::time::Duration;

use banyan_mqtt::packet::Publish;
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ClientError};
use banyan_testing::packets::state;
use banyan_testing::wait::until;
use serde_json::json;

use super::{ADMIN, By, add_token, add_user, delete, enforce, get, login, put, secured, set_role};
use crate::in_process::Node;

const SILENCE: Duration = Duration::from_millis(500);

/// emqx/emqx#3487, CVE-2021-34434 (Mosquitto)
#[test]
fn subscriptions_lose_topics_at_once() {
    let nodes = Node::three();
    enforce(&nodes[0]);
    add_user(&nodes[0], "ann", &["allow read,write #"]);
    let mut ann = Client::connect_soon(nodes[1].mqtt(), &login("ann", By::User("ann")));
    ann.follow("#");
    let mut admin = Client::connect_soon(nodes[2].mqtt(), &login("admin", ADMIN));
    admin.write("a", "1");
    ann.expect("a", "1");
    set_role(&nodes[0], "ann", &["allow read,write b"]);
    admin.write("a", "2");
    admin.write("b", "2");
    ann.expect("b", "2");
    assert_eq!(
        ann.publish(state("a", "3")).expect("PUBACK").reason,
        ReasonCode::NotAuthorized
    );
    ann.write("b", "3");
}

/// The copy of a subscriber is complete again, also in a session that the cluster stores.
#[test]
fn topics_that_become_readable_are_sent() {
    let node = secured();
    for topic in ["a", "b"] {
        put(&node, ADMIN, &format!("/v1/topics/{topic}"), &json!("old")).ok();
    }
    add_user(&node, "ann", &["allow read a"]);
    let clean = login("clean", By::User("ann"));
    let mut kept = login("kept", By::User("ann"));
    kept.connect.session_expiry_s = Some(60);
    let mut clients = [clean, kept].map(|options| Client::connect_soon(node.mqtt(), &options));
    for client in &mut clients {
        client.follow("#");
        client.expect("a", "old");
    }
    set_role(&node, "ann", &["allow read #"]);
    for client in &mut clients {
        client.expect("a", "old");
        client.expect("b", "old");
    }
    put(&node, ADMIN, "/v1/topics/b", &json!("new")).ok();
    for client in &mut clients {
        client.expect("b", "new");
    }
}

/// The client was away when it was given rights.
#[test]
fn a_resumed_session_gets_what_has_become_readable() {
    let node = secured();
    for topic in ["a", "b"] {
        put(&node, ADMIN, &format!("/v1/topics/{topic}"), &json!("old")).ok();
    }
    add_user(&node, "ann", &["allow read a"]);
    let mut options = login("ann", By::User("ann"));
    (options.connect.session_expiry_s, options.connect.clean_start) = (Some(60), false);
    let mut client = Client::connect_soon(node.mqtt(), &options);
    client.follow("#");
    client.expect("a", "old");
    put(&node, ADMIN, "/v1/topics/a", &json!("1")).ok();
    client.expect("a", "1");
    client.disconnect();
    set_role(&node, "ann", &["allow read #"]);
    let mut client = Client::connect_soon(node.mqtt(), &options);
    client.expect("a", "1");
    client.expect("b", "old");
    put(&node, ADMIN, "/v1/topics/c", &json!("1")).ok();
    client.expect("c", "1");
    client.disconnect();
    // Not again: the rules are the same.
    let mut client = Client::connect_soon(node.mqtt(), &options);
    put(&node, ADMIN, "/v1/topics/c", &json!("2")).ok();
    // What was not acknowledged in time is sent again under its old number.
    let next = std::iter::repeat_with(|| client.next()).find(|publish| !publish.dup);
    assert_eq!(next.expect("a message").payload, "2");
}

/// Hidden while the client was connected, and readable again when it returns.
#[test]
fn a_resumed_session_gets_what_it_has_missed() {
    let node = secured();
    put(&node, ADMIN, "/v1/topics/b", &json!("1")).ok();
    add_user(&node, "ann", &["allow read a", "allow read b"]);
    let mut options = login("ann", By::User("ann"));
    (options.connect.session_expiry_s, options.connect.clean_start) = (Some(60), false);
    let mut client = Client::connect_soon(node.mqtt(), &options);
    client.follow("#");
    client.expect("b", "1");
    set_role(&node, "ann", &["allow read a"]);
    put(&node, ADMIN, "/v1/topics/b", &json!("2")).ok();
    put(&node, ADMIN, "/v1/topics/a", &json!("2")).ok();
    client.expect("a", "2");
    client.disconnect();
    set_role(&node, "ann", &["allow read a", "allow read b"]);
    let mut client = Client::connect_soon(node.mqtt(), &options);
    let is_b = |publish: &Publish| publish.topic == "b";
    let b = std::iter::repeat_with(|| client.next()).find(is_b).expect("a message");
    assert_eq!(b.payload, "2");
}

#[test]
fn deleted_credentials_end_their_connections() {
    let nodes = Node::three();
    enforce(&nodes[0]);
    add_user(&nodes[0], "ann", &["allow read #"]);
    let (id, token) = add_token(&nodes[0], "ann", json!({ "rules": ["allow read #"] }));
    let mut by_token = Client::connect_soon(nodes[1].mqtt(), &login("t", By::Token(&token)));
    let mut by_password = Client::connect_soon(nodes[2].mqtt(), &login("p", By::User("ann")));
    by_token.follow("#");
    delete(&nodes[0], ADMIN, &format!("/v1/security/tokens/{id}")).ok();
    put(&nodes[0], ADMIN, "/v1/topics/a", &json!("1")).ok();
    assert_eq!(by_token.end_reason(), ReasonCode::NotAuthorized);
    assert_eq!(
        get(&nodes[1], By::Token(&token), "/v1/topics/a").problem(401).0,
        "invalid-credentials"
    );
    delete(&nodes[0], ADMIN, "/v1/security/users/ann").ok();
    by_password.end();
    let refused = Client::connect(nodes[2].mqtt(), &login("p", By::User("ann"))).map(drop);
    assert!(
        matches!(refused, Err(ClientError::Refused(ReasonCode::BadUserNameOrPassword))),
        "{refused:?}"
    );
}

/// rabbitmq/rabbitmq-server#11852
#[test]
fn expired_credentials_end_their_connections() {
    let node = secured();
    add_user(&node, "ann", &["allow read #"]);
    let (_, token) = add_token(&node, "ann", json!({ "rules": ["allow read #"], "expires_s": 2 }));
    let mut ann = Client::connect_soon(node.mqtt(), &login("t", By::Token(&token)));
    ann.follow("#");
    assert_eq!(ann.end_reason(), ReasonCode::MaximumConnectTime);
    put(&node, ADMIN, "/v1/topics/a", &json!("1")).ok();
    assert_eq!(
        get(&node, By::Token(&token), "/v1/topics/a").problem(401).0,
        "invalid-credentials"
    );
}

/// nats-io/nats-server#8273
#[test]
fn connections_from_before_must_log_in() {
    let node = Node::start();
    let mut early = Client::connect_soon(node.mqtt(), &login("early", By::Nobody));
    early.follow("#");
    super::observe(&node);
    let mut known = Client::connect_soon(node.mqtt(), &login("known", ADMIN));
    known.follow("#");
    put(&node, ADMIN, "/v1/security", &json!({ "mode": "enforce" })).ok();
    put(&node, ADMIN, "/v1/topics/a", &json!("1")).ok();
    known.expect("a", "1");
    assert_eq!(early.end_reason(), ReasonCode::AdministrativeAction);
}

#[test]
fn feeds_end_with_their_credentials() {
    let node = secured();
    add_user(&node, "ann", &["allow read #"]);
    let (id, token) = add_token(&node, "ann", json!({ "rules": ["allow read #"] }));
    std::thread::scope(|scope| {
        let feed = scope.spawn(|| get(&node, By::Token(&token), "/v1/changes?feed=continuous&since=now"));
        std::thread::sleep(SILENCE);
        delete(&node, ADMIN, &format!("/v1/security/tokens/{id}")).ok();
        put(&node, ADMIN, "/v1/topics/a", &json!("secret")).ok();
        let answer = feed.join().expect("an end");
        assert!(!answer.text.contains("secret"), "{answer:?}");
    });
}

/// etcd-io/etcd#7165
#[test]
fn rules_outlive_a_restart() {
    use banyan_testing::cluster::Cluster;
    let cluster = Cluster::start(1, &[]);
    let call = |by: &str, method: &str, path: &str, body: &str| {
        let agent = banyan_testing::http_client(None);
        let request = ureq::http::Request::builder()
            .method(method)
            .uri(cluster.url(0, path))
            .header("authorization", super::basic(by, super::PASSWORD));
        agent
            .run(request.body(body.as_bytes()).unwrap())
            .unwrap()
            .status()
            .as_u16()
    };
    let admin = format!("{{\"roles\":[\"admin\"],\"password\":\"{}\"}}", super::PASSWORD);
    assert_eq!(call("", "PUT", "/v1/security/users/admin", &admin), 200);
    assert_eq!(call("admin", "PUT", "/v1/security", "{\"mode\":\"enforce\"}"), 200);
    cluster.kill(0);
    cluster.start_all();
    assert_eq!(call("admin", "PUT", "/v1/topics/a", "1"), 201);
    assert_eq!(call("bob", "PUT", "/v1/topics/a", "1"), 401);
}

/// A node that catches up learns of a user while it already holds the request. Without that user's rights, the list would be
/// empty.
#[test]
fn a_list_that_has_waited_for_its_user_is_complete() {
    let node = Node::start();
    put(&node, By::Nobody, "/v1/topics/a", &json!("1")).ok();
    let admin = json!({ "roles": ["admin"], "password": super::PASSWORD });
    put(&node, By::Nobody, "/v1/security/users/admin", &admin).ok();
    let observed = put(&node, ADMIN, "/v1/security", &json!({ "mode": "observe" }))
        .ok()
        .json();
    // Ann's role, ann, and the mode.
    let revision = observed["revision"].as_u64().expect("a revision") + 3;
    let path = format!("/v1/topics?at_least={revision}");
    let ann = || get(&node, By::User("ann"), &path);
    std::thread::scope(|scope| {
        let early = scope.spawn(ann);
        until("ann is unknown", ANSWER_TIMEOUT, || {
            let refusals = get(&node, ADMIN, "/v1/security/refusals").ok().json();
            let mut items = refusals["items"].as_array().expect("items").iter();
            items.any(|item| item["action"] == "connect").then_some(())
        });
        add_user(&node, "ann", &["allow read #"]);
        put(&node, ADMIN, "/v1/security", &json!({ "mode": "enforce" })).ok();
        let (problem, _) = early.join().expect("no panic").problem(503);
        assert_eq!(problem, "unavailable");
    });
    assert_eq!(ann().ok().json()["items"][0]["topic"], "a");
}
