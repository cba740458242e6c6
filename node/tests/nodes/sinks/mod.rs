//! Sinks with a webhook. `interop/sinks` has those with a real PostgreSQL, and checks the signature. `crates/outbound/tests` has
//! the rules of batches, retries and refusals.

mod accounting;
mod failures;
pub(crate) mod hook;
mod postgres;
mod routes;
pub(crate) mod servers;
mod settings;

use std::time::Duration;

use axum::http::StatusCode;
use banyan_api::counts::Counts;
use banyan_api::job::JobState;
use banyan_api::sink::Sink;
use banyan_mqtt::packet::{Publish, QoS};
use banyan_testing::banyanctl::{Ran, run_at};
use banyan_testing::client::message;
use banyan_testing::packets::with_properties;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use self::hook::Hook;
use crate::in_process::Node;
use crate::sessions::publish_all;

const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) fn ctl(node: &Node, line: &str) -> Ran {
    let ran = run_at(&format!("http://{}", node.server().http_addresses()[0]), line);
    ran.show(line);
    ran
}

/// Adds the sink `s` for `a/#`.
fn add(node: &Node, hook: &Hook, options: &str) {
    assert_eq!(
        ctl(node, &format!("sink set s a/# a/+ --to {} {options}", hook.url)).code,
        0
    );
}

#[track_caller]
fn sink_once(node: &Node, as_awaited: impl Fn(&Sink) -> bool) -> Sink {
    until("the sink as awaited", PATIENCE, || {
        serde_json::from_str(&node.get("/v1/sinks/s").1)
            .ok()
            .filter(&as_awaited)
    })
}

pub(crate) fn await_alarm(node: &Node, alarm: &str, is_raised: bool) {
    until(alarm, PATIENCE, || {
        (node.get("/v1/cluster").1.contains(alarm) == is_raised).then_some(())
    });
}

fn value(topic: &str, payload: impl AsRef<[u8]>) -> Publish {
    message(topic, payload, QoS::AtLeastOnce, true)
}

fn event(topic: &str, payload: impl AsRef<[u8]>) -> Publish {
    message(topic, payload, QoS::AtLeastOnce, false)
}

fn publish(node: &Node, messages: impl IntoIterator<Item = Publish>) {
    publish_all(&mut node.client("device"), messages.into_iter());
}

/// Waits until nothing waits for the sink, and it has exactly these counts.
#[track_caller]
fn await_counts(node: &Node, delivered: u64, dead_letters: u64, dropped: &[(&str, u64)]) {
    let expected = counts(delivered, dead_letters, dropped);
    sink_once(node, |sink| sink.waiting == 0 && sink.counts == expected);
}

pub(crate) fn counts(delivered: u64, dead_letters: u64, dropped: &[(&str, u64)]) -> Counts {
    Counts {
        delivered,
        dead_letters,
        dropped: dropped
            .iter()
            .map(|(cause, count)| ((*cause).to_owned(), *count))
            .collect(),
    }
}

/// Each item as `KIND TOPIC PAYLOAD`.
fn lines(items: &[Value]) -> Vec<String> {
    let line = |item: &Value| {
        Vec::from_iter(
            ["kind", "topic", "payload"]
                .iter()
                .filter_map(|name| item[name].as_str()),
        )
        .join(" ")
    };
    items.iter().map(|item| line(item).trim().to_owned()).collect()
}

#[test]
fn a_webhook_gets_each_message_after_the_sink_was_added_in_order() {
    let (node, hook) = (Node::start(), Hook::start());
    publish(&node, [value("a/before", "0")]);
    add(&node, &hook, "");
    let large = vec![0xFF; 4_000_000];
    let first = with_properties(value("a/1", "1"), &[("unit", "bar")]);
    let rest = [
        value("a/1", "2"),
        value("b/1", "3"),
        event("a/2", &large),
        value("a/1", ""),
        event("a/end", ""),
    ];
    publish(&node, [first].into_iter().chain(rest));
    let items = hook.take_through("topic", "a/end");
    assert_eq!(
        lines(&items),
        ["value a/1 1", "value a/1 2", "event a/2", "deletion a/1", "event a/end"]
    );
    let first = &items[0];
    assert_eq!(first["cursor"], format!("0.{}.0", first["revision"]));
    assert_eq!(
        (&first["publisher"], &first["user_properties"]),
        (&json!("device"), &json!([["unit", "bar"]]))
    );
    assert_eq!(items[2]["payload_base64"], banyan_api::record::encode_base64(&large));
    sink_once(&node, |sink| {
        (sink.progress.sent, sink.waiting, sink.progress.oldest_at) == (5, 0, None)
    });
    until("the release of sent messages", PATIENCE, || {
        (node.service().reader().local().message_count == 0).then_some(())
    });
}

/// Publishes 40 events, of which the webhook refuses the one after 20.
fn publish_with_a_bad_one(node: &Node, hook: &Hook) {
    hook.answer(|_, items| match items.iter().any(|item| item["topic"] == "a/bad") {
        true => (StatusCode::UNPROCESSABLE_ENTITY, "no\u{1b}[2J"),
        false => (StatusCode::OK, ""),
    });
    publish(
        node,
        (0..40).map(|number| event(if number == 20 { "a/bad" } else { "a/1" }, number.to_string())),
    );
}

fn around_a_gap() -> Vec<String> {
    (0..40)
        .map(|number| {
            if number == 20 {
                "gap".to_owned()
            } else {
                format!("event a/1 {number}")
            }
        })
        .collect()
}

