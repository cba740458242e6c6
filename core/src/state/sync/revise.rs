//! Gives a document a revision for the current value of its topic. Topics do not change.

use super::draft::Draft;
use crate::keyspace::TopicRecord;
use crate::keyspace::sync::{Subtree, Table};
use crate::keyspace::topic::topic_of_stored;
use crate::state::rows::{Current, TopicKey};
use crate::state::{ApplyError, Outcome, State};
use crate::sync::Content;
use crate::topic::TopicName;

/// Whether a revision waits for the pace of its document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    Paced,
    /// The record or tombstone is about to be replaced or dropped.
    Now,
}

impl State {
    pub(super) fn revise_subtree(
        &mut self,
        subtree: &TopicName,
        topics: &[TopicName],
        through: Option<u64>,
    ) -> Result<Outcome, ApplyError> {
        for (count, topic) in topics.iter().enumerate() {
            if !self.revise_topic(topic.clone(), Urgency::Paced)? {
                return Ok(Outcome::Revised { count });
            }
        }
        let key = Table::Subtree.key_of(subtree);
        if let Some((through, old)) = through.zip(self.load::<Subtree>(&key)?) {
            let revised_through = old.revised_through.max(through);
            self.replace(key, Some(&old), Some(&Subtree { revised_through, ..old }));
        }
        Ok(Outcome::Revised { count: topics.len() })
    }

    /// Revises the document of a tombstone that is about to be dropped. Returns `false` if that must wait for another entry.
    pub(in crate::state) fn revise_deleted(&mut self, stored_topic: &[u8]) -> Result<bool, ApplyError> {
        if self.databases.0.is_empty() {
            return Ok(true);
        }
        topic_of_stored(stored_topic).map_or(Ok(true), |topic| self.revise_topic(topic, Urgency::Now))
    }

    fn revise_topic(&mut self, topic: TopicName, urgency: Urgency) -> Result<bool, ApplyError> {
        let Some(database) = self.databases.holding(&topic).cloned() else {
            return Ok(true);
        };
        if self.is_entry_exhausted() {
            return Ok(false);
        }
        let mut draft = self.draft(database, topic)?;
        self.revise(&mut draft, urgency)?;
        self.save(draft).map(|()| true)
    }

    /// Revises `draft` if it is behind.
    pub(super) fn revise(&mut self, draft: &mut Draft, urgency: Urgency) -> Result<(), ApplyError> {
        let key = TopicKey::of(&draft.topic);
        let current = self.current(&key)?;
        let (now_us, interval_us) = (self.log_time_us(), draft.database.settings.pace_us());
        let document = &mut draft.document;
        let is_behind = !matches!(current, Current::Missing) && document.is_behind(current.revision(), &draft.database);
        document.is_waiting = is_behind && urgency == Urgency::Paced && document.pace.next_us(interval_us) > now_us;
        if !is_behind || document.is_waiting {
            return Ok(());
        }
        let winner = draft.live_winner();
        match &current {
            // Only expiry keeps the timestamp. The deletion then follows from the tree alone, and is the same on every cluster.
            Current::Tombstone(tombstone) if tombstone.timestamp_us == draft.document.timestamp_us => {
                draft.document.tree.add_deletion(0);
            }
            Current::Tombstone(tombstone) => draft.document.tree.add_deletion(tombstone.timestamp_us),
            _ => self.add_value(draft, &self.record(&key)?)?,
        }
        if draft.live_winner() != winner {
            draft.document.pace.take(now_us, interval_us);
        }
        draft.stand_for(&current);
        Ok(())
    }

    fn add_value(&mut self, draft: &mut Draft, record: &TopicRecord) -> Result<(), ApplyError> {
        self.entry_read_bytes += record.as_bytes().len();
        let mut content = Content::of_record(record);
        if let Some(winner) = draft.live_winner() {
            // The topic was deleted in between, which ends all branches.
            if record.created_revision() > draft.document.stands_for {
                draft.document.tree.close_all_but(&winner);
            }
            let former = self.content(draft, &winner)?;
            if !draft.document.is_rolled_back(&draft.database) && former == content {
                return Ok(());
            }
            // A restore repeats the winner.
            if record.revision() == draft.document.stands_for {
                content.attachments = former.attachments;
            }
        }
        let live = draft.live();
        let time_us = record.timestamp_us().max(draft.database.rolled_back_at_us);
        let rev = draft.document.tree.add_value(time_us, &content);
        draft.contents.insert(rev, content);
        draft.close(live, self.log_time_us());
        Ok(())
    }
}

impl Draft {
    /// Records that the winner is the `current` state of the topic.
    pub(super) fn stand_for(&mut self, current: &Current) {
        self.document.stands_for = current.revision();
        self.document.timestamp_us = current.timestamp_us().unwrap_or(0);
        self.document.is_waiting = false;
    }
}
