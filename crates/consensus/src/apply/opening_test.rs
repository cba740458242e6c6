//! A checkpoint whose sync failed is written again before anything relies on it.

use std::fs;
use std::ops::Range;

use banyan_core::state::{AppliedId, TombstoneBounds};
use banyan_runtime::clock::SystemClock;
use banyan_storage::disk::SystemDisk;
use banyan_storage::disk::observed::ObservedDisk;
use banyan_storage::log::{LogError, LogSettings};
use banyan_storage::lsm::LsmStores;
use openraft::storage::RaftLogStorage;
use parking_lot::Mutex;
use tempfile::TempDir;

use super::*;
use crate::log_store::LogStore;
use crate::types::Vote;

/// A data directory with its log, and the journal writes made through [`ReplicaComponents::disk`].
struct DataDir {
    directory: TempDir,
    components: ReplicaComponents,
    log: LogHandle,
    rewritten: Arc<Mutex<Vec<Range<usize>>>>,
}

impl DataDir {
    async fn new() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let rewritten = Arc::new(Mutex::new(Vec::new()));
        let disk = {
            let rewritten = Arc::clone(&rewritten);
            ObservedDisk::new(SystemDisk, move |access| {
                if access.is_write && access.path.ends_with("state/0.jnl") {
                    let from = access.offset as usize;
                    rewritten.lock().push(from..from + access.bytes);
                }
            })
        };
        let components = ReplicaComponents {
            clock: Arc::new(SystemClock),
            disk: Arc::new(disk),
            stores: Arc::new(LsmStores),
            tombstone_bounds: TombstoneBounds::default(),
        };
        let settings = LogSettings {
            segment_bytes: 64 * 1024,
            thread: false,
            ..LogSettings::default()
        };
        let log_directory = directory.path().join("log");
        let on_fatal = Arc::new(|error: &LogError| panic!("{error}"));
        let mut log_store =
            LogStore::open(Arc::clone(&components.disk), &log_directory, &settings, on_fatal).expect("a log");
        log_store.save_vote(&Vote::new(1, 1)).await.expect("a vote");
        Self {
            log: log_store.handle(),
            directory,
            components,
            rewritten,
        }
    }

    fn open(&self) -> Result<(State, CheckpointMark), ReplicaOpenError> {
        open_state(self.directory.path(), &self.components, 1 << 20, &self.log, None)
    }

    /// Applies the entries through `last` and writes a checkpoint. Its mark is written only if the sync succeeds.
    fn write_checkpoint(&self, last: u64, is_synced: bool) {
        let (mut state, mark) = self.open().expect("opens");
        let next = state.applied().map_or(0, |applied| applied.index + 1);
        for index in next..=last {
            state.apply_blank(AppliedId {
                term: 1,
                node_id: 1,
                index,
            });
        }
        let frozen = state.freeze();
        state.base().write(frozen.to_batch()).expect("writes");
        if is_synced {
            mark.write(last).expect("a mark");
        }
    }

    fn journal(&self) -> Vec<u8> {
        fs::read(self.directory.path().join("state/0.jnl")).expect("the journal")
    }
}

#[tokio::test]
async fn a_checkpoint_whose_sync_failed_survives_the_next_loss_of_power() {
    let data = DataDir::new().await;
    data.write_checkpoint(1, true);
    let on_disk = data.journal();
    // This process and the next can read the data, and the operating system treats it as written, but it is not on
    // disk.
    data.write_checkpoint(2, false);
    let unsynced = data.journal();
    data.rewritten.lock().clear();
    // These syncs succeed.
    data.write_checkpoint(3, true);

    // Power failure: of the data of the failed sync, only the rewritten part is on disk.
    let mut journal = data.journal();
    let rewritten = std::mem::take(&mut *data.rewritten.lock());
    for at in 0..unsynced.len().min(journal.len()) {
        if !rewritten.iter().any(|range| range.contains(&at)) && on_disk.get(at) != unsynced.get(at) {
            journal[at] = on_disk.get(at).copied().unwrap_or(0);
        }
    }
    fs::write(data.directory.path().join("state/0.jnl"), journal).expect("the disk's view");
    let (state, _) = data.open().unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(applied_index(&state), 3);
}

#[tokio::test]
async fn journals_are_written_again_only_where_a_sync_is_in_doubt() {
    let data = DataDir::new().await;
    data.write_checkpoint(1, true);
    data.write_checkpoint(2, true);
    drop(data.open().expect("opens"));
    assert!(data.rewritten.lock().is_empty());
}

#[tokio::test]
async fn a_state_without_its_log_is_refused() {
    let data = DataDir::new().await;
    data.write_checkpoint(1, true);
    let other = DataDir::new().await;
    let log_directory = other.directory.path().join("empty");
    let settings = LogSettings {
        segment_bytes: 64 * 1024,
        thread: false,
        ..LogSettings::default()
    };
    let on_fatal = Arc::new(|error: &LogError| panic!("{error}"));
    let new = LogStore::open(Arc::new(SystemDisk), &log_directory, &settings, on_fatal).expect("a log");
    let opened = open_state(data.directory.path(), &data.components, 1 << 20, &new.handle(), None);
    let error = opened.err().expect("refused").to_string();
    assert!(error.contains("the log is missing"), "{error}");
}
