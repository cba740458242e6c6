//! `/v1/security/me/token`.

use serde_json::{Value, json};

use super::{ADMIN, By, add_token, add_user, ask, delete, enforce, get, put, secured};
use crate::in_process::Node;

const PATH: &str = "/v1/security/me/token";

#[track_caller]
fn sign_in(node: &Node, by: By<'_>) -> String {
    let created = ask(node, by, "POST", PATH, &[], &Value::Null).ok().json();
    let left_s = (created["expires_at"].as_u64().unwrap() - node.service().log_time_us()) / 1_000_000;
    assert!((43_000..=43_200).contains(&left_s), "{left_s}");
    created["token"].as_str().unwrap().to_owned()
}

fn write(node: &Node, token: &str, topic: &str) -> u16 {
    put(node, By::Token(token), &format!("/v1/topics/{topic}"), &json!("x")).status
}

#[test]
fn token_has_the_rights_of_the_user_at_every_node_until_it_is_deleted() {
    let [first, second, _third] = Node::three();
    enforce(&first);
    add_user(&first, "app", &["allow read,write plant/#"]);
    let token = sign_in(&first, By::User("app"));
    let by = By::Token(&token);
    assert_eq!(write(&second, &token, "plant/1"), 201);
    assert_eq!(write(&second, &token, "office/1"), 403);
    for path in ["/v1/cluster", "/v1/security", "/v1/topics/$SYS/broker/version"] {
        get(&second, by, path).problem(403);
    }
    ask(&second, by, "POST", PATH, &[], &Value::Null).problem(403);
    delete(&second, by, PATH).ok();
    assert_eq!(write(&second, &token, "plant/1"), 401);
}

#[test]
fn token_is_limited_by_the_one_that_requested_it() {
    let node = secured();
    let (id, parent) = add_token(&node, "admin", json!({ "rules": ["allow read,write plant/#"] }));
    let token = sign_in(&node, By::Token(&parent));
    delete(&node, By::Token(&parent), PATH).problem(404);
    assert_eq!(write(&node, &token, "plant/1"), 201);
    assert_eq!(write(&node, &token, "office/1"), 403);
    get(&node, By::Token(&token), "/v1/security").problem(403);
    delete(&node, ADMIN, &format!("/v1/security/tokens/{id}")).ok();
    assert_eq!(write(&node, &token, "plant/1"), 401);
}

#[test]
fn lifetime_and_number_are_limited() {
    let node = secured();
    add_user(&node, "app", &["allow read,write #"]);
    let app = By::User("app");
    for body in [
        json!({ "expires_s": 43_201 }),
        json!({ "expires_s": 0 }),
        json!({ "user": "admin" }),
    ] {
        ask(&node, app, "POST", PATH, &[], &body).problem(400);
    }
    let imitation = json!({ "rules": ["allow admin"], "note": "sign-in", "expires_s": 1_000_000 });
    ask(&node, app, "POST", "/v1/security/tokens", &[], &imitation).problem(403);
    let tokens: Vec<_> = (0..34).map(|_| sign_in(&node, app)).collect();
    assert_eq!(get(&node, ADMIN, "/v1/security").json()["tokens"], 32);
    assert_eq!(write(&node, &tokens[0], "t"), 401);
    assert_eq!(write(&node, &tokens[33], "t"), 201);
}

#[test]
fn a_cluster_that_observes_requires_credentials_too() {
    let node = Node::start();
    super::observe(&node);
    super::add_user(&node, "app", &[]);
    for by in [By::Nobody, By::User("unknown")] {
        ask(&node, by, "POST", PATH, &[], &Value::Null).problem(401);
    }
    delete(&node, By::Token(&sign_in(&node, By::User("app"))), PATH).ok();
}
