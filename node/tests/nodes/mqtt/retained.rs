//! Retained messages over MQTT: written, read at SUBSCRIBE, deleted.

use std::collections::BTreeSet;
use std::time::Duration;

use banyan_mqtt::packet::{Packet, QoS, RetainHandling};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ConnectOptions, SubscribeOptions, message};
use banyan_testing::packets::{VERSIONS, event, filters, payload_of, state, topic_of};

use crate::in_process::Node;

/// A value written on one node is sent, with RETAIN set [MQTT-3.3.1-9] and the lower QoS, to every client that
/// subscribes on any node after its PUBACK. A newer value replaces the older one [MQTT-3.3.1-5].
#[test]
fn retained_message_is_readable_on_every_node() {
    let nodes = Node::three();
    for version in VERSIONS {
        for (at, node) in nodes.iter().enumerate() {
            let topic = format!("state/{version:?}/{at}");
            let mut writer = node.client_of(version, "writer");
            writer.write(&topic, "old");
            writer.write(&topic, "new");
            for reader_node in &nodes {
                for granted in [QoS::AtMostOnce, QoS::AtLeastOnce] {
                    let mut reader = reader_node.client_of(version, "reader");
                    reader.subscribed(&SubscribeOptions::new(&topic).each_filter(|filter| filter.qos = granted));
                    let publish = reader.expect(&topic, "new");
                    assert!(publish.retain);
                    assert_eq!(publish.qos, granted);
                }
            }
        }
    }
}

/// An empty retained message deletes [MQTT-3.3.1-6], [MQTT-3.3.1-7]: current subscribers receive an empty payload,
/// later ones nothing, and HTTP returns 404.
#[test]
fn an_empty_retained_message_deletes() {
    let nodes = Node::three();
    let mut live = nodes[1].client("live");
    live.follow("d/#");
    let mut writer = nodes[0].client("writer");
    writer.write("d/gone", "here");
    writer.write("d/stays", "here");
    live.expect("d/gone", "here");
    live.expect("d/stays", "here");
    writer.write("d/gone", "");
    let deletion = live.expect("d/gone", "");
    assert!(!deletion.retain); // [MQTT-3.3.1-12]
    for node in &nodes {
        let mut late = node.client("late");
        late.follow("d/#");
        assert!(late.expect("d/stays", "here").retain);
        late.put(event("d/fence", ""));
        late.expect("d/fence", "");
        live.expect("d/fence", "");
        assert_eq!(node.topic_status("d/gone"), 404);
        assert_eq!(node.topic_status("d/stays"), 200);
    }
    // Deleting a topic without a value is acknowledged, and changes nothing.
    writer.write("d/never", "");
    assert_eq!(nodes[0].topic_status("d/never"), 404);
}

/// A retained message of QoS 0 is stored too, without an acknowledgement.
#[test]
fn qos_0_retained_message_is_stored() {
    let node = Node::start();
    let mut client = node.client("client");
    let publish = message("zero", "0", QoS::AtMostOnce, true);
    client.publish_unacknowledged(publish).expect("sent");
    client.write("one", "1"); // acknowledged after what was sent before it
    client.follow("zero");
    let read = client.expect("zero", "0");
    assert_eq!((read.qos, read.retain), (QoS::AtMostOnce, true));
}

/// Retain As Published keeps RETAIN on live deliveries [MQTT-3.3.1-12], [MQTT-3.3.1-13], including deletions. At
/// SUBSCRIBE it is always set [MQTT-3.3.1-8].
#[test]
fn retain_as_published() {
    let nodes = Node::three();
    let mut writer = nodes[0].client("writer");
    writer.write("r/state", "before");
    let mut published = nodes[1].client("published");
    published.subscribed(&SubscribeOptions::new("r/#").each_filter(|filter| filter.retain_as_published = true));
    let mut plain = nodes[1].client("plain");
    plain.follow("r/#");
    assert!(published.expect("r/state", "before").retain);
    assert!(plain.expect("r/state", "before").retain);
    writer.write("r/state", "after");
    writer.put(event("r/event", "now"));
    writer.write("r/state", "");
    for (client, keeps) in [(&mut published, true), (&mut plain, false)] {
        assert_eq!(client.expect("r/state", "after").retain, keeps);
        assert!(!client.expect("r/event", "now").retain);
        assert_eq!(client.expect("r/state", "").retain, keeps);
    }
}

