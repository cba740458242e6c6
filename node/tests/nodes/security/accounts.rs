//! Users, roles and tokens, and the mode of the cluster.

use banyan_testing::client::{ANSWER_TIMEOUT, Client};
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::{
    ADMIN, By, PASSWORD, add_token, add_user, ask, delete, enforce, get, login, put, secured, secured_in_memory,
    set_role,
};
use crate::endpoint::Endpoint;
use crate::in_process::Node;

#[test]
fn nothing_changes_until_the_rules_are_switched_on() {
    let node = Endpoint::in_memory();
    let wrong = By::Token("whatever");
    for by in [By::Nobody, wrong] {
        put(&node, by, "/v1/topics/a", &json!("1")).ok();
        assert_eq!(get(&node, by, "/v1/topics/a").ok().text, "1");
        get(&node, by, "/v1/cluster").ok();
        get(&node, by, "/metrics").ok();
    }
    let status = get(&node, By::Nobody, "/v1/security").ok().json();
    assert_eq!((&status["mode"], &status["users"]), (&json!("open"), &json!(0)));
}

#[test]
fn observation_shows_what_would_be_refused() {
    let node = Node::start();
    let mut early = Client::connect_soon(node.mqtt(), &login("early", By::Nobody));
    early.follow("a/#");
    super::observe(&node);
    add_user(&node, "ann", &["allow read a/#"]);
    let mut ann = Client::connect_soon(node.mqtt(), &login("ann", By::User("ann")));
    ann.follow("a/#");
    ann.follow("b/#");
    ann.write("a/1", "x");
    early.expect("a/1", "x");
    get(&node, By::User("bob"), "/v1/topics/a/1").ok();
    get(&node, By::Nobody, "/metrics").ok();
    let expected = [
        (Some("early"), "connect", None),
        (Some("early"), "read", Some("a/#")),
        (Some("ann"), "read", Some("b/#")),
        (Some("ann"), "put", Some("a/1")),
        (None, "connect", None),
        (None, "read", Some("a/1")),
        (None, "monitor", None),
    ];
    let mut seen = json!(null);
    until("refusals", ANSWER_TIMEOUT, || {
        seen = get(&node, ADMIN, "/v1/security/refusals").ok().json();
        let items = seen["items"].as_array().expect("items");
        let is_seen = |(client, action, topic): &(Option<&str>, &str, Option<&str>)| {
            let matches = |item: &Value| {
                item["client"] == json!(client) && item["action"] == *action && item["topic"] == json!(topic)
            };
            items.iter().any(matches)
        };
        expected.iter().all(is_seen).then_some(())
    });
    let about_ann = |item: &&Value| item["client"] == "ann";
    assert_eq!(
        seen["items"].as_array().unwrap().iter().filter(about_ann).count(),
        2,
        "{seen}"
    );
    let metrics = get(&node, ADMIN, "/metrics").ok().text;
    assert!(metrics.contains("banyan_refusals_total"), "{metrics}");
}

#[test]
fn administrators_cannot_lock_themselves_out() {
    let node = Endpoint::in_memory();
    let enforce_now = json!({ "mode": "enforce" });
    let refused = put(&node, By::Nobody, "/v1/security", &enforce_now).problem(409);
    assert_eq!(refused.0, "last-administrator");
    enforce(&node);
    let status = get(&node, ADMIN, "/v1/security").ok().json();
    assert_eq!(
        (&status["mode"], &status["administrators"]),
        (&json!("enforce"), &json!(["admin"]))
    );
    let (name, _) = delete(&node, ADMIN, "/v1/security/users/admin").problem(409);
    assert_eq!(name, "last-administrator");
    for wrong in [
        json!({ "roles": [] }),
        json!({ "roles": ["admin"], "disabled": true }),
        json!({ "roles": ["admin"], "password": null }),
    ] {
        let (name, _) = put(&node, ADMIN, "/v1/security/users/admin", &wrong).problem(409);
        assert_eq!(name, "last-administrator", "{wrong}");
    }
    get(&node, ADMIN, "/v1/security").ok();
}

