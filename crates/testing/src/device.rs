//! A client with a persistent session that follows the standard strictly: it keeps the client state of §4.1, resends as
//! §4.4 requires, and switches to another node as soon as its own is unreachable.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use banyan_mqtt::packet::{Packet, ProtocolVersion, Publish, QoS};

use super::client::{Client, ClientError, ConnectOptions, SubscribeOptions, message};
use super::packets;

/// How long a device waits for packets in one turn.
const TURN: Duration = Duration::from_millis(20);
/// Time to find a node that accepts the session.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(60);
/// Session Expiry Interval, seconds: longer than any test.
const SESSION_EXPIRY_S: u32 = 24 * 3600;

/// Behaviour of a device.
#[derive(Debug, Clone)]
pub struct DeviceOptions {
    /// Version of the protocol.
    pub version: ProtocolVersion,
    /// Client identifier.
    pub client_id: String,
    /// QoS of its publishes and subscriptions.
    pub qos: QoS,
    /// Topic to which it publishes serial numbers from 1, not retained.
    pub topic: String,
    /// Filter it subscribes to.
    pub filter: String,
    /// Maximum number of its own messages in flight.
    pub window: usize,
}

/// Results of a device.
#[derive(Debug, Clone, Default)]
pub struct DeviceLog {
    /// Serial numbers in order of arrival, without the duplicates that the protocol itself identifies.
    pub received: Vec<u64>,
    /// Own serial numbers whose exchange is complete.
    pub acknowledged: u64,
    /// Time from the loss of a connection to the first message on the next one.
    pub outages: Vec<Duration>,
}

/// A message of the device whose exchange is not complete.
#[derive(Debug)]
struct Outgoing {
    packet_id: u16,
    /// `None` after PUBREC: from then on only PUBREL is sent.
    publish: Option<Publish>,
}

/// The device.
#[derive(Debug)]
pub struct Device {
    options: DeviceOptions,
    addresses: Vec<SocketAddr>,
    node: usize,
    client: Client,
    outgoing: VecDeque<Outgoing>,
    last_packet_id: u16,
    last_serial: u64,
    /// QoS 2 messages received and not yet released by the node.
    incoming: BTreeSet<u16>,
    lost_at: Option<Instant>,
    log: DeviceLog,
}

impl Device {
    /// Connects to node `node` of `addresses` with a new session, and subscribes.
    ///
    /// # Panics
    /// If the connection or the subscription fails.
    pub fn start(options: DeviceOptions, addresses: Vec<SocketAddr>, node: usize) -> Self {
        let mut connect = connect_options(&options);
        // In 3.1.1 the flag would end the session with the connection.
        connect.connect.clean_start = options.version == ProtocolVersion::V5;
        let mut client = Client::connect_soon(addresses[node], &connect);
        let qos = options.qos;
        let subscribe = SubscribeOptions::new(&options.filter).each_filter(|filter| filter.qos = qos);
        let suback = client.subscribe(&subscribe).expect("a SUBACK");
        assert!(suback.reasons.iter().all(|reason| !reason.is_failure()), "{suback:?}");
        Self {
            options,
            addresses,
            node,
            client,
            outgoing: VecDeque::new(),
            last_packet_id: 0,
            last_serial: 0,
            incoming: BTreeSet::new(),
            lost_at: None,
            log: DeviceLog::default(),
        }
    }

    /// Its serial numbers begin after `serial`.
    #[must_use]
    pub fn counting_after(self, serial: u64) -> Self {
        Self {
            last_serial: serial,
            ..self
        }
    }

    /// The node it is connected to.
    pub fn node(&self) -> usize {
        self.node
    }

    /// Results so far.
    pub fn log(&self) -> &DeviceLog {
        &self.log
    }

    /// Publishes serial numbers up to `last_serial` as its window allows, and handles incoming packets, for one turn.
    ///
    /// # Panics
    /// If a node violates the protocol, or none accepts the session in time.
    pub fn turn(&mut self, last_serial: u64) {
        if let Err(error) = self.try_turn(last_serial) {
            assert!(
                !matches!(error, ClientError::Decode(_)),
                "{}: {error}",
                self.options.client_id
            );
            self.reconnect();
        }
    }

    fn try_turn(&mut self, last_serial: u64) -> Result<(), ClientError> {
        while self.outgoing.len() < self.options.window && self.last_serial < last_serial {
            self.last_serial += 1;
            let packet_id = self.free_packet_id();
            let serial = self.last_serial.to_string();
            let mut publish = message(&self.options.topic, serial, self.options.qos, false);
            publish.packet_id = Some(packet_id);
            self.client.queue(&Packet::Publish(Box::new(publish.clone())));
            self.outgoing.push_back(Outgoing {
                packet_id,
                publish: Some(publish),
            });
        }
        self.client.flush()?;
        let first = match self.client.receive(TURN) {
            Ok(packet) => packet,
            Err(ClientError::Timeout) => return Ok(()),
            Err(error) => return Err(error),
        };
        self.handle(first)?;
        while let Some(packet) = self.client.receive_buffered()? {
            self.handle(packet)?;
        }
        self.client.flush()
    }

