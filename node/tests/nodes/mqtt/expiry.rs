//! Message Expiry Interval: the remaining interval that is forwarded, and what happens after expiry.

use std::time::{Duration, Instant};

use banyan_mqtt::packet::{Packet, Publish};
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ConnectOptions, SubscribeOptions};
use banyan_testing::packets::{self, event, puback, state, topic_of};
use banyan_testing::wait;

use crate::in_process::Node;

fn expiring(mut publish: Publish, seconds: u32) -> Publish {
    publish.message_expiry_s = Some(seconds);
    publish
}

/// Waits for `time` while polling the node. The node writes nothing meanwhile, so its log does not advance.
fn pass(client: &mut Client, time: Duration) {
    let end = Instant::now() + time;
    wait::until("time passing", time + Duration::from_secs(20), || {
        client.send(&Packet::PingReq).expect("sent");
        client
            .await_packet(|packet| matches!(packet, Packet::PingResp).then_some(()))
            .expect("PINGRESP");
        (Instant::now() > end).then_some(())
    });
}

/// A message is forwarded with its interval minus the time it waited in the server [MQTT-3.3.2-6], live and retained,
/// on every node, also when nothing is written meanwhile.
#[test]
fn remaining_expiry_interval_is_forwarded() {
    let nodes = Node::three();
    let mut live = nodes[1].client("live");
    live.follow("x/#");
    let mut writer = nodes[0].client("writer");
    writer.put(expiring(state("x/state", "s"), 1000));
    writer.put(expiring(event("x/event", "e"), 1000));
    for (topic, payload) in [("x/state", "s"), ("x/event", "e")] {
        let left = live.expect(topic, payload).message_expiry_s.expect("an interval");
        assert!((900..=1000).contains(&left), "{left}");
    }
    pass(&mut live, Duration::from_millis(2_100));
    for node in &nodes {
        let mut late = node.client("late");
        late.follow("x/#");
        let left = late.expect("x/state", "s").message_expiry_s.expect("an interval");
        assert!((900..=998).contains(&left), "{left}");
    }
}

/// A message that waited for a slow client beyond its interval is not sent [MQTT-3.3.2-5]; the others are sent with the
/// remaining interval [MQTT-3.3.2-6].
#[test]
fn time_queued_for_slow_client_counts_towards_expiry() {
    let node = Node::start();
    let mut slow = node.connect(&ConnectOptions::v5("slow").receive_maximum(1));
    slow.follow("w/#");
    let mut writer = node.client("writer");
    writer.put(event("w/first", ""));
    let Ok(Packet::Publish(first)) = slow.receive(ANSWER_TIMEOUT) else {
        panic!("no message")
    };
    writer.put(expiring(event("w/short", ""), 1));
    writer.put(expiring(event("w/long", ""), 1000));
    writer.put(event("w/last", ""));
    pass(&mut writer, Duration::from_millis(2_100));
    slow.queue(&puback(&first));
    let long = slow.next();
    assert_eq!(topic_of(&long), "w/long");
    assert!(
        long.message_expiry_s.is_some_and(|left| (900..=998).contains(&left)),
        "{long:?}"
    );
    slow.expect("w/last", "");
}

/// The value expires while the clients' windows are full: in the outbox of two, and in the replay of two others.
#[test]
fn copy_shows_no_replaced_value_at_a_marker() {
    let node = Node::start();
    let mut writer = node.client("writer");
    let marked = |filter: &str| SubscribeOptions::new(filter).property("banyan-marker", "on");
    let pair = |name: &str| {
        [0, 600].map(|expiry_s| {
            let mut options = ConnectOptions::v5(&format!("{name}-{expiry_s}")).receive_maximum(1);
            options.connect.session_expiry_s = Some(expiry_s);
            node.connect(&options)
        })
    };
    let mut expiry_s = 1;
    // On a busy machine, the value may expire before all have subscribed.
    let clients = wait::until("subscriptions before the expiry", 10 * ANSWER_TIMEOUT, || {
        expiry_s *= 2;
        let (mut live, mut resuming) = (pair("live"), pair("resuming"));
        writer.write("c/first", "");
        writer.write("c/value", "old");
        for client in &mut live {
            client.subscribed(&marked("c/#"));
            client.expect("c/value", "old");
            client.expect("$SYS/marker", "");
        }
        writer.write("c/first", "fills the window");
        writer.put(expiring(state("c/value", "new"), expiry_s));
        for client in &mut live {
            client.subscribed(&marked("none"));
        }
        for client in &mut resuming {
            client.subscribed(&marked("c/#").property("banyan-since", "1"));
        }
        (node.topic_status("c/value") == 200).then_some([live, resuming])
    });
    wait::until("the expiry", 10 * ANSWER_TIMEOUT, || {
        (node.topic_status("c/value") == 404).then_some(())
    });
    for mut client in clients.into_iter().flatten() {
        client.expect("c/first", "fills the window");
        let empty = client.expect("c/value", "");
        assert_eq!(empty.metadata.user_property("banyan-expired"), Some("on"));
        client.expect("$SYS/marker", "");
        assert_eq!(
            client.expect("c/value", "").metadata.user_property("banyan-expired"),
            None
        );
    }
}

/// An expired value is deleted: subscribers of every node receive the deletion, later subscribers receive nothing, and
/// HTTP returns no value.
#[test]
fn expiry_deletes_retained_message() {
    // Long enough for a value to be renewed in time on a busy machine.
    const EXPIRY_S: u32 = 5;
    let nodes = Node::three();
    let names = ["one", "two", "three"];
    let mut subscribers: Vec<_> = nodes
        .iter()
        .zip(names)
        .map(|(node, name)| node.annotated(name))
        .collect();
    for subscriber in &mut subscribers {
        subscriber.follow("z/#");
    }
    let mut writer = nodes[0].client("writer");
    // The expiring value is written last, so no other write can arrive after its deletion.
    writer.put(expiring(state("z/renewed", "x"), EXPIRY_S));
    writer.put(state("z/renewed", "for good"));
    writer.put(expiring(state("z/short", "x"), EXPIRY_S));
    for subscriber in &mut subscribers {
        subscriber.expect("z/renewed", "x");
        assert_eq!(subscriber.expect("z/renewed", "for good").message_expiry_s, None);
        let written = subscriber.expect("z/short", "x");
        let left = written.message_expiry_s.expect("an interval");
        assert!((1..=EXPIRY_S).contains(&left), "{left}");
        let deleted = subscriber.expect("z/short", "");
        assert!(packets::number(&deleted, "revision") > packets::number(&written, "revision"));
        assert_eq!(deleted.message_expiry_s, None);
    }
    for node in &nodes {
        assert_eq!(node.topic_status("z/short"), 404);
        assert_eq!(node.topic_status("z/renewed"), 200);
        let mut late = node.client("late");
        late.follow("z/#");
        late.expect("z/renewed", "for good");
        late.put(event("z/fence", ""));
        late.expect("z/fence", "");
    }
}
