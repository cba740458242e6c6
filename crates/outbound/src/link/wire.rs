//! The bytes of a connection to another broker: the answer to CONNECT, the further packets, and the end.

use std::io;
use std::time::Duration;

use banyan_api::link::Displacement;
use banyan_budget::{JOB_RETRY_TIME, JobBuffer, JobMemory};
use banyan_core::limits::PACKET_BYTES_LIMIT;
use banyan_mqtt::codec::{self, DecodeLimits, READ_BYTES};
use banyan_mqtt::packet::{ConnAck, Connect, Disconnect};
use banyan_mqtt::{Packet, ProtocolVersion, QoS, ReasonCode};
use banyan_runtime::net::BoxStream;
use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use crate::connection::excerpt;

/// Time for CONNACK. A broker may hold a CONNECT while it elects a leader.
const CONNACK_TIME: Duration = Duration::from_secs(20);
/// The size of one read. A larger packet needs room in the budget of jobs.
const LARGE_BYTES: usize = 4 * READ_BYTES;
/// The packet type of PUBLISH (§2.1.2).
const PUBLISH: u8 = 3;

/// A connection that the broker has accepted.
pub(super) struct Wire {
    pub(super) stream: BoxStream,
    pub(super) input: Input,
    pub(super) ack: ConnAck,
    /// The id of the other side, if it is a Banyan cluster and the version is 5.
    pub(super) peer: Option<u64>,
}

/// The bytes that the broker has sent.
pub(super) struct Input {
    bytes: BytesMut,
    /// Counts a large packet before it is read.
    buffer: JobBuffer,
    /// The rest of a packet that is too large, bytes.
    discarding: usize,
    version: ProtocolVersion,
}

/// Why a connection has ended.
#[derive(Clone)]
pub(super) struct Ending {
    pub(super) text: String,
    pub(super) end: Option<End>,
    /// The reason of the broker's DISCONNECT.
    pub(super) disconnect: Option<ReasonCode>,
}

impl From<String> for Ending {
    fn from(text: String) -> Self {
        let (end, disconnect) = (None, None);
        Self { text, end, disconnect }
    }
}

impl From<io::Error> for Ending {
    fn from(error: io::Error) -> Self {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
        Self {
            end: matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof).then_some(End::Closed),
            ..format!("the connection has failed: {}", excerpt(&error.to_string())).into()
        }
    }
}

/// An end of a connection as another client with the same identifier causes it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// The broker has reported a takeover.
    TakenOver,
    /// The broker has given no reason. With 3.1.1, it cannot.
    Closed,
}

impl End {
    /// Adds this end at `now_us` to `series`.
    pub(crate) fn count(self, series: &mut Option<Displacement>, now_us: u64) {
        *series = Some(Displacement::after(*series, self == Self::TakenOver, now_us));
    }
}

/// The answer to CONNECT.
pub(super) enum Greeting {
    Accepted(Box<Wire>),
    Refused(Box<ConnAck>),
    Failed(String),
    /// No answer has come, so another form of CONNECT would not help.
    Silent(String),
}

/// A packet of the broker.
#[derive(Clone)]
pub(crate) enum Incoming {
    Packet(Packet),
    /// A PUBLISH that exceeds a limit of Banyan, or is malformed. Without an acknowledgement, it would be sent again for ever.
    Unreadable {
        topic: String,
        qos: QoS,
        packet_id: Option<u16>,
        reason: &'static str,
    },
}

/// A reason code with the broker's own text.
pub(crate) fn explained(reason: ReasonCode, text: Option<&str>) -> String {
    text.map_or_else(|| reason.to_string(), |text| format!("{reason}, {}", excerpt(text)))
}

