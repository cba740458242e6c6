//! The leader's housekeeping for databases: paced revisions, old deletions and lost edits, unused blobs, and the *sweep* over all
//! documents after a database was set or dropped. Each entry does a bounded part of it.

use bytes::Bytes;

use super::draft::open_draft;
use super::revise::{Urgency, has_orphaned_surplus, revise};
use super::{SyncState, visit_rows};
use crate::command::{Condition, Delete, DeleteFilter};
use crate::keyspace::sync::{Database, Document, Phase, Table, due_key, key_of_due};
use crate::keyspace::{topic_key, topic_of_key};
use crate::limits::{DELETE_FILTER_TOPICS_MAX, LOST_EDIT_AGE_US};
use crate::metadata::Metadata;
use crate::state::former::BOUNDS_WORK;
use crate::state::rows::{ROW_WORK, Rows};
use crate::state::subtrees::Subtrees;
use crate::state::topics::{Search, Topics};
use crate::state::write::{Visibility, Writer};
use crate::state::{Applied, ApplyError, Outcome, State};
use crate::store::StoreError;
use crate::topic::{TopicFilter, TopicName};

impl SyncState {
    /// The bounds of the rows that are due at `now_us`, if there are any.
    fn due_rows(&mut self, rows: &Rows, now_us: u64) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        let upper = due_key(now_us.saturating_add(1), &[]);
        if self.due_front >= upper {
            return Ok(None);
        }
        let first = rows
            .first_row(&self.due_front, &upper)?
            .map(|(key, _)| Bytes::copy_from_slice(&key));
        self.due_front = first.as_ref().unwrap_or(&upper).clone();
        Ok(first.map(|first| (first, upper)))
    }

    /// Must be called with the key of each new row of due work. Ignores other keys.
    pub(super) fn note_due(&mut self, key: &Bytes) {
        if Table::Due.rest(key).is_some() && *key < self.due_front {
            self.due_front = key.clone();
        }
    }

    fn next_to_sweep(&self) -> Option<TopicName> {
        let has_work = |database: &&Database| database.sweep.is_some() || database.phase != Phase::Open;
        self.databases
            .0
            .values()
            .find(has_work)
            .map(|database| database.name.clone())
    }

    /// Brings the document with `key` up to date with the time and with its database.
    fn tend_document(
        &mut self,
        rows: &mut Rows,
        topics: &Topics,
        subtrees: &mut Subtrees,
        key: &[u8],
    ) -> Result<(), ApplyError> {
        let topic = Table::Document.topic_of(key)?;
        let Some(database) = topic.ancestors().find_map(|name| self.databases.0.get(&name).cloned()) else {
            return Err(StoreError(format!("the document {topic} has no database")).into());
        };
        let is_wanted = database.phase == Phase::Open && database.holds(&topic);
        let mut draft = open_draft(rows, database, topic)?;
        let (document, now_us) = (&mut draft.document, rows.log_time_us());
        document
            .lost
            .retain(|lost| lost.closed_at_us + LOST_EDIT_AGE_US > now_us);
        let ends_at_us = document.ends_at_us(&draft.database.settings);
        if !is_wanted || ends_at_us.is_some_and(|at_us| at_us <= now_us) {
            *document = Document::default();
        } else if has_orphaned_surplus(rows, topics, subtrees, &draft.topic, document)? {
            revise(rows, topics, &mut draft, Urgency::Now)?;
        } else if document.is_waiting {
            revise(rows, topics, &mut draft, Urgency::Paced)?;
        }
        self.save(rows, subtrees, draft)
    }

    pub(in crate::state) fn tend(&mut self, writer: &mut Writer<'_>, applied: &mut Applied) -> Result<(), ApplyError> {
        if let Some(due) = self.due_rows(writer.rows, writer.rows.log_time_us())? {
            visit_rows(writer.rows, due, |rows, key, _| {
                let key = key_of_due(&key)?;
                match Table::Blob.rest(key).and_then(|id| id.try_into().ok()) {
                    Some(blob) => self.shrink_blob(rows, blob),
                    None => self.tend_document(rows, writer.topics, writer.subtrees, key),
                }
            })?;
        }
        match self.next_to_sweep() {
            Some(name) => self.sweep(writer, &name, applied),
            None => Ok(()),
        }
    }

    /// Continues the sweep of the database `name`, if it has one.
    pub(super) fn sweep(
        &mut self,
        writer: &mut Writer<'_>,
        name: &TopicName,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        if writer.rows.level() >= BOUNDS_WORK && !self.sweep_topics(writer, name, applied)? {
            return Ok(());
        }
        let mut next = self.databases.0.get(name).and_then(|database| database.sweep.clone());
        if let Some(lower) = next {
            let (_, upper) = Table::Document.range_beneath(name);
            next = visit_rows(writer.rows, (lower, upper), |rows, key, _| {
                self.tend_document(rows, writer.topics, writer.subtrees, &key)
            })?;
        }
        let Some(mut database) = self.databases.0.get(name).cloned() else {
            return Ok(());
        };
        database.sweep = next;
        if database.phase == Phase::DeletingTopics && delete_topics(writer, &database, applied)? {
            database.phase = Phase::Dropping;
        }
        if database.phase == Phase::Dropping {
            self.remove_locals(writer.rows, writer.subtrees, &mut database)?;
        }
        match (database.phase, &database.sweep, database.local_count) {
            (Phase::Dropping, None, 0) => self.remove_database(writer.rows, name),
            _ => self.store_database(writer.rows, database),
        }
        Ok(())
    }

    /// Deletes the next topics of a database that is dropped with them, except those written since. Returns whether none remain.
    /// Meanwhile its `sweep` is the key of the last topic that was examined.
    fn sweep_topics(
        &mut self,
        writer: &mut Writer<'_>,
        name: &TopicName,
        applied: &mut Applied,
    ) -> Result<bool, ApplyError> {
        let is_deleting = |database: &&Database| database.phase == Phase::DeletingTopics;
        let (Some(mut database), Some(filter)) =
            (self.databases.0.get(name).filter(is_deleting).cloned(), topics_of(name))
        else {
            return Ok(true);
        };
        let after = database.sweep.as_ref().and_then(topic_of_key);
        let mut matches = writer.rows.matches(Search::ascending(&filter, after), None)?;
        let revision = writer.rows.revision() + 1;
        while !writer.rows.is_item_full() {
            let Some((topic, Some(record))) = writer.topics.next_match(writer.rows, &mut matches, usize::MAX)? else {
                (database.phase, database.sweep) = (Phase::Dropping, Some(Table::Document.range_beneath(name).0));
                break;
            };
            writer.rows.add_work(ROW_WORK + record.as_bytes().len());
            database.sweep = Some(topic_key(&topic));
            if record.revision() <= database.revision {
                let delete = Delete {
                    topic,
                    publisher: Bytes::new(),
                    timestamp_us: None,
                    condition: Condition::None,
                    metadata: Metadata::empty(),
                    qos: 2,
                    is_publish: false,
                };
                writer.write_at(revision, delete.into(), Visibility::Full, applied)?;
            }
        }
        let is_done = database.phase == Phase::Dropping;
        self.store_database(writer.rows, database);
        Ok(is_done)
    }
}

