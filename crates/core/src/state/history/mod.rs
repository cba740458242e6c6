//! Histories: the replaced values of topics, within bounds.
//!
//! A value is copied when it is replaced, so the current one is never stored twice and a new history copies nothing. Each change
//! is appended to the *journal* of its history, and stores up to two *versions* of its topic (see [`crate::keyspace::history`]).
//!
//! Invariants:
//! - At most one history covers a topic.
//! - A version exists as long as the journal has the change that has stored it; in a partition, as long as it has any change of that.
//! - A version is *visible* if that change is after the horizon of the history that covers its topic now, and not erased. So the rows
//!   of a deleted history are hidden at once, also from its successor.
//!
//! | file | concept |
//! |---|---|
//! | this one | definitions |
//! | `record` | changes and late values |
//! | `trim` | dropping them |
//! | `erase` | hiding the earlier values of some topics until they are dropped |
//! | `partition` | the versions of large histories |
//! | `versions` | reading versions wherever they are stored |
//! | `past` | the visible versions, and journals |
//! | `as_of`, `gap_memo` | the topics at an earlier revision |

mod as_of;
mod erase;
#[cfg(test)]
mod erase_test;
mod gap_memo;
#[cfg(test)]
pub(super) mod history_test;
mod partition;
#[cfg(test)]
mod partition_test;
mod past;
mod record;
mod trim;
mod versions;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use self::partition::force_partitions;
pub use self::past::{HistoryError, Horizon, JournalEntry, Past};
use super::rows::{RowSum, Rows};
use super::topics::Topics;
use super::{ApplyError, OpenError, Outcome, StateSnapshot};
use crate::command::{ChangeHistory, HistoryDefinition};
use crate::keyspace::group::RevisionGap;
use crate::keyspace::history::{HISTORIES_RANGE, History, JournalChange, Partitions};
use crate::limits::{HISTORIES_MAX, HISTORY_SKIPS_MAX};
use crate::position::MessagePosition;
use crate::security::{is_covered, meet};
use crate::store::{Direction, StoreSnapshot};
use crate::topic::{TopicFilter, TopicName};

/// The histories, as apply changes them.
pub(super) struct HistoryState {
    /// The histories, with their sizes and horizons.
    current: Histories,
    /// The histories as their rows have them. Those are written at the end of each entry.
    stored: Histories,
    /// The changes of the current entry that are not in a journal yet, by the index of their history.
    unwritten_changes: BTreeMap<usize, Vec<JournalChange>>,
}

impl HistoryState {
    pub(super) fn open(store: &dyn StoreSnapshot) -> Result<Self, OpenError> {
        let current = Histories::read(store)?;
        Ok(Self {
            stored: current.clone(),
            current,
            unwritten_changes: BTreeMap::new(),
        })
    }

    pub(super) const fn current(&self) -> &Histories {
        &self.current
    }
}

/// Why a history, or presence, cannot be changed like this.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum HistoryRefusal {
    /// Another history has some of its topics.
    #[error("another history has some of these topics; let one of the two skip them")]
    Overlaps,
    /// The history would have topics whose changes it has not kept.
    #[error("only the bounds of a history can change, and it can skip more; for other topics, create another history")]
    OtherTopics,
    /// A limit is reached.
    #[error("a cluster has at most {HISTORIES_MAX} histories, and each skips at most {HISTORY_SKIPS_MAX} filters")]
    TooMany,
    /// The topics of presence do not show its last change yet.
    #[error("the last change of presence is still being written; try again in a moment")]
    PresenceChanging,
    /// The values of many erasures are not dropped yet.
    #[error("a history is still dropping the values of earlier erasures; try again in a moment")]
    Erasing,
}

/// All histories, in the order of their creation. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Histories(Arc<Vec<History>>);

impl Histories {
    pub(super) fn read(snapshot: &dyn StoreSnapshot) -> Result<Self, OpenError> {
        let rows = snapshot.range(&HISTORIES_RANGE.0, Some(&HISTORIES_RANGE.1), Direction::Ascending);
        let histories: Result<_, OpenError> = rows.map(|row| Ok(History::parse(&row?.1)?)).collect();
        Ok(Self(Arc::new(histories?)))
    }

    /// The histories that are not deleted.
    pub fn iter(&self) -> impl Iterator<Item = &History> {
        self.0.iter().filter(|history| !history.is_deleted)
    }

    /// The history `name`.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<&History> {
        self.iter().find(|history| *history.name == *name)
    }

    pub(super) fn have_no_rows(&self) -> bool {
        self.0.is_empty()
    }

    /// The index of the history that covers `topic`.
    pub(super) fn covering(&self, topic: &TopicName) -> Option<usize> {
        self.0
            .iter()
            .position(|history| !history.is_deleted && history.definition.covers(topic))
    }

    fn change(&mut self) -> &mut Vec<History> {
        Arc::make_mut(&mut self.0)
    }

    fn check(&self, former: Option<&History>, new: &HistoryDefinition) -> Result<(), HistoryRefusal> {
        let overlaps = |other: &History| {
            other
                .definition
                .part_of(&new.filter)
                .is_some_and(|common| !is_covered(&common, &new.skip))
        };
        let is_within = |old: &HistoryDefinition| {
            old.filter == new.filter && old.skip.iter().all(|skipped| is_covered(skipped, &new.skip))
        };
        Err(match former {
            _ if new.skip.len() > HISTORY_SKIPS_MAX => HistoryRefusal::TooMany,
            Some(former) if !is_within(&former.definition) => HistoryRefusal::OtherTopics,
            None if self.iter().count() >= HISTORIES_MAX => HistoryRefusal::TooMany,
            None if self.iter().any(overlaps) => HistoryRefusal::Overlaps,
            _ => return Ok(()),
        })
    }
}