#[test]
fn a_refused_item_stops_the_sink_until_it_is_skipped() {
    let (node, hook) = (Node::start(), Hook::start());
    add(&node, &hook, "");
    publish_with_a_bad_one(&node, &hook);
    let sink = sink_once(&node, |sink| sink.progress.refused.is_some());
    assert_eq!((sink.progress.sent, sink.waiting), (20, 20));
    let shown = ctl(&node, "sink show s").stdout;
    assert!(shown.contains("a/bad, cursor 0.") && shown.contains("422") && !shown.contains('\u{1b}'));
    assert_ne!(ctl(&node, "sink delete s").code, 0, "without a confirmation");
    assert_eq!(ctl(&node, "sink skip s --yes").code, 0);
    let items = hook.take_through("payload", "39");
    assert_eq!(lines(&items), around_a_gap());
    let gap = &items[20];
    assert_eq!(gap["cursor"], sink.progress.refused.unwrap().cursor);
    assert_eq!(
        (&gap["from"], &gap["through"], &gap["reason"]),
        (&gap["revision"], &gap["revision"], &json!("refused"))
    );
    sink_once(&node, |sink| {
        sink.progress.skipped == 1 && sink.progress.error.is_none()
    });
}

#[test]
fn dropped_messages_become_a_gap_and_a_sleeping_device_keeps_its_command() {
    let node = Node::start_with(|settings| settings.message_keep_bytes = 1 << 20);
    let (hook, sleeper) = (Hook::start(), crate::sessions::session("sleeper"));
    let mut device = node.connect(&sleeper);
    device.follow("commands/1");
    device.disconnect();
    add(&node, &hook, "");
    hook.answer_always(StatusCode::BAD_GATEWAY);
    publish(&node, [event("commands/1", "open"), value("a/rare", "stays")]);
    publish(&node, (0..300).map(|number| event("a/1", format!("{number:<10000}"))));
    publish(&node, [event("a/end", "")]);
    await_alarm(&node, "sink-gap", true);
    hook.answer_always(StatusCode::OK);

    let items = hook.take_through("topic", "a/end");
    assert_eq!(lines(&items)[0], "value a/rare stays");
    let number = |item: &Value, name: &str| item[name].as_u64().unwrap();
    let is_announced = |revision| {
        items.iter().any(|item| match item["kind"].as_str() {
            Some("gap") => (number(item, "from")..=number(item, "through")).contains(&revision),
            _ => number(item, "revision") == revision,
        })
    };
    let first = number(&items[0], "revision");
    assert!((first..=first + 301).all(is_announced) && items.len() < 200);
    node.connect(&sleeper).expect("commands/1", "open");

    let delivered = items.iter().filter(|item| item["kind"] != "gap").count() as u64;
    await_counts(&node, delivered, 0, &[("retention", 302 - delivered)]);
    assert!(
        sink_once(&node, |sink| sink.progress.sent == items.len() as u64)
            .progress
            .gap
            .is_some()
    );
    ctl(&node, "sink run s");
    await_alarm(&node, "sink-gap", false);
}

#[test]
fn an_item_that_waits_for_five_minutes_raises_an_alarm() {
    let ((node, clock), hook) = (Node::with_clock(), Hook::start());
    let node = node;
    add(&node, &hook, "");
    hook.answer(|_, _| (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "900")]));
    publish(&node, [event("a/secret", "1")]);
    let progress = sink_once(&node, |sink| sink.progress.error.is_some()).progress;
    assert!(progress.next_try_at.unwrap() >= progress.oldest_at.unwrap() + 899_000_000);
    clock.advance(&node, 301);
    await_alarm(&node, "sink-behind", true);
    let observed = node.get("/v1/cluster").1 + &node.get("/metrics").1;
    assert!(observed.contains("banyan_sink_waiting{sink=\"s\"} 1") && !observed.contains("a/secret"));
    assert!((500_000..604_500).contains(&sink_once(&node, |_| true).left_s.unwrap()));
    assert_eq!(hook.request_count(), 2, "the trial, and one batch");
    hook.answer_always(StatusCode::OK);
    ctl(&node, "sink run s");
    await_alarm(&node, "sink-behind", false);
    hook.take_through("topic", "a/secret");
}

#[test]
fn a_state_sink_sends_all_values_and_then_the_latest_changes() {
    let (node, hook) = (Node::start(), Hook::start());
    publish(&node, [value("a/gone", "0"), value("a/gone", ""), value("b/0", "0")]);
    publish(&node, (0..499).map(|number| value(&format!("a/{number}"), "1")));
    add(&node, &hook, "--state");
    let values = (0..499).map(|number| format!("value a/{number} 1"));
    let expected = ["reset".to_owned()]
        .into_iter()
        .chain(values)
        .chain(["complete".to_owned()]);
    assert_eq!(lines(&hook.take_through("kind", "complete")), Vec::from_iter(expected));

    sink_once(&node, |sink| sink.progress.sent == 501);
    ctl(&node, "sink pause s");
    publish(
        &node,
        [
            value("a/1", "2"),
            event("a/1", "3"),
            value("a/2", ""),
            value("a/1", "4"),
        ],
    );
    sink_once(&node, |sink| sink.progress.state == JobState::Paused);
    assert_eq!(node.service().reader().local().message_count, 0);
    ctl(&node, "sink run s");
    let changes = hook.take_through("payload", "4");
    assert_eq!(lines(&changes), ["deletion a/2", "value a/1 4"]);

    ctl(&node, "sink run s --from-start");
    let again = hook.take_through("kind", "complete");
    assert!(
        again.len() == 500 && again[0]["kind"] == "reset" && again[0]["pass"].as_u64() > changes[0]["pass"].as_u64()
    );
}
