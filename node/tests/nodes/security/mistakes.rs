//! Mistakes that other systems have made.

use std::time::Duration;

use banyan_security::PasswordCacheCursor;
use banyan_settings::PageOrigin;
use banyan_testing::client::Client;
use banyan_testing::cluster::Cluster;
use banyan_testing::wait;
use serde_json::{Value, json};

use super::{
    ADMIN, By, Node, PASSWORD, add_token, add_user, ask, basic, enforce, get, login, put, secured_in_memory, set_role,
};

/// apache/couchdb#1490, emqx/emqx#9217
#[test]
fn an_empty_list_permits_nothing() {
    let node = secured_in_memory();
    put(&node, ADMIN, "/v1/topics/a", &json!("1")).ok();
    add_user(&node, "ann", &["allow read #"]);
    let (_, nothing) = add_token(&node, "ann", json!({ "rules": [] }));
    assert_eq!(get(&node, By::User("ann"), "/v1/topics/a").status, 200);
    assert_eq!(get(&node, By::Token(&nothing), "/v1/topics/a").status, 403);
    set_role(&node, "ann", &[]);
    assert_eq!(get(&node, By::User("ann"), "/v1/topics/a").status, 403);
    let without_roles = json!({ "roles": [] });
    put(&node, ADMIN, "/v1/security/users/ann", &without_roles).ok();
    assert_eq!(get(&node, By::User("ann"), "/v1/topics/a").status, 403);
}

/// etcd-io/etcd#13976
#[test]
fn every_node_knows_new_credentials_at_once() {
    let nodes = Node::three();
    enforce(&nodes[0]);
    add_user(&nodes[0], "ann", &["allow read #"]);
    put(&nodes[0], ADMIN, "/v1/topics/a", &json!("1")).ok();
    for round in 0..20 {
        let (_, token) = add_token(&nodes[round % 3], "ann", json!({ "rules": ["allow read #"] }));
        for node in &nodes {
            let mut client = Client::connect(node.mqtt(), &login("t", By::Token(&token))).expect("a valid token");
            client.follow("#");
            client.disconnect();
            assert_eq!(
                get(node, By::Token(&token), "/v1/topics/a?consistency=local").status,
                200
            );
        }
    }
}

/// robertjbass/spindb#237
#[test]
fn a_probe_with_an_old_password_locks_nobody_out() {
    let node = secured_in_memory();
    add_user(&node, "ann", &["allow read #"]);
    let old = basic("ann", "old password");
    for _ in 0..50 {
        let headers = [("authorization", old.as_str())];
        let refused = ask(&node, By::Nobody, "GET", "/v1/topics", &headers, &Value::Null);
        assert_eq!(refused.status, 401);
    }
    get(&node, By::User("ann"), "/v1/topics").ok();
}

/// apache/pouchdb#1003
#[test]
fn a_preflight_needs_no_credentials() {
    let node = Node::start_with(|settings| {
        settings.cors_origins = vec![PageOrigin::parse("https://app.example.org").expect("an origin")];
    });
    enforce(&node);
    let headers = [
        ("origin", "https://app.example.org"),
        ("access-control-request-method", "PUT"),
        ("access-control-request-headers", "authorization,if-match"),
    ];
    let answer = ask(&node, By::Nobody, "OPTIONS", "/v1/topics/a", &headers, &Value::Null).ok();
    assert_eq!(answer.headers["access-control-allow-origin"], "https://app.example.org");
    let refused = ask(&node, By::Nobody, "GET", "/v1/topics/a", &headers[..1], &Value::Null);
    assert_eq!(refused.problem(401).0, "credentials-required");
    assert_eq!(
        refused.headers["access-control-allow-origin"],
        "https://app.example.org"
    );
}

/// emqx/emqx#8726
#[test]
fn no_secret_is_in_the_log() {
    let cluster = Cluster::start(1, &[("log_filter", "debug")]);
    let agent = banyan_testing::http_client(None);
    let send = |authorization: &str, method: &str, path: &str, body: &Value| -> Value {
        let request = ureq::http::Request::builder().method(method).uri(cluster.url(0, path));
        let request = request.header("authorization", authorization).body(body.to_string());
        let answer = agent.run(request.expect("a request")).expect("an answer");
        answer.into_body().read_json().expect("JSON")
    };
    let admin = basic("admin", PASSWORD);
    let user = json!({ "roles": ["admin"], "password": PASSWORD });
    send(&admin, "PUT", "/v1/security/users/admin", &user);
    send(&admin, "PUT", "/v1/security", &json!({ "mode": "enforce" }));
    let token = send(
        &admin,
        "POST",
        "/v1/security/tokens",
        &json!({ "rules": ["allow read #"] }),
    );
    let token = token["token"].as_str().expect("a token").to_owned();
    let secret = token.rsplit('_').next().expect("a secret").to_owned();
    send(
        &admin,
        "PUT",
        "/v1/security/me/password",
        &json!({ "old": PASSWORD, "new": "NewPassword7" }),
    );
    for shown in [
        format!("Bearer {token}"),
        format!("Bearer {token}x"),
        basic(&token, ""),
        basic("admin", "WrongPassword7"),
        basic("WrongPassword7/", "admin"),
        "Bearer eyJhbGciOiJIUzI1NiJ9.WrongPassword7.x".to_owned(),
    ] {
        send(&shown, "GET", "/v1/topics", &Value::Null);
    }
    let feed = format!("/v1/changes?feed=eventsource&limit=x&access_token={token}");
    send("", "GET", &feed, &Value::Null);
    for by in [By::Token(&token), By::Token("bnyn_a_WrongPassword7"), By::User("admin")] {
        let _ = Client::connect(cluster.mqtt(0), &login("c", by)).map(drop);
    }
    assert!(cluster.stop(0).success());
    let log = cluster.log(0);
    assert!(log.contains("audit") && log.contains("security changed"), "{log}");
    for secret in [secret.as_str(), PASSWORD, "NewPassword7", "WrongPassword7", "$argon2id"] {
        assert!(!log.contains(secret), "{secret}: {log}");
    }
}

/// Clients of a lost node come to the others all at once, and must not wait for a hash each.
#[test]
fn nodes_tell_each_other_which_passwords_are_right() {
    let nodes = Node::three();
    enforce(&nodes[0]);
    add_user(&nodes[0], "ann", &["allow read #"]);
    let lists = |node: &Node| get(node, By::User("ann"), "/v1/topics").status;
    assert_eq!(lists(&nodes[0]), 200);
    let passwords = |at: usize| nodes[at].service().authenticator().passwords();
    let cached_bytes = |at| {
        passwords(at)
            .cache()
            .page(PasswordCacheCursor::default())
            .unwrap()
            .len()
    };
    wait::until("node 2 to know the password", Duration::from_secs(30), || {
        (cached_bytes(1) >= cached_bytes(0)).then_some(())
    });
    assert_eq!((lists(&nodes[1]), passwords(1).slow_check_count()), (200, 0));
}
