//! The memory that a state takes on this node. Apply never depends on it.

use super::State;
use crate::store::LayerUsage;

/// The sizes and numbers from which the memory of a state follows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StateMemory {
    /// The changes since the last checkpoint, and those that snapshots keep.
    pub layers: LayerUsage,
    /// What the topic cache contains now.
    pub topic_cache_bytes: usize,
    /// All sessions, connected or not.
    pub session_count: usize,
    /// The different filters of persistent sessions and groups.
    pub filter_count: usize,
}

impl State {
    /// Its present memory.
    #[must_use]
    pub fn memory(&mut self) -> StateMemory {
        StateMemory {
            layers: self.rows.layer_usage(),
            topic_cache_bytes: self.rows.layer().note_bytes() + self.topics.cached_records().bytes(),
            session_count: self.consumers.sessions().by_client().len(),
            filter_count: self.consumers.interest().filter_count(),
        }
    }
}
