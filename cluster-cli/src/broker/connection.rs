//! One connection to a broker, for the retained messages of one subscription.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::{Duration, Instant};

use banyan_mqtt::codec::encode;
use banyan_mqtt::packet::{Connect, Disconnect, Publish, RetainHandling, Subscribe, SubscribeFilter};
use banyan_mqtt::{Packet, ProtocolVersion, QoS, ReasonCode};
use bytes::BytesMut;

use super::Broker;
use super::packets::Packets;

/// Time limit for connecting, and for a broker that sends nothing.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);
/// Interval of PINGREQ. The answers distinguish a broker that has no more messages from a stalled connection.
const PING_INTERVAL: Duration = Duration::from_millis(250);
/// Default of `--idle`, seconds.
const IDLE_S: u64 = 2;

trait Stream: Read + Write {}
impl<S: Read + Write> Stream for S {}

/// How the end of the retained messages was detected. MQTT has no packet for it.
#[derive(PartialEq, Eq)]
pub(super) enum End {
    /// The broker is a Banyan node, which marks the end and drops nothing.
    Marker,
    /// The broker answers, but sends no more of them.
    Idle,
}

/// A connection that the broker has accepted.
pub(super) struct Connection {
    packets: Packets<Box<dyn Stream>>,
    idle: Duration,
}

impl Connection {
    /// Connects and logs in. [`ErrorKind::Unsupported`]: another protocol version may succeed.
    pub(super) fn open(broker: &Broker<'_>, version: ProtocolVersion) -> io::Result<Self> {
        let socket = connect_socket(broker)?;
        socket.set_read_timeout(Some(SILENCE_TIMEOUT))?;
        socket.set_write_timeout(Some(SILENCE_TIMEOUT))?;
        let mut connection = Self {
            packets: Packets::new(with_tls(broker, socket.try_clone()?)?, version),
            idle: Duration::from_secs(broker.options.idle.unwrap_or(IDLE_S)),
        };
        connection.send(&connect_packet(broker, version))?;
        let unsupported = |reason: &str| {
            let text = format!("{reason}; check the port, mqtt:// or mqtts://, and --mqtt-version");
            Err(io::Error::new(ErrorKind::Unsupported, text))
        };
        match connection.packets.next() {
            Ok(Packet::ConnAck(ack)) => match ack.reason {
                ReasonCode::UnsupportedProtocolVersion => unsupported("unsupported protocol version"),
                reason if reason.is_failure() => Err(refused(format!(
                    "connection refused: {reason}; check the user (mqtt://USER@HOST) and the password"
                ))),
                _ => socket.set_read_timeout(Some(PING_INTERVAL)).map(|()| connection),
            },
            Ok(_) => unsupported("the first packet is not CONNACK"),
            Err(error) if is_timeout(&error) => Err(silent()),
            // A broker of 3.1.1 closes the connection, or sends a CONNACK that is invalid in MQTT 5.
            Err(error) => unsupported(&format!("no CONNACK: {error}")),
        }
    }

