//! Home Assistant subscribes to a topic for each entity, 500 in one SUBSCRIBE, at QoS 0 and without waiting for SUBACK.

use std::collections::BTreeSet;
use std::time::Instant;

use banyan_mqtt::ReasonCode;
use banyan_mqtt::packet::{Ack, Packet, QoS, Subscribe};
use banyan_testing::client::{Client, ConnectOptions, SubscribeOptions, message};
use banyan_testing::cluster::Cluster;
use banyan_testing::publisher::Publisher;
use bytes::Bytes;

use super::{DELIVERY_TIMEOUT, next, wait_for_log_line};

/// `MAX_SUBSCRIBES_PER_CALL` of Home Assistant.
const FILTERS_PER_SUBSCRIBE: usize = 500;

fn topic(sensor: usize) -> String {
    format!("zigbee2mqtt/sensor {sensor:05}/state")
}

/// Publishes retained values for `sensors`.
fn publish_all(cluster: &Cluster, sensors: std::ops::Range<usize>) {
    let client = Client::connect_soon(cluster.mqtt(2), &ConnectOptions::v5("zigbee2mqtt"));
    let mut publisher = Publisher::new(client, 512);
    let mut waiting = sensors.peekable();
    while waiting.peek().is_some() || publisher.in_flight() > 0 {
        while publisher.has_room()
            && let Some(sensor) = waiting.next()
        {
            let value = message(&topic(sensor), sensor.to_string(), QoS::AtLeastOnce, true);
            publisher.publish(value, ());
        }
        for ((), ack) in publisher.acknowledged(DELIVERY_TIMEOUT).expect("PUBACK") {
            assert_eq!(ack.reason, ReasonCode::Success);
        }
    }
}

fn subscribe(packet_id: u16, sensors: impl IntoIterator<Item = usize>, qos: QoS) -> Subscribe {
    let one = SubscribeOptions::new("").subscribe.filters.remove(0);
    let filters = sensors.into_iter().map(|sensor| {
        let mut filter = one.clone();
        (filter.filter, filter.qos) = (Bytes::from(topic(sensor)), qos);
        filter
    });
    Subscribe {
        packet_id,
        subscription_id: None,
        user_properties: Vec::new(),
        filters: filters.collect(),
    }
}

/// Sends all SUBSCRIBEs at once, and returns the codes of all SUBACKs and the topics of all messages, of which it
/// expects `messages`.
fn exchange(client: &mut Client, subscribes: Vec<Subscribe>, messages: usize) -> (Vec<ReasonCode>, BTreeSet<Bytes>) {
    let mut unanswered = subscribes.len();
    for subscribe in subscribes {
        client.queue(&Packet::Subscribe(Box::new(subscribe)));
    }
    client.flush().expect("sent");
    let (mut reasons, mut topics) = (Vec::new(), BTreeSet::new());
    while unanswered > 0 || topics.len() < messages {
        match client.receive(4 * DELIVERY_TIMEOUT).expect("SUBACK or a message") {
            Packet::SubAck(suback) => {
                unanswered -= 1;
                reasons.extend(suback.reasons);
            }
            Packet::Publish(publish) => {
                assert!(publish.retain && topics.insert(publish.topic.clone()), "{publish:?}");
                if let Some(packet_id) = publish.packet_id {
                    client.queue(&Packet::PubAck(Ack {
                        packet_id,
                        ..Ack::default()
                    }));
                }
            }
            other => panic!("{other:?}"),
        }
    }
    (reasons, topics)
}

/// 1,300 sensors in SUBSCRIBEs of 500 filters: every value arrives. Then the session grows to 8,000 subscriptions.
#[test]
fn home_assistant_sensors_have_values() {
    const SENSORS: usize = 1_300;
    const SUBSCRIPTIONS: usize = 8_000;
    let cluster = Cluster::start(3, &[]);
    publish_all(&cluster, 0..SENSORS);
    let mut client = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v3("home assistant"));
    let subscribes = |sensors: std::ops::Range<usize>| -> Vec<Subscribe> {
        let all: Vec<usize> = sensors.collect();
        (1..)
            .zip(all.chunks(FILTERS_PER_SUBSCRIBE))
            .map(|(packet_id, sensors)| subscribe(packet_id, sensors.iter().copied(), QoS::AtMostOnce))
            .collect()
    };
    let (reasons, topics) = exchange(&mut client, subscribes(0..SENSORS), SENSORS);
    assert_eq!(reasons, [ReasonCode::Success; SENSORS]);
    assert_eq!(topics.len(), SENSORS);

    let (reasons, _) = exchange(&mut client, subscribes(SENSORS..SUBSCRIPTIONS), 0);
    assert_eq!(reasons, vec![ReasonCode::Success; SUBSCRIPTIONS - SENSORS]);
    let mut writer = Client::connect_soon(cluster.mqtt(1), &ConnectOptions::v5("writer"));
    writer.write(&topic(SUBSCRIPTIONS - 1), "last");
    assert_eq!(next(&mut client).payload, "last");
}

/// A persistent session with the maximum number of subscriptions, made by one SUBSCRIBE, which goes through the log.
/// One more filter is refused, and the log names client, filter and setting. The session resumes on another node, which
/// sends the missing messages.
#[test]
#[ignore = "slow"]
fn persistent_session_with_20_000_subscriptions() {
    const SUBSCRIPTIONS: usize = 20_000;
    const SENSORS: usize = 300;
    // Without optimisation, each node needs seconds of processor time for that entry, and they may apply it one after another.
    let cluster = Cluster::start(3, &[("write_timeout_ms", "120000"), ("node_lost_s", "120")]);
    publish_all(&cluster, 0..SENSORS);
    let mut options = ConnectOptions::v3("many");
    options.connect.clean_start = false;
    let mut client = Client::connect_soon(cluster.mqtt(0), &options);
    let begun = Instant::now();
    let all = subscribe(1, 0..=SUBSCRIPTIONS, QoS::AtLeastOnce);
    let (reasons, _) = exchange(&mut client, vec![all], SENSORS);
    eprintln!(
        "{SUBSCRIPTIONS} subscriptions and {SENSORS} values after {:?}",
        begun.elapsed()
    );
    let (last, granted) = reasons.split_last().expect("a code for each filter");
    assert!(last.is_failure());
    assert_eq!(granted, vec![ReasonCode::GrantedQoS1; SUBSCRIPTIONS]);
    let refused = topic(SUBSCRIPTIONS);
    wait_for_log_line(&cluster, 0, &["many", &refused, "subscriptions_per_session_max"]);

    drop(client);
    publish_all(&cluster, SENSORS..2 * SENSORS);
    let begun = Instant::now();
    let mut client = Client::connect_soon(cluster.mqtt(1), &options);
    assert!(client.connack().session_present);
    let mut missing: BTreeSet<String> = (SENSORS..2 * SENSORS).map(topic).collect();
    while !missing.is_empty() {
        missing.remove(&String::from_utf8_lossy(&next(&mut client).topic).into_owned());
    }
    eprintln!(
        "resumed on another node, with {SENSORS} messages, after {:?}",
        begun.elapsed()
    );
    // Subscribes to everything again, as clients do when they reconnect.
    let again = subscribe(2, 0..SUBSCRIPTIONS, QoS::AtLeastOnce);
    let (reasons, _) = exchange(&mut client, vec![again], 2 * SENSORS);
    assert_eq!(reasons, vec![ReasonCode::GrantedQoS1; SUBSCRIPTIONS]);
    client.disconnect();
    cluster.wait_until_equal();
}
