//! A node near its limit of open files.

use std::net::TcpStream;

use banyan_testing::cluster::Cluster;
use banyan_testing::{banyanctl, wait};

use super::ALARM_TIMEOUT;

#[test]
fn a_node_with_few_files_left_is_not_healthy() {
    let cluster = Cluster::new(1, &[("connect_timeout_ms", "600000")]);
    cluster.limit_open_files(0, 500);
    cluster.start_all();
    let health = || banyanctl::run_quietly(&cluster, &[0], "health").stdout;
    assert!(health().starts_with("healthy"));
    let clients = Vec::from_iter((0..210).map(|_| TcpStream::connect(cluster.mqtt(0)).unwrap()));
    wait::until("alarm", ALARM_TIMEOUT, || {
        health().lines().next()?.find("running-out at node 1: it has 2")
    });
    drop(clients);
    wait::until("health", ALARM_TIMEOUT, || {
        health().starts_with("healthy").then_some(())
    });
}
