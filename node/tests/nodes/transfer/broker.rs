//! Import from a broker: another Banyan node, or a scripted one that drops messages.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::ops::Range;

use banyan_mqtt::codec::{DecodeLimits, decode, encode};
use banyan_mqtt::packet::SubAck;
use banyan_mqtt::{Packet, ProtocolVersion, QoS, ReasonCode};
use banyan_testing::client::message;
use banyan_testing::cluster::Cluster;
use banyan_testing::ports::ReservedPort;
use bytes::BytesMut;

use super::support::{assert_contains, assert_copied, enforce, numbered, publish, records, run, varied};

#[test]
fn retained_messages_are_copied_with_their_properties() {
    let (source, target) = (Cluster::start(1, &[]), Cluster::start(1, &[]));
    publish(&source, varied());
    run(&source, "import", &numbered(2_500), 0);
    let import = format!("import mqtt://{}", source.mqtt(0));
    assert_contains(
        &run(&target, &format!("{import} --dry-run"), "", 0).stdout,
        "2,504 would fit",
    );
    assert!(records(&target, 0).is_empty());
    assert_eq!(run(&target, &import, "", 0).stderr, "");
    assert_copied(&source, &target, &["timestamp"]);
    assert_eq!(records(&target, 0)[0]["timestamp"], 1_490_347_944_893_743_u64);
    assert_contains(
        &run(&target, &format!("{import} --expect 2505"), "", 1).stderr,
        "not 2,505",
    );
}

#[test]
fn tls_and_login_work_in_both_versions() {
    let (target, folder, port) = (
        Cluster::start(1, &[]),
        tempfile::tempdir().unwrap(),
        ReservedPort::new(),
    );
    let authority = folder.path().join("ca").display().to_string();
    run(&target, &format!("cert ca {authority}"), "", 0);
    let issued = run(
        &target,
        &format!("cert server {authority} localhost --host 127.0.0.1"),
        "",
        0,
    )
    .stdout;
    let (certificate, key) = issued.trim().split_once('\n').unwrap();
    let address = format!("127.0.0.1:{}", port.number());
    let source = Cluster::start(
        1,
        &[("mqtts", &address), ("tls_certificate", certificate), ("tls_key", key)],
    );
    run(&source, "import", &numbered(10), 0);
    let password = enforce(&source);
    let import = format!("import mqtts://app@{address} --filter n/+/a --overwrite");
    assert_contains(&run(&target, &import, password, 1).stderr, "TLS");
    let import = format!("{import} --broker-ca {authority}/ca.crt");
    for version in ["5", "3.1.1"] {
        let ran = run(&target, &format!("{import} --mqtt-version {version}"), password, 0);
        assert_contains(&ran.stdout, "5 imported");
    }
    assert_contains(&run(&target, &import, "wrong", 1).stderr, "password");
}

#[test]
fn dropped_messages_are_fetched_again() {
    let target = Cluster::start(1, &[]);
    let ran = run(&target, &import_from_lossy_broker(vec![0..4, 0..100, 0..100]), "", 0);
    assert_contains(&ran.stderr, "using 3.1.1");
    assert_eq!(records(&target, 0).len(), 100);
}

#[test]
fn fixed_queue_limit_is_reported() {
    let ran = run(
        &Cluster::start(1, &[]),
        &import_from_lossy_broker(vec![0..4, 0..4]),
        "",
        1,
    );
    assert_contains(&ran.stderr, "sent 4 retained messages, but reports 100");
}

/// Starts a broker of MQTT 3.1.1 with 100 retained messages, which sends one of `deliveries` per subscription.
fn import_from_lossy_broker(mut deliveries: Vec<Range<u32>>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let line = format!("import mqtt://{} --idle 1", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let _ = serve(stream.unwrap(), &mut deliveries);
        }
    });
    line
}

fn serve(mut stream: TcpStream, deliveries: &mut Vec<Range<u32>>) -> std::io::Result<()> {
    let retained = |topic: &str, payload: &str| Packet::Publish(message(topic, payload, QoS::AtMostOnce, true).into());
    let (mut input, mut version) = (BytesMut::new(), None);
    loop {
        let mut byte = [0];
        stream.read_exact(&mut byte)?;
        input.extend(byte);
        let mut output = BytesMut::new();
        let mut send = |packet| encode(&packet, ProtocolVersion::V3, &mut output);
        match decode(&mut input, version, &DecodeLimits::default()).unwrap() {
            // CONNACK: unacceptable protocol version.
            Some(Packet::Connect(connect)) if connect.version == ProtocolVersion::V5 => {
                return stream.write_all(&[0x20, 2, 0, 1]);
            }
            Some(Packet::Connect(connect)) => {
                version = Some(connect.version);
                send(Packet::ConnAck(Box::default()));
            }
            Some(Packet::Subscribe(subscribe)) => {
                send(Packet::SubAck(SubAck {
                    packet_id: subscribe.packet_id,
                    reasons: vec![ReasonCode::default()],
                    ..SubAck::default()
                }));
                match subscribe.filters[0].filter == "#" {
                    true => deliveries
                        .remove(0)
                        .for_each(|number| send(retained(&number.to_string(), "x"))),
                    false => send(retained("$SYS/broker/retained messages/count", "101")),
                }
            }
            Some(Packet::PingReq) => send(Packet::PingResp),
            _ => {}
        }
        stream.write_all(&output)?;
    }
}
