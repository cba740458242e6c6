//! Messages of more than 1 MB over MQTT, WebSocket and HTTP, through the leader and its followers.

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use banyan_mqtt::packet::{Packet, ProtocolVersion, QoS};
use banyan_mqtt::{ReasonCode, encode};
use banyan_testing::client::{Client, ClientError, ConnectOptions, message};
use banyan_testing::cluster::Cluster;
use banyan_testing::packets::state;
use bytes::{Bytes, BytesMut};
use tungstenite::{ClientRequestBuilder, Message, WebSocket};

use super::{DELIVERY_TIMEOUT, follow, next, wait_for_log_line};

/// The device list of a large Zigbee network, and nearly the largest packet.
const SIZES: [usize; 2] = [1_300_000, 4_000_000];

/// Bytes that vary by position and by `name`.
fn payload(name: &str, size: usize) -> Vec<u8> {
    let text = format!("{name} {size} ");
    (0_u32..)
        .flat_map(|count| format!("{text}{count}").into_bytes())
        .take(size)
        .collect()
}

/// Publishes a retained message of QoS 0 over WebSocket, each packet in its own message.
fn publish_over_websocket(address: SocketAddr, topic: &str, payload: &[u8]) -> WebSocket<TcpStream> {
    let url = format!("ws://{address}/mqtt").parse().expect("a URL");
    let request = ClientRequestBuilder::new(url).with_sub_protocol("mqtt");
    let stream = TcpStream::connect(address).expect("a connection");
    stream.set_read_timeout(Some(DELIVERY_TIMEOUT)).expect("a timeout");
    let (mut socket, _) = tungstenite::client(request, stream).expect("an upgrade");
    let mut connect = ConnectOptions::v5("browser").connect;
    connect.keep_alive_s = 60;
    let publish = message(topic, payload, QoS::AtMostOnce, true);
    for packet in [Packet::Connect(Box::new(connect)), Packet::Publish(Box::new(publish))] {
        let mut bytes = BytesMut::new();
        encode(&packet, ProtocolVersion::V5, &mut bytes);
        socket.send(Message::Binary(bytes.freeze())).expect("sent");
        if let Packet::Connect(_) = packet {
            assert!(socket.read().expect("CONNACK").into_data().starts_with(&[0x20]));
        }
    }
    socket
}

fn agent() -> ureq::Agent {
    banyan_testing::http_client(Some(DELIVERY_TIMEOUT))
}

fn get(cluster: &Cluster, node: usize, topic: &str) -> Vec<u8> {
    let mut answer = agent()
        .get(cluster.url(node, &format!("/v1/topics/{topic}")))
        .call()
        .expect("an answer");
    assert_eq!(answer.status(), 200);
    answer
        .body_mut()
        .with_config()
        .limit(u64::MAX)
        .read_to_vec()
        .expect("a body")
}

#[test]
#[ignore = "slow"]
fn large_messages_over_all_transports_and_nodes() {
    let cluster = Cluster::start(3, &[]);
    let leader = cluster.wait_for_leader();
    let follower = (leader + 1) % 3;
    let reader = (leader + 2) % 3;
    let mut live = Client::connect_soon(cluster.mqtt(reader), &ConnectOptions::v5("live"));
    follow(&mut live, "zigbee2mqtt/#");
    for size in SIZES {
        for node in [leader, follower] {
            let sent = |way: &str| (format!("zigbee2mqtt/{way}/{node}/{size}"), payload(way, size));

            let (topic, payload) = sent("mqtt");
            let mut client = Client::connect_soon(cluster.mqtt(node), &ConnectOptions::v3("zigbee2mqtt"));
            client.put(state(&topic, &payload));
            assert!(next(&mut live).payload == payload, "{topic}, live");

            let (topic, payload) = sent("websocket");
            let socket = publish_over_websocket(cluster.http(node), &topic, &payload);
            assert!(next(&mut live).payload == payload, "{topic}, live");
            drop(socket);

            let (topic, payload) = sent("http");
            let url = cluster.url(node, &format!("/v1/topics/{topic}"));
            let status = agent().put(url).send(&payload[..]).expect("an answer").status();
            assert!(status.is_success(), "{status}");
            assert!(next(&mut live).payload == payload, "{topic}, live");

            for way in ["mqtt", "websocket", "http"] {
                let (topic, payload) = sent(way);
                let mut client = Client::connect_soon(cluster.mqtt(follower), &ConnectOptions::v5("later"));
                follow(&mut client, &topic);
                let publish = next(&mut client);
                assert!(publish.retain && publish.payload == payload, "{topic}, retained");
                assert!(get(&cluster, leader, &topic) == payload, "{topic}, HTTP");
            }
        }
    }
    cluster.wait_until_equal();
}

