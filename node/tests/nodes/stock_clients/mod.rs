//! Packets of widely used programs, against three nodes with default limits.
//!
//! | module | about |
//! |---|---|
//! | [`bridge`] | a Mosquitto bridge: its CONNECT byte by byte; `interop/mosquitto/bridge.mjs` runs the program itself |
//! | [`home_assistant`] | thousands of topic filters, hundreds in one SUBSCRIBE |
//! | [`large_packets`] | the device list of a large Zigbee network: more than 1 MB in one message |

mod bridge;
mod home_assistant;
mod large_packets;

use std::time::Duration;

use banyan_mqtt::ReasonCode;
use banyan_mqtt::packet::{Publish, SubAck};
use banyan_testing::client::{Client, SubscribeOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::wait;

/// Time for a message to arrive, whatever its size, on a busy machine.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(60);

/// Subscribes to one filter at QoS 1.
#[track_caller]
fn follow(client: &mut Client, filter: &str) -> SubAck {
    let suback = client.subscribe(&SubscribeOptions::new(filter)).expect("SUBACK");
    assert_eq!(suback.reasons, [ReasonCode::GrantedQoS1]);
    suback
}

#[track_caller]
fn next(client: &mut Client) -> Publish {
    client.next_message(DELIVERY_TIMEOUT).expect("a message")
}

/// Waits for a line in the log of node `index` that contains all of `parts`.
#[track_caller]
fn wait_for_log_line(cluster: &Cluster, index: usize, parts: &[&str]) {
    wait::until(&format!("log line with {parts:?}"), DELIVERY_TIMEOUT, || {
        let log = cluster.log(index);
        let has_all = |line: &str| parts.iter().all(|part| line.contains(part));
        log.lines().any(has_all).then_some(())
    });
}