#[test]
fn wrong_accounts_are_explained() {
    let node = secured_in_memory();
    let long = "x".repeat(70_000);
    let refusals = [
        (
            "roles/r",
            json!({ "rules": ["allow read a/#", "permit all"] }),
            "Rule 2 (`permit all`)",
        ),
        ("roles/everyone", json!({ "rules": ["allow admin"] }), "everyone"),
        ("users/u", json!({ "roles": ["missing"] }), "role"),
        ("users/u", json!({ "role": [] }), "unknown field `role`"),
        ("users/u", json!({ "networks": ["10.0.0.1/99"] }), "networks"),
        ("users/u", json!({ "password": "" }), "empty"),
        ("users/bnyn_x", json!({}), "token"),
        ("users/u", json!({ "attributes": { "a": long } }), "at most"),
        ("users/u", json!({ "client_ids": [long] }), "at most"),
        ("users/u", json!({ "client_ids": vec!["x"; 70_000] }), "at most"),
        ("roles/r", json!({ "rules": [format!("allow read {long}")] }), "Rule 1"),
        ("roles/r", json!({ "rules": vec!["allow read a"; 70_000] }), "at most"),
    ];
    for (path, body, expected) in refusals {
        let (name, detail) = put(&node, ADMIN, &format!("/v1/security/{path}"), &body).problem(400);
        assert_eq!(name, "invalid-body", "{path} {body}");
        assert!(detail.contains(expected), "{path} {body}: {detail}");
    }
    for name in ["roles/a%23b", "roles/%24x", "roles/a%2Fb", "users/a%0Ab"] {
        let (problem, _) = get(&node, ADMIN, &format!("/v1/security/{name}")).problem(400);
        assert_eq!(problem, "invalid-parameter", "{name}");
    }
    add_user(&node, "ann", &["allow read a/#"]);
    assert_eq!(
        delete(&node, ADMIN, "/v1/security/roles/ann").problem(409).0,
        "role-in-use"
    );
    assert_eq!(
        get(&node, ADMIN, "/v1/security/users/bob").problem(404).0,
        "account-not-found"
    );
}

#[test]
fn accounts_are_shown_without_secrets() {
    let node = secured();
    add_user(&node, "ann", &["allow read a/#", "deny delete a/b"]);
    let (id, token) = add_token(&node, "ann", json!({ "rules": ["allow read a/1"], "note": "phone" }));
    let secret = token.rsplit('_').next().expect("a secret").to_owned();
    let shown: Vec<_> = ["users", "users/ann", "roles", "roles/ann", "tokens", "tokens?user=ann"]
        .into_iter()
        .chain([format!("tokens/{id}").as_str()])
        .map(|path| get(&node, ADMIN, &format!("/v1/security/{path}")).ok().text)
        .collect();
    for text in &shown {
        assert!(
            !text.contains(&secret) && !text.contains("argon2") && !text.contains(PASSWORD),
            "{text}"
        );
    }
    let user: Value = serde_json::from_str(&shown[1]).unwrap();
    assert_eq!((&user["roles"], &user["has_password"]), (&json!(["ann"]), &json!(true)));
    let role: Value = serde_json::from_str(&shown[3]).unwrap();
    assert_eq!(role["rules"], json!(["allow read a/#", "deny delete a/b"]));
    let tokens: Value = serde_json::from_str(&shown[5]).unwrap();
    assert_eq!(
        (&tokens["items"][0]["id"], &tokens["items"][0]["note"]),
        (&json!(id), &json!("phone"))
    );
}

#[test]
fn lists_of_accounts_have_pages() {
    let node = secured_in_memory();
    for name in ["a", "b", "c"] {
        set_role(&node, name, &[]);
    }
    let (mut cursor, mut names) = (String::new(), Vec::new());
    loop {
        let page = get(&node, ADMIN, &format!("/v1/security/roles?limit=2{cursor}"))
            .ok()
            .json();
        names.extend(
            page["items"]
                .as_array()
                .unwrap()
                .iter()
                .map(|item| item["name"].as_str().unwrap().to_owned()),
        );
        match page["next"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => break,
        }
    }
    assert_eq!(names, ["a", "admin", "b", "c", "everyone"]);
}

