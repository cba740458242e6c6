//! The bytes of attachments.
//!
//! ```text
//! blob  pieces u32 | references u64 | touched at u64
//! ```

use bytes::Bytes;

use super::{Row, Table};
use crate::limits::UNUSED_BLOB_AGE_US;
use crate::sync::BlobId;
use crate::wire::{DecodeError, FieldReader, put_numbers};

/// Bytes that one or more attachments have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Blob {
    /// Number of stored pieces, from the first on.
    pub piece_count: u32,
    /// Number of attachments in stored contents that name it.
    pub references: u64,
    /// Log time of its last change.
    pub touched_at_us: u64,
}

impl Blob {
    /// When it is removed.
    pub(crate) fn due_us(&self) -> Option<u64> {
        (self.references == 0).then(|| self.touched_at_us + UNUSED_BLOB_AGE_US)
    }
}

/// Key of a blob.
#[must_use]
pub fn blob_key(blob: &BlobId) -> Bytes {
    Table::Blob.key(&[blob])
}

/// Key of one of its pieces.
#[must_use]
pub fn piece_key(blob: &BlobId, index: u32) -> Bytes {
    Table::Piece.key(&[blob, &index.to_be_bytes()])
}

impl Row for Blob {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend(self.piece_count.to_be_bytes());
        put_numbers(out, &[self.references, self.touched_at_us]);
    }

    fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            piece_count: reader.u32()?,
            references: reader.u64()?,
            touched_at_us: reader.u64()?,
        })
    }
}
