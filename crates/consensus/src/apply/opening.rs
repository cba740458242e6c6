//! Opens the state of a replica and checks that it matches the log.

use std::path::Path;
use std::sync::Arc;

use banyan_core::state::{AppliedId, OpenError, State};
use banyan_storage::StoreOpenError;
use banyan_storage::fatal::FatalError;
use banyan_storage::lsm::rewrite_journals;
use banyan_storage::owner::Owner;

use super::checkpoint_mark::CheckpointMark;
use super::ownership::{Evidence, ForeignState, check_owner};
use crate::log_store::LogHandle;
use crate::replica::{ReplicaComponents, ReplicaOpenError};

/// Opens the state in the data directory `directory`, which also contains `log` and belongs to `owner`.
///
/// # Errors
/// The store cannot be opened, is damaged, does not match the log, or belongs to another cluster.
pub(crate) fn open_state(
    directory: &Path,
    components: &ReplicaComponents,
    cache_bytes: u64,
    log: &LogHandle,
    owner: Option<Owner>,
) -> Result<(State, CheckpointMark), ReplicaOpenError> {
    let has_owner = check_owner(&*components.disk, directory, owner)?;
    let mark = CheckpointMark::new(Arc::clone(&components.disk), directory);
    let checkpointed = mark.read().map_err(|error| match error.raw_os_error() {
        Some(_) => ReplicaOpenError::Store(StoreOpenError::Io {
            path: directory.to_path_buf(),
            error,
        }),
        None => ReplicaOpenError::Damaged(error.to_string()),
    })?;
    let store_directory = directory.join("state");
    let open = || {
        let store = components
            .stores
            .open(&store_directory, cache_bytes)
            .map_err(of_store)?;
        State::open_bounded(store, components.tombstone_bounds).map_err(|error| match error {
            OpenError::Level(unknown) => ReplicaOpenError::Level(unknown),
            OpenError::Store(error) => of_store(StoreOpenError::of_store(&store_directory, &error)),
            other => damaged(other.to_string()),
        })
    };
    let mut state = open()?;
    // 0 means that there is no mark.
    let is_in_doubt = |applied: AppliedId| applied.index > checkpointed || checkpointed == 0;
    if state.applied().is_some_and(is_in_doubt) {
        // The sync of this checkpoint may have failed. Its data must be on disk before a later checkpoint allows the
        // log to be purged.
        drop(state);
        rewrite_journals(&*components.disk, &store_directory).map_err(of_store)?;
        state = open()?;
    }
    let evidence = Evidence {
        applied: state.applied(),
        time_us: state.log_time_us(),
        checkpointed,
        ends: log.ends(),
    };
    if !has_owner && !evidence.fits(|index| Ok(log.read(index..index + 1)?.pop()))? {
        return Err(ForeignState::of_other_log(directory).into());
    }
    let applied_index = applied_index(&state);
    if applied_index < log.purged_index() {
        return Err(damaged(format!(
            "the state ends at log index {applied_index}, but the log begins after {}",
            log.purged_index()
        )));
    }
    if applied_index < checkpointed {
        return Err(damaged(format!(
            "the state ends at log index {applied_index}, but a checkpoint at {checkpointed} was synced"
        )));
    }
    // Only a state that was restored from a backup or recovered can exist without a log: its position has no term. Any
    // other state was applied after a vote was saved.
    if log.vote().is_none() && state.applied().is_some_and(|applied| applied.term > 0) {
        return Err(ReplicaOpenError::Damaged(format!(
            "the state ends at log index {applied_index}, but the log is missing"
        )));
    }
    if let Some(owner) = owner.filter(|owner| owner.founding_id.is_some()) {
        owner.claim(&*components.disk, directory)?;
    }
    Ok((state, mark))
}

fn damaged(reason: String) -> ReplicaOpenError {
    FatalError::StateDamaged(reason).into()
}

fn of_store(error: StoreOpenError) -> ReplicaOpenError {
    match error {
        StoreOpenError::Damaged(reason) => damaged(reason),
        other => other.into(),
    }
}

fn applied_index(state: &State) -> u64 {
    state.applied().map_or(0, |applied| applied.index)
}

#[cfg(test)]
#[path = "opening_test.rs"]
mod opening_test;
