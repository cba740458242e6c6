//! A broker that a test plays packet by packet.

use std::time::Duration;

use banyan_mqtt::codec::{self, DecodeLimits};
use banyan_mqtt::packet::{Ack, ConnAck, Connect, Publish};
use banyan_mqtt::{Packet, ProtocolVersion};
use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::timeout;

use crate::cluster::Cluster;

pub const URL: &str = "mqtt://broker.test";
const PATIENCE: Duration = Duration::from_secs(600);

pub struct FakeBroker(UnboundedReceiver<DuplexStream>);

/// The broker's end of a connection.
pub struct Script {
    pub stream: DuplexStream,
    pub connect: Connect,
    input: BytesMut,
}

impl FakeBroker {
    pub fn start(cluster: &Cluster) -> Self {
        let (sender, streams) = unbounded_channel();
        cluster.serve(move |stream| drop(sender.send(stream)));
        Self(streams)
    }

    /// Waits for a connection and its CONNECT.
    pub async fn next(&mut self) -> Script {
        let mut stream = timeout(PATIENCE, self.0.recv()).await.expect("a connection").unwrap();
        let mut input = BytesMut::new();
        match read(&mut stream, &mut input, None).await {
            Some(Packet::Connect(connect)) => Script {
                stream,
                connect: *connect,
                input,
            },
            other => panic!("no CONNECT: {other:?}"),
        }
    }

    pub async fn accept(&mut self, ack: ConnAck) -> Script {
        let mut script = self.next().await;
        script.send(&Packet::ConnAck(Box::new(ack))).await;
        script
    }
}

async fn read(stream: &mut DuplexStream, input: &mut BytesMut, version: Option<ProtocolVersion>) -> Option<Packet> {
    loop {
        if let Some(packet) = codec::decode(input, version, &DecodeLimits::default()).unwrap() {
            return Some(packet);
        }
        let count = timeout(PATIENCE, stream.read_buf(input)).await.expect("a packet");
        if count.unwrap() == 0 {
            return None;
        }
    }
}

impl Script {
    /// The next packet; `None` if the node has closed the connection.
    pub async fn receive(&mut self) -> Option<Packet> {
        read(&mut self.stream, &mut self.input, Some(self.connect.version)).await
    }

    /// As [`receive`](Self::receive), but answers pings.
    pub async fn next(&mut self) -> Option<Packet> {
        let answering = async {
            loop {
                match self.receive().await {
                    Some(Packet::PingReq) => self.send(&Packet::PingResp).await,
                    other => return other,
                }
            }
        };
        timeout(PATIENCE, answering).await.expect("another packet than a ping")
    }

    pub async fn message(&mut self) -> Publish {
        match self.next().await {
            Some(Packet::Publish(publish)) => *publish,
            other => panic!("no PUBLISH: {other:?}"),
        }
    }

    pub async fn send(&mut self, packet: &Packet) {
        let mut bytes = BytesMut::new();
        codec::encode(packet, self.connect.version, &mut bytes);
        self.stream.write_all(&bytes).await.unwrap();
    }
}

pub fn ack(packet_id: u16) -> Ack {
    Ack {
        packet_id,
        ..Ack::default()
    }
}
