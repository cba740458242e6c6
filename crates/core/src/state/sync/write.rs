//! Adds revisions from outside to a document, and makes its winner the value of the topic.

use bytes::Bytes;

use super::blobs::has_blobs;
use super::draft::{Draft, leaf_content, surplus_growth};
use super::revise::{Urgency, revise, revise_repeated};
use super::{SyncRefusal, SyncState};
use crate::command::{DocumentWrite, IncomingRev};
use crate::control::tie_of;
use crate::feature::BREAKS_TIES;
use crate::keyspace::{RecordFields, TopicRecord};
use crate::limits::{HISTORY_REVS, REV_COST_BYTES};
use crate::metadata::Metadata;
use crate::planted::{Bug, planted};
use crate::position::MessagePosition;
use crate::state::rows::{Rows, TopicKey};
use crate::state::subtrees::Planned;
use crate::state::topics::{Current, Topics};
use crate::state::write::Writer;
use crate::state::{Applied, ApplyError, Change, ChangeKind, DeleteCause, Deletion, Outcome};
use crate::sync::{Content, Rev, RevTree};

/// QoS of the changes that arrive by sync.
const QOS: u8 = 1;

impl SyncState {
    pub(super) fn write_document(
        &mut self,
        writer: &mut Writer<'_>,
        mut draft: Draft,
        write: DocumentWrite,
        publisher: Bytes,
        applied: &mut Applied,
    ) -> Result<Outcome, ApplyError> {
        if let Some(outcome) = outcome_without_effect(writer.rows, &draft.document.tree, &write)? {
            return Ok(outcome);
        }
        if must_revise_before(writer.rows, writer.topics, &draft, &write)? {
            revise(writer.rows, writer.topics, &mut draft, Urgency::Now)?;
            if !is_current(&draft.document.tree, &write) {
                return self
                    .save(writer.rows, writer.subtrees, draft)
                    .map(|()| SyncRefusal::Conflict.into());
            }
        }
        if let DocumentWrite::Merge(merged) = &write {
            revise_repeated(writer.rows, &mut draft, merged)?;
        }
        let former = draft.live_winner();
        let is_resolution = matches!(write, DocumentWrite::Resolve { .. });
        let last = write.revs().last().filter(|last| planted(Bug::P41) && last.is_live);
        let planted_winner = last.map(|last| last.rev.clone());
        let unwritten = (!writer.subtrees.quotas().is_empty()).then(|| draft.clone());
        draft.add(write, writer.rows.log_time_us());
        let planted_winner = planted_winner.filter(|rev| draft.document.tree.leaf(rev).is_some());
        let winner = planted_winner.or_else(|| draft.live_winner());
        let has_arrived = !is_resolution && winner.as_ref().is_some_and(|rev| draft.contents.contains_key(rev));
        let is_replaced = winner != former;
        // The winner may be a stored revision that had lost so far.
        let value = winner.filter(|_| is_replaced);
        let value = value.map(|rev| value_of(writer.rows, &draft, &rev)).transpose()?;
        if let Some(unwritten) = unwritten
            && let Some(refusal) = quota_refusal(writer, &mut draft, is_replaced, value.as_ref())?
        {
            return self.save(writer.rows, writer.subtrees, unwritten).map(|()| refusal);
        }
        if is_replaced {
            publish_winner(writer, &draft, value, has_arrived, publisher, applied)?;
            draft.stand_for(&writer.topics.current(writer.rows, &TopicKey::of(&draft.topic))?);
        }
        self.save(writer.rows, writer.subtrees, draft).map(|()| Outcome::Done)
    }
}

