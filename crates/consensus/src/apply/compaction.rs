//! Runs the compactions of the store, and lets readers move on to their results, also while nothing is written.

use std::sync::Arc;
use std::time::Duration;

use banyan_runtime::blocking;
use banyan_storage::fatal::FatalError;
use tokio::time::Instant;

use super::state_machine::SharedState;

/// Interval at which an idle store is checked for work.
const INTERVAL: Duration = Duration::from_secs(1);
/// The longest time for which reclaiming deleted rows waits for a mass delete to end; steady expiry may never end. Reclaiming earlier
/// would copy the topics that are about to be deleted.
const MASS_DELETE_TIME_MAX: Duration = Duration::from_secs(30 * 60);

/// Compacts until the node stops.
pub(crate) async fn run(shared: Arc<SharedState>) {
    let mut has_changed = false;
    let mut calm_at = Instant::now();
    loop {
        if !has_changed {
            tokio::time::sleep(INTERVAL).await;
        }
        let is_deleting = shared.many_deleted_at.lock().is_some();
        if !is_deleting {
            calm_at = Instant::now();
        }
        let (store, must_wait) = (
            Arc::clone(&shared.store),
            is_deleting && calm_at.elapsed() < MASS_DELETE_TIME_MAX,
        );
        let compact = move || {
            if must_wait {
                store.expect_removals();
            }
            store.compact()
        };
        match blocking::run_in_background(compact).await {
            Ok(changed) => has_changed = changed,
            Err(error) => {
                let reason = format!("the state store could not compact its files: {}", error.0);
                return shared.fatal.stop(FatalError::Storage(reason));
            }
        }
        refresh(&shared).await;
    }
}

/// Replaces the snapshots of the store that would keep its former files until the next checkpoint.
async fn refresh(shared: &SharedState) {
    // A running checkpoint replaces them itself.
    let Ok(_writer) = shared.store_writer.try_lock() else {
        return;
    };
    // After a failed checkpoint, the contents of the store are uncertain.
    if shared.state.lock().await.is_frozen() || shared.fatal.is_stopping() {
        return;
    }
    let store = Arc::clone(&shared.store);
    if blocking::run_in_background(move || store.refresh()).await {
        shared.state.lock().await.renew_base_snapshot();
        if let Some(current) = &mut *shared.snapshot.lock() {
            current.rows = shared.store.snapshot();
        }
    }
}
