//! Checkpoints: writes the state to the store in the background, and purges the log up to them.
//!
//! A checkpoint freezes the layer of changes at an applied index, waits until the local log is fsynced up to it, and
//! writes the layer: first the rows of partitions, then all others in one atomic, synced step. Only then may the log
//! entries that it covers be purged. The store after a checkpoint also serves as the snapshot for nodes that need
//! purged entries, at no additional cost.
//!
//! Purging waits for followers that catch up ([`crate::log_hold`]).

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use banyan_core::store::{SortedChanges, Store};
use banyan_runtime::{blocking, simulation};
use banyan_storage::fatal::FatalError;
use openraft::Raft;
use openraft::async_runtime::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::metrics::SerdeInstant;
use openraft::type_config::alias::SnapshotMetaOf;
use tokio::time::Instant;

use super::state_machine::{CurrentSnapshot, SharedState, StateMachine, log_id_of};
use crate::format;
use crate::log_hold::Follower;
use crate::log_store::LogHandle;
use crate::types::{LogId, StoredMembership, TypeConfig};

/// Longest time between two checkpoints while there are changes.
const INTERVAL_MAX: Duration = Duration::from_secs(30);
/// A mass delete that has paused for this long is written, so that the store can reclaim its rows.
/// Longer than the five seconds for which one of its requests may wait for compaction.
const MASS_DELETE_PAUSE: Duration = Duration::from_secs(7);
/// Smallest growth of the log that starts a checkpoint, bytes.
const LOG_BYTES_MIN: u64 = 1024 * 1024;
/// Interval at which the growth of the log is checked.
const LOG_INTERVAL: Duration = Duration::from_millis(200);

/// A checkpoint write that takes longer is treated as failed.
const WRITE_TIMEOUT: Duration = Duration::from_secs(600);

/// Growth of the log that starts a checkpoint, bytes. Under steady load, each checkpoint purges about as much.
#[must_use]
pub fn log_bytes_between(log_keep_bytes: u64) -> u64 {
    (log_keep_bytes / 2).max(LOG_BYTES_MIN)
}

/// Writes checkpoints until the node stops.
///
/// `log_keep_bytes` is the size of the log that is kept for followers that lag behind.
///
/// This starts before Raft, because Raft applies committed entries again during its start and may need a checkpoint to
/// free memory. `raft` is notified of checkpoints once it has started.
pub async fn run(
    shared: Arc<SharedState>,
    raft: Arc<OnceLock<Raft<TypeConfig, StateMachine>>>,
    log: LogHandle,
    log_keep_bytes: u64,
) {
    let mut written_at = Instant::now();
    let mut written_bytes = log.counters().bytes;
    loop {
        tokio::select! {
            () = shared.checkpoint_due.notified() => {}
            () = tokio::time::sleep(LOG_INTERVAL) => {
                let failure = shared.store.failure();
                if let Some(failure) = failure {
                    shared.fatal.stop(FatalError::Storage(failure.0));
                }
                // Repeated writes to a few topics fill the log but not the layer. This condition also limits the log
                // that a restart replays.
                let grown = log.counters().bytes - written_bytes >= log_bytes_between(log_keep_bytes);
                let shrunk = shared.many_deleted_at.lock().take_if(|at| at.elapsed() >= MASS_DELETE_PAUSE).is_some();
                if !grown && !shrunk && written_at.elapsed() < INTERVAL_MAX && !shared.fatal.is_stopping() {
                    continue;
                }
            }
        }
        (written_at, written_bytes) = (Instant::now(), log.counters().bytes);
        if shared.fatal.is_stopping() {
            shared.layer_room.notify_one(); // releases writers that wait for a checkpoint
            return;
        }
        if raft
            .get()
            .is_some_and(|raft| simulation::has_hung_state(*raft.node_id()))
        {
            continue;
        }
        match write(&shared, &log).await {
            Ok(None) => {}
            Ok(Some(index)) => {
                let Some(raft) = raft.get() else {
                    continue;
                };
                // openraft takes the snapshot later and purges up to the previous one, so the log is kept for one
                // checkpoint longer.
                let index_keeping = |bytes| log.index_keeping_bytes(bytes).min(index);
                let purge_index = shared.log_hold.decide(&followers(raft), log_keep_bytes, index_keeping);
                assert!(purge_index <= index, "a restart needs the log after the checkpoint");
                let told = async {
                    raft.trigger().snapshot().await?;
                    if purge_index > 0 {
                        raft.trigger().purge_log(purge_index).await?;
                    }
                    Ok::<_, openraft::errors::Fatal<TypeConfig>>(())
                };
                if told.await.is_err() {
                    return;
                }
            }
            Err(error) => {
                shared.fatal.stop(FatalError::Storage(error));
                shared.layer_room.notify_one();
                return;
            }
        }
    }
}

