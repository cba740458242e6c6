//! The leader's housekeeping for databases: paced revisions, old deletions and lost edits, unused blobs, and the *sweep* over all
//! documents after a database was set or dropped. Each entry does a bounded part of it.

use bytes::Bytes;

use super::revise::Urgency;
use crate::authorize::Sight;
use crate::command::{Condition, Delete, DeleteFilter};
use crate::feature::BOUNDS_WORK;
use crate::keyspace::sync::{Database, Document, Phase, Table, due_key, key_of_due};
use crate::keyspace::{topic_key, topic_of_key};
use crate::limits::{DELETE_FILTER_TOPICS_MAX, LOST_EDIT_AGE_US};
use crate::metadata::Metadata;
use crate::state::rows::ROW_WORK;
use crate::state::topics::Search;
use crate::state::{Applied, ApplyError, Outcome, State};
use crate::store::StoreError;
use crate::topic::{TopicFilter, TopicName};

impl State {
    /// Whether [`crate::command::Item::TendDatabases`] has work at log time `now_us`.
    ///
    /// # Errors
    /// The store could not be read.
    pub fn tending_due(&mut self, now_us: u64) -> Result<bool, StoreError> {
        Ok(self.next_to_sweep().is_some() || self.due_rows(now_us)?.is_some())
    }

    /// The bounds of the rows that are due at `now_us`, if there are any.
    fn due_rows(&mut self, now_us: u64) -> Result<Option<(Bytes, Bytes)>, StoreError> {
        let upper = due_key(now_us.saturating_add(1), &[]);
        if self.fronts.due >= upper {
            return Ok(None);
        }
        let first = self
            .rows
            .first_row(&self.fronts.due, &upper)?
            .map(|(key, _)| Bytes::copy_from_slice(&key));
        self.fronts.due = first.as_ref().unwrap_or(&upper).clone();
        Ok(first.map(|first| (first, upper)))
    }

    /// Must be called with the key of each new row of due work. Ignores other keys.
    pub(super) fn note_due(&mut self, key: &Bytes) {
        if Table::Due.rest(key).is_some() && *key < self.fronts.due {
            self.fronts.due = key.clone();
        }
    }

    pub(in crate::state) fn tend_databases(&mut self, applied: &mut Applied) -> Result<(), ApplyError> {
        if let Some(due) = self.due_rows(self.rows.log_time_us())? {
            self.visit_rows(due, |state, key, _| {
                let key = key_of_due(&key)?;
                match Table::Blob.rest(key).and_then(|id| id.try_into().ok()) {
                    Some(blob) => state.shrink_blob(blob),
                    None => state.tend_document(key),
                }
            })?;
        }
        match self.next_to_sweep() {
            Some(name) => self.sweep(&name, applied),
            None => Ok(()),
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

    /// Continues the sweep of the database `name`, if it has one.
    pub(super) fn sweep(&mut self, name: &TopicName, applied: &mut Applied) -> Result<(), ApplyError> {
        if self.rows.level() >= BOUNDS_WORK && !self.sweep_topics(name, applied)? {
            return Ok(());
        }
        let mut next = self.databases.0.get(name).and_then(|database| database.sweep.clone());
        if let Some(lower) = next {
            let (_, upper) = Table::Document.range_beneath(name);
            next = self.visit_rows((lower, upper), |state, key, _| state.tend_document(&key))?;
        }
        let Some(mut database) = self.databases.0.get(name).cloned() else {
            return Ok(());
        };
        database.sweep = next;
        if database.phase == Phase::DeletingTopics && self.delete_topics(&database, applied)? {
            database.phase = Phase::Dropping;
        }
        if database.phase == Phase::Dropping {
            self.remove_locals(&mut database)?;
        }
        match (database.phase, &database.sweep, database.local_count) {
            (Phase::Dropping, None, 0) => self.remove_database(name),
            _ => self.store_database(database),
        }
        Ok(())
    }

    /// Deletes the next topics of a database that is dropped with them, except those written since. Returns whether none remain.
    /// Meanwhile its `sweep` is the key of the last topic that was examined.
    fn sweep_topics(&mut self, name: &TopicName, applied: &mut Applied) -> Result<bool, ApplyError> {
        let is_deleting = |database: &&Database| database.phase == Phase::DeletingTopics;
        let (Some(mut database), Some(filter)) =
            (self.databases.0.get(name).filter(is_deleting).cloned(), topics_of(name))
        else {
            return Ok(true);
        };
        let after = database.sweep.as_ref().and_then(topic_of_key);
        let mut matches = self.matches(Search::ascending(&filter, after), None)?;
        let revision = self.rows.revision() + 1;
        while !self.rows.is_item_full() {
            let Some((topic, Some(record))) = self.next_match(&mut matches, usize::MAX)? else {
                (database.phase, database.sweep) = (Phase::Dropping, Some(Table::Document.range_beneath(name).0));
                break;
            };
            self.rows.add_work(ROW_WORK + record.as_bytes().len());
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
                self.write_at(revision, delete.into(), Sight::Full, applied)?;
            }
        }
        let is_done = database.phase == Phase::Dropping;
        self.store_database(database);
        Ok(is_done)
    }

    /// As [`sweep_topics`](Self::sweep_topics), below its feature level: each step searches from the first topic.
    fn delete_topics(&mut self, database: &Database, applied: &mut Applied) -> Result<bool, ApplyError> {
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
        let outcome = self.write(delete.into(), applied)?;
        Ok(!matches!(outcome, Outcome::DeletedMany { more: true, .. }))
    }

    /// Brings the document with `key` up to date with the time and with its database.
    fn tend_document(&mut self, key: &[u8]) -> Result<(), ApplyError> {
        let topic = Table::Document.topic_of(key)?;
        let Some(database) = topic.ancestors().find_map(|name| self.databases.0.get(&name).cloned()) else {
            return Err(StoreError(format!("the document {topic} has no database")).into());
        };
        let is_wanted = database.phase == Phase::Open && database.holds(&topic);
        let mut draft = self.draft(database, topic)?;
        let (document, now_us) = (&mut draft.document, self.rows.log_time_us());
        document
            .lost
            .retain(|lost| lost.closed_at_us + LOST_EDIT_AGE_US > now_us);
        let ends_at_us = document.ends_at_us(&draft.database.settings);
        if !is_wanted || ends_at_us.is_some_and(|at_us| at_us <= now_us) {
            *document = Document::default();
        } else if document.is_waiting {
            self.revise(&mut draft, Urgency::Paced)?;
        }
        self.save(draft)
    }
}

/// The filter of the topics beneath the database `name`. Names of databases leave room for its levels.
fn topics_of(name: &TopicName) -> Option<TopicFilter> {
    TopicFilter::parse(&format!("{name}/+/#")).ok()
}
