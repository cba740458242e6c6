//! openraft's state machine on [`banyan_core::state::State`].
//!
//! Entries are applied one at a time under the state's lock, or outside it if they may take long
//! (`state_lock.rs`); a snapshot always contains complete entries. Apply writes nothing to the disk: applied
//! entries are in the log of a majority, and [`super::checkpoint`] writes them to the store in the background. It slows
//! down only if checkpoints fall behind (`brake.rs`).

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use banyan_core::command::Entry;
use banyan_core::feature::{FeatureLevel, UnknownLevel};
use banyan_core::keep::KeepRules;
use banyan_core::keyspace::catalog::Catalog;
use banyan_core::position::MessagePosition;
use banyan_core::security::Directory;
use banyan_core::state::{
    self, AppliedId, ApplyError, Assigned, BatchOutcome, Closed, LargeValues, Members, OpenError, OriginOpened, State,
    StateSnapshot,
};
use banyan_core::store::Store;
use banyan_core::topic::TopicName;
use banyan_runtime::simulation::FaultPoint;
use banyan_runtime::{apply_thread, simulation};
use banyan_storage::fatal::{Fatal, FatalError};
use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine, Snapshot};
use openraft::type_config::alias::{CommittedLeaderIdOf, SnapshotOf};
use openraft::vote::RaftLeaderId;
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::brake::Brake;
use super::checkpoint_mark::CheckpointMark;
use super::digests::{DigestMark, DigestMarks};
use super::read_ahead::read_ahead;
use super::state_lock::StateLock;
use super::topic_cache::load_topic_cache;
use crate::changes::{ChangeBatch, ChangeRing};
use crate::format;
use crate::leader::feedback::Feedback;
use crate::leader::housekeeping::DiscardLimits;
use crate::log_hold::LogHold;
use crate::log_store::LogHandle;
use crate::observe::ReplicaCounts;
use crate::snapshot::SnapshotData;
use crate::time::Reading;
use crate::time::availability::Availability;
use crate::types::{LogId, Membership, SnapshotMeta, StoredMembership, TypeConfig, last_index};
use crate::unfinished::Unfinished;

/// Reads are noticeably slower until the store has dropped this many deleted topics.
const MANY_DELETED_TOPICS: u64 = 200;
/// The most entries that are passed to the thread of apply at once.
const CHUNK_ENTRIES: usize = 8;
/// The fraction of `checkpoint_bytes` at which a small layer is written.
const SMALL_LAYER_SHARE: usize = 4;

/// The position up to which this node has applied the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Applied {
    /// Log index.
    pub index: u64,
    /// Revision of the keyspace.
    pub revision: u64,
    /// Log time, microseconds since the epoch.
    pub log_time_us: u64,
    /// When this node first saw this log time.
    pub at: Instant,
}

impl Applied {
    pub(crate) const fn time(&self) -> Reading {
        Reading {
            time_us: self.log_time_us,
            at: self.at,
        }
    }
}

/// Notified of applied entries, in addition to the change ring: the origin, which answers its clients by them, and the
/// registry of connections.
///
/// Called in log order by the task that applies entries; must not block.
pub trait ApplyObserver: Send + Sync {
    /// A batch of any origin was applied.
    fn on_batch(&self, outcome: BatchOutcome);
    /// An origin was opened.
    fn on_origin_opened(&self, opened: OriginOpened);
    /// The entry that is being applied has ended a connection. The state may be locked.
    fn on_closing(&self, _closed: &Closed) {}
    /// The same, once all readers see the state after that entry.
    fn on_closed(&self, closed: &Closed);
    /// The connection `fence`, which an earlier entry has closed, reports the last message that it has sent unrecorded.
    fn on_departed(&self, _fence: u64, _sent_through: Option<MessagePosition>) {}
    /// The entry at `log_index`, with log time `log_time_us`, assigned a message of a shared subscription to a
    /// connection.
    fn on_assigned(&self, assigned: &Assigned, log_index: u64, log_time_us: u64);
    /// A group or a sink has given up a message, and has written it to `topic`.
    fn on_dead_letter(&self, topic: &TopicName);
    /// An entry with log time `log_time_us` has counted messages.
    fn on_delivery_outcomes(&self, delivery_outcomes: &state::DeliveryOutcomes, log_time_us: u64);
    /// The state was replaced by a snapshot: this node did not observe the changes in between.
    fn on_installed(&self, snapshot: &StateSnapshot);
}