/// Retain Handling: 0 sends at every SUBSCRIBE [MQTT-3.3.1-9], 1 only if the subscription is new [MQTT-3.3.1-10], 2 never
/// [MQTT-3.3.1-11].
#[test]
fn retain_handling() {
    let node = Node::start();
    node.client("writer").write("h/state", "x");
    let subscribe = |handling| SubscribeOptions::new("h/#").each_filter(|filter| filter.retain_handling = handling);
    for (handling, first, again) in [
        (RetainHandling::Send, 1, 1),
        (RetainHandling::SendIfNew, 1, 0),
        (RetainHandling::DoNotSend, 0, 0),
    ] {
        let mut client = node.client("client");
        for (round, expected) in [first, again].into_iter().enumerate() {
            client.subscribed(&subscribe(handling));
            for _ in 0..expected {
                assert!(client.expect("h/state", "x").retain);
            }
            client.put(event("h/fence", format!("{round}")));
            assert!(!client.expect("h/fence", &format!("{round}")).retain);
        }
        // After UNSUBSCRIBE the subscription is new again.
        assert_eq!(client.unsubscribe(&["h/#"]), [ReasonCode::Success]);
        client.subscribed(&subscribe(handling));
        for _ in 0..first {
            client.expect("h/state", "x");
        }
        client.put(event("h/fence", "last"));
        client.expect("h/fence", "last");
    }
}

/// Wildcards match retained topics as they match live messages: `+` one level, `#` the rest and its parent (§4.7.1). A
/// filter of each shape receives exactly its topics.
/// Shows [MQTT-3.3.2-3]; 3.1.1 [MQTT-3.3.2-3].
#[test]
fn filters_select_retained_messages() {
    let node = Node::start();
    let topics = [
        "a", "a/", "a/b", "a/b/c", "a/b/d", "a/c/c", "a//c", "/a", "b/b/c", "ab", "a/bc", "ä/ö",
    ];
    let mut writer = node.client("writer");
    for topic in topics {
        writer.write(topic, topic);
    }
    for (filter, mut expected) in [
        ("#", topics.to_vec()),
        ("a/#", vec!["a", "a/", "a/b", "a/b/c", "a/b/d", "a/c/c", "a//c", "a/bc"]),
        ("a/+", vec!["a/", "a/b", "a/bc"]),
        ("+", vec!["a", "ab"]),
        ("+/+", vec!["a/", "a/b", "a/bc", "/a", "ä/ö"]),
        ("a/+/c", vec!["a/b/c", "a/c/c", "a//c"]),
        ("+/b/#", vec!["a/b", "a/b/c", "a/b/d", "b/b/c"]),
        ("a/b", vec!["a/b"]),
        ("a/b/c/#", vec!["a/b/c"]),
        ("nothing/#", vec![]),
    ] {
        let mut reader = node.client("reader");
        reader.follow(filter);
        reader.follow("fence");
        let mut found: Vec<String> = expected.iter().map(|_| topic_of(&reader.next())).collect();
        found.sort();
        expected.sort_unstable();
        assert_eq!(found, expected, "{filter}");
        reader.put(event("fence", filter));
        // `#` delivers the fence with the same retained messages; nothing else may arrive before it.
        reader.expect("fence", filter);
    }
}

/// All filters of one SUBSCRIBE get their retained messages, in the order of the filters, as if each was subscribed
/// separately [MQTT-3.8.4-5].
#[test]
fn several_filters_in_one_subscribe() {
    let node = Node::start();
    let mut client = node.client("client");
    client.write("x/1", "1");
    client.write("y/2", "2");
    let suback = client.subscribed(&filters(&["y/#", "z", "x/+"]));
    assert_eq!(suback.reasons, [ReasonCode::GrantedQoS1; 3]);
    client.expect("y/2", "2");
    client.expect("x/1", "1");
}