    /// Handles the next message, if one comes within a turn, and dies before it has answered. It keeps its state, as on a disk, for
    /// [`reconnect`](Self::reconnect).
    pub fn crash(&mut self) {
        let count = self.log.received.len();
        while self.log.received.len() == count
            && self.client.flush().is_ok()
            && let Ok(packet) = self.client.receive(TURN)
            && self.handle(packet).is_ok()
        {}
        self.client.cut();
    }

    /// Packet identifiers ascend and skip those in use (§2.2.1).
    fn free_packet_id(&mut self) -> u16 {
        loop {
            self.last_packet_id = self.last_packet_id.checked_add(1).unwrap_or(1);
            let packet_id = self.last_packet_id;
            if self.outgoing.iter().all(|outgoing| outgoing.packet_id != packet_id) {
                return packet_id;
            }
        }
    }

    fn handle(&mut self, packet: Packet) -> Result<(), ClientError> {
        match packet {
            Packet::Publish(publish) => self.on_publish(&publish),
            Packet::PubRel(ack) => {
                self.incoming.remove(&ack.packet_id);
                self.client.queue(&Packet::PubComp(packets::ack(ack.packet_id)));
            }
            Packet::PubRec(ack) => {
                assert!(!ack.reason.is_failure(), "{}: {ack:?}", self.options.client_id);
                let ours = self
                    .outgoing
                    .iter_mut()
                    .find(|outgoing| outgoing.packet_id == ack.packet_id);
                ours.unwrap_or_else(|| panic!("PUBREC {} without a PUBLISH", ack.packet_id))
                    .publish = None;
                self.client.queue(&Packet::PubRel(packets::ack(ack.packet_id)));
            }
            Packet::PubAck(ack) | Packet::PubComp(ack) => {
                let at = self
                    .outgoing
                    .iter()
                    .position(|outgoing| outgoing.packet_id == ack.packet_id);
                let at = at.unwrap_or_else(|| panic!("unexpected acknowledgement: {ack:?}"));
                self.outgoing.remove(at);
                self.log.acknowledged += 1;
            }
            Packet::Disconnect(disconnect) => return Err(ClientError::Disconnected(Box::new(disconnect))),
            _ => {}
        }
        Ok(())
    }

    fn on_publish(&mut self, publish: &Publish) {
        if let Some(lost_at) = self.lost_at.take() {
            self.log.outages.push(lost_at.elapsed());
        }
        let packet_id = publish.packet_id.expect("QoS 1 or 2, as published and subscribed");
        let is_new = match publish.qos {
            QoS::ExactlyOnce => self.incoming.insert(packet_id),
            _ => true,
        };
        if is_new {
            let serial = std::str::from_utf8(&publish.payload)
                .ok()
                .and_then(|text| text.parse().ok());
            self.log.received.push(serial.expect("a serial number"));
        }
        self.client.queue(&match publish.qos {
            QoS::ExactlyOnce => Packet::PubRec(packets::ack(packet_id)),
            _ => Packet::PubAck(packets::ack(packet_id)),
        });
    }

    /// Resumes the session on the next node that responds, and resends [MQTT-4.4.0-1].
    ///
    /// # Panics
    /// If none accepts it in time.
    pub fn reconnect(&mut self) {
        let lost_at = Instant::now();
        self.lost_at = Some(lost_at);
        let options = connect_options(&self.options);
        self.client = loop {
            self.node = (self.node + 1) % self.addresses.len();
            match Client::connect(self.addresses[self.node], &options) {
                Ok(client) => break client,
                Err(error) => assert!(
                    lost_at.elapsed() < RECONNECT_TIMEOUT,
                    "{}: no node accepts the session: {error}",
                    self.options.client_id
                ),
            }
        };
        assert!(
            self.client.connack().session_present,
            "{}: the session is gone at node {}",
            self.options.client_id,
            self.node + 1
        );
        for outgoing in &self.outgoing {
            self.client.queue(&match &outgoing.publish {
                Some(publish) => Packet::Publish(Box::new(Publish {
                    dup: true,
                    ..publish.clone()
                })),
                None => Packet::PubRel(packets::ack(outgoing.packet_id)),
            });
        }
    }
}

fn connect_options(options: &DeviceOptions) -> ConnectOptions {
    let mut connect = ConnectOptions::new(options.version, &options.client_id);
    connect.connect.clean_start = false;
    connect.connect.session_expiry_s = (options.version == ProtocolVersion::V5).then_some(SESSION_EXPIRY_S);
    connect
}
