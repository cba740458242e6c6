//! The content of a revision.
//!
//! ```text
//! content     expires u8 | expires_at_us u64 if 1 | metadata | length u32 | payload | count u16 | attachment*
//! attachment  name | content type | revpos u64 | length u64 | MD5 | SHA-256
//! ```

use bytes::Bytes;

use crate::limits::BLOB_PIECE_BYTES;
use crate::metadata::Metadata;
use crate::wire::{DecodeError, FieldReader, put_count, put_field, put_long_field, put_option};

/// Size of the numbers and digests of an attachment.
const ATTACHMENT_FIELD_BYTES: u64 = 64;

/// SHA-256 of the bytes of an attachment. Equal attachments are stored once.
pub type BlobId = [u8; 32];

/// The content of a revision. The default is that of a deletion without members.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Content {
    /// The payload of the topic while this revision wins. Only that of a deletion may be empty.
    pub payload: Bytes,
    /// Its metadata.
    pub metadata: Metadata,
    /// When a value expires, microseconds since the Unix epoch. An edit keeps it without effect.
    pub expires_at_us: Option<u64>,
    /// In the order in which the client sent them. MQTT and `/v1` do not show them.
    pub attachments: Vec<Attachment>,
}

/// A file that belongs to a revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attachment {
    /// Unique within the revision.
    pub name: String,
    /// Its media type.
    pub content_type: String,
    /// The generation that added it.
    pub revpos: u64,
    /// Size, bytes.
    pub length: u64,
    /// The digest that clients compare.
    pub md5: [u8; 16],
    /// Its stored bytes.
    pub blob: BlobId,
}

impl Content {
    /// Approximate size in a command, bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let of_attachment = |one: &Attachment| size_of::<Attachment>() + one.name.len() + one.content_type.len();
        self.payload.len() + self.metadata.as_bytes().len() + self.attachments.iter().map(of_attachment).sum::<usize>()
    }

    /// Size of its payload and metadata, bytes.
    #[must_use]
    pub fn value_bytes(&self) -> u64 {
        (self.payload.len() + self.metadata.as_bytes().len()) as u64
    }

    /// The bytes that quotas count for it beside the value of its topic, which is its own if it `is_winner`.
    pub(crate) fn surplus(&self, is_winner: bool) -> u64 {
        let of_attachment =
            |one: &Attachment| one.length + (one.name.len() + one.content_type.len()) as u64 + ATTACHMENT_FIELD_BYTES;
        let attached: u64 = self.attachments.iter().map(of_attachment).sum();
        attached + if is_winner { 0 } else { self.value_bytes() }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_option(out, self.expires_at_us, |at, out| out.extend(at.to_be_bytes()));
        put_field(out, self.metadata.as_bytes());
        put_long_field(out, &self.payload);
        put_count(out, self.attachments.len());
        for attachment in &self.attachments {
            put_field(out, attachment.name.as_bytes());
            put_field(out, attachment.content_type.as_bytes());
            out.extend(attachment.revpos.to_be_bytes());
            out.extend(attachment.length.to_be_bytes());
            out.extend(attachment.md5.iter().chain(&attachment.blob));
        }
    }

    pub(crate) fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            expires_at_us: reader.option(FieldReader::u64)?,
            metadata: reader.metadata()?,
            payload: reader.long_field()?,
            attachments: reader.list(|reader| {
                Ok(Attachment {
                    name: reader.text()?,
                    content_type: reader.text()?,
                    revpos: reader.u64()?,
                    length: reader.u64()?,
                    md5: reader.array()?,
                    blob: reader.array()?,
                })
            })?,
        })
    }
}

impl Attachment {
    /// Number of pieces in which it is stored; 0 if it is empty.
    #[must_use]
    pub const fn piece_count(&self) -> u32 {
        self.length.div_ceil(BLOB_PIECE_BYTES as u64) as u32
    }
}
