//! Databases and their documents.
//!
//! Writes of topics do nothing here, and cost the same within a database as outside. A document is *behind* if its topic has changed
//! since its winner was made, and is *revised* when a client is about to read it, or before revisions from outside are merged.
//!
//! | file | concept |
//! |---|---|
//! | `databases` | creating, setting, dropping, restoring |
//! | `draft` | a document while a command changes it, and the rows that follow from it |
//! | `revise` | from the topic to the document |
//! | `write` | from the document to the topic: edits, merges, resolutions |
//! | `blobs`, `locals` | bytes of attachments; `_local` documents |
//! | `jobs`, `sinks`, `sources` | links with other servers |
//! | `tend` | the leader's housekeeping |
//! | `queries` | reading from a snapshot |

mod blobs;
mod databases;
mod draft;
mod locals;
mod queries;
mod revise;
#[cfg(test)]
mod sync_test;
mod tend;
mod write;

use bytes::Bytes;

pub use self::databases::Databases;
use super::{Applied, ApplyError, Outcome, State};
use crate::command::{ChangeSync, SyncChange};
use crate::limits::{DATABASES_MAX, DOCUMENT_COST_BYTES, ENTRY_READ_BYTES_MAX, JOBS_MAX};
use crate::store::{Direction, StoreSnapshot};

/// Why a [`ChangeSync`] is not possible.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SyncRefusal {
    /// No database contains the topic.
    #[error("the database does not exist")]
    NoDatabase,
    /// The topic is not a document.
    #[error("the setting `skip` of the database excludes this topic")]
    Skipped,
    /// Another database lies above or beneath the new one.
    #[error(
        "another database lies above or beneath this topic; a subtree of a database can be opened without creating it"
    )]
    Overlaps,
    /// No further database can be created.
    #[error("at most {DATABASES_MAX} databases can be created; open subtrees of one database instead")]
    TooManyDatabases,
    /// No further job can be added.
    #[error("a cluster can have {JOBS_MAX} jobs; remove one, or add this one on the other side")]
    TooManyJobs,
    /// The revision that the command names is not current.
    #[error("document update conflict")]
    Conflict,
    /// Pieces of an attachment are not stored.
    #[error("an attachment is not stored; send it with its data")]
    MissingAttachment,
}

impl From<SyncRefusal> for Outcome {
    fn from(refusal: SyncRefusal) -> Self {
        Self::SyncRefused(refusal)
    }
}

impl State {
    pub(super) fn change_sync(&mut self, sync: ChangeSync, applied: &mut Applied) -> Result<Outcome, ApplyError> {
        // Pieces must stay in order, and their work is limited by their size.
        if self.is_entry_exhausted() && !matches!(sync.change, SyncChange::PutPiece { .. }) {
            return Ok(Outcome::Deferred);
        }
        let ChangeSync { topic, change } = sync;
        match (change, self.databases.enclosing(&topic).cloned()) {
            (SyncChange::PutDatabase { condition, settings }, _) => {
                self.put_database(&topic, condition, settings, applied)
            }
            (
                SyncChange::DropDatabase {
                    instance,
                    deletes_topics,
                },
                _,
            ) => self.drop_database(&topic, instance, deletes_topics, applied),
            (SyncChange::Job(job), _) => Ok(self.change_job(&topic, job)),
            (_, None) => Ok(SyncRefusal::NoDatabase.into()),
            (SyncChange::Revise { topics, through }, _) => self.revise_subtree(&topic, &topics, through),
            (SyncChange::PutLocal { name, version, members }, Some(database)) => {
                self.put_local(database, name.kind, name.key_in(&topic), version, members)
            }
            (_, Some(database)) if !database.holds(&topic) => Ok(SyncRefusal::Skipped.into()),
            (SyncChange::PutPiece { blob, index, bytes }, _) => self.put_piece(&blob, index, &bytes),
            (SyncChange::Write { publisher, write }, Some(database)) => {
                let draft = self.draft(database, topic)?;
                self.write_document(draft, write, publisher, applied)
            }
        }
    }

    /// Whether further work must wait for another log entry.
    fn is_entry_exhausted(&self) -> bool {
        self.rows.read_bytes() >= ENTRY_READ_BYTES_MAX || self.rows.is_item_full()
    }

    /// Moves a row of an index from the key `old` to the key `new`.
    fn move_row(&mut self, old: Option<Bytes>, new: Option<Bytes>, value: &Bytes) {
        if old == new {
            return;
        }
        if let Some(key) = old {
            self.rows.replace_row(key, Some(value.clone()), None);
        }
        if let Some(key) = new {
            self.note_due(&key);
            self.rows.replace_row(key, None, Some(value.clone()));
        }
    }

    /// Calls `visit` for the rows with `lower <= key < upper`, as they are now, until the entry is exhausted. Returns the key of the
    /// first row that it has not visited.
    fn visit_rows(
        &mut self,
        (lower, upper): (Bytes, Bytes),
        mut visit: impl FnMut(&mut Self, Bytes, Bytes) -> Result<(), ApplyError>,
    ) -> Result<Option<Bytes>, ApplyError> {
        let snapshot = self.rows.layer().settled_snapshot();
        for row in snapshot.range(&lower, Some(&upper), Direction::Ascending) {
            let (key, value) = row?;
            if self.is_entry_exhausted() {
                return Ok(Some(key));
            }
            self.rows.add_read_bytes(DOCUMENT_COST_BYTES);
            visit(self, key, value)?;
        }
        Ok(None)
    }
}
