//! Each message of a sink is delivered, waits, is a dead letter, or is counted as dropped.

use banyan_api::job::JobState;
use banyan_mqtt::packet::QoS;
use banyan_testing::client::message;
use banyan_testing::packets::with_properties;
use banyan_testing::wait::until;
use serde_json::{Value, json};

use super::hook::Hook;
use super::{PATIENCE, add, await_alarm, await_counts, ctl, event, lines, publish, sink_once, value};
use crate::in_process::Node;

fn pause(node: &Node) {
    ctl(node, "sink pause s");
    sink_once(node, |sink| sink.progress.state == JobState::Paused);
}

#[test]
fn messages_of_qos_0_wait_like_others() {
    let (node, hook) = (Node::start(), Hook::start());
    add(&node, &hook, "");
    let mut device = node.client("device");
    for (kind, count) in [("value", 40), ("event", 50)] {
        for number in 0..count {
            let publish = message("a/1", number.to_string(), QoS::AtMostOnce, kind == "value");
            device.publish_unacknowledged(publish).unwrap();
        }
        if kind == "event" {
            sink_once(&node, |sink| sink.waiting == 50);
            ctl(&node, "sink run s");
        }
        let items = hook.take_through("payload", &(count - 1).to_string());
        assert_eq!(
            lines(&items),
            Vec::from_iter((0..count).map(|number| format!("{kind} a/1 {number}")))
        );
        await_counts(&node, if kind == "value" { 40 } else { 90 }, 0, &[]);
        pause(&node);
    }
}

#[test]
fn values_that_expire_during_an_outage_are_sent_and_so_are_their_expiries() {
    let ((node, clock), hook) = (Node::with_clock(), Hook::start());
    let node = node;
    add(&node, &hook, "");
    pause(&node);
    let mut expiring = Vec::from_iter((0..50).map(|number| value(&format!("a/{number:02}"), "1")));
    expiring.push(event("a/order", "open"));
    expiring
        .iter_mut()
        .for_each(|publish| publish.message_expiry_s = Some(600));
    publish(&node, expiring);
    clock.advance(&node, 900);
    until("the expiries", PATIENCE, || {
        (node.service().reader().local().revision >= 52 && node.topic_status("a/49") == 404).then_some(())
    });
    publish(&node, [value("a/end", "")]);
    ctl(&node, "sink run s");

    let items = hook.take_through("topic", "a/end");
    let (values, expiries) = (&items[..50], &items[50..100]);
    assert!(
        items.len() == 101 && items[100]["expired"].is_null(),
        "{:?}",
        lines(&items)
    );
    for (value, expiry) in values.iter().zip(expiries) {
        assert_eq!(
            (&value["kind"], &expiry["kind"], &expiry["expired"]),
            (&json!("value"), &json!("deletion"), &json!(true))
        );
        let lasted_us = expiry["timestamp"].as_u64().unwrap() - value["timestamp"].as_u64().unwrap();
        assert!((599_000_000..601_000_000).contains(&lasted_us), "{expiry}");
    }
    await_counts(&node, 101, 0, &[("expired", 1)]);
    let since = &values[49]["revision"];
    let feed: Value = serde_json::from_str(&node.get(&format!("/v1/changes?filter=a/00&since={since}")).1).unwrap();
    assert_eq!(
        (&feed["items"][0]["expired"], &feed["items"][0]["expired_at"]),
        (&json!(true), &expiries[0]["timestamp"])
    );
}

#[test]
fn late_writes_are_counted_or_sent_as_late() {
    let (node, hook) = (Node::start(), Hook::start());
    let older =
        || (0..50).map(|number| with_properties(value("a/1", number.to_string()), &[("timestamp", "1700000000")]));
    add(&node, &hook, "--send-late=false");
    publish(&node, [value("a/1", "now")].into_iter().chain(older()));
    await_counts(&node, 1, 0, &[("late", 50)]);
    await_alarm(&node, "the sink s has lost messages (cause: late)", true);
    assert!(ctl(&node, "sink show s").stdout.contains("(late 50)"));
    assert!(
        node.get("/metrics")
            .1
            .contains("banyan_sink_dropped_total{cause=\"late\",sink=\"s\"} 50")
    );

    add(&node, &hook, "");
    publish(&node, older());
    let items = hook.take_through("payload", "49");
    assert!(items.len() == 51 && items[0]["late"].is_null());
    assert!(
        items[1..]
            .iter()
            .all(|item| item["late"] == true && item["timestamp"] == 1_700_000_000_000_000_u64)
    );
    await_counts(&node, 51, 0, &[("late", 50)]);
    assert_eq!(node.get("/v1/topics/a/1").1, "now");
}

#[test]
fn messages_of_former_filters_are_sent_first() {
    let (node, hook) = (Node::start(), Hook::start());
    add(&node, &hook, "");
    pause(&node);
    publish(
        &node,
        (0..100)
            .map(|number| value("a/1", number.to_string()))
            .chain([event("b/before", "")]),
    );
    assert_eq!(ctl(&node, &format!("sink set s b/# --to {}", hook.url)).code, 0);
    publish(&node, [event("a/after", ""), event("b/end", "")]);
    let expected = (0..100)
        .map(|number| format!("value a/1 {number}"))
        .chain(["event b/end".to_owned()]);
    assert_eq!(lines(&hook.take_through("topic", "b/end")), Vec::from_iter(expected));
    await_counts(&node, 101, 0, &[]);
}
