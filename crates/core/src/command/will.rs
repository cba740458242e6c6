//! Wills: messages that the cluster publishes when a connection ends.

use bytes::Bytes;

use crate::metadata::Metadata;
use crate::topic::TopicName;
use crate::wire::{DecodeError, FieldReader, put_field};

const QOS: u8 = 0b0011;
const RETAIN: u8 = 0b0100;
const EXPIRY: u8 = 0b1000;

/// The will of a connection (§3.1.2.5, §3.1.3.2).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Will {
    /// The topic.
    pub topic: TopicName,
    /// The payload, may be empty: with `retain` an empty one deletes the topic.
    pub payload: Bytes,
    /// The client's metadata of the payload.
    pub metadata: Metadata,
    /// QoS of the will, 0 to 2.
    pub qos: u8,
    /// Whether the will is written to the topic, and not only delivered.
    pub retain: bool,
    /// Delay between the end of the connection and the publication, seconds; shorter if the session ends earlier
    /// (§3.1.3.2.2).
    pub delay_s: u32,
    /// Message Expiry Interval, seconds from the publication (§3.1.3.2.4).
    pub expiry_s: Option<u32>,
}

impl Will {
    /// Size of the fields that the client sent, bytes.
    #[must_use]
    pub fn content_bytes(&self) -> usize {
        self.topic.len() + self.metadata.as_bytes().len() + self.payload.len()
    }

    /// Appends the encoding, without an end marker.
    ///
    /// # Panics
    /// If the QoS is above 2.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        assert!(self.qos <= 2, "QoS {} is not 0, 1 or 2", self.qos);
        let retain = if self.retain { RETAIN } else { 0 };
        let expiry = if self.expiry_s.is_some() { EXPIRY } else { 0 };
        out.push(self.qos | retain | expiry);
        out.extend_from_slice(&self.delay_s.to_be_bytes());
        if let Some(expiry_s) = self.expiry_s {
            out.extend_from_slice(&expiry_s.to_be_bytes());
        }
        put_field(out, self.topic.as_bytes());
        put_field(out, self.metadata.as_bytes());
        out.extend_from_slice(&self.payload);
    }

    /// Decodes a will that uses all remaining bytes.
    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let flags = reader.flags(QOS | RETAIN | EXPIRY)?;
        let qos = flags & QOS;
        if qos > 2 {
            return Err(DecodeError::Flags(flags));
        }
        let delay_s = reader.u32()?;
        let expiry_s = if flags & EXPIRY != 0 { Some(reader.u32()?) } else { None };
        Ok(Self {
            topic: reader.topic()?,
            metadata: reader.metadata()?,
            payload: reader.rest(),
            qos,
            retain: flags & RETAIN != 0,
            delay_s,
            expiry_s,
        })
    }
}
