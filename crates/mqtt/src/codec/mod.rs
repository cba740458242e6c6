//! Converts between wire bytes and [`Packet`] (§2, §3), for MQTT 5.0 and 3.1.1, as a server and as a client. A server
//! also accepts 3.1 and handles it as 3.1.1.
//!
//! **Decoding** is strict: every Malformed Packet or Protocol Error that the packet alone reveals returns a
//! [`DecodeError`] with the reason code for the client. The connection checks what depends on more than the packet:
//! topic names and filters, topic aliases, configurable limits, and whether a payload marked as UTF-8 is valid. Only
//! reason strings are copied; names, payloads and properties are slices of the read buffer.
//!
//! **Encoding** omits fields that the protocol version does not have. [`PublishTemplate`] encodes a message for many
//! subscribers only once.
//!
//! | module | responsibility |
//! |---|---|
//! | `fixed_header` | packet types, their flags and permitted senders (§2.1) |
//! | `varint`, `reader`, `sink` | the data types of §1.5, decoding and encoding |
//! | `properties` | property identifiers, the packets that allow them, and how often (§2.2.2) |
//! | `metadata` | the properties of a message as one slice in canonical order |
//! | `connect` … `auth` | one control packet each (§3) |
//! | `publish_template` | one message for many subscribers |

mod ack;
mod auth;
mod connack;
mod connect;
mod disconnect;
mod fixed_header;
mod metadata;
mod properties;
mod publish;
mod publish_template;
mod reader;
mod sink;
mod suback;
mod subscribe;
mod unsuback;
mod unsubscribe;
mod varint;

#[cfg(test)]
mod codec_test;

use banyan_core::limits::{CONNECT_BYTES_MAX, PACKET_BYTES_MAX};
use bytes::{Buf, BufMut, BytesMut};

use self::fixed_header::PacketType;
pub use self::publish_template::{PublishTemplate, TopicAlias};
use self::reader::Reader;
use self::sink::{Length, Sink};
use crate::packet::{Ack, Packet, ProtocolVersion};
use crate::reason::ReasonCode;

/// Buffer space that a driver reserves before each read, bytes. [`decode`] reserves more only for larger packets.
pub const READ_BYTES: usize = 16 * 1024;

/// Limits for [`decode`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DecodeLimits {
    /// Largest packet, bytes, including the fixed header: the advertised Maximum Packet Size (§3.2.2.3.6).
    pub packet_bytes_max: u32,
}

impl Default for DecodeLimits {
    fn default() -> Self {
        Self {
            packet_bytes_max: PACKET_BYTES_MAX,
        }
    }
}

/// The bytes are not a valid packet in the current state. The connection must be closed (§4.13).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("{reason}: {detail}")]
pub struct DecodeError {
    /// The reason code for DISCONNECT, or for CONNACK if the packet was a CONNECT.
    pub reason: ReasonCode,
    /// Description of the error, for the log and the reason string.
    pub detail: &'static str,
    /// The protocol version for the response: that of the connection, or the one in the refused CONNECT. `None`: the
    /// sender has not sent a valid MQTT protocol name; close without a response.
    pub answer_version: Option<ProtocolVersion>,
}

impl DecodeError {
    const fn new(reason: ReasonCode, detail: &'static str) -> Self {
        Self {
            reason,
            detail,
            answer_version: None,
        }
    }

    /// Malformed Packet: cannot be parsed, 0x81 (§1.2).
    const fn malformed(detail: &'static str) -> Self {
        Self::new(ReasonCode::MalformedPacket, detail)
    }

    /// Protocol Error: can be parsed, but violates the standard, 0x82 (§1.2).
    const fn protocol(detail: &'static str) -> Self {
        Self::new(ReasonCode::ProtocolError, detail)
    }

    /// Valid, but exceeds a limit of Banyan, 0x97.
    const fn quota(detail: &'static str) -> Self {
        Self::new(ReasonCode::QuotaExceeded, detail)
    }

    const fn answered_in(self, version: ProtocolVersion) -> Self {
        Self {
            answer_version: Some(version),
            ..self
        }
    }
}

/// The role of the decoding side. It determines which packet types and properties are valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Server,
    Client,
}

