//! The connection of links: sharing it, its CONNECT, its pings and its timeouts.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::command::{Event, JobChange, Operation};
use banyan_core::keyspace::job::{SinkQueue, SourceOffset};
use banyan_core::metadata::Metadata;
use banyan_core::topic::TopicFilter;
use banyan_mqtt::packet::{ConnAck, Publish, SubAck};
use banyan_mqtt::{Packet, ProtocolVersion, QoS, ReasonCode, codec};
use banyan_service::jobs::JobKind;
use banyan_service::jobs::sinks::{SinkDefinition, SinkKind};
use banyan_service::jobs::sources::{SourceDefinition, SourceKind};
use bytes::BytesMut;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::time::{Instant, sleep, timeout};

use crate::broker::{self, FakeBroker, Script, ack};
use crate::cluster::{Cluster, NAME, Node};
use crate::{A_WHILE, until};

fn start() -> (Arc<Cluster>, Arc<Node>, FakeBroker) {
    let cluster = Cluster::new();
    let (node, broker) = (cluster.start(1), FakeBroker::start(&cluster));
    (cluster, node, broker)
}

fn add_sink(cluster: &Cluster, name: &str, filter: &str, mut mqtt: Value) {
    mqtt["client_id"] = "site".into();
    let definition = SinkDefinition {
        settings: serde_json::from_value(json!({"filters": [filter], "to": broker::URL, "mqtt": mqtt})).unwrap(),
        ..SinkDefinition::default()
    };
    let queue = SinkQueue {
        filters: vec![TopicFilter::parse(filter).unwrap()],
        ..SinkQueue::default()
    };
    cluster.add::<SinkKind>(name, &queue, &definition);
}

fn add_source(cluster: &Cluster, name: &str, filter: &str, mqtt: &Value) {
    let definition = SourceDefinition {
        settings: serde_json::from_value(json!({"filters": [filter], "from": broker::URL, "mqtt": mqtt})).unwrap(),
        client_id: "site".to_owned(),
        ..SourceDefinition::default()
    };
    cluster.add::<SourceKind>(name, &SourceOffset::default(), &definition);
}

fn command(packet_id: u16, topic: &str, bytes: usize) -> Packet {
    Packet::Publish(Box::new(Publish {
        dup: false,
        qos: QoS::AtLeastOnce,
        retain: false,
        topic: topic.to_owned().into(),
        packet_id: Some(packet_id),
        message_expiry_s: None,
        topic_alias: None,
        subscription_ids: Vec::new(),
        metadata: Metadata::empty(),
        payload: vec![b'x'; bytes].into(),
    }))
}

fn session(session_present: bool) -> ConnAck {
    ConnAck {
        session_present,
        ..ConnAck::default()
    }
}

/// Plays a willing broker for 5 s. Returns the packets other than pings and subscriptions.
async fn serve(script: &mut Script) -> Vec<Packet> {
    let mut packets = Vec::new();
    let serving = async {
        while let Some(packet) = script.next().await {
            match &packet {
                Packet::Subscribe(subscribe) => {
                    let ack = SubAck {
                        packet_id: subscribe.packet_id,
                        reasons: vec![ReasonCode::GrantedQoS1],
                        ..SubAck::default()
                    };
                    script.send(&Packet::SubAck(ack)).await;
                    continue;
                }
                Packet::Publish(publish) => script.send(&Packet::PubAck(ack(publish.packet_id.unwrap()))).await,
                _ => {}
            }
            packets.push(packet);
        }
    };
    let _ = timeout(Duration::from_secs(5), serving).await;
    packets
}

fn topics(packets: &[Packet]) -> Vec<&str> {
    let topics = packets.iter().map(|packet| match packet {
        Packet::Publish(publish) => str::from_utf8(&publish.topic).unwrap(),
        other => panic!("no PUBLISH: {other:?}"),
    });
    topics.collect()
}

/// A sink of `up/#` and a source of `down/#` that are connected.
async fn pair(mqtt: &Value) -> (Arc<Cluster>, Arc<Node>, FakeBroker, Script) {
    let (cluster, node, mut broker) = start();
    add_source(&cluster, NAME, "down/#", mqtt);
    add_sink(&cluster, NAME, "up/#", json!({}));
    let mut script = broker.accept(session(false)).await;
    serve(&mut script).await;
    (cluster, node, broker, script)
}