impl HistoryDefinition {
    /// The topics of `filter` that match its own, unless one skipped filter has all of them.
    fn part_of(&self, filter: &TopicFilter) -> Option<TopicFilter> {
        meet(&self.filter, filter).filter(|common| !is_covered(common, &self.skip))
    }
}

impl HistoryState {
    pub(super) fn change_history(
        &mut self,
        rows: &mut Rows,
        topics: &mut Topics,
        ChangeHistory {
            name,
            condition,
            definition,
        }: ChangeHistory,
    ) -> Outcome {
        let former = self.current.named(&name);
        let current = former.map(|former| former.revision);
        match (former, &definition) {
            _ if !condition.is_met(current) => {
                return Outcome::ConditionFailed {
                    current: current.unwrap_or(0),
                };
            }
            (None, None) => return Outcome::NotFound,
            (Some(former), Some(new)) if *former.definition == **new => {
                return Outcome::Unchanged {
                    revision: former.revision,
                };
            }
            _ => {}
        }
        if let Some(Err(refusal)) = definition.as_ref().map(|new| self.current.check(former, new)) {
            return Outcome::HistoryRefused(refusal);
        }
        let (id, now_us) = (former.map(|former| former.id), rows.log_time_us());
        let revision = rows.next_revision();
        let histories = self.current.change();
        match (histories.iter_mut().find(|history| Some(history.id) == id), definition) {
            (None, definition) => histories.extend(definition.map(|new| new_history(&name, *new, revision, now_us))),
            (Some(history), Some(new)) => {
                if new.skip != history.definition.skip {
                    history.begin_sweep(revision);
                }
                (history.definition, history.revision) = (new.into(), revision);
            }
            (Some(history), None) => {
                history.is_deleted = true;
                topics.forget_records(rows);
                return Outcome::Deleted { revision };
            }
        }
        Outcome::Applied {
            revision,
            created: id.is_none(),
        }
    }

    /// Records that the state was restored, which has left out the unfinished copies of partitions.
    pub(super) fn skip_revisions(&mut self, gap: RevisionGap) {
        for history in self.current.change() {
            history.gaps.push(gap);
            history.partitions.copy = None;
        }
    }

    /// Records that log time was set back to `time_us` after `revision`.
    pub(super) fn reset_time(&mut self, revision: u64, time_us: u64) {
        for history in self.current.change() {
            history.horizon_us = history.horizon_us.min(time_us);
            history.oldest_us = history.oldest_us.min(time_us);
            history.unordered_through = revision;
            history.time_resets.push((revision, time_us));
            for partition in &mut history.partitions.list {
                partition.since_us = partition.since_us.min(time_us);
            }
        }
    }

    /// Ends an entry: writes the rows of the histories that it has changed.
    pub(super) fn end_entry(&mut self, rows: &mut Rows) -> Result<(), ApplyError> {
        self.write_journals(rows);
        if Arc::ptr_eq(&self.current.0, &self.stored.0) {
            return Ok(());
        }
        self.trim_overflows(rows)?;
        (0..self.current.0.len()).for_each(|at| self.drop_partitions(rows, at));
        let (before, after) = (std::mem::take(&mut self.stored), self.current.clone());
        let is_needed = |history: &History| !history.is_deleted || history.changes > 0;
        // An entry only appends to the list.
        for (at, new) in after.0.iter().enumerate() {
            let (old, key, new) = (before.0.get(at), new.key(), is_needed(new).then_some(new));
            if old != new {
                rows.replace_row(key, old.map(History::encode), new.map(History::encode));
            }
        }
        drop(after);
        self.current.change().retain(is_needed);
        self.stored = self.current.clone();
        Ok(())
    }
}

fn new_history(name: &str, definition: HistoryDefinition, revision: u64, now_us: u64) -> History {
    History {
        name: name.into(),
        definition: Arc::new(definition),
        id: revision,
        revision,
        is_deleted: false,
        trimmed_through: MessagePosition::end_of(revision),
        horizon_us: now_us,
        oldest_us: now_us,
        changes: 0,
        bytes: 0,
        digest: 0,
        limited_by: None,
        unswept: None,
        gaps: Vec::new(),
        unordered_through: 0,
        time_resets: Vec::new(),
        partitions: Partitions::default(),
        erasures: Arc::default(),
    }
}

impl StateSnapshot {
    /// This state for a backup that leaves the histories out: its image and its digest lack their rows.
    #[must_use]
    pub fn without_histories(mut self) -> Self {
        let sum = &mut self.position.session_digest;
        for history in std::mem::take(&mut self.definitions.histories).0.iter() {
            sum.replace_row(&history.key(), Some(&history.encode()), None);
            sum.replace_hash(Some(history.digest), None);
        }
        self
    }
}
