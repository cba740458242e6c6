//! HTTP requests within their rules.

use serde_json::{Value, json};

use super::{ADMIN, By, add_token, add_user, ask, delete, get, put, secured_in_memory, set_role};
use crate::endpoint::Endpoint;

const ANN: By<'static> = By::User("ann");

/// A node with the topics `a/1`, `a/2`, `b/1` and `b/2`, where `ann` may read and write some of them.
fn stocked() -> Endpoint {
    let node = secured_in_memory();
    for topic in ["a/1", "a/2", "b/1", "b/2"] {
        put(&node, ADMIN, &format!("/v1/topics/{topic}"), &json!("x")).ok();
    }
    add_user(
        &node,
        "ann",
        &[
            "allow read a/#",
            "allow read b/2",
            "allow put a/#",
            "deny put a/2",
            "allow put blind/#",
        ],
    );
    node
}

#[test]
fn hidden_topics_look_like_missing_ones() {
    let node = stocked();
    assert_eq!(get(&node, ANN, "/v1/topics/a/1").ok().text, "x");
    assert_eq!(get(&node, ANN, "/v1/topics/a/3").problem(404).0, "topic-not-found");
    let (hidden, missing) = (get(&node, ANN, "/v1/topics/b/1"), get(&node, ANN, "/v1/topics/b/3"));
    assert_eq!(hidden.problem(403).1, missing.problem(403).1.replace("b/3", "b/1"));
    assert!(hidden.problem(403).1.contains("read"), "{hidden:?}");
}

/// A browser opens a login window for `Basic`: apache/pouchdb#3650
#[test]
fn wrong_and_absent_credentials_are_told_apart() {
    let node = stocked();
    let absent = get(&node, By::Nobody, "/v1/topics/a/1");
    assert_eq!(absent.problem(401).0, "credentials-required");
    assert_eq!(absent.headers["www-authenticate"], "Bearer realm=\"banyan\"");
    // An empty list would look like an empty cluster.
    for path in ["/v1/topics", "/v1/topics?prefix=a", "/v1/changes?filter=a/%23"] {
        assert_eq!(
            get(&node, By::Nobody, path).problem(401).0,
            "credentials-required",
            "{path}"
        );
    }
    for wrong in [
        By::User("nobody"),
        By::Token("bnyn_aaaaaaaa_b"),
        By::Token("eyJhbGciOiJub25lIn0.e30."),
    ] {
        let answer = get(&node, wrong, "/v1/topics/a/1");
        assert_eq!(answer.problem(401).0, "invalid-credentials");
        assert_eq!(
            answer.headers["www-authenticate"],
            "Bearer realm=\"banyan\", error=\"invalid_token\""
        );
    }
    set_role(&node, "everyone", &["allow read a/1"]);
    assert_eq!(get(&node, By::Nobody, "/v1/topics/a/1").ok().text, "x");
    get(&node, By::Nobody, "/health/live").ok();
}

/// golang/vulndb#6114, #4808, etcd-io/etcd#21677
#[test]
fn lists_and_feeds_contain_what_is_readable() {
    let node = stocked();
    let topics = |by, path: &str| -> Vec<String> {
        let page = get(&node, by, path).ok().json();
        let items = page["items"].as_array().expect("items").iter();
        items.map(|item| item["topic"].as_str().unwrap().to_owned()).collect()
    };
    for path in ["/v1/topics", "/v1/topics?filter=%23", "/v1/changes?since=0"] {
        assert_eq!(topics(ANN, path), ["a/1", "a/2", "b/2"], "{path}");
        assert_eq!(topics(ADMIN, path), ["a/1", "a/2", "b/1", "b/2"], "{path}");
    }
    assert_eq!(topics(ANN, "/v1/topics?filter=%2B/2"), ["a/2", "b/2"]);
    assert_eq!(topics(ANN, "/v1/topics?prefix=b"), ["b/2"]);
    assert_eq!(topics(ANN, "/v1/changes?since=0&filter=b/%23"), ["b/2"]);
    let lines = ask(
        &node,
        ANN,
        "GET",
        "/v1/topics",
        &[("accept", "application/x-ndjson")],
        &Value::Null,
    )
    .ok();
    assert!(lines.text.contains("a/1") && !lines.text.contains("b/1"), "{lines:?}");
    // Pages are as full as without rules, whatever lies between.
    let page = get(&node, ANN, "/v1/topics?limit=2").ok().json();
    assert_eq!(page["items"].as_array().unwrap().len(), 2);
}

