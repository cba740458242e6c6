//! Progress of the log, the state and the snapshot of a replica.

use banyan_storage::log::{EntryId, Vote};
use openraft::async_runtime::watch::WatchReceiver;

use super::Replica;
use crate::log_store::to_entry_id;
use crate::types::LogId;

/// Progress of the parts of a replica.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogProgress {
    /// Last log index in the log.
    pub last_log_index: u64,
    /// Last log index known to be committed.
    pub committed_index: u64,
    /// Last log index applied.
    pub applied_index: u64,
    /// Last log index that the snapshot covers.
    pub snapshot_index: u64,
    /// Last log index purged.
    pub purged_index: u64,
}

/// Progress of a replica as log ids, for checks of Raft's invariants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LogIds {
    /// The vote that is on disk.
    pub vote: Option<Vote>,
    /// Last entry of the log, on disk or not.
    pub last: Option<EntryId>,
    /// Last entry of the log known to be committed.
    pub committed: Option<EntryId>,
    /// Last entry applied.
    pub applied: Option<EntryId>,
    /// Last entry that the snapshot covers.
    pub snapshot: Option<EntryId>,
    /// Last entry purged.
    pub purged: Option<EntryId>,
}

impl Replica {
    /// Progress of the parts of this replica.
    #[must_use]
    pub fn progress(&self) -> LogProgress {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let index = |log_id: &Option<LogId>| log_id.as_ref().map_or(0, LogId::index);
        LogProgress {
            last_log_index: metrics.last_log_index.unwrap_or(0),
            committed_index: index(&metrics.cluster_committed).max(index(&metrics.local_committed)),
            applied_index: index(&metrics.last_applied),
            snapshot_index: index(&metrics.snapshot),
            purged_index: index(&metrics.purged),
        }
    }

    /// Progress of this replica, as log ids.
    #[must_use]
    pub fn log_ids(&self) -> LogIds {
        let applied = self.shared.snapshot().applied.map(|applied| EntryId {
            term: applied.term,
            node_id: applied.node_id,
            index: applied.index,
        });
        let (purged, last) = self.log.ends();
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let entry_id = |id: &Option<LogId>| id.map(to_entry_id);
        // openraft counts the entries of a snapshot as committed as soon as its installation begins, and until it ends
        // the log may contain different entries at these indexes.
        let held = |id: &EntryId| last.is_some_and(|last| id.index <= last.index);
        // openraft updates its metrics after the state machine. And until a new leader has found the last entry that
        // this log shares with its own, they report a lower committed index than before; committed entries stay
        // committed.
        let mut committed = self.committed.lock();
        *committed = entry_id(&metrics.local_committed)
            .filter(held)
            .max(applied)
            .max(*committed);
        // Its metrics also lag behind an installed snapshot while it purges the log.
        let current = self
            .shared
            .snapshot
            .lock()
            .as_ref()
            .and_then(|current| current.meta.last_log_id);
        LogIds {
            vote: self.log.vote(),
            last,
            committed: *committed,
            applied,
            snapshot: entry_id(&metrics.snapshot).max(current.map(to_entry_id)),
            purged,
        }
    }
}
