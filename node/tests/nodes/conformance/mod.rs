//! Statements of MQTT 5.0 and 3.1.1 over real sockets that no other test covers. `docs/mqtt5-coverage.toml` lists all
//! statements.
//!
//! | module | about |
//! |---|---|
//! | [`connect`] | CONNECT, CONNACK, wills, 3.1.1 sessions, 3.1 clients |
//! | [`publish`] | from the client: acknowledgements, identifiers, aliases, QoS 2 |
//! | [`subscribe`] | SUBSCRIBE, UNSUBSCRIBE, shared subscriptions |
//! | [`delivery`] | to the client: QoS, RETAIN, windows, expiry, resuming |
//! | [`empty_retained`] | empty retained messages for topics without a value |
//! | [`errors`] | refused packets: the exact response, and that the client can read it |
//! | [`status`] | `$SYS` topics |

mod connect;
mod delivery;
mod empty_retained;
mod errors;
mod publish;
mod status;
mod subscribe;

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use banyan_mqtt::packet::{Packet, Publish, QoS};
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ConnectOptions, SubscribeOptions};
use banyan_testing::packets::ack;

/// Expected data of a connection that is closed without a response.
const NOTHING: [u8; 0] = [];

/// A plain socket without an MQTT client.
struct Raw(TcpStream);

impl Raw {
    fn open(address: SocketAddr) -> Self {
        let stream = TcpStream::connect_timeout(&address, ANSWER_TIMEOUT).expect("a connection");
        stream.set_nodelay(true).expect("a socket option");
        stream.set_read_timeout(Some(ANSWER_TIMEOUT)).expect("a socket option");
        Self(stream)
    }

    fn send(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).expect("sent");
    }

    /// The next packet as bytes. All packets here are shorter than 128 bytes.
    fn packet(&mut self) -> Vec<u8> {
        let mut header = [0; 2];
        self.0.read_exact(&mut header).expect("a packet");
        assert!(header[1] < 128, "{header:?}");
        let mut packet = vec![0; usize::from(header[1])];
        self.0.read_exact(&mut packet).expect("all of the packet");
        [&header[..], &packet].concat()
    }

    /// Everything until the node closes the connection. A reset is an error.
    fn rest(mut self) -> Vec<u8> {
        let mut rest = Vec::new();
        self.0.read_to_end(&mut rest).expect("the end of the connection");
        rest
    }
}

/// A field with its length prefix.
fn field(bytes: impl AsRef<[u8]>) -> Vec<u8> {
    let bytes = bytes.as_ref();
    [&(bytes.len() as u16).to_be_bytes()[..], bytes].concat()
}

/// A packet of fewer than 128 bytes.
fn framed(first: u8, body: &[u8]) -> Vec<u8> {
    assert!(body.len() < 128);
    [&[first, body.len() as u8], body].concat()
}

/// CONNECT with these flags, no properties, and a keep alive of 60 s.
fn connect_bytes(level: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    let mut body = [&field("MQTT")[..], &[level, flags, 0, 60]].concat();
    if level == 5 {
        body.push(0);
    }
    body.extend_from_slice(payload);
    framed(0x10, &body)
}

/// The next packet.
#[track_caller]
fn receive(client: &mut Client) -> Packet {
    client.receive(ANSWER_TIMEOUT).expect("a packet")
}

/// Waits for exactly this packet. Earlier packets are kept for later.
#[track_caller]
fn await_exactly(client: &mut Client, packet: &Packet) {
    let mut others = Vec::new();
    loop {
        match receive(client) {
            Packet::Disconnect(disconnect) => panic!("{disconnect:?} instead of {packet:?}"),
            received if received == *packet => break,
            other => others.push(other),
        }
    }
    others.into_iter().rev().for_each(|other| client.put_back(other));
}

/// The next message, not acknowledged.
#[track_caller]
fn next_unacknowledged(client: &mut Client) -> Publish {
    match receive(client) {
        Packet::Publish(publish) => *publish,
        other => panic!("{other:?} instead of a message"),
    }
}

/// The next message, after the complete exchange of its QoS.
#[track_caller]
fn take(client: &mut Client) -> Publish {
    let publish = next_unacknowledged(client);
    match (publish.qos, publish.packet_id) {
        (QoS::AtMostOnce, _) => {}
        (QoS::AtLeastOnce, Some(packet_id)) => client.send(&Packet::PubAck(ack(packet_id))).expect("sent"),
        (QoS::ExactlyOnce, Some(packet_id)) => {
            client.send(&Packet::PubRec(ack(packet_id))).expect("sent");
            await_exactly(client, &Packet::PubRel(ack(packet_id)));
            client.send(&Packet::PubComp(ack(packet_id))).expect("sent");
        }
        (qos, None) => panic!("{qos:?} without a packet identifier"),
    }
    publish
}

/// Publishes and completes the exchange of the QoS.
#[track_caller]
fn send(client: &mut Client, mut publish: Publish) {
    if publish.qos != QoS::ExactlyOnce {
        return match publish.qos {
            QoS::AtMostOnce => client.publish_unacknowledged(publish).expect("sent"),
            _ => drop(client.publish(publish).expect("PUBACK")),
        };
    }
    let packet_id = client.next_packet_id();
    publish.packet_id = Some(packet_id);
    client.send(&Packet::Publish(Box::new(publish))).expect("sent");
    await_exactly(client, &Packet::PubRec(ack(packet_id)));
    client.send(&Packet::PubRel(ack(packet_id))).expect("sent");
    await_exactly(client, &Packet::PubComp(ack(packet_id)));
}

/// A subscription to one filter at the given QoS.
fn at(filter: &str, qos: QoS) -> SubscribeOptions {
    SubscribeOptions::new(filter).each_filter(|filter| filter.qos = qos)
}

/// A session that outlives its connection, in either version.
fn kept(mut options: ConnectOptions) -> ConnectOptions {
    use banyan_mqtt::packet::ProtocolVersion;
    options.connect.clean_start = false;
    options.connect.session_expiry_s = (options.connect.version == ProtocolVersion::V5).then_some(600);
    options
}