#[test]
fn hidden_topics_are_not_counted() {
    let node = stocked();
    let children = |by, path: &str| -> Vec<(String, u64)> {
        let page = get(&node, by, path).ok().json();
        let items = page["items"].as_array().expect("items").iter();
        let pair = |item: &Value| {
            (
                item["topic"].as_str().unwrap().to_owned(),
                item["beneath"].as_u64().unwrap(),
            )
        };
        items.map(pair).collect()
    };
    let pairs = |expected: &[(&str, u64)]| -> Vec<(String, u64)> {
        expected
            .iter()
            .map(|(name, count)| ((*name).to_owned(), *count))
            .collect()
    };
    assert_eq!(children(ANN, "/v1/children"), pairs(&[("a", 2), ("b", 1)]));
    assert_eq!(children(ADMIN, "/v1/children"), pairs(&[("a", 2), ("b", 2)]));
    assert_eq!(children(ANN, "/v1/children/b"), pairs(&[("b/2", 0)]));
    assert_eq!(children(ANN, "/v1/children/c"), []);
    get(&node, By::Nobody, "/v1/children").problem(401);
}

#[test]
fn writes_are_judged_by_what_they_do() {
    let node = stocked();
    put(&node, ANN, "/v1/topics/a/1", &json!("y")).ok();
    assert_eq!(
        put(&node, ANN, "/v1/topics/a/2", &json!("y")).problem(403).0,
        "forbidden"
    );
    assert_eq!(
        put(&node, ANN, "/v1/topics/b/2", &json!("y")).problem(403).0,
        "forbidden"
    );
    assert_eq!(delete(&node, ANN, "/v1/topics/a/1").problem(403).0, "forbidden");
    assert_eq!(
        delete(&node, ANN, "/v1/topics?filter=a/%23").problem(403).0,
        "forbidden"
    );
    assert_eq!(get(&node, ADMIN, "/v1/topics/a/2").ok().text, "x");
    let entries = json!([
        { "topic": "a/3", "payload": "1", "retain": true },
        { "topic": "b/3", "payload": "1", "retain": true },
        { "topic": "a/4", "payload": "1" },
    ]);
    let answer = ask(&node, ANN, "POST", "/v1/publish", &[], &entries);
    get(&node, ADMIN, "/v1/topics/a/3").ok();
    assert_eq!(get(&node, ADMIN, "/v1/topics/b/3").status, 404, "{answer:?}");
    assert!(answer.text.contains("forbidden"), "{answer:?}");
}

#[test]
fn writers_without_read_learn_nothing() {
    let node = stocked();
    let write = |headers: &[(&str, &str)]| ask(&node, ANN, "PUT", "/v1/topics/blind/1", headers, &json!("1"));
    let shape = |text: &str| -> Vec<String> {
        let json: Value = serde_json::from_str(text).unwrap();
        json.as_object().unwrap().keys().cloned().collect()
    };
    let created = write(&[]);
    let replaced = write(&[]);
    let superseded = write(&[("banyan-timestamp", "1000")]);
    for answer in [&created, &replaced, &superseded] {
        assert_eq!(
            (answer.status, shape(&answer.text)),
            (200, vec!["revision".to_owned()]),
            "{answer:?}"
        );
    }
    assert_eq!(write(&[("if-match", "\"1\"")]).problem(403).0, "forbidden");
    assert_eq!(write(&[("if-none-match", "*")]).problem(403).0, "forbidden");
    let revision = |text: &str| {
        serde_json::from_str::<Value>(text).unwrap()["revision"]
            .as_u64()
            .unwrap()
    };
    assert_eq!(
        revision(&superseded.text),
        revision(&replaced.text) + 1,
        "gaps would tell"
    );
}

#[test]
fn rights_over_the_cluster_include_each_other() {
    let node = stocked();
    for (user, right) in [("eye", "allow monitor"), ("hand", "allow operate")] {
        add_user(&node, user, &[right]);
    }
    let statuses = |path: &str| ["ann", "eye", "hand", "admin"].map(|user| get(&node, By::User(user), path).status);
    assert_eq!(statuses("/v1/cluster"), [403, 200, 200, 200]);
    assert_eq!(statuses("/metrics"), [403, 200, 200, 200]);
    assert_eq!(statuses("/v1/sessions"), [403, 403, 200, 200]);
    assert_eq!(statuses("/v1/security/users"), [403, 403, 403, 200]);
    assert_eq!(statuses("/v1/cluster/snapshot"), [403, 403, 403, 200]);
}

/// A reader's copy is complete again after it may read more.
#[test]
fn cursors_begin_again_when_rights_grow() {
    let node = stocked();
    let page = |since: &str| get(&node, ANN, &format!("/v1/changes?since={since}")).ok().json();
    let topics = |page: &Value| -> Vec<String> {
        let items = page["items"].as_array().expect("items").iter();
        items.map(|item| item["topic"].as_str().unwrap().to_owned()).collect()
    };
    let next = |page: &Value| page["next"].as_str().expect("a cursor").to_owned();
    let first = page("0");
    assert_eq!(topics(&first), ["a/1", "a/2", "b/2"]);
    set_role(&node, "other", &[]);
    assert_eq!(topics(&page(&next(&first))), [""; 0]);
    set_role(&node, "ann", &["allow read #"]);
    let all = page(&next(&first));
    assert_eq!(topics(&all), ["a/1", "a/2", "b/1", "b/2"]);
    assert_eq!(topics(&page(&next(&all))), [""; 0]);
}

