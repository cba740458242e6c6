//! Messages for clients that were offline.

use std::time::Duration;

use banyan_api::backlog::Backlogs;
use banyan_api::cluster::ClusterStatus;
use banyan_mqtt::packet::{Packet, Publish, QoS};
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ConnectOptions, SubscribeOptions, message};
use banyan_testing::packets::{ack, event, payload_of, state, topic_of, with_id};
use banyan_testing::wait::until;

use super::{expect_silence, go_away, lose, next_unacknowledged, publish_all, resume, session, session_once};
use crate::in_process::Node;

/// Shows [MQTT-4.5.0-1].
#[test]
fn offline_messages_arrive_in_order_after_topic_changes() {
    let node = Node::start();
    let mut subscriber = resume(node.mqtt(), &session("s"), false);
    subscriber.follow("a/#");
    subscriber.disconnect();
    let mut publisher = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("p"));
    let mut expected = Vec::new();
    for count in 0..50 {
        let payload = count.to_string();
        publisher.write("a/state", &payload);
        expected.push(("a/state".to_owned(), payload.clone()));
        publisher.put(event("a/event", &payload));
        expected.push(("a/event".to_owned(), payload));
    }
    publisher.put(state("a/state", ""));
    expected.push(("a/state".to_owned(), String::new()));
    let mut subscriber = resume(node.mqtt(), &session("s"), true);
    for expected in expected {
        let publish = subscriber.next();
        assert_eq!((topic_of(&publish), payload_of(&publish)), expected);
    }
    expect_silence(&mut subscriber);
}

/// [MQTT-3.3.4-9], [MQTT-4.4.0-1]: messages in flight are resent within the client's Receive Maximum; QoS 2 exchanges
/// are completed.
#[test]
fn in_flight_messages_are_resent_within_receive_window() {
    const MESSAGES: usize = 8;
    let node = Node::start();
    for qos in [QoS::AtLeastOnce, QoS::ExactlyOnce] {
        let client_id = format!("{qos:?}");
        let mut subscriber = resume(node.mqtt(), &session(&client_id), false);
        subscriber.subscribed(&SubscribeOptions::new(&client_id).each_filter(|filter| filter.qos = qos));
        let mut publisher = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("p"));
        for count in 0..MESSAGES {
            publish_at(qos, &mut publisher, event(&client_id, count.to_string()));
        }
        for _ in 0..MESSAGES {
            next_unacknowledged(&mut subscriber);
        }
        lose(subscriber);
        let mut subscriber = resume(node.mqtt(), &session(&client_id).receive_maximum(2), true);
        let (mut received, mut done) = (Vec::new(), 0);
        while done < MESSAGES {
            let answer = match subscriber
                .receive(ANSWER_TIMEOUT)
                .expect("the next ones after an acknowledgement")
            {
                Packet::Publish(publish) => {
                    assert!(publish.dup && publish.qos == qos);
                    received.push(payload_of(&publish));
                    let packet_id = publish.packet_id.unwrap();
                    match qos {
                        QoS::ExactlyOnce => Packet::PubRec(ack(packet_id)),
                        _ => {
                            done += 1;
                            Packet::PubAck(ack(packet_id))
                        }
                    }
                }
                Packet::PubRel(pubrel) => {
                    done += 1;
                    Packet::PubComp(ack(pubrel.packet_id))
                }
                other => panic!("{other:?}"),
            };
            subscriber.send(&answer).unwrap();
        }
        let expected: Vec<_> = (0..MESSAGES).map(|count| count.to_string()).collect();
        assert_eq!(received, expected);
        expect_silence(&mut subscriber);
    }
}

/// Publishes at QoS 1 or 2 and completes the exchange.
fn publish_at(qos: QoS, publisher: &mut Client, mut publish: Publish) {
    if qos == QoS::AtLeastOnce {
        publisher.put(publish);
        return;
    }
    let packet_id = publisher.next_packet_id();
    (publish.qos, publish.packet_id) = (qos, Some(packet_id));
    publisher.send(&Packet::Publish(Box::new(publish))).unwrap();
    let is_received =
        |packet: &Packet| matches!(packet, Packet::PubRec(ack) if ack.packet_id == packet_id).then_some(());
    publisher.await_packet(is_received).unwrap();
    publisher.send(&Packet::PubRel(ack(packet_id))).unwrap();
    let is_done = |packet: &Packet| matches!(packet, Packet::PubComp(ack) if ack.packet_id == packet_id).then_some(());
    publisher.await_packet(is_done).unwrap();
}

