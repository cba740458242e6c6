//! Turns a document of a request into the revision that a command carries, and stores its attachments.

use std::io::BufRead;

use banyan_core::command::{DocumentWrite, IncomingRev, SyncChange};
use banyan_core::limits::BLOB_PIECE_BYTES;
use banyan_core::security::Action;
use banyan_core::state::SyncRefusal;
use banyan_core::sync::{Attachment, Rev, RevId};
use banyan_core::topic::TopicName;
use banyan_couch::{Attached, Incoming, Scanner, digest_of, edit_rev, id, mapping};
use banyan_outbound::spool::Spool;
use bytes::Bytes;
use futures_util::future::try_join_all;
use md5::{Digest, Md5};

use super::error::{CouchError, Result};
use super::scope::Scope;
use crate::request::message::refuse_too_large;

/// JSON needs up to this many bytes for one byte of a payload.
const ESCAPE_BYTES_MAX: usize = 6;
/// Pieces of an attachment that are proposed together.
const PIECES_IN_FLIGHT: u32 = 4;

/// Writes the documents of one request.
pub(super) struct DocumentWriter<'a> {
    pub(super) scope: &'a Scope,
    pub(super) body: &'a Spool,
    /// `new_edits`: documents name their parent, and get their revision here.
    pub(super) makes_edits: bool,
}

