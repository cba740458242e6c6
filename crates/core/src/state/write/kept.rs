//! Deletes the values of keep rules: copies whose originals were deleted, and values that a former rule has left.

use bytes::Bytes;

use super::Writer;
use crate::command::{DeleteFilter, Withdraw};
use crate::metadata::Metadata;
use crate::position::MessagePosition;
use crate::state::rows::TopicKey;
use crate::state::topics::Current;
use crate::state::{Applied, ApplyError, ChangeKind, DeleteCause, Deletion, Outcome};
use crate::topic::TopicName;

impl Writer<'_> {
    /// The cost of deleting the copies of `original`: the work of their names, and the bytes that histories or consumers would store.
    pub(super) fn weigh_copies(&mut self, original: &TopicName) -> Result<(usize, usize), ApplyError> {
        let (mut name_work, mut value_bytes) = (0, 0);
        let keeps = self.subtrees.keeps();
        if !keeps.has_followers {
            return Ok((0, 0));
        }
        for copy in keeps.rules.following_copies(original) {
            name_work += DeleteFilter::work_of_name(&copy);
            if let Current::Record(stored) = self.topics.current(self.rows, &TopicKey::of(&copy))?
                && (self.histories.covers(&copy) || self.consumers.is_awaited(self.rows, &copy, &stored.head))
            {
                value_bytes += stored.head.content_bytes() as usize;
            }
        }
        Ok((name_work, value_bytes))
    }

    /// Deletes the copies of the topics that the changes from the index `first` on have deleted, all at one further revision. An empty
    /// retained message counts as a deletion even if its topic had no value. The deletion of a copy is not followed again.
    pub(in crate::state) fn follow_deletes(&mut self, first: usize, applied: &mut Applied) -> Result<(), ApplyError> {
        let (end, revision) = (applied.changes.len(), self.rows.revision() + 1);
        for index in first..end {
            let original = &applied.changes[index];
            let (publisher, timestamp_us) = match &original.kind {
                ChangeKind::Delete(deletion) => (deletion.publisher.clone(), deletion.timestamp_us),
                ChangeKind::Event {
                    event, retain: true, ..
                } => (event.publisher.clone(), self.rows.log_time_us()),
                _ => continue,
            };
            let deleted_at = original.revision;
            let copies = self.subtrees.keeps().rules.following_copies(&original.topic);
            // A transaction may have written the original again.
            if copies.is_empty()
                || self
                    .topics
                    .current(self.rows, &TopicKey::of(&original.topic))?
                    .record()
                    .is_some()
            {
                continue;
            }
            for copy in copies {
                self.rows.add_work(DeleteFilter::work_of_name(&copy));
                // A transaction may have written the topic of the copy itself.
                let is_due = |written| written < deleted_at;
                let deletion = (publisher.clone(), Some(timestamp_us), DeleteCause::Client);
                self.delete_kept(copy, is_due, deletion, revision, applied)?;
            }
        }
        if applied.changes.len() == end {
            return Ok(());
        }
        self.consumers
            .published(self.rows, &applied.changes[end..], &mut applied.assigned)
    }

    /// Deletes the first values of `withdraw`, as far as the entry has room. One that was written again is kept.
    pub(in crate::state) fn withdraw_values(
        &mut self,
        withdraw: Withdraw,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        let (first, revision) = (applied.changes.len(), self.rows.revision() + 1);
        let (mut passed, mut more) = (0, false);
        for (topic, expected) in withdraw.values {
            more = self.rows.is_delete_full();
            if more {
                break;
            }
            self.rows.add_work(DeleteFilter::work_of_name(&topic));
            let deletion = (withdraw.publisher.clone(), None, DeleteCause::Withdrawn);
            self.delete_kept(topic, |written| written == expected, deletion, revision, applied)?;
            passed += 1;
        }
        let deleted = &applied.changes[first..];
        self.consumers.published(self.rows, deleted, &mut applied.assigned)?;
        Ok(Outcome::DeletedMany {
            revision: self.rows.revision(),
            count: deleted.len() as u32,
            kept: passed - deleted.len() as u64,
            more,
        })
    }

    /// Deletes the value of `topic` if its revision `is_due`. The deletion has `timestamp_us` if that is newer than the value, so that
    /// a copy accepts the same later writes as its original.
    fn delete_kept(
        &mut self,
        topic: TopicName,
        is_due: impl FnOnce(u64) -> bool,
        (publisher, timestamp_us, cause): (Bytes, Option<u64>, DeleteCause),
        revision: u64,
        applied: &mut Applied,
    ) -> Result<(), ApplyError> {
        let key = TopicKey::of(&topic);
        let current = self.topics.current(self.rows, &key)?;
        let Some(head) = current
            .record()
            .map(|stored| stored.head)
            .filter(|head| is_due(head.revision))
        else {
            return Ok(());
        };
        let timestamp_us = timestamp_us.filter(|time_us| *time_us > head.timestamp_us);
        let deletion = Deletion {
            timestamp_us: timestamp_us.unwrap_or_else(|| self.rows.stamp(&current)),
            publisher,
            metadata: Metadata::empty(),
            qos: 2,
            cause,
        };
        let ordinal = self.rows.take_ordinal(revision, &applied.changes);
        let change = self.bury(topic, &key, &current, MessagePosition { revision, ordinal }, deletion)?;
        applied.changes.push(change);
        Ok(())
    }
}
