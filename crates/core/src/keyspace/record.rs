//! The value of a topic (kind 0x10).
//!
//! | offset | bytes | field |
//! |---|---|---|
//! | 0 | 1 | format version, 1 |
//! | 1 | 1 | flags: bit 0 expires, bits 1-2 QoS of the PUBLISH, bit 3 user, bit 4 written by a keep rule, bit 5 withheld by it, the rest 0 |
//! | 2 | 8 | revision of the write |
//! | 10 | 4 | ordinal of the topic within its revision |
//! | 14 | 8 | revision of the write that created the topic after its last deletion |
//! | 22 | 8 | timestamp, microseconds since the Unix epoch |
//! | 30 | 8 | time of expiry, microseconds since the Unix epoch; 0 if it does not expire |
//! | 38 | 2 | length of the publisher |
//! | 40 | 2 | length of the metadata |
//! | 42 | | publisher, UTF-8 |
//! | | | metadata in its [canonical encoding](crate::metadata) |
//! | | | with bit 3: length u16 and name of the user who has written it, UTF-8 |
//! | | | payload, to the end, at least one byte |

use bytes::{BufMut, Bytes};

use super::buffer::shared_buffer;
use crate::control;
use crate::limits::{METADATA_BYTES_MAX, PACKET_BYTES_LIMIT};
use crate::metadata::Metadata;
use crate::position::MessagePosition;
use crate::wire::{DecodeError, FieldReader};

const VERSION: u8 = 1;

const FLAGS_AT: usize = 1;
const REVISION_AT: usize = 2;
const ORDINAL_AT: usize = 10;
const CREATED_REVISION_AT: usize = 14;
const TIMESTAMP_AT: usize = 22;
const EXPIRES_AT: usize = 30;
const PUBLISHER_LENGTH_AT: usize = 38;
const METADATA_LENGTH_AT: usize = 40;
const HEADER_BYTES: usize = 42;

const EXPIRES: u8 = 0b001;
const QOS_SHIFT: u8 = 1;
const USER: u8 = 0b1000;
const KEPT: u8 = 0b1_0000;
const WITHHELD: u8 = 0b10_0000;
const USER_LENGTH_BYTES: usize = 2;

const _: () = assert!(METADATA_BYTES_MAX <= u16::MAX as usize);

/// Stored bytes do not match the format of their key: storage is damaged, or a newer version wrote them. The node must
/// stop.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("stored {what} {why}; the storage is damaged or was written by a newer version")]
pub struct FormatError {
    what: &'static str,
    why: &'static str,
}

impl FormatError {
    pub(crate) const fn new(what: &'static str, why: &'static str) -> Self {
        Self { what, why }
    }
}

/// Reads all of `value`, which must begin with the byte `version`. `what` names it in the error.
pub(super) fn read_versioned<T>(
    value: &Bytes,
    version: u8,
    what: &'static str,
    read: impl FnOnce(&mut FieldReader<'_>) -> Result<T, DecodeError>,
) -> Result<T, FormatError> {
    if value.first() != Some(&version) {
        return Err(FormatError::new(what, "has an unknown version"));
    }
    let mut reader = FieldReader::new(value, 1..value.len());
    let read = read(&mut reader).ok().filter(|_| reader.is_at_end());
    read.ok_or(FormatError::new(what, "is malformed"))
}

/// The fields of a record that `apply` reads frequently, without the rest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecordHead {
    /// Revision of the write.
    pub revision: u64,
    /// Place of the topic among the topics that the revision changed.
    pub ordinal: u32,
    /// Revision of the write that created the topic after its last deletion.
    pub created_revision: u64,
    /// When the value was true, microseconds since the Unix epoch.
    pub timestamp_us: u64,
    /// When the value is deleted, microseconds since the Unix epoch.
    pub expires_at_us: Option<u64>,
    /// QoS of the PUBLISH, 0 to 2.
    pub qos: u8,
    /// Size of its metadata and payload. Three bytes fit into the padding.
    content_bytes: [u8; 3],
}

// A patch can double a value.
const _: () = assert!(2 * PACKET_BYTES_LIMIT as usize + METADATA_BYTES_MAX < 1 << 24);

