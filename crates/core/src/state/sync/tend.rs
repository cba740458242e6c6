//! The leader's housekeeping for databases: paced revisions, old deletions and lost edits, unused blobs, and the *sweep* over all
//! documents after a database was set or dropped. Each entry does a bounded part of it.

use bytes::Bytes;

use super::revise::Urgency;
use crate::command::DeleteFilter;
use crate::keyspace::sync::{Database, Document, Phase, Table, due_key, key_of_due};
use crate::limits::{DELETE_FILTER_TOPICS_MAX, LOST_EDIT_AGE_US};
use crate::state::{Applied, ApplyError, Outcome, State};
use crate::store::StoreError;
use crate::topic::{TopicFilter, TopicName};

impl State {
    /// Whether [`crate::command::Item::TendDatabases`] has work at log time `now_us`.
    ///
    /// # Errors
    /// The store could not be read.
    pub fn tending_due(&self, now_us: u64) -> Result<bool, StoreError> {
        let (lower, upper) = due_through(now_us);
        Ok(self.next_to_sweep().is_some() || self.first_row(&lower, &upper)?.is_some())
    }

    pub(in crate::state) fn tend_databases(&mut self, applied: &mut Applied) -> Result<(), ApplyError> {
        self.visit_rows(due_through(self.log_time_us()), |state, key, _| {
            let key = key_of_due(&key)?;
            match Table::Blob.rest(key).and_then(|id| id.try_into().ok()) {
                Some(blob) => state.shrink_blob(blob),
                None => state.tend_document(key),
            }
        })?;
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

    /// Deletes topics beneath `database` that were written before it was dropped. Returns whether none remain.
    fn delete_topics(&mut self, database: &Database, applied: &mut Applied) -> Result<bool, ApplyError> {
        // Names of databases leave room for these levels.
        let Ok(filter) = TopicFilter::parse(&format!("{}/+/#", database.name)) else {
            return Ok(true);
        };
        let delete = DeleteFilter {
            filter,
            limit: DELETE_FILTER_TOPICS_MAX / 10,
            publisher: Bytes::new(),
            unchanged_since: Some(database.revision),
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
        let (document, now_us) = (&mut draft.document, self.log_time_us());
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

/// The bounds of the rows that are due at `now_us`.
fn due_through(now_us: u64) -> (Bytes, Bytes) {
    (due_key(0, &[]), due_key(now_us.saturating_add(1), &[]))
}