/// The state of a replica, shared by apply, checkpoints and readers.
pub struct SharedState {
    pub(crate) state: Arc<StateLock>,
    /// The store beneath the state.
    pub(crate) store: Arc<dyn Store>,
    pub(crate) ring: Arc<ChangeRing>,
    pub(crate) applied: watch::Sender<Applied>,
    pub(crate) observer: OnceLock<Arc<dyn ApplyObserver>>,
    pub(crate) snapshot: Mutex<Option<CurrentSnapshot>>,
    /// `None` until a majority of the voters has reported its settings.
    pub(crate) discard_limits: Mutex<Option<DiscardLimits>>,
    /// For how long this node has seen the cluster available.
    pub(crate) availability: Availability,
    /// Snapshots being sent to other nodes.
    pub(crate) unfinished: Arc<Unfinished>,
    /// The log that followers still need.
    pub(crate) log_hold: Arc<LogHold>,
    /// Serialises all writers of the store: checkpoints and installed snapshots.
    pub(crate) store_writer: tokio::sync::Mutex<()>,
    /// The task that loads the topic cache of the state.
    pub(crate) cache_load: Mutex<Option<AbortOnDropHandle<()>>>,
    /// Digests that are compared with other nodes.
    digests: Mutex<DigestMarks>,
    /// Records the position of the last checkpoint.
    pub(crate) mark: CheckpointMark,
    /// Whether there are shared subscriptions, readable without the lock.
    pub(crate) has_groups: AtomicBool,
    /// Whether the state has sinks, or policies of groups.
    pub(crate) has_defined_consumers: AtomicBool,
    /// See [`State::copied_large_values`]. Every write reads it, and must not wait for apply.
    pub(crate) large_values: Mutex<Option<LargeValues>>,
    /// The keep rules of the state.
    pub(crate) keep_rules: watch::Sender<Arc<KeepRules>>,
    /// Whether there are any, readable without a lock by every write.
    pub(crate) has_keep_rules: AtomicBool,
    /// Feature level of the state.
    pub(crate) feature_level: watch::Sender<FeatureLevel>,
    /// Users, roles and tokens of the state.
    pub(crate) directory: watch::Sender<Arc<Directory>>,
    /// Its [`Directory::enforced_revision`], readable without a lock by every delivery.
    pub(crate) enforced_revision: Arc<AtomicU64>,
    /// The desired members in the state. Every CONNECT reads them.
    pub(crate) member_goals: watch::Sender<Arc<Members>>,
    /// The definitions of views in the state.
    pub(crate) catalog: watch::Sender<Arc<Catalog>>,
    /// The highest feature level that this node supports.
    pub(crate) feature_level_max: FeatureLevel,
    /// Wakes the checkpoint task: the active layer has reached its target size.
    pub(crate) checkpoint_due: Notify,
    /// Wakes apply: the active layer has room again.
    pub(crate) layer_room: Notify,
    /// Size at which the active layer is checkpointed, bytes; see also [`Brake`].
    pub(crate) checkpoint_bytes: usize,
    /// The least time in which a layer reaches that size, seconds; 0 unless memory is short.
    pub(crate) fill_time_s: AtomicU64,
    /// The size of the layer that a checkpoint has written, until it is freed. That can take a second on a busy processor.
    pub(crate) freeing_bytes: AtomicUsize,
    /// Whether checkpoints begin at a fraction of their size, so that each snapshot keeps less alive.
    pub(crate) has_small_layers: AtomicBool,
    pub(crate) feedback: Mutex<Feedback>,
    /// When an entry has last deleted [many topics](MANY_DELETED_TOPICS), unless a checkpoint has followed for that reason.
    pub(crate) many_deleted_at: Mutex<Option<Instant>>,
    pub(crate) fatal: Fatal,
    pub(crate) counts: Arc<ReplicaCounts>,
}

