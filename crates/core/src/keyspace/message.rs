//! Messages stored for sessions and groups that have not received them yet (kind 0x24).
//!
//! The key is the position of the message: revision u64, ordinal u32.
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 1 | format version: 2 if it has an [`Audience`], otherwise 1 |
//! | 1 | 1 | 1 put, 2 delete, 3 event |
//! | 2 | 1 | flags: bits 0-1 QoS, bit 2 a delete expired or an event expires, bit 3 an event has RETAIN, of a put all 0; bits 4-7 the number of [backlogs](super::backlog) that contain it |
//! | 3 | 8 | storage time: log time at which the row was written, microseconds since the Unix epoch |
//! | 11 | 8 | timestamp of a delete, microseconds since the Unix epoch; seconds after which an event expires; else 0 |
//! | 19 | 2 | length of the topic |
//! | 21 | 2 | length of the publisher; 0 of a put |
//! | 23 | 2 | length of the metadata; 0 of a put |
//! | 25 | | in version 2: length u16, 1 if it is late or else 0, and the names of its sinks, each after its length u8 |
//! | | | topic, UTF-8 |
//! | | | publisher, UTF-8 |
//! | | | metadata in its [canonical encoding](crate::metadata) |
//! | | | put: the unchanged [record](super::record); event: the payload, to the end; delete: the time at which its value expired, 8 bytes, unless that is the storage time or a client has deleted it |
//!
//! Decoded fields are slices of the row.

use bytes::{BufMut, Bytes};

use super::buffer::shared_buffer;
use super::change::{POSITION_BYTES, position_bytes, position_of_key};
use super::record::FormatError;
use super::{KeyKind, TopicRecord};
use crate::limits::{JOB_NAME_BYTES_MAX, MESSAGE_BACKLOGS_MAX, SINKS_MAX, TOPIC_BYTES_MAX};
use crate::metadata::Metadata;
use crate::position::MessagePosition;
use crate::topic::TopicName;

const VERSION: u8 = 1;
const VERSION_ADDRESSED: u8 = 2;
const HEADER_BYTES: usize = 25;

const PUT: u8 = 1;
const DELETE: u8 = 2;
const EVENT: u8 = 3;

const QOS: u8 = 0b0011;
/// Flag of a delete caused by expiry, or of an event with an expiry.
const EXPIRY: u8 = 0b0100;
/// Flag of an event with RETAIN; from feature level 3 on.
const RETAIN: u8 = 0b1000;

/// The first bit of the number of backlogs.
const BACKLOGS_SHIFT: u8 = 4;

const _: () = assert!(MESSAGE_BACKLOGS_MAX <= (u8::MAX >> BACKLOGS_SHIFT) as usize);
const _: () = assert!(JOB_NAME_BYTES_MAX <= u8::MAX as usize && SINKS_MAX <= u8::MAX as usize);
const _: () = assert!(TOPIC_BYTES_MAX <= u16::MAX as usize);

/// A stored message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// Log time at which the message was stored, microseconds since the Unix epoch: for a delete or an event its
    /// commit, for a put the moment at which it was superseded.
    pub kept_at_us: u64,
    /// The topic.
    pub topic: TopicName,
    /// The kind of message and its fields.
    pub content: MessageContent,
    /// Number of backlogs that contain it, at most [`MESSAGE_BACKLOGS_MAX`].
    pub backlog_count: u8,
    /// `None` if it is for every subscriber of its topic.
    pub audience: Option<Audience>,
}

/// The only readers of a message. Without sinks, it is for the one group that holds it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Audience {
    /// The names of the sinks.
    pub sinks: Vec<String>,
    /// Whether it is a write that has lost by its timestamp.
    pub is_late: bool,
}

impl Audience {
    fn encode(&self) -> Vec<u8> {
        let mut out = vec![0, 0, self.is_late.into()];
        for name in &self.sinks {
            out.push(name.len() as u8);
            out.extend_from_slice(name.as_bytes());
        }
        let length = (out.len() - 2) as u16;
        out[..2].copy_from_slice(&length.to_be_bytes());
        out
    }

