//! The session of a source, and the order of its commits and acknowledgements.

use std::assert_matches;
use std::num::NonZeroU64;
use std::sync::Arc;

use banyan_api::job::JobState;
use banyan_api::link::MqttVersion;
use banyan_api::source::SourceSettings;
use banyan_core::command::{JobChange, Quota, SetQuota};
use banyan_core::keyspace::job::SourceOffset;
use banyan_core::metadata::Metadata;
use banyan_core::topic::TopicName;
use banyan_mqtt::packet::{ConnAck, Publish, RetainHandling, SubAck};
use banyan_mqtt::{Packet, ProtocolVersion, QoS, ReasonCode};
use banyan_service::jobs::encode;
use banyan_service::jobs::sources::{SourceDefinition, SourceKind};
use tokio::io::AsyncWriteExt;
use tokio::time::Instant;

use crate::broker::{self, FakeBroker, Script, ack};
use crate::cluster::{Cluster, NAME, Node, RECORD_BYTES_MAX, put};

fn definition(filter: &str) -> SourceDefinition {
    SourceDefinition {
        settings: SourceSettings {
            filters: vec![filter.to_owned()],
            from: broker::URL.to_owned(),
            ..SourceSettings::default()
        },
        client_id: "link".to_owned(),
        ..SourceDefinition::default()
    }
}

pub fn add(cluster: &Cluster, filter: &str) {
    cluster.add::<SourceKind>(NAME, &SourceOffset::default(), &definition(filter));
}

fn source() -> (Arc<Cluster>, Arc<Node>, FakeBroker) {
    let cluster = Cluster::new();
    add(&cluster, "t/#");
    let (node, broker) = (cluster.start(1), FakeBroker::start(&cluster));
    (cluster, node, broker)
}

fn with_session(session_present: bool) -> ConnAck {
    ConnAck {
        session_present,
        ..ConnAck::default()
    }
}

/// Answers the SUBSCRIBE that comes next.
async fn answer_subscribe(script: &mut Script, reason: ReasonCode) {
    let Some(Packet::Subscribe(subscribe)) = script.next().await else {
        panic!("no SUBSCRIBE")
    };
    let ack = SubAck {
        packet_id: subscribe.packet_id,
        reasons: vec![reason],
        ..SubAck::default()
    };
    script.send(&Packet::SubAck(ack)).await;
}

async fn subscribed(cluster: &Cluster, broker: &mut FakeBroker) -> Script {
    let mut script = broker.accept(with_session(false)).await;
    answer_subscribe(&mut script, ReasonCode::GrantedQoS1).await;
    cluster
        .await_report::<SourceKind>(|report| report.progress.connected.is_some())
        .await;
    script
}

fn value(packet_id: u16, topic: &str, bytes: usize) -> Packet {
    Packet::Publish(Box::new(Publish {
        dup: false,
        qos: QoS::AtLeastOnce,
        retain: true,
        topic: topic.to_owned().into(),
        packet_id: Some(packet_id),
        message_expiry_s: None,
        topic_alias: None,
        subscription_ids: Vec::new(),
        metadata: Metadata::empty(),
        payload: vec![b'x'; bytes].into(),
    }))
}

#[tokio::test(start_paused = true)]
async fn messages_that_have_arrived_are_committed_in_batches_and_then_acknowledged_in_order() {
    let (cluster, node, mut broker) = source();
    let mut script = subscribed(&cluster, &mut broker).await;
    let write_count = *node.write_count.lock();
    for packet_id in 1..=600 {
        script.send(&value(packet_id, &format!("t/{packet_id}"), 1)).await;
    }
    for packet_id in 1..=600 {
        assert_eq!(script.next().await, Some(Packet::PubAck(ack(packet_id))));
        assert!(cluster.written.lock().len() >= packet_id.into());
    }
    assert_eq!(
        *cluster.written.lock(),
        Vec::from_iter((1..=600).map(|number| format!("t/{number}")))
    );
    assert!((2..10).contains(&(*node.write_count.lock() - write_count)));
}