/// The snapshot that can be streamed: the contents of the store after the last checkpoint.
#[derive(Clone)]
pub(crate) struct CurrentSnapshot {
    pub(crate) meta: SnapshotMeta,
    pub(crate) rows: Arc<dyn banyan_core::store::StoreSnapshot>,
}

fn publish_if_replaced<T>(published: &watch::Sender<Arc<T>>, latest: &Arc<T>) {
    if !Arc::ptr_eq(&published.borrow(), latest) {
        published.send_replace(Arc::clone(latest));
    }
}

impl SharedState {
    /// Wraps an opened state.
    #[must_use]
    pub fn new(
        state: State,
        ring: Arc<ChangeRing>,
        mark: CheckpointMark,
        checkpoint_bytes: usize,
        feature_level_max: FeatureLevel,
        fatal: Fatal,
    ) -> Arc<Self> {
        let (directory, catalog, keep_rules) = (state.directory(), state.catalog(), state.keep_rules());
        let shared = Self {
            feature_level: watch::Sender::new(state.feature_level()),
            directory: watch::Sender::new(Arc::clone(directory)),
            member_goals: watch::Sender::new(Arc::clone(state.members())),
            catalog: watch::Sender::new(Arc::clone(catalog)),
            keep_rules: watch::Sender::new(Arc::clone(keep_rules)),
            has_keep_rules: AtomicBool::new(!keep_rules.0.is_empty()),
            enforced_revision: Arc::new(AtomicU64::new(directory.enforced_revision())),
            feature_level_max,
            applied: watch::Sender::new(applied_of(&state)),
            has_groups: AtomicBool::new(state.has_groups()),
            has_defined_consumers: AtomicBool::new(state.has_defined_consumers()),
            large_values: Mutex::new(state.copied_large_values()),
            store: Arc::clone(state.base()),
            state: Arc::new(StateLock::new(state)),
            ring,
            observer: OnceLock::new(),
            snapshot: Mutex::new(None),
            discard_limits: Mutex::default(),
            availability: Availability::default(),
            unfinished: Arc::default(),
            log_hold: Arc::default(),
            store_writer: tokio::sync::Mutex::new(()),
            cache_load: Mutex::new(None),
            digests: Mutex::default(),
            mark,
            checkpoint_due: Notify::new(),
            layer_room: Notify::new(),
            checkpoint_bytes,
            fill_time_s: AtomicU64::new(0),
            freeing_bytes: AtomicUsize::new(0),
            has_small_layers: AtomicBool::new(false),
            fatal,
            counts: Arc::default(),
            feedback: Mutex::default(),
            many_deleted_at: Mutex::default(),
        };
        Arc::new(shared)
    }

    /// A snapshot of the state as applied here.
    #[must_use]
    pub fn snapshot(&self) -> StateSnapshot {
        self.state.snapshot()
    }

    /// Subscribes to the position up to which this node has applied.
    #[must_use]
    pub fn applied(&self) -> watch::Receiver<Applied> {
        self.applied.subscribe()
    }

    /// Digests at recent log indexes.
    #[must_use]
    pub fn digests(&self) -> Vec<DigestMark> {
        self.digests.lock().marks()
    }

    fn record_digest(&self, state: &State, id: AppliedId) {
        self.digests.lock().record(id.index, state.digest());
    }

