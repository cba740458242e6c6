//! Refuses a state that belongs to another cluster.
//!
//! It is not replaced, as a damaged one is: it may be the volume of another node at the wrong mount point, and the only copy of its data.

use std::cmp::Ordering;
use std::path::{Path, PathBuf};

use banyan_core::command::Entry;
use banyan_core::state::AppliedId;
use banyan_storage::disk::Disk;
use banyan_storage::log::{EntryId, EntryKind, LogEntry, LogError};
use banyan_storage::owner::Owner;

/// The state in a data directory is not that of its node.
#[derive(Debug, thiserror::Error)]
#[error(
    "the data directory is damaged: {} {reason}. Put this node's own folder back. If that is lost, move this one away: the node then \
     takes the state from its log or from another member",
    directory.display()
)]
pub struct ForeignState {
    directory: PathBuf,
    reason: String,
}

impl ForeignState {
    fn new(data_dir: &Path, reason: String) -> Self {
        let directory = data_dir.join("state");
        Self { directory, reason }
    }

    /// For a state that [does not result from the log](Evidence::fits).
    #[must_use]
    pub fn of_other_log(data_dir: &Path) -> Self {
        let reason = "does not result from this node's log, so it belongs to another cluster or node";
        Self::new(data_dir, reason.to_owned())
    }
}

/// Compares the owner of the closed state in `data_dir` with `own`, the cluster of that directory. Returns whether the state names an owner.
///
/// # Errors
/// It names another one.
pub fn check_owner(disk: &dyn Disk, data_dir: &Path, own: Option<Owner>) -> Result<bool, ForeignState> {
    let reason = match (Owner::read(disk, data_dir), own) {
        (None, _) => return Ok(false),
        (Some(found), Some(own)) if found.matches(own) => return Ok(true),
        (Some(found), Some(own)) => format!("belongs to another cluster: to {found}, and this node to {own}"),
        (Some(found), None) => format!("belongs to {found}, but this node has no cluster"),
    };
    Err(ForeignState::new(data_dir, reason))
}

/// The facts by which a state without an owner is compared with a log.
#[derive(Debug, Clone, Copy)]
pub struct Evidence {
    /// The last entry that the state has applied.
    pub applied: Option<AppliedId>,
    /// The log time of the state, microseconds.
    pub time_us: u64,
    /// The index in the mark of the last checkpoint; 0 without a mark.
    pub checkpointed: u64,
    /// The last purged entry of the log, and its last entry.
    pub ends: (Option<EntryId>, Option<EntryId>),
}

impl Evidence {
    /// Whether the state may result from the log whose entries `read` returns by index. Ids of entries repeat between clusters, but
    /// their times do not. A state that is only too old passes.
    ///
    /// # Errors
    /// Those of `read`.
    pub fn fits(self, read: impl Fn(u64) -> Result<Option<LogEntry>, LogError>) -> Result<bool, LogError> {
        let (Some(applied), (purged, Some(last))) = (self.applied, self.ends) else {
            return Ok(true);
        };
        let is_applied = |id: EntryId| (id.term, id.node_id) == (applied.term, applied.node_id);
        if applied.index > last.index {
            // A snapshot is installed before the log is purged.
            return Ok(applied.index <= self.checkpointed);
        }
        if let Some(purged) = purged.filter(|purged| applied.index <= purged.index) {
            return Ok(applied.index < purged.index || is_applied(purged));
        }
        // The time of a state is the greatest of its entries since the last reset, so it appears before any greater one.
        for index in (purged.map_or(0, |purged| purged.index + 1)..=applied.index).rev() {
            let Some(entry) = read(index)? else { return Ok(true) };
            if index == applied.index && !is_applied(entry.id) {
                return Ok(false);
            }
            if entry.kind == EntryKind::Normal
                && let Ok(entry) = Entry::parse(entry.payload)
            {
                match entry.time_us().cmp(&self.time_us) {
                    Ordering::Equal => return Ok(true),
                    Ordering::Greater => return Ok(false),
                    Ordering::Less => {}
                }
            }
        }
        // The entry with that time may be purged.
        let is_at_mark = applied.index <= self.checkpointed || self.checkpointed == 0;
        Ok(self.time_us == 0 || purged.is_some() && is_at_mark)
    }
}