/// [MQTT-4.4.0-1]: with DUP and the original packet identifiers.
/// Shows [MQTT-3.3.1-1], [MQTT-4.3.2-2], [MQTT-4.3.2-3]; 3.1.1 [MQTT-2.3.1-4].
#[test]
fn in_flight_messages_are_resent_with_same_packet_id() {
    let node = Node::start();
    let mut subscriber = resume(node.mqtt(), &session("s"), false);
    subscriber.follow("a");
    let mut publisher = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("p"));
    for payload in ["1", "2", "3"] {
        publisher.put(event("a", payload));
    }
    subscriber.expect("a", "1"); // acknowledged with the next flush
    let unacknowledged: Vec<_> = (0..2).map(|_| next_unacknowledged(&mut subscriber)).collect();
    subscriber.flush().unwrap();
    session_once(&node, "s", |session| {
        session.in_flight == 2 && session.lag_messages == 0
    });
    lose(subscriber);
    publisher.put(event("a", "4"));
    let mut subscriber = resume(node.mqtt(), &session("s"), true);
    for former in unacknowledged {
        let again = subscriber.next();
        assert!(again.dup && !former.dup);
        assert_eq!((again.packet_id, &again.payload), (former.packet_id, &former.payload));
    }
    let new = subscriber.expect("a", "4");
    assert!(!new.dup);
    expect_silence(&mut subscriber);
}

#[test]
fn latest_value_per_topic_on_request() {
    let node = Node::start();
    let mut subscriber = resume(node.mqtt(), &session("s"), false);
    subscriber.subscribed(&SubscribeOptions::new("a/#").property("banyan-deliver", "latest"));
    go_away(subscriber, &node, "s");
    let mut publisher = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("p"));
    for round in 0..20 {
        for topic in ["a/1", "a/2", "a/3"] {
            publisher.write(topic, &format!("{topic} {round}"));
        }
    }
    publisher.put(state("a/2", ""));
    let mut subscriber = resume(node.mqtt(), &session("s"), true);
    subscriber.expect("a/1", "a/1 19");
    subscriber.expect("a/3", "a/3 19");
    subscriber.expect("a/2", "");
    publisher.write("a/1", "live");
    subscriber.expect("a/1", "live");
    expect_silence(&mut subscriber);
}

/// Shows [MQTT-3.3.4-3], [MQTT-3.3.4-4].
#[test]
fn subscription_options_survive_reconnect() {
    let node = Node::start();
    let mut subscriber = resume(node.mqtt(), &session("s"), false);
    let options = SubscribeOptions::new("a/#").each_filter(|filter| {
        filter.no_local = true;
        filter.retain_as_published = true;
    });
    subscriber.subscribed(&with_id(options, 7));
    subscriber.subscribed(&with_id(SubscribeOptions::new("a/1"), 8).each_filter(|filter| filter.qos = QoS::AtMostOnce));
    subscriber.disconnect();
    let mut publisher = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("p"));
    publisher.write("a/1", "state");
    publisher.put(event("a/2", "event"));
    let mut subscriber = resume(node.mqtt(), &session("s"), true);
    let mut first = subscriber.expect("a/1", "state");
    first.subscription_ids.sort_unstable();
    assert_eq!((first.retain, first.qos), (true, QoS::AtLeastOnce));
    assert_eq!(first.subscription_ids, [7, 8]);
    let second = subscriber.expect("a/2", "event");
    assert_eq!((second.retain, second.subscription_ids), (false, vec![7]));
    subscriber.put(event("a/3", "its own"));
    expect_silence(&mut subscriber);
}

/// Shows [MQTT-3.3.2-5].
#[test]
fn message_expired_while_offline_is_not_delivered() {
    let (node, clock) = Node::with_clock();
    let mut subscriber = resume(node.mqtt(), &session("s"), false);
    subscriber.follow("a");
    go_away(subscriber, &node, "s");
    let mut publisher = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("p"));
    for (payload, expiry_s) in [("short", 1), ("long", 600)] {
        let mut publish = event("a", payload);
        publish.message_expiry_s = Some(expiry_s);
        publisher.put(publish);
    }
    clock.advance(&node, 60);
    let mut subscriber = resume(node.mqtt(), &session("s"), true);
    let publish = subscriber.expect("a", "long");
    assert!(publish.message_expiry_s.is_some_and(|left| left <= 540));
    expect_silence(&mut subscriber);
}

