//! Nodes that are far apart: a proxy delays the traffic between them in both directions.

use std::time::{Duration, Instant};

use banyan_api::cluster::ClusterStatus;
use banyan_mqtt::packet::QoS;
use banyan_testing::cluster::Cluster;
use banyan_testing::slow_link::SlowLink;
use banyan_testing::{client, wait};

/// Time limit for each awaited condition. Detects failures; not a measure of speed.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Time without writes.
const IDLE: Duration = Duration::from_secs(3);
/// Writes at each node without other load.
const WRITES: usize = 20;

/// Starts three nodes with default settings, `delay` apart, and waits until they are ready.
fn start_apart(settings: &[(&str, &str)], delay: Duration) -> (Cluster, Vec<SlowLink>) {
    let cluster = Cluster::new(3, settings);
    let links = cluster
        .indexes()
        .map(|index| cluster.spawn_behind_slow_link(index, delay))
        .collect();
    cluster.indexes().for_each(|index| cluster.wait_until_ready(index));
    (cluster, links)
}

fn put(cluster: &Cluster, node: usize, topic: &str) -> u16 {
    let agent = banyan_testing::http_client(Some(TIMEOUT));
    let url = cluster.url(node, &format!("/v1/topics/{topic}"));
    agent.put(url).send("21.5").expect("an answer").status().as_u16()
}

fn status(cluster: &Cluster, node: usize) -> ClusterStatus {
    cluster.status(node).expect("a cluster status")
}

/// Needs a machine that does nothing else: one that stalls for a second causes an election.
fn stays_calm(delay: Duration) {
    let (cluster, _links) = start_apart(&[], delay);
    let leader = cluster.wait_for_leader();
    let term = status(&cluster, leader).term;
    // Longer than a lease: without writes, heartbeats alone renew it.
    wait::let_run(IDLE);
    let started = Instant::now();
    for number in 0..WRITES {
        for node in cluster.indexes() {
            let answer = put(&cluster, node, &format!("far/{node}/{number}"));
            assert!(matches!(answer, 200 | 201), "write {number} at node {node}: {answer}");
        }
    }
    println!(
        "{} writes, one at a time, {delay:?} apart: {:?}",
        3 * WRITES,
        started.elapsed()
    );
    let seen = status(&cluster, leader);
    assert_eq!(seen.term, term, "elections went on");
    assert!(seen.alarms.is_empty(), "{:?}", seen.alarms);
}

#[test]
#[ignore = "needs an idle machine"]
fn nodes_45_ms_apart_write_and_stay_calm() {
    stays_calm(Duration::from_millis(45));
}

#[test]
#[ignore = "needs an idle machine"]
fn nodes_150_ms_apart_write_and_stay_calm() {
    stays_calm(Duration::from_millis(150));
}

#[test]
fn distant_nodes_measure_their_round_trips_and_replace_their_leader() {
    let delay = Duration::from_millis(150);
    let (cluster, _links) = start_apart(&[], delay);
    let write = |node| {
        wait::until("a write", TIMEOUT, || {
            matches!(put(&cluster, node, "far"), 200 | 201).then_some(())
        });
    };
    cluster.indexes().for_each(write);
    let leader = cluster.wait_for_leader();
    let seen = wait::until("round trips to both followers", TIMEOUT, || {
        let seen = status(&cluster, leader);
        let measured = seen.members.iter().filter_map(|member| member.round_trip_us);
        (measured.count() == 2).then_some(seen)
    });
    for member in seen.members.iter().filter(|member| member.id != cluster.id(leader)) {
        let round_trip = Duration::from_micros(member.round_trip_us.expect("a round trip"));
        assert!(round_trip >= 2 * delay, "{round_trip:?} to node {}", member.id);
    }
    assert_eq!(seen.members[leader].round_trip_us, None);
    let (_, metrics) = cluster.get(leader, "/metrics").expect("metrics");
    assert_eq!(
        metrics.matches("\nbanyan_peer_round_trip_seconds{").count(),
        2,
        "{metrics}"
    );

    cluster.kill(leader);
    write((leader + 1) % cluster.size());
}

/// The leader has a quorum without the distant node, and there are no writes: only heartbeats measure the round trip to
/// it.
#[test]
fn a_distant_minority_keeps_its_clients() {
    const NODE_LOST: Duration = Duration::from_secs(5);
    let cluster = Cluster::new(3, &[("node_lost_s", "5")]);
    let _links: Vec<_> = [0, 0, 150]
        .into_iter()
        .enumerate()
        .map(|(index, delay_ms)| cluster.spawn_behind_slow_link(index, Duration::from_millis(delay_ms)))
        .collect();
    cluster.indexes().for_each(|index| cluster.wait_until_ready(index));
    wait::until("leader that is near another node", TIMEOUT, || {
        let leader = cluster.leader()?;
        if leader == 2 {
            let _refused_for_now = ureq::post(cluster.url(2, "/v1/cluster/leader?to=1")).send_empty();
        }
        (leader != 2).then_some(())
    });
    let options = client::ConnectOptions::v5("distant");
    let mut distant = client::Client::connect(cluster.mqtt(2), &options).expect("a connection");
    wait::let_run(2 * NODE_LOST);
    let message = client::message("far/still-connected", "1", QoS::AtLeastOnce, true);
    distant.publish(message).expect("an acknowledgement");
}

#[test]
fn an_alarm_tells_of_a_round_trip_that_fixed_timings_do_not_allow() {
    let (cluster, links) = start_apart(&[("heartbeat_ms", "100")], Duration::ZERO);
    let is_raised = || {
        let alarms = cluster.status(0)?.alarms;
        Some(alarms.into_iter().find(|alarm| alarm.kind == "network-slow"))
    };
    assert_eq!(is_raised(), Some(None));
    links.iter().for_each(|link| link.set_delay(Duration::from_millis(110)));
    let alarm = wait::until("alarm", TIMEOUT, || is_raised().flatten());
    println!("{}", alarm.detail);
    assert!(
        alarm
            .detail
            .contains("the heartbeat and election timeouts allow 140 ms"),
        "{alarm:?}"
    );
    links.iter().for_each(|link| link.set_delay(Duration::ZERO));
    wait::until("end of the alarm", TIMEOUT, || (is_raised()?.is_none()).then_some(()));
}
