//! The operations that change topics.
//!
//! One write changes several parts of the state, which a [`Writer`] borrows together. Every new value passes
//! [`store_record`](Writer::store_record), and every deletion [`bury`](Writer::bury). So the change always enters the history of its topic,
//! counts in the quotas above it, and leaves the superseded value stored if a consumer waits for that.
//!
//! | file | concept |
//! |---|---|
//! | `put` | puts, deletes and events |
//! | `delete_filter` | deletes by filter |
//! | `kept` | deletions of the values of keep rules |
//! | `transaction` | tests, and several reads and writes at one revision |
//! | `revert` | writing the earlier values of a history |
//! | `author` | the user of a change |

mod author;
mod delete_filter;
mod kept;
#[cfg(test)]
mod model_test;
mod put;
mod revert;
mod transaction;

pub(super) use self::author::{Author, deleted_by};
pub(super) use self::put::MissingExpiry;
pub use self::revert::Reverted;
pub use self::transaction::{PatchError, StepResult, Transacted};
use super::access::Access;
use super::consumers::Consumers;
use super::history::HistoryState;
use super::rows::{Rows, StoredRecord, TopicKey};
use super::subtrees::Subtrees;
use super::topics::{Current, Topics};
use super::{Applied, ApplyError, Outcome};
use crate::command::Operation;
use crate::keyspace::history::Version;
use crate::keyspace::{KeepMark, Tombstone, TopicRecord};
use crate::topic::TopicName;

/// What a writer may learn from the outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Visibility {
    Full,
    /// It may not read the topic: the outcome must not depend on its value.
    WriteOnly,
}

/// The parts of the state that the write of a topic changes, borrowed together.
pub(super) struct Writer<'a> {
    pub(super) rows: &'a mut Rows,
    pub(super) topics: &'a mut Topics,
    pub(super) subtrees: &'a mut Subtrees,
    pub(super) histories: &'a mut HistoryState,
    pub(super) consumers: &'a mut Consumers,
    pub(super) access: &'a Access,
    /// The source of the changes, for histories.
    pub(super) author: Author,
    /// The mark of the values that it writes.
    pub(super) keep_mark: KeepMark,
}

/// The [`Writer`] of a state. A macro, because a function would borrow the other parts too.
macro_rules! writer {
    ($state:expr) => {
        $crate::state::write::Writer {
            rows: &mut $state.rows,
            topics: &mut $state.topics,
            subtrees: &mut $state.subtrees,
            histories: &mut $state.histories,
            consumers: &mut $state.consumers,
            access: &$state.access,
            author: Default::default(),
            keep_mark: $crate::keyspace::KeepMark::None,
        }
    };
}
pub(super) use writer;

impl Writer<'_> {
    /// Applies a write or an event of a client or a will.
    ///
    /// # Panics
    /// If the operation belongs to a session: decoding refuses such an operation without a sender.
    pub(super) fn write(&mut self, operation: Operation, applied: &mut Applied) -> Result<Outcome, ApplyError> {
        self.write_at(self.rows.revision() + 1, operation, Visibility::Full, applied)
    }

    /// As [`write`](Self::write). Changes get `revision`: the next one, which earlier steps of a transaction may have taken.
    pub(super) fn write_at(
        &mut self,
        revision: u64,
        operation: Operation,
        visibility: Visibility,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let from = applied.changes.len();
        let changes = &mut applied.changes;
        let outcome = match operation {
            Operation::Put(put) => self.put(put, MissingExpiry::Default, revision, changes)?,
            Operation::Delete(delete) => self.delete(delete, revision, changes)?,
            Operation::DeleteFilter(delete_filter) => self.delete_filter(&delete_filter, revision, changes)?,
            Operation::Revert(revert) => self.revert(revert, revision, changes)?,
            Operation::Event(event) => self.event(event, false, revision, changes),
            Operation::WriteOnly(operation) => {
                return self.write_at(revision, *operation, Visibility::WriteOnly, applied);
            }
            Operation::Attributed(attributed) => {
                return self.write_at(revision, attributed.message, visibility, applied);
            }
            Operation::Transaction(transaction) => return self.transact(*transaction, visibility, applied),
            other => unreachable!("decoded with a sender that it does not allow: {other:?}"),
        };
        self.consumers
            .published(self.rows, &applied.changes[from..], &mut applied.assigned)?;
        Ok(match visibility {
            Visibility::Full => outcome,
            Visibility::WriteOnly => self.write_only_outcome(outcome, revision),
        })
    }

    /// The outcome for a client that may not read the topic: a revision, which is taken even if nothing has changed, since
    /// a gap would tell that something has.
    fn write_only_outcome(&mut self, outcome: Outcome, revision: u64) -> Outcome {
        match outcome {
            Outcome::Applied { .. }
            | Outcome::Deleted { .. }
            | Outcome::Unchanged { .. }
            | Outcome::Superseded { .. }
            | Outcome::NotFound => {
                self.rows.take_revision(revision);
                Outcome::Published { revision }
            }
            outcome => outcome,
        }
    }

    /// Makes `record` the value of `topic`, whose state is `current`.
    pub(super) fn store_record(
        &mut self,
        topic: &TopicName,
        key: TopicKey,
        current: &Current,
        record: &TopicRecord,
    ) -> Result<(), ApplyError> {
        let has_history = self
            .histories
            .record_change(self.rows, self.topics, topic, &key, current, || {
                Version::current(record.clone())
            })?;
        let new = StoredRecord::of(&key, record);
        self.subtrees.use_quotas(topic, &key, current, Some(&new.head));
        if let Some(old) = current.record() {
            self.consumers
                .store_superseded(self.rows, self.topics, topic, &key, &old.head)?;
        }
        self.topics
            .put_record(self.rows, topic, key, current, (new, record), has_history);
        Ok(())
    }

    /// Replaces `current`, the state of `topic`, by `tombstone`.
    fn store_tombstone(
        &mut self,
        topic: &TopicName,
        key: &TopicKey,
        current: &Current,
        tombstone: &Tombstone,
    ) -> Result<(), ApplyError> {
        self.subtrees.use_quotas(topic, key, current, None);
        if let Some(old) = current.record() {
            self.consumers
                .store_superseded(self.rows, self.topics, topic, key, &old.head)?;
        }
        self.topics.put_tombstone(self.rows, topic, key, current, tombstone);
        Ok(())
    }
}