#[test]
fn unsubscribed_filter_delivers_nothing_on_resume() {
    let node = Node::start();
    let mut subscriber = resume(node.mqtt(), &session("s"), false);
    subscriber.follow("a");
    subscriber.follow("b");
    subscriber.unsubscribe(&["a"]);
    subscriber.disconnect();
    let mut publisher = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("p"));
    publisher.put(event("a", "no"));
    publisher.put(event("b", "yes"));
    let mut subscriber = resume(node.mqtt(), &session("s"), true);
    subscriber.expect("b", "yes");
    expect_silence(&mut subscriber);
}

#[test]
fn session_offline_too_long_gets_gap_report() {
    const KEEP_BYTES: u64 = 256 * 1024;
    let node = Node::start_with(|settings| settings.message_keep_bytes = KEEP_BYTES);
    let member = || {
        let status: ClusterStatus = serde_json::from_str(&node.get("/v1/cluster").1).unwrap();
        status.members.into_iter().next().unwrap()
    };
    let mut subscriber = resume(node.mqtt(), &session("s"), false);
    subscriber.follow("a");
    subscriber.disconnect();
    let mut publisher = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("p"));
    for count in 0..60 {
        publisher.put(event("a", format!("{count:0>16384}")));
    }
    let had = member();
    assert!(
        had.message_count > Some(0) && had.gap_count == Some(0) && had.session_count == Some(2),
        "{had:?}"
    );
    until("room", Duration::from_secs(20), || {
        (member().message_bytes <= Some(KEEP_BYTES)).then_some(())
    });
    let mut subscriber = resume(node.mqtt(), &session("s"), true);
    let notice = subscriber.next();
    assert_eq!(topic_of(&notice), "$SYS/gap/s");
    let told: serde_json::Value = serde_json::from_str(&payload_of(&notice)).unwrap();
    assert!(told["from"].as_u64() < told["through"].as_u64(), "{told}");
    // The gap is counted shortly after it is reported to the client.
    let gaps = until("count of the gap", ANSWER_TIMEOUT, || {
        member().gap_count.filter(|count| *count > 0)
    });
    assert_eq!(gaps, 1);
    let first: u64 = payload_of(&subscriber.next()).parse().unwrap();
    assert!(first > 0, "the oldest were dropped");
    for count in first + 1..60 {
        let publish = subscriber.next();
        assert_eq!(payload_of(&publish).parse::<u64>().unwrap(), count);
    }
}

#[test]
fn gap_is_reported_until_its_notice_is_acknowledged() {
    const KEEP_BYTES: u64 = 64 * 1024;
    for filter in ["a", "$share/g/a"] {
        let node = Node::start_with(|settings| settings.message_keep_bytes = KEEP_BYTES);
        let mut subscriber = resume(node.mqtt(), &session("s"), false);
        subscriber.follow(filter);
        go_away(subscriber, &node, "s");
        let mut publisher = node.client("p");
        publish_all(
            &mut publisher,
            (0..30).map(|count| event("a", format!("{count:0>16384}"))),
        );
        until("room", ANSWER_TIMEOUT, || {
            let backlogs: Backlogs = serde_json::from_str(&node.get("/v1/backlogs").1).unwrap();
            backlogs
                .items
                .iter()
                .all(|backlog| backlog.bytes <= KEEP_BYTES)
                .then_some(())
        });

        let mut subscriber = resume(node.mqtt(), &session("s"), true);
        let lost = next_unacknowledged(&mut subscriber);
        assert_eq!(topic_of(&lost), "$SYS/gap/s", "{filter}");
        while payload_of(&subscriber.next()).parse() != Ok(29) {}
        go_away(subscriber, &node, "s");

        let mut subscriber = resume(node.mqtt(), &session("s"), true);
        subscriber.expect("$SYS/gap/s", &payload_of(&lost));
        go_away(subscriber, &node, "s");
        expect_silence(&mut resume(node.mqtt(), &session("s"), true));
    }
}

