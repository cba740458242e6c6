//! One MQTT connection, packet by packet: the client never resends, reconnects or reorders on its own.

mod steps;

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_mqtt::packet::{
    Ack, ConnAck, Connect, Disconnect, Packet, ProtocolVersion, Publish, QoS, RetainHandling, SubAck, Subscribe,
    SubscribeFilter, UserProperties,
};
use banyan_mqtt::{DecodeError, DecodeLimits, ReasonCode, decode_as_client, encode};
use bytes::{Bytes, BytesMut};

use super::wait;

/// Time for a response to CONNECT, SUBSCRIBE and similar packets.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// Time for a node to accept clients again. Generous: debug builds on busy machines.
const TAKES_CLIENTS_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for the check of a password. It has a low priority, so other tests delay it.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(120);
/// Timeout of the last read from the socket after the deadline.
const LAST_LOOK: Duration = Duration::from_millis(1);

/// Why a connection could not be made, or ended.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// An error of the socket.
    #[error("socket: {0}")]
    Io(#[from] io::Error),
    /// The node closed it without a DISCONNECT.
    #[error("closed by the node")]
    Closed,
    /// No packet arrived in time.
    #[error("nothing received in time")]
    Timeout,
    /// CONNACK with a failure code.
    #[error("CONNECT refused: {0}")]
    Refused(ReasonCode),
    /// DISCONNECT from the node.
    #[error("DISCONNECT: {}, {}", .0.reason, .0.reason_string.as_deref().unwrap_or("no reason string"))]
    Disconnected(Box<Disconnect>),
    /// The received data is not MQTT.
    #[error("not MQTT: {0}")]
    Decode(#[from] DecodeError),
}

/// Options of CONNECT. Fields without a method can be changed in `connect` directly.
#[derive(Debug, Clone)]
pub struct ConnectOptions {
    /// The packet.
    pub connect: Connect,
}

impl ConnectOptions {
    /// A clean session without keep alive.
    pub fn new(version: ProtocolVersion, client_id: &str) -> Self {
        let connect = Connect::new(version, Bytes::copy_from_slice(client_id.as_bytes()));
        Self { connect }
    }

    /// MQTT 5.0.
    pub fn v5(client_id: &str) -> Self {
        Self::new(ProtocolVersion::V5, client_id)
    }

    /// MQTT 3.1.1.
    pub fn v3(client_id: &str) -> Self {
        Self::new(ProtocolVersion::V3, client_id)
    }

    /// Requests `revision` and `timestamp` on deliveries and acknowledgements.
    #[must_use]
    pub fn annotated(mut self) -> Self {
        self.connect.user_properties.push(property("banyan-annotate", "on"));
        self
    }

    /// Receive Maximum.
    #[must_use]
    pub fn receive_maximum(mut self, count: u16) -> Self {
        self.connect.receive_maximum = Some(count);
        self
    }
}

/// A user property.
pub fn property(name: &str, value: &str) -> (Bytes, Bytes) {
    (
        Bytes::copy_from_slice(name.as_bytes()),
        Bytes::copy_from_slice(value.as_bytes()),
    )
}

/// The value of the first user property `name` as a number.
pub fn number_property(properties: &UserProperties, name: &str) -> Option<u64> {
    let (_, value) = properties.iter().find(|(candidate, _)| candidate == name.as_bytes())?;
    std::str::from_utf8(value).ok()?.parse().ok()
}

/// Metadata with only user properties.
pub fn user_properties(properties: &[(&str, &str)]) -> Metadata {
    let mut builder = MetadataBuilder::new();
    for (name, value) in properties {
        builder.user_property(name, value);
    }
    builder.build().expect("legal metadata")
}

/// A message to publish; the packet identifier is assigned when it is sent.
pub fn message(topic: &str, payload: impl AsRef<[u8]>, qos: QoS, retain: bool) -> Publish {
    Publish {
        dup: false,
        qos,
        retain,
        topic: Bytes::copy_from_slice(topic.as_bytes()),
        packet_id: None,
        message_expiry_s: None,
        topic_alias: None,
        subscription_ids: Vec::new(),
        metadata: Metadata::empty(),
        payload: Bytes::copy_from_slice(payload.as_ref()),
    }
}

/// Options of SUBSCRIBE.
#[derive(Debug, Clone)]
pub struct SubscribeOptions {
    /// The packet, its identifier still 0.
    pub subscribe: Subscribe,
}

impl SubscribeOptions {
    /// One filter at QoS 1, everything else as in MQTT 3.1.1.
    pub fn new(filter: &str) -> Self {
        let filter = SubscribeFilter {
            filter: Bytes::copy_from_slice(filter.as_bytes()),
            qos: QoS::AtLeastOnce,
            no_local: false,
            retain_as_published: false,
            retain_handling: RetainHandling::Send,
        };
        let subscribe = Subscribe {
            packet_id: 0,
            subscription_id: None,
            user_properties: Vec::new(),
            filters: vec![filter],
        };
        Self { subscribe }
    }

    /// Adds a user property, such as `since`, `marker` or `consistency`.
    #[must_use]
    pub fn property(mut self, name: &str, value: &str) -> Self {
        self.subscribe.user_properties.push(property(name, value));
        self
    }

    /// Applies `change` to each of its filters.
    #[must_use]
    pub fn each_filter(mut self, change: impl FnMut(&mut SubscribeFilter)) -> Self {
        self.subscribe.filters.iter_mut().for_each(change);
        self
    }
}

/// One connection, after CONNACK. [`receive`](Self::receive) returns packets in order of arrival.
#[derive(Debug)]
pub struct Client {
    stream: TcpStream,
    version: ProtocolVersion,
    received: BytesMut,
    unsent: BytesMut,
    /// Packets that arrived while another one was awaited.
    waiting: VecDeque<Packet>,
    last_packet_id: u16,
    connack: ConnAck,
}

impl Client {
    /// Connects and waits for CONNACK.
    ///
    /// # Errors
    /// [`ClientError::Refused`] for a CONNACK with a failure code; another error if there is no CONNACK.
    pub fn connect(address: SocketAddr, options: &ConnectOptions) -> Result<Self, ClientError> {
        let mut client = Self::open(address, options.connect.version)?;
        client.queue(&Packet::Connect(Box::new(options.connect.clone())));
        client.flush()?;
        let timeout = options
            .connect
            .password
            .as_ref()
            .map_or(ANSWER_TIMEOUT, |_| LOGIN_TIMEOUT);
        let connack = client.await_packet_within(timeout, |packet| match packet {
            Packet::ConnAck(connack) => Some((**connack).clone()),
            _ => None,
        })?;
        if connack.reason.is_failure() {
            return Err(ClientError::Refused(connack.reason));
        }
        client.connack = connack;
        Ok(client)
    }

    /// Connects as soon as the node accepts clients: a node closes connections without a CONNACK while there is no
    /// leader for longer than an election takes.
    ///
    /// # Panics
    /// If it accepts none for longer than 60 s, or the connection fails in any other way.
    #[track_caller]
    pub fn connect_soon(address: SocketAddr, options: &ConnectOptions) -> Self {
        let connected = wait::until(
            "node that takes clients",
            TAKES_CLIENTS_TIMEOUT,
            || match Self::connect(address, options) {
                Err(ClientError::Closed) => None,
                done => Some(done),
            },
        );
        connected.expect("a connection")
    }

    /// Opens the socket without sending anything, for tests of the handshake itself.
    ///
    /// # Errors
    /// Those of the socket.
    pub fn open(address: SocketAddr, version: ProtocolVersion) -> Result<Self, ClientError> {
        let stream = TcpStream::connect_timeout(&address, ANSWER_TIMEOUT)?;
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(ANSWER_TIMEOUT))?;
        Ok(Self {
            stream,
            version,
            received: BytesMut::with_capacity(16 * 1024),
            unsent: BytesMut::with_capacity(16 * 1024),
            waiting: VecDeque::new(),
            last_packet_id: 0,
            connack: ConnAck::default(),
        })
    }

    /// The CONNACK.
    pub fn connack(&self) -> &ConnAck {
        &self.connack
    }

    /// The next packet identifier; all 65,535 are used before the first is reused.
    pub fn next_packet_id(&mut self) -> u16 {
        self.last_packet_id = self.last_packet_id.checked_add(1).unwrap_or(1);
        self.last_packet_id
    }

    /// Queues a packet for the next [`flush`](Self::flush) or wait.
    pub fn queue(&mut self, packet: &Packet) {
        encode(packet, self.version, &mut self.unsent);
    }

    /// Queues raw bytes, for tests with malformed packets.
    pub fn queue_bytes(&mut self, bytes: &[u8]) {
        self.unsent.extend_from_slice(bytes);
    }

    /// Sends all queued packets.
    ///
    /// # Errors
    /// Those of the socket.
    pub fn flush(&mut self) -> Result<(), ClientError> {
        self.stream.write_all(&self.unsent)?;
        self.unsent.clear();
        Ok(())
    }

    /// Sends one packet.
    ///
    /// # Errors
    /// Those of the socket.
    pub fn send(&mut self, packet: &Packet) -> Result<(), ClientError> {
        self.queue(packet);
        self.flush()
    }

    /// The next packet, waiting up to `timeout` for it. A DISCONNECT is returned as a packet.
    ///
    /// # Errors
    /// [`ClientError::Timeout`], [`ClientError::Closed`], or those of the socket or the codec.
    pub fn receive(&mut self, timeout: Duration) -> Result<Packet, ClientError> {
        match self.waiting.pop_front() {
            Some(packet) => Ok(packet),
            None => self.receive_new(timeout),
        }
    }

    /// The next packet if it is completely buffered, without reading from the socket.
    ///
    /// # Errors
    /// Those of the codec.
    pub fn receive_buffered(&mut self) -> Result<Option<Packet>, ClientError> {
        match self.waiting.pop_front() {
            Some(packet) => Ok(Some(packet)),
            None => Ok(decode_as_client(
                &mut self.received,
                self.version,
                &DecodeLimits::default(),
            )?),
        }
    }

    /// Puts a packet in front of the others, so that it is received next.
    pub fn put_back(&mut self, packet: Packet) {
        self.waiting.push_front(packet);
    }

    fn receive_new(&mut self, timeout: Duration) -> Result<Packet, ClientError> {
        let end = Instant::now() + timeout;
        loop {
            if let Some(packet) = decode_as_client(&mut self.received, self.version, &DecodeLimits::default())? {
                return Ok(packet);
            }
            // Data that is already in the socket has arrived in time, even if this thread reads it late.
            let left = end.saturating_duration_since(Instant::now());
            self.flush()?; // acknowledgements: one write for all that came with one read
            self.stream.set_read_timeout(Some(left.max(LAST_LOOK)))?;
            let mut chunk = [0; 16 * 1024];
            match self.stream.read(&mut chunk) {
                Ok(0) => return Err(ClientError::Closed),
                Ok(count) => self.received.extend_from_slice(&chunk[..count]),
                Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
                    if left.is_zero() {
                        return Err(ClientError::Timeout);
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Waits for the first packet for which `pick` returns a value; others are kept for [`receive`](Self::receive).
    ///
    /// # Errors
    /// As [`receive`](Self::receive), and [`ClientError::Disconnected`].
    pub fn await_packet<T>(&mut self, pick: impl FnMut(&Packet) -> Option<T>) -> Result<T, ClientError> {
        self.await_packet_within(ANSWER_TIMEOUT, pick)
    }

    fn await_packet_within<T>(
        &mut self,
        timeout: Duration,
        mut pick: impl FnMut(&Packet) -> Option<T>,
    ) -> Result<T, ClientError> {
        let end = Instant::now() + timeout;
        loop {
            let packet = self.receive_new(end.saturating_duration_since(Instant::now()))?;
            match (pick(&packet), packet) {
                (Some(picked), _) => return Ok(picked),
                (None, Packet::Disconnect(disconnect)) => return Err(ClientError::Disconnected(Box::new(disconnect))),
                (None, packet) => self.waiting.push_back(packet),
            }
        }
    }

    /// Subscribes and waits for SUBACK. Messages that arrive before it are kept.
    ///
    /// # Errors
    /// As [`await_packet`](Self::await_packet). Refused filters are not an error: check the codes.
    pub fn subscribe(&mut self, options: &SubscribeOptions) -> Result<SubAck, ClientError> {
        let mut subscribe = options.subscribe.clone();
        subscribe.packet_id = self.next_packet_id();
        let packet_id = subscribe.packet_id;
        self.send(&Packet::Subscribe(Box::new(subscribe)))?;
        self.await_packet(|packet| match packet {
            Packet::SubAck(suback) if suback.packet_id == packet_id => Some(suback.clone()),
            _ => None,
        })
    }

    /// Publishes at QoS 1 and waits for PUBACK. Messages that arrive before it are kept.
    ///
    /// # Errors
    /// As [`await_packet`](Self::await_packet). A PUBACK with a failure is not an error: check the code.
    pub fn publish(&mut self, mut publish: Publish) -> Result<Ack, ClientError> {
        let packet_id = self.next_packet_id();
        publish.packet_id = Some(packet_id);
        self.send(&Packet::Publish(Box::new(publish)))?;
        self.await_packet(|packet| match packet {
            Packet::PubAck(ack) if ack.packet_id == packet_id => Some(ack.clone()),
            _ => None,
        })
    }

    /// Publishes at QoS 0.
    ///
    /// # Errors
    /// Those of the socket.
    pub fn publish_unacknowledged(&mut self, publish: Publish) -> Result<(), ClientError> {
        self.send(&Packet::Publish(Box::new(publish)))
    }

    /// The next message. A message of QoS 1 is acknowledged, at the latest when the client waits for the next one.
    /// Other packets are skipped.
    ///
    /// # Errors
    /// As [`receive`](Self::receive), and [`ClientError::Disconnected`].
    pub fn next_message(&mut self, timeout: Duration) -> Result<Publish, ClientError> {
        let end = Instant::now() + timeout;
        loop {
            match self.receive(end.saturating_duration_since(Instant::now()))? {
                Packet::Publish(publish) => {
                    if let Some(packet_id) = publish.packet_id {
                        self.queue(&Packet::PubAck(Ack {
                            packet_id,
                            ..Ack::default()
                        }));
                    }
                    return Ok(*publish);
                }
                Packet::Disconnect(disconnect) => return Err(ClientError::Disconnected(Box::new(disconnect))),
                _ => {}
            }
        }
    }

    /// Ends the connection without a DISCONNECT.
    pub fn cut(&self) {
        let _gone_either_way = self.stream.shutdown(std::net::Shutdown::Both);
    }

    /// Sends DISCONNECT and closes the connection.
    pub fn disconnect(mut self) {
        let _gone_either_way = self.send(&Packet::Disconnect(Disconnect::default()));
    }
}