#[tokio::test(start_paused = true)]
async fn a_sink_and_a_source_share_one_connection() {
    for mqtt in [json!({}), json!({"version": "3.1.1"})] {
        let (cluster, node, _broker, mut script) = pair(&mqtt).await;
        assert!(!script.connect.clean_start);
        cluster.publish("up/1", "x");
        assert_eq!(topics(&serve(&mut script).await), ["up/1"]);
        script.send(&command(1, "down/1", 1)).await;
        assert_eq!(serve(&mut script).await, [Packet::PubAck(ack(1))]);
        assert_eq!(node.dial_count(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn two_sinks_keep_the_receive_maximum_together() {
    let (cluster, node, mut broker) = start();
    for name in ["a", "b"] {
        add_sink(&cluster, name, name, json!({}));
        cluster.publish(name, "x");
    }
    let limits = ConnAck {
        receive_maximum: Some(1),
        ..ConnAck::default()
    };
    let mut script = broker.accept(limits).await;
    let first = script.message().await;
    assert_eq!(serve(&mut script).await, []);
    script.send(&Packet::PubAck(ack(first.packet_id.unwrap()))).await;
    assert_eq!(serve(&mut script).await.len(), 1);
    for row in cluster.snapshot().sinks().values() {
        assert_eq!(SinkKind::shown(row).1.passed.delivered, 1);
    }
    assert_eq!(node.dial_count(), 1);
}

#[tokio::test(start_paused = true)]
async fn two_sources_get_their_own_messages_and_a_removed_one_is_unsubscribed() {
    let (cluster, _node, mut broker) = start();
    add_source(&cluster, NAME, "a/#", &json!({}));
    add_source(&cluster, "other", "+/both", &json!({"prefix": "other"}));
    let mut script = broker.accept(session(false)).await;
    serve(&mut script).await;
    for (packet_id, topic) in [(1, "a/1"), (2, "a/both")] {
        script.send(&command(packet_id, topic, 1)).await;
        assert_eq!(serve(&mut script).await, [Packet::PubAck(ack(packet_id))]);
    }
    cluster.written.lock().sort();
    assert_eq!(*cluster.written.lock(), ["a/1", "a/both", "other/a/both"]);
    cluster.change::<SourceKind>(JobChange::Delete);
    let packets = serve(&mut script).await;
    assert_matches!(&packets[..], [Packet::Unsubscribe(packet)] if packet.filters == ["a/#"]);
}

#[tokio::test(start_paused = true)]
async fn the_messages_of_a_paused_source_wait_without_stalling_the_sink() {
    const COUNT: u16 = 12;
    let (cluster, node, mut broker, mut script) = pair(&json!({})).await;
    cluster.set_paused::<SourceKind>(true);
    serve(&mut script).await;
    let message = |packet_id| command(packet_id, &format!("down/{packet_id}"), 512 * 1024);
    for packet_id in 1..=COUNT {
        script.send(&message(packet_id)).await;
    }
    cluster.publish("up/1", "x");
    assert_eq!(topics(&serve(&mut script).await), ["up/1"]);
    assert_eq!(node.dial_count(), 1);

    // The node has held 4 MiB. The broker sends the rest again on a new connection.
    cluster.set_paused::<SourceKind>(false);
    let acks = |ids: std::ops::RangeInclusive<u16>| Vec::from_iter(ids.map(|id| Packet::PubAck(ack(id))));
    assert_eq!(serve(&mut script).await, acks(1..=8));
    let mut script = broker.accept(session(true)).await;
    for packet_id in 9..=COUNT {
        script.send(&message(packet_id)).await;
    }
    assert_eq!(serve(&mut script).await, acks(9..=COUNT));
    let expected = Vec::from_iter((1..=COUNT).map(|number| format!("down/{number}")));
    assert_eq!(cluster.written.lock()[1..], expected);
    assert_eq!(cluster.report::<SinkKind>().progress.error, None);
}

#[tokio::test(start_paused = true)]
async fn a_paused_source_learns_of_a_lost_session_on_another_node() {
    let (cluster, _node, mut broker, script) = pair(&json!({})).await;
    cluster.set_paused::<SourceKind>(true);
    drop(script);
    let mut script = broker.accept(session(false)).await;
    assert!(!script.connect.clean_start);
    serve(&mut script).await;
    let _successor = cluster.start(2);
    cluster.change::<SinkKind>(JobChange::Assign(2));
    cluster.change::<SourceKind>(JobChange::Assign(2));
    cluster.set_paused::<SourceKind>(false);
    serve(&mut broker.accept(session(true)).await).await;
    let gap = cluster.report::<SourceKind>().progress.gap.unwrap();
    assert!(gap.reason.contains("has lost the session"));
}

#[tokio::test(start_paused = true)]
async fn a_later_source_gets_a_lasting_session_also_if_it_cannot_share() {
    for mqtt in [json!({}), json!({"user": "other"})] {
        let (cluster, _node, mut broker) = start();
        add_sink(&cluster, NAME, "up/#", json!({}));
        let mut script = broker.accept(session(false)).await;
        assert!(script.connect.clean_start);
        serve(&mut script).await;
        add_source(&cluster, NAME, "down/#", &mqtt);
        cluster.set_paused::<SourceKind>(true);
        assert_eq!(script.next().await, None);
        assert_eq!(cluster.report::<SinkKind>().progress.error, None);
        assert!(!broker.next().await.connect.clean_start);
    }
}

#[tokio::test(start_paused = true)]
async fn a_message_that_ends_the_connection_does_not_count_as_displacing_the_source() {
    let (cluster, _node, mut broker, mut script) = pair(&json!({})).await;
    cluster.publish("up/1", "x");
    script.message().await;
    drop(script);
    let _script = broker.accept(session(true)).await;
    sleep(Duration::from_secs(3)).await;
    assert_eq!(cluster.report::<SourceKind>().progress.displaced, None);
}

#[tokio::test(start_paused = true)]
async fn an_idle_pair_pings_once_in_each_keep_alive() {
    let (cluster, _node, mut broker, mut script) = pair(&json!({"keep_alive_s": 90})).await;
    assert_eq!(script.connect.keep_alive_s, 90);
    for expected_s in [90, 40] {
        let mut times = Vec::new();
        for _ in 0..3 {
            assert_eq!(script.receive().await, Some(Packet::PingReq));
            times.push(Instant::now());
            script.send(&Packet::PingResp).await;
        }
        assert_eq!(crate::gaps_s(&times), [f64::from(expected_s); 2]);
        let closed_at = Instant::now();
        drop(script);
        let demand = ConnAck {
            server_keep_alive_s: Some(40),
            ..session(true)
        };
        script = broker.accept(demand).await;
        assert!(closed_at.elapsed() < Duration::from_secs(3));
        serve(&mut script).await;
    }
    assert_eq!(cluster.report::<SourceKind>().progress.error, None);
}

#[tokio::test(start_paused = true)]
async fn large_messages_pass_a_line_of_20_kbit_in_both_directions() {
    const BYTES: usize = 900_000;
    let (cluster, node, _broker, mut script) = pair(&json!({})).await;
    cluster.write(Operation::Event(Event {
        topic: "up/1".parse().unwrap(),
        payload: vec![b'x'; BYTES].into(),
        metadata: Metadata::empty(),
        publisher: "device".into(),
        qos: 1,
        expiry_s: None,
    }));
    // The buffers have taken the message at once.
    sleep(Duration::from_secs(BYTES as u64 / 2_500)).await;
    assert_eq!(topics(&serve(&mut script).await), ["up/1"]);
    let mut bytes = BytesMut::new();
    codec::encode(&command(1, "down/1", BYTES), ProtocolVersion::V5, &mut bytes);
    // Its acknowledgement waits behind the command.
    cluster.publish("up/2", "x");
    let packet_id = script.message().await.packet_id.unwrap();
    codec::encode(&Packet::PubAck(ack(packet_id)), ProtocolVersion::V5, &mut bytes);
    for part in bytes.chunks(2_500) {
        script.stream.write_all(part).await.unwrap();
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(serve(&mut script).await, [Packet::PubAck(ack(1))]);
    assert_eq!(node.dial_count(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_fails_user_properties_gets_none_a_second_later() {
    let (cluster, _node, mut broker) = start();
    add_source(&cluster, NAME, "down/#", &json!({}));
    let refusal = ConnAck {
        reason: ReasonCode::ImplementationSpecificError,
        ..ConnAck::default()
    };
    for _ in 0..2 {
        assert!(!broker.accept(refusal.clone()).await.connect.user_properties.is_empty());
        let former_at = Instant::now();
        assert!(broker.accept(session(true)).await.connect.user_properties.is_empty());
        assert!(former_at.elapsed() >= Duration::from_secs(1));
    }
    assert!(broker.next().await.connect.user_properties.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_line_that_breaks_during_a_connect_does_not_end_the_user_properties() {
    let (cluster, _node, mut broker) = start();
    add_source(&cluster, NAME, "down/#", &json!({}));
    drop(broker.next().await);
    assert!(broker.accept(session(true)).await.connect.user_properties.is_empty());
    for _ in 0..2 {
        assert!(!broker.accept(session(true)).await.connect.user_properties.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_has_moved_or_is_busy_is_not_blamed_on_the_password() {
    let (cluster, _node, mut broker) = start();
    add_source(&cluster, NAME, "down/#", &json!({}));
    for (reason, advice) in [
        (ReasonCode::ServerMoved, "`new.test`"),
        (ReasonCode::ServerBusy, "later"),
    ] {
        let refusal = ConnAck {
            reason,
            server_reference: Some("new.test".to_owned()),
            ..ConnAck::default()
        };
        broker.accept(refusal).await;
        let error = || cluster.report::<SourceKind>().progress.error;
        until(advice, || error().is_some_and(|text| text.contains(advice))).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_sink_that_is_cut_off_does_not_displace_its_successor() {
    let (cluster, node, mut broker) = start();
    add_sink(&cluster, NAME, "up/#", json!({"will": {"topic": "status"}}));
    let mut script = broker.accept(session(false)).await;
    assert_eq!(script.connect.will.as_ref().unwrap().payload, "offline");
    assert_eq!(topics(&serve(&mut script).await), ["status"]);
    node.cut_off();
    drop(script);
    sleep(A_WHILE).await;
    assert_eq!(node.dial_count(), 1);
}
