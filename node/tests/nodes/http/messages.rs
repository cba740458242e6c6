//! `GET /v1/messages`.

use std::time::Duration;

use banyan_api::messages::MessageLine;
use banyan_testing::wait::until;
use banyan_transport::http::HttpSettings;
use serde_json::json;

use super::support::Node;

#[test]
fn writes_deletions_and_events_arrive_once() {
    let [here, there, _third] = Node::cluster();
    here.put("a/1", "earlier");
    let lines = here.json_lines("/v1/messages?filter=a/+&filter=+/1&preview=4");
    let mut messages = lines.filter(|line| line.get("seen").is_none());
    there.put("b/2", "other");
    let revision = there.put("a/1", "longer");
    let write = messages.next().unwrap();
    assert_eq!(
        json!([write["payload"], write["size"], write["retain"], write["revision"]]),
        json!(["long", 6, true, revision])
    );
    there.call("DELETE", "/v1/topics/a/1", &[], b"");
    assert_eq!(messages.next().unwrap()["payload"], "");
    for (node, qos) in [(&there, 1), (&here, 0)] {
        let body = json!({ "topic": "a/1", "payload": "ring", "qos": qos, "properties": { "response_topic": "r" } });
        node.call("POST", "/v1/publish", &[], body.to_string().as_bytes());
        let event = messages.next().unwrap();
        assert_eq!(
            json!([event["qos"], event["retain"], event["response_topic"]]),
            json!([qos, false, "r"])
        );
        assert_eq!(event["revision"].is_null(), qos == 0);
    }
}

#[test]
fn messages_beyond_the_rate_are_only_counted() {
    let node = Node::start();
    let mut lines = node.json_lines("/v1/messages?rate=5");
    node.put_all((0..500).map(|number| format!("t/{number}")), "x");
    let (mut seen, mut received) = (0, 0);
    while seen < 500 {
        match serde_json::from_value(lines.next().unwrap()).unwrap() {
            MessageLine::Message(_) => received += 1,
            MessageLine::Counts(counts) => {
                assert_eq!(counts.sent, counts.seen.min(5));
                assert_eq!(counts.sent, std::mem::take(&mut received));
                seen += counts.seen;
            }
        }
    }
    assert_eq!(seen, 500);
    node.put("later", "x");
    assert!(lines.any(|line| line["topic"] == "later"));
}

#[test]
fn rate_and_streams_are_limited() {
    let mut node = Node::start();
    node.serve_with(HttpSettings {
        message_streams_max: 1,
        ..HttpSettings::default()
    });
    node.get("/v1/messages?rate=10001").is_problem(400, "invalid-parameter");
    let open = node.json_lines("/v1/messages");
    node.get("/v1/messages").is_problem(429, "too-many-requests");
    drop(open);
    until("a free slot", Duration::from_secs(30), || {
        (node.send("GET", "/v1/messages", &[], b"").status() == 200).then_some(())
    });
}
