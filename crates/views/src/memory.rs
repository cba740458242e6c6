//! The memory of all indexes of a node: their shares of it, and the snapshots of the state that their workers hold.

use std::collections::BTreeSet;
use std::sync::Arc;

use banyan_budget::{Leases, Pressure};
use banyan_core::store::LayerUsage;
use banyan_index::{IndexLimits, IndexSnapshot};

use crate::Views;

/// The changes at which an index writes a checkpoint, and the differences that it keeps, unless the memory is too small for that. Bytes.
const UNSAVED_BYTES: usize = 8 * 1024 * 1024;
const HISTORY_BYTES: usize = 4 * 1024 * 1024;
/// The fraction of the node's memory that all indexes together have for each of the two.
const UNSAVED_SHARE: u64 = 32;
const HISTORY_SHARE: u64 = 64;
/// More memory than this makes those shares no larger.
const SHARED_BYTES_MAX: u64 = 4 << 30;
/// The different states that all workers together hold under pressure: two for a slow view, and two for all others.
const STATES_MAX: usize = 4;

impl Views {
    /// The memory of all indexes outside their stores, and that which only their outdated snapshots keep.
    #[must_use]
    pub fn memory(&self) -> LayerUsage {
        let mut sum = LayerUsage::default();
        for usage in self.handles.lock().values().map(|handle| handle.memory_usage()) {
            sum.change_bytes += usage.change_bytes;
            sum.snapshot_bytes += usage.snapshot_bytes;
        }
        sum
    }

    /// The snapshots that cursors read, by definition and revision.
    #[must_use]
    pub const fn leases(&self) -> &Leases<(u64, u64), Arc<IndexSnapshot>> {
        &self.leases
    }

    /// The present share of one index.
    pub(crate) fn limits(&self) -> IndexLimits {
        let count = self.handles.lock().len().max(1);
        let memory_bytes = self.parts.memory.usage().limit_bytes.min(SHARED_BYTES_MAX);
        let share = |fraction: u64| (memory_bytes / fraction) as usize / count;
        let cache_bytes = self.parts.replica.checkpoint_bytes() / 2 / count;
        IndexLimits {
            cache_bytes,
            unsaved_bytes: cache_bytes.max(UNSAVED_BYTES.min(share(UNSAVED_SHARE))),
            history_bytes: HISTORY_BYTES.min(share(HISTORY_SHARE)),
        }
    }

    pub(crate) fn is_short_of_memory(&self) -> bool {
        self.parts.memory.pressure() > Pressure::None
    }

    /// Whether workers must make do with the states that they hold. Each further one can come to keep a whole layer alive.
    pub(crate) fn must_share_states(&self) -> bool {
        let held = || {
            let handles = self.handles.lock();
            BTreeSet::from_iter(handles.values().flat_map(|handle| handle.held_revisions()))
        };
        self.is_short_of_memory() && held().len() >= STATES_MAX
    }
}
