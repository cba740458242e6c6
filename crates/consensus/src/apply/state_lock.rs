//! The lock around the replicated state. Readers of clients rarely wait for it.
//!
//! Most entries are applied under the lock: some microseconds per command. Meanwhile readers get the state from *before* the entry.
//! That snapshot makes the entry more expensive, so apply takes it only if a reader of clients has found a recent entry in progress.
//! Chores, which poll several times a second, wait instead. Between entries, readers share the snapshot of the first of them.
//!
//! A delete by filter changes up to [`DELETE_FILTER_TOPICS_MAX`](banyan_core::limits::DELETE_FILTER_TOPICS_MAX) topics in one step,
//! which takes longer than an election timeout. So may a transaction. Such an entry is applied *outside* the lock ([`StateLock::lend`]),
//! on a thread that may block:
//!
//! - Readers always get the state from before the entry until the entry is complete.
//! - Checkpoints wait, so none contains half an entry. After a crash the node recovers from the last checkpoint and the
//!   log, as at any other time.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

use banyan_core::keyspace::OriginRow;
use banyan_core::state::{Definitions, Session, State, StateMemory, StateSnapshot};
use banyan_core::store::StoreError;
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard, RwLock};
use tokio::sync::Notify;

use crate::types::NodeId;

/// After a reader of clients has come during an entry, so many entries begin with a snapshot.
const WANTED_ENTRIES: u8 = 16;

/// The state, and a snapshot of it while an entry is applied.
pub(crate) struct StateLock {
    /// `None` while it is lent.
    slot: Mutex<Option<Box<State>>>,
    /// A snapshot of the state in `slot`. It is set and removed under that lock, and removed before the state changes.
    current: RwLock<Option<StateSnapshot>>,
    /// Removed before anybody can see the result of the entry.
    before: RwLock<Option<Arc<Before>>>,
    /// Whether an entry is being applied.
    is_applying: AtomicBool,
    /// How many further entries begin with a snapshot.
    wanted_count: AtomicU8,
    applied: Notify,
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
            slot: Mutex::new(Some(Box::new(state))),
            current: RwLock::new(None),
            before: RwLock::new(None),
            is_applying: AtomicBool::new(false),
            wanted_count: AtomicU8::new(0),
            applied: Notify::new(),
        }
    }

    /// The state, unless it is lent.
    pub(crate) fn try_lock(&self) -> Option<MappedMutexGuard<'_, State>> {
        self.lock_to_read().inspect(|_| *self.current.write() = None)
    }

    /// As [`try_lock`](Self::try_lock), for a caller that changes nothing which a snapshot shows.
    fn lock_to_read(&self) -> Option<MappedMutexGuard<'_, State>> {
        MutexGuard::try_map(self.slot.lock(), Option::as_deref_mut).ok()
    }

    /// Waits until the state is not lent, and locks it.
    pub(crate) async fn lock(&self) -> MappedMutexGuard<'_, State> {
        loop {
            let applied = self.applied.notified();
            if let Some(state) = self.try_lock() {
                return state;
            }
            applied.await;
        }
    }

    /// Runs `work`, which applies an entry, under the lock.
    pub(crate) async fn apply<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.lock().await;
        let counted =
            (self.wanted_count).try_update(Ordering::Relaxed, Ordering::Relaxed, |count| count.checked_sub(1));
        self.begin_entry(&mut state, counted.is_ok());
        let result = work(&mut state);
        self.end_entry(state);
        result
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
        let mut state = {
            let mut slot = self.slot.lock();
            let mut state = slot.take().expect("the state is lent to another entry");
            self.begin_entry(&mut state, true);
            state
        };
        let lock = Arc::clone(self);
        let done = banyan_runtime::blocking::run(move || {
            let result = work(&mut state);
            let mut slot = lock.slot.lock();
            *slot = Some(state);
            lock.end_entry(slot);
            result
        });
        done.await
    }

    fn begin_entry(&self, state: &mut State, has_readers: bool) {
        if has_readers {
            let before = Arc::new(Before {
                snapshot: state.snapshot(),
                holders: state.holders(),
                active_bytes: state.active_bytes(),
                memory: state.memory(),
            });
            *self.before.write() = Some(before);
        }
        self.is_applying.store(true, Ordering::SeqCst);
        *self.current.write() = None;
    }

    fn end_entry(&self, guard: impl Sized) {
        let _before = self.before.write().take();
        self.is_applying.store(false, Ordering::SeqCst);
        drop(guard);
        self.applied.notify_waiters();
    }

    /// The state before the entry that is being applied, if that is at hand.
    fn before(&self) -> Option<Arc<Before>> {
        (self.is_applying.load(Ordering::SeqCst)).then(|| self.before.read().clone())?
    }

    /// If an entry is being applied, lets the next ones begin with a snapshot.
    fn want_snapshots(&self) {
        if self.is_applying.load(Ordering::SeqCst) {
            self.wanted_count.store(WANTED_ENTRIES, Ordering::Relaxed);
        }
    }

    /// As [`read`](Self::read), for a reader that clients wait for.
    fn read_for_client<T>(&self, of_state: impl FnOnce(&mut State) -> T, of_before: impl FnOnce(&Before) -> T) -> T {
        self.want_snapshots();
        self.read(of_state, of_before)
    }

    /// Reads the state after the last complete entry.
    fn read<T>(&self, of_state: impl FnOnce(&mut State) -> T, of_before: impl FnOnce(&Before) -> T) -> T {
        loop {
            if let Some(before) = self.before() {
                return of_before(&before);
            }
            if let Some(mut state) = self.lock_to_read() {
                return of_state(&mut state);
            }
        }
    }

    /// A snapshot of the state after the last complete entry.
    pub(crate) fn snapshot(&self) -> StateSnapshot {
        let current = self.current.read().clone();
        let take = |state: &mut State| self.current.write().get_or_insert_with(|| state.snapshot()).clone();
        current.unwrap_or_else(|| self.read_for_client(take, |before| before.snapshot.clone()))
    }

    /// As [`snapshot`](Self::snapshot). If that would block the thread for the rest of an entry, only the task waits.
    pub(crate) async fn snapshot_soon(&self) -> StateSnapshot {
        if self.is_applying.load(Ordering::SeqCst) {
            let applied = self.applied.notified();
            self.want_snapshots();
            if self.before().is_none() && self.is_applying.load(Ordering::SeqCst) {
                applied.await;
            }
        }
        self.snapshot()
    }

    /// Position of the origin `node_id`.
    ///
    /// # Errors
    /// As [`State::origin`].
    pub(crate) fn origin(&self, node_id: NodeId) -> Result<Option<OriginRow>, StoreError> {
        self.read_for_client(
            |state| state.origin(node_id),
            |before| Ok(before.snapshot.origin(node_id).copied()),
        )
    }

    /// The session of a client after the last complete entry.
    pub(crate) fn session(&self, client_id: &[u8]) -> Option<Arc<Session>> {
        self.read_for_client(
            |state| state.session(client_id),
            |before| before.snapshot.session(client_id),
        )
    }

    /// The definitions after the last complete entry.
    pub(crate) fn definitions(&self) -> Definitions {
        self.read(
            |state| state.definitions(),
            |before| before.snapshot.definitions().clone(),
        )
    }

    /// Nodes that hold connections, with the highest fence of each.
    pub(crate) fn holders(&self) -> Vec<(NodeId, u64)> {
        self.read(|state| state.holders(), |before| before.holders.clone())
    }

    /// The memory of the state after the last complete entry.
    pub(crate) fn memory(&self) -> StateMemory {
        self.read(State::memory, |before| before.memory)
    }

    /// Approximate memory of changes since the last checkpoint began, bytes.
    pub(crate) fn active_bytes(&self) -> usize {
        self.read(|state| state.active_bytes(), |before| before.active_bytes)
    }
}

