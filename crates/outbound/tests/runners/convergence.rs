//! After an interruption, both sides of a link have equal values, or a gap gives the reason.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use banyan_api::sink::GapReason;
use banyan_core::command::{Condition, Delete, JobChange};
use banyan_core::feature::FeatureLevel;
use banyan_core::keyspace::job::SourceOffset;
use banyan_core::metadata::Metadata;
use banyan_mqtt::packet::{Ack, ConnAck, Publish, RetainHandling, SubAck, Subscribe};
use banyan_mqtt::{Packet, QoS, ReasonCode};
use banyan_service::jobs::sinks::SinkKind;
use banyan_service::jobs::sources::{SourceDefinition, SourceKind};
use bytes::Bytes;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::broker::{self, FakeBroker, Script, ack};
use crate::cluster::{Cluster, NAME};

/// A time after which a link has nothing more to send.
const QUIET: Duration = Duration::from_secs(8);

fn retained(topic: &str, payload: &str) -> Publish {
    Publish {
        dup: false,
        qos: QoS::AtMostOnce,
        retain: true,
        topic: topic.to_owned().into(),
        packet_id: None,
        message_expiry_s: None,
        topic_alias: None,
        subscription_ids: Vec::new(),
        metadata: Metadata::empty(),
        payload: payload.to_owned().into(),
    }
}

fn delete(cluster: &Cluster, topic: &str) {
    cluster.write(Delete {
        topic: topic.parse().unwrap(),
        publisher: Bytes::new(),
        timestamp_us: None,
        condition: Condition::None,
        metadata: Metadata::empty(),
        qos: 1,
        is_publish: false,
    });
}

fn payload(cluster: &Cluster, topic: &str) -> Option<Bytes> {
    let record = cluster.snapshot().get(&topic.parse().unwrap()).unwrap();
    record.map(|record| record.payload())
}

/// The CONNACK of a broker that has the session. With a cluster and a run, it is Banyan.
fn connack(banyan: Option<(&'static str, &'static str)>) -> ConnAck {
    let properties =
        banyan.map(|(cluster, run)| [("cluster", cluster), ("sequence-window", "32"), ("banyan-start", run)]);
    ConnAck {
        session_present: true,
        user_properties: Vec::from_iter(
            properties
                .into_iter()
                .flatten()
                .map(|(name, text)| (name.into(), text.into())),
        ),
        ..ConnAck::default()
    }
}

fn add_source(cluster: &Cluster, filters: &[&str], mqtt: &Value) {
    let settings = json!({"filters": filters, "from": broker::URL, "mqtt": mqtt});
    let definition = SourceDefinition {
        settings: serde_json::from_value(settings).unwrap(),
        client_id: "link".to_owned(),
        ..SourceDefinition::default()
    };
    cluster.add::<SourceKind>(NAME, &SourceOffset::default(), &definition);
}

fn source(filters: &[&str], mqtt: &Value) -> (Arc<Cluster>, FakeBroker) {
    let cluster = Cluster::new();
    let broker = FakeBroker::start(&cluster);
    add_source(&cluster, filters, mqtt);
    cluster.start(1);
    (cluster, broker)
}

async fn send(script: &mut Script, messages: &[(&str, &str)], subscription_id: Option<u32>) {
    for (topic, payload) in messages {
        let publish = Publish {
            subscription_ids: Vec::from_iter(subscription_id),
            ..retained(topic, payload)
        };
        script.send(&Packet::Publish(publish.into())).await;
    }
}

async fn grant(script: &mut Script, packet: Option<Packet>) -> Subscribe {
    let Some(Packet::Subscribe(subscribe)) = packet else {
        panic!("no SUBSCRIBE: {packet:?}")
    };
    let suback = SubAck {
        packet_id: subscribe.packet_id,
        reasons: vec![ReasonCode::GrantedQoS1; subscribe.filters.len()],
        ..SubAck::default()
    };
    script.send(&Packet::SubAck(suback)).await;
    *subscribe
}

/// Serves one connection of a source until it is quiet. Returns how often the source has requested the retained `values`.
async fn serve_source(broker: &mut FakeBroker, ack: ConnAck, queue: &[(&str, &str)], values: &[(&str, &str)]) -> usize {
    let is_new = !ack.session_present;
    let (mut script, mut count) = (broker.accept(ack).await, 0);
    send(&mut script, queue, None).await;
    while let Ok(packet) = timeout(QUIET, script.next()).await {
        let subscribe = grant(&mut script, packet).await;
        for filter in &subscribe.filters {
            if is_new || filter.retain_handling == RetainHandling::Send {
                send(&mut script, values, subscribe.subscription_id).await;
                count += 1;
            }
        }
    }
    count
}

