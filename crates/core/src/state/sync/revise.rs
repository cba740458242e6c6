//! Gives a document a revision for the current value of its topic. Topics do not change.

use super::SyncState;
use super::draft::{Draft, leaf_content, open_draft};
use crate::command::IncomingRev;
use crate::feature::KEEPS_ATTACHMENTS;
use crate::keyspace::TopicRecord;
use crate::keyspace::sync::{Document, Subtree, Table};
use crate::keyspace::topic::topic_of_stored;
use crate::limits::DOCUMENT_COST_BYTES;
use crate::planted::{Bug, planted};
use crate::state::rows::{Rows, TopicKey};
use crate::state::subtrees::{Subtrees, stored_surplus};
use crate::state::topics::{Current, Topics};
use crate::state::{ApplyError, Change, ChangeKind, Outcome};
use crate::sync::Content;
use crate::topic::TopicName;

/// Whether a revision waits for the pace of its document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Urgency {
    Paced,
    /// The record or tombstone is about to be replaced or dropped.
    Now,
}

impl SyncState {
    pub(super) fn revise_subtree(
        &mut self,
        rows: &mut Rows,
        topics: &Topics,
        subtrees: &mut Subtrees,
        subtree: &TopicName,
        changed: &[TopicName],
        through: Option<u64>,
    ) -> Result<Outcome, ApplyError> {
        for (count, topic) in changed.iter().enumerate() {
            if !self.revise_topic(rows, topics, subtrees, topic.clone(), Urgency::Paced)? {
                return Ok(Outcome::Revised { count });
            }
        }
        let key = Table::Subtree.key_of(subtree);
        if let Some((through, old)) = through.zip(rows.load::<Subtree>(&key)?) {
            let revised_through = old.revised_through.max(through);
            rows.replace(key, Some(&old), Some(&Subtree { revised_through, ..old }));
        }
        Ok(Outcome::Revised { count: changed.len() })
    }

    /// Revises the document of a tombstone that is about to be dropped. Returns `false` if that must wait for another entry.
    pub(in crate::state) fn revise_deleted(
        &mut self,
        rows: &mut Rows,
        topics: &Topics,
        subtrees: &mut Subtrees,
        stored_topic: &[u8],
    ) -> Result<bool, ApplyError> {
        if self.databases.0.is_empty() {
            return Ok(true);
        }
        topic_of_stored(stored_topic).map_or(Ok(true), |topic| {
            self.revise_topic(rows, topics, subtrees, topic, Urgency::Now)
        })
    }

    /// Revises the documents that use a quota although `changes` have deleted their topics, so that a deletion makes room. A sweep
    /// continues with those that exceed the entry.
    pub(in crate::state) fn release_surplus(
        &mut self,
        rows: &mut Rows,
        topics: &Topics,
        subtrees: &mut Subtrees,
        changes: &[Change],
    ) -> Result<(), ApplyError> {
        if self.databases.0.is_empty() || subtrees.quotas().is_empty() {
            return Ok(());
        }
        for Change { topic, kind, .. } in changes {
            if !matches!(kind, ChangeKind::Delete(_)) || !subtrees.counts_surplus(rows, topic) {
                continue;
            }
            let Some(database) = self.databases.holding(topic) else {
                continue;
            };
            let key = Table::Document.key_of(topic);
            if rows.is_exhausted() {
                if database.sweep.as_ref().is_none_or(|next| key < *next) {
                    let mut database = database.clone();
                    database.sweep = Some(key);
                    self.store_database(rows, database);
                }
                continue;
            }
            rows.add_read_bytes(DOCUMENT_COST_BYTES);
            if let Some(document) = rows.load::<Document>(&key)?
                && has_orphaned_surplus(rows, topics, subtrees, topic, &document)?
            {
                let mut draft = open_draft(rows, database.clone(), topic.clone())?;
                revise(rows, topics, &mut draft, Urgency::Now)?;
                self.save(rows, subtrees, draft)?;
            }
        }
        Ok(())
    }

    fn revise_topic(
        &mut self,
        rows: &mut Rows,
        topics: &Topics,
        subtrees: &mut Subtrees,
        topic: TopicName,
        urgency: Urgency,
    ) -> Result<bool, ApplyError> {
        let Some(database) = self.databases.holding(&topic).cloned() else {
            return Ok(true);
        };
        if rows.is_exhausted() {
            return Ok(false);
        }
        let mut draft = open_draft(rows, database, topic)?;
        revise(rows, topics, &mut draft, urgency)?;
        self.save(rows, subtrees, draft).map(|()| true)
    }
}