impl DocumentWriter<'_> {
    pub(super) fn read(&self, scanner: &mut Scanner<impl BufRead>) -> Result<Incoming> {
        let bytes_max = self.scope.http.settings.packet_bytes_max as usize * ESCAPE_BYTES_MAX;
        Ok(Incoming::read(scanner, bytes_max)?)
    }

    /// The id of `document`. An edit without one gets a random one.
    pub(super) fn id_of(&self, document: &Incoming) -> String {
        let random = || self.makes_edits.then(|| self.scope.random_id());
        document.id.clone().or_else(random).unwrap_or_default()
    }

    pub(super) async fn prepare(&self, id: &str, mut document: Incoming) -> Result<(TopicName, IncomingRev)> {
        let (topic, is_live) = (id::topic_of(&self.scope.root, id)?, document.is_live);
        let http = &self.scope.http;
        http.require(if is_live { Action::Put } else { Action::Delete }, &topic)?;
        http.require(Action::Read, &topic)?;
        document.problem.take().map_or(Ok(()), Err)?;
        let path = document.path()?;
        let mut content = match &path {
            Some((rev, _)) if !self.makes_edits && rev.value_time_us().is_some() => {
                mapping::content_of_value(&document.members, is_live)?
            }
            _ => mapping::content_of(&document.members, is_live)?,
        };
        refuse_too_large(&http.requester(), &topic, &content.metadata, &content.payload).map_err(|_| {
let (bytes, limit) = (content.bytes(), http.settings.packet_bytes_max);
CouchError::too_large(format!("the document has {bytes} bytes, and with its id must fit into a packet of {limit}; move large parts into attachments"))
})?;
        let (rev, ancestors) = if self.makes_edits {
            let parent = match path {
                Some((parent, _)) => Some(parent),
                None => self.deletion_of(id).await?,
            };
            let generation = parent.as_ref().map_or(1, |parent| parent.generation + 1);
            content.attachments = self
                .attach(&topic, &document.attachments, generation, parent.as_slice())
                .await?;
            let rev = edit_rev(parent.as_ref(), is_live, &document.members, &content.attachments)?;
            (rev, parent.into_iter().map(|parent| parent.id).collect())
        } else {
            let needs_rev = || CouchError::bad_request("with new_edits=false, a document needs `_rev` or `_revisions`");
            path.ok_or_else(needs_rev)?
        };
        let generation_max = Rev::written_generation_max(http.service.log_time_us());
        if rev.generation > generation_max {
            let reason = format!("the generation of a revision must not exceed {generation_max}");
            return Err(CouchError::bad_request(reason));
        }
        if !self.makes_edits && !ancestors.iter().chain([&rev.id]).all(RevId::is_portable) {
            return Err(CouchError::bad_request(
                "invalid revision: an id of 32 characters must be hexadecimal",
            ));
        }
        let mut incoming = IncomingRev {
            rev,
            ancestors,
            is_live,
            content,
        };
        if !self.makes_edits {
            let (generation, path) = (incoming.rev.generation, Vec::from_iter(incoming.path()));
            incoming.content.attachments = self.attach(&topic, &document.attachments, generation, &path).await?;
        }
        Ok((topic, incoming))
    }

    /// Commits one edit, or any number of revisions from another database.
    pub(super) async fn commit(&self, topic: TopicName, mut revs: Vec<IncomingRev>) -> Result<()> {
        let write = match revs.pop_if(|_| self.makes_edits) {
            Some(edit) => DocumentWrite::Edit(edit),
            None => DocumentWrite::Merge(revs),
        };
        let publisher = self.scope.http.publisher();
        self.scope.change(topic, SyncChange::Write { publisher, write }).await
    }

    /// The parent of an edit that names none: the deletion of a former document.
    async fn deletion_of(&self, id: &str) -> Result<Option<Rev>> {
        if self.scope.snapshot()?.find(id)?.is_none() {
            return Ok(None);
        }
        let found = self.scope.revised_snapshot(&[id]).await?.find(id)?;
        match found.as_ref().and_then(|found| found.tree.winner()) {
            Some(winner) if winner.is_live => Err(SyncRefusal::Conflict.into()),
            winner => Ok(winner.map(|deletion| deletion.rev.clone())),
        }
    }

    /// The attachments of a revision of `generation` that continues `path`.
    async fn attach(
        &self,
        topic: &TopicName,
        sent: &[Attached],
        generation: u64,
        path: &[Rev],
    ) -> Result<Vec<Attachment>> {
        let stored = if sent.is_empty() {
            Vec::new()
        } else {
            self.stored_attachments(topic, path)?
        };
        let mut attachments = Vec::new();
        for attached in sent {
            // Limits the memory of all requests together.
            let _turn = self.scope.http.uploads.take(&self.scope.http.access).await;
            let bytes_max = self.scope.http.settings.attachment_bytes_max;
            let Some(bytes) = attached.decode(bytes_max, |range| self.body.read(range).map_err(CouchError::from))?
            else {
                attachments.push(resolve_stub(attached, &stored)?);
                continue;
            };
            let hash = ring::digest::digest(&ring::digest::SHA256, &bytes);
            let mut attachment = Attachment {
                name: attached.name.clone(),
                content_type: attached
                    .content_type
                    .as_deref()
                    .unwrap_or("application/octet-stream")
                    .to_owned(),
                revpos: attached.revpos.filter(|_| !self.makes_edits).unwrap_or(generation),
                length: bytes.len() as u64,
                md5: Md5::digest(&bytes).into(),
                blob: hash.as_ref().try_into().unwrap_or_default(),
            };
            // With an older `revpos`, replicators would leave the new bytes out.
            let is_replaced = |known: &Attachment| {
                known.name == attachment.name && known.blob != attachment.blob && known.revpos >= attachment.revpos
            };
            if stored
                .iter()
                .any(|(known, is_inherited)| *is_inherited && is_replaced(known))
            {
                attachment.revpos = generation;
            }
            // PouchDB sends all attachments with every revision.
            if stored.iter().all(|(known, _)| known.blob != attachment.blob) {
                self.upload(topic, &attachment, bytes.into()).await?;
            }
            attachments.push(attachment);
        }
        Ok(attachments)
    }

    /// The attachments of the leaves that a new revision may share them with, and whether their leaf lies on its `path`.
    fn stored_attachments(&self, topic: &TopicName, path: &[Rev]) -> Result<Vec<(Attachment, bool)>> {
        let snapshot = self.scope.snapshot()?.state;
        let tree = snapshot.document(topic)?.unwrap_or_default().tree;
        let ancestor = path.iter().find(|rev| tree.leaf(rev).is_some());
        if self.makes_edits && ancestor != path.first() {
            return Err(SyncRefusal::Conflict.into());
        }
        let mut stored = Vec::new();
        for rev in ancestor
            .into_iter()
            .chain(tree.live().filter(|rev| Some(*rev) != ancestor))
        {
            let attachments = snapshot.content(topic, rev)?.attachments.into_iter();
            stored.extend(attachments.map(|attachment| (attachment, Some(rev) == ancestor)));
        }
        Ok(stored)
    }

    async fn upload(&self, topic: &TopicName, attachment: &Attachment, mut rest: Bytes) -> Result<()> {
        let (blob, count) = (attachment.blob, attachment.piece_count());
        for first in (0..count).step_by(PIECES_IN_FLIGHT as usize) {
            let pieces = (first..count.min(first + PIECES_IN_FLIGHT)).map(|index| {
                let bytes = rest.split_to(rest.len().min(BLOB_PIECE_BYTES));
                self.scope
                    .change(topic.clone(), SyncChange::PutPiece { blob, index, bytes })
            });
            try_join_all(pieces).await?;
        }
        Ok(())
    }
}

/// The stored attachment that `stub` means: one with its digest, or else that of the ancestor with its name. CouchDB's digests of
/// compressed attachments differ from ours.
fn resolve_stub(stub: &Attached, stored: &[(Attachment, bool)]) -> Result<Attachment> {
    let named = || stored.iter().filter(|(known, _)| known.name == stub.name);
    let by_digest = named().find(|(known, _)| stub.digest == Some(digest_of(known)));
    let has_revpos = |known: &Attachment| stub.revpos.is_none_or(|revpos| revpos == known.revpos);
    let found = by_digest.or_else(|| named().find(|(known, is_inherited)| *is_inherited && has_revpos(known)));
    Ok(found.ok_or(SyncRefusal::MissingAttachment)?.0.clone())
}