impl RecordHead {
    /// Size of the metadata and the payload, bytes.
    #[must_use]
    pub const fn content_bytes(&self) -> u64 {
        let [high, middle, low] = self.content_bytes;
        u32::from_be_bytes([0, high, middle, low]) as u64
    }

    /// The position of the record among all messages.
    #[must_use]
    pub const fn position(&self) -> MessagePosition {
        MessagePosition {
            revision: self.revision,
            ordinal: self.ordinal,
        }
    }
}

/// A stored value, read in place. Cheap to clone.
#[derive(Clone, PartialEq, Eq)]
pub struct TopicRecord(Bytes);

impl TopicRecord {
    /// Wraps stored bytes after checking their format. Does not copy.
    ///
    /// # Errors
    /// The bytes are not a record: storage is damaged, or a newer version wrote it.
    pub fn parse(bytes: Bytes) -> Result<Self, FormatError> {
        if bytes.len() < HEADER_BYTES {
            return Err(FormatError::new("topic record", "is cut short"));
        }
        if bytes[0] != VERSION {
            return Err(FormatError::new("topic record", "has an unknown version"));
        }
        let flags = bytes[FLAGS_AT];
        if (flags & !(USER | KEPT | WITHHELD)) >> QOS_SHIFT > 2 || flags & (KEPT | WITHHELD) == WITHHELD {
            return Err(FormatError::new("topic record", "has unknown flags"));
        }
        let record = Self(bytes);
        let has_length = flags & USER == 0 || record.metadata_end() + USER_LENGTH_BYTES <= record.0.len();
        if !has_length || record.payload_at() >= record.0.len() {
            return Err(FormatError::new("topic record", "ends before its payload"));
        }
        if flags & EXPIRES == 0 && record.u64_at(EXPIRES_AT) != 0 {
            return Err(FormatError::new("topic record", "has an expiry that its flags deny"));
        }
        if std::str::from_utf8(&record.0[HEADER_BYTES..record.metadata_at()]).is_err() {
            return Err(FormatError::new("topic record", "has a publisher that is not UTF-8"));
        }
        if flags & USER != 0 && record.stored_user().is_none() {
            return Err(FormatError::new("topic record", "has a user that is not UTF-8"));
        }
        Ok(record)
    }

    /// The fixed-size fields.
    #[must_use]
    pub fn head(&self) -> RecordHead {
        let [_, content_bytes @ ..] = ((self.metadata_bytes().len() + self.payload_bytes().len()) as u32).to_be_bytes();
        RecordHead {
            content_bytes,
            revision: self.revision(),
            ordinal: self.ordinal(),
            created_revision: self.created_revision(),
            timestamp_us: self.timestamp_us(),
            expires_at_us: self.expires_at_us(),
            qos: self.qos(),
        }
    }

