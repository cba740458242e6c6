//! No message stops a sink for good.

use axum::http::StatusCode;
use serde_json::Value;

use super::hook::Hook;
use super::{add, await_alarm, await_counts, ctl, event, lines, publish, sink_once};
use crate::in_process::Node;

#[test]
fn an_item_that_fails_in_any_way_is_named_skipped_and_sent_again() {
    let (node, hook, other) = (Node::start(), Hook::start(), Hook::start());
    add(&node, &hook, "--skip-refused --dead-letters failed");
    assert_eq!(ctl(&node, &format!("sink set other a/# --to {}", other.url)).code, 0);
    hook.answer(|_, items| match items.iter().any(|item| item["topic"] == "a/bad") {
        true => (StatusCode::INTERNAL_SERVER_ERROR, "KeyError"),
        false => (StatusCode::OK, ""),
    });
    publish(&node, [event("a/1", "1"), event("a/bad", "poison"), event("a/1", "2")]);
    let sink = sink_once(&node, |sink| {
        sink.progress
            .failing
            .as_ref()
            .is_some_and(|item| item.topic.as_deref() == Some("a/bad"))
    });
    assert_eq!(
        (sink.counts.delivered, sink.waiting, sink.counts.dead_letters),
        (1, 2, 0)
    );

    assert_eq!(ctl(&node, "sink skip s --yes").code, 0);
    assert_eq!(
        lines(&hook.take_through("payload", "2")),
        ["event a/1 1", "gap", "event a/1 2"]
    );
    await_counts(&node, 2, 1, &[]);
    await_alarm(&node, "the sink s has dead letters", true);
    let page: Value = serde_json::from_str(&node.get("/v1/topics?filter=failed/sink:s/%23&details=true").1).unwrap();
    let letter = page["items"][0].to_string();
    for part in [
        "poison",
        r#"["dead-topic","a/bad"]"#,
        r#"["dead-cause","skipped"]"#,
        "KeyError",
    ] {
        assert!(letter.contains(part), "{letter}");
    }

    hook.answer_always(StatusCode::OK);
    let moved = ctl(&node, &format!("sink set s a/# --to {}", hook.url));
    assert!(moved.stderr.contains("1 dead letter left at failed/sink:s/#"));
    add(&node, &hook, "--dead-letters failed");
    assert_eq!(ctl(&node, "sink retry s").code, 0);
    let again = hook.take_through("payload", "poison");
    assert!(
        lines(&again) == ["event a/bad poison"] && again[0]["user_properties"].as_array().is_none_or(Vec::is_empty)
    );
    await_counts(&node, 3, 1, &[]);
    await_alarm(&node, "has dead letters", false);
    publish(&node, [event("a/end", "")]);
    assert_eq!(other.take_through("topic", "a/end").len(), 4, "each message once");
}