    fn fail(&self, error: &dyn std::fmt::Display) -> io::Error {
        self.fatal.stop(FatalError::Storage(error.to_string()));
        io::Error::other(error.to_string())
    }

    fn fail_at(&self, unknown: UnknownLevel) -> io::Error {
        self.fatal.stop(FatalError::Level(unknown));
        io::Error::other(unknown.to_string())
    }

    fn publish_hints(&self, state: &State) {
        *self.large_values.lock() = state.copied_large_values();
        self.has_groups.store(state.has_groups(), Ordering::Relaxed);
        self.has_defined_consumers
            .store(state.has_defined_consumers(), Ordering::Relaxed);
    }

    /// Publishes members, users, roles, tokens, views and keep rules, before anything that follows them in the log.
    fn publish_definitions(&self, state: &State) {
        let (directory, catalog, keep_rules) = (state.directory(), state.catalog(), state.keep_rules());
        publish_if_replaced(&self.member_goals, state.members());
        publish_if_replaced(&self.catalog, catalog);
        publish_if_replaced(&self.keep_rules, keep_rules);
        self.has_keep_rules.store(!keep_rules.0.is_empty(), Ordering::Release);
        publish_if_replaced(&self.directory, directory);
        // Afterwards: a reader of the new revision finds the new rules.
        let revision = directory.enforced_revision();
        self.enforced_revision.store(revision, Ordering::Release);
    }

    /// Publishes the feature level of the state.
    ///
    /// # Errors
    /// This node does not support `level`.
    fn follow_level(&self, level: FeatureLevel) -> io::Result<()> {
        level
            .check(self.feature_level_max)
            .map_err(|unknown| self.fail_at(unknown))?;
        self.feature_level.send_if_modified(|former| {
            let raised = *former != level;
            if raised {
                tracing::info!(%level, "feature level changed");
                *former = level;
            }
            raised
        });
        Ok(())
    }

    /// Waits until the active layer has room, or `brake` lets an entry pass.
    async fn wait_for_room(&self, brake: &mut Brake) {
        if let seconds @ 1.. = self.fill_time_s.load(Ordering::Relaxed)
            && let Some(pause) = brake.pause_for_memory(self.state.active_bytes(), Duration::from_secs(seconds))
        {
            tokio::time::sleep(pause).await;
        }
        loop {
            let room = self.layer_room.notified();
            let pause = brake.pause(self.state.active_bytes());
            if pause.is_zero() || self.fatal.is_stopping() {
                return;
            }
            self.checkpoint_due.notify_one();
            let _ = tokio::time::timeout(pause, room).await;
        }
    }

    /// The position of `state`. An entry that does not advance log time, such as a new leader's first, keeps the clock
    /// running: log time continues from the last entry that advanced it, not from this one.
    fn position_of(&self, state: &State) -> Applied {
        let former = *self.applied.borrow();
        let position = applied_of(state);
        match position.log_time_us == former.log_time_us {
            true => Applied {
                at: former.at,
                ..position
            },
            false => position,
        }
    }

    /// Publishes how far this node has applied, and returns the former position. A reader that has waited for a position relies on it from then on.
    fn publish_position(&self, position: Applied) -> Applied {
        let former = self.applied.send_replace(position);
        assert!(former.index <= position.index, "the applied index has decreased");
        assert!(
            former.revision <= position.revision,
            "the applied revision has decreased"
        );
        former
    }

    async fn apply_entry(
        self: &Arc<Self>,
        log_id: &LogId,
        payload: EntryPayload<crate::types::EntryData, Membership>,
    ) -> io::Result<()> {
        let id = applied_id(log_id);
        match payload {
            EntryPayload::Blank => {
                let mut state = self.state.lock().await;
                state.apply_blank(id);
                self.record_digest(&state, id);
                self.publish_position(self.position_of(&state));
            }
            EntryPayload::Membership(membership) => {
                let stored = StoredMembership::new(Some(*log_id), membership);
                let encoded = format::encode(&stored);
                let mut state = self.state.lock().await;
                state.set_membership(id, encoded);
                self.record_digest(&state, id);
                self.publish_position(self.position_of(&state));
            }
            EntryPayload::Normal(data) => self.apply_commands(id, data.0).await?,
        }
        Ok(())
    }

