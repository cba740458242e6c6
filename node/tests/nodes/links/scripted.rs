//! A broker that the test plays packet by packet: its limits, and its mistakes.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use banyan_api::sink::Sink;
use banyan_api::source::Source;
use banyan_mqtt::codec::{self, DecodeLimits};
use banyan_mqtt::packet::{ConnAck, Connect, Publish, QoS, SubAck};
use banyan_mqtt::{Packet, ProtocolVersion, ReasonCode};
use banyan_testing::client::message;
use banyan_testing::packets::{ack, event, state};
use bytes::BytesMut;

use super::{PATIENCE, ok, once, record};
use crate::in_process::Node;

struct Script {
    stream: TcpStream,
    input: BytesMut,
    version: Option<ProtocolVersion>,
}

impl Script {
    fn accept(listener: &TcpListener) -> (Self, Connect) {
        let stream = listener.accept().unwrap().0;
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        let mut script = Self {
            stream,
            input: BytesMut::new(),
            version: None,
        };
        let Packet::Connect(connect) = script.next() else {
            panic!("no CONNECT")
        };
        script.version = Some(connect.version);
        (script, *connect)
    }

    /// Answers pings.
    fn next(&mut self) -> Packet {
        loop {
            match codec::decode(&mut self.input, self.version, &DecodeLimits::default()).unwrap() {
                Some(Packet::PingReq) => self.send(&Packet::PingResp),
                Some(packet) => return packet,
                None => {
                    let mut bytes = [0; 4_096];
                    let count = self.stream.read(&mut bytes).unwrap();
                    assert!(count > 0, "the link has closed the connection");
                    self.input.extend_from_slice(&bytes[..count]);
                }
            }
        }
    }

    fn message(&mut self) -> Publish {
        let Packet::Publish(publish) = self.next() else {
            panic!("no PUBLISH")
        };
        *publish
    }

    fn send(&mut self, packet: &Packet) {
        let mut bytes = BytesMut::new();
        codec::encode(packet, self.version.unwrap(), &mut bytes);
        self.stream.write_all(&bytes).unwrap();
    }
}

fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("mqtt://{}", listener.local_addr().unwrap());
    (listener, url)
}

#[test]
fn a_sink_keeps_the_limits_of_its_broker() {
    let (node, (listener, url)) = (Node::start(), listen());
    ok(&node, &format!("sink add out t/# --to {url} --no-try --skip-refused"));
    let (mut broker, _) = Script::accept(&listener);
    let mut device = node.client("device");
    for (topic, payload) in [
        ("t/1", "1".to_owned()),
        ("t/large", "x".repeat(1_000)),
        ("t/denied", "2".to_owned()),
        ("t/3", "3".to_owned()),
    ] {
        device.write(topic, &payload);
    }
    broker.send(&Packet::ConnAck(Box::new(ConnAck {
        receive_maximum: Some(1),
        retain_available: Some(false),
        maximum_packet_size: Some(500),
        ..ConnAck::default()
    })));
    let mut accepted = Vec::new();
    while accepted.len() < 2 {
        let publish = broker.message();
        assert!(
            broker.input.is_empty() && !publish.retain,
            "one at a time, without retain"
        );
        let mut answer = ack(publish.packet_id.unwrap());
        match &publish.topic[..] {
            b"t/denied" => answer.reason = ReasonCode::NotAuthorized,
            _ => accepted.push(publish.topic),
        }
        broker.send(&Packet::PubAck(answer));
    }
    assert_eq!(accepted, ["t/1", "t/3"]);
    once(&node, "/v1/sinks/out", |sink: &Sink| {
        (sink.counts.delivered, sink.counts.dead_letters) == (2, 2)
    });

    drop(broker);
    device.write("t/4", "4");
    let (mut broker, _) = Script::accept(&listener);
    broker.send(&Packet::ConnAck(Box::new(ConnAck {
        maximum_qos: Some(0),
        ..ConnAck::default()
    })));
    let publish = broker.message();
    assert_eq!((publish.qos, &publish.payload[..]), (QoS::AtMostOnce, &b"4"[..]));
}

#[test]
fn a_source_passes_over_messages_that_cannot_be_written() {
    let (node, (listener, url)) = (Node::start(), listen());
    ok(&node, &format!("source add in t/# --from {url} --no-try"));
    // A broker of 3.1.1 that knows no bridges.
    let mut attempts = Vec::new();
    let mut broker = loop {
        let (mut broker, connect) = Script::accept(&listener);
        attempts.push((connect.version, connect.is_bridge, connect.clean_start));
        if connect.version == ProtocolVersion::V3 && !connect.is_bridge {
            break broker;
        }
        broker.stream.write_all(&[0x20, 2, 0, 1]).unwrap();
    };
    assert_eq!(attempts.len(), 4, "{attempts:?}");
    assert!(attempts.iter().all(|(.., clean_start)| !clean_start));
    broker.send(&Packet::ConnAck(Box::default()));
    let Packet::Subscribe(subscribe) = broker.next() else {
        panic!("no SUBSCRIBE")
    };
    let reasons = vec![ReasonCode::GrantedQoS1];
    broker.send(&Packet::SubAck(SubAck {
        packet_id: subscribe.packet_id,
        reasons,
        ..SubAck::default()
    }));
    let messages = [
        state("t/first", "1"),
        message("t/huge", vec![b'x'; 9 << 20], QoS::AtLeastOnce, true),
        state("t/large", vec![b'x'; 5 << 20]),
        state("other/topic", "not subscribed"),
        event("t/\u{0}", "malformed"),
        event("t/+", "wildcard"),
        state("t/last", "2"),
    ];
    for (packet_id, mut publish) in (1..).zip(messages) {
        publish.packet_id = Some(packet_id);
        let topic = publish.topic.clone();
        broker.send(&Packet::Publish(Box::new(publish)));
        assert_eq!(broker.next(), Packet::PubAck(ack(packet_id)));
        // The acknowledgement follows the commit, or the report of the gap.
        let source: Source = once(&node, "/v1/sources/in", |_| true);
        assert_eq!(
            source.received + source.progress.dropped,
            u64::from(packet_id),
            "{topic:?}"
        );
    }
    assert_eq!(record(&node, "t/last")["payload"], "2");
    assert_eq!(ok(&node, "list --count").trim(), "2");
    assert!(ok(&node, "source show in").contains("a message of `t/+` was dropped"));
}
