//! Checks the stored state when a replica opens, and stops the node at any damage that is met later.

use std::path::Path;
use std::sync::Arc;

use banyan_core::state::StateSnapshot;
use banyan_core::store::{Scrub, StoreError};
use banyan_runtime::blocking;
use banyan_runtime::tasks::Tasks;
use banyan_storage::disk::Disk;
use banyan_storage::fatal::{Fatal, FatalError};
use banyan_storage::verdict::DirectoryVerdict;

use super::state_machine::SharedState;
use crate::log_store::LogHandle;

/// Verifies the digest of the opened `state` in the background. If the node has stopped for damage, it first reads all its data instead: the
/// cause may have been a cable or the machine's memory, and not the disk.
///
/// # Errors
/// The damage is still there.
pub(crate) async fn verify_at_start(
    data_dir: &Path,
    disk: &Arc<dyn Disk>,
    log: &LogHandle,
    shared: &SharedState,
    state: StateSnapshot,
    tasks: &Tasks,
) -> Result<(), FatalError> {
    let fatal = shared.fatal.clone();
    shared.store.report_damage_to(Box::new(move |reason| {
        fatal.stop(FatalError::StateDamaged(reason.to_owned()));
    }));
    let fatal = shared.fatal.clone();
    let verdict_path = data_dir.join(DirectoryVerdict::Damaged.file());
    let unusable = |error| FatalError::Storage(format!("{}: {error}", verdict_path.display()));
    let Some(reason) = DirectoryVerdict::Damaged.read(&**disk, data_dir).map_err(unusable)? else {
        tasks.spawn_finite(blocking::run_in_background(move || verify_digest(&state, &fatal)));
        return Ok(());
    };
    tracing::warn!(
        reason,
        "this node has stopped for damage; reading all its data before it starts"
    );
    let scrub = Scrub::of_all([log.scrub(), shared.store.scrub()]);
    blocking::run(move || match scrub.sum::<Result<u64, _>>() {
        Ok(_) => verify_digest(&state, &fatal),
        Err(error) => fatal.stop(FatalError::Storage(error.0)),
    })
    .await;
    if let Some(error) = shared.fatal.error() {
        return Err(error);
    }
    tracing::warn!("no damage is left; check the disk, its connection and the memory of this machine");
    disk.remove(&verdict_path).map_err(unusable)
}

/// Stops the node if the digest of `state` is wrong.
fn verify_digest(state: &StateSnapshot, fatal: &Fatal) {
    match digest_difference(state) {
        Ok(None) => {}
        Ok(Some(difference)) => fatal.stop(FatalError::StateDamaged(difference)),
        Err(error) => fatal.stop(FatalError::Storage(error.to_string())),
    }
}

/// Recomputes the digest, to detect rows that storage has lost or changed without an error. Describes the difference, if there is one.
pub(crate) fn digest_difference(state: &StateSnapshot) -> Result<Option<String>, StoreError> {
    let (found, expected) = (state.full_digest()?, state.digest());
    Ok((found != expected).then(|| format!("the stored state has digest {found}, its last checkpoint had {expected}")))
}
