//! An index and the state, both at one revision.

use banyan_core::position::MessagePosition;
use banyan_core::state::StateSnapshot;
use banyan_core::store::{LayeredSnapshot, StoreError};
use banyan_core::topic::TopicFilter;

use crate::history::History;
use crate::range::KeyRange;
use crate::runs::Runs;
use crate::summary::Summary;

/// The result of a step: exactly the rows that the definition makes of `state`. It retains memory and disk space until it is dropped.
pub struct IndexSnapshot {
    /// The state.
    pub state: StateSnapshot,
    /// The topics of the view.
    pub filter: TopicFilter,
    pub(crate) index: LayeredSnapshot,
    pub(crate) runs: Runs,
    pub(crate) history: History,
}

impl IndexSnapshot {
    /// The revision of state and index.
    #[must_use]
    pub const fn revision(&self) -> u64 {
        self.state.position().revision
    }

    /// The memory that it keeps alive, and that state and index no longer need.
    #[must_use]
    pub fn outdated_bytes(&self) -> usize {
        self.state.outdated_bytes() + self.index.outdated_bytes()
    }

    /// Whether it is known that the index had the same rows at `revision`.
    pub(crate) fn is_unchanged_since(&self, revision: u64) -> bool {
        let differences = self.history.after(MessagePosition::end_of(revision));
        self.history.has_stopped_at(revision) && differences.is_some_and(|mut differences| differences.next().is_none())
    }

    pub(crate) fn summarize(&self, range: &KeyRange) -> Result<Summary, StoreError> {
        self.runs.summarize(&self.index, range)
    }
}