#[tokio::test(start_paused = true)]
async fn a_message_that_is_not_committed_is_not_acknowledged() {
    let (cluster, node, mut broker) = source();
    let mut script = subscribed(&cluster, &mut broker).await;
    node.cut_off();
    script.send(&value(1, "t/1", 1)).await;
    assert_eq!(script.next().await, None);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_has_lost_the_source_neither_writes_nor_acknowledges() {
    let (cluster, node, mut broker) = source();
    let mut script = subscribed(&cluster, &mut broker).await;
    node.lag();
    cluster.change::<SourceKind>(JobChange::Assign(2));
    script.send(&value(1, "t/1", 1)).await;
    assert_eq!(script.next().await, None);
    assert_eq!(*cluster.written.lock(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_full_quota_ends_the_connection_after_the_messages_before_it() {
    let (cluster, _, mut broker) = source();
    let quota = Quota {
        bytes: None,
        topics: NonZeroU64::new(1),
    };
    cluster.write(SetQuota {
        topic: "t".parse().unwrap(),
        quota: Some(quota),
    });
    let mut script = subscribed(&cluster, &mut broker).await;
    for (packet_id, topic) in [(1, "t/1"), (2, "t/2"), (3, "t/1")] {
        script.send(&value(packet_id, topic, 1)).await;
    }
    assert_eq!(script.next().await, Some(Packet::PubAck(ack(1))));
    assert_eq!(script.next().await, None);
    assert_eq!(*cluster.written.lock(), ["t/1"]);
    let failed = cluster
        .await_report::<SourceKind>(|report| report.progress.error.is_some())
        .await
        .progress;
    assert!(failed.error.unwrap().contains("quota"));

    // A connection alone does not end the failure, since its first message is refused again.
    let mut script = broker.accept(with_session(true)).await;
    let connected = cluster
        .await_report::<SourceKind>(|report| report.progress.connected.is_some())
        .await;
    assert_eq!(connected.progress.failing_since, Some(failed.failing_since.unwrap()));
    script.send(&value(3, "t/1", 1)).await;
    let working = cluster
        .await_report::<SourceKind>(|report| report.progress.failing_since.is_none())
        .await;
    assert_eq!(
        (working.progress.state, working.progress.error),
        (JobState::Running, None)
    );
}

#[tokio::test(start_paused = true)]
async fn a_message_that_cannot_be_written_is_acknowledged_after_its_gap_is_stored() {
    let (cluster, _, mut broker) = source();
    let mut script = subscribed(&cluster, &mut broker).await;
    let messages = [
        ("t/first", 1),
        ("t/huge", 9 << 20),
        ("t/large", RECORD_BYTES_MAX + 1),
        ("not/subscribed", 1),
        ("t/\u{0}", 1),
        ("t/+", 1),
        ("t/last", 1),
    ];
    for (packet_id, (topic, bytes)) in (1..).zip(messages) {
        script.send(&value(packet_id, topic, bytes)).await;
        assert_eq!(script.next().await, Some(Packet::PubAck(ack(packet_id))));
        let received = cluster.row::<SourceKind>().input.received;
        let dropped = cluster.report::<SourceKind>().progress.dropped;
        assert_eq!(received + dropped, u64::from(packet_id), "{topic}");
    }
    assert_eq!(*cluster.written.lock(), ["t/first", "t/last"]);
    let reason = cluster.report::<SourceKind>().progress.gap.unwrap().reason;
    assert!(reason.contains("a message of `t/+` was dropped"), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn a_source_falls_back_to_a_broker_of_3_1_1_without_bridges() {
    let (cluster, _, mut broker) = source();
    let (v5, v3) = (ProtocolVersion::V5, ProtocolVersion::V3);
    for refused in [(v5, false), (v3, true), (v3, true)] {
        let mut script = broker.next().await;
        assert_eq!((script.connect.version, script.connect.is_bridge), refused);
        assert!(!script.connect.clean_start);
        script.stream.write_all(&[0x20, 2, 0, 1]).await.unwrap();
    }
    let mut script = subscribed(&cluster, &mut broker).await;
    assert_eq!((script.connect.version, script.connect.is_bridge), (v3, false));
    assert!(!script.connect.clean_start);
    for (packet_id, topic, bytes) in [(1, "t/huge", 9 << 20), (2, "t/+", 1), (3, "t/1", 1)] {
        script.send(&value(packet_id, topic, bytes)).await;
        assert_eq!(script.next().await, Some(Packet::PubAck(ack(packet_id))));
    }
    assert_eq!(*cluster.written.lock(), ["t/1"]);
}

#[tokio::test(start_paused = true)]
async fn only_a_lost_session_is_a_gap() {
    let (cluster, _, mut broker) = source();
    drop(subscribed(&cluster, &mut broker).await);
    let mut script = broker.accept(with_session(true)).await;
    script.send(&value(1, "t/1", 1)).await;
    assert_eq!(script.next().await, Some(Packet::PubAck(ack(1))), "without a SUBSCRIBE");
    assert_eq!(cluster.report::<SourceKind>().progress.gap, None);
    drop(script);
    subscribed(&cluster, &mut broker).await;
    let gap = cluster.report::<SourceKind>().progress.gap.unwrap();
    assert!(gap.reason.contains("has lost the session"));
}

#[tokio::test(start_paused = true)]
async fn a_filter_is_stored_before_it_is_subscribed_and_a_former_one_is_unsubscribed() {
    let (cluster, _, mut broker) = source();
    let _former = subscribed(&cluster, &mut broker).await;
    cluster.change::<SourceKind>(put(encode(&definition("u/#")), false));
    let mut script = broker.accept(with_session(true)).await;
    let Some(Packet::Unsubscribe(unsubscribe)) = script.next().await else {
        panic!("no UNSUBSCRIBE")
    };
    assert_eq!(unsubscribe.filters, ["t/#"]);
    assert_eq!(cluster.report::<SourceKind>().filters, ["t/#", "u/#"]);
}

#[tokio::test(start_paused = true)]
async fn a_refused_subscription_is_an_error() {
    let (cluster, _, mut broker) = source();
    let mut script = broker.accept(with_session(false)).await;
    answer_subscribe(&mut script, ReasonCode::NotAuthorized).await;
    let report = cluster
        .await_report::<SourceKind>(|report| report.progress.error.is_some())
        .await;
    assert!(
        report
            .progress
            .error
            .unwrap()
            .contains("refuses the subscription to `t/#`")
    );
}

#[tokio::test(start_paused = true)]
async fn a_broker_that_answers_no_ping_counts_as_lost() {
    let (cluster, _, mut broker) = source();
    let mut script = subscribed(&cluster, &mut broker).await;
    // This one marks the end of the retained messages.
    assert_eq!(script.receive().await, Some(Packet::PingReq));
    script.send(&Packet::PingResp).await;
    assert_eq!(script.receive().await, Some(Packet::PingReq));
    let pinged_at = Instant::now();
    assert_eq!(script.receive().await, None);
    assert_eq!(pinged_at.elapsed().as_secs(), 30);
}

#[tokio::test(start_paused = true)]
async fn an_inherited_session_completes_its_messages_of_qos_2() {
    let (cluster, node, mut broker) = source();
    let mut script = broker.accept(with_session(true)).await;
    answer_subscribe(&mut script, ReasonCode::GrantedQoS1).await;
    let exactly_once = |packet_id, topic, bytes| match value(packet_id, topic, bytes) {
        Packet::Publish(mut publish) => {
            publish.qos = QoS::ExactlyOnce;
            Packet::Publish(publish)
        }
        other => other,
    };
    script.send(&Packet::PubRel(ack(77))).await;
    assert_eq!(script.next().await, Some(Packet::PubComp(ack(77))));
    for (packet_id, topic, bytes) in [
        (1, "t/1", 1),
        (2, "t/huge", 9 << 20),
        (3, "t/\u{0}", 1),
        (4, "other", 1),
    ] {
        script.send(&exactly_once(packet_id, topic, bytes)).await;
        assert_eq!(script.next().await, Some(Packet::PubRec(ack(packet_id))));
        assert_eq!(*cluster.written.lock(), ["t/1"]);
        script.send(&Packet::PubRel(ack(packet_id))).await;
        assert_eq!(script.next().await, Some(Packet::PubComp(ack(packet_id))));
    }
    assert_eq!(cluster.report::<SourceKind>().progress.dropped, 3);
    node.cut_off();
    script.send(&exactly_once(5, "t/2", 1)).await;
    assert_eq!(script.next().await, None, "no PUBREC without a commit");
}

#[tokio::test(start_paused = true)]
async fn a_packet_has_at_most_8_filters_and_a_smaller_grant_is_reported() {
    let (cluster, mut many) = (Cluster::new(), definition(""));
    many.settings.filters = (0..16).map(|number| format!("t/{number}")).collect();
    cluster.add::<SourceKind>(NAME, &SourceOffset::default(), &many);
    let (_node, mut broker) = (cluster.start(1), FakeBroker::start(&cluster));
    let brief = ConnAck {
        session_expiry_s: Some(3_600),
        ..ConnAck::default()
    };
    let mut script = broker.accept(brief).await;
    for last in [ReasonCode::GrantedQoS1, ReasonCode::Success] {
        let Some(Packet::Subscribe(subscribe)) = script.next().await else {
            panic!("no SUBSCRIBE")
        };
        assert_eq!(subscribe.filters.len(), 8);
        let ack = SubAck {
            packet_id: subscribe.packet_id,
            reasons: [&[ReasonCode::GrantedQoS1; 7][..], &[last]].concat(),
            ..SubAck::default()
        };
        script.send(&Packet::SubAck(ack)).await;
    }
    cluster
        .await_report::<SourceKind>(|report| report.progress.connected.is_some())
        .await;
    cluster.set_paused::<SourceKind>(true);
    let warnings = cluster.report::<SourceKind>().progress.granted.warnings(true);
    assert_matches!(&warnings[..], [qos, expiry] if qos.contains("QoS 0 for `t/15`") && expiry.contains("3600 s"));

    cluster.change::<SourceKind>(put(encode(&definition("u/#")), false));
    let mut script = broker.accept(with_session(true)).await;
    for _ in 0..2 {
        assert_matches!(script.next().await, Some(Packet::Unsubscribe(packet)) if packet.filters.len() == 8);
    }
}

async fn send_values(script: &mut Script, count: u16) {
    for number in 1..=count {
        script.send(&value(number, &format!("t/{number}"), 1)).await;
        assert_eq!(script.next().await, Some(Packet::PubAck(ack(number))));
    }
}

/// A source that has had 500 values, and has just connected again.
async fn reconnected_with_many_values() -> (Arc<Cluster>, Arc<Node>, FakeBroker, Script) {
    let (cluster, node, mut broker) = source();
    let mut script = subscribed(&cluster, &mut broker).await;
    send_values(&mut script, 500).await;
    drop(script);
    let script = broker.accept(with_session(true)).await;
    (cluster, node, broker, script)
}

/// Runs `other`, and meanwhile expects only pings from the source.
async fn beside<T>(script: &mut Script, other: impl Future<Output = T>) -> T {
    tokio::select! {
        packet = script.next() => panic!("{packet:?}"),
        result = other => result,
    }
}

fn payload_bytes(cluster: &Cluster, topic: &str) -> Option<usize> {
    let record = cluster.snapshot().get(&TopicName::parse(topic).unwrap()).unwrap();
    record.map(|record| record.payload_bytes().len())
}

#[tokio::test(start_paused = true)]
async fn many_values_are_read_on_a_second_connection_and_replace_no_newer_one() {
    let (cluster, _node, mut broker, mut first) = reconnected_with_many_values().await;
    let mut second = beside(&mut first, async {
        let probe = broker.accept(with_session(false)).await;
        let second = broker.accept(with_session(false)).await;
        assert_eq!((probe.connect.clean_start, second.connect.clean_start), (false, true));
        second
    })
    .await;
    assert_ne!(second.connect.client_id, first.connect.client_id);
    first.send(&value(1, "t/1", 3)).await;
    assert_eq!(first.next().await, Some(Packet::PubAck(ack(1))));

    let answer = async {
        // The first answer is cut short, and the third brings nothing new.
        for last in [300, 501, 501] {
            assert_matches!(second.next().await, Some(Packet::Subscribe(one)) if one.filters[0].qos == QoS::AtMostOnce);
            for number in 1..=last {
                let Packet::Publish(mut publish) = value(number, &format!("t/{number}"), 2) else {
                    unreachable!()
                };
                (publish.qos, publish.packet_id) = (QoS::AtMostOnce, None);
                second.send(&Packet::Publish(publish)).await;
            }
        }
        assert_matches!(second.next().await, Some(Packet::Disconnect(_)));
        cluster
            .await_report::<SourceKind>(|_| payload_bytes(&cluster, "t/501").is_some())
            .await
    };
    assert_eq!(beside(&mut first, answer).await.progress.gap, None);
    let sizes = ["t/1", "t/2", "t/500"].map(|topic| payload_bytes(&cluster, topic));
    assert_eq!(sizes, [Some(3), Some(2), Some(2)]);
}

#[tokio::test(start_paused = true)]
async fn a_second_connection_never_erases_the_session_of_the_source() {
    let (_cluster, _node, mut broker, mut first) = reconnected_with_many_values().await;
    // This broker takes the identifier from the user name.
    let mut probe = beside(&mut first, broker.next()).await;
    assert!(!probe.connect.clean_start);
    drop(first);
    probe.send(&Packet::ConnAck(Box::new(with_session(true)))).await;

    let mut again = broker.accept(with_session(true)).await;
    assert_eq!(
        (&*again.connect.client_id, again.connect.clean_start),
        (&b"link"[..], false)
    );
    assert_matches!(again.next().await, Some(Packet::Subscribe(_)));
}

/// Answers each SUBSCRIBE of a second connection with the values `t/1` to `t/COUNT`, until it ends.
async fn serve_second(broker: &mut FakeBroker, count: u16) {
    let _probe = broker.accept(with_session(false)).await;
    let mut second = broker.accept(with_session(false)).await;
    while let Some(Packet::Subscribe(_)) = second.next().await {
        for number in 1..=count {
            let Packet::Publish(mut publish) = value(number, &format!("t/{number}"), 2) else {
                unreachable!()
            };
            (publish.qos, publish.packet_id) = (QoS::AtMostOnce, None);
            second.send(&Packet::Publish(publish)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_values_of_an_added_filter_do_not_enter_the_queue() {
    let (cluster, mut both) = (Cluster::new(), definition("events/#"));
    add(&cluster, "events/#");
    let (_node, mut broker) = (cluster.start(1), FakeBroker::start(&cluster));
    let _former = subscribed(&cluster, &mut broker).await;
    both.settings.filters.push("t/#".to_owned());
    cluster.change::<SourceKind>(put(encode(&both), false));
    let mut first = broker.accept(with_session(true)).await;
    let Some(Packet::Subscribe(subscribe)) = first.next().await else {
        panic!("no SUBSCRIBE")
    };
    assert_eq!(subscribe.filters[1].retain_handling, RetainHandling::DoNotSend);
    let granted = SubAck {
        packet_id: subscribe.packet_id,
        reasons: vec![ReasonCode::GrantedQoS1; 2],
        ..SubAck::default()
    };
    first.send(&Packet::SubAck(granted)).await;
    let has_all = |_: &_| payload_bytes(&cluster, "t/600").is_some();
    let served = async {
        serve_second(&mut broker, 600).await;
        cluster.await_report::<SourceKind>(has_all).await
    };
    assert_eq!(beside(&mut first, served).await.progress.gap, None);
}

/// A source with MQTT 3.1.1 that has had 500 values, and has just connected after a pause.
async fn resumed_with_many_values() -> (Arc<Cluster>, Arc<Node>, FakeBroker, Script) {
    let (cluster, mut old) = (Cluster::new(), definition("t/#"));
    old.settings.mqtt.version = Some(MqttVersion::V3);
    cluster.add::<SourceKind>(NAME, &SourceOffset::default(), &old);
    let (node, mut broker) = (cluster.start(1), FakeBroker::start(&cluster));
    let mut script = subscribed(&cluster, &mut broker).await;
    send_values(&mut script, 500).await;
    cluster.set_paused::<SourceKind>(true);
    while script.next().await.is_some() {}
    cluster.set_paused::<SourceKind>(false);
    let script = broker.accept(with_session(true)).await;
    (cluster, node, broker, script)
}

#[tokio::test(start_paused = true)]
async fn with_3_1_1_a_waiting_message_makes_a_subscribe_needless() {
    let (cluster, _node, mut broker, mut first) = resumed_with_many_values().await;
    send_values(&mut first, 1).await;
    let has_all = |_: &_| payload_bytes(&cluster, "t/600").is_some();
    let served = async {
        serve_second(&mut broker, 600).await;
        cluster.await_report::<SourceKind>(has_all).await
    };
    assert_eq!(beside(&mut first, served).await.progress.gap, None);
}

#[tokio::test(start_paused = true)]
async fn values_that_overflow_the_queue_are_a_gap() {
    let (cluster, _node, mut broker, mut first) = resumed_with_many_values().await;
    answer_subscribe(&mut first, ReasonCode::GrantedQoS1).await;
    send_values(&mut first, 550).await;
    let served = async {
        serve_second(&mut broker, 600).await;
        cluster
            .await_report::<SourceKind>(|report| report.progress.gap.is_some())
            .await
    };
    let gap = beside(&mut first, served).await.progress.gap.unwrap();
    assert!(gap.reason.contains("overflowed"), "{}", gap.reason);
    assert_eq!(payload_bytes(&cluster, "t/600"), Some(2));
}