    /// Applies an entry of commands to `state`.
    fn apply_to(&self, state: &mut State, id: AppliedId, entry: &Bytes) -> AppliedCommands {
        let begun = Instant::now();
        let entry = &banyan_core::state::altered(state, entry);
        let (bytes_before, topics_before) = (state.active_bytes(), state.topic_count());
        let result = state.apply(id, entry);
        if topics_before >= state.topic_count() + MANY_DELETED_TOPICS {
            *self.many_deleted_at.lock() = Some(begun);
        }
        if let Ok(applied) = &result {
            self.feedback
                .lock()
                .record(applied, state.active_bytes().saturating_sub(bytes_before));
            // Before anybody can read the new state: a connection must send nothing that follows its end in the log.
            if let Some(observer) = self.observer.get() {
                applied.closed.iter().for_each(|closed| observer.on_closing(closed));
            }
        }
        self.publish_definitions(state);
        self.record_digest(state, id);
        self.counts.apply.record(begun.elapsed());
        self.publish_hints(state);
        let due_bytes = match self.has_small_layers.load(Ordering::Relaxed) {
            true => self.checkpoint_bytes / SMALL_LAYER_SHARE,
            false => self.checkpoint_bytes,
        };
        if state.is_checkpoint_due(due_bytes) || simulation::is_triggered(FaultPoint::EarlyCheckpoint) {
            self.checkpoint_due.notify_one();
        }
        AppliedCommands {
            result,
            position: self.position_of(state),
            level: state.feature_level(),
        }
    }

    async fn apply_commands(self: &Arc<Self>, id: AppliedId, entry: Bytes) -> io::Result<()> {
        let begun = Instant::now();
        // Apply reports entries that cannot be parsed.
        let parsed = Entry::parse(entry.clone()).ok();
        if let Some(parsed) = &parsed {
            let read = read_ahead(&self.state, parsed).await;
            read.map_err(|error| self.fail(&error))?;
        }
        let done = if parsed.as_ref().is_some_and(Entry::may_take_long) {
            let shared = Arc::clone(self);
            let work = move |state: &mut State| shared.apply_to(state, id, &entry);
            self.state.lend(work).await
        } else {
            self.state.apply(|state| self.apply_to(state, id, &entry)).await
        };
        let AppliedCommands {
            result,
            position,
            level,
        } = done;
        let applied = result.map_err(|error| match error {
            ApplyError::Level(unknown) => self.fail_at(unknown),
            other => self.fail(&other),
        })?;
        if let Some(entry) = &parsed {
            self.counts
                .slow_entries
                .record(id.index, entry, applied.changes.len(), begun.elapsed());
        }
        self.follow_level(level)?;
        if let Some(observer) = self.observer.get() {
            // Before the outcomes: a client that gets its CONNACK may rely on the previous connection being closed.
            applied.closed.iter().for_each(|closed| observer.on_closed(closed));
            for (fence, sent_through) in applied.departed {
                observer.on_departed(fence, sent_through);
            }
        }
        // Update readers first: a client that gets the outcome may read, subscribe or request changes at once.
        let former = self.publish_position(position);
        // Also without changes: the first entry of a restored cluster moves the revision, and replays wait for the dispatcher to
        // reach it.
        if position.revision > former.revision {
            self.ring.push(ChangeBatch {
                revision: position.revision,
                log_time_us: position.log_time_us,
                changes: applied.changes,
            });
        }
        if let Some(observer) = self.observer.get() {
            applied
                .origins
                .into_iter()
                .for_each(|opened| observer.on_origin_opened(opened));
            for assigned in &applied.assigned {
                observer.on_assigned(assigned, position.index, position.log_time_us);
            }
            applied
                .dead_letters
                .iter()
                .for_each(|topic| observer.on_dead_letter(topic));
            if !applied.delivery_outcomes.is_empty() {
                observer.on_delivery_outcomes(&applied.delivery_outcomes, position.log_time_us);
            }
            applied
                .batches
                .into_iter()
                .for_each(|outcome| observer.on_batch(outcome));
        }
        Ok(())
    }
}