impl Draft {
    fn add_value(&mut self, time_us: u64, content: Content, now_us: u64) {
        let live = self.live();
        let rev = self.document.tree.add_value(time_us, &content);
        self.contents.insert(rev, content);
        self.close(live, now_us);
    }

    /// Records that the winner is the `current` state of the topic.
    pub(super) fn stand_for(&mut self, current: &Current) {
        self.document.stands_for = current.revision();
        self.document.timestamp_us = current.timestamp_us().unwrap_or(0);
        self.document.is_waiting = false;
        self.document.is_repeated = false;
    }
}

/// Whether a quota counts bytes of `document` that the deletion of its topic has made needless.
pub(super) fn has_orphaned_surplus(
    rows: &mut Rows,
    topics: &Topics,
    subtrees: &Subtrees,
    topic: &TopicName,
    document: &Document,
) -> Result<bool, ApplyError> {
    Ok(document.is_live()
        && subtrees.counts_surplus(rows, topic)
        && matches!(topics.current(rows, &TopicKey::of(topic))?, Current::Tombstone(_))
        && stored_surplus(rows, topic, document)? > 0)
}

/// Gives a value that repeats the winner a revision after all, if `merged` brings an older value, which would otherwise replace it.
pub(super) fn revise_repeated(rows: &mut Rows, draft: &mut Draft, merged: &[IncomingRev]) -> Result<(), ApplyError> {
    let Some(winner) = draft.live_winner().filter(|_| draft.document.is_repeated) else {
        return Ok(());
    };
    let (tree, repeated_us) = (&draft.document.tree, draft.document.timestamp_us);
    let unknown = merged
        .iter()
        .flat_map(IncomingRev::path)
        .filter(|rev| !tree.contains(rev));
    let newest_us = unknown.filter_map(|rev| rev.value_time_us()).max();
    if newest_us.is_some_and(|time_us| time_us < repeated_us) {
        let (content, now_us) = (leaf_content(rows, draft, &winner)?, rows.log_time_us());
        draft.add_value(repeated_us, content, now_us);
        draft.document.is_repeated = false;
        draft.document.pace.take(now_us, draft.database.settings.pace_us());
    }
    Ok(())
}

fn add_value(rows: &mut Rows, draft: &mut Draft, record: &TopicRecord) -> Result<(), ApplyError> {
    rows.add_read_bytes(record.as_bytes().len());
    let mut content = Content::of_record(record);
    if let Some(winner) = draft.live_winner() {
        let was_deleted = record.created_revision() > draft.document.stands_for;
        if was_deleted {
            draft.document.tree.close_all_but(&winner);
        }
        let former = leaf_content(rows, draft, &winner)?;
        // Writers of topics cannot see attachments, so only a deletion removes them.
        if !was_deleted && rows.level() >= KEEPS_ATTACHMENTS && !planted(Bug::DroppedAttachments) {
            content.attachments.clone_from(&former.attachments);
        }
        if !draft.document.is_rolled_back(&draft.database) && former == content {
            return Ok(());
        }
        // A restore repeats the winner.
        if record.revision() == draft.document.stands_for {
            content.attachments = former.attachments;
        }
    }
    let time_us = record.timestamp_us().max(draft.database.rolled_back_at_us);
    draft.add_value(time_us, content, rows.log_time_us());
    Ok(())
}

/// Revises `draft` if it is behind.
pub(super) fn revise(rows: &mut Rows, topics: &Topics, draft: &mut Draft, urgency: Urgency) -> Result<(), ApplyError> {
    let key = TopicKey::of(&draft.topic);
    let current = topics.current(rows, &key)?;
    let (now_us, interval_us) = (rows.log_time_us(), draft.database.settings.pace_us());
    let document = &mut draft.document;
    document.pace.follow_reset(now_us);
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
        _ => {
            let record = topics.record(rows, &key)?;
            add_value(rows, draft, &record)?;
        }
    }
    draft.stand_for(&current);
    match draft.live_winner() == winner {
        true => draft.document.is_repeated = winner.is_some(),
        false => draft.document.pace.take(now_us, interval_us),
    }
    Ok(())
}
