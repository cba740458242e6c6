//! Drops damaged segments of the log while the node runs. The state has all that they contained, so a checkpoint takes their place.

use std::sync::Arc;
use std::time::Duration;

use openraft::Raft;

use super::checkpoint::followers;
use super::state_machine::{SharedState, StateMachine};
use crate::log_store::LogHandle;
use crate::types::{TypeConfig, last_index};

const INTERVAL: Duration = Duration::from_millis(250);

/// Runs until the node stops. A repair takes several rounds: the checkpoint must be written, and openraft must have taken it as its snapshot.
pub(crate) async fn run(shared: Arc<SharedState>, raft: Raft<TypeConfig, StateMachine>, log: LogHandle) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let Some(damage) = log.retire_damaged() else { continue };
        let checkpointed = shared.snapshot.lock().as_ref().map(|latest| last_index(&latest.meta));
        if checkpointed < Some(damage.last_index) {
            shared.checkpoint_due.notify_one();
        }
        let Some(checkpointed) = checkpointed else { continue };
        let purge_index = shared
            .log_hold
            .decide_for_damage(&followers(&raft), damage, checkpointed);
        // An error means that consensus has stopped, which stops the node.
        if raft.trigger().snapshot().await.is_ok() {
            let _ = raft.trigger().purge_log(purge_index).await;
        }
    }
}