/// [MQTT-3.1.2-24], [MQTT-3.1.2-25]: a message larger than the client's maximum is not sent, the others are.
#[test]
fn client_maximum_packet_size_is_respected() {
    let cluster = Cluster::start(1, &[]);
    let mut writer = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("writer"));
    let large = payload("large", SIZES[0]);
    writer.put(state("a/retained", &large));
    let mut options = ConnectOptions::v5("small");
    options.connect.maximum_packet_size = Some(1024 * 1024);
    let mut small = Client::connect_soon(cluster.mqtt(0), &options);
    follow(&mut small, "a/#");
    writer.put(state("a/live", &large));
    writer.write("a/small", "x");
    assert_eq!(next(&mut small).payload, "x");
}

/// A packet beyond the limit: DISCONNECT 0x95, and a log line with client, size and setting; over WebSocket too.
#[test]
fn oversized_packet_is_logged_with_client_id() {
    const SIZE: usize = 5_000_000;
    let cluster = Cluster::start(2, &[]);
    let mut client = Client::connect_soon(cluster.mqtt(0), &ConnectOptions::v5("camera"));
    assert_eq!(client.connack().maximum_packet_size, Some(4 * 1024 * 1024));
    let mut publish = message("a", vec![b'x'; SIZE], QoS::AtLeastOnce, true);
    publish.packet_id = Some(1);
    let mut bytes = BytesMut::new();
    encode(&Packet::Publish(Box::new(publish)), ProtocolVersion::V5, &mut bytes);
    // The fixed header is enough for the node to refuse the packet.
    client.queue_bytes(&bytes[..1_000]);
    let size = bytes.len().to_string();
    match client.next_message(Duration::from_secs(20)) {
        Err(ClientError::Disconnected(disconnect)) => assert_eq!(disconnect.reason, ReasonCode::PacketTooLarge),
        other => panic!("{other:?}"),
    }
    wait_for_log_line(&cluster, 0, &["camera", &size, "packet_bytes_max"]);

    // The default path of MQTT.js.
    let url = format!("ws://{}/", cluster.http(1)).parse().expect("a URL");
    let request = ClientRequestBuilder::new(url).with_sub_protocol("mqtt");
    let stream = TcpStream::connect(cluster.http(1)).expect("a connection");
    let (mut socket, _) = tungstenite::client(request, stream).expect("an upgrade");
    let mut connect = BytesMut::new();
    let options = ConnectOptions::v5("browser");
    encode(
        &Packet::Connect(Box::new(options.connect)),
        ProtocolVersion::V5,
        &mut connect,
    );
    socket.send(Message::Binary(connect.freeze())).expect("sent");
    assert!(socket.read().expect("CONNACK").into_data().starts_with(&[0x20]));
    // The node closes the connection during the transfer, which may cause an error here.
    let _closed = socket.send(Message::Binary(Bytes::from(vec![0; SIZE])));
    wait_for_log_line(&cluster, 1, &["browser", &SIZE.to_string(), "packet_bytes_max"]);
}