#[cfg(test)]
mod tests {
    use banyan_core::state::AppliedId;
    use banyan_core::store::MemoryStore;

    use super::*;

    #[tokio::test]
    async fn readers_share_a_snapshot_until_the_state_changes() {
        let lock = Arc::new(StateLock::new(State::open(Arc::new(MemoryStore::new())).unwrap()));
        let id = |index| AppliedId {
            term: 1,
            node_id: 1,
            index,
        };
        let applied = || {
            let applied = lock.snapshot().applied.map(|id| id.index);
            assert!(lock.current.read().is_some());
            applied
        };
        assert_eq!(applied(), None);
        lock.lock().await.apply_blank(id(0));
        assert_eq!(applied(), Some(0));
        lock.apply(|state| state.apply_blank(id(1))).await;
        assert_eq!(applied(), Some(1));
        lock.lend(move |state| state.apply_blank(id(2))).await;
        assert_eq!(applied(), Some(2));
    }

    #[tokio::test]
    async fn only_readers_of_clients_cause_snapshots() {
        let lock = Arc::new(StateLock::new(State::open(Arc::new(MemoryStore::new())).unwrap()));
        let reader = Arc::clone(&lock);
        lock.lend(move |_| drop((reader.definitions(), reader.memory(), reader.holders())))
            .await;
        assert!(lock.apply(|_| lock.before().is_none()).await);
        let reader = Arc::clone(&lock);
        lock.lend(move |_| drop(reader.session(b"device"))).await;
        assert!(lock.apply(|_| lock.before().is_some()).await);
    }
}
