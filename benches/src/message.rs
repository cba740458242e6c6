//! Writes that differ only in topic number, identifier and payload: encoded once, copied and patched.

use banyan_core::metadata::Metadata;
use banyan_mqtt::packet::{Packet, ProtocolVersion, Publish, QoS};
use bytes::{Bytes, BytesMut};

use crate::noise;

/// Digits of the topic number: `PREFIX/0001234`.
pub(crate) const TOPIC_DIGITS: usize = 7;

/// Maximum number of topics.
pub(crate) const TOPICS_MAX: u32 = 10_u32.pow(TOPIC_DIGITS as u32);

/// Maximum digits of the serial number at the start of each payload; a shorter payload contains only the last digits.
const SERIAL_DIGITS: usize = 16;

/// Smallest payload that has room for a document.
pub(crate) const DOCUMENT_BYTES_MIN: u32 = 100;

/// How a topic is named after its number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Naming {
    /// `PREFIX/0001234`
    Number,
    /// `PREFIX/SERIAL/state`, with the [serial number](device_serial) of a device.
    Device,
}

impl Naming {
    /// The levels after the prefix, for the number 0.
    fn first(self) -> String {
        match self {
            Self::Number => "0".repeat(TOPIC_DIGITS),
            Self::Device => format!("{}/state", device_serial(0)),
        }
    }

    /// Changes the name with which `out` begins to that of the number `topic`.
    fn patch(self, topic: u32, out: &mut [u8]) {
        match self {
            Self::Number => write_digits(topic.into(), &mut out[..TOPIC_DIGITS]),
            Self::Device => {
                let serial = device_serial(topic);
                out[..serial.len()].copy_from_slice(serial.as_bytes());
            }
        }
    }
}

/// 16 hexadecimal digits, in no order.
pub(crate) fn device_serial(number: u32) -> String {
    format!("{:016x}", noise::scramble(number.into()))
}

/// Encoded bytes of one write, to copy and patch: `head`, the topic number, `middle`, the payload, `tail`.
#[derive(Debug, Clone)]
pub(crate) struct Template {
    bytes: Bytes,
    topic_at: usize,
    payload_at: usize,
    payload_bytes: usize,
    naming: Naming,
}

impl Template {
    /// A write with `payload_bytes` of payload between the other parts.
    pub(crate) fn new(head: &[u8], middle: &[u8], payload_bytes: usize, tail: &[u8]) -> Self {
        Self::named(Naming::Number, head, middle, payload_bytes, tail)
    }

    /// As [`new`](Self::new), with other names.
    pub(crate) fn named(naming: Naming, head: &[u8], middle: &[u8], payload_bytes: usize, tail: &[u8]) -> Self {
        let (topic_at, name) = (head.len(), naming.first());
        let payload_at = topic_at + name.len() + middle.len();
        let bytes = [head, name.as_bytes(), middle, &vec![b'.'; payload_bytes], tail].concat();
        Self {
            bytes: bytes.into(),
            topic_at,
            payload_at,
            payload_bytes,
            naming,
        }
    }

    /// Appends the write to topic number `topic`, below [`TOPICS_MAX`], and returns its bytes for further patches.
    pub(crate) fn write<'a>(&self, topic: u32, serial: u64, out: &'a mut BytesMut) -> &'a mut [u8] {
        let start = out.len();
        out.extend_from_slice(&self.bytes);
        let write = &mut out[start..];
        self.naming.patch(topic, &mut write[self.topic_at..]);
        let payload = &mut write[self.payload_at..][..self.payload_bytes];
        noise::fill_half(payload);
        write_digits(serial, &mut payload[..self.payload_bytes.min(SERIAL_DIGITS)]);
        write
    }
}

/// A PUBLISH packet to copy and patch.
#[derive(Debug, Clone)]
pub(crate) struct Message {
    packet: Template,
    packet_id_at: usize,
    /// Whether payloads are JSON; they must have at least [`DOCUMENT_BYTES_MIN`] bytes then.
    pub(crate) is_document: bool,
    /// Whether the retain flag is cleared.
    pub(crate) is_event: bool,
}