/// Removes one packet that a client sent from the front of `buf`.
///
/// `version` is the version of the CONNECT; before it (`None`) only CONNECT is valid, with at most
/// [`CONNECT_BYTES_MAX`] bytes.
///
/// `Ok(None)`: the packet is incomplete, read more. If more than [`READ_BYTES`] are missing, `buf` has grown to
/// [`READ_BYTES`] or to twice the received bytes, but never beyond the packet: an announced size alone allocates no
/// memory. The result depends only on the bytes, not on how they were split into reads.
///
/// # Errors
/// The reason code for the client; the connection must then be closed [MQTT-4.13.1-1] and the contents of `buf`
/// discarded.
///
/// | code | for |
/// |---|---|
/// | 0x81 | a Malformed Packet: cannot be parsed |
/// | 0x82 | a Protocol Error: can be parsed, but the standard forbids it here |
/// | 0x84 | CONNECT of another protocol or version |
/// | 0x85 | CONNECT of MQTT 3.1 without a client identifier |
/// | 0x94 | a topic alias of 0 |
/// | 0x95 | longer than the limit; refused as soon as the length is decoded |
/// | 0x97 | too many user properties or topic filters, or too much metadata |
pub fn decode(
    buf: &mut BytesMut,
    version: Option<ProtocolVersion>,
    limits: &DecodeLimits,
) -> Result<Option<Packet>, DecodeError> {
    decode_as(Role::Server, false, buf, version, limits)
}

/// Removes one packet that a server sent from the front of `buf`: [`decode`] for load generators and tests.
///
/// # Errors
/// As [`decode`], with two exceptions: Banyan's own limits for user properties do not apply, since a server may add
/// some, and code 0x84 does not occur.
pub fn decode_as_client(
    buf: &mut BytesMut,
    version: ProtocolVersion,
    limits: &DecodeLimits,
) -> Result<Option<Packet>, DecodeError> {
    decode_as(Role::Client, false, buf, Some(version), limits)
}

/// As [`decode_as_client`], for a server that is not Banyan: a failure may have any reason code from 0x80. Mosquitto, for one, answers
/// a message above its limit with PUBACK 0x95.
///
/// # Errors
/// As [`decode_as_client`].
pub fn decode_tolerantly(
    buf: &mut BytesMut,
    version: ProtocolVersion,
    limits: &DecodeLimits,
) -> Result<Option<Packet>, DecodeError> {
    decode_as(Role::Client, true, buf, Some(version), limits)
}

/// Length of the first packet in `buf` according to its fixed header, bytes; `None` if the header is incomplete or
/// malformed.
#[must_use]
pub fn announced_len(buf: &[u8]) -> Option<usize> {
    let (_, rest) = buf.split_first()?;
    let (remaining, varint_len) = varint::decode(rest).ok()??;
    Some(1 + varint_len + remaining as usize)
}

fn decode_as(
    role: Role,
    is_tolerant: bool,
    buf: &mut BytesMut,
    version: Option<ProtocolVersion>,
    limits: &DecodeLimits,
) -> Result<Option<Packet>, DecodeError> {
    take_packet(role, is_tolerant, buf, version, limits).map_err(|error| match version {
        Some(version) => error.answered_in(version),
        None => error,
    })
}

fn take_packet(
    role: Role,
    is_tolerant: bool,
    buf: &mut BytesMut,
    version: Option<ProtocolVersion>,
    limits: &DecodeLimits,
) -> Result<Option<Packet>, DecodeError> {
    let Some((&first, rest)) = buf.split_first() else {
        return Ok(None);
    };
    let packet_type = PacketType::from_first_byte(first, role, version)?;
    let Some((remaining, varint_len)) = varint::decode(rest)? else {
        return Ok(None);
    };
    let header_len = 1 + varint_len;
    let packet_len = header_len + remaining as usize;
    let packet_len_max = match version {
        Some(_) => limits.packet_bytes_max,
        None => limits.packet_bytes_max.min(CONNECT_BYTES_MAX),
    };
    if packet_len > packet_len_max as usize {
        return Err(DecodeError::new(
            ReasonCode::PacketTooLarge,
            "packet is larger than the maximum packet size",
        ));
    }
    if buf.len() < packet_len {
        reserve(buf, packet_len);
        return Ok(None);
    }

    // Fast path: most packets of a busy connection are acknowledgements of four bytes, which need no slices.
    if remaining == 2
        && let Some(make) = ack::constructor(packet_type)
    {
        let mut packet = buf.split_to(packet_len);
        packet.advance(header_len);
        return Ok(Some(make(Ack {
            packet_id: reader::packet_id(packet.get_u16())?,
            ..Ack::default()
        })));
    }

    let mut reader = Reader::new(buf.split_to(packet_len).freeze(), header_len);
    reader.is_tolerant = is_tolerant;
    decode_body(role, packet_type, first, reader, version).map(Some)
}

/// Reserves buffer space for the rest of a packet that is longer than one read.
fn reserve(buf: &mut BytesMut, packet_len: usize) {
    if packet_len - buf.len() <= READ_BYTES {
        return;
    }
    let capacity = packet_len.min((2 * buf.len()).max(READ_BYTES));
    if capacity <= buf.capacity() || buf.try_reclaim(capacity - buf.len()) {
        return;
    }
    // `reserve` would round up and exceed the documented capacity.
    let mut grown = BytesMut::with_capacity(capacity);
    grown.extend_from_slice(buf);
    *buf = grown;
}