/// An `EventSource` of a browser cannot send headers.
#[test]
fn only_event_sources_have_tokens_in_their_urls() {
    let node = stocked();
    let (_, reads) = add_token(&node, "ann", json!({ "rules": ["allow read #"] }));
    let (_, writes) = add_token(&node, "ann", json!({ "rules": ["allow read,put #"] }));
    let feed = |query: &str| get(&node, By::Nobody, &format!("/v1/changes?{query}"));
    let events = feed(&format!("feed=eventsource&limit=1&access_token={reads}")).ok();
    assert!(events.text.contains("a/1"), "{events:?}");
    for query in [
        format!("access_token={reads}"),
        format!("feed=continuous&access_token={reads}"),
        format!("feed=eventsource&access_token={writes}"),
    ] {
        assert_eq!(feed(&query).problem(400).0, "invalid-parameter", "{query}");
    }
    assert_eq!(
        feed("feed=eventsource&access_token=bnyn_a_b").problem(401).0,
        "invalid-credentials"
    );
    let elsewhere = get(&node, By::Nobody, &format!("/v1/topics/a/1?access_token={reads}"));
    assert_eq!(elsewhere.problem(400).0, "invalid-parameter");
}

/// A back end gives each browser a token that allows less than its own.
#[test]
fn tokens_make_narrower_tokens() {
    let node = stocked();
    add_user(&node, "web", &["allow read,write a/#", "allow mint"]);
    let mut settings = json!({ "rules": ["allow read a/#", "allow mint"], "expires_s": 1_000 });
    let (id, back_end) = add_token(&node, "web", settings.clone());
    let back_end = By::Token(&back_end);
    let make = |by, settings: &Value| ask(&node, by, "POST", "/v1/security/tokens", &[], settings);
    settings["rules"] = json!(["allow admin"]);
    settings["expires_s"] = json!(null);
    let made = make(back_end, &settings).ok().json();
    assert!(made["expires_at"].is_u64(), "as its parent: {made}");
    let made_id = made["id"].as_str().expect("an identifier");
    let browser = By::Token(made["token"].as_str().expect("a token"));
    get(&node, browser, "/v1/topics/a/1").ok();
    assert_eq!(
        put(&node, browser, "/v1/topics/a/1", &json!("y")).status,
        403,
        "its parent only reads"
    );
    assert_eq!(make(browser, &settings).status, 403, "it cannot make others");
    settings["user"] = json!("ann");
    assert_eq!(make(back_end, &settings).status, 403, "for another user");
    assert_eq!(make(ANN, &json!({ "rules": [] })).status, 403, "without the right");
    get(&node, back_end, &format!("/v1/security/tokens/{made_id}")).ok();
    assert_eq!(get(&node, back_end, "/v1/security/tokens").status, 403);
    get(&node, back_end, "/v1/security/tokens?user=web").ok();
    // A chosen client identifier would give access to its sessions.
    let named = json!({ "user": "web", "rules": ["allow read #"], "client_ids": ["victim"] });
    assert_eq!(make(back_end, &named).status, 403);
    assert_eq!(make(By::User("web"), &named).status, 403);
    delete(&node, ADMIN, &format!("/v1/security/tokens/{id}")).ok();
    assert_eq!(
        get(&node, browser, "/v1/topics/a/1").status,
        401,
        "deleted with its parent"
    );
}

#[test]
fn tokens_stay_within_their_user() {
    let node = stocked();
    let (_, token) = add_token(&node, "ann", json!({ "rules": ["allow read #"] }));
    let token = By::Token(&token);
    get(&node, token, "/v1/topics/a/1").ok();
    assert_eq!(get(&node, token, "/v1/topics/b/1").status, 403);
    assert_eq!(put(&node, token, "/v1/topics/a/1", &json!("y")).status, 403);
    let (_, all) = add_token(&node, "ann", json!({ "rules": ["allow admin"] }));
    put(&node, By::Token(&all), "/v1/topics/a/1", &json!("y")).ok();
    assert_eq!(get(&node, By::Token(&all), "/v1/cluster").status, 403);
    let (_, elsewhere) = add_token(
        &node,
        "ann",
        json!({ "rules": ["allow read #"], "networks": ["192.0.2.0/24"] }),
    );
    assert_eq!(
        get(&node, By::Token(&elsewhere), "/v1/topics/a/1").problem(401).0,
        "invalid-credentials"
    );
}
