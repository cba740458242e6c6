//! Responses to a browser's `EventSource`. It reconnects after the end of a stream, but never after an error.

use std::io::{BufRead, BufReader};
use std::time::Duration;

use banyan_testing::wait;
use banyan_transport::http::HttpSettings;

use super::support::{Answer, Node};

const FEED: &str = "/v1/changes?feed=eventsource";

/// Asserts status 200 and an event stream that contains only the reconnection time.
#[track_caller]
fn assert_connects_again(answer: &Answer) {
    assert_eq!((answer.status, answer.text()), (200, "retry: 1000\n\n"));
    assert_eq!(answer.header("content-type"), Some("text/event-stream"));
    assert_eq!(answer.header("cache-control"), Some("no-store"));
}

#[test]
fn draining_node_makes_event_source_reconnect() {
    let node = Node::start();
    let drained = node.call("POST", "/v1/cluster/members/1/drain?force=true", &[], b"");
    assert_eq!(drained.status, 200, "{drained:?}");
    assert_connects_again(&node.get(FEED));
    assert_connects_again(&node.call("GET", FEED, &[("Last-Event-ID", "0.1")], b""));
    node.get("/v1/changes?feed=continuous").is_problem(503, "unavailable");
    node.get("/v1/changes?feed=eventsource&filter=a%23")
        .is_problem(400, "invalid-filter");
}

#[test]
fn full_node_makes_event_source_reconnect() {
    let mut node = Node::start();
    node.serve_with(HttpSettings {
        feeds_max: 1,
        ..HttpSettings::default()
    });
    let open = node.send("GET", FEED, &[], b"");
    assert_connects_again(&node.get(FEED));
    node.get("/v1/changes?feed=continuous")
        .is_problem(429, "too-many-requests");
    drop(open);
}

#[test]
fn node_without_leader_makes_event_source_reconnect() {
    let node = Node::without_quorum();
    assert_connects_again(&node.get(FEED));
    node.get("/v1/changes").is_problem(503, "unavailable");
}

/// The lines of the first two events after `last_event_id`.
fn resume(node: &Node, path: &str, last_event_id: &str) -> Vec<String> {
    let response = node.send("GET", path, &[("Last-Event-ID", last_event_id)], b"");
    assert_eq!(response.status(), 200);
    let lines = BufReader::new(response.into_body().into_reader()).lines();
    lines.map(Result::unwrap).take(8).collect()
}

#[test]
fn outdated_last_event_id_restarts_the_stream() {
    let node = Node::forgetful();
    node.put("a", "1");
    node.put("b", "1");
    node.call("DELETE", "/v1/topics/b", &[], b"");
    // The same position as a query parameter is an error, as for any other client.
    wait::until("compaction", Duration::from_secs(60), || {
        (node.get("/v1/changes?since=1").status != 200).then_some(())
    });
    node.get("/v1/changes?since=1&feed=eventsource")
        .is_problem(410, "since-too-old");

    // A position that is too old, and one of an unknown cluster.
    for id in ["0.1.0", "x"] {
        let lines = resume(&node, FEED, id);
        let reset = ["retry: 1000", "", "id:", "event: reset", "data: {\"reset\":true}", ""];
        assert_eq!(lines[..6], reset);
        assert_eq!(lines[6], "id: 0.1.0.3");
        assert!(lines[7].contains("\"topic\":\"a\""), "{lines:?}");
    }
    // An empty id would make the browser restart at `since`.
    let lines = resume(&node, "/v1/changes?feed=eventsource&since=now", "0.1.0");
    assert_eq!(lines[2..4], ["id:0.0.4294967295.3", "event: reset"]);
}
