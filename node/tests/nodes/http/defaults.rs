//! Expiry for a subtree.

use std::time::Duration;

use banyan_testing::wait;
use serde_json::{Value, json};

use super::support::{Answer, Endpoint, Node};

#[test]
fn later_writes_expire_until_the_default_is_deleted() {
    let node = Node::start();
    let set = |topic: &str, body: &str| node.call("PUT", &format!("/v1/defaults/{topic}"), &[], body.as_bytes());
    node.put("cache/earlier", "{}");
    assert_eq!(set("cache", r#"{"expiry_s":1}"#).json(), json!({ "revision": 2 }));
    assert_eq!(set("cache/pinned", r#"{"expiry_s":null}"#).status, 200);
    for wrong in ["{}", r#"{"expiry_s":0}"#, r#"{"expiry_s":1,"qos":1}"#] {
        set("cache", wrong).is_problem(400, "invalid-body");
    }
    let items = json!([{ "topic": "cache", "expiry_s": 1 }, { "topic": "cache/pinned", "expiry_s": null }]);
    assert_eq!(node.get("/v1/defaults").json()["items"], items);
    assert_eq!(node.get("/v1/defaults/cache").json(), items[0]);
    assert_eq!(node.call("PATCH", "/v1/topics/cache/earlier", &[], b"{}").status, 200);
    node.put("cache/pinned/1", "x");
    node.put("cache/1", "x");
    wait::until("the expiry", Duration::from_secs(30), || {
        (node.get("/v1/topics/cache/1").status == 404).then_some(())
    });
    assert_eq!(node.get("/v1/topics").topics(), ["cache/earlier", "cache/pinned/1"]);

    assert_eq!(node.call("DELETE", "/v1/defaults/cache", &[], b"").status, 200);
    node.get("/v1/defaults/cache").is_problem(404, "defaults-not-found");
    node.put("cache/2", "x");
    assert_eq!(node.get("/v1/topics/cache/2").header("banyan-expires"), None);
}

const NEVER: (&str, &str) = ("Banyan-Expiry", "never");

fn set_default_of_cache(node: &Endpoint) {
    let answer = node.call("PUT", "/v1/defaults/cache", &[], br#"{"expiry_s":600}"#);
    assert_eq!(answer.status, 200);
}

fn post(node: &Endpoint, path: &str, headers: &[(&str, &str)], body: &Value) -> Answer {
    node.call("POST", path, headers, body.to_string().as_bytes())
}

fn lasting(topic: &str) -> Value {
    json!({ "topic": topic, "payload": "x", "retain": true, "never_expires": true })
}

/// Writes `topic` in each way that refuses the default, and calls `check` after each.
fn write_lasting(node: &Endpoint, topic: &str, check: impl Fn(Answer)) {
    let plain = json!({ "topic": topic, "payload": "x", "retain": true });
    let transaction = json!({ "then": [{ "put": lasting(topic) }] });
    check(node.call("PUT", &format!("/v1/topics/{topic}"), &[NEVER], b"x"));
    check(post(node, "/v1/publish", &[NEVER], &plain));
    check(post(node, "/v1/publish", &[("Banyan-Expiry", "5")], &lasting(topic)));
    check(post(node, "/v1/transactions", &[], &transaction));
}

fn assert_lasts(node: &Endpoint, topic: &str) {
    write_lasting(node, topic, |answer| {
        assert!(answer.json()["revision"].is_u64(), "{answer:?}");
        assert_eq!(node.get(&format!("/v1/topics/{topic}")).header("banyan-expires"), None);
    });
}

#[test]
fn a_write_refuses_the_default() {
    let node = Endpoint::in_memory();
    set_default_of_cache(&node);
    assert_lasts(&node, "cache/1");
    for member in ["expiry_s", "expires_at"] {
        let mut both = lasting("cache/1");
        both[member] = json!(4_000_000_000_u32);
        post(&node, "/v1/publish", &[], &both).is_problem(400, "invalid-body");
        post(&node, "/v1/transactions", &[], &json!({ "then": [{ "put": both }] })).is_problem(400, "invalid-body");
    }
    node.call("PUT", "/v1/topics/t", &[NEVER, ("Banyan-Expires", "4000000000")], b"x")
        .is_problem(400, "invalid-header");
    node.call("PATCH", "/v1/topics/t", &[NEVER], b"{}")
        .is_problem(400, "invalid-header");
}

#[test]
fn undo_restores_bytes_properties_qos_and_the_lack_of_an_expiry() {
    let node = Endpoint::in_memory();
    set_default_of_cache(&node);
    let publish = |message: &Value| post(&node, "/v1/publish", &[("Banyan-Verbatim", "true")], message);
    let read = || {
        node.get("/v1/topics?topic=cache/1&view=record&qos=true&json=false")
            .json()
    };
    for qos in 0..=2 {
        let mut put = lasting("cache/1");
        put["qos"] = json!(qos);
        put["payload"] = json!(" {\r\n}\n");
        put["content_type"] = json!("application/json");
        put["user_properties"] = json!([["unit", "C"]]);
        post(&node, "/v1/transactions", &[], &json!({ "then": [{ "put": put }] }));
        let mut undo = node.get("/v1/topics?details=true&qos=true&json=false").json()["items"][0].take();
        for member in ["retain", "if_absent", "never_expires"] {
            undo[member] = json!(true);
        }
        publish(&undo).is_problem(412, "condition-failed");
        node.call("DELETE", "/v1/topics/cache/1", &[], b"");
        assert!(publish(&undo).json()["revision"].is_u64());
        for member in ["qos", "payload", "content_type", "user_properties", "expires_at"] {
            assert_eq!(read()[member], put[member], "{member}");
        }

        // Programs that publish records as read rely on the default.
        assert!(node.get("/v1/topics?details=true").json()["items"][0]["qos"].is_null());
    }
}
