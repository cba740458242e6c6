//! The operations that change topics.

mod author;
mod delete_filter;
#[cfg(test)]
mod model_test;
mod put;
mod revert;
mod transaction;

pub(super) use self::author::{Author, deleted_by};
pub(super) use self::put::MissingExpiry;
pub use self::revert::Reverted;
pub use self::transaction::{PatchError, StepResult, Transacted};
use super::rows::{StoredRecord, TopicKey};
use super::topics::Current;
use super::{ApplyError, State};
use crate::keyspace::history::Version;
use crate::keyspace::{Tombstone, TopicRecord};
use crate::topic::TopicName;

impl State {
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
            .record_change(&mut self.rows, &self.topics, topic, &key, current, || {
                Version::current(record.clone())
            })?;
        let new = StoredRecord::of(&key, record);
        self.subtrees.use_quotas(topic, &key, current, Some(&new.head));
        if let Some(old) = current.record() {
            self.consumers
                .keep_superseded(&mut self.rows, &self.topics, topic, &key, &old.head)?;
        }
        self.topics
            .put_record(&mut self.rows, topic, key, current, (new, record), has_history);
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
                .keep_superseded(&mut self.rows, &self.topics, topic, key, &old.head)?;
        }
        self.topics
            .put_tombstone(&mut self.rows, topic, key, current, tombstone);
        Ok(())
    }
}