/// The outcome of a write whose `draft` would exceed a quota. If the value of its topic `is_replaced`, `value` is the new one.
fn quota_refusal(
    writer: &mut Writer<'_>,
    draft: &mut Draft,
    is_replaced: bool,
    value: Option<&Content>,
) -> Result<Option<Outcome>, ApplyError> {
    let mut planned = Vec::new();
    if writer.subtrees.counts_surplus(writer.rows, &draft.topic) {
        draft.document.tree.cut();
        planned.push(Planned::surplus(&draft.topic, surplus_growth(writer.rows, draft)?));
        // A value that shrinks makes room for the surplus.
        if is_replaced {
            planned.push(Planned::certain(&draft.topic, value.map(Content::value_bytes)));
        }
    } else if let Some(value) = value {
        planned.push(Planned::value(&draft.topic, &value.metadata, &value.payload));
    }
    writer.subtrees.quota_refusal(writer.rows, writer.topics, || planned)
}

/// Whether the leaf that an edit or resolution continues is still one. A deletion is continued only if no branch is live.
fn is_current(tree: &RevTree, write: &DocumentWrite) -> bool {
    let is_open = |rev: &Rev| {
        tree.leaf(rev)
            .is_some_and(|leaf| leaf.is_live || tree.live().next().is_none())
    };
    match write {
        DocumentWrite::Merge(_) => true,
        DocumentWrite::Resolve { keep, .. } => is_open(keep),
        DocumentWrite::Edit(edit) => edit
            .path()
            .nth(1)
            .map_or(tree.winner().is_none(), |parent| is_open(&parent)),
    }
}

impl Draft {
    fn add(&mut self, write: DocumentWrite, now_us: u64) {
        let revisions: Vec<IncomingRev> = match write {
            DocumentWrite::Edit(edit) => vec![edit],
            DocumentWrite::Merge(revisions) => revisions,
            DocumentWrite::Resolve { keep, result } => {
                self.document.tree.close_all_but(&keep);
                for lost in &self.document.lost {
                    self.document.tree.dismiss(&lost.rev);
                }
                result.into_iter().collect()
            }
        };
        let mut live = self.live();
        let tree = &mut self.document.tree;
        for mut new in revisions {
            if tree.contains(&new.rev) || planted(Bug::P42) && new.is_live && tree.live().any(|rev| *rev > new.rev) {
                continue;
            }
            if planted(Bug::P47) {
                new.ancestors.truncate(HISTORY_REVS - 1);
            }
            tree.add(&new.rev, &new.ancestors, new.is_live);
            live.extend(new.is_live.then(|| new.rev.clone()));
            self.contents.insert(new.rev, new.content);
        }
        self.close(live, now_us);
    }
}

/// Merged revisions were made earlier, and compete with the value of the topic. Edits and resolutions are made now: like any
/// write they replace values that no client was offered, but they do not undo a deletion.
fn must_revise_before(rows: &Rows, topics: &Topics, draft: &Draft, write: &DocumentWrite) -> Result<bool, ApplyError> {
    Ok(match (write, topics.current(rows, &TopicKey::of(&draft.topic))?) {
        (DocumentWrite::Merge(_), _) => !planted(Bug::P48),
        _ if draft.document.is_rolled_back(&draft.database) => true,
        (_, Current::Record(record)) => record.head.created_revision > draft.document.stands_for,
        _ => true,
    })
}