    /// Returns the audience at the start of `bytes`, and its size.
    fn parse(bytes: &[u8]) -> Option<(Self, usize)> {
        let (length, rest) = bytes.split_first_chunk()?;
        let length = usize::from(u16::from_be_bytes(*length));
        let (flag, mut names) = rest.get(..length)?.split_first().filter(|(flag, _)| **flag <= 1)?;
        let mut sinks = Vec::new();
        while let Some(length) = names.split_off_first() {
            sinks.push(
                str::from_utf8(names.split_off(..usize::from(*length))?)
                    .ok()?
                    .to_owned(),
            );
        }
        Some((
            Self {
                sinks,
                is_late: *flag == 1,
            },
            2 + length,
        ))
    }
}

/// The content of a stored message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MessageContent {
    /// The topic was written.
    Put(TopicRecord),
    /// The topic was deleted.
    Delete {
        /// Time at which the value ceased to be true, microseconds since the Unix epoch.
        timestamp_us: u64,
        /// Client identifier or principal that deleted it; empty if it expired.
        publisher: Bytes,
        /// The publisher's metadata of the delete.
        metadata: Metadata,
        /// QoS of the delete, 0 to 2.
        qos: u8,
        /// The time at which the value expired, if no client has deleted it.
        expired_at_us: Option<u64>,
    },
    /// A PUBLISH that changed no topic.
    Event {
        /// The payload, may be empty.
        payload: Bytes,
        /// Client identifier or principal of the publisher.
        publisher: Bytes,
        /// The publisher's metadata of the payload.
        metadata: Metadata,
        /// QoS of the PUBLISH, 0 to 2.
        qos: u8,
        /// Message Expiry Interval, seconds from `kept_at_us`.
        expiry_s: Option<u32>,
        /// RETAIN of the PUBLISH.
        retain: bool,
    },
}

/// The parts of a row, in their order.
struct Parts<'a> {
    kind: u8,
    flags: u8,
    number: u64,
    publisher: &'a [u8],
    metadata: &'a [u8],
    rest: &'a [u8],
}

