//! The *surplus* of a document: the bytes that it stores beside the value of its topic. These are its attachments, and the contents of
//! losing revisions, lost edits and deletions. Quotas count it with the values.

use bytes::Bytes;

use super::Subtrees;
use super::defaults::roots_of;
use crate::counter;
use crate::feature::COUNTS_DOCUMENTS;
use crate::keyspace::sync::{Document, Row, Table, content_key};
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
    let winner = match document.tree.live().next() {
        Some(rev) => rows.load::<Content>(&content_key(topic, rev))?,
        None => None,
    };
    Ok(document.bytes - winner.map_or(0, |content| content.value_bytes()))
}

/// The bounds `lower <= key < upper` of the documents of `root` and the topics beneath it. They follow the keys of all values.
pub(super) fn documents_range(root: &TopicName) -> (Bytes, Bytes) {
    let upper = Table::Document.key(&[&stored_topic(root), &[STORED_SUBTREE_END]]);
    (Table::Document.key_of(root), upper)
}

impl Subtrees {
    /// Whether a quota counts the surplus of the document at `topic`.
    pub(in crate::state) fn counts_surplus(&self, rows: &Rows, topic: &TopicName) -> bool {
        rows.level() >= COUNTS_DOCUMENTS && roots_of(topic).any(|root| self.quotas.contains_key(root))
    }

    /// Records that the surplus of the document at `topic` has grown by `bytes`.
    pub(in crate::state) fn use_surplus(&mut self, topic: &TopicName, bytes: i64) {
        if bytes == 0 {
            return;
        }
        let key = Table::Document.key_of(topic);
        for root in roots_of(topic) {
            if self.quotas.get(root).is_some_and(|row| row.has_counted(&key))
                && let Some(row) = self.quotas.get_mut(root)
            {
                row.bytes = counter::add_signed(row.bytes, bytes);
            }
        }
    }

    /// Lets the quotas of a state that has just reached [`COUNTS_DOCUMENTS`] count their documents. One that is still counting its
    /// values continues with its documents by itself.
    pub(in crate::state) fn begin_counting_documents(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        let roots = Vec::from_iter(self.quotas.keys().filter_map(|root| TopicName::parse(root).ok()));
        for root in roots {
            if let Some(row) = self.quotas.get_mut(root.as_str()) {
                row.uncounted.get_or_insert_with(|| documents_range(&root).0);
            }
        }
        self.count_quotas(rows)
    }

    /// Continues the count of the quota of `root`, if it has reached the documents.
    pub(super) fn count_documents(&mut self, rows: &mut Rows, root: &TopicName) -> Result<(), ApplyError> {
        let uncounted = self.quotas.get(root.as_str()).and_then(|row| row.uncounted.clone());
        let Some(lower) = uncounted.filter(|key| Table::Document.rest(key).is_some() && !rows.is_exhausted()) else {
            return Ok(());
        };
        // The search is work even if it finds nothing: a cluster can have thousands of quotas.
        rows.add_read_bytes(DOCUMENT_COST_BYTES);
        let (mut bytes, mut uncounted) = (0, None);
        let (snapshot, (_, upper)) = (rows.layer().settled_snapshot(), documents_range(root));
        for stored in snapshot.range(&lower, Some(&upper), Direction::Ascending) {
            let (key, value) = stored?;
            if rows.is_exhausted() {
                uncounted = Some(Bytes::copy_from_slice(&key));
                break;
            }
            rows.add_read_bytes(DOCUMENT_COST_BYTES + value.len());
            bytes += stored_surplus(rows, &Table::Document.topic_of(&key)?, &Document::from_row(&value)?)?;
        }
        if let Some(row) = self.quotas.get_mut(root.as_str()) {
            (row.bytes, row.uncounted) = (row.bytes + bytes, uncounted);
        }
        Ok(())
    }
}
