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
//! | `table`, `filter_index` | the histories in memory, and the one of a topic |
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
mod filter_index;
mod gap_memo;
#[cfg(test)]
pub(super) mod history_test;
#[cfg(test)]
mod many_test;
mod partition;
#[cfg(test)]
mod partition_test;
mod past;
mod record;
mod table;
mod trim;
mod versions;

use std::collections::BTreeMap;
use std::sync::Arc;

use self::partition::Ranking;
pub use self::partition::force_partitions;
pub use self::past::{HistoryError, Horizon, JournalEntry, Past};
pub use self::table::Histories;
use self::table::Table;
use super::rows::{RowSum, Rows, SMALL_WORK};
use super::topics::Topics;
use super::{ApplyError, OpenError, Outcome, StateSnapshot};
use crate::command::{ChangeHistory, HistoryDefinition};
use crate::keyspace::group::RevisionGap;
use crate::keyspace::history::{History, JournalChange, Partitions};
use crate::limits::{HISTORIES_MAX, HISTORY_SKIPS_MAX};
use crate::position::MessagePosition;
use crate::security::{is_covered, meet};
use crate::state::former::{FEW_HISTORIES_MAX, HAS_MANY_HISTORIES};
use crate::store::StoreSnapshot;
use crate::topic::{TopicFilter, TopicName};

/// The histories, as apply changes them.
pub(super) struct HistoryState {
    /// The histories, with their sizes and horizons. Their rows are written at the end of each entry.
    table: Table,
    ranking: Ranking,
    /// The changes of the current entry that are not in a journal yet, by the index of their history.
    unwritten_changes: BTreeMap<usize, Vec<JournalChange>>,
}

impl HistoryState {
    /// Reads the histories of a state at `revision`.
    pub(super) fn open(store: &dyn StoreSnapshot, revision: u64) -> Result<Self, OpenError> {
        let table = Table::read(store, revision)?;
        Ok(Self {
            ranking: Ranking::of(&table),
            table,
            unwritten_changes: BTreeMap::new(),
        })
    }

    /// The histories after the last complete entry.
    pub(super) const fn published(&self) -> &Histories {
        self.table.published()
    }

    /// Whether `topic` has a history.
    #[inline]
    pub(super) fn covers(&self, topic: &TopicName) -> bool {
        self.table.covering(topic).is_some()
    }

    /// Whether any topic has a history.
    pub(super) fn covers_any(&self) -> bool {
        self.table.iter().any(|history| !history.is_deleted)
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

impl HistoryState {
    /// Counts the work of a command that compares a filter with each history.
    fn count_comparisons(&self, rows: &mut Rows) {
        if rows.level() >= HAS_MANY_HISTORIES {
            rows.add_work(self.table.len() * SMALL_WORK);
        }
    }

    fn check(&self, rows: &Rows, former: Option<&History>, new: &HistoryDefinition) -> Result<(), HistoryRefusal> {
        let others = || self.table.iter().filter(|other| !other.is_deleted);
        let count_max = match rows.level() >= HAS_MANY_HISTORIES {
            true => HISTORIES_MAX,
            false => FEW_HISTORIES_MAX,
        };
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
            None if others().count() >= count_max => HistoryRefusal::TooMany,
            None if others().any(overlaps) => HistoryRefusal::Overlaps,
            _ => return Ok(()),
        })
    }
}

impl HistoryDefinition {
    /// The topics of `filter` that match its own, unless one skipped filter has all of them.
    fn part_of(&self, filter: &TopicFilter) -> Option<TopicFilter> {
        // Most filters differ before any wildcard, which is much faster to find.
        let pairs = self.filter.as_bytes().iter().zip(filter.as_bytes());
        let mut literal = pairs.take_while(|(one, other)| !matches!(one, b'+' | b'#') && !matches!(other, b'+' | b'#'));
        if literal.any(|(one, other)| one != other) {
            return None;
        }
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
        self.count_comparisons(rows);
        let is_named = |history: &History| !history.is_deleted && *history.name == *name;
        let at = self.table.iter().position(is_named);
        let former = at.map(|at| &self.table[at]);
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
        if let Some(Err(refusal)) = definition.as_ref().map(|new| self.check(rows, former, new)) {
            return Outcome::HistoryRefused(refusal);
        }
        let (now_us, revision) = (rows.log_time_us(), rows.next_revision());
        match (at.map(|at| self.table.change(at)), definition) {
            (None, None) => {}
            (None, Some(new)) => self.table.push(new_history(&name, *new, revision, now_us)),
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
            created: at.is_none(),
        }
    }

    /// Records that the state was restored, which has left out the unfinished copies of partitions.
    pub(super) fn skip_revisions(&mut self, gap: RevisionGap) {
        for at in 0..self.table.len() {
            let history = self.table.change(at);
            history.gaps.push(gap);
            history.partitions.copy = None;
        }
    }

    /// Records that log time was set back to `time_us` after `revision`.
    pub(super) fn reset_time(&mut self, revision: u64, time_us: u64) {
        for at in 0..self.table.len() {
            let history = self.table.change(at);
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
        if self.table.changed().is_empty() {
            return Ok(());
        }
        let count = self.table.changed().len();
        for number in 0..count {
            let at = self.table.changed()[number];
            self.trim_overflow(rows, at, count)?;
            self.drop_partitions(rows, at);
        }
        self.write_rows(rows);
        Ok(())
    }

    /// Writes and publishes the changed histories.
    pub(super) fn write_rows(&mut self, rows: &mut Rows) {
        self.ranking.follow(&self.table);
        self.table.write_rows(rows);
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
        for history in std::mem::take(&mut self.definitions.histories).rows() {
            sum.replace_row(&history.key(), Some(&history.row), None);
            sum.replace_hash(Some(history.digest), None);
        }
        self
    }
}
