//! The cause of each ended connection, as another node reports it.

use std::io::Write;
use std::net::TcpStream;

use banyan_api::disconnect::{Disconnect, Disconnects};
use banyan_core::feature::FeatureLevel;
use banyan_mqtt::ProtocolVersion;
use banyan_mqtt::packet::Packet;
use banyan_testing::banyanctl;
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ConnectOptions};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::event;
use banyan_testing::wait::until;
use serde_json::Value;

const VERSIONS: [(ProtocolVersion, u8); 2] = [(ProtocolVersion::V3, 3), (ProtocolVersion::V5, 5)];

/// Three nodes with presence, of which the first leads.
fn start(settings: &[(&str, &str)]) -> Cluster {
    let cluster = Cluster::start(3, settings);
    until("the feature level at all nodes", 6 * ANSWER_TIMEOUT, || {
        let has_level = |index| Some(cluster.member(index)?.feature_level? == FeatureLevel::KNOWN.number());
        cluster
            .indexes()
            .all(|index| has_level(index) == Some(true))
            .then_some(())
    });
    banyanctl::ok(&cluster, &[0], "leader transfer --to 1");
    banyanctl::ok(&cluster, &[0], "presence set");
    cluster
}

/// Connects `NAME-3` and `NAME-5` to the third node.
fn connect_both(cluster: &Cluster, name: &str, keep_alive_s: u16) -> [Client; 2] {
    VERSIONS.map(|(version, number)| {
        let mut options = ConnectOptions::new(version, &format!("{name}-{number}"));
        options.connect.keep_alive_s = keep_alive_s;
        Client::connect_soon(cluster.mqtt(2), &options)
    })
}

fn ends(cluster: &Cluster, query: &str) -> Option<Disconnects> {
    serde_json::from_str(&cluster.get(0, &format!("/v1/disconnects?{query}"))?.1).ok()
}

/// Waits until the first node reports accepted connections of both clients of this name. Each must have one end, with `cause`, which
/// its presence repeats.
#[track_caller]
fn assert_ended(cluster: &Cluster, name: &str, cause: &str, detail: &str) {
    for (_, number) in VERSIONS {
        let client_id = format!("{name}-{number}");
        let found: Vec<Disconnect> = until(&format!("the end of {client_id}"), 12 * ANSWER_TIMEOUT, || {
            let mut items = ends(cluster, &format!("client_id={client_id}"))?.items;
            items.retain(|end| end.accepted);
            Some(items).filter(|items| !items.is_empty())
        });
        let [end] = &found[..] else { panic!("{found:?}") };
        assert_eq!((&*end.cause, end.node, end.count), (cause, 3, 1), "{end:?}");
        assert!(end.detail.contains(detail), "{end:?}");
        let is_local = end.address.as_ref().map(|address| address.starts_with("127."));
        assert_eq!(is_local, (cause != "node-lost").then_some(true), "{end:?}");
        let presence = until(&format!("the presence of {client_id}"), 6 * ANSWER_TIMEOUT, || {
            let presence: Value =
                serde_json::from_str(&cluster.get(0, &format!("/v1/topics/presence/{client_id}"))?.1).ok()?;
            (presence["online"] == false || presence["took_over"] == true).then_some(presence)
        });
        assert_eq!(presence["cause"].as_str().unwrap_or("taken-over"), cause, "{presence}");
    }
}