#[test]
fn concurrent_changes_are_noticed() {
    let node = secured_in_memory();
    add_user(&node, "ann", &[]);
    let path = "/v1/security/users/ann";
    let tag = get(&node, ADMIN, path).headers["etag"].to_str().unwrap().to_owned();
    let change = |header| ask(&node, ADMIN, "PUT", path, &[header], &json!({ "roles": [] }));
    change(("if-match", &tag)).ok();
    assert_eq!(change(("if-match", &tag)).problem(412).0, "condition-failed");
    assert_eq!(change(("if-none-match", "*")).problem(412).0, "condition-failed");
}

#[test]
fn users_change_their_own_passwords() {
    let node = secured_in_memory();
    add_user(&node, "ann", &[]);
    let me = get(&node, By::User("ann"), "/v1/security/me").ok().json();
    assert_eq!((&me["user"], &me["token"]), (&json!("ann"), &json!(null)));
    assert_eq!((&me["mode"], &me["rights"]), (&json!("enforce"), &json!([])));
    let change = |old: &str| {
        let body = json!({ "old": old, "new": "battery staple" });
        put(&node, By::User("ann"), "/v1/security/me/password", &body)
    };
    assert_eq!(change("guess").problem(403).0, "forbidden");
    change(PASSWORD).ok();
    assert_eq!(
        get(&node, By::User("ann"), "/v1/security/me").problem(401).0,
        "invalid-credentials"
    );
}

#[test]
fn checks_name_the_deciding_rule() {
    let node = secured_in_memory();
    add_user(
        &node,
        "app",
        &["allow read,write plant/#", "deny put,delete plant/+/limits"],
    );
    let (id, _) = add_token(&node, "app", json!({ "rules": ["allow read plant/7/#"] }));
    let check = |body: Value| ask(&node, ADMIN, "POST", "/v1/security/check", &[], &body).ok().json();
    let denied = check(json!({ "user": "app", "action": "put", "topic": "plant/7/limits" }));
    assert_eq!(
        denied,
        json!({ "allowed": false, "role": "app", "rule": "deny put,delete plant/+/limits" })
    );
    let allowed = check(json!({ "token": id, "action": "read", "topic": "plant/7/oven" }));
    assert_eq!(
        allowed,
        json!({ "allowed": true, "role": "app", "rule": "allow read,write plant/#", "token_rule": "allow read plant/7/#" })
    );
    let outside = check(json!({ "token": id, "action": "read", "topic": "plant/8/oven" }));
    assert_eq!(
        (&outside["allowed"], &outside["token_rule"]),
        (&json!(false), &json!(null))
    );
    let unknown = check(json!({ "user": "app", "action": "read", "topic": "elsewhere" }));
    assert_eq!(unknown, json!({ "allowed": false, "rule": null }));
}

#[test]
fn no_rule_seems_to_govern_requests_and_replies() {
    let node = secured();
    for rule in ["deny event $db/txn", "deny event $db/reply/#", "deny write $db/#"] {
        let (_, detail) = put(&node, ADMIN, "/v1/security/roles/r", &json!({ "rules": [rule] })).problem(400);
        assert!(detail.contains("denies nothing"), "{detail}");
    }
    add_user(&node, "ann", &[]);
    let is_allowed = |user: Option<&str>, topic: &str| {
        let body = json!({ "user": user, "action": "event", "topic": topic });
        ask(&node, ADMIN, "POST", "/v1/security/check", &[], &body).ok().json()["allowed"] == true
    };
    assert!(is_allowed(Some("ann"), "$db/txn") && is_allowed(Some("ann"), "$db/reply/a/b"));
    assert!(!is_allowed(None, "$db/reply/a/b"));
}
