//! Runs the compactions of the store, and lets readers move on to their results, also while nothing is written.

use std::sync::Arc;
use std::time::Duration;

use banyan_runtime::blocking;
use banyan_storage::fatal::FatalError;

use super::state_machine::SharedState;

/// Interval at which an idle store is checked for work.
const INTERVAL: Duration = Duration::from_secs(1);

/// Compacts until the node stops.
pub(crate) async fn run(shared: Arc<SharedState>) {
    let mut has_changed = false;
    loop {
        if !has_changed {
            tokio::time::sleep(INTERVAL).await;
        }
        let store = Arc::clone(&shared.store);
        match blocking::run_in_background(move || store.compact()).await {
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
