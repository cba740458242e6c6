//! Sessions while nodes are killed and restarted.

use std::time::Duration;

use banyan_mqtt::reason::ReasonCode;
use banyan_testing::client::{Client, ConnectOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::event;
use banyan_testing::wait;

use super::{expect_silence, next_unacknowledged, resume, session};

#[test]
fn session_resumes_on_another_node_after_kill() {
    let cluster = Cluster::start(3, &[]);
    let mut subscriber = resume(cluster.mqtt(0), &session("s"), false);
    subscriber.follow("a");
    let mut publisher = Client::connect_soon(cluster.mqtt(1), &ConnectOptions::v5("p"));
    for payload in ["1", "2", "3"] {
        publisher.put(event("a", payload));
    }
    subscriber.expect("a", "1");
    subscriber.flush().unwrap();
    let unacknowledged = next_unacknowledged(&mut subscriber);
    wait::until("PUBACK of the first in the state", Duration::from_secs(20), || {
        let (_, body) = cluster.get(1, "/v1/sessions/s")?;
        let session: banyan_api::session::Session = serde_json::from_str(&body).ok()?;
        (session.counts?.delivered == 1 && session.in_flight == 2).then_some(())
    });
    cluster.kill(0);
    let mut subscriber = resume(cluster.mqtt(2), &session("s"), true);
    let again = subscriber.expect("a", "2");
    assert_eq!(again.packet_id, unacknowledged.packet_id);
    subscriber.expect("a", "3");
    let mut publisher = resume(cluster.mqtt(1), &ConnectOptions::v5("p"), false);
    publisher.put(event("a", "4"));
    subscriber.expect("a", "4");
    expect_silence(&mut subscriber);
    // The restarted node neither takes the session over nor ends it.
    cluster.start_all();
    publisher.put(event("a", "5"));
    subscriber.expect("a", "5");
    let mut elsewhere = resume(cluster.mqtt(0), &session("s"), true);
    assert_eq!(subscriber.end_reason(), ReasonCode::SessionTakenOver);
    publisher.put(event("a", "6"));
    while elsewhere.next().payload != "6" {}
    cluster.wait_until_equal();
}

#[test]
fn queued_messages_survive_restart_of_all_nodes() {
    const MESSAGES: usize = 200;
    let cluster = Cluster::start(3, &[]);
    let mut subscriber = resume(cluster.mqtt(0), &session("s"), false);
    subscriber.follow("a/#");
    subscriber.disconnect();
    let mut publisher = Client::connect_soon(cluster.mqtt(1), &ConnectOptions::v5("p"));
    for count in 0..MESSAGES {
        publisher.put(event("a/event", count.to_string()));
        publisher.write("a/state", &count.to_string());
    }
    for node in cluster.indexes() {
        cluster.kill(node);
    }
    cluster.start_all();
    let mut subscriber = resume(cluster.mqtt(2), &session("s"), true);
    for count in 0..MESSAGES {
        subscriber.expect("a/event", &count.to_string());
        subscriber.expect("a/state", &count.to_string());
    }
    expect_silence(&mut subscriber);
    cluster.wait_until_equal();
}