    /// Revision of the write.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.u64_at(REVISION_AT)
    }

    /// Place of the topic among the topics that its revision changed.
    #[must_use]
    pub fn ordinal(&self) -> u32 {
        u32::from_be_bytes(self.array_at(ORDINAL_AT))
    }

    /// The position of the write among all messages.
    #[must_use]
    pub fn position(&self) -> MessagePosition {
        MessagePosition {
            revision: self.revision(),
            ordinal: self.ordinal(),
        }
    }

    /// Revision of the write that created the topic after its last deletion.
    #[must_use]
    pub fn created_revision(&self) -> u64 {
        self.u64_at(CREATED_REVISION_AT)
    }

    /// When the value was true, microseconds since the Unix epoch.
    #[must_use]
    pub fn timestamp_us(&self) -> u64 {
        self.u64_at(TIMESTAMP_AT)
    }

    /// When the value is deleted, microseconds since the Unix epoch.
    #[must_use]
    pub fn expires_at_us(&self) -> Option<u64> {
        (self.0[FLAGS_AT] & EXPIRES != 0).then(|| self.u64_at(EXPIRES_AT))
    }

    /// QoS of the PUBLISH, 0 to 2: the maximum for deliveries of the value [MQTT-3.3.1-5].
    #[must_use]
    pub fn qos(&self) -> u8 {
        (self.0[FLAGS_AT] & !(USER | KEPT | WITHHELD)) >> QOS_SHIFT
    }

    /// Whether a keep rule has written it: it is a copy, or its message had no retain flag.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        self.0[FLAGS_AT] & KEPT != 0
    }

    /// Whether ordinary subscriptions do not get it as a retained message: a keep rule has made it of an event, which may be a command.
    #[must_use]
    pub fn is_withheld(&self) -> bool {
        self.0[FLAGS_AT] & WITHHELD != 0
    }

    /// Its metadata, with [`control::WITHHELD`] if that applies and has room.
    #[must_use]
    pub fn marked_metadata(&self) -> Metadata {
        let metadata = self.metadata();
        let marked = (self.is_withheld()).then(|| metadata.with_user_properties(&[control::WITHHELD]).ok());
        marked.flatten().unwrap_or(metadata)
    }

    /// Its mark.
    #[must_use]
    pub fn mark(&self) -> KeepMark {
        match (self.is_kept(), self.is_withheld()) {
            (false, _) => KeepMark::None,
            (true, false) => KeepMark::Kept,
            (true, true) => KeepMark::Withheld,
        }
    }

    /// The name of the alert that has written it.
    #[must_use]
    pub fn alert(&self) -> Option<&str> {
        crate::publisher::alert(&self.0[HEADER_BYTES..self.metadata_at()])
    }

    /// Client identifier or principal of the writer.
    #[must_use]
    pub fn publisher(&self) -> &str {
        crate::publisher::name(&self.0[HEADER_BYTES..self.metadata_at()])
    }

    /// The whole [field](crate::publisher).
    pub(crate) fn stored_publisher(&self) -> &str {
        // Checked by `parse`.
        std::str::from_utf8(&self.0[HEADER_BYTES..self.metadata_at()]).unwrap_or_default()
    }

    /// The whole [field](crate::publisher), as a slice of the record.
    #[must_use]
    pub fn publisher_bytes(&self) -> Bytes {
        self.slice(HEADER_BYTES..self.metadata_at())
    }

    /// The user who has written it, if that is known.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        self.stored_user()
            .or_else(|| crate::publisher::user(&self.0[HEADER_BYTES..self.metadata_at()]))
    }

    /// The user beside a publisher that does not name it, if the topic had a history then.
    fn stored_user(&self) -> Option<&str> {
        let name = self.0.get(self.metadata_end() + USER_LENGTH_BYTES..self.payload_at())?;
        std::str::from_utf8(name).ok()
    }

    /// The publisher's metadata; a slice of the record.
    #[must_use]
    pub fn metadata(&self) -> Metadata {
        Metadata::from_stored(self.slice(self.metadata_at()..self.metadata_end()))
    }

    /// The encoding of [`metadata`](Self::metadata).
    #[must_use]
    pub fn metadata_bytes(&self) -> &[u8] {
        &self.0[self.metadata_at()..self.metadata_end()]
    }

    /// The value; a slice of the record, never empty.
    #[must_use]
    pub fn payload(&self) -> Bytes {
        self.slice(self.payload_at()..self.0.len())
    }

    /// The bytes of the value, never empty.
    #[must_use]
    pub fn payload_bytes(&self) -> &[u8] {
        &self.0[self.payload_at()..]
    }

    /// The stored form.
    #[must_use]
    pub const fn as_bytes(&self) -> &Bytes {
        &self.0
    }

    fn metadata_at(&self) -> usize {
        HEADER_BYTES + usize::from(u16::from_be_bytes(self.array_at(PUBLISHER_LENGTH_AT)))
    }

    fn metadata_end(&self) -> usize {
        self.metadata_at() + usize::from(u16::from_be_bytes(self.array_at(METADATA_LENGTH_AT)))
    }

    fn payload_at(&self) -> usize {
        let end = self.metadata_end();
        match self.0[FLAGS_AT] & USER {
            0 => end,
            _ => end + USER_LENGTH_BYTES + usize::from(u16::from_be_bytes(self.array_at(end))),
        }
    }

    fn slice(&self, range: std::ops::Range<usize>) -> Bytes {
        if range.is_empty() {
            Bytes::new()
        } else {
            self.0.slice(range)
        }
    }

    fn u64_at(&self, at: usize) -> u64 {
        u64::from_be_bytes(self.array_at(at))
    }

    /// A field of fixed size, whose presence `parse` has checked.
    fn array_at<const N: usize>(&self, at: usize) -> [u8; N] {
        let mut array = [0; N];
        array.copy_from_slice(&self.0[at..at + N]);
        array
    }
}

