//! Open feeds: several filters, intervals, and the changes that wake them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use banyan_core::position::MessagePosition;
use banyan_core::topic::TopicFilter;
use banyan_testing::wait::until;
use banyan_transport::http::HttpSettings;
use futures_util::FutureExt;
use serde_json::Value;
use tokio::time::Instant;

use super::support::{Endpoint, Node};

/// A feed that has caught up.
fn feed(node: &Node, query: &str) -> impl Iterator<Item = Value> + use<> {
    let mut lines = node.json_lines(&format!("/v1/changes?feed=continuous&since=now&{query}"));
    assert_eq!(lines.next().unwrap()["progress"], true);
    lines
}

fn set_heartbeat(node: &mut Node, heartbeat: Duration) {
    node.serve_with(HttpSettings {
        heartbeat,
        ..HttpSettings::default()
    });
}

#[test]
fn change_that_matches_several_filters_is_returned_once() {
    let node = Endpoint::in_memory();
    for topic in ["a/1", "b/1", "b/2", "a/2"] {
        node.put(topic, "x");
    }
    assert_eq!(
        node.get("/v1/changes?filter=a/+&filter=+/1").topics(),
        ["a/1", "b/1", "a/2"]
    );
    assert_eq!(node.get(&format!("/v1/changes?{}", "filter=a&".repeat(32))).status, 200);
    for query in [
        &"filter=a&".repeat(33),
        "interval_ms=5",
        "feed=continuous&interval_ms=0",
        "feed=continuous&interval_ms=10001",
    ] {
        node.get(&format!("/v1/changes?{query}"))
            .is_problem(400, "invalid-parameter");
    }
}

/// A ring of one byte loses changes whenever the dispatcher is behind.
#[test]
fn open_feeds_end_with_the_state() {
    for ring_bytes in [1, 1 << 24] {
        let mut node = Node::start_with(|settings| settings.change_ring_bytes = ring_bytes);
        set_heartbeat(&mut node, Duration::from_secs(3_600));
        let queries = [
            "",
            "filter=end&filter=+/7",
            "filter=end&filter=+/7",
            "filter=end&filter=1/+&filter=+/9",
            "filter=end&filter=2/+&interval_ms=100",
            "filter=end&filter=+/5&interval_ms=100",
        ];
        let feeds = queries.map(|query| feed(&node, query));
        std::thread::scope(|scope| {
            for branch in 0..4 {
                let node = &node;
                scope.spawn(move || {
                    for count in [600, 300, 10, 8] {
                        node.put_all((0..count).map(|number| format!("{branch}/{number}")), "x");
                    }
                });
            }
        });
        assert_eq!(node.call("DELETE", "/v1/topics?filter=1/+", &[], b"").status, 200);
        node.put("end", "x");
        for (query, mut feed) in queries.into_iter().zip(feeds) {
            let entry = |change: &Value| {
                (
                    change["topic"].as_str().unwrap().to_owned(),
                    change["revision"].as_u64(),
                )
            };
            let mut copy = BTreeMap::new();
            while !copy.contains_key("end") {
                let (topic, revision) = entry(&feed.find(|line| line["progress"] != true).unwrap());
                assert!(copy.insert(topic, revision).flatten() < revision, "{query}: repeated");
            }
            let filters = query.trim_end_matches("&interval_ms=100");
            let page = node.get(&format!("/v1/changes?limit=10000&{filters}")).json();
            assert!(
                copy == page["items"].as_array().unwrap().iter().map(entry).collect(),
                "{query}"
            );
        }
    }
}

#[test]
fn interval_gives_batches_with_each_topic_once() {
    let node = Node::start();
    let mut feed = feed(&node, "interval_ms=300");
    let begun = Instant::now();
    // Read meanwhile: a batch that waits for its client continues from a fresh snapshot.
    let reading = std::thread::spawn(move || {
        let lines: Vec<_> = feed.by_ref().take_while(|line| line["payload"] != "last").collect();
        assert_eq!(feed.next().unwrap()["progress"], true);
        lines
    });
    for _ in 0..40 {
        node.put_all((0..400).map(|number| format!("t/{number}")), "x");
    }
    node.put("t/0", "last");
    let (mut batches, mut topics) = (0, BTreeSet::new());
    for line in reading.join().unwrap() {
        match line["topic"].as_str() {
            Some(topic) => assert!(topics.insert(topic.to_owned()), "{topic} twice in a batch"),
            None => {
                batches += 1;
                topics.clear();
            }
        }
    }
    assert!(batches <= 1 + begun.elapsed().as_millis() / 300, "{batches}");
}

#[test]
fn other_topics_wake_no_feed() {
    let node = Node::start();
    let filters = [TopicFilter::parse("a/+").unwrap()];
    let watch = node.server().broker().watches().watch(Some(&filters));
    let start = MessagePosition::end_of(node.put("a/1", "x"));
    let other = MessagePosition::end_of(node.put("b/1", "x"));
    let timeout = Duration::from_secs(30);
    until("the dispatcher", timeout, || {
        watch.after(start).filter(|upcoming| upcoming.skip_through == other)
    });
    assert_eq!(watch.changed_after(start).now_or_never(), None);
    node.put("a/2", "x");
    until("a match", timeout, || watch.changed_after(start).now_or_never());
}

#[test]
fn heartbeat_has_a_current_cursor_without_a_match() {
    let mut node = Node::start();
    set_heartbeat(&mut node, Duration::from_millis(50));
    let mut feed = feed(&node, "filter=a");
    let revision = node.put("b", "x");
    assert_eq!(
        feed.find(|line| line["revision"] == revision).unwrap()["progress"],
        true
    );
}

#[test]
fn sleeping_feed_survives_the_compaction_of_other_topics() {
    let node = Node::forgetful();
    let mut feed = feed(&node, "filter=a");
    node.put("b", "x");
    node.call("DELETE", "/v1/topics/b", &[], b"");
    until("compaction", Duration::from_secs(30), || {
        node.put("c", "x");
        (node.service().reader().local().compacted_revision > 0).then_some(())
    });
    node.put("a", "x");
    assert!(feed.any(|line| line["topic"] == "a"));
}