fn written(cluster: &Cluster) -> Vec<String> {
    std::mem::take(&mut cluster.written.lock())
}

#[tokio::test(start_paused = true)]
async fn a_source_writes_just_the_values_that_have_changed_at_its_broker() {
    for (filters, version) in [(&["t/#"][..], "5"), (&["t/#"], "3.1.1"), (&["t/#", "t/+"], "5")] {
        let (cluster, mut broker) = source(filters, &json!({"version": version}));
        let mut values = vec![
            ("t/same", "1"),
            ("t/edited", "1"),
            ("t/deleted", "1"),
            ("t/missed", "1"),
        ];
        serve_source(&mut broker, ConnAck::default(), &[], &values).await;
        cluster.put("t/edited", "local");
        delete(&cluster, "t/deleted");
        assert_eq!(written(&cluster).len(), 6);
        values.splice(3.., [("t/missed", "2"), ("t/new", "1")]);
        serve_source(&mut broker, connack(None), &[], &values).await;
        assert_eq!(written(&cluster), ["t/missed", "t/new"]);

        cluster.change::<SourceKind>(JobChange::Assign(2));
        cluster.start(2);
        assert!(serve_source(&mut broker, connack(None), &[], &values).await > 0);
        assert_eq!(written(&cluster), [""; 0], "at another node");
        assert_eq!(cluster.row::<SourceKind>().input.received, 6);
        assert_eq!(cluster.report::<SourceKind>().progress.gap, None);
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_command_is_not_replayed_and_a_repeated_one_is_delivered() {
    let (cluster, mut broker) = source(&["t/#"], &json!({"clear_retain": true}));
    let open = [("t/garage", "OPEN")];
    serve_source(&mut broker, ConnAck::default(), &[], &open).await;
    assert_eq!(serve_source(&mut broker, connack(None), &[], &open).await, 1);
    assert_eq!(written(&cluster).len(), 1);
    let queue = [open[0], ("t/garage", "CLOSE")];
    serve_source(&mut broker, connack(None), &queue, &queue[1..]).await;
    assert_eq!(written(&cluster).len(), 2);
}

#[tokio::test(start_paused = true)]
async fn after_an_upgrade_a_source_leaves_out_the_old_values_and_no_new_one() {
    let cluster = Cluster::new();
    let mut broker = FakeBroker::start(&cluster);
    add_source(&cluster, &["t/#"], &json!({}));
    let mut without_fingerprints = cluster.report::<SourceKind>();
    without_fingerprints.filters = vec!["t/#".to_owned()];
    let report = serde_json::to_vec(&without_fingerprints).unwrap();
    cluster.change::<SourceKind>(JobChange::Report(1, report.into()));
    let old = [("t/edited", "1")];
    for topic in ["t/edited", "t/before", "t/after"] {
        cluster.put(topic, "local");
    }
    written(&cluster);
    cluster.start(1);

    let (mut script, mut subscription_id) = (broker.accept(connack(None)).await, None);
    while let Ok(packet) = timeout(Duration::from_secs(1), script.next()).await {
        let subscribe = grant(&mut script, packet).await;
        if subscribe.filters[0].retain_handling == RetainHandling::Send {
            send(&mut script, &[("t/before", "new")], subscription_id).await;
            send(&mut script, &old, subscribe.subscription_id).await;
        }
        subscription_id = subscribe.subscription_id;
    }
    send(&mut script, &[("t/after", "new")], subscription_id).await;
    assert!(timeout(QUIET, script.next()).await.is_err());
    assert_eq!(written(&cluster), ["t/before", "t/after"]);
}

#[tokio::test(start_paused = true)]
async fn a_value_that_the_broker_lacks_is_named_and_kept() {
    let (cluster, mut broker) = source(&["t/#"], &json!({}));
    let values = [("t/stays", "1"), ("t/gone", "1")];
    serve_source(&mut broker, ConnAck::default(), &[], &values).await;
    cluster.put("t/local", "1");
    serve_source(&mut broker, connack(None), &[], &values[..1]).await;
    let gap = cluster.report::<SourceKind>().progress.gap.unwrap();
    assert!(gap.reason.contains("values of `t/gone` again"), "{}", gap.reason);
    assert_eq!(payload(&cluster, "t/gone").unwrap(), "1");
    serve_source(&mut broker, connack(None), &[], &values[..1]).await;
    assert_eq!(
        cluster.report::<SourceKind>().progress.gap,
        Some(gap),
        "it is named once"
    );
}

#[tokio::test(start_paused = true)]
async fn a_shared_subscription_misses_no_values() {
    let (cluster, mut broker) = source(&["$share/g/t/#"], &json!({}));
    serve_source(&mut broker, ConnAck::default(), &[("t/1", "1")], &[]).await;
    assert_eq!(serve_source(&mut broker, connack(None), &[], &[]).await, 0);
    assert_eq!(written(&cluster), ["t/1"]);
    assert_eq!(cluster.report::<SourceKind>().progress.gap, None);
}

#[tokio::test(start_paused = true)]
async fn another_banyan_sends_its_values_again_after_a_connect_and_after_a_gap() {
    let (cluster, mut broker) = source(&["t/#"], &json!({}));
    let banyan = connack(Some(("9", "1")));
    let first = ConnAck {
        session_present: false,
        ..banyan.clone()
    };
    serve_source(&mut broker, first, &[], &[("t/1", "1")]).await;
    serve_source(&mut broker, banyan.clone(), &[], &[("t/1", "2")]).await;
    assert_eq!(payload(&cluster, "t/1").unwrap(), "2");
    serve_source(&mut broker, banyan, &[("$SYS/gap", "")], &[("t/1", "3")]).await;
    assert_eq!(payload(&cluster, "t/1").unwrap(), "3");
}

#[tokio::test(start_paused = true)]
async fn a_value_follows_a_deletion_of_the_same_time_from_a_banyan_that_was_put_back() {
    let (cluster, mut broker) = source(&["t/#"], &json!({}));
    let mut script = broker.accept(connack(Some(("9", "1")))).await;
    let subscribe = script.next().await;
    grant(&mut script, subscribe).await;
    for (topic, payload, cursor) in [("t/0", "1", "0.90.0"), ("t/1", "", "0.10.0"), ("t/1", "new", "0.11.0")] {
        let properties = [("banyan-time", "1700000000.5"), ("banyan-cursor", cursor)];
        let publish = Publish {
            metadata: Metadata::empty().with_user_properties(&properties).unwrap(),
            ..retained(topic, payload)
        };
        script.send(&Packet::Publish(publish.into())).await;
    }
    crate::until("the value", || {
        payload(&cluster, "t/1").is_some_and(|text| text == "new")
    })
    .await;
}

/// Sends messages of QoS 1 as another Banyan does, and waits for their acknowledgements. The number of a message gives its position,
/// time and packet identifier. All are retained but those of the topic `t/event`.
async fn deliver(script: &mut Script, messages: &[(u16, &str, &str)], dup: bool) {
    for &(number, topic, payload) in messages {
        let (time, cursor) = (
            format!("{}", 1_700_000_000 + u32::from(number)),
            format!("0.{number}.0"),
        );
        let properties = [("banyan-time", time.as_str()), ("banyan-cursor", cursor.as_str())];
        let publish = Publish {
            dup,
            qos: QoS::AtLeastOnce,
            retain: topic != "t/event",
            packet_id: Some(number),
            metadata: Metadata::empty().with_user_properties(&properties).unwrap(),
            ..retained(topic, payload)
        };
        script.send(&Packet::Publish(publish.into())).await;
        assert_eq!(script.next().await, Some(Packet::PubAck(ack(number))));
    }
}

#[tokio::test(start_paused = true)]
async fn a_repeated_value_is_left_out_after_its_tombstone_is_gone() {
    let (cluster, mut broker) = source(&["t/#"], &json!({}));
    let mut script = broker.accept(connack(Some(("9", "1")))).await;
    let subscribe = script.next().await;
    grant(&mut script, subscribe).await;
    let messages = [
        (1, "t/there", "1"),
        (2, "t/there", ""),
        (3, "t/here", "1"),
        (4, "t/stays", "1"),
    ];
    deliver(&mut script, &messages, false).await;
    delete(&cluster, "t/here");
    cluster.put("other", "1");
    cluster.compact();
    for topic in ["t/there", "t/here"] {
        assert!(cluster.snapshot().tombstone(&topic.parse().unwrap()).unwrap().is_none());
    }
    written(&cluster);

    drop(script);
    let mut script = broker.accept(connack(Some(("9", "1")))).await;
    deliver(&mut script, &messages, true).await;
    assert_eq!(written(&cluster), [""; 0]);

    // A Banyan that was put back uses its positions again: for another value, and for an equal one that it sends for the first time.
    deliver(&mut script, &[(1, "t/there", "2")], true).await;
    deliver(&mut script, &[(3, "t/here", "1")], false).await;
    assert_eq!(written(&cluster), ["t/there", "t/here"]);
}

#[tokio::test(start_paused = true)]
async fn a_value_that_was_left_out_as_older_stays_out_after_the_tombstone_is_gone() {
    let (cluster, mut broker) = source(&["t/#"], &json!({}));
    let mut script = broker.accept(connack(Some(("9", "1")))).await;
    let subscribe = script.next().await;
    grant(&mut script, subscribe).await;
    cluster.put("t/here", "newer");
    deliver(&mut script, &[(2, "t/later", "1"), (1, "t/here", "1")], false).await;
    assert_eq!(written(&cluster), ["t/here", "t/later"]);
    delete(&cluster, "t/here");
    cluster.put("other", "1");
    cluster.compact();
    written(&cluster);

    drop(script);
    let mut script = broker.accept(connack(Some(("9", "1")))).await;
    deliver(&mut script, &[(1, "t/here", "1")], true).await;
    assert_eq!(written(&cluster), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn messages_from_before_the_fingerprints_are_left_out_when_they_are_repeated() {
    let cluster = Cluster::at(FeatureLevel::new(6).unwrap());
    let mut broker = FakeBroker::start(&cluster);
    add_source(&cluster, &["t/#"], &json!({}));
    cluster.start(1);
    let mut script = broker.accept(connack(Some(("9", "1")))).await;
    let subscribe = script.next().await;
    grant(&mut script, subscribe).await;
    let messages = [(1, "t/value", "1"), (2, "t/event", "1")];
    deliver(&mut script, &messages, false).await;
    assert_eq!(written(&cluster), ["t/value", "t/event"]);

    drop(script);
    cluster.raise_level(FeatureLevel::FLOOR);
    let mut script = broker.accept(connack(Some(("9", "1")))).await;
    deliver(&mut script, &messages, true).await;
    assert_eq!(written(&cluster), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_source_that_is_added_again_gets_all_values() {
    let (cluster, mut broker) = source(&["t/#"], &json!({}));
    serve_source(&mut broker, ConnAck::default(), &[], &[("t/1", "1")]).await;
    delete(&cluster, "t/1");
    cluster.change::<SourceKind>(JobChange::Delete);
    add_source(&cluster, &["t/#"], &json!({}));
    serve_source(&mut broker, ConnAck::default(), &[], &[("t/1", "1")]).await;
    assert_eq!(payload(&cluster, "t/1").unwrap(), "1");
}

/// A sink of `a/#`, which is added after `count` values.
fn sink(mut settings: Value, count: usize) -> (Arc<Cluster>, FakeBroker) {
    let cluster = Cluster::new();
    let broker = FakeBroker::start(&cluster);
    (0..count).for_each(|number| cluster.put(&format!("a/{number}"), &"x".repeat(500)));
    settings["to"] = broker::URL.into();
    crate::sinks::add(&cluster, settings);
    cluster.start(1);
    (cluster, broker)
}

/// Serves one connection of a sink until it is quiet, or has sent `count_max` messages. Refuses `a/denied`. Returns the topics.
async fn serve_sink(broker: &mut FakeBroker, connack: ConnAck, count_max: usize) -> Vec<Bytes> {
    let (mut script, mut topics) = (broker.accept(connack).await, Vec::new());
    while topics.len() < count_max
        && let Ok(publish) = timeout(QUIET, script.message()).await
    {
        let mut answer: Ack = ack(publish.packet_id.unwrap());
        if publish.topic == "a/denied" {
            answer.reason = ReasonCode::NotAuthorized;
        }
        script.send(&Packet::PubAck(answer)).await;
        assert!(publish.retain);
        topics.push(publish.topic);
    }
    topics
}

#[tokio::test(start_paused = true)]
async fn a_sink_sends_its_values_again_after_each_connect_and_its_deletions_once() {
    let resending = json!({"mqtt": {"resend_values": true}});
    for (settings, delivered) in [(json!({"mode": "state"}), 5), (resending, 2)] {
        let (cluster, mut broker) = sink(settings, 3);
        assert_eq!(serve_sink(&mut broker, connack(None), 99).await, ["a/0", "a/1", "a/2"]);
        delete(&cluster, "a/1");
        cluster.put("a/2", "newer");
        let mut topics = serve_sink(&mut broker, connack(None), 99).await;
        topics.sort();
        assert_eq!(topics, ["a/0", "a/1", "a/2"]);
        assert_eq!(serve_sink(&mut broker, connack(None), 99).await, ["a/0", "a/2"]);
        assert_eq!(cluster.report::<SinkKind>().passed.delivered, delivered);
    }
}

#[tokio::test(start_paused = true)]
async fn a_repetition_progresses_over_broken_connections_and_new_values_go_first() {
    let (cluster, mut broker) = sink(json!({"mode": "state"}), 100);
    serve_sink(&mut broker, connack(None), 999).await;
    let mut repeated = BTreeSet::new();
    for _ in 0..25 {
        cluster.put("a/fresh", "1");
        let topics = serve_sink(&mut broker, connack(None), 12).await;
        assert_eq!(topics[0], "a/fresh");
        repeated.extend(topics);
    }
    assert_eq!(repeated.len(), 101);
    let last = BTreeSet::from_iter(serve_sink(&mut broker, connack(None), 999).await);
    assert_eq!(
        last, repeated,
        "the broker may have lost everything before the last connection"
    );
}

#[tokio::test(start_paused = true)]
async fn another_banyan_gets_values_again_only_from_a_node_that_has_started() {
    let (_cluster, mut broker) = sink(json!({"mode": "state"}), 2);
    for (run, count) in [("1", 2), ("1", 0), ("2", 2), ("1", 0)] {
        assert_eq!(
            serve_sink(&mut broker, connack(Some(("9", run))), 99).await.len(),
            count
        );
    }
}

#[tokio::test(start_paused = true)]
async fn another_banyan_that_may_have_been_put_back_gets_the_deletions_again() {
    let (cluster, mut broker) = sink(json!({"mode": "state"}), 2);
    serve_sink(&mut broker, connack(Some(("9", "1"))), 99).await;
    delete(&cluster, "a/1");
    assert_eq!(serve_sink(&mut broker, connack(Some(("9", "1"))), 99).await, ["a/1"]);
    assert_eq!(
        serve_sink(&mut broker, connack(Some(("9", "2"))), 99).await,
        ["a/0", "a/1"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_deletion_does_not_overtake_a_value_for_which_another_banyan_has_no_room() {
    let (cluster, mut broker) = sink(json!({}), 0);
    cluster.put("a/0", "1");
    delete(&cluster, "a/0");
    let mut script = broker.accept(connack(Some(("9", "1")))).await;
    for (payload, reason) in [
        ("1", ReasonCode::QuotaExceeded),
        ("1", ReasonCode::Success),
        ("", ReasonCode::Success),
    ] {
        let publish = script.message().await;
        assert_eq!(publish.payload, payload);
        let answer = Ack {
            reason,
            ..ack(publish.packet_id.unwrap())
        };
        script.send(&Packet::PubAck(answer)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_repetition_waits_while_the_broker_refuses_everything() {
    let (cluster, mut broker) = sink(json!({"mqtt": {"resend_values": true}}), 3);
    let mut script = broker.accept(connack(None)).await;
    for _ in 0..3 {
        let publish = script.message().await;
        assert_eq!(publish.topic, "a/0");
        let mut answer: Ack = ack(publish.packet_id.unwrap());
        answer.reason = ReasonCode::NotAuthorized;
        script.send(&Packet::PubAck(answer)).await;
    }
    for topic in ["a/0", "a/1", "a/2"] {
        let publish = script.message().await;
        assert_eq!(publish.topic, topic);
        script.send(&Packet::PubAck(ack(publish.packet_id.unwrap()))).await;
    }
    assert_eq!(cluster.report::<SinkKind>().progress.gap, None);
}

#[tokio::test(start_paused = true)]
async fn a_refused_value_is_a_gap_and_stops_no_repetition() {
    let cluster = Cluster::new();
    let mut broker = FakeBroker::start(&cluster);
    for topic in ["a/0", "a/denied", "a/1"] {
        cluster.put(topic, "1");
    }
    crate::sinks::add(&cluster, json!({"to": broker::URL, "mqtt": {"resend_values": true}}));
    cluster.start(1);
    assert_eq!(serve_sink(&mut broker, connack(None), 99).await.last().unwrap(), "a/1");
    assert_eq!(
        cluster.report::<SinkKind>().progress.gap.unwrap().reason,
        GapReason::Refused
    );
    assert_eq!(serve_sink(&mut broker, connack(None), 99).await, ["a/0", "a/1"]);
}

#[tokio::test(start_paused = true)]
async fn a_plain_sink_repeats_nothing_and_reports_a_replaced_cluster() {
    let (cluster, mut broker) = sink(json!({}), 1);
    cluster.put("a/new", "1");
    for (far, count, reason) in [
        (("9", "1"), 1, None),
        (("9", "2"), 0, None),
        (("8", "3"), 0, Some(GapReason::Target)),
    ] {
        assert_eq!(serve_sink(&mut broker, connack(Some(far)), 99).await.len(), count);
        assert_eq!(cluster.report::<SinkKind>().progress.gap.map(|gap| gap.reason), reason);
    }
}