impl Message {
    /// The stored form, in a buffer of its own.
    ///
    /// # Panics
    /// If a QoS is above 2, or a publisher longer than 65,535 bytes.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let expiry_time = match self.content {
            MessageContent::Delete { expired_at_us, .. } => expired_at_us.filter(|at_us| *at_us != self.kept_at_us),
            _ => None,
        };
        let expiry_time = expiry_time.map(u64::to_be_bytes);
        let Parts {
            kind,
            flags,
            number,
            publisher,
            metadata,
            rest,
        } = self.content.parts();
        let rest = expiry_time.as_ref().map_or(rest, |time| time);
        let length = |field: &[u8]| u16::try_from(field.len()).expect("topic, publisher and metadata are limited");
        let topic = self.topic.as_bytes();
        let audience = self.audience.as_ref().map(Audience::encode).unwrap_or_default();
        let version = if audience.is_empty() {
            VERSION
        } else {
            VERSION_ADDRESSED
        };
        let head_bytes = HEADER_BYTES + audience.len() + topic.len() + publisher.len() + metadata.len();
        let fill = |mut bytes: &mut [u8]| {
            bytes.put_slice(&[version, kind, flags | self.backlog_count << BACKLOGS_SHIFT]);
            bytes.put_u64(self.kept_at_us);
            bytes.put_u64(number);
            for field in [topic, publisher, metadata] {
                bytes.put_u16(length(field));
            }
            debug_assert_eq!(head_bytes - bytes.len(), HEADER_BYTES);
            for field in [&audience[..], topic, publisher, metadata] {
                bytes.put_slice(field);
            }
        };
        shared_buffer(head_bytes, fill, rest)
    }

    /// The storage time of the message in the row `bytes`, without decoding the rest.
    ///
    /// # Errors
    /// The bytes are not a message.
    pub fn kept_at_us(bytes: &[u8]) -> Result<u64, FormatError> {
        match bytes {
            [VERSION | VERSION_ADDRESSED, _, _, rest @ ..] => match rest.first_chunk() {
                Some(time) => Ok(u64::from_be_bytes(*time)),
                None => Err(malformed("is cut short")),
            },
            _ => Err(malformed("has an unknown version")),
        }
    }

    /// The number of backlogs that contain the message in the row `bytes`, without decoding the rest.
    #[must_use]
    pub fn backlog_count(bytes: &[u8]) -> u8 {
        bytes.get(2).map_or(0, |flags| flags >> BACKLOGS_SHIFT)
    }

    /// A copy of the row `bytes` with one backlog less.
    ///
    /// # Panics
    /// If its [`backlog_count`](Self::backlog_count()) is 0.
    #[must_use]
    pub fn with_one_backlog_less(bytes: &[u8]) -> Bytes {
        let head = [bytes[0], bytes[1], bytes[2] - (1 << BACKLOGS_SHIFT)];
        shared_buffer(head.len(), |copy| copy.copy_from_slice(&head), &bytes[head.len()..])
    }

    /// Decodes the stored form without copying.
    ///
    /// # Errors
    /// The bytes are not a message: the storage is damaged, or a newer version wrote them.
    pub fn parse(bytes: &Bytes) -> Result<Self, FormatError> {
        let header: [u8; HEADER_BYTES] = match bytes.first_chunk() {
            Some(header) => *header,
            None => return Err(malformed("is cut short")),
        };
        let [version, kind, flags, ..] = header;
        let (audience, topic_at) = match version {
            VERSION => (None, HEADER_BYTES),
            VERSION_ADDRESSED => {
                let (audience, length) =
                    Audience::parse(&bytes[HEADER_BYTES..]).ok_or(malformed("has a malformed audience"))?;
                (Some(audience), HEADER_BYTES + length)
            }
            _ => return Err(malformed("has an unknown version")),
        };
        let u64_at = |at: usize| u64::from_be_bytes(std::array::from_fn(|i| header[at + i]));
        let length_at = |at: usize| usize::from(u16::from_be_bytes([header[at], header[at + 1]]));
        let (kept_at_us, number) = (u64_at(3), u64_at(11));
        let publisher_at = topic_at + length_at(19);
        let metadata_at = publisher_at + length_at(21);
        let rest_at = metadata_at + length_at(23);
        if rest_at > bytes.len() {
            return Err(malformed("ends within its fields"));
        }
        let slice = |from: usize, to: usize| {
            if from == to {
                Bytes::new()
            } else {
                bytes.slice(from..to)
            }
        };
        let topic =
            TopicName::from_utf8(slice(topic_at, publisher_at)).map_err(|_| malformed("has an invalid topic name"))?;
        let publisher = slice(publisher_at, metadata_at);
        if std::str::from_utf8(&publisher).is_err() {
            return Err(malformed("has a publisher that is not UTF-8"));
        }
        let metadata = Metadata::from_stored(slice(metadata_at, rest_at));
        let rest = slice(rest_at, bytes.len());
        let (backlog_count, flags) = (flags >> BACKLOGS_SHIFT, flags & (QOS | EXPIRY | RETAIN));
        let (qos, expiry, retain) = (flags & QOS, flags & EXPIRY != 0, flags & RETAIN != 0);
        let is_bare = publisher.is_empty() && metadata.is_empty() && number == 0;
        let content = match kind {
            _ if qos > 2 => return Err(malformed("has unknown flags")),
            PUT if is_bare && flags == 0 => MessageContent::Put(TopicRecord::parse(rest)?),
            DELETE if !retain => MessageContent::Delete {
                timestamp_us: number,
                publisher,
                metadata,
                qos,
                expired_at_us: match rest[..].try_into().map(u64::from_be_bytes) {
                    _ if rest.is_empty() => expiry.then_some(kept_at_us),
                    Ok(at_us) if expiry && at_us != kept_at_us => Some(at_us),
                    _ => return Err(malformed("has a malformed time of expiry")),
                },
            },
            EVENT if expiry || number == 0 => MessageContent::Event {
                payload: rest,
                publisher,
                metadata,
                qos,
                expiry_s: match u32::try_from(number) {
                    Ok(expiry_s) => expiry.then_some(expiry_s),
                    Err(_) => return Err(malformed("has an expiry out of range")),
                },
                retain,
            },
            PUT | DELETE | EVENT => return Err(malformed("has fields that its kind does not allow")),
            _ => return Err(malformed("is of an unknown kind")),
        };
        Ok(Self {
            kept_at_us,
            topic,
            content,
            backlog_count,
            audience,
        })
    }
}

