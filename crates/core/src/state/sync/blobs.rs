//! Stores the bytes of attachments in pieces, before the revision that names them, and counts their references.

use bytes::Bytes;

use super::{SyncRefusal, SyncState};
use crate::counter;
use crate::keyspace::sync::{Blob, Document, Table, blob_key, due_key, piece_key};
use crate::limits::BLOB_PIECE_BYTES;
use crate::state::rows::Rows;
use crate::state::subtrees::Planned;
use crate::state::write::Writer;
use crate::state::{ApplyError, Outcome};
use crate::sync::{BlobId, Content};
use crate::topic::TopicName;

impl SyncState {
    pub(super) fn put_piece(
        &mut self,
        rows: &mut Rows,
        id: &BlobId,
        index: u32,
        bytes: &[u8],
    ) -> Result<Outcome, ApplyError> {
        let old = rows.load::<Blob>(&blob_key(id))?;
        let mut blob = old.unwrap_or_default();
        if index > blob.piece_count {
            return Ok(SyncRefusal::MissingAttachment.into());
        }
        if index == blob.piece_count {
            // A copy, which does not keep the log entry in memory.
            rows.replace_row(piece_key(id, index), None, Some(Bytes::copy_from_slice(bytes)));
            blob.piece_count += 1;
        }
        blob.touched_at_us = rows.log_time_us();
        self.replace_blob(rows, id, old, Some(blob));
        Ok(Outcome::Done)
    }

    /// Adds `difference` to the references of the blobs of `content`.
    pub(super) fn count_references(
        &mut self,
        rows: &mut Rows,
        content: &Content,
        difference: i64,
    ) -> Result<(), ApplyError> {
        for attachment in &content.attachments {
            let old = rows.load::<Blob>(&blob_key(&attachment.blob))?;
            let new = old.map(|old| Blob {
                references: counter::add_signed(old.references, difference),
                touched_at_us: rows.log_time_us(),
                ..old
            });
            self.replace_blob(rows, &attachment.blob, old, new);
        }
        Ok(())
    }

    /// Removes pieces of an unused blob from its end, as many as the entry allows, and the blob with the last one.
    pub(super) fn shrink_blob(&mut self, rows: &mut Rows, id: &BlobId) -> Result<(), ApplyError> {
        let old = rows.load::<Blob>(&blob_key(id))?;
        let Some(mut blob) = old.filter(|blob| blob.references == 0) else {
            return Ok(());
        };
        while blob.piece_count > 0 && !rows.is_exhausted() {
            blob.piece_count -= 1;
            let key = piece_key(id, blob.piece_count);
            let piece = rows.read(&key)?;
            rows.replace_row(key, piece, None);
        }
        self.replace_blob(rows, id, old, (blob.piece_count > 0).then_some(blob));
        Ok(())
    }

    fn replace_blob(&mut self, rows: &mut Rows, id: &BlobId, old: Option<Blob>, new: Option<Blob>) {
        let key = blob_key(id);
        let due = |blob: Blob| Some(due_key(blob.due_us()?, &key));
        self.move_row(rows, old.and_then(due), new.and_then(due), &Bytes::new());
        rows.replace(key, old.as_ref(), new.as_ref());
    }
}

/// The outcome of a piece with which its attachment exceeds a quota, even if it replaces all that `topic` has. Otherwise the attachments
/// of refused revisions would be stored for an hour.
pub(super) fn refusal_of_piece(
    writer: &mut Writer<'_>,
    topic: &TopicName,
    index: u32,
    bytes: &[u8],
) -> Result<Option<Outcome>, ApplyError> {
    if !writer.subtrees.counts_surplus(writer.rows, topic) {
        return Ok(None);
    }
    let length = u64::from(index) * BLOB_PIECE_BYTES as u64 + bytes.len() as u64;
    let document = writer.rows.load::<Document>(&Table::Document.key_of(topic))?;
    let growth = length.cast_signed() - document.map_or(0, |document| document.bytes).cast_signed();
    writer.subtrees.quota_refusal(writer.rows, writer.topics, || {
        vec![Planned::surplus(topic, growth), Planned::certain(topic, None)]
    })
}

/// Whether all attachments of `content` are stored completely.
pub(super) fn has_blobs(rows: &mut Rows, content: &Content) -> Result<bool, ApplyError> {
    for attachment in &content.attachments {
        let blob = rows.load::<Blob>(&blob_key(&attachment.blob))?.unwrap_or_default();
        if u64::from(blob.piece_count) != attachment.length.div_ceil(BLOB_PIECE_BYTES as u64) {
            return Ok(false);
        }
    }
    Ok(true)
}