/// The followers of this node; none if it is not the leader.
pub(super) fn followers(raft: &Raft<TypeConfig, StateMachine>) -> Vec<Follower> {
    let metrics = raft.metrics();
    let metrics = metrics.borrow_watched();
    let silent_for = |id| {
        let answered = metrics.heartbeat.as_ref()?.get(id)?.as_ref();
        answered.map(|at| SerdeInstant::into_inner(*at).elapsed())
    };
    let members = metrics.replication.iter().flatten();
    members
        .filter(|(id, _)| **id != metrics.id)
        .map(|(id, stored)| Follower {
            id: *id,
            stored_index: stored.as_ref().map_or(0, LogId::index),
            silent_for: silent_for(id),
        })
        .collect()
}

/// Writes one checkpoint if there are changes, and returns the log index that it covers.
///
/// # Errors
/// The store failed, and the node must stop.
pub async fn write(shared: &Arc<SharedState>, log: &LogHandle) -> Result<Option<u64>, String> {
    let _writer = shared.store_writer.lock().await;
    let (frozen, membership) = {
        let mut state = shared.state.lock().await;
        // If the layer is still frozen, its checkpoint has failed and the node is stopping.
        if state.applied() == state.checkpointed() || state.is_frozen() {
            return Ok(None);
        }
        (state.freeze(), state.membership())
    };
    let begun = Instant::now();
    shared.layer_room.notify_one();
    let Some(applied) = frozen.applied else {
        return Ok(None);
    };
    log.wait_flushed(applied.index)
        .await
        .map_err(|error| error.to_string())?;
    let store = Arc::clone(&shared.store);
    let watched = Arc::clone(&store);
    let mark = shared.mark.clone();
    // The previous one took longer than filling this layer. At a low priority, apply would soon have to wait.
    let is_late = frozen.bytes() >= shared.checkpoint_bytes.saturating_add(shared.checkpoint_bytes / 4);
    let write = move || {
        frozen.write_to(&*store).map_err(|error| error.to_string())?;
        mark.write(applied.index).map_err(|error| error.to_string())?;
        Ok::<_, String>(frozen)
    };
    let written = async {
        match is_late {
            true => blocking::run(write).await,
            false => blocking::run_in_background(write).await,
        }
    };
    let frozen = tokio::select! {
        biased;
        written = written => written?,
        failure = write_failure(&*watched) => return Err(failure),
    };
    shared.state.lock().await.thaw();
    shared.freeing_bytes.store(frozen.bytes(), Ordering::Relaxed);
    let rows = shared.store.snapshot();
    shared.layer_room.notify_one();
    blocking::run_in_background(move || drop(frozen)).await;
    shared.freeing_bytes.store(0, Ordering::Relaxed);
    let last_membership: StoredMembership = match membership {
        Some(encoded) => format::decode(&encoded).map_err(|error| error.to_string())?,
        None => StoredMembership::default(),
    };
    let meta = SnapshotMetaOf::<TypeConfig> {
        last_log_id: Some(log_id_of(applied)),
        last_membership,
    };
    let former = shared.snapshot.lock().replace(CurrentSnapshot { meta, rows });
    let former_index = former.and_then(|former| former.meta.last_log_id).map(|id| id.index());
    assert!(
        former_index < Some(applied.index),
        "a checkpoint has replaced a later one"
    );
    shared.counts.checkpoint.record(begun.elapsed());
    tracing::debug!(index = applied.index, "checkpoint written");
    Ok(Some(applied.index))
}

/// Waits until a pending write can no longer complete, and returns the reason.
async fn write_failure(store: &dyn Store) -> String {
    let begun = Instant::now();
    while begun.elapsed() < WRITE_TIMEOUT {
        if let Some(failure) = store.failure() {
            return failure.0;
        }
        tokio::time::sleep(LOG_INTERVAL).await;
    }
    format!("the store has not finished a write in {} s", WRITE_TIMEOUT.as_secs())
}
