//! Decodes the packets of a broker from a blocking stream.

use std::io::{self, ErrorKind, Read};

use banyan_mqtt::codec::{DecodeLimits, decode_as_client};
use banyan_mqtt::{Packet, ProtocolVersion};
use bytes::BytesMut;

/// Size of one read, bytes.
const READ_BYTES: usize = 256 * 1024;
/// A message of any size is decoded, so that it can be reported by its topic.
const NO_LIMITS: DecodeLimits = DecodeLimits {
    packet_bytes_max: u32::MAX,
};

/// A stream and the bytes of it that are not decoded yet.
pub(super) struct Packets<S> {
    pub(super) stream: S,
    pub(super) version: ProtocolVersion,
    buffer: BytesMut,
    piece: Vec<u8>,
}

impl<S: Read> Packets<S> {
    pub(super) fn new(stream: S, version: ProtocolVersion) -> Self {
        Self {
            stream,
            version,
            buffer: BytesMut::new(),
            piece: vec![0; READ_BYTES],
        }
    }

    /// The next packet. Can be called again after a timeout of the stream.
    pub(super) fn next(&mut self) -> io::Result<Packet> {
        loop {
            let decoded = decode_as_client(&mut self.buffer, self.version, &NO_LIMITS);
            if let Some(packet) = decoded.map_err(|error| io::Error::new(ErrorKind::InvalidData, error))? {
                return Ok(packet);
            }
            match self.stream.read(&mut self.piece)? {
                0 => return Err(io::Error::new(ErrorKind::UnexpectedEof, "the connection was closed")),
                count => self.buffer.extend_from_slice(&self.piece[..count]),
            }
        }
    }
}
