//! Each message of a group or a session is delivered, waits, is a dead letter, or is counted as dropped.

use std::collections::BTreeSet;
use std::time::Duration;

use banyan_mqtt::packet::{Ack, Packet, Publish, QoS};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{Client, ConnectOptions, message, property};
use banyan_testing::packets::payload_of;
use banyan_testing::wait::let_run;
use serde_json::json;

use super::policies::{FILTER, acknowledge, dead_letters, group_once, job, member, publish, set_policy};
use super::{expect_silence, go_away, next_unacknowledged, resume, session, session_once};
use crate::in_process::Node;
use crate::sinks::{await_alarm, counts, ctl};

fn worker(node: &Node, client_id: &str) -> Client {
    member(node.mqtt(), &ConnectOptions::v5(client_id))
}

/// The payloads of the next `count` messages, which are acknowledged.
fn handle(worker: &mut Client, count: usize) -> BTreeSet<String> {
    let payloads = (0..count).map(|_| payload_of(&worker.next())).collect();
    worker.flush().unwrap();
    payloads
}

#[test]
fn a_group_with_a_policy_outlives_its_only_worker() {
    let (node, clock) = Node::with_clock();
    let node = node;
    set_policy(&node, &json!({ "idle_timeout_s": 600 }));
    let leave = |worker: Client| {
        worker.disconnect();
        group_once(&node, |group| group.member_count == 0 && group.ends_in_s.is_some());
    };
    leave(worker(&node, "first"));
    publish(&node, (0..300).map(job));
    let mut second = worker(&node, "second");
    assert_eq!(handle(&mut second, 300).len(), 300);
    group_once(&node, |group| group.counts == counts(300, 0, &[]));

    leave(second);
    publish(&node, (0..7).map(job));
    clock.advance(&node, 601);
    await_alarm(&node, "has lost messages (cause: ended)", true);
    assert!(
        node.get("/metrics")
            .1
            .contains("banyan_consumer_dropped_total{cause=\"ended\",consumer=\"group\"} 7")
    );
}

#[test]
fn orderly_restarts_make_no_dead_letters() {
    let node = Node::start();
    set_policy(&node, &json!({ "max_deliveries": 3 }));
    let mut current = member(node.mqtt(), &session("w"));
    publish(&node, (0..10).map(job));
    for _ in 0..6 {
        next_unacknowledged(&mut current);
        go_away(current, &node, "w");
        current = resume(node.mqtt(), &session("w"), true);
    }
    assert_eq!(handle(&mut current, 10).len(), 10);
    group_once(&node, |group| group.counts == counts(10, 0, &[]));
}

