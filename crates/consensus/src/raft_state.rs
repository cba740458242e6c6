//! Reads openraft's own state.

use openraft::{Raft, RaftState};
use tokio::sync::oneshot;

use crate::apply::state_machine::StateMachine;
use crate::types::TypeConfig;

/// Runs `read` in openraft's task, after all earlier requests. Returns `None` if consensus has stopped.
///
/// Can be cancelled; `Raft::with_raft_state` would then log an error.
pub(crate) async fn read<T: Send + 'static>(
    raft: &Raft<TypeConfig, StateMachine>,
    read: impl FnOnce(&RaftState<TypeConfig>) -> T + Send + 'static,
) -> Option<T> {
    let (sender, answer) = oneshot::channel();
    let asked = raft.external_request(|state| {
        let _cancelled = sender.send(read(state));
    });
    asked.await.ok()?;
    answer.await.ok()
}