impl State {
    /// Whether [`crate::command::Item::TendDatabases`] has work at log time `now_us`.
    ///
    /// # Errors
    /// The store could not be read.
    pub fn tending_due(&mut self, now_us: u64) -> Result<bool, StoreError> {
        Ok(self.sync.next_to_sweep().is_some() || self.sync.due_rows(&self.rows, now_us)?.is_some())
    }
}

/// The filter of the topics beneath the database `name`. Names of databases leave room for its levels.
fn topics_of(name: &TopicName) -> Option<TopicFilter> {
    TopicFilter::parse(&format!("{name}/+/#")).ok()
}

/// As [`SyncState::sweep_topics`], below its feature level: each step searches from the first topic.
fn delete_topics(writer: &mut Writer<'_>, database: &Database, applied: &mut Applied) -> Result<bool, ApplyError> {
    let Some(filter) = topics_of(&database.name) else {
        return Ok(true);
    };
    let delete = DeleteFilter {
        filter,
        limit: DELETE_FILTER_TOPICS_MAX / 10,
        publisher: Bytes::new(),
        unchanged_since: Some(database.revision),
        found: None,
    };
    let outcome = writer.write(delete.into(), applied)?;
    Ok(!matches!(outcome, Outcome::DeletedMany { more: true, .. }))
}
