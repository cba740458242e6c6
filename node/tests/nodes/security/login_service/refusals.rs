//! What the nodes remember while a service is down, and what a refusal ends.

use std::io::Read;

use banyan_mqtt::reason::ReasonCode::{BadUserNameOrPassword, NotAuthorized, ServerUnavailable};
use banyan_testing::cluster::READY_TIMEOUT;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::service::Service;
use super::{connect_as, set_up, with_service};
use crate::security::{ADMIN, By, PASSWORD, ask, basic, get, put, secured_cluster};

const ME: &str = "/v1/security/me";

#[test]
fn a_refused_password_stays_refused_for_each_client_and_transport() {
    let (node, service) = with_service();
    let attempt = |client_id, password| connect_as(node.mqtt(), client_id, "0042", password).err();
    let mut accepted = connect_as(node.mqtt(), "a", "0042", PASSWORD).unwrap();
    assert_eq!(attempt("b", PASSWORD), None);
    get(&node, By::User("0042"), ME).ok();
    let mut cached = connect_as(node.mqtt(), "b", "0042", PASSWORD).unwrap();

    service.answer("0042", 401, "");
    assert_eq!(attempt("c", PASSWORD), Some(BadUserNameOrPassword));
    assert_eq!(cached.end_reason(), NotAuthorized);
    service.answer("0042", 500, "");
    for client_id in ["a", "b", "c", "d"] {
        assert_eq!(attempt(client_id, PASSWORD), Some(ServerUnavailable), "{client_id}");
    }
    assert_eq!(get(&node, By::User("0042"), ME).status, 503);
    // The service may have refused only that identifier, so the connection that it has accepted stays.
    accepted.follow("devices/0042/#");

    service.answer("0042", 200, "{}");
    assert_eq!(attempt("a", PASSWORD), None);
    service.answer("0042", 500, "");
    assert_eq!((attempt("a", PASSWORD), attempt("e", PASSWORD)), (None, None));
    assert_eq!(attempt("c", PASSWORD), Some(ServerUnavailable));
}

#[test]
fn a_device_with_a_random_identifier_is_known_but_not_vouched_for() {
    let (node, service) = with_service();
    let role = json!({ "rules": ["allow read clients/%c/#", "allow read news"] });
    put(&node, ADMIN, "/v1/security/roles/device", &role).ok();
    let answer = r#"{"roles":["device"],"attributes":{"client_id":"first"}}"#;
    service.answer("0042", 200, answer);
    connect_as(node.mqtt(), "older", "0042", "former").unwrap();
    let mut first = connect_as(node.mqtt(), "first", "0042", PASSWORD).unwrap();
    first.follow("clients/#");
    assert_eq!(service.take_requests().len(), 2);

    service.answer("0042", 500, "");
    let mut second = connect_as(node.mqtt(), "second", "0042", PASSWORD).unwrap();
    assert_eq!(service.take_requests().len(), 1, "the service is asked first");
    second.follow("#");
    for topic in ["clients/first/x", "clients/second/x", "news"] {
        put(&node, ADMIN, &format!("/v1/topics/{topic}"), &json!("on")).ok();
    }
    first.expect("clients/first/x", "on");
    second.expect("news", "on");
    for password in ["former", "guess"] {
        let refused = connect_as(node.mqtt(), "third", "0042", password).err();
        assert_eq!(refused, Some(ServerUnavailable), "{password}");
    }
}

