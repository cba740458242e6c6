//! A node that cannot serve clients at present closes their connections without a CONNACK, on every transport.

use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use banyan_testing::client::{Client, ClientError, ConnectOptions};
use banyan_testing::packets::VERSIONS;
use banyan_testing::wait;
use rustls::version::TLS13;

use super::certificates::{Authority, SERVER};
use super::{tls, tunnel, websocket};
use crate::in_process::Node;

/// Connects clients of both versions to each of the addresses at once.
fn assert_closed_without_connack(ways: &[SocketAddr]) {
    let clients = ways.iter().flat_map(|way| VERSIONS.map(|version| (*way, version)));
    let connecting: Vec<_> = clients
        .map(|(way, version)| {
            let options = ConnectOptions::new(version, &format!("{way}-{version:?}"));
            thread::spawn(move || Client::connect(way, &options))
        })
        .collect();
    for (client, connecting) in connecting.into_iter().enumerate() {
        let connected = connecting.join().expect("an outcome");
        assert!(matches!(connected, Err(ClientError::Closed)), "{client}: {connected:?}");
    }
}

#[test]
fn every_transport_closes_without_connack() {
    let dir = tempfile::tempdir().expect("a directory");
    let authority = Authority::new("servers");
    let files = authority.issue("server", &[SERVER]).write(dir.path());
    let [node, mut second, mut third] = Node::cluster_with::<3>(|settings| tls::set_tls(settings, files.clone()));
    let (mqtts, https) = (node.server().mqtts_addresses()[0], node.server().https_addresses()[0]);
    let http = node.server().http_addresses()[0];
    let config = authority.client(None, &[&TLS13], &["mqtt"]);
    let ways = [
        node.mqtt(),
        tunnel::open(move || tunnel::tls(mqtts, Arc::clone(&config))),
        websocket::open(http),
        websocket::open_over_tls(https, authority.client(None, &[&TLS13], &["http/1.1"])),
    ];
    let stopping = [second.begin_stop(), third.begin_stop()];
    for (stopped, stopping) in [&mut second, &mut third].into_iter().zip(stopping) {
        stopped.finish_stop(stopping);
    }
    wait::until("loss of the quorum", Duration::from_secs(30), || {
        node.service().readiness().check().err()
    });
    assert_closed_without_connack(&ways);

    let drain = format!("http://{http}/v1/cluster/members/1/drain?force=true");
    ureq::post(drain).send_empty().expect("a drain");
    assert_closed_without_connack(&ways);
}
