//! Databases and their documents.
//!
//! Writes of topics do nothing here, and cost the same within a database as outside. A document is *behind* if its topic has changed
//! since its winner was made, and is *revised* when a client is about to read it, or before revisions from outside are merged.
//!
//! ```text
//! topic ──► Revise, for what a client reads ──► document ──► feeds of its subtrees ──► /couch ◄──► PouchDB, CouchDB, jobs
//!   ▲                                              │
//!   └────────────── a new winner ◄── Edit, Merge ──┘
//! ```
//!
//! Apply parses no JSON here: the receiving node translates documents with `banyan_couch`.
//!
//! | file | concept |
//! |---|---|
//! | `databases` | creating, setting, dropping, restoring |
//! | `draft` | a document while a command changes it, and the rows that follow from it |
//! | `revise` | from the topic to the document |
//! | `write` | from the document to the topic: edits, merges, resolutions |
//! | `blobs`, `locals` | bytes of attachments; `_local` documents |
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

use self::blobs::refusal_of_piece;
pub use self::databases::Databases;
use self::draft::open_draft;
use super::jobs::JobState;
use super::rows::Rows;
use super::write::Writer;
use super::{Applied, ApplyError, OpenError, Outcome};
use crate::command::{ChangeSync, SyncChange};
use crate::keyspace::sync::due_key;
use crate::limits::{DATABASES_MAX, DOCUMENT_COST_BYTES};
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

/// The databases.
pub(super) struct SyncState {
    /// The databases, with their settings and the positions of their documents.
    databases: Databases,
    /// No key of the due work of databases is lower.
    due_front: Bytes,
}

impl SyncState {
    pub(super) fn open(store: &dyn StoreSnapshot) -> Result<Self, OpenError> {
        Ok(Self {
            databases: Databases::read(store)?,
            due_front: due_key(0, &[]),
        })
    }

    pub(super) const fn databases(&self) -> &Databases {
        &self.databases
    }

    /// Moves a row of an index from the key `old` to the key `new`.
    fn move_row(&mut self, rows: &mut Rows, old: Option<Bytes>, new: Option<Bytes>, value: &Bytes) {
        if old == new {
            return;
        }
        if let Some(key) = old {
            rows.replace_row(key, Some(value.clone()), None);
        }
        if let Some(key) = new {
            self.note_due(&key);
            rows.replace_row(key, None, Some(value.clone()));
        }
    }

    pub(super) fn change_sync(
        &mut self,
        jobs: &mut JobState,
        writer: &mut Writer<'_>,
        sync: ChangeSync,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        // Pieces must stay in order, and their work is limited by their size.
        if writer.rows.is_exhausted() && !matches!(sync.change, SyncChange::PutPiece { .. }) {
            return Ok(Outcome::Deferred);
        }
        let ChangeSync { topic, change } = sync;
        match (change, self.databases.enclosing(&topic).cloned()) {
            (SyncChange::PutDatabase { condition, settings }, _) => {
                self.put_database(writer, &topic, condition, settings, applied)
            }
            (
                SyncChange::DropDatabase {
                    instance,
                    deletes_topics,
                },
                _,
            ) => self.drop_database(writer, &topic, instance, deletes_topics, applied),
            (SyncChange::Job(job), _) => Ok(jobs.change_job(writer.rows, &topic, job)),
            (_, None) => Ok(SyncRefusal::NoDatabase.into()),
            (SyncChange::Revise { topics, through }, _) => {
                self.revise_subtree(writer.rows, writer.topics, writer.subtrees, &topic, &topics, through)
            }
            (SyncChange::PutLocal { name, version, members }, Some(database)) => {
                self.put_local(writer, database, name.kind, name.key_in(&topic), version, members)
            }
            (_, Some(database)) if !database.holds(&topic) => Ok(SyncRefusal::Skipped.into()),
            (SyncChange::PutPiece { blob, index, bytes }, _) => {
                match refusal_of_piece(writer, &topic, index, &bytes)? {
                    Some(refusal) => Ok(refusal),
                    None => self.put_piece(writer.rows, &blob, index, &bytes),
                }
            }
            (SyncChange::Write { publisher, write }, Some(database)) => {
                let draft = open_draft(writer.rows, database, topic)?;
                self.write_document(writer, draft, write, publisher, applied)
            }
        }
    }
}

/// Calls `visit` for the rows with `lower <= key < upper`, as they are now, until the entry is exhausted. Returns the key of the
/// first row that it has not visited.
fn visit_rows(
    rows: &mut Rows,
    (lower, upper): (Bytes, Bytes),
    mut visit: impl FnMut(&mut Rows, Bytes, Bytes) -> Result<(), ApplyError>,
) -> Result<Option<Bytes>, ApplyError> {
    let snapshot = rows.layer().settled_snapshot();
    for row in snapshot.range(&lower, Some(&upper), Direction::Ascending) {
        let (key, value) = row?;
        if rows.is_exhausted() {
            return Ok(Some(key));
        }
        rows.add_read_bytes(DOCUMENT_COST_BYTES);
        visit(rows, key, value)?;
    }
    Ok(None)
}