impl MessageContent {
    fn parts(&self) -> Parts<'_> {
        let flags = |qos: u8, expiry: bool| {
            assert!(qos <= 2, "QoS {qos} is not 0, 1 or 2");
            qos | if expiry { EXPIRY } else { 0 }
        };
        match self {
            Self::Put(record) => Parts {
                kind: PUT,
                flags: 0,
                number: 0,
                publisher: &[],
                metadata: &[],
                rest: record.as_bytes(),
            },
            Self::Delete {
                timestamp_us,
                publisher,
                metadata,
                qos,
                expired_at_us,
            } => Parts {
                kind: DELETE,
                flags: flags(*qos, expired_at_us.is_some()),
                number: *timestamp_us,
                publisher,
                metadata: metadata.as_bytes(),
                rest: &[],
            },
            Self::Event {
                payload,
                publisher,
                metadata,
                qos,
                expiry_s,
                retain,
            } => Parts {
                kind: EVENT,
                flags: flags(*qos, expiry_s.is_some()) | if *retain { RETAIN } else { 0 },
                number: u64::from(expiry_s.unwrap_or(0)),
                publisher,
                metadata: metadata.as_bytes(),
                rest: payload,
            },
        }
    }
}

const fn malformed(why: &'static str) -> FormatError {
    FormatError::new("message", why)
}

/// Key of the message at `position`.
#[must_use]
pub fn message_key(position: MessagePosition) -> [u8; POSITION_BYTES] {
    position_bytes(KeyKind::Message, position)
}