/// Writes `value` to the topic, or deletes it. An equal value is written only if its revision `has_arrived`.
fn publish_winner(
    writer: &mut Writer<'_>,
    draft: &Draft,
    value: Option<Content>,
    has_arrived: bool,
    publisher: Bytes,
    applied: &mut Applied,
) -> Result<(), ApplyError> {
    let (topic, key) = (draft.topic.clone(), TopicKey::of(&draft.topic));
    let current = writer.topics.current(writer.rows, &key)?;
    let old = current
        .value_revision()
        .map(|_| writer.topics.record(writer.rows, &key))
        .transpose()?;
    if !has_arrived && old.as_ref().map(Content::of_record) == value {
        return Ok(());
    }
    let tree = &draft.document.tree;
    let timestamp_us = match tree.winner().and_then(|leaf| leaf.rev.value_time_us()) {
        Some(time_us) => {
            let last_us = writer.rows.plausible_timestamp_us(&current);
            let tied_us = value.as_ref().filter(|_| writer.rows.level() >= BREAKS_TIES);
            let tied_us = tied_us.and_then(|value| tied_timestamp_us(tree, value, old.as_ref(), last_us));
            tied_us.unwrap_or_else(|| last_us.map_or(time_us, |last_us| time_us.max(last_us + 1)))
        }
        None => writer.rows.stamp(&current),
    };
    let (revision, ordinal) = (writer.rows.next_revision(), 0);
    let change = if let Some(value) = value {
        let user = writer.user_for(&topic, &publisher);
        let fields = RecordFields {
            revision,
            ordinal,
            created_revision: old.as_ref().map_or(revision, TopicRecord::created_revision),
            timestamp_us,
            expires_at_us: value.expires_at_us,
            qos: QOS,
            publisher: &publisher,
            user: user.as_deref(),
            metadata: &value.metadata,
            payload: &value.payload,
        };
        let record = fields.encode();
        writer.store_record(&topic, key, &current, &record)?;
        Change {
            revision,
            ordinal,
            topic,
            kind: ChangeKind::Put { record, qos: QOS },
        }
    } else {
        let deletion = Deletion {
            timestamp_us,
            publisher,
            metadata: Metadata::empty(),
            qos: QOS,
            cause: DeleteCause::Client,
        };
        writer.bury(topic, &key, &current, MessagePosition { revision, ordinal }, deletion)?
    };
    writer
        .consumers
        .published(writer.rows, std::slice::from_ref(&change), &mut applied.assigned)?;
    applied.changes.push(change);
    Ok(())
}

/// The timestamp with which `value`, the winner of `tree`, was written if it has won a tie. `None` unless it follows the `old` record, or
/// the tombstone, whose timestamp is `last_us`.
///
/// The revisions of one timestamp have consecutive times, so the first of them has the timestamp itself.
fn tied_timestamp_us(tree: &RevTree, value: &Content, old: Option<&TopicRecord>, last_us: Option<u64>) -> Option<u64> {
    let tie = Some(tie_of(&value.metadata)).filter(|tie| *tie > 0)?;
    let mut times = tree.path(tree.winner()?.rev).map_while(Rev::value_time_us);
    let own_us = times.next()?;
    let earlier = times.take(tie as usize).zip((0..own_us).rev());
    let first = earlier
        .take_while(|(time_us, expected_us)| time_us == expected_us)
        .last();
    let first_us = first.map_or(own_us, |(time_us, _)| time_us);
    let last = last_us.map(|last_us| (last_us, old.map_or(u32::MAX, |old| tie_of(&old.metadata()))));
    (last < Some((first_us, tie))).then_some(first_us)
}

/// The outcome of a write that is refused, or brings nothing new.
fn outcome_without_effect(
    rows: &mut Rows,
    tree: &RevTree,
    write: &DocumentWrite,
) -> Result<Option<Outcome>, ApplyError> {
    if !is_current(tree, write) {
        return Ok(Some(SyncRefusal::Conflict.into()));
    }
    let mut has_effect = !matches!(write, DocumentWrite::Merge(_));
    for revision in write.revs().iter().filter(|new| !tree.contains(&new.rev)) {
        rows.add_read_bytes(REV_COST_BYTES * (1 + revision.ancestors.len()));
        let newest_us = revision.path().filter_map(|rev| rev.value_time_us()).max();
        if let Some(refusal) = newest_us.and_then(|time_us| rows.timestamp_ahead(time_us)) {
            return Ok(Some(refusal));
        }
        if !has_blobs(rows, &revision.content)? {
            return Ok(Some(SyncRefusal::MissingAttachment.into()));
        }
        has_effect = true;
    }
    Ok((!has_effect).then_some(Outcome::Done))
}

/// The content of a live leaf, as the topic holds it.
fn value_of(rows: &mut Rows, draft: &Draft, rev: &Rev) -> Result<Content, ApplyError> {
    let mut content = leaf_content(rows, draft, rev)?;
    content.attachments.clear();
    content.expires_at_us.take_if(|_| rev.value_time_us().is_none());
    Ok(content)
}