/// The results of an entry of commands, and the position of the state after it.
struct AppliedCommands {
    result: Result<state::Applied, ApplyError>,
    position: Applied,
    level: FeatureLevel,
}

/// Converts openraft's log id to the state's.
#[must_use]
pub fn applied_id(log_id: &LogId) -> AppliedId {
    let leader = log_id.committed_leader_id();
    AppliedId {
        term: leader.term,
        node_id: leader.node_id,
        index: log_id.index(),
    }
}

/// Converts the state's log id to openraft's.
#[must_use]
pub fn log_id_of(applied: AppliedId) -> LogId {
    let leader = CommittedLeaderIdOf::<TypeConfig>::new(applied.term, applied.node_id);
    LogId::new(leader, applied.index)
}

fn applied_of(state: &State) -> Applied {
    Applied {
        index: state.applied().map_or(0, |applied| applied.index),
        revision: state.revision(),
        log_time_us: state.log_time_us(),
        at: Instant::now(),
    }
}

/// The state machine that openraft drives.
#[derive(Clone)]
pub struct StateMachine {
    shared: Arc<SharedState>,
    log: LogHandle,
    brake: Brake,
}

impl StateMachine {
    /// A state machine on `shared`. The contents of the store, if any, are the current snapshot.
    ///
    /// # Errors
    /// The stored membership is unreadable.
    pub fn new(shared: Arc<SharedState>, log: LogHandle) -> io::Result<Self> {
        let brake = Brake::new(shared.checkpoint_bytes);
        let machine = Self { shared, log, brake };
        if let Some(meta) = machine.stored_meta()? {
            let rows = machine.shared.store.snapshot();
            *machine.shared.snapshot.lock() = Some(CurrentSnapshot { meta, rows });
        }
        Ok(machine)
    }

    fn membership(&self) -> io::Result<StoredMembership> {
        match self.shared.snapshot().membership() {
            None => Ok(StoredMembership::default()),
            Some(encoded) => format::decode(&encoded).map_err(|error| self.shared.fail(&error)),
        }
    }