fn decode_body(
    role: Role,
    packet_type: PacketType,
    first: u8,
    mut reader: Reader,
    version: Option<ProtocolVersion>,
) -> Result<Packet, DecodeError> {
    let Some(version) = version else {
        // `PacketType::from_first_byte` accepts only CONNECT as the first packet [MQTT-3.1.0-1].
        return connect::decode(reader).map(|connect| Packet::Connect(Box::new(connect)));
    };
    let r = &mut reader;
    let packet = match packet_type {
        PacketType::Connect => return Err(DecodeError::protocol("second CONNECT")), // [MQTT-3.1.0-2]
        PacketType::ConnAck => Packet::ConnAck(Box::new(connack::decode(r, version)?)),
        PacketType::Publish => Packet::Publish(Box::new(publish::decode(r, first, role, version)?)),
        PacketType::PubAck => Packet::PubAck(ack::decode(r, packet_type, role, version)?),
        PacketType::PubRec => Packet::PubRec(ack::decode(r, packet_type, role, version)?),
        PacketType::PubRel => Packet::PubRel(ack::decode(r, packet_type, role, version)?),
        PacketType::PubComp => Packet::PubComp(ack::decode(r, packet_type, role, version)?),
        PacketType::Subscribe => Packet::Subscribe(Box::new(subscribe::decode(r, version)?)),
        PacketType::SubAck => Packet::SubAck(suback::decode(r, version)?),
        PacketType::Unsubscribe => Packet::Unsubscribe(unsubscribe::decode(r, version)?),
        PacketType::UnsubAck => Packet::UnsubAck(unsuback::decode(r, version)?),
        PacketType::PingReq => Packet::PingReq,
        PacketType::PingResp => Packet::PingResp,
        PacketType::Disconnect => Packet::Disconnect(disconnect::decode(r, role, version)?),
        PacketType::Auth => Packet::Auth(auth::decode(r, role)?),
    };
    reader.finish()?;
    Ok(packet)
}

/// Appends `packet` to `out`, in either direction.
///
/// Omits what 3.1.1 does not have (properties, reason codes); for AUTH, which it does not have either, nothing is
/// written. Text and binary fields are truncated to 65,535 bytes, text at a character boundary. Only reason strings
/// created by the server can exceed this: decoded ones cannot.
///
/// # Panics
/// The packet exceeds the 256 MiB that MQTT can encode. Decoded packets never do.
pub fn encode(packet: &Packet, version: ProtocolVersion, out: &mut BytesMut) {
    let Some(first) = fixed_header::first_byte(packet, version) else {
        return;
    };
    if let Some(ack) = ack::short_form(packet, version) {
        let [high, low] = ack.packet_id.to_be_bytes();
        return out.put_slice(&[first, 2, high, low]);
    }
    let remaining = body_len(packet, version);
    assert!(
        remaining <= varint::MAX as usize,
        "a packet of {remaining} bytes cannot be encoded"
    );
    out.reserve(1 + varint::len(remaining as u32) + remaining);
    out.put_u8(first);
    Sink::varint(out, remaining as u32);
    let end = out.len() + remaining;
    encode_body(packet, version, out);
    debug_assert_eq!(out.len(), end, "the length written before the body of {packet:?}");
}

/// Number of bytes that [`encode`] appends, for comparison with the receiver's Maximum Packet Size (§3.1.2.11.4).
#[must_use]
pub fn encoded_len(packet: &Packet, version: ProtocolVersion) -> usize {
    if fixed_header::first_byte(packet, version).is_none() {
        return 0;
    }
    let remaining = body_len(packet, version);
    1 + varint::len(remaining as u32) + remaining
}

fn body_len(packet: &Packet, version: ProtocolVersion) -> usize {
    let mut length = Length::default();
    encode_body(packet, version, &mut length);
    length.0
}

fn encode_body(packet: &Packet, version: ProtocolVersion, out: &mut dyn Sink) {
    match packet {
        Packet::Connect(connect) => connect::encode(connect, version, out),
        Packet::ConnAck(connack) => connack::encode(connack, version, out),
        Packet::Publish(publish) => publish::encode(publish, version, out),
        Packet::PubAck(ack) | Packet::PubRec(ack) | Packet::PubRel(ack) | Packet::PubComp(ack) => {
            ack::encode(ack, version, out);
        }
        Packet::Subscribe(subscribe) => subscribe::encode(subscribe, version, out),
        Packet::SubAck(suback) => suback::encode(suback, version, out),
        Packet::Unsubscribe(unsubscribe) => unsubscribe::encode(unsubscribe, version, out),
        Packet::UnsubAck(unsuback) => unsuback::encode(unsuback, version, out),
        Packet::PingReq | Packet::PingResp => {}
        Packet::Disconnect(disconnect) => disconnect::encode(disconnect, version, out),
        Packet::Auth(auth) => auth::encode(auth, out),
    }
}
