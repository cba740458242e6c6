//! Whether this node is receiving a snapshot, and whether its disk has room for one.
//!
//! The size of a snapshot is not known in advance. So a transfer ends before it fills the disk, and the next one begins only once the disk
//! has more room than that one had.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use banyan_storage::disk::Disk;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Free space that a transfer leaves, bytes: for the rows that the store has not written yet, and for the vote.
const MARGIN_BYTES: u64 = 8 * 1024 * 1024;
/// The unwritten rows grow with the loaded ones, so the margin grows by this part of them.
const MARGIN_SHARE: u64 = 32;
/// Another attempt needs this part more room than the last one had.
const GROWTH_SHARE: u64 = 20;
/// Time after which a transfer is tried without more room: the state may have shrunk.
const RETRY_AFTER: Duration = Duration::from_secs(3_600);
/// A node that has got neither an offer nor a chunk for this long no longer counts as needing a snapshot.
const SILENCE_MAX: Duration = Duration::from_secs(10);

/// The reason why a node that needs a snapshot does not have it yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotNeed {
    /// The transfer is running.
    Receiving {
        /// The sender.
        from: u64,
    },
    /// A transfer has failed for lack of disk space.
    NoRoom {
        /// The space that was not enough.
        room_bytes: u64,
    },
}

/// The snapshots that arrive at a data directory.
pub struct SnapshotIntake {
    disk: Arc<dyn Disk>,
    data_dir: PathBuf,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The last sign of a sender.
    heard: Option<(u64, Instant)>,
    /// The space that was not enough, and the time of that attempt.
    shortage: Option<(u64, Instant)>,
    /// Free space at the begin of the running attempt.
    free_at_begin_bytes: u64,
    loaded_bytes: u64,
}

impl SnapshotIntake {
    /// For a store on the file system of `data_dir`.
    #[must_use]
    pub fn new(disk: Arc<dyn Disk>, data_dir: &Path) -> Self {
        Self {
            disk,
            data_dir: data_dir.to_owned(),
            state: Mutex::default(),
        }
    }

    /// `None` unless a snapshot is being offered to this node.
    #[must_use]
    pub fn need(&self) -> Option<SnapshotNeed> {
        let state = self.state.lock();
        let (from, _) = state.heard.filter(|(_, at)| at.elapsed() < SILENCE_MAX)?;
        Some(match state.shortage {
            Some((room_bytes, _)) => SnapshotNeed::NoRoom { room_bytes },
            None => SnapshotNeed::Receiving { from },
        })
    }

    /// Whether an attempt of node `from` may begin. Blocks.
    pub(crate) fn admit(&self, from: u64) -> bool {
        let free_bytes = self.free_bytes();
        let mut state = self.state.lock();
        state.heard = Some((from, Instant::now()));
        state.shortage.take_if(|(room_bytes, at)| {
            let more_bytes = (*room_bytes / GROWTH_SHARE).max(MARGIN_BYTES);
            free_bytes >= room_bytes.saturating_add(more_bytes) || at.elapsed() >= RETRY_AFTER
        });
        (state.free_at_begin_bytes, state.loaded_bytes) = (free_bytes, 0);
        state.shortage.is_none()
    }

    /// Counts a loaded chunk of node `from`. Returns whether there is room to go on. Blocks.
    pub(crate) fn record_loaded(&self, from: u64, chunk_bytes: u64) -> bool {
        let free_bytes = self.free_bytes();
        let mut state = self.state.lock();
        state.heard = Some((from, Instant::now()));
        state.loaded_bytes += chunk_bytes;
        free_bytes >= MARGIN_BYTES + state.loaded_bytes / MARGIN_SHARE
    }

    /// Records that the running attempt has lacked room, once its part is discarded. Blocks.
    pub(crate) fn record_shortage(&self) {
        let free_bytes = self.free_bytes();
        let mut state = self.state.lock();
        // The discarded part may be freed later. The free space at the begin is no measure alone: another program may have taken it.
        let used_bytes = state.free_at_begin_bytes.min(state.loaded_bytes + MARGIN_BYTES);
        // If the free space is unknown, only time permits another attempt.
        state.shortage = Some((free_bytes.max(used_bytes), Instant::now()));
    }

    /// Records that the node has its snapshot.
    pub(crate) fn record_installed(&self) {
        *self.state.lock() = State::default();
    }

    /// Half of the largest number if it is unknown, so that nothing exceeds it by a margin.
    fn free_bytes(&self) -> u64 {
        let space = self.disk.space(&self.data_dir).ok().flatten();
        space.map_or(u64::MAX / 2, |space| space.free_bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use banyan_storage::disk::MemoryDisk;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn without_more_room_only_time_permits_another_attempt() {
        let intake = SnapshotIntake::new(Arc::new(MemoryDisk::new()), Path::new("/data"));
        assert_eq!(intake.need(), None);
        assert!(intake.admit(2) && intake.record_loaded(2, 100));
        assert_eq!(intake.need(), Some(SnapshotNeed::Receiving { from: 2 }));
        intake.record_shortage();
        assert!(!intake.admit(2));
        assert_matches!(intake.need(), Some(SnapshotNeed::NoRoom { .. }));
        tokio::time::advance(RETRY_AFTER).await;
        assert_eq!(intake.need(), None, "no leader offers a snapshot any more");
        assert!(intake.admit(3));
        intake.record_installed();
        assert_eq!(intake.need(), None);
    }
}
