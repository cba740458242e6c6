//! Reads databases and documents from a snapshot. Every error means that the store cannot be read or is damaged.

use bytes::Bytes;

use crate::keyspace::sync::{
    Database, Document, Local, Row, Subtree, Table, change_key, content_key, key_after, piece_key, position_of_key,
};
use crate::keyspace::topic::{STORED_SEPARATOR, STORED_SUBTREE_END, stored_topic, topic_of_stored};
use crate::keyspace::{FormatError, KeyKind};
use crate::position::MessagePosition;
use crate::state::StateSnapshot;
use crate::state::snapshot::damaged;
use crate::store::{Direction, RangeIter, StoreError, StoreSnapshot};
use crate::sync::{BlobId, Content, LocalKind, LocalName, Rev};
use crate::topic::TopicName;

type Result<T> = std::result::Result<T, StoreError>;

impl StateSnapshot {
    /// The document of `topic`, which may be behind.
    pub fn document(&self, topic: &TopicName) -> Result<Option<Document>> {
        match self.definitions.databases.holding(topic) {
            Some(_) => self.sync_row(&Table::Document.key_of(topic)),
            None => Ok(None),
        }
    }

    /// The content of a leaf or of a listed edit.
    pub fn content(&self, topic: &TopicName, rev: &Rev) -> Result<Content> {
        Ok(self.sync_row(&content_key(topic, rev))?.unwrap_or_default())
    }

    /// A piece of an attachment.
    pub fn piece(&self, blob: &BlobId, index: u32) -> Result<Option<Bytes>> {
        self.store.get(&piece_key(blob, index))
    }

    /// A `_local` document of `subtree`.
    pub fn local(&self, database: &Database, subtree: &TopicName, name: &LocalName) -> Result<Option<Local>> {
        let local = self.sync_row::<Local>(&name.key_in(subtree))?;
        Ok(local.filter(|local| local.is_valid_in(database)))
    }

    /// Subtree and name of the `_local` documents of [`LocalKind::Own`], in the order of their last writes.
    pub fn own_locals(&self, database: &Database) -> impl Iterator<Item = Result<(TopicName, LocalName)>> {
        let (lower, upper) = LocalKind::Own.by_age(&database.name);
        let rows = self.store.range(&lower, Some(&upper), Direction::Ascending);
        rows.map(|row| {
            LocalName::of_own_key(&row?.1)
                .ok_or(FormatError::new("key of a local document", "is malformed"))
                .map_err(damaged)
        })
    }

    /// The totals of `subtree`.
    pub fn subtree(&self, database: &Database, subtree: &TopicName) -> Result<Subtree> {
        let row = self.sync_row(&Table::Subtree.key_of(subtree))?;
        Ok(row.unwrap_or_else(|| database.empty_subtree()))
    }

    /// Whether the document of `topic` is behind, and does not wait for its pace yet.
    pub fn needs_revising(&self, topic: &TopicName) -> Result<bool> {
        let Some(database) = self.definitions.databases.holding(topic) else {
            return Ok(false);
        };
        let (document, revision) = match (self.document(topic)?, self.get(topic)?) {
            (None, record) => return Ok(record.is_some()),
            (Some(document), Some(record)) => (document, Some(record.revision())),
            (Some(document), None) => (document, self.tombstone(topic)?.map(|tombstone| tombstone.revision)),
        };
        Ok(!document.is_waiting && revision.is_some_and(|revision| document.is_behind(revision, database)))
    }

    /// The topics of `subtree` behind `after` that have a row of `kind`: a record or a tombstone.
    pub fn topics_beneath(
        &self,
        kind: KeyKind,
        subtree: &TopicName,
        after: &TopicName,
    ) -> impl Iterator<Item = Result<TopicName>> + use<'_> {
        let key = |topic, last| [&[kind as u8], &stored_topic(topic)[..], &[last]].concat();
        let rows = self.rows_between(&key(after, 0), &key(subtree, STORED_SUBTREE_END), Direction::Ascending);
        rows.map(|row| topic_of(&row?.0[1..]))
    }

    /// The latest change of each document of `subtree`, with `after < position <= through`.
    pub fn document_changes(
        &self,
        subtree: &TopicName,
        (after, through): (MessagePosition, MessagePosition),
        direction: Direction,
    ) -> impl Iterator<Item = Result<(MessagePosition, TopicName)>> + use<'_> {
        let [lower, upper] = [after, through].map(|position| key_after(&change_key(subtree, position)));
        self.rows_between(&lower, &upper, direction).map(|row| {
            let (key, stored) = row?;
            Ok((position_of_key(&key).map_err(damaged)?, topic_of(&stored)?))
        })
    }

    /// For each document of `subtree`, the stored form of its levels beneath it, with `lower <= levels < upper`.
    pub fn document_keys(
        &self,
        subtree: &TopicName,
        lower: &[u8],
        upper: &[u8],
        direction: Direction,
    ) -> impl Iterator<Item = Result<Vec<u8>>> + use<'_> {
        let start = Table::Document.key(&[&stored_topic(subtree), &[STORED_SEPARATOR]]);
        let rows = self.rows_between(&[&start, lower].concat(), &[&start, upper].concat(), direction);
        rows.map(move |row| Ok(row?.0[start.len()..].to_vec()))
    }

    /// The topics behind `after` whose documents are in conflict.
    pub fn conflicts(&self, after: Option<&TopicName>) -> impl Iterator<Item = Result<TopicName>> + use<'_> {
        let (first, end) = Table::Conflict.range();
        let lower = after.map_or(first, |topic| key_after(&Table::Conflict.key_of(topic)));
        let rows = self.rows_between(&lower, &end, Direction::Ascending);
        rows.map(|row| Table::Conflict.topic_of(&row?.0).map_err(damaged))
    }

    fn rows_between(&self, lower: &[u8], upper: &[u8], direction: Direction) -> RangeIter<'_> {
        match lower < upper {
            true => self.store.range(lower, Some(upper), direction),
            false => Box::new(std::iter::empty()),
        }
    }

    fn sync_row<T: Row>(&self, key: &[u8]) -> Result<Option<T>> {
        self.store
            .get(key)?
            .as_ref()
            .map(T::from_row)
            .transpose()
            .map_err(damaged)
    }
}

fn topic_of(stored: &[u8]) -> Result<TopicName> {
    topic_of_stored(stored).ok_or_else(|| damaged(FormatError::new("stored topic", "is invalid")))
}