#[test]
fn a_late_refusal_ends_the_connections_and_streams_that_the_fallback_has_admitted() {
    let (node, service) = with_service();
    connect_as(node.mqtt(), "a", "0042", PASSWORD).unwrap();
    service.answer("0042", 500, "");
    let url = format!(
        "http://{}/v1/changes?feed=continuous",
        node.server().http_addresses()[0]
    );
    let request = ureq::get(url).header("authorization", basic("0042", PASSWORD));
    let response = request.config().timeout_recv_body(Some(READY_TIMEOUT)).build().call();
    let mut stream = response.unwrap().into_body().into_reader();
    let sign_in = ask(
        &node,
        By::User("0042"),
        "POST",
        "/v1/security/me/token",
        &[],
        &Value::Null,
    );
    assert!(sign_in.status >= 400, "no token outlasts the answer: {sign_in:?}");

    service.answer("0042", 401, "");
    service.hold(true);
    let mut admitted = connect_as(node.mqtt(), "b", "0042", PASSWORD).unwrap();
    service.hold(false);
    assert_eq!(admitted.end_reason(), NotAuthorized);
    if let Err(error) = stream.read_to_end(&mut Vec::new()) {
        assert!(!error.to_string().contains("timeout"), "the stream is still open");
    }
    assert_eq!(get(&node, By::User("0042"), ME).status, 401);
}

#[test]
fn a_refusal_counts_after_the_call_has_been_reported_as_failed() {
    let (node, service) = with_service();
    connect_as(node.mqtt(), "a", "0042", PASSWORD).unwrap();
    service.answer("0042", 401, "");
    service.hold(true);
    let mut admitted = connect_as(node.mqtt(), "b", "0042", PASSWORD).unwrap();
    until("the alarm", READY_TIMEOUT, || {
        get(&node, ADMIN, "/v1/cluster").text.find("no answer within")
    });
    service.hold(false);
    assert_eq!(admitted.end_reason(), NotAuthorized);
}

#[test]
fn no_answer_counts_after_a_newer_one_with_another_tenant() {
    let (node, service) = with_service();
    // Users share no identifier: the node would refuse it until it has noticed the end of the other user's connection.
    let attempt = |client, user, password| connect_as(node.mqtt(), &format!("{user}-{client}"), user, password).err();
    let tenant_of = |user| get(&node, By::User(user), ME).ok().json()["tenant"].clone();
    for user in ["moved", "stays", "same-password"] {
        service.answer(user, 200, r#"{"tenant":"one"}"#);
        assert_eq!(attempt("m1", user, "old"), None);
    }
    assert_eq!(tenant_of("same-password"), "one");
    for (user, password, answer) in [
        ("moved", "new", r#"{"attributes":{"tenant":"two"}}"#),
        ("stays", "new", r#"{"tenant":"one"}"#),
        ("same-password", PASSWORD, r#"{"tenant":"two"}"#),
    ] {
        service.answer(user, 200, answer);
        assert_eq!(attempt("m2", user, password), None);
    }
    service.answer("moved", 401, "");
    assert_eq!(attempt("m3", "moved", "new"), Some(BadUserNameOrPassword));
    drop(service);
    assert_eq!(attempt("m1", "moved", "old"), Some(ServerUnavailable));
    assert_eq!(attempt("m1", "stays", "old"), None);
    assert_eq!(tenant_of("same-password"), "two");
}

#[test]
fn a_refusal_at_one_node_counts_at_all() {
    let (cluster, service) = (secured_cluster(3, &[]), Service::start());
    set_up(cluster.http(0), &service);
    let attempt = |index, client_id: &str, user| connect_as(cluster.mqtt(index), client_id, user, PASSWORD);
    attempt(0, "a", "0042").unwrap();
    service.answer("0042", 500, "");
    let mut admitted = until("the copy of the answer", READY_TIMEOUT, || attempt(1, "b", "0042").ok());
    attempt(0, "early", "0043").unwrap();
    // The node does not have the answer for 0043 yet.
    for user in ["0043", "0042"] {
        service.answer(user, 401, "");
        assert_eq!(attempt(2, "c", user).err(), Some(BadUserNameOrPassword));
    }
    drop(service);
    assert_eq!(admitted.end_reason(), NotAuthorized);
    for index in cluster.indexes() {
        for (client_id, user) in [("a", "0042"), ("b", "0042"), ("early", "0043")] {
            until("the copy of the refusal", READY_TIMEOUT, || {
                attempt(index, client_id, user).err()
            });
        }
    }
}
