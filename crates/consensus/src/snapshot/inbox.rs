//! The receiver's side.

use std::sync::Arc;
use std::time::Duration;

use banyan_core::store::{Replacement, Store};
use banyan_peer::PeerStream;
use banyan_runtime::blocking;
use banyan_storage::os_error::error_in;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::SnapshotResponse;
use openraft::storage::{RaftStateMachine, Snapshot};
use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::chunk::push_chunk;
use super::{
    CHUNK_TIMEOUT, Offer, SnapshotData, SnapshotIntake, TransferError, receive, sum_of, tag, tagged, tagged_sum,
};
use crate::format;
use crate::network::speaks_for_itself;
use crate::types::{NodeId, SnapshotMeta, TypeConfig, Vote};
use crate::unfinished::{Sum, UNFINISHED_TIMEOUT};

/// A begin waits this long for room before it is refused: the sender repeats it at once.
const ROOM_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause between two checks for room.
const ROOM_PAUSE: Duration = Duration::from_millis(500);

/// The loaded part of an incomplete snapshot.
struct Loaded {
    from: NodeId,
    meta: SnapshotMeta,
    replacement: Box<dyn Replacement>,
    sum: Sum,
}

/// The receiver's side. Only one transfer is received at a time: a newer one replaces it.
pub(crate) struct SnapshotInbox {
    store: Arc<dyn Store>,
    intake: Arc<SnapshotIntake>,
    /// Maximum rate, bytes per second; 0 for no limit.
    rate_max: u64,
    current: Mutex<CancellationToken>,
    /// Locked while the replacement of the store's contents is being loaded: there is at most one.
    loading: tokio::sync::Mutex<Option<Loaded>>,
}

impl SnapshotInbox {
    pub(crate) fn new(store: Arc<dyn Store>, intake: Arc<SnapshotIntake>, rate_max: u64) -> Self {
        Self {
            store,
            intake,
            rate_max,
            current: Mutex::default(),
            loading: tokio::sync::Mutex::default(),
        }
    }

    /// Receives one snapshot from node `from` and lets `raft` install it.
    pub(crate) async fn receive<SM>(&self, raft: Raft<TypeConfig, SM>, from: u64, mut stream: PeerStream)
    where
        SM: RaftStateMachine<TypeConfig, SnapshotData = SnapshotData>,
    {
        let mut begun = None;
        match self.try_receive(&raft, from, &mut stream, &mut begun).await {
            Ok(response) => drop(stream.sender.send(tagged(tag::DONE, &format::encode(&response)))),
            // The alarm `disk-space` reports it.
            Err(error @ TransferError::NoRoom) => stream.sender.fail(&error.to_string()),
            Err(error) => {
                tracing::warn!(from, %error, "snapshot transfer failed");
                stream.sender.fail(&error.to_string());
                drop(stream.receiver);
                if let Some(newer) = begun {
                    self.discard_unless(newer).await;
                }
            }
        }
    }

    /// Receives an offered copy, and passes it to `install`, which may block. A snapshot of the leader has priority.
    pub(crate) async fn fetch(
        &self,
        offer: Offer,
        install: impl FnOnce(Box<dyn Replacement>) -> Result<(), String> + Send + 'static,
    ) -> Result<(), TransferError> {
        let Offer { from, mut stream, meta } = offer;
        self.wait_for_room(from).await?;
        let mut loading = self.loading.try_lock().map_err(|_| TransferError::Replaced)?;
        tracing::info!(from, %meta, "receiving a copy of the state");
        let newer = self.replace();
        let replacement = match self.load(&mut stream, &newer, from, &meta, &mut loading).await {
            Err(error) if is_lack_of_room(&error) => return Err(self.give_up(&mut loading).await),
            loaded => loaded?,
        };
        let response = SnapshotResponse::<TypeConfig>::new(Vote::new(0, 0));
        drop(stream.sender.send(tagged(tag::DONE, &format::encode(&response))));
        let installed = blocking::run(move || install(replacement)).await;
        installed.map_err(TransferError::Refused)
    }

    /// Discards the loaded part unless a new attempt cancels `newer` in time.
    async fn discard_unless(&self, newer: CancellationToken) {
        if tokio::time::timeout(UNFINISHED_TIMEOUT, newer.cancelled())
            .await
            .is_err()
        {
            let mut loading = self.loading.lock().await;
            if !newer.is_cancelled() {
                *loading = None;
            }
        }
    }

    async fn try_receive<SM>(
        &self,
        raft: &Raft<TypeConfig, SM>,
        from: u64,
        stream: &mut PeerStream,
        begun: &mut Option<CancellationToken>,
    ) -> Result<SnapshotResponse<TypeConfig>, TransferError>
    where
        SM: RaftStateMachine<TypeConfig, SnapshotData = SnapshotData>,
    {
        let (tag::BEGIN, body) = receive(stream, CHUNK_TIMEOUT).await? else {
            return Err(TransferError::Protocol("no begin"));
        };
        let (vote, meta): (Vote, SnapshotMeta) = format::decode(&body)?;
        speaks_for_itself(&vote, from).map_err(TransferError::Refused)?;
        let known = raft.metrics().borrow_watched().vote;
        if known > vote {
            // A former leader must not interfere with the current one.
            return Ok(SnapshotResponse::new(known));
        }
        self.wait_for_room(from).await?;
        tracing::info!(from, %meta, "receiving a snapshot");
        let newer = begun.insert(self.replace());
        let mut loading = tokio::select! {
            biased;
            () = newer.cancelled() => return Err(TransferError::Replaced),
            loading = self.loading.lock() => loading,
        };
        let replacement = match self.load(stream, newer, from, &meta, &mut loading).await {
            Err(error) if is_lack_of_room(&error) => return Err(self.give_up(&mut loading).await),
            loaded => loaded?,
        };
        let snapshot = Snapshot {
            meta,
            snapshot: SnapshotData::Received(replacement),
        };
        let installed = raft.install_full_snapshot(vote, snapshot).await;
        self.intake.record_installed();
        installed.map_err(|fatal| TransferError::Refused(fatal.to_string()))
    }

