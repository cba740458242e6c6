//! The lock around the replicated state. No entry holds it for long.
//!
//! Most entries are applied under the lock: some microseconds per command. A delete by filter changes up to
//! [`DELETE_FILTER_TOPICS_MAX`](banyan_core::limits::DELETE_FILTER_TOPICS_MAX) topics in one step, which takes longer
//! than an election timeout. So may a transaction. Such an entry is applied *outside* the lock ([`StateLock::lend`]), on a thread that may
//! block:
//!
//! - Readers get the state from before the entry until the entry is complete.
//! - Checkpoints wait, so none contains half an entry. After a crash the node recovers from the last checkpoint and the
//!   log, as at any other time.

use std::sync::Arc;

use banyan_core::keyspace::OriginRow;
use banyan_core::state::{Definitions, Session, State, StateMemory, StateSnapshot};
use banyan_core::store::StoreError;
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::types::NodeId;

/// The state, or a snapshot of it while it is lent.
pub(crate) struct StateLock {
    slot: Mutex<StateSlot>,
    returned: Notify,
}

enum StateSlot {
    Present(Box<State>),
    Lent(Box<Before>),
}

/// The state before the entry that is being applied.
struct Before {
    snapshot: StateSnapshot,
    holders: Vec<(NodeId, u64)>,
    active_bytes: usize,
    memory: StateMemory,
}

impl StateLock {
    pub(crate) fn new(state: State) -> Self {
        Self {
            slot: Mutex::new(StateSlot::Present(Box::new(state))),
            returned: Notify::new(),
        }
    }

    /// The state, unless it is lent.
    pub(crate) fn try_lock(&self) -> Option<MappedMutexGuard<'_, State>> {
        let present = MutexGuard::try_map(self.slot.lock(), |slot| match slot {
            StateSlot::Present(state) => Some(&mut **state),
            StateSlot::Lent(_) => None,
        });
        present.ok()
    }

    /// Waits until the state is not lent, and locks it.
    pub(crate) async fn lock(&self) -> MappedMutexGuard<'_, State> {
        loop {
            let returned = self.returned.notified();
            if let Some(state) = self.try_lock() {
                return state;
            }
            returned.await;
        }
    }

    /// Runs `work` on the state without holding the lock, on a thread that may block. The state is returned to the lock
    /// even if the caller is cancelled.
    ///
    /// # Panics
    /// If the state is lent already: entries are applied one after the other.
    pub(crate) async fn lend<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&mut State) -> T + Send + 'static,
    ) -> T {
        let mut state = self.take();
        let lock = Arc::clone(self);
        let done = banyan_runtime::blocking::run(move || {
            let result = work(&mut state);
            *lock.slot.lock() = StateSlot::Present(state);
            lock.returned.notify_waiters();
            result
        });
        done.await
    }

    fn take(&self) -> Box<State> {
        let mut slot = self.slot.lock();
        let before = match &mut *slot {
            StateSlot::Present(state) => Before {
                snapshot: state.snapshot(),
                holders: state.holders(),
                active_bytes: state.active_bytes(),
                memory: state.memory(),
            },
            StateSlot::Lent(_) => panic!("the state is lent to another entry"),
        };
        match std::mem::replace(&mut *slot, StateSlot::Lent(Box::new(before))) {
            StateSlot::Present(state) => state,
            StateSlot::Lent(_) => unreachable!("present when checked under the same lock"),
        }
    }

    /// A snapshot of the state after the last complete entry.
    pub(crate) fn snapshot(&self) -> StateSnapshot {
        match &mut *self.slot.lock() {
            StateSlot::Present(state) => state.snapshot(),
            StateSlot::Lent(before) => before.snapshot.clone(),
        }
    }

    /// Position of the origin `node_id`.
    ///
    /// # Errors
    /// As [`State::origin`].
    pub(crate) fn origin(&self, node_id: NodeId) -> Result<Option<OriginRow>, StoreError> {
        match &*self.slot.lock() {
            StateSlot::Present(state) => state.origin(node_id),
            StateSlot::Lent(before) => Ok(before.snapshot.origin(node_id).copied()),
        }
    }

    /// The session of a client after the last complete entry.
    pub(crate) fn session(&self, client_id: &[u8]) -> Option<Arc<Session>> {
        match &*self.slot.lock() {
            StateSlot::Present(state) => state.session(client_id),
            StateSlot::Lent(before) => before.snapshot.session(client_id),
        }
    }

    /// The definitions after the last complete entry.
    pub(crate) fn definitions(&self) -> Definitions {
        match &*self.slot.lock() {
            StateSlot::Present(state) => state.definitions(),
            StateSlot::Lent(before) => before.snapshot.definitions().clone(),
        }
    }

    /// Nodes that hold connections, with the highest fence of each.
    pub(crate) fn holders(&self) -> Vec<(NodeId, u64)> {
        match &*self.slot.lock() {
            StateSlot::Present(state) => state.holders(),
            StateSlot::Lent(before) => before.holders.clone(),
        }
    }

    /// The memory of the state after the last complete entry.
    pub(crate) fn memory(&self) -> StateMemory {
        match &mut *self.slot.lock() {
            StateSlot::Present(state) => state.memory(),
            StateSlot::Lent(before) => before.memory,
        }
    }

    /// Approximate memory of changes since the last checkpoint began, bytes.
    pub(crate) fn active_bytes(&self) -> usize {
        match &*self.slot.lock() {
            StateSlot::Present(state) => state.active_bytes(),
            StateSlot::Lent(before) => before.active_bytes,
        }
    }
}
