//! A document while a command changes it. [`SyncState::save`] derives all other rows from the difference: contents, references to blobs,
//! indexes, totals and the use of quotas.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_128;

use super::SyncState;
use crate::keyspace::sync::{Database, Document, LostEdit, Subtree, Table, change_key, content_key, due_key};
use crate::keyspace::topic::stored_topic;
use crate::limits::{DOCUMENT_COST_BYTES, LOST_EDITS_MAX, REV_COST_BYTES};
use crate::position::MessagePosition;
use crate::state::ApplyError;
use crate::state::rows::Rows;
use crate::state::subtrees::Subtrees;
use crate::sync::{Content, Rev};
use crate::topic::TopicName;

/// A document and its database, with unsaved changes of both.
#[derive(Clone)]
pub(super) struct Draft {
    pub(super) database: Database,
    pub(super) topic: TopicName,
    pub(super) stored: Option<Document>,
    /// With an empty tree, the document is removed.
    pub(super) document: Document,
    /// The contents of the revisions that were added.
    pub(super) contents: BTreeMap<Rev, Content>,
}

impl Draft {
    /// The leaves that are live now.
    pub(super) fn live(&self) -> BTreeSet<Rev> {
        self.document.tree.live().cloned().collect()
    }

    /// The revision that is the value of the topic; `None` if a deletion wins.
    pub(super) fn live_winner(&self) -> Option<Rev> {
        self.document.tree.live().next().cloned()
    }

    /// Applies the closing rules after revisions were added, and lists the edits among `formerly_live` that have lost.
    pub(super) fn close(&mut self, formerly_live: BTreeSet<Rev>, closed_at_us: u64) {
        let Document { tree, lost, .. } = &mut self.document;
        tree.close_outdated();
        for rev in tree.lost_edits(formerly_live) {
            if lost.iter().all(|listed| listed.rev != rev) {
                lost.push(LostEdit { rev, closed_at_us });
            }
        }
        lost.retain(|lost| !tree.is_dismissed(&lost.rev));
        let unlisted = lost.drain(..lost.len().saturating_sub(LOST_EDITS_MAX)).count();
        self.database.discarded_count += (unlisted + tree.close_excess()) as u64;
    }
}

impl SyncState {
    pub(super) fn save(
        &mut self,
        rows: &mut Rows,
        subtrees: &mut Subtrees,
        mut draft: Draft,
    ) -> Result<(), ApplyError> {
        draft.document.tree.cut();
        if subtrees.counts_surplus(rows, &draft.topic) {
            let key = Table::Document.key_of(&draft.topic);
            subtrees.use_surplus(&draft.topic, &key, surplus_growth(rows, &draft)?);
        }
        self.save_contents(rows, &mut draft)?;
        let (database, document, old) = (&mut draft.database, &mut draft.document, draft.stored.as_ref());
        let exists = document.tree.winner().is_some();
        if exists && old.is_none_or(|old| old.tree.leaves().ne(document.tree.leaves())) {
            let first = MessagePosition::first_of(rows.revision());
            database.last = database.last.next().map_or(first, |next| next.max(first));
            (document.position, document.changed_at_us) = (database.last, rows.log_time_us());
        }
        document.due_us = document.next_due_us(&database.settings);
        let new = exists.then_some(&*document);
        if old != new {
            self.save_subtrees(rows, database, &draft.topic, old, new)?;
            let key = Table::Document.key_of(&draft.topic);
            let due = |document: &Document| Some(due_key(document.due_us?, &key));
            let conflict =
                |document: &Document| document.is_in_conflict().then(|| Table::Conflict.key_of(&draft.topic));
            self.move_row(rows, old.and_then(due), new.and_then(due), &Bytes::new());
            self.move_row(rows, old.and_then(conflict), new.and_then(conflict), &Bytes::new());
            database.conflict_count += u64::from(new.is_some_and(Document::is_in_conflict));
            database.conflict_count -= u64::from(old.is_some_and(Document::is_in_conflict));
            database.waiting_count += u64::from(new.is_some_and(|new| new.is_waiting));
            database.waiting_count -= u64::from(old.is_some_and(|old| old.is_waiting));
            rows.replace(key, old, new);
            self.store_database(rows, draft.database);
        }
        Ok(())
    }

    fn save_contents(&mut self, rows: &mut Rows, draft: &mut Draft) -> Result<(), ApplyError> {
        let old: BTreeSet<_> = draft.stored.iter().flat_map(Document::kept).collect();
        let new: BTreeSet<_> = draft.document.kept().collect();
        let mut bytes = draft.stored.as_ref().map_or(0, |stored| stored.bytes);
        for rev in new.difference(&old) {
            if let Some(content) = draft
                .contents
                .get(rev)
                .filter(|content| **content != Content::default())
            {
                rows.replace(content_key(&draft.topic, rev), None, Some(content));
                self.count_references(rows, content, 1)?;
                bytes += size_of_content(content);
            }
        }
        for rev in old.difference(&new) {
            let key = content_key(&draft.topic, rev);
            if let Some(content) = rows.load(&key)? {
                rows.replace(key, Some(&content), None);
                self.count_references(rows, &content, -1)?;
                bytes -= size_of_content(&content);
            }
        }
        draft.document.bytes = bytes;
        Ok(())
    }

