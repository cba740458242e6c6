//! When a will is published, and when not.

use std::thread;

use banyan_core::feature::FeatureLevel;
use banyan_core::metadata::Metadata;
use banyan_mqtt::packet::{QoS, Will};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ConnectOptions};
use banyan_testing::cluster::{Cluster, READY_TIMEOUT};
use banyan_testing::packets::{payload_of, topic_of};
use banyan_testing::wait;
use bytes::Bytes;

use super::{expect_silence, leave, lose, resume, session};
use crate::in_process::Node;

fn with_will(mut options: ConnectOptions, delay_s: u32, retain: bool) -> ConnectOptions {
    let topic = format!("will/{}", String::from_utf8_lossy(&options.connect.client_id));
    options.connect.will = Some(will(&topic, delay_s, retain));
    options
}

fn will(topic: &str, delay_s: u32, retain: bool) -> Will {
    Will {
        topic: Bytes::copy_from_slice(topic.as_bytes()),
        payload: Bytes::from_static(b"gone"),
        qos: QoS::AtLeastOnce,
        retain,
        delay_s,
        message_expiry_s: None,
        metadata: Metadata::empty(),
    }
}

/// [MQTT-3.1.2-8], [MQTT-3.1.2-10], [MQTT-3.14.4-3]
#[test]
fn will_is_published_only_for_lost_clients() {
    let nodes = Node::three();
    let mut witness = Client::connect_soon(nodes[1].mqtt(), &ConnectOptions::v5("witness"));
    witness.follow("will/#");
    let connect = |client_id| {
        let options = with_will(ConnectOptions::v5(client_id), 0, true);
        Client::connect_soon(nodes[0].mqtt(), &options)
    };
    connect("clean").disconnect();
    expect_silence(&mut witness);
    lose(connect("lost"));
    witness.expect("will/lost", "gone");
    leave(connect("asked"), ReasonCode::DisconnectWithWill, None);
    witness.expect("will/asked", "gone");
    let former = connect("taken");
    let _now = connect("taken");
    witness.expect("will/taken", "gone");
    drop(former);
    assert_eq!(nodes[2].topic_status("will/lost"), 200, "a retained will is a write");
    assert_eq!(nodes[2].topic_status("will/clean"), 404);
}

/// [MQTT-3.1.3-9]: not published if the client reconnects in time.
/// Shows [MQTT-3.1.2-8].
#[test]
fn will_delay_is_cancelled_by_reconnect() {
    const DELAY_S: u32 = 200;
    let (node, clock) = Node::with_clock();
    let mut witness = Client::connect_soon(node.mqtt(), &ConnectOptions::v5("witness"));
    witness.follow("will/#");
    let (back, gone) = (
        with_will(session("back"), DELAY_S, false),
        with_will(session("gone"), DELAY_S, false),
    );
    lose(resume(node.mqtt(), &back, false));
    lose(resume(node.mqtt(), &gone, false));
    wait::until("end of both connections", ANSWER_TIMEOUT, || {
        let state = node.service().reader().local();
        ["back", "gone"]
            .iter()
            .try_for_each(|id| state.session(id.as_bytes())?.disconnected_at_us.map(drop))
    });
    clock.advance(&node, DELAY_S / 2);
    expect_silence(&mut witness);
    let _back = resume(node.mqtt(), &back, true);
    clock.advance(&node, DELAY_S / 2);
    witness.expect("will/gone", "gone");
    expect_silence(&mut witness);
}

#[test]
fn will_is_published_after_node_crash() {
    let cluster = Cluster::start(3, &[("node_lost_s", "5")]);
    let mut witness = Client::connect_soon(cluster.mqtt(1), &ConnectOptions::v5("witness"));
    witness.follow("will/#");
    let _client = Client::connect_soon(cluster.mqtt(0), &with_will(ConnectOptions::v5("c"), 0, false));
    let _session = resume(cluster.mqtt(0), &with_will(session("s"), 0, false), false);
    cluster.kill(0);
    let mut told: Vec<_> = (0..2)
        .map(|_| witness.next())
        .map(|publish| (topic_of(&publish), payload_of(&publish)))
        .collect();
    told.sort();
    let gone = "gone".to_owned();
    assert_eq!(told, [("will/c".to_owned(), gone.clone()), ("will/s".to_owned(), gone)]);
    cluster.start_all();
    expect_silence(&mut witness);
}

/// A node that stops closes the network connection, so its clients' wills are published [MQTT-3.1.2-8].
#[test]
fn will_is_published_after_node_shutdown() {
    let [node, other, _third] = Node::three();
    let mut witness = Client::connect_soon(other.mqtt(), &ConnectOptions::v5("witness"));
    witness.follow("will/#");
    let mut client = Client::connect_soon(node.mqtt(), &with_will(ConnectOptions::v5("c"), 0, false));
    let stopping = thread::spawn(move || drop(node));
    assert_eq!(client.end_reason(), ReasonCode::ServerShuttingDown);
    witness.expect("will/c", "gone");
    drop(client);
    stopping.join().unwrap();
}

#[test]
fn sigterm_drains_and_spares_the_wills_of_clients_that_return() {
    let settings = [
        ("drain_on_stop_s", "15"),
        ("drain_rate", "1"),
        ("drain_will_delay_s", "8"),
    ];
    let cluster = Cluster::start(3, &settings);
    wait::until("the last feature level", READY_TIMEOUT, || {
        (cluster.member(0)?.feature_level? == FeatureLevel::KNOWN.number()).then_some(())
    });
    let devices = [
        ConnectOptions::v5("new"),
        ConnectOptions::v3("old"),
        ConnectOptions::v5("away"),
    ]
    .map(|options| with_will(options, 0, true));
    let [mut new, mut old, _away] = devices
        .each_ref()
        .map(|options| Client::connect_soon(cluster.mqtt(0), options));
    cluster.terminate(0);
    let _returned = [(&mut new, &devices[0]), (&mut old, &devices[1])].map(|(client, options)| {
        while client.receive(READY_TIMEOUT).is_ok() {}
        Client::connect_soon(cluster.mqtt(1), options)
    });
    assert!(cluster.wait_for_end(0).success());
    assert!(cluster.log(0).contains("drain started"), "SIGTERM started no drain");
    let status = |name: &str| {
        cluster
            .get(2, &format!("/v1/topics/will/{name}"))
            .map(|(status, _)| status)
    };
    wait::until("the will of the last client", READY_TIMEOUT, || {
        status("away").filter(|status| *status == 200)
    });
    assert_eq!(["new", "old"].map(status), [Some(404); 2]);
}