impl Message {
    /// A retained QoS 1 PUBLISH to a topic below `prefix`, with `payload_bytes` of payload.
    pub(crate) fn new(version: ProtocolVersion, prefix: &str, naming: Naming, payload_bytes: usize) -> Self {
        let topic = format!("{prefix}/{}", naming.first());
        let publish = Publish {
            dup: false,
            qos: QoS::AtLeastOnce,
            retain: true,
            topic: Bytes::from(topic.clone()),
            packet_id: Some(1),
            message_expiry_s: None,
            topic_alias: None,
            subscription_ids: Vec::new(),
            metadata: Metadata::empty(),
            payload: vec![b'.'; payload_bytes].into(),
        };
        let mut packet = BytesMut::new();
        banyan_mqtt::encode(&Packet::Publish(Box::new(publish)), version, &mut packet);
        let properties_bytes = match version {
            ProtocolVersion::V3 => 0,
            ProtocolVersion::V5 => 1, // their length, 0
        };
        let payload_at = packet.len() - payload_bytes;
        let packet_id_at = payload_at - properties_bytes - 2;
        debug_assert_eq!(&packet[packet_id_at - topic.len()..packet_id_at], topic.as_bytes());
        Self {
            packet: Template::named(
                naming,
                &packet[..packet_id_at - naming.first().len()],
                &packet[packet_id_at..payload_at],
                payload_bytes,
                &[],
            ),
            packet_id_at,
            is_document: false,
            is_event: false,
        }
    }

    /// Appends the packet for topic number `topic`, below [`TOPICS_MAX`].
    pub(crate) fn write(&self, topic: u32, packet_id: u16, serial: u64, out: &mut BytesMut) {
        let packet = self.packet.write(topic, serial, out);
        packet[self.packet_id_at..self.packet_id_at + 2].copy_from_slice(&packet_id.to_be_bytes());
        packet[0] ^= u8::from(self.is_event);
        if self.is_document {
            write_document(topic, serial, &mut packet[self.packet.payload_at..]);
        }
    }
}

/// A document of `bytes`, at least [`DOCUMENT_BYTES_MIN`], for the write `serial` to the topic number `topic`.
pub(crate) fn document(topic: u32, serial: u64, bytes: usize) -> Bytes {
    let mut payload = Vec::from(noise::payload(&[], bytes));
    write_document(topic, serial, &mut payload);
    payload.into()
}

/// Turns `payload` into a document: one of 200 sites by topic, and a name and a value that differ with each write.
fn write_document(topic: u32, serial: u64, payload: &mut [u8]) {
    let scattered = serial.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32;
    let head = format!(
        r#"{{"site":{},"name":"{scattered:08x}","value":{}.5,"on":true,"tags":["a","b"],"note":""#,
        topic % 200,
        scattered % 100_000
    );
    let end = payload.len() - 2;
    payload[..head.len()].copy_from_slice(head.as_bytes());
    payload[end..].copy_from_slice(b"\"}");
}

/// The last digits of `number`, with leading zeros.
pub(crate) fn write_digits(mut number: u64, out: &mut [u8]) {
    for digit in out.iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

#[cfg(test)]
mod tests {
    use banyan_mqtt::{DecodeLimits, decode};

    use super::*;

    fn round_trip(version: ProtocolVersion, payload_bytes: usize) -> Publish {
        let mut out = BytesMut::from(&b""[..]);
        Message::new(version, "bench", Naming::Number, payload_bytes).write(1234, 0x1234, 987_654, &mut out);
        match decode(&mut out, Some(version), &DecodeLimits::default())
            .unwrap()
            .unwrap()
        {
            Packet::Publish(publish) => *publish,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn patches_topic_packet_id_and_sequence_number() {
        for version in [ProtocolVersion::V3, ProtocolVersion::V5] {
            let publish = round_trip(version, 20);
            assert_eq!(publish.topic, "bench/0001234");
            assert_eq!(publish.packet_id, Some(0x1234));
            assert!(publish.payload.starts_with(b"0000000000987654"));
            let [one, other] = [(); 2].map(|()| round_trip(version, 200).payload);
            assert!(one[..100] == other[..100] && one[100..108] != other[100..108] && !one[100..].contains(&b'.'));
            assert!(publish.retain && publish.qos == QoS::AtLeastOnce && !publish.dup);
            assert_eq!(round_trip(version, 3).payload, "654");
            assert_eq!(round_trip(version, 200).payload.len(), 200);
        }
    }
}
