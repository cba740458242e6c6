//! Merge patches: atomic, exact for what they do not name.

use std::thread;

use banyan_core::json::Json;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::support::{Answer, Endpoint, Node};

fn patch(node: &Endpoint, topic: &str, headers: &[(&str, &str)], changes: &str) -> Answer {
    node.call("PATCH", &format!("/v1/topics/{topic}"), headers, changes.as_bytes())
}

#[test]
fn a_patch_changes_what_it_names() {
    let node = Node::start();
    let described = [("Content-Type", "application/json"), ("Banyan-Expiry", "3600")];
    let value = br#"{"on":true,"level":1.0,"serial":12345678901234567890,"zone":{"x":1,"y":2}}"#;
    node.call("PUT", "/v1/topics/lamp", &described, value);
    let before = node.get("/v1/topics/lamp?view=record").json();
    let answer = patch(&node, "lamp", &[], r#"{"on":false,"zone":{"y":null}}"#);
    assert_eq!(answer.status, 200, "{answer:?}");
    assert_eq!(answer.json(), json!({ "revision": 2, "applied": true }));
    assert_eq!(answer.header("etag"), Some("\"2\""));
    let after = node.get("/v1/topics/lamp");
    assert_eq!(
        after.text(),
        r#"{"on":false,"level":1.0,"serial":12345678901234567890,"zone":{"x":1}}"#
    );
    assert_eq!(after.header("content-type"), Some("application/json"));
    let record = node.get("/v1/topics/lamp?view=record").json();
    assert!(record["expires_at"].is_u64());
    assert_eq!(record["expires_at"], before["expires_at"]);
    let by_query = node.call("PATCH", "/v1/topics?topic=lamp", &[("If-Match", "\"2\"")], b"[1]");
    assert_eq!((by_query.status, node.get("/v1/topics/lamp").text()), (200, "[1]"));
}

#[test]
fn patches_that_cannot_be_applied_change_nothing() {
    let node = Endpoint::in_memory();
    node.put("text", "21.5 C");
    node.put("json", "{}");
    for (topic, headers, changes, status, problem) in [
        ("none", &[][..], "{}", 404, "topic-not-found"),
        ("text", &[], "{}", 409, "not-json"),
        ("json", &[], "{", 400, "invalid-body"),
        ("json", &[], "", 400, "invalid-body"),
        ("json", &[("If-Match", "\"1\"")], "{}", 412, "condition-failed"),
        ("json", &[("If-None-Match", "*")], "{}", 412, "condition-failed"),
        ("json", &[("Banyan-Timestamp", "1")], "{}", 400, "invalid-header"),
        (
            "json",
            &[("Content-Type", "application/json-patch+json")],
            "[]",
            415,
            "unsupported-media-type",
        ),
        ("$SYS/x", &[], "{}", 403, "reserved-topic"),
    ] {
        patch(&node, topic, headers, changes).is_problem(status, problem);
    }
    assert_eq!(node.get("/v1/cluster").status, 200);
    assert_eq!(node.get("/v1/topics/json").header("banyan-revision"), Some("2"));
}

#[test]
fn no_patch_is_lost_among_others() {
    const PATCHES: usize = 10;
    let nodes: [Node; 3] = Node::cluster();
    nodes[0].put("shared", "{}");
    thread::scope(|scope| {
        for (at, node) in nodes.iter().enumerate() {
            scope.spawn(move || {
                for number in 0..PATCHES {
                    let changes = format!(r#"{{"{at}-{number}":{number}}}"#);
                    assert_eq!(patch(node, "shared", &[], &changes).status, 200);
                }
            });
        }
    });
    let value = nodes[1].get("/v1/topics/shared").json();
    assert_eq!(value.as_object().expect("an object").len(), 3 * PATCHES);
}

/// `BANYAN_PATCHES=10000` runs it for longer.
#[test]
#[ignore = "slow"]
fn two_clients_count_in_different_members() {
    let count: u64 = std::env::var("BANYAN_PATCHES").map_or(200, |count| count.parse().expect("a number"));
    let nodes: [Node; 3] = Node::cluster();
    nodes[0].put("counts", r#"{"a":0,"b":0}"#);
    thread::scope(|scope| {
        for (member, node) in ["a", "b"].into_iter().zip(&nodes) {
            scope.spawn(move || {
                for _ in 0..count {
                    let counted = node.get("/v1/topics/counts").json()[member].as_u64().expect("a count");
                    assert_eq!(
                        patch(node, "counts", &[], &json!({ member: counted + 1 }).to_string()).status,
                        200
                    );
                }
            });
        }
    });
    assert_eq!(
        nodes[2].get("/v1/topics/counts").json(),
        json!({ "a": count, "b": count })
    );
}

/// The algorithm of RFC 7396 §2.
fn reference_merge(value: &Value, patch: &Value) -> Value {
    let Some(changes) = patch.as_object() else {
        return patch.clone();
    };
    let mut members = value.as_object().cloned().unwrap_or_default();
    for (name, change) in changes {
        match change {
            Value::Null => members.remove(name),
            _ => members.insert(name.clone(), reference_merge(&value[name], change)),
        };
    }
    members.into()
}

fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        any::<Option<bool>>().prop_map_into(),
        (-20..20).prop_map(|n| json!(f64::from(n) / 4.0)),
        "[a\"\n\\\\é\u{1}]{0,2}".prop_map_into()
    ];
    leaf.prop_recursive(4, 24, 4, |inner| {
        let array = prop::collection::vec(inner.clone(), 0..3).prop_map(Value::from);
        let object = prop::collection::vec(("[ab\n]", inner), 0..4).prop_map(Value::from_iter);
        prop_oneof![1 => array, 3 => object]
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(5_000))]

    #[test]
    fn apply_reads_json_as_serde_does(value in any_json(), patch in any_json(), at: usize, noise in r#"[-+.eE0u",:{}\[\]\\ \t]"#) {
        let (text, changes) = (format!("{value:#}"), patch.to_string());
        let [ours, our_patch] = [&text, &changes].map(|text| Json::parse(text.as_bytes()).expect("JSON"));
        assert_eq!(ours == our_patch, value == patch);
        assert_eq!(ours.merged(&our_patch).parse::<Value>().expect("JSON"), reference_merge(&value, &patch));

        let mut damaged = changes.clone().into_bytes();
        damaged[at % changes.len()] = noise.as_bytes()[0];
        let theirs = serde_json::from_slice::<&serde_json::value::RawValue>(&damaged);
        assert_eq!(Json::parse(&damaged).is_some(), theirs.is_ok(), "{}", String::from_utf8_lossy(&damaged));
    }
}

#[test]
fn a_patch_with_create_makes_the_first_value() {
    let node = Endpoint::in_memory();
    let create = |headers: &[_], changes| patch(&node, "lamp?create=true", headers, changes).status;
    assert_eq!(create(&[("If-Match", "*")], "{}"), 404);
    assert_eq!(create(&[], r#"{"on":true,"gone":null}"#), 200);
    assert_eq!(create(&[], r#"{"level":2}"#), 200);
    assert_eq!(create(&[("If-None-Match", "*")], "{}"), 412);
    let lamp = node.get("/v1/topics/lamp");
    assert_eq!(
        (lamp.text(), lamp.header("content-type")),
        (r#"{"on":true,"level":2}"#, Some("application/json"))
    );
}