impl std::fmt::Debug for TopicRecord {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TopicRecord")
            .field("revision", &self.revision())
            .field("ordinal", &self.ordinal())
            .field("created_revision", &self.created_revision())
            .field("timestamp_us", &self.timestamp_us())
            .field("expires_at_us", &self.expires_at_us())
            .field("qos", &self.qos())
            .field("publisher", &self.publisher())
            .field("metadata", &self.metadata())
            .field("payload_bytes", &self.payload_bytes().len())
            .finish()
    }
}

/// What a record says about the keep rule that has written it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeepMark {
    /// No rule has.
    None,
    /// It is [kept](TopicRecord::is_kept).
    Kept,
    /// It is also [withheld](TopicRecord::is_withheld).
    Withheld,
}

/// The parts of a [`TopicRecord`].
#[derive(Debug, Clone, Copy)]
pub struct RecordFields<'a> {
    /// Revision of the write.
    pub revision: u64,
    /// Place of the topic among the topics that the revision changed.
    pub ordinal: u32,
    /// Revision of the write that created the topic after its last deletion.
    pub created_revision: u64,
    /// When the value was true, microseconds since the Unix epoch.
    pub timestamp_us: u64,
    /// When the value is deleted, microseconds since the Unix epoch.
    pub expires_at_us: Option<u64>,
    /// QoS of the PUBLISH, 0 to 2.
    pub qos: u8,
    /// Client identifier or principal of the writer, UTF-8, at most 65,535 bytes.
    pub publisher: &'a [u8],
    /// The user who writes, at most 65,535 bytes.
    pub user: Option<&'a str>,
    /// The publisher's metadata.
    pub metadata: &'a Metadata,
    /// The value, not empty.
    pub payload: &'a [u8],
}

