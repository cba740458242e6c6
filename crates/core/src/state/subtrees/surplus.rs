//! The *surplus* of a synced database: the bytes that it stores beside the values of its topics. These are attachments, `_local`
//! documents, and the contents of losing revisions, lost edits and deletions. Quotas count it with the values.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::Subtrees;
use super::defaults::roots_of;
use crate::counter;
use crate::feature::COUNTS_DOCUMENTS;
use crate::keyspace::sync::{Document, Local, Row, Table, content_key, local_ranges};
use crate::keyspace::topic::{STORED_SUBTREE_END, stored_topic};
use crate::limits::DOCUMENT_COST_BYTES;
use crate::state::ApplyError;
use crate::state::rows::Rows;
use crate::store::{Direction, StoreSnapshot};
use crate::sync::Content;
use crate::topic::TopicName;

/// The surplus of `document`, whose contents are stored.
pub(in crate::state) fn stored_surplus(
    rows: &mut Rows,
    topic: &TopicName,
    document: &Document,
) -> Result<u64, ApplyError> {
    let (winner, mut bytes) = (document.tree.live().next(), 0);
    for rev in BTreeSet::from_iter(document.kept()) {
        let content = rows.load::<Content>(&content_key(topic, rev))?;
        bytes += content.map_or(0, |content| content.surplus(winner == Some(rev)));
    }
    Ok(bytes)
}

/// The bounds `lower <= key < upper` of the rows with a surplus, at `root` and beneath it: documents, and then `_local` documents. They
/// follow the keys of all values.
fn surplus_ranges(root: &TopicName) -> [(Bytes, Bytes); 3] {
    let upper = Table::Document.key(&[&stored_topic(root), &[STORED_SUBTREE_END]]);
    let [beneath, own] = local_ranges(root);
    [(Table::Document.key_of(root), upper), beneath, own]
}

impl Subtrees {
    /// Whether a quota counts the surplus at `topic`.
    pub(in crate::state) fn counts_surplus(&self, rows: &Rows, topic: &TopicName) -> bool {
        rows.level() >= COUNTS_DOCUMENTS && roots_of(topic).any(|root| self.quotas.contains_key(root))
    }

    /// Records that the surplus of the row with `key`, which belongs to `topic`, has grown by `bytes`.
    pub(in crate::state) fn use_surplus(&mut self, topic: &TopicName, key: &[u8], bytes: i64) {
        for root in roots_of(topic).filter(|_| bytes != 0) {
            if self.quotas.get(root).is_some_and(|row| row.has_counted(key))
                && let Some(row) = self.quotas.get_mut(root)
            {
                row.bytes = counter::add_signed(row.bytes, bytes);
            }
        }
    }

    /// Whether the use of each quota above `topic` is below twice its limit. That reserve is for checkpoints, without which a client
    /// could neither read a full database nor delete from it.
    pub(in crate::state) fn has_reserve(&self, topic: &TopicName) -> bool {
        let mut quotas = roots_of(topic).filter_map(|root| self.quotas.get(root));
        quotas.all(|row| row.quota.bytes.is_none_or(|limit| row.bytes / 2 < limit.get()))
    }

    /// Lets the quotas of a state that has just reached [`COUNTS_DOCUMENTS`] count their documents. One that is still counting its
    /// values continues with its documents by itself.
    pub(in crate::state) fn begin_counting_documents(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        let roots = Vec::from_iter(self.quotas.keys().filter_map(|root| TopicName::parse(root).ok()));
        for root in roots {
            if let Some(row) = self.quotas.get_mut(root.as_str()) {
                row.uncounted.get_or_insert_with(|| Table::Document.key_of(&root));
            }
        }
        self.count_quotas(rows)
    }

    /// Continues the count of the quota of `root`, if it has reached the documents.
    pub(super) fn count_documents(&mut self, rows: &mut Rows, root: &TopicName) -> Result<(), ApplyError> {
        let uncounted = self.quotas.get(root.as_str()).and_then(|row| row.uncounted.clone());
        let Some(next) = uncounted.filter(|key| *key >= Table::Document.key_of(root) && !rows.is_exhausted()) else {
            return Ok(());
        };
        // The search is work even if it finds nothing: a cluster can have thousands of quotas.
        rows.add_read_bytes(DOCUMENT_COST_BYTES);
        let (mut bytes, mut uncounted) = (0, None);
        let (snapshot, ranges) = (rows.layer().settled_snapshot(), surplus_ranges(root));
        let remaining = ranges.iter().filter(|(_, upper)| next < *upper);
        for stored in
            remaining.flat_map(|(lower, upper)| snapshot.range(lower.max(&next), Some(upper), Direction::Ascending))
        {
            let (key, value) = stored?;
            if rows.is_exhausted() {
                uncounted = Some(Bytes::copy_from_slice(&key));
                break;
            }
            rows.add_read_bytes(DOCUMENT_COST_BYTES + value.len());
            bytes += match Table::Local.rest(&key) {
                Some(_) => Local::from_row(&value)?.surplus(&key),
                None => stored_surplus(rows, &Table::Document.topic_of(&key)?, &Document::from_row(&value)?)?,
            };
        }
        if let Some(row) = self.quotas.get_mut(root.as_str()) {
            (row.bytes, row.uncounted) = (row.bytes + bytes, uncounted);
        }
        Ok(())
    }
}
