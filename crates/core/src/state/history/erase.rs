//! Erases the earlier values of some topics, and keeps their later ones.
//!
//! An [`Erasure`] hides the values at once. A *sweep* of the journal and the partitions then drops them, for all erasures that exist at
//! its beginning, and those are discarded. So a history has only the erasures of its present sweep and of the next one.

use std::sync::Arc;

use super::{Histories, HistoryRefusal, HistoryState};
use crate::command::EraseHistory;
use crate::keyspace::history::{Erasure, History};
use crate::limits::HISTORY_ERASURES_MAX;
use crate::state::Outcome;
use crate::state::rows::{ROW_WORK, Rows};
use crate::topic::{TopicFilter, TopicName};

impl History {
    /// The versions of `topic` that were stored up to this revision are erased; 0 if none are left to hide.
    pub(super) fn erased_through(&self, topic: &TopicName) -> u64 {
        let mut newest_first = self.erasures.iter().rev();
        let erasure = newest_first.find(|erasure| erasure.filter.matches(topic));
        erasure.map_or(0, |erasure| erasure.revision)
    }

    /// The versions of `topic` that were stored up to this revision are not visible.
    pub(super) fn hidden_through(&self, topic: &TopicName) -> u64 {
        self.horizon().max(self.erased_through(topic))
    }

    /// Whether the change of `topic` at `revision` is neither skipped nor erased.
    pub(super) fn keeps(&self, topic: &TopicName, revision: u64) -> bool {
        self.definition.covers(topic) && revision > self.erased_through(topic)
    }

    fn meets(&self, filter: &TopicFilter) -> bool {
        !self.is_deleted && self.definition.part_of(filter).is_some()
    }

    fn refuses_erasure(&self, filter: &TopicFilter) -> bool {
        self.erasures.len() >= HISTORY_ERASURES_MAX && self.meets(filter)
    }

    /// Unless a sweep is running, discards the erasures of the last one, and begins one for the others.
    pub(super) fn advance_erasures(&mut self) {
        if self.is_unswept() {
            return;
        }
        let erasures = Arc::make_mut(&mut self.erasures);
        erasures.retain(|erasure| !erasure.is_in_sweep);
        erasures.iter_mut().for_each(|erasure| erasure.is_in_sweep = true);
        if let Some(revision) = erasures.last().map(|last| last.revision) {
            self.begin_sweep(revision);
        }
    }
}

impl Histories {
    /// Whether a history has some topics of `filter`.
    #[must_use]
    pub fn meet(&self, filter: &TopicFilter) -> bool {
        self.iter().any(|history| history.meets(filter))
    }

    /// Whether each history of `filter` has room for a further erasure. The end of a sweep makes room.
    #[must_use]
    pub fn can_erase(&self, filter: &TopicFilter) -> bool {
        !self.iter().any(|history| history.refuses_erasure(filter))
    }
}

impl HistoryState {
    pub(in crate::state) fn erase(&mut self, rows: &mut Rows, EraseHistory(filter): &EraseHistory) -> Outcome {
        self.count_comparisons(rows);
        let met = Vec::from_iter((0..self.table.len()).filter(|at| self.table[*at].meets(filter)));
        if met.is_empty() {
            return Outcome::NotFound;
        }
        if met.iter().any(|at| self.table[*at].refuses_erasure(filter)) {
            return Outcome::HistoryRefused(HistoryRefusal::Erasing);
        }
        let revision = rows.next_revision();
        for at in met {
            rows.add_work(ROW_WORK);
            let history = self.table.change(at);
            Arc::make_mut(&mut history.erasures).push(Erasure {
                filter: filter.detach(),
                revision,
                is_in_sweep: false,
            });
            history.advance_erasures();
        }
        Outcome::Applied {
            revision,
            created: false,
        }
    }
}
