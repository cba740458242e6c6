//! Expiry for a subtree.

use std::time::Duration;

use banyan_testing::wait;
use serde_json::json;

use super::support::Node;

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