/// Topics that start with `$` are reserved for the server: clients cannot write them, and no leading wildcard matches
/// them [MQTT-4.7.2-1].
#[test]
fn publishing_to_dollar_topics_is_refused() {
    let node = Node::start_with(|settings| settings.sys_interval_s = 0); // its own topics are for another test
    let mut client = node.client("client");
    for publish in [
        state("$SYS/x", "mine"),
        event("$SYS/x", "mine"),
        state("$other", "mine"),
    ] {
        let ack = client.publish(publish).expect("PUBACK");
        assert_eq!(ack.reason, ReasonCode::NotAuthorized);
        assert!(ack.reason_string.is_some_and(|text| text.contains('$')));
    }
    assert_eq!(node.topic_status("$SYS/x"), 404);

    // The marker is a `$` topic that a node does send: only to the client that requested it, not to every subscriber
    // with a wildcard.
    let mut wildcard = node.client("wildcard");
    wildcard.subscribed(&filters(&["#", "+/#", "+/marker", "$SYS/#"]));
    client.subscribed(&SubscribeOptions::new("s").property("banyan-marker", "on"));
    assert_eq!(topic_of(&client.next()), "$SYS/marker");
    client.put(event("fence", "end"));
    let received = wildcard.next();
    assert_eq!(
        (topic_of(&received), payload_of(&received)),
        ("fence".into(), "end".into())
    );
}

/// More concurrent SUBSCRIBEs than the node serves at once, each with more retained messages than the window holds.
/// Only the client's acknowledgements let them continue, so the node must keep reading them. The same applies when the
/// session resumes with all of them open.
#[test]
fn many_subscriptions_at_once_with_small_window() {
    const SUBSCRIPTIONS: usize = 20;
    const TOPICS: usize = 5;
    let node = Node::start();
    let mut writer = node.client("writer");
    for (group, topic) in (0..SUBSCRIPTIONS).flat_map(|group| (0..TOPICS).map(move |topic| (group, topic))) {
        writer.write(&format!("many/{group}/{topic}"), "x");
    }
    for session_expiry_s in [None, Some(60)] {
        let mut options = ConnectOptions::v5("reader").receive_maximum(2);
        (options.connect.session_expiry_s, options.connect.clean_start) = (session_expiry_s, false);
        let mut reader = node.connect(&options);
        for group in 0..SUBSCRIPTIONS {
            let mut subscribe = SubscribeOptions::new(&format!("many/{group}/#")).subscribe;
            subscribe.packet_id = reader.next_packet_id();
            reader.queue(&Packet::Subscribe(Box::new(subscribe)));
        }
        reader.flush().expect("sent");
        let mut topics = BTreeSet::new();
        if session_expiry_s.is_some() {
            topics.insert(topic_of(&reader.next()));
            reader.disconnect();
            reader = node.connect(&options);
        }
        while topics.len() < SUBSCRIPTIONS * TOPICS {
            topics.insert(topic_of(&reader.next()));
        }
    }
}

/// With a limit on the rate, retained messages are delayed but all arrive, for clean and persistent sessions.
#[test]
fn retained_messages_at_high_rate() {
    let node = Node::start_with(|settings| settings.replay_rate_max = 100_000);
    let mut publisher = node.client("publisher");
    for topic in 0..10 {
        publisher.put(state(&format!("paced/{topic}"), [b'.'; 10_000]));
    }
    let mut persistent = ConnectOptions::v5("persistent");
    persistent.connect.session_expiry_s = Some(600);
    for options in [ConnectOptions::v5("clean"), persistent] {
        let mut client = node.connect(&options);
        let started = std::time::Instant::now();
        client.follow("paced/#");
        for topic in 0..10 {
            client.expect(&format!("paced/{topic}"), &".".repeat(10_000));
        }
        // 100,000 bytes at 100,000 bytes per second; the first write buffer is sent at once.
        assert!(
            started.elapsed() >= Duration::from_millis(500),
            "{:?}",
            started.elapsed()
        );
        publisher.put(event("paced/live", "x"));
        client.expect("paced/live", "x");
    }
}