#[test]
fn each_fault_of_a_client_has_its_cause() {
    let cluster = start(&[("packet_bytes_max", "32768")]);
    let connect = |name| connect_both(&cluster, name, 0);
    let _silent = connect_both(&cluster, "silent", 1);
    connect("polite").into_iter().for_each(Client::disconnect);
    connect("cut").iter().for_each(Client::cut);
    let _twins = (connect("twin"), connect("twin"));
    let _kicked = connect("kicked");
    banyanctl::ok(&cluster, &[1], "session kick --prefix kicked- --yes");
    let _wrong =
        [("wildcard", event("a/#", "x")), ("large", event("a", vec![0; 40_000]))].map(|(name, mut publish)| {
            publish.packet_id = Some(1);
            connect(name).map(|mut client| {
                client.send(&Packet::Publish(Box::new(publish.clone()))).unwrap();
                client
            })
        });

    assert_ended(&cluster, "polite", "closed", "");
    assert_ended(&cluster, "cut", "network", "");
    assert_ended(&cluster, "silent", "keep-alive", "keep alive");
    assert_ended(&cluster, "twin", "taken-over", "another connection");
    assert_ended(&cluster, "kicked", "kicked", "operator");
    assert_ended(&cluster, "wildcard", "protocol-error", "wildcard");
    assert_ended(&cluster, "large", "limit", "");

    let metrics = cluster.get(2, "/metrics").unwrap().1;
    assert!(
        metrics.contains(r#"banyan_mqtt_disconnects_total{cause="keep-alive"} 2"#),
        "{metrics}"
    );
    until("the line in the log", ANSWER_TIMEOUT, || {
        let log = cluster.log(2);
        assert!(!log.contains("polite"), "{log}");
        let is_wanted = |line: &str| line.contains(r#"client="silent-3""#) && line.contains(r#"cause="keep-alive""#);
        log.lines().any(is_wanted).then_some(())
    });
    let printed = banyanctl::ok(&cluster, &[0], "session ends --cause keep-alive --address 127.0.0.0/8");
    assert_eq!(
        printed.lines().filter(|line| line.contains("silent-")).count(),
        printed.lines().count() - 1
    );
    assert_eq!(ends(&cluster, "address=192.0.2.1").unwrap().items, []);
    let page = ends(&cluster, "prefix=twin&limit=1").unwrap();
    assert_eq!((page.items.len(), page.more), (1, true));

    // A clean session has ended with its connection.
    let shown = banyanctl::run(&cluster, &[0], "session show silent-3");
    assert!(shown.code == 3 && shown.stdout.contains("keep-alive"), "{shown:?}");
}

#[test]
fn each_fault_of_a_node_has_its_cause() {
    let cluster = start(&[("node_lost_s", "5")]);
    let _drained = connect_both(&cluster, "drained", 0);
    banyanctl::ok(&cluster, &[0], "node drain 3");
    assert_ended(&cluster, "drained", "drained", "");

    cluster.restart(2);
    let _stranded = connect_both(&cluster, "stranded", 0);
    cluster.kill(2);
    assert_ended(&cluster, "stranded", "node-lost", "its node");
    assert_eq!(ends(&cluster, "").unwrap().silent, [3]);
}

#[test]
fn a_node_without_a_quorum_reports_its_own() {
    let cluster = Cluster::start(3, &[]);
    let mut writer = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v3("writer"));
    cluster.kill(1);
    cluster.kill(2);
    assert!(writer.publish(event("a", "x")).is_err());
    assert!(Client::connect(cluster.mqtt(0), &ConnectOptions::v5("late")).is_err());
    for (client_id, accepted) in [("writer", true), ("late", false)] {
        let end = until(client_id, 6 * ANSWER_TIMEOUT, || {
            ends(&cluster, &format!("client_id={client_id}"))?
                .items
                .first()
                .cloned()
        });
        assert_eq!((&*end.cause, end.accepted), ("unavailable", accepted), "{end:?}");
    }
}

#[test]
fn attempts_are_recorded_but_checks_of_the_port_are_not() {
    let cluster = Cluster::start(1, &[]);
    drop(TcpStream::connect(cluster.mqtt(0)).unwrap());
    let mut browser = TcpStream::connect(cluster.mqtt(0)).unwrap();
    browser.write_all(b"GET / HTTP/1.1\r\n\r\n").unwrap();
    let hostile = "\x1b[2Jpump\n7";
    for _ in 0..3 {
        assert!(Client::connect(cluster.mqtt(0), &ConnectOptions::v5(hostile)).is_err());
    }
    let mut found = until("both attempts", ANSWER_TIMEOUT, || {
        let items = ends(&cluster, "")?.items;
        (items.iter().map(|end| end.count).sum::<u64>() >= 4).then_some(items)
    });
    found.sort_by_key(|end| end.count);
    let seen = Vec::from_iter(
        found
            .iter()
            .map(|end| (end.client_id.as_deref(), &*end.cause, end.count)),
    );
    assert_eq!(seen, [(None, "refused", 1), (Some(hostile), "refused", 3)]);
    let printed = banyanctl::ok(&cluster, &[0], "session ends");
    assert!(
        printed.contains(r"\u{1b}[2Jpump\n7") && printed.contains("3 times since"),
        "{printed}"
    );
    let log = until("the line in the log", ANSWER_TIMEOUT, || {
        Some(cluster.log(0)).filter(|log| log.contains("pump"))
    });
    assert!(!log.contains('\x1b') && !log.contains("pump\n"), "{log}");
}

#[test]
fn an_alarm_at_every_node_names_clients_that_displace_each_other() {
    let cluster = Cluster::start(3, &[]);
    let _twins = [(); 11].map(|()| Client::connect_soon(cluster.mqtt(2), &ConnectOptions::v3("twin")));
    let alarm = until("the alarm", 3 * ANSWER_TIMEOUT, || {
        cluster
            .status(0)?
            .alarms
            .into_iter()
            .find(|alarm| alarm.kind == "takeovers")
    });
    assert_eq!(
        (alarm.node_id, &*alarm.detail),
        (3, r#"clients keep displacing each other as "twin""#)
    );
}