impl RecordFields<'_> {
    /// Creates the record, in its own buffer.
    ///
    /// # Panics
    /// If the payload is empty, the QoS above 2, or a name too long; in debug builds, if the publisher is not UTF-8.
    #[must_use]
    pub fn encode(&self) -> TopicRecord {
        self.encode_marked(KeepMark::None)
    }

    /// As [`encode`](Self::encode), with `mark`.
    ///
    /// # Panics
    /// As [`encode`](Self::encode).
    #[must_use]
    pub fn encode_marked(&self, mark: KeepMark) -> TopicRecord {
        let kept_flag = match mark {
            KeepMark::None => 0,
            KeepMark::Kept => KEPT,
            KeepMark::Withheld => KEPT | WITHHELD,
        };
        assert!(!self.payload.is_empty(), "a record has a payload");
        assert!(self.qos <= 2, "QoS {} does not exist", self.qos);
        debug_assert!(std::str::from_utf8(self.publisher).is_ok(), "a publisher is text");
        let metadata = self.metadata.as_bytes();
        let publisher_length = u16::try_from(self.publisher.len()).expect("a publisher is limited to 65,535 bytes");
        let metadata_length = u16::try_from(metadata.len()).expect("metadata is limited to 16 KiB");
        let (user_flag, user_bytes) = self.user.map_or((0, 0), |user| (USER, USER_LENGTH_BYTES + user.len()));
        let head_bytes = HEADER_BYTES + self.publisher.len() + metadata.len() + user_bytes;
        let fill = |mut bytes: &mut [u8]| {
            bytes.put_u8(VERSION);
            bytes.put_u8(u8::from(self.expires_at_us.is_some()) | self.qos << QOS_SHIFT | user_flag | kept_flag);
            bytes.put_u64(self.revision);
            bytes.put_u32(self.ordinal);
            bytes.put_u64(self.created_revision);
            bytes.put_u64(self.timestamp_us);
            bytes.put_u64(self.expires_at_us.unwrap_or(0));
            bytes.put_u16(publisher_length);
            bytes.put_u16(metadata_length);
            bytes.put_slice(self.publisher);
            bytes.put_slice(metadata);
            if let Some(user) = self.user {
                bytes.put_u16(u16::try_from(user.len()).expect("a name is limited to 65,535 bytes"));
                bytes.put_slice(user.as_bytes());
            }
            debug_assert!(bytes.is_empty());
        };
        TopicRecord(shared_buffer(head_bytes, fill, self.payload))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::metadata::MetadataBuilder;

    fn record(expires_at_us: Option<u64>) -> TopicRecord {
        let metadata = MetadataBuilder::new().content_type("a/b").build().unwrap();
        let fields = RecordFields {
            revision: 9,
            ordinal: 3,
            created_revision: 4,
            timestamp_us: 1_490_347_944_893_743,
            expires_at_us,
            qos: 1,
            publisher: b"probe",
            user: None,
            metadata: &metadata,
            payload: b"21.5",
        };
        fields.encode()
    }

    #[test]
    fn fields_come_back_as_they_went() {
        for expires_at_us in [None, Some(0), Some(u64::MAX)] {
            let record = TopicRecord::parse(record(expires_at_us).as_bytes().clone()).unwrap();
            assert_eq!(
                (record.revision(), record.ordinal(), record.created_revision()),
                (9, 3, 4)
            );
            assert_eq!(record.timestamp_us(), 1_490_347_944_893_743);
            assert_eq!(record.expires_at_us(), expires_at_us);
            assert_eq!((record.qos(), record.publisher()), (1, "probe"));
            assert_eq!(record.metadata().content_type(), Some("a/b"));
            assert_eq!(record.metadata().as_bytes(), record.metadata_bytes());
            assert_eq!(record.payload(), "21.5");
            assert_eq!(record.payload_bytes(), b"21.5");
        }
    }

    #[test]
    fn a_user_lies_between_metadata_and_payload() {
        let plain = record(None);
        let metadata = plain.metadata();
        let fields = RecordFields {
            revision: 9,
            ordinal: 3,
            created_revision: 4,
            timestamp_us: 5,
            expires_at_us: None,
            qos: 2,
            publisher: b"admin",
            user: Some("fitter"),
            metadata: &metadata,
            payload: b"7",
        };
        let bytes = fields.encode().as_bytes().clone();
        let record = TopicRecord::parse(bytes.clone()).unwrap();
        assert_eq!((plain.user(), record.user()), (None, Some("fitter")));
        assert_eq!(
            (record.qos(), record.publisher(), record.payload_bytes()),
            (2, "admin", &b"7"[..])
        );
        assert_eq!(record.metadata(), metadata);
        assert!((0..bytes.len()).all(|length| TopicRecord::parse(bytes.slice(..length)).is_err()));
    }

    #[test]
    fn records_of_every_size_come_back() {
        let metadata = Metadata::empty();
        for payload_bytes in 1..600 {
            let payload: Vec<u8> = (0..payload_bytes).map(|at| at as u8).collect();
            let fields = RecordFields {
                revision: 1,
                ordinal: 0,
                created_revision: 1,
                timestamp_us: 2,
                expires_at_us: None,
                qos: 0,
                publisher: b"",
                user: None,
                metadata: &metadata,
                payload: &payload,
            };
            let record = TopicRecord::parse(fields.encode().as_bytes().clone()).unwrap();
            assert_eq!(record.as_bytes().len(), HEADER_BYTES + payload_bytes);
            assert_eq!(record.payload_bytes(), payload);
        }
    }

    #[test]
    fn layout_is_as_documented() {
        let bytes = record(None).as_bytes().to_vec();
        assert_eq!(bytes[..2], [1, 0b010]);
        assert_eq!(bytes[2..14], [0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 3]);
        assert_eq!(bytes[38..47], *b"\x00\x05\x00\x06probe");
        assert_eq!(bytes[47..], *b"\x03\x00\x03a/b21.5");
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..100), version in any::<bool>()) {
            let mut bytes = bytes;
            if let (true, Some(first)) = (version, bytes.first_mut()) {
                *first = VERSION;
            }
            if let Ok(record) = TopicRecord::parse(Bytes::from(bytes)) {
                prop_assert!(!record.payload().is_empty());
                let _ = format!("{record:?}");
            }
        }

        #[test]
        fn every_cut_is_refused_or_shortens_the_payload(length in 0_usize..53) {
            let whole = record(Some(5));
            if let Ok(cut) = TopicRecord::parse(whole.as_bytes().slice(..length)) {
                prop_assert!(whole.payload_bytes().starts_with(cut.payload_bytes()));
            }
        }
    }
}
