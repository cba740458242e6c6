//! The server's side of an MQTT 5 connection, for the brokers to which links connect.

use std::cell::Cell;
use std::time::Duration;

use banyan_mqtt::packet::{ConnAck, Packet};
use banyan_mqtt::{DecodeLimits, ProtocolVersion, decode, encode};
use banyan_runtime::net::BoxStream;
use bytes::BytesMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use super::world::TIMEOUT;
use crate::client::mqtt::MqttError;

/// The Keep Alive that the broker demands. A link notices a lost connection within about this time.
const KEEP_ALIVE_S: u16 = 2;

/// A broker with one client, whose new connection replaces the former one.
#[derive(Default)]
pub(super) struct Broker {
    connection_count: Cell<u64>,
}

/// A connection after its CONNACK.
pub(super) struct Accepted<'a> {
    broker: &'a Broker,
    /// Its place among the connections of the broker, from 1; 0 before its CONNECT.
    number: u64,
    stream: BoxStream,
    received: BytesMut,
}

impl Broker {
    pub(super) async fn accept(&self, stream: BoxStream, session_present: bool) -> Result<Accepted<'_>, MqttError> {
        let mut accepted = Accepted {
            broker: self,
            number: 0,
            stream,
            received: BytesMut::new(),
        };
        if !matches!(accepted.read(TIMEOUT).await?, Some(Packet::Connect(_))) {
            return Err(MqttError::Unexpected("instead of CONNECT"));
        }
        self.connection_count.update(|count| count + 1);
        accepted.number = self.connection_count.get();
        let connack = ConnAck {
            session_present,
            server_keep_alive_s: Some(KEEP_ALIVE_S),
            ..ConnAck::default()
        };
        accepted.send(&Packet::ConnAck(Box::new(connack))).await?;
        Ok(accepted)
    }
}

impl Accepted<'_> {
    /// The next packet, if one arrives within `wait`. Answers a PINGREQ itself.
    pub(super) async fn next(&mut self, wait: Duration) -> Result<Option<Packet>, MqttError> {
        match self.read(wait).await? {
            _ if self.number != self.broker.connection_count.get() => Err(MqttError::Closed),
            Some(Packet::PingReq) => self.send(&Packet::PingResp).await.map(|()| None),
            packet => Ok(packet),
        }
    }

    pub(super) async fn send(&mut self, packet: &Packet) -> Result<(), MqttError> {
        let mut bytes = BytesMut::new();
        encode(packet, ProtocolVersion::V5, &mut bytes);
        Ok(self.stream.write_all(&bytes).await?)
    }

    async fn read(&mut self, wait: Duration) -> Result<Option<Packet>, MqttError> {
        loop {
            let version = (self.number > 0).then_some(ProtocolVersion::V5);
            if let Some(packet) = decode(&mut self.received, version, &DecodeLimits::default())? {
                return Ok(Some(packet));
            }
            self.received.reserve(16 * 1024);
            match timeout(wait, self.stream.read_buf(&mut self.received)).await {
                Ok(Ok(0)) => return Err(MqttError::Closed),
                Ok(read) => drop(read?),
                Err(_) => return Ok(None),
            }
        }
    }
}
