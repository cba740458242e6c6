//! What a node serves after it has lost the quorum.

use std::time::{Duration, Instant};

use banyan_api::cluster::ClusterStatus;
use banyan_mqtt::packet::{Packet, ProtocolVersion};
use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ClientError, ConnectOptions, SubscribeOptions};
use banyan_testing::packets::{VERSIONS, state, topic_of};
use banyan_testing::wait;

use crate::in_process::Node;

/// Shorter than the default, so that a write without a quorum fails soon; long enough for a write with a quorum on a
/// busy machine.
const WRITE_TIMEOUT_MS: u64 = 3_000;
/// CONNECT is held for longer than this.
const ELECTION: Duration = Duration::from_secs(4);

/// Two of three nodes are stopped. CONNECT is held, then closed without a CONNACK. A write of a connected client ends
/// with DISCONNECT 0x89 and no acknowledgement (3.1.1: closed). SUBSCRIBE fails with 0x83 (3.1.1: 0x80), and the reason
/// suggests `banyan-consistency=local`, which still works.
/// Shows 3.1.1 [MQTT-4.8.0-2].
#[test]
fn behaviour_without_quorum() {
    // After `node_lost_s` the node would disconnect the subscriber.
    let mut nodes = Node::cluster_with::<3>(|settings| {
        (settings.write_timeout_ms, settings.node_lost_s) = (WRITE_TIMEOUT_MS, 3_600);
    });
    let mut writer = nodes[2].client("writer");
    for topic in ["q/1", "q/2"] {
        writer.write(topic, "known");
    }
    writer.disconnect();
    let mut subscriber = nodes[0].annotated("subscriber");
    subscriber.follow("q/1");
    subscriber.expect("q/1", "known");
    let mut old_subscriber = nodes[0].client_of(ProtocolVersion::V3, "old-subscriber");
    let mut writers = VERSIONS.map(|version| nodes[0].client_of(version, &format!("{version:?}")));
    let [first, second, third] = &mut nodes;
    let stopping = [second.begin_stop(), third.begin_stop()];
    for (node, stopping) in [second, third].into_iter().zip(stopping) {
        node.finish_stop(stopping);
    }
    wait::until("loss of the quorum", Duration::from_secs(30), || {
        first.service().readiness().check().err()
    });

    let begun = Instant::now();
    let late = VERSIONS.map(|version| open_late(first, version));
    for mut client in late {
        let end = client.receive(ANSWER_TIMEOUT);
        assert!(matches!(end, Err(ClientError::Closed)), "{end:?}");
        assert!(begun.elapsed() >= ELECTION, "it was not held");
    }

    for (version, writer) in VERSIONS.into_iter().zip(&mut writers) {
        match (version, writer.publish(state("q/1", "lost"))) {
            (ProtocolVersion::V5, Err(ClientError::Disconnected(disconnect))) => {
                assert_eq!(disconnect.reason, ReasonCode::ServerBusy);
                assert!(disconnect.reason_string.is_some());
            }
            (ProtocolVersion::V3, Err(ClientError::Closed)) => {}
            (_, other) => panic!("{version:?}: {other:?}"),
        }
    }

    let suback = subscriber.subscribe(&SubscribeOptions::new("q/#")).expect("SUBACK");
    assert_eq!(suback.reasons, [ReasonCode::ImplementationSpecificError]);
    let text = suback.reason_string.expect("a reason string");
    assert!(text.contains("banyan-consistency=local"), "{text}");
    let suback = old_subscriber.subscribe(&SubscribeOptions::new("q/#")).expect("SUBACK");
    assert!(suback.reasons[0].is_failure());

    subscriber.subscribed(&SubscribeOptions::new("q/#").property("banyan-consistency", "local"));
    let found = [subscriber.next(), subscriber.next()].map(|publish| topic_of(&publish));
    assert_eq!(found, ["q/1", "q/2"]);
}

/// Sends CONNECT without waiting for the CONNACK.
fn open_late(node: &Node, version: ProtocolVersion) -> Client {
    let connect = ConnectOptions::new(version, &format!("late-{version:?}")).connect;
    let mut client = Client::open(node.mqtt(), version).expect("a socket");
    client.send(&Packet::Connect(Box::new(connect))).expect("sent");
    client
}

/// The leader of three nodes stops. Clients that connect during the election are held and receive their CONNACK once
/// there is a new leader.
#[test]
fn connect_waits_for_leader_election() {
    let mut nodes = Node::three();
    let leader = wait::until("leader", Duration::from_secs(20), || leader_of(&nodes[0]));
    nodes[leader].stop();
    let survivor = &nodes[(leader + 1) % 3];
    for version in VERSIONS {
        // Closed only if the election takes longer than on any idle machine.
        Client::connect_soon(survivor.mqtt(), &ConnectOptions::new(version, "late"));
    }
}

/// After a cluster was idle for longer than the write timeout and then changed its leader, the first write succeeds at
/// once: its deadline counts from the write.
#[test]
fn first_write_after_idle_leader_change_succeeds() {
    let mut nodes = Node::cluster_with::<3>(|settings| settings.write_timeout_ms = WRITE_TIMEOUT_MS);
    let names = ["one", "two", "three"];
    let mut clients: Vec<_> = nodes.iter().zip(names).map(|(node, name)| node.client(name)).collect();
    clients[0].write("idle/0", "x");
    let idle_until = Instant::now() + Duration::from_millis(WRITE_TIMEOUT_MS + 500);
    wait::until("idle time", Duration::from_secs(20), || {
        (Instant::now() > idle_until).then_some(())
    });
    let leader = wait::until("leader", Duration::from_secs(20), || leader_of(&nodes[0]));
    clients.remove(leader).disconnect();
    nodes[leader].stop();
    let others: Vec<_> = (0..3).filter(|at| *at != leader).collect();
    for (at, client) in others.into_iter().zip(&mut clients) {
        wait::until("new leader", Duration::from_secs(20), || {
            leader_of(&nodes[at]).filter(|new| *new != leader)?;
            nodes[at].service().readiness().check().ok()
        });
        client.write(&format!("idle/{at}"), "x");
    }
}

/// Index of the leader as reported by `node`.
fn leader_of(node: &Node) -> Option<usize> {
    let (_, body) = node.get("/v1/cluster");
    let status: ClusterStatus = serde_json::from_str(&body).expect("a cluster status");
    usize::try_from(status.leader? - 1).ok()
}