/// Position of a key of kind 0x24.
///
/// # Errors
/// The key has another kind or is malformed.
pub fn message_of_key(key: &[u8]) -> Result<MessagePosition, FormatError> {
    position_of_key(KeyKind::Message, key)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::keyspace::RecordFields;
    use crate::metadata::MetadataBuilder;

    fn metadata() -> Metadata {
        MetadataBuilder::new().content_type("a/b").build().unwrap()
    }

    fn message(content: MessageContent) -> Message {
        Message {
            kept_at_us: 9,
            topic: TopicName::parse("a/b").unwrap(),
            content,
            backlog_count: 0,
            audience: None,
        }
    }

    fn put() -> Message {
        let fields = RecordFields {
            revision: 9,
            ordinal: 3,
            created_revision: 4,
            timestamp_us: 5,
            expires_at_us: Some(6),
            qos: 1,
            publisher: b"probe",
            user: None,
            metadata: &metadata(),
            payload: b"21.5",
        };
        message(MessageContent::Put(fields.encode()))
    }

    fn delete(expired_at_us: Option<u64>) -> Message {
        message(MessageContent::Delete {
            timestamp_us: u64::MAX,
            publisher: Bytes::from_static(b"probe"),
            metadata: metadata(),
            qos: 2,
            expired_at_us,
        })
    }

    fn event(expiry_s: Option<u32>, payload: &'static str) -> Message {
        message(MessageContent::Event {
            payload: Bytes::from_static(payload.as_bytes()),
            publisher: Bytes::from_static(b"probe"),
            metadata: metadata(),
            qos: 1,
            expiry_s,
            // Empty retained messages of topics without a value are the events that have RETAIN.
            retain: payload.is_empty(),
        })
    }

    fn messages() -> Vec<Message> {
        vec![
            put(),
            delete(None),
            delete(Some(9)),
            delete(Some(8)),
            event(None, "now"),
            event(None, ""),
            event(Some(0), "now"),
            event(Some(u32::MAX), "now"),
        ]
    }

    #[test]
    fn messages_round_trip() {
        for message in messages() {
            assert_eq!(Message::kept_at_us(&message.encode()), Ok(9));
            assert_eq!(Message::parse(&message.encode()), Ok(message));
        }
    }

    #[test]
    fn an_audience_precedes_the_topic() {
        let audience = Some(Audience {
            sinks: vec!["s".to_owned(), "tu".to_owned()],
            is_late: true,
        });
        let message = Message { audience, ..put() };
        assert_eq!(message.encode()[25..36], *b"\0\x06\x01\x01s\x02tua/b");
        assert_eq!(Message::parse(&message.encode()), Ok(message));
    }

    #[test]
    fn layout_is_as_documented() {
        let bytes = event(Some(7), "now").encode();
        assert_eq!(bytes[..11], [1, 3, 0b101, 0, 0, 0, 0, 0, 0, 0, 9]);
        assert_eq!(bytes[11..25], [0, 0, 0, 0, 0, 0, 0, 7, 0, 3, 0, 5, 0, 6]);
        assert_eq!(bytes[25..], *b"a/bprobe\x03\x00\x03a/bnow");
        assert_eq!(event(None, "").encode()[2], 0b1001);
        let in_backlogs = Message {
            backlog_count: 15,
            ..put()
        };
        assert_eq!(in_backlogs.encode()[2], 0xF0);
        assert_eq!(Message::parse(&in_backlogs.encode()), Ok(in_backlogs));
        let MessageContent::Put(record) = put().content else {
            unreachable!()
        };
        assert_eq!(put().encode()[28..], record.as_bytes()[..]);
        let position = MessagePosition {
            revision: 1,
            ordinal: 2,
        };
        assert_eq!(message_key(position)[..], [0x24, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 2]);
        assert_eq!(message_of_key(&message_key(position)), Ok(position));
    }

    #[test]
    fn one_message_has_one_encoding() {
        let changed = |message: &Message, at: usize, byte: u8| {
            let mut bytes = message.encode().to_vec();
            bytes[at] = byte;
            Message::parse(&Bytes::from(bytes))
        };
        for message in messages() {
            for (at, byte) in [(0, 2), (1, 0), (1, 4), (2, 3), (19, 0xFF), (25, b'#')] {
                assert!(changed(&message, at, byte).is_err(), "{message:?} with {byte} at {at}");
            }
        }
        assert!(changed(&put(), 2, 1).is_err(), "flags of a put");
        assert!(changed(&delete(None), 2, 10).is_err(), "RETAIN of a delete");
        assert!(changed(&put(), 18, 1).is_err(), "timestamp of a put");
        assert!(changed(&event(None, "now"), 18, 1).is_err(), "expiry without its flag");
        assert!(changed(&event(Some(7), "now"), 14, 1).is_err(), "expiry out of range");
        let mut longer = delete(Some(9)).encode().to_vec();
        longer.push(0);
        assert!(Message::parse(&Bytes::from(longer)).is_err());
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..80), kind in 0_u8..5) {
            let mut bytes = bytes;
            if let [version, found, ..] = &mut bytes[..] {
                (*version, *found) = (VERSION, kind);
            }
            let bytes = Bytes::from(bytes);
            if let Ok(message) = Message::parse(&bytes) {
                prop_assert_eq!(message.encode(), bytes);
            }
        }

        #[test]
        fn truncation_is_refused_or_shortens_the_payload(which in 0_usize..7, length in 0_usize..120) {
            let message = &messages()[which];
            let whole = message.encode();
            prop_assume!(length < whole.len());
            match (Message::parse(&whole.slice(..length)), &message.content) {
                (Err(_), _) | (Ok(_), MessageContent::Put(_) | MessageContent::Event { .. }) => {}
                // Lower levels store no time of expiry.
                (Ok(_), MessageContent::Delete { expired_at_us: Some(_), .. }) if length + 8 == whole.len() => {}
                (Ok(cut), _) => panic!("{cut:?}"),
            }
        }
    }
}