    /// Updates the feed and the totals of each subtree above `topic`.
    fn save_subtrees(
        &mut self,
        rows: &mut Rows,
        database: &mut Database,
        topic: &TopicName,
        old: Option<&Document>,
        new: Option<&Document>,
    ) -> Result<(), ApplyError> {
        // Clients keep their copies of a topic that is skipped now, so they miss no deletion.
        let dropped = old.filter(|_| new.is_none() && database.holds(topic));
        let dropped = dropped.map(|old| old.position).unwrap_or_default();
        database.dropped_through = database.dropped_through.max(dropped);
        let stored = stored_topic(topic);
        for subtree in database.subtrees_of(topic) {
            let change = |document: &Document| change_key(&subtree, document.position);
            self.move_row(rows, old.map(change), new.map(change), &stored);
            let key = Table::Subtree.key_of(&subtree);
            let former = rows.load::<Subtree>(&key)?;
            let mut totals = former.unwrap_or_else(|| database.empty_subtree());
            let id = &topic.as_bytes()[subtree.len() + 1..];
            let [old, new] = [old, new].map(|document| document.map(|one| share_of(id, one)).unwrap_or_default());
            totals.live_count = totals.live_count + new.live_count - old.live_count;
            totals.deleted_count = totals.deleted_count + new.deleted_count - old.deleted_count;
            totals.bytes = totals.bytes + new.bytes - old.bytes;
            totals.digest = totals.digest.wrapping_add(new.digest).wrapping_sub(old.digest);
            totals.dropped_through = totals.dropped_through.max(dropped);
            let has_documents = totals.live_count + totals.deleted_count > 0;
            rows.replace(key, former.as_ref(), has_documents.then_some(&totals));
        }
        Ok(())
    }
}

/// The totals of a subtree in which `document` is alone. They do not depend on the name of the subtree.
fn share_of(id: &[u8], document: &Document) -> Subtree {
    let hash = |rev: &Rev| {
        let mut bytes = Vec::new();
        rev.encode(&mut bytes);
        bytes.extend(id);
        xxh3_128(&bytes)
    };
    Subtree {
        live_count: document.is_live().into(),
        deleted_count: (!document.is_live()).into(),
        bytes: document.bytes,
        digest: document.tree.live().map(hash).fold(0, u128::wrapping_add),
        ..Subtree::default()
    }
}

fn size_of_content(content: &Content) -> u64 {
    let attached: u64 = content.attachments.iter().map(|attachment| attachment.length).sum();
    content.value_bytes() + attached
}

/// The bytes by which saving `draft` changes the surplus of its document. Its tree must be cut.
pub(super) fn surplus_growth(rows: &mut Rows, draft: &Draft) -> Result<i64, ApplyError> {
    let old: BTreeSet<_> = draft.stored.iter().flat_map(Document::kept).collect();
    let new: BTreeSet<_> = draft.document.kept().collect();
    let (former_winner, winner) = (
        draft.stored.as_ref().and_then(|stored| stored.tree.live().next()),
        draft.document.tree.live().next(),
    );
    let mut growth = 0;
    for &rev in old.union(&new) {
        // Whether the document keeps the revision, and whether that wins.
        let before = old.contains(rev).then_some(former_winner == Some(rev));
        let after = new.contains(rev).then_some(winner == Some(rev));
        if before == after {
            continue;
        }
        // A revision that is stored already keeps its content, even if it has arrived again.
        let content = match before {
            Some(_) => rows.load::<Content>(&content_key(&draft.topic, rev))?,
            None => draft.contents.get(rev).cloned(),
        };
        let content = content.unwrap_or_default();
        let surplus = |role: Option<bool>| role.map_or(0, |is_winner| content.surplus(is_winner).cast_signed());
        growth += surplus(after) - surplus(before);
    }
    Ok(growth)
}

pub(super) fn open_draft(rows: &mut Rows, database: Database, topic: TopicName) -> Result<Draft, ApplyError> {
    let stored: Option<Document> = rows.load(&Table::Document.key_of(&topic))?;
    let document = stored.clone().unwrap_or_default();
    rows.add_read_bytes(DOCUMENT_COST_BYTES * database.subtrees_of(&topic).count());
    rows.add_read_bytes(REV_COST_BYTES * document.tree.revs().len());
    Ok(Draft {
        database,
        topic,
        stored,
        document,
        contents: BTreeMap::new(),
    })
}

/// The content of a leaf of `draft`.
pub(super) fn leaf_content(rows: &mut Rows, draft: &Draft, rev: &Rev) -> Result<Content, ApplyError> {
    match draft.contents.get(rev) {
        Some(content) => Ok(content.clone()),
        None => Ok(rows.load(&content_key(&draft.topic, rev))?.unwrap_or_default()),
    }
}