    fn stored_meta(&self) -> io::Result<Option<SnapshotMeta>> {
        let Some(applied) = self.shared.snapshot().applied else {
            return Ok(None);
        };
        Ok(Some(SnapshotMeta {
            last_log_id: Some(log_id_of(applied)),
            last_membership: self.membership()?,
        }))
    }
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let applied = self.shared.snapshot().applied;
        Ok((applied.map(log_id_of), self.membership()?))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut chunks = entries.ready_chunks(CHUNK_ENTRIES);
        while let Some(chunk) = chunks.next().await {
            let (shared, mut brake) = (Arc::clone(&self.shared), self.brake.clone());
            let work = async move {
                for item in chunk {
                    let (entry, responder) = item?;
                    shared.wait_for_room(&mut brake).await;
                    shared.apply_entry(&entry.log_id, entry.payload).await?;
                    if let Some(responder) = responder {
                        responder.send(());
                    }
                }
                io::Result::Ok(brake)
            };
            self.brake = apply_thread::run(work).await?;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        SnapshotBuilder {
            shared: Arc::clone(&self.shared),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> Result<(), io::Error> {
        let SnapshotData::Received(replacement) = snapshot else {
            // At startup openraft offers the contents of this node's own store, which are already in place.
            return Ok(());
        };
        let _writer = self.shared.store_writer.lock().await;
        // The log entries that the snapshot replaces may have just been truncated: the truncation must reach the disk
        // before the snapshot.
        self.log.barrier().await.map_err(|error| self.shared.fail(&error))?;
        let shared = Arc::clone(&self.shared);
        let (tombstone_bounds, topic_cache_bytes) = {
            let state = shared.state.lock().await;
            // The write of a checkpoint that was given up may still end, and would then drop the partitions of the new contents.
            if state.is_frozen() {
                return Err(shared.fail(&"a checkpoint has failed"));
            }
            (state.tombstone_bounds(), state.topic_cache_bytes())
        };
        let installed = banyan_runtime::blocking::run(move || {
            replacement.install().map_err(|error| shared.fail(&error))?;
            let state =
                State::open_bounded(Arc::clone(&shared.store), tombstone_bounds).map_err(|error| match error {
                    OpenError::Level(unknown) => shared.fail_at(unknown),
                    other => shared.fail(&other),
                })?;
            let index = state.applied().map_or(0, |applied| applied.index);
            shared.mark.write(index).map_err(|error| shared.fail(&error))?;
            Ok::<_, io::Error>(state)
        });
        let mut state = installed.await?;
        state.set_topic_cache_bytes(topic_cache_bytes);
        self.shared.follow_level(state.feature_level())?;
        self.shared.publish_definitions(&state);
        if state.applied().map(log_id_of) != meta.last_log_id {
            return Err(self
                .shared
                .fail(&"the log id of an installed snapshot differs from the announced one"));
        }
        let snapshot = state.snapshot();
        *self.shared.snapshot.lock() = Some(CurrentSnapshot {
            meta: meta.clone(),
            rows: state.base().snapshot(),
        });
        let position = applied_of(&state);
        self.shared.publish_hints(&state);
        self.shared.digests.lock().clear();
        let former = std::mem::replace(&mut *self.shared.state.lock().await, state);
        banyan_runtime::blocking::run_in_background(move || drop(former)).await;
        load_topic_cache(&self.shared);
        self.shared.publish_position(position);
        self.shared.layer_room.notify_one();
        self.shared.ring.skip(position.revision);
        if let Some(observer) = self.shared.observer.get() {
            observer.on_installed(&snapshot);
        }
        self.shared.counts.snapshots_installed.fetch_add(1, Ordering::Relaxed);
        tracing::info!(
            index = position.index,
            revision = position.revision,
            "snapshot installed"
        );
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<SnapshotOf<TypeConfig, SnapshotData>>, io::Error> {
        let latest = self.shared.snapshot.lock().clone();
        // A snapshot that is being sent is sent to its end, as long as the log still continues from it.
        let begun = self.shared.unfinished.snapshot().filter(|begun| {
            let index = last_index(&begun.meta);
            index >= self.log.purged_index() && latest.as_ref().is_some_and(|latest| index <= last_index(&latest.meta))
        });
        Ok(begun.or(latest).map(CurrentSnapshot::into_snapshot))
    }
}

impl CurrentSnapshot {
    fn into_snapshot(self) -> SnapshotOf<TypeConfig, SnapshotData> {
        Snapshot {
            meta: self.meta,
            snapshot: SnapshotData::Stored(self.rows),
        }
    }
}

/// Returns the current snapshot. Building one costs nothing, since every checkpoint is a snapshot.
pub struct SnapshotBuilder {
    shared: Arc<SharedState>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<TypeConfig, SnapshotData>, io::Error> {
        let current = self.shared.snapshot.lock().clone();
        current
            .map(CurrentSnapshot::into_snapshot)
            .ok_or_else(|| io::Error::other("there is no checkpoint yet"))
    }
}

#[cfg(test)]
#[path = "state_machine_test.rs"]
mod state_machine_test;
