//! Sends and receives packets on a connection to another broker.

use std::io;
use std::time::Duration;

use banyan_api::link::Displacement;
use banyan_core::limits::PACKET_BYTES_LIMIT;
use banyan_mqtt::codec::{self, DecodeLimits, READ_BYTES};
use banyan_mqtt::packet::{ConnAck, Connect, Disconnect};
use banyan_mqtt::{Packet, ProtocolVersion, ReasonCode};
use banyan_runtime::net::BoxStream;
use bytes::{Buf, BytesMut};
use futures_util::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

use crate::connection::excerpt;

/// Time for CONNACK. A broker may hold a CONNECT while it elects a leader.
const CONNACK_TIME: Duration = Duration::from_secs(20);
/// The packet type of PUBLISH (§2.1.2).
const PUBLISH: u8 = 3;

/// A connection that the broker has accepted.
pub(crate) struct Session {
    stream: BoxStream,
    input: BytesMut,
    output: BytesMut,
    /// The rest of a packet that is too large, bytes.
    discarding: usize,
    pub(crate) version: ProtocolVersion,
    pub(crate) ack: ConnAck,
    /// The id of the other side, if it is a Banyan cluster and the version is 5.
    pub(crate) peer: Option<u64>,
    /// How the broker has ended the connection, if another client may be the cause.
    pub(crate) end: Option<End>,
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
    Accepted(Box<Session>),
    Refused(Box<ConnAck>),
    Failed(String),
}

/// A packet of the broker.
pub(crate) enum Incoming {
    Packet(Packet),
    /// A PUBLISH that exceeds a limit of Banyan, or is malformed. Without an acknowledgement, it would be sent again for ever.
    Unreadable {
        topic: String,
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

impl Session {
    pub(super) async fn greet(stream: BoxStream, connect: Connect) -> Greeting {
        let mut session = Box::new(Self {
            stream,
            input: BytesMut::new(),
            output: BytesMut::new(),
            discarding: 0,
            version: connect.version,
            ack: ConnAck::default(),
            peer: None,
            end: None,
        });
        session.queue(&Packet::Connect(Box::new(connect)));
        match timeout(CONNACK_TIME, session.receive_ack()).await {
            Ok(Ok(ack)) if ack.reason.is_failure() => Greeting::Refused(ack),
            Ok(Ok(ack)) => {
                let property = |name| ack.user_properties.iter().find(|(other, _)| other == name);
                let cluster = property("sequence-window").and(property("cluster"));
                session.peer = cluster.and_then(|(_, id)| u64::from_str_radix(str::from_utf8(id).ok()?, 16).ok());
                session.ack = *ack;
                Greeting::Accepted(session)
            }
            Ok(Err(error)) => Greeting::Failed(error),
            Err(_) => Greeting::Failed(format!("no answer within {} s", CONNACK_TIME.as_secs())),
        }
    }

    async fn receive_ack(&mut self) -> Result<Box<ConnAck>, String> {
        self.flush().await?;
        loop {
            // A broker of 3.1.1 refuses 5 in its own format [MQTT-3.1.2-2 of 3.1.1].
            if let [0x20, 2, _, 1..=5] = *self.input {
                self.version = ProtocolVersion::V3;
            }
            match self.take()? {
                Some(Incoming::Packet(Packet::ConnAck(ack))) => return Ok(ack),
                Some(_) => return Err("the first packet is another one".to_owned()),
                None => self.fill().await?,
            }
        }
    }

    pub(crate) fn queue(&mut self, packet: &Packet) {
        codec::encode(packet, self.version, &mut self.output);
    }

    /// Sends the queued packets.
    pub(crate) async fn flush(&mut self) -> Result<(), String> {
        let written = self.stream.write_all_buf(&mut self.output).await;
        written.map_err(|error| self.broken(&error))?;
        self.stream.flush().await.map_err(|error| self.broken(&error))
    }

    /// Waits for further bytes. It can be cancelled.
    pub(crate) async fn fill(&mut self) -> Result<(), String> {
        self.input.reserve(4 * READ_BYTES);
        match self.stream.read_buf(&mut self.input).await {
            Ok(0) => {
                self.end = Some(End::Closed);
                Err("the broker has closed the connection".to_owned())
            }
            Ok(_) => Ok(()),
            Err(error) => Err(self.broken(&error)),
        }
    }

    fn broken(&mut self, error: &io::Error) -> String {
        use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
        if matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof) {
            self.end = Some(End::Closed);
        }
        format!("the connection has failed: {}", excerpt(&error.to_string()))
    }

    /// Fails if the broker has ended a connection on which no answer is due. It does not wait.
    pub(crate) fn check_idle(&mut self) -> Result<(), String> {
        self.fill().now_or_never().transpose()?;
        match self.take()? {
            Some(_) => Err("the broker has sent a packet that was not requested".to_owned()),
            None => Ok(()),
        }
    }

    /// The next packet that has arrived.
    ///
    /// # Errors
    /// It is a DISCONNECT, or no packet of a server.
    pub(crate) fn take(&mut self) -> Result<Option<Incoming>, String> {
        let discarded = self.discarding.min(self.input.len());
        self.input.advance(discarded);
        self.discarding -= discarded;
        let is_publish = self.input.first().is_some_and(|first| first >> 4 == PUBLISH);
        let length = codec::announced_len(&self.input).unwrap_or(0);
        let is_too_large = length > PACKET_BYTES_LIMIT as usize;
        // Decoding takes the bytes, also if it fails.
        let head = match is_publish.then(|| head_of_publish(&self.input)) {
            Some(None) if is_too_large => return Ok(None),
            Some(Some((topic, packet_id))) if is_too_large => {
                let (topic, reason) = (excerpt(&String::from_utf8_lossy(topic)), "it is too large");
                self.discarding = length;
                return Ok(Some(Incoming::Unreadable {
                    topic,
                    packet_id,
                    reason,
                }));
            }
            Some(Some((topic, packet_id))) if length <= self.input.len() => Some((topic.to_vec(), packet_id)),
            _ => None,
        };
        let limits = DecodeLimits {
            packet_bytes_max: PACKET_BYTES_LIMIT,
        };
        let before = self.input.len();
        match codec::decode_as_client(&mut self.input, self.version, &limits) {
            Ok(Some(Packet::Disconnect(Disconnect {
                reason, reason_string, ..
            }))) => {
                self.end = (reason == ReasonCode::SessionTakenOver).then_some(End::TakenOver);
                let reason = explained(reason, reason_string.as_deref());
                Err(format!("the broker ends the connection: {reason}"))
            }
            Ok(packet) => Ok(packet.map(Incoming::Packet)),
            Err(error) => match head.filter(|_| self.input.len() + length == before) {
                Some((topic, packet_id)) => Ok(Some(Incoming::Unreadable {
                    topic: excerpt(&String::from_utf8_lossy(&topic)),
                    packet_id,
                    reason: error.detail,
                })),
                None => Err(format!("the broker has sent no packet of MQTT: {}", error.detail)),
            },
        }
    }

    /// Ends the connection in order, as far as that takes no wait.
    pub(crate) async fn close(mut self) {
        self.queue(&Packet::Disconnect(Disconnect::default()));
        // The broker handles a connection that just ends in the same way.
        let _ = timeout(Duration::from_secs(1), self.flush()).await;
    }
}