#[test]
fn a_failed_delivery_becomes_a_dead_letter_that_only_its_group_gets_again() {
    let node = Node::start();
    set_policy(&node, &json!({ "max_deliveries": 2 }));
    let mut options = ConnectOptions::v5("w");
    options.connect.user_properties.push(property("banyan-failures", "on"));
    let (mut failing, mut reader) = (member(node.mqtt(), &options), node.client("reader"));
    reader.follow("jobs/#");
    publish(&node, [job("bad")]);
    for attempt in ["1", "2"] {
        let publish = next_unacknowledged(&mut failing);
        let annotations = ["banyan-attempt", "banyan-max-attempts"].map(|name| publish.metadata.user_property(name));
        assert_eq!(annotations, [Some(attempt), Some("2")]);
        let failure = Ack {
            packet_id: publish.packet_id.unwrap(),
            reason: ReasonCode::UnspecifiedError,
            reason_string: Some("no database".into()),
            ..Ack::default()
        };
        failing.send(&Packet::PubAck(failure)).unwrap();
    }
    group_once(&node, |group| group.counts == counts(0, 1, &[]));
    await_alarm(&node, "has dead letters", true);
    let letter = dead_letters(&node)[0].to_string();
    assert!(
        letter.contains(r#"["dead-cause","failed"]"#) && letter.contains("no database"),
        "{letter}"
    );

    assert_eq!(ctl(&node, "group retry g").code, 0);
    assert_eq!(handle(&mut failing, 1), ["bad".to_owned()].into());
    group_once(&node, |group| group.counts == counts(1, 1, &[]));
    await_alarm(&node, "has dead letters", false);
    publish(&node, [job("next")]);
    reader.expect("jobs/bad", "bad");
    reader.expect("jobs/next", "next");
}

#[test]
fn the_ack_timeout_spares_a_worker_that_acknowledges_other_messages() {
    let node = Node::start();
    set_policy(&node, &json!({ "ack_timeout_s": 2 }));
    let mut busy = worker(&node, "busy");
    publish(&node, [job("long")]);
    let (long, mut publisher) = (next_unacknowledged(&mut busy), node.client("publisher"));
    for _ in 0..20 {
        publisher.put(job("short"));
        busy.expect("jobs/short", "short");
        let_run(Duration::from_millis(200));
    }
    acknowledge(&mut busy, &long).unwrap();
    group_once(&node, |group| {
        group.member_count == 1 && group.counts == counts(21, 0, &[])
    });
}

#[test]
fn unsent_messages_go_to_a_worker_that_is_free() {
    let node = Node::start();
    let mut slow = member(node.mqtt(), &ConnectOptions::v5("slow").receive_maximum(1));
    publish(&node, (0..100).map(job));
    let first = next_unacknowledged(&mut slow);
    let mut free = worker(&node, "free");
    let done = handle(&mut free, 99);
    assert!(done.len() == 99 && !done.contains(&payload_of(&first)));
    acknowledge(&mut slow, &first).unwrap();
    group_once(&node, |group| group.counts == counts(100, 0, &[]));
    slow.unsubscribe(&[FILTER]);
}

#[test]
fn a_session_counts_the_messages_that_it_does_not_get() {
    let (node, clock) = Node::with_clock();
    let node = node;
    let mut options = session("device");
    options.connect.maximum_packet_size = Some(500.try_into().unwrap());
    let mut device = resume(node.mqtt(), &options, false);
    device.follow("jobs/#");
    go_away(device, &node, "device");
    let expiring = Publish {
        message_expiry_s: Some(10),
        ..job("expires")
    };
    publish(
        &node,
        [
            expiring,
            message("jobs/large", [0; 1_000], QoS::AtLeastOnce, false),
            job("last"),
        ],
    );
    clock.advance(&node, 20);
    let mut device = resume(node.mqtt(), &options, true);
    assert_eq!(handle(&mut device, 1), ["last".to_owned()].into());
    let expected = Some(counts(1, 0, &[("expired", 1), ("too-large", 1)]));
    session_once(&node, "device", |session| session.counts == expected);
    await_alarm(&node, "a persistent session has lost messages (cause: too-large)", true);
    expect_silence(&mut device);
}

#[test]
fn without_a_policy_the_fifth_reported_failure_makes_a_dead_letter() {
    let (node, clock) = Node::with_clock();
    let mut options = ConnectOptions::v5("w");
    options.connect.user_properties.push(property("banyan-failures", "on"));
    let mut failing = member(node.mqtt(), &options);
    publish(&node, [job("bad")]);
    for attempt in 1..=5 {
        let failure = Ack {
            packet_id: next_unacknowledged(&mut failing).packet_id.unwrap(),
            reason: ReasonCode::UnspecifiedError,
            ..Ack::default()
        };
        failing.send(&Packet::PubAck(failure)).unwrap();
        if attempt < 5 {
            group_once(&node, |group| {
                group
                    .oldest
                    .as_ref()
                    .is_some_and(|oldest| oldest.deliveries == attempt && oldest.holder.is_none())
            });
            clock.advance(&node, 1 << (attempt - 1));
        }
    }
    group_once(&node, |group| group.counts == counts(0, 1, &[]));
    assert_eq!(dead_letters(&node).len(), 1);
}