    /// Subscribes to `filter`, passes each retained message to `receive`, and disconnects.
    pub(super) fn read_retained(
        mut self,
        filter: &str,
        mut receive: impl FnMut(Box<Publish>) -> io::Result<()>,
    ) -> io::Result<End> {
        self.send(&subscribe_packet(filter))?;
        let (mut pinged_at, mut received_at) = (Instant::now(), Instant::now());
        // Time of the first PINGRESP since the last retained message.
        let mut idle_since = None;
        let mut is_subscribed = false;
        let end = loop {
            if pinged_at.elapsed() >= PING_INTERVAL {
                self.send(&Packet::PingReq)?;
                pinged_at = Instant::now();
            }
            let packet = match self.packets.next() {
                Err(error) if is_timeout(&error) && received_at.elapsed() < SILENCE_TIMEOUT => continue,
                Err(error) if is_timeout(&error) => return Err(silent()),
                other => other?,
            };
            received_at = Instant::now();
            match packet {
                Packet::Publish(message) if message.topic == "$SYS/marker" => break End::Marker,
                Packet::Publish(message) if message.retain && !message.payload.is_empty() => {
                    idle_since = None;
                    receive(message)?;
                }
                Packet::SubAck(ack) => {
                    if let Some(reason) = ack.reasons.iter().find(|reason| reason.is_failure()) {
                        return Err(refused(format!(
                            "subscription to {filter} refused: {reason}; use a --filter that this user may read"
                        )));
                    }
                    (is_subscribed, idle_since) = (true, None);
                }
                Packet::PingResp => match idle_since.get_or_insert(received_at).elapsed() {
                    idle if is_subscribed && idle >= self.idle => break End::Idle,
                    idle if !is_subscribed && idle >= SILENCE_TIMEOUT => return Err(silent()),
                    _ => {}
                },
                Packet::Disconnect(packet) => return Err(io::Error::other(format!("disconnected: {}", packet.reason))),
                _ => {}
            }
        };
        // All messages have arrived.
        let _ = self.send(&Packet::Disconnect(Disconnect::default()));
        Ok(end)
    }

    fn send(&mut self, packet: &Packet) -> io::Result<()> {
        let mut bytes = BytesMut::new();
        encode(packet, self.packets.version, &mut bytes);
        self.packets.stream.write_all(&bytes)?;
        self.packets.stream.flush()
    }
}

fn connect_socket(broker: &Broker<'_>) -> io::Result<TcpStream> {
    let addresses = (broker.host.as_str(), broker.port).to_socket_addrs()?;
    let mut connected = Err(io::Error::other("the host has no address"));
    for address in addresses {
        connected = connected.or_else(|_| TcpStream::connect_timeout(&address, SILENCE_TIMEOUT));
    }
    connected
}

/// Completes the TLS handshake, if the broker uses TLS.
fn with_tls(broker: &Broker<'_>, mut socket: TcpStream) -> io::Result<Box<dyn Stream>> {
    let Some(config) = &broker.tls else {
        return Ok(Box::new(socket));
    };
    let name = broker.host.clone().try_into().map_err(io::Error::other)?;
    let mut tls = rustls::ClientConnection::new(config.clone(), name).map_err(io::Error::other)?;
    tls.complete_io(&mut socket).map_err(|error| {
        refused(format!(
            "TLS: {error}; check the port, and name the authority of the broker with --broker-ca FILE"
        ))
    })?;
    Ok(Box::new(rustls::StreamOwned::new(tls, socket)))
}

fn connect_packet(broker: &Broker<'_>, version: ProtocolVersion) -> Packet {
    // Every broker accepts up to 23 letters and digits [MQTT-3.1.3-5].
    let random = || format!("banyanctl{:08x}", rand::random::<u32>());
    let client_id = broker.options.broker_client_id.clone().unwrap_or_else(random);
    Packet::Connect(Box::new(Connect {
        keep_alive_s: 60,
        // A broker discards larger messages silently [MQTT-3.1.2-25].
        maximum_packet_size: None,
        user_name: broker.user.clone(),
        password: broker.password.clone(),
        ..Connect::new(version, client_id.into())
    }))
}

fn subscribe_packet(filter: &str) -> Packet {
    Packet::Subscribe(Box::new(Subscribe {
        packet_id: 1,
        subscription_id: None,
        user_properties: vec![("banyan-marker".into(), "on".into())],
        filters: vec![SubscribeFilter {
            filter: filter.to_owned().into(),
            // With a higher QoS, messages wait in a queue that commonly drops all but 1,000.
            qos: QoS::AtMostOnce,
            no_local: false,
            retain_as_published: false,
            retain_handling: RetainHandling::Send,
        }],
    }))
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted
    )
}

fn silent() -> io::Error {
    io::Error::new(
        ErrorKind::TimedOut,
        format!("no answer within {} s", SILENCE_TIMEOUT.as_secs()),
    )
}

fn refused(text: String) -> io::Error {
    io::Error::new(ErrorKind::PermissionDenied, text)
}