/// The topic and the packet identifier of the PUBLISH that begins `input`; `None` until they have arrived.
fn head_of_publish(input: &[u8]) -> Option<(&[u8], Option<u16>)> {
    let (first, rest) = input.split_first()?;
    let rest = rest.get(rest.iter().position(|byte| byte & 0x80 == 0)? + 1..)?;
    let (length, rest) = rest.split_first_chunk()?;
    let (topic, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
    match first & 0b110 {
        0 => Some((topic, None)),
        _ => Some((topic, Some(u16::from_be_bytes(*rest.first_chunk()?)))),
    }
}

impl Wire {
    pub(super) async fn greet(stream: BoxStream, connect: Connect, memory: &JobMemory) -> Greeting {
        let mut wire = Box::new(Self {
            stream,
            input: Input {
                bytes: BytesMut::new(),
                buffer: memory.buffer(),
                discarding: 0,
                version: connect.version,
            },
            ack: ConnAck::default(),
            peer: None,
        });
        match timeout(CONNACK_TIME, wire.request_ack(connect)).await {
            Ok(Ok(ack)) if ack.reason.is_failure() => Greeting::Refused(ack),
            Ok(Ok(ack)) => {
                let property = |name| ack.user_properties.iter().find(|(other, _)| other == name);
                let cluster = property("sequence-window").and(property("cluster"));
                wire.peer = cluster.and_then(|(_, id)| u64::from_str_radix(str::from_utf8(id).ok()?, 16).ok());
                wire.ack = *ack;
                Greeting::Accepted(wire)
            }
            Ok(Err(ending)) => Greeting::Failed(ending.text),
            Err(_) => Greeting::Silent(format!("no answer within {} s", CONNACK_TIME.as_secs())),
        }
    }

    pub(super) const fn version(&self) -> ProtocolVersion {
        self.input.version
    }

    async fn request_ack(&mut self, connect: Connect) -> Result<Box<ConnAck>, Ending> {
        self.send(&Packet::Connect(Box::new(connect))).await?;
        loop {
            // A broker of 3.1.1 refuses 5 in its own format [MQTT-3.1.2-2 of 3.1.1].
            if let [0x20, 2, _, 1..=5] = *self.input.bytes {
                self.input.version = ProtocolVersion::V3;
            }
            match self.input.take()? {
                Some(Incoming::Packet(Packet::ConnAck(ack))) => return Ok(ack),
                Some(_) => return Err("the first packet is another one".to_owned().into()),
                None => self.input.fill(&mut self.stream).await?,
            }
        }
    }

    pub(super) async fn send(&mut self, packet: &Packet) -> io::Result<()> {
        let mut bytes = BytesMut::new();
        codec::encode(packet, self.version(), &mut bytes);
        self.stream.write_all(&bytes).await?;
        self.stream.flush().await
    }

    /// Ends the connection in order, which discards the will.
    pub(super) async fn close(mut self) {
        let disconnect = Packet::Disconnect(Disconnect::default());
        let _ = timeout(Duration::from_secs(1), self.send(&disconnect)).await;
    }
}

impl Input {
    /// Waits for further bytes. It can be cancelled.
    pub(super) async fn fill(&mut self, stream: &mut (impl AsyncRead + Unpin)) -> Result<(), Ending> {
        let announced = codec::announced_len(&self.bytes).filter(|_| self.discarding == 0);
        match announced.filter(|length| (LARGE_BYTES..=PACKET_BYTES_LIMIT as usize).contains(length)) {
            Some(length) if length > self.bytes.len() => {
                // A source also encodes the message for the log.
                while !self.buffer.try_set(2 * length) {
                    sleep(JOB_RETRY_TIME).await;
                }
                self.bytes.reserve(length - self.bytes.len());
            }
            _ => self.bytes.reserve(LARGE_BYTES),
        }
        match stream.read_buf(&mut self.bytes).await? {
            0 => Err(Ending {
                end: Some(End::Closed),
                .."the broker has closed the connection".to_owned().into()
            }),
            _ => Ok(()),
        }
    }

    /// The next packet that has arrived.
    ///
    /// # Errors
    /// It is a DISCONNECT, or no packet of a server.
    pub(super) fn take(&mut self) -> Result<Option<Incoming>, Ending> {
        let discarded = self.discarding.min(self.bytes.len());
        self.bytes.advance(discarded);
        self.discarding -= discarded;
        let is_publish = self.bytes.first().is_some_and(|first| first >> 4 == PUBLISH);
        let qos = match self.bytes.first().map(|first| first & 0b110) {
            Some(0b100) => QoS::ExactlyOnce,
            Some(0) | None => QoS::AtMostOnce,
            Some(_) => QoS::AtLeastOnce,
        };
        let length = codec::announced_len(&self.bytes).unwrap_or(0);
        let is_too_large = length > PACKET_BYTES_LIMIT as usize;
        // Decoding takes the bytes, also if it fails.
        let head = match is_publish.then(|| head_of_publish(&self.bytes)) {
            Some(None) if is_too_large => return Ok(None),
            Some(Some((topic, packet_id))) if is_too_large => {
                let (topic, reason) = (excerpt(&String::from_utf8_lossy(topic)), "it is too large");
                self.discarding = length;
                return Ok(Some(Incoming::Unreadable {
                    topic,
                    qos,
                    packet_id,
                    reason,
                }));
            }
            Some(Some((topic, packet_id))) if length <= self.bytes.len() => Some((topic.to_vec(), packet_id)),
            _ => None,
        };
        let limits = DecodeLimits {
            packet_bytes_max: PACKET_BYTES_LIMIT,
        };
        let is_complete = (1..=self.bytes.len()).contains(&length);
        // A message that is held must keep only its own bytes alive.
        let mut packet = match is_complete {
            true if length < LARGE_BYTES => BytesMut::from(&self.bytes.split_to(length)[..]),
            true => {
                let rest = BytesMut::from(&self.bytes.split_off(length)[..]);
                self.buffer.set(0);
                std::mem::replace(&mut self.bytes, rest)
            }
            false => BytesMut::new(),
        };
        let bytes = if is_complete { &mut packet } else { &mut self.bytes };
        let decoded = codec::decode_tolerantly(bytes, self.version, &limits);
        match decoded {
            Ok(Some(Packet::Disconnect(disconnect))) => {
                let reason = explained(disconnect.reason, disconnect.reason_string.as_deref());
                let reference = disconnect.server_reference.as_deref().map(excerpt);
                let reference = reference
                    .map(|text| format!("; it refers to `{text}`"))
                    .unwrap_or_default();
                Err(Ending {
                    text: format!("the broker ends the connection: {reason}{reference}"),
                    end: (disconnect.reason == ReasonCode::SessionTakenOver).then_some(End::TakenOver),
                    disconnect: Some(disconnect.reason),
                })
            }
            Ok(packet) => Ok(packet.map(Incoming::Packet)),
            Err(error) => match head.filter(|_| is_complete && packet.is_empty()) {
                Some((topic, packet_id)) => Ok(Some(Incoming::Unreadable {
                    topic: excerpt(&String::from_utf8_lossy(&topic)),
                    qos,
                    packet_id,
                    reason: error.detail,
                })),
                None => Err(format!("the broker has sent no packet of MQTT: {}", error.detail).into()),
            },
        }
    }
}