#[test]
fn late_acknowledgement_of_a_notice_finishes_no_later_notice() {
    const KEEP_BYTES: u64 = 64 * 1024;
    let node = Node::start_with(|settings| settings.message_keep_bytes = KEEP_BYTES);
    let (mut publisher, mut subscriber) = (node.client("p"), resume(node.mqtt(), &session("s"), false));
    subscriber.subscribed(&SubscribeOptions::new("a").each_filter(|filter| filter.qos = QoS::ExactlyOnce));
    // Every later connection begins with this message in flight.
    publish_at(QoS::ExactlyOnce, &mut publisher, event("a", "in flight"));
    next_unacknowledged(&mut subscriber);
    go_away(subscriber, &node, "s");
    let mut notice_after_a_loss = || {
        publisher.put(event("a", ".".repeat(2 * KEEP_BYTES as usize)));
        until("room", ANSWER_TIMEOUT, || {
            let backlogs: Backlogs = serde_json::from_str(&node.get("/v1/backlogs").1).unwrap();
            (backlogs.bytes <= KEEP_BYTES).then_some(())
        });
        let mut subscriber = resume(node.mqtt(), &session("s"), true);
        let mut messages = std::iter::repeat_with(|| next_unacknowledged(&mut subscriber));
        let notice = messages.find(|publish| topic_of(publish) == "$SYS/gap/s");
        go_away(subscriber, &node, "s");
        notice.unwrap()
    };
    let (first, second) = (notice_after_a_loss(), notice_after_a_loss());
    assert_ne!(first.payload, second.payload);
    assert_ne!(first.packet_id, second.packet_id);
}

#[test]
fn connected_worker_is_notified_of_a_gap_after_which_no_message_follows() {
    const KEEP_BYTES: u64 = 64 * 1024;
    let node = Node::start_with(|settings| settings.message_keep_bytes = KEEP_BYTES);
    let mut worker = resume(node.mqtt(), &session("w").receive_maximum(1), false);
    worker.follow("$share/g/a");
    // These exceed the worker's window. The last message displaces all that wait, and then itself.
    let mut publisher = node.client("p");
    publish_all(&mut publisher, (0..300).map(|_| event("a", "small")));
    publisher.put(event("a", ".".repeat(2 * KEEP_BYTES as usize)));
    until("room", ANSWER_TIMEOUT, || {
        let backlogs: Backlogs = serde_json::from_str(&node.get("/v1/backlogs").1).unwrap();
        (backlogs.bytes <= KEEP_BYTES).then_some(())
    });
    let notice = std::iter::repeat_with(|| worker.next()).find(|publish| topic_of(publish) != "a");
    assert_eq!(topic_of(&notice.unwrap()), "$SYS/gap/w");
}

#[test]
fn command_of_a_sleeping_device_survives_the_readings_of_others() {
    const KEEP_BYTES: u64 = 256 * 1024;
    const READINGS: usize = 1_000;
    for is_online in [true, false] {
        let node = Node::start_with(|settings| settings.message_keep_bytes = KEEP_BYTES);
        let backlogs = || serde_json::from_str::<Backlogs>(&node.get("/v1/backlogs").1).unwrap();
        let mut device = resume(node.mqtt(), &session("device"), false);
        device.follow("cmd/7");
        go_away(device, &node, "device");
        let mut back_end = resume(node.mqtt(), &session("back-end"), false);
        back_end.follow("data/#");
        let mut back_end = is_online.then_some(back_end);
        let mut publisher = node.client("p");
        publisher.put(event("cmd/7", "open"));
        for _ in 0..READINGS / 100 {
            publish_all(&mut publisher, (0..100).map(|_| event("data/1", [b'.'; 1_000])));
            back_end
                .iter_mut()
                .for_each(|back_end| (0..100).for_each(|_| drop(back_end.next())));
        }
        let expected: &[&str] = if is_online { &["cmd/7"] } else { &["data/#", "cmd/7"] };
        until("the backlogs", ANSWER_TIMEOUT, || {
            let Backlogs { bytes, items, .. } = backlogs();
            let filters: Vec<_> = items.into_iter().filter_map(|backlog| backlog.filter).collect();
            (bytes <= KEEP_BYTES && filters == expected).then_some(())
        });
        // The first message is no notice of a gap.
        resume(node.mqtt(), &session("device"), true).expect("cmd/7", "open");
        if !is_online {
            let notice = resume(node.mqtt(), &session("back-end"), true).next();
            assert_eq!(topic_of(&notice), "$SYS/gap/back-end");
        }
    }
}

#[test]
fn session_far_behind_gets_small_and_large_messages_in_order() {
    let node = Node::start();
    let mut device = resume(node.mqtt(), &session("device"), false);
    device.follow("own/#");
    go_away(device, &node, "device");
    let payload = |count: usize| ".".repeat(if count % 300 == 7 { 100_000 } else { 1 }) + &count.to_string();
    let own = |count: usize| message("own/a", payload(count), QoS::AtLeastOnce, count.is_multiple_of(3));
    publish_all(
        &mut node.client("p"),
        (0..700).flat_map(|count| [own(count), event("other", "x")]),
    );
    let mut device = resume(node.mqtt(), &session("device"), true);
    for count in 0..700 {
        assert!(payload_of(&device.next()) == payload(count), "message {count}");
    }
    expect_silence(&mut device);
}