    async fn wait_for_room(&self, from: NodeId) -> Result<(), TransferError> {
        let deadline = Instant::now() + ROOM_TIMEOUT;
        while Instant::now() < deadline {
            let intake = Arc::clone(&self.intake);
            if blocking::run(move || intake.admit(from)).await {
                return Ok(());
            }
            tokio::time::sleep(ROOM_PAUSE).await;
        }
        Err(TransferError::NoRoom)
    }

    /// Frees the space of a snapshot that does not fit.
    async fn give_up(&self, loading: &mut Option<Loaded>) -> TransferError {
        tracing::warn!("the disk has no room for the snapshot; refusing further ones until it has more");
        *loading = None;
        let (store, intake) = (Arc::clone(&self.store), Arc::clone(&self.intake));
        blocking::run_in_background(move || {
            // The store deletes an unfinished replacement only when the next one begins.
            if let Err(error) = store.begin_replacement() {
                tracing::warn!(%error, "cannot delete the received part of a snapshot");
            }
            intake.record_shortage();
        })
        .await;
        TransferError::NoRoom
    }

    /// The time for `bytes` at the configured rate.
    fn time_for(&self, bytes: usize) -> Duration {
        match self.rate_max {
            0 => Duration::ZERO,
            rate_max => Duration::from_secs_f64(bytes as f64 / rate_max as f64),
        }
    }

    /// Makes this the current transfer, and returns a token that is cancelled when a newer one replaces it.
    fn replace(&self) -> CancellationToken {
        let token = CancellationToken::new();
        std::mem::replace(&mut *self.current.lock(), token.clone()).cancel();
        token
    }

    /// Answers the begin, loads the chunks up to the end, and verifies the whole. If the transfer ends between two chunks, the loaded part
    /// stays in `loading`.
    async fn load(
        &self,
        stream: &mut PeerStream,
        newer: &CancellationToken,
        from: NodeId,
        meta: &SnapshotMeta,
        loading: &mut Option<Loaded>,
    ) -> Result<Box<dyn Replacement>, TransferError> {
        let held = loading.take_if(|loaded| loaded.from != from || loaded.meta != *meta);
        drop(held);
        let taken = match &*loading {
            Some(loaded) => tagged_sum(tag::TAKEN, loaded.sum),
            None => tagged(tag::TAKEN, &[]),
        };
        stream.sender.send(taken)?;
        let mut is_first = true;
        // Time at which the loaded data matches the allowed rate: disk and CPU are also needed by clients.
        let mut due = Instant::now();
        loop {
            let (tag, body) = tokio::select! {
                biased;
                () = newer.cancelled() => return Err(TransferError::Replaced),
                message = receive(stream, CHUNK_TIMEOUT) => message?,
            };
            // Empty while a chunk is being processed, and after an error that makes the part unusable.
            let held = loading.take();
            let was_first = std::mem::replace(&mut is_first, false);
            if tag == tag::RESUME && was_first {
                *loading = held.filter(|held| sum_of(body) == Some(held.sum));
                if loading.is_none() {
                    return Err(TransferError::Protocol("resumes a part that does not exist"));
                }
                continue;
            }
            let held = match held {
                Some(held) if !was_first => held,
                held => {
                    drop(held);
                    let store = Arc::clone(&self.store);
                    let replacement = blocking::run_in_background(move || store.begin_replacement()).await?;
                    Loaded {
                        from,
                        meta: meta.clone(),
                        replacement,
                        sum: Sum::default(),
                    }
                }
            };
            match tag {
                tag::CHUNK => {
                    // Not cancellable in between: nothing may outlive the lock held here.
                    let Loaded { replacement, sum, .. } = held;
                    due = due.max(Instant::now()) + self.time_for(body.len());
                    let (intake, chunk_bytes) = (Arc::clone(&self.intake), body.len() as u64);
                    let pushed = blocking::run_in_background(move || {
                        let pushed = push_chunk(replacement, sum, body)?;
                        let has_room = intake.record_loaded(from, chunk_bytes);
                        has_room.then_some(pushed).ok_or(TransferError::NoRoom)
                    });
                    let (replacement, sum) = pushed.await?;
                    *loading = Some(Loaded {
                        from,
                        meta: meta.clone(),
                        replacement,
                        sum,
                    });
                    tokio::time::sleep_until(due).await;
                    stream.sender.send(tagged(tag::TAKEN, &[]))?;
                }
                tag::END => {
                    return match sum_of(body) {
                        Some(announced) if announced == held.sum => Ok(held.replacement),
                        _ => Err(TransferError::Protocol("the checksum of the received data is wrong")),
                    };
                }
                _ => return Err(TransferError::Protocol("an unknown message")),
            }
        }
    }
}

fn is_lack_of_room(error: &TransferError) -> bool {
    use std::io::ErrorKind::{QuotaExceeded, StorageFull};
    match error {
        TransferError::Store(error) => {
            error_in(&error.0).is_some_and(|error| matches!(error.kind(), StorageFull | QuotaExceeded))
        }
        error => matches!(error, TransferError::NoRoom),
    }
}
