//! The leader's end of the origin streams: batches become log entries.
//!
//! The leader expects the batches of each origin in sequence. It drops a batch that came before (the origin sees it
//! applied anyway) and rejects a batch after a gap. A node that is not the leader rejects every batch. After a
//! rejection the origin resends from its first unapplied batch. The expected sequences are discarded when leadership
//! ends: a new leader starts from its applied state, and apply skips batches that the log already contained.
//! Exactly-once is guaranteed by apply, not here.
//!
//! Everything that waits while an earlier entry is in progress, or arrives while other tasks run for a moment, is packed into
//! the next one, so entries grow with the load and an idle leader appends at once. The leader stamps log time on each entry.
//!
//! Until the leader has applied the [floor](FeatureLevel::FLOOR) of the feature level, it appends only the entry that raises the level.
//!
//! While compaction is behind, the proposal queue pauses briefly after each entry. That slows down the writers of all nodes alike.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_core::command::{Batch, BatchId, Entry, EntryBuilder, Item, MemberChange};
use banyan_core::feature::{FeatureLevel, RECORDS_LAPSES};
use banyan_core::limits::{ENTRY_BYTES_TARGET, OUTAGE_MIN_US};
use banyan_core::planted::{Bug, planted};
use banyan_runtime::gather;
use banyan_storage::fatal::FatalError;
use bytes::Bytes;
use futures_util::future::OptionFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use openraft::Raft;
use openraft::impls::ProgressResponder;
use openraft::type_config::alias::CommittedLeaderIdOf;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::feedback::PAUSE_MAX;
use super::housekeeping::{Housekeeper, Round};
use super::submissions::Queued;
use crate::apply::state_machine::{SharedState, StateMachine};
use crate::time::CLOCKS_APART_MAX_US;
use crate::time::log_clock::LogClock;
use crate::time::voter_clocks::{VoterClocks, VoterTime};
use crate::types::{EntryData, NodeId, TypeConfig};

/// Largest number of entries proposed but not yet applied by the leader; at this limit it takes no more submissions.
/// Entries proposed while the log syncs are written and sent together, so a batch need not wait here for others.
const ENTRIES_IN_FLIGHT_MAX: usize = 4;
/// How often other tasks run before an entry is proposed. Each entry costs every member a sync, several messages and wake-ups.
const GATHER_ROUNDS: usize = 8;
/// Interval at which the leader checks for due housekeeping.
const HOUSEKEEPING_INTERVAL: Duration = Duration::from_millis(200);
/// Interval at which a leader checks whether the clocks of a majority have been read.
const CLOCKS_INTERVAL: Duration = Duration::from_millis(10);

/// A request to write to the log.
#[derive(Debug)]
pub enum Submission {
    /// A batch of the origin `from`, which assumes that the leader's term is `term`.
    Batch {
        /// The origin.
        from: NodeId,
        /// The term in which the origin believes this node leads.
        term: u64,
        /// The encoded batch.
        batch: Bytes,
    },
    /// A starting node requests its next incarnation.
    OpenOrigin {
        /// The node.
        node_id: NodeId,
        /// Chosen by the node to identify its request.
        nonce: u64,
    },
    /// The members support this feature level.
    RaiseLevel(FeatureLevel),
    /// A change of the desired members. Dropped if this node is not the leader.
    MemberChange {
        /// The change.
        change: MemberChange,
        /// Completed once the change is applied here; dropped if it was not written, or if that is unknown.
        written: oneshot::Sender<()>,
    },
    /// Sets log time back to the time on which the voters agree. Dropped if there is none, or if this node is not the leader.
    ResetTime {
        /// As above.
        written: oneshot::Sender<()>,
    },
}

/// Notifies an origin that it must resend from its first unapplied batch.
pub type Reject = Arc<dyn Fn(NodeId) + Send + Sync>;

type Leader = CommittedLeaderIdOf<TypeConfig>;
type WriteOutcome = oneshot::Receiver<openraft::raft::ClientWriteResult<TypeConfig>>;

/// Runs the proposal queue of `raft` until the node stops.
pub(crate) async fn run(
    shared: Arc<SharedState>,
    raft: Raft<TypeConfig, StateMachine>,
    clocks: Arc<VoterClocks>,
    mut submissions: mpsc::UnboundedReceiver<Queued>,
    reject: Reject,
    housekeeper: Housekeeper,
    clock_jump_wait: Duration,
) {
    let mut proposals = ProposalQueue {
        shared,
        raft,
        clocks,
        reject,
        housekeeper,
        clock_jump_wait,
        term: None,
        in_flight: FuturesUnordered::new(),
        housekeeping_since: None,
        housekeeping_continues_at: None,
        paused_until: None,
    };
    let mut housekeeping = tokio::time::interval(HOUSEKEEPING_INTERVAL);
    housekeeping.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut waiting = Vec::new();
    loop {
        let room = proposals.in_flight.len() < ENTRIES_IN_FLIGHT_MAX && proposals.paused_until.is_none();
        let pause = OptionFuture::from(
            proposals
                .paused_until
                .or(proposals.housekeeping_continues_at)
                .map(tokio::time::sleep_until),
        );
        tokio::select! {
            Some(entry) = proposals.in_flight.next(), if !proposals.in_flight.is_empty() => proposals.on_written(entry),
            count = submissions.recv_many(&mut waiting, 1024), if room => {
                if count == 0 {
                    return;
                }
                gather::let_others_run(GATHER_ROUNDS).await;
                while let Ok(submission) = submissions.try_recv() {
                    waiting.push(submission);
                }
                proposals.take(&mut waiting).await;
            }
            _ = housekeeping.tick(), if room => proposals.run_housekeeping(Round::New).await,
            Some(()) = pause, if room || proposals.paused_until.is_some() => {
                if proposals.paused_until.take().is_none() {
                    proposals.run_housekeeping(Round::Continued).await;
                }
            }
        }
    }
}

struct ProposalQueue {
    shared: Arc<SharedState>,
    raft: Raft<TypeConfig, StateMachine>,
    clocks: Arc<VoterClocks>,
    reject: Reject,
    housekeeper: Housekeeper,
    clock_jump_wait: Duration,
    term: Option<Term>,
    /// Entries proposed and not yet applied here.
    in_flight: FuturesUnordered<Written>,
    /// When the housekeeping entry that is in progress was proposed.
    housekeeping_since: Option<Instant>,
    /// When to propose what the last one has left.
    housekeeping_continues_at: Option<Instant>,
    /// Nothing is proposed before this time.
    paused_until: Option<Instant>,
}

/// The leader's state within one term.
struct Term {
    leader: Leader,
    expected: BTreeMap<NodeId, Expected>,
    time: LogClock,
}

struct Expected {
    incarnation: u64,
    sequence: u64,
    /// The origin was notified of a gap and has not closed it yet.
    rejected: bool,
}

/// How to handle a batch.
#[derive(Debug, PartialEq, Eq)]
enum BatchAction {
    Take,
    Drop,
    Reject,
}

impl Term {
    /// `applied` returns the position of the origin in this node's state: (incarnation, next sequence).
    fn judge(&mut self, id: BatchId, applied: impl Fn() -> Option<(u64, u64)>) -> BatchAction {
        let expected = self.expected.entry(id.node_id).or_insert_with(|| {
            let (incarnation, sequence) = applied().unwrap_or((0, 0));
            Expected {
                incarnation,
                sequence,
                rejected: false,
            }
        });
        if id.incarnation > expected.incarnation {
            // The log contains the opening of this incarnation, or the origin would not use it; this node has not
            // applied it yet.
            *expected = Expected {
                incarnation: id.incarnation,
                sequence: FIRST_SEQUENCE,
                rejected: false,
            };
        }
        if id.incarnation < expected.incarnation || id.sequence < expected.sequence {
            return BatchAction::Drop;
        }
        if id.sequence > expected.sequence
            && let Some((incarnation, sequence)) = applied()
            && incarnation == expected.incarnation
        {
            // Batches accepted by an earlier leader may have been applied here since the term began.
            expected.sequence = expected.sequence.max(sequence);
        }
        if id.sequence < expected.sequence {
            return BatchAction::Drop;
        }
        if id.sequence > expected.sequence {
            let verdict = if expected.rejected {
                BatchAction::Drop
            } else {
                BatchAction::Reject
            };
            expected.rejected = true;
            return if planted(Bug::Gap) { BatchAction::Take } else { verdict };
        }
        expected.sequence += 1;
        expected.rejected = false;
        BatchAction::Take
    }
}

/// Sequence of the first batch of an incarnation.
pub const FIRST_SEQUENCE: u64 = 1;

/// The outcome of an entry.
struct WrittenEntry {
    applied: bool,
    /// Origins and requests that wait for it.
    waiting: Waiting,
}

/// Origins and requests that wait for an entry.
#[derive(Default)]
struct Waiting {
    /// Origins whose batches are in the entry; empty for a housekeeping entry.
    origins: Vec<NodeId>,
    /// Senders that confirm the requests of operators in the entry.
    requests: Vec<oneshot::Sender<()>>,
}

/// The highest feature level that an item of the encoded `entry` needs.
fn level_of(entry: &Bytes) -> FeatureLevel {
    let entry = Entry::parse(entry.clone()).expect("the leader has encoded it");
    let levels = entry.items().flatten().map(|item| item.feature_level());
    levels.max().unwrap_or_default()
}

async fn written(outcome: WriteOutcome, waiting: Waiting) -> WrittenEntry {
    let applied = matches!(outcome.await, Ok(Ok(_)));
    WrittenEntry { applied, waiting }
}

type Written = std::pin::Pin<Box<dyn Future<Output = WrittenEntry> + Send>>;

impl ProposalQueue {
    /// Updates the state of the term; `None` if this node is not the leader.
    fn lead(&mut self) -> Option<&mut Term> {
        let leader = self.raft.as_leader().ok()?.to_committed_leader_id();
        if self.term.as_ref().is_none_or(|term| term.leader != leader) {
            assert!(
                self.term.as_ref().is_none_or(|former| former.leader.term < leader.term),
                "this node leads in an earlier term again"
            );
            let time = LogClock::new(self.shared.applied.borrow().time(), self.clock_jump_wait);
            self.term = Some(Term {
                leader,
                expected: BTreeMap::new(),
                time,
            });
        }
        self.term.as_mut()
    }

    fn is_below_floor(&self) -> bool {
        *self.shared.feature_level.borrow() < FeatureLevel::FLOOR
    }

    async fn take(&mut self, waiting: &mut Vec<Queued>) {
        let shared = Arc::clone(&self.shared);
        let reject = Arc::clone(&self.reject);
        let mut entry = EntryBuilder::new();
        let mut asking = Waiting::default();
        for (submission, _room) in waiting.drain(..) {
            let Some(term) = self.lead() else {
                if let Submission::Batch { from, .. } = submission {
                    reject(from);
                }
                continue;
            };
            match submission {
                Submission::Batch {
                    from,
                    term: term_number,
                    batch,
                } => {
                    if term_number != term.leader.term {
                        reject(from);
                        continue;
                    }
                    let parsed = Batch::parse(batch.clone()).and_then(|batch| Ok((batch.id(), batch.validate()?)));
                    let id = match parsed {
                        Ok((_, level)) if level > *shared.feature_level.borrow() => {
                            // The origin has applied the entry that raises the level, and this node has not yet.
                            reject(from);
                            continue;
                        }
                        Ok((id, _)) if id.node_id == from => id,
                        Ok(_) => continue,
                        Err(error) => {
                            tracing::error!(from, %error, "invalid batch from a peer");
                            continue;
                        }
                    };
                    let applied = || match shared.state.origin(from) {
                        Ok(row) => row.map(|row| (row.incarnation, row.next_sequence)),
                        Err(error) => {
                            shared.fatal.stop(FatalError::Storage(error.to_string()));
                            None
                        }
                    };
                    match term.judge(id, applied) {
                        BatchAction::Take => {
                            entry.push_batch(batch);
                            asking.origins.push(from);
                        }
                        BatchAction::Drop => {}
                        BatchAction::Reject => reject(from),
                    }
                }
                Submission::RaiseLevel(level) => {
                    // Every cluster passes the floor, so the migrations to a higher level begin at only one level.
                    if level > FeatureLevel::FLOOR && self.is_below_floor() {
                        entry.push_item(&Item::RaiseLevel(FeatureLevel::FLOOR));
                    }
                    entry.push_item(&Item::RaiseLevel(level));
                }
                // The senders repeat their requests.
                _ if self.is_below_floor() => {}
                Submission::ResetTime { written } => self.reset_time(written).await,
                Submission::OpenOrigin { node_id, nonce } => {
                    entry.push_item(&Item::OpenOrigin { node_id, nonce });
                }
                Submission::MemberChange { change, written } => {
                    entry.push_item(&Item::MemberChange(change));
                    asking.requests.push(written);
                }
            }
            if entry.bytes() >= ENTRY_BYTES_TARGET {
                let full = std::mem::replace(&mut entry, EntryBuilder::new());
                self.propose(full, std::mem::take(&mut asking)).await;
            }
        }
        if !entry.is_empty() {
            self.propose(entry, asking).await;
        }
    }

    /// Handles the end of an entry. A refused entry (leadership lost, or not confirmed by a quorum) loses its batches:
    /// expected sequences are reset, and the origins resend.
    fn on_written(&mut self, entry: WrittenEntry) {
        self.take_feedback();
        if let Some(since) = self.housekeeping_since.take_if(|_| entry.waiting.origins.is_empty()) {
            // If clients wait, a pause as long as the entry took leaves most of the time to them, and more of it the busier the node is.
            let pause = match self.in_flight.is_empty() {
                true => Duration::ZERO,
                false => since.elapsed(),
            };
            self.housekeeping_continues_at = entry.applied.then(|| Instant::now() + pause);
        }
        if entry.applied {
            for written in entry.waiting.requests {
                // The requester may have stopped waiting.
                let _ = written.send(());
            }
            return;
        }
        if let Some(term) = &mut self.term {
            term.expected.clear();
        }
        let origins: BTreeSet<_> = entry.waiting.origins.into_iter().collect();
        origins.into_iter().for_each(|origin| (self.reject)(origin));
    }

    /// Requests interrupted batches again, and pauses if compaction is behind.
    fn take_feedback(&mut self) {
        let feedback = std::mem::take(&mut *self.shared.feedback.lock());
        let pause = feedback.pause(self.shared.store.write_delay(), self.shared.checkpoint_bytes);
        if !pause.is_zero() {
            let now = Instant::now();
            let from = self.paused_until.map_or(now, |until| until.max(now));
            let until = *self.paused_until.insert((from + pause).min(now + PAUSE_MAX));
            self.shared
                .counts
                .write_pause_us
                .fetch_add((until - from).as_micros() as u64, Ordering::Relaxed);
        }
        for origin in feedback.interrupted {
            if let Some(term) = &mut self.term {
                term.expected.remove(&origin);
            }
            (self.reject)(origin);
        }
    }

    /// The time of the next entry; `None` if this node has never led.
    async fn stamp(&mut self) -> Option<u64> {
        // After a stop of the whole cluster, the log's time is as old as that stop, and this machine's may be wrong.
        let mut voters = self.clocks.time();
        while (voters == VoterTime::Unknown || self.may_have_missed_reset(voters)) && self.raft.as_leader().is_ok() {
            tokio::time::sleep(CLOCKS_INTERVAL).await;
            voters = self.clocks.time();
        }
        let applied = self.shared.applied.borrow().time();
        Some(self.term.as_mut()?.time.stamp(applied, voters))
    }

    /// Whether the applied time is ahead, and an entry of an earlier leader may still set it back.
    fn may_have_missed_reset(&self, voters: VoterTime) -> bool {
        let applied_us = self.shared.applied.borrow().time().time_us;
        let is_ahead = voters
            .agreed_us()
            .is_some_and(|time_us| applied_us > time_us + CLOCKS_APART_MAX_US);
        let applied_leader = || self.raft.watch_apply_progress().get().map(|id| id.leader_id);
        is_ahead && applied_leader() < self.term.as_ref().map(|term| term.leader)
    }

    async fn reset_time(&mut self, written: oneshot::Sender<()>) {
        // Apply learns from this entry by how much the time is set back.
        let mut present = EntryBuilder::new();
        present.push_item(&Item::Expire { limit: 0 });
        self.propose(present, Waiting::default()).await;
        let (Some(time_us), Some(term)) = (self.clocks.time().agreed_us(), &mut self.term) else {
            return;
        };
        term.time.set_back(time_us);
        let mut entry = EntryBuilder::new();
        entry.push_item(&Item::ResetTime);
        self.append(
            entry.finish(time_us),
            Waiting {
                origins: Vec::new(),
                requests: vec![written],
            },
        )
        .await;
        // Until it is applied, a stamp would continue from the former time.
        while !self.in_flight.is_empty() && self.raft.as_leader().is_ok() {
            if let Ok(Some(entry)) = tokio::time::timeout(HOUSEKEEPING_INTERVAL, self.in_flight.next()).await {
                self.on_written(entry);
            }
        }
    }

    async fn propose(&mut self, mut entry: EntryBuilder, waiting: Waiting) {
        assert!(!entry.is_empty(), "an empty entry would cost every member a sync");
        if let Some(time_us) = self.stamp().await {
            let leap_us = (self.term.as_mut()).map_or(0, |term| std::mem::take(&mut term.time.unlogged_us));
            let is_jump = leap_us >= OUTAGE_MIN_US && *self.shared.feature_level.borrow() >= RECORDS_LAPSES;
            let from_us = if is_jump { time_us - leap_us } else { time_us };
            if let Some(first) = self.resumption(from_us).or(is_jump.then_some(Item::Jump { from_us })) {
                entry.prepend_item(&first);
            }
            self.append(entry.finish(time_us), waiting).await;
        }
    }

    /// The item that begins an entry at `time_us`, if that may be the first after an outage.
    fn resumption(&self, time_us: u64) -> Option<Item> {
        if self.is_below_floor() {
            return None;
        }
        let applied_us = self.shared.applied.borrow().log_time_us;
        let contact_until_us = self.shared.availability.gap_before(time_us, applied_us)?;
        Some(Item::Resume { contact_until_us })
    }

    async fn append(&mut self, entry: Bytes, waiting: Waiting) {
        let Some(term) = &self.term else {
            return;
        };
        debug_assert!(
            level_of(&entry) <= *self.shared.feature_level.borrow(),
            "an item needs a higher feature level than the cluster has"
        );
        let (responder, outcome) = ProgressResponder::complete_only();
        let proposed = self
            .raft
            .write(EntryData(entry))
            .with_leader(term.leader)
            .responder(responder)
            .await;
        if let Err(error) = proposed {
            if !matches!(error, openraft::errors::Fatal::Stopped) {
                self.shared.fatal.stop(FatalError::Consensus(error.to_string()));
            }
            return;
        }
        self.in_flight.push(Box::pin(written(outcome, waiting)));
    }

    async fn run_housekeeping(&mut self, round: Round) {
        self.housekeeping_continues_at = None;
        if self.housekeeping_since.is_some() || self.lead().is_none() || self.is_below_floor() {
            return;
        }
        let (Some(now_us), Some(Term { time, .. })) = (self.stamp().await, &self.term) else {
            return;
        };
        if time.must_return(self.clocks.time()) {
            tracing::warn!("clock jumped back; setting the cluster's time back");
            return self.reset_time(oneshot::channel().0).await;
        }
        let applied = self.shared.applied.borrow().time();
        if self.in_flight.is_empty()
            && (self.clocks.take_has_returned() || time.differs_from(applied) || self.resumption(now_us).is_some())
        {
            self.housekeeper.announce_time();
        }
        match self.housekeeper.due(round, now_us, time).await {
            Ok(entry) if entry.is_empty() => {}
            Ok(entry) => {
                self.housekeeping_since = Some(Instant::now());
                self.propose(entry, Waiting::default()).await;
            }
            Err(error) => self.shared.fatal.stop(FatalError::Storage(error.to_string())),
        }
    }
}

#[cfg(test)]
mod tests {
    use openraft::vote::RaftLeaderId;

    use super::*;
    use crate::time::Reading;

    fn id(incarnation: u64, sequence: u64) -> BatchId {
        BatchId {
            node_id: 7,
            incarnation,
            sequence,
        }
    }

    fn term() -> Term {
        Term {
            leader: Leader::new(1, 1),
            expected: BTreeMap::new(),
            time: LogClock::new(
                Reading {
                    time_us: 0,
                    at: Instant::now(),
                },
                Duration::ZERO,
            ),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn batches_are_taken_in_sequence_and_a_gap_is_rejected_once() {
        let mut term = term();
        let applied = || Some((1, 5));
        assert_eq!(term.judge(id(1, 4), applied), BatchAction::Drop, "applied before");
        assert_eq!(term.judge(id(1, 5), applied), BatchAction::Take);
        assert_eq!(term.judge(id(1, 5), applied), BatchAction::Drop, "already in the log");
        assert_eq!(term.judge(id(1, 7), applied), BatchAction::Reject);
        assert_eq!(
            term.judge(id(1, 8), applied),
            BatchAction::Drop,
            "the origin is resending"
        );
        assert_eq!(term.judge(id(1, 6), applied), BatchAction::Take);
        assert_eq!(term.judge(id(1, 7), applied), BatchAction::Take);
    }

    #[tokio::test(start_paused = true)]
    async fn what_the_leader_applies_meanwhile_closes_a_gap() {
        let mut term = term();
        assert_eq!(
            term.judge(id(1, 9), || Some((1, 5))),
            BatchAction::Reject,
            "5 to 8 came through an earlier leader"
        );
        assert_eq!(term.judge(id(1, 9), || Some((1, 7))), BatchAction::Drop);
        assert_eq!(term.judge(id(1, 9), || Some((1, 9))), BatchAction::Take);
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_incarnation_starts_over_and_ends_the_former() {
        let mut term = term();
        let applied = || Some((1, 5));
        assert_eq!(term.judge(id(1, 5), applied), BatchAction::Take);
        assert_eq!(term.judge(id(2, FIRST_SEQUENCE), applied), BatchAction::Take);
        assert_eq!(term.judge(id(1, 6), applied), BatchAction::Drop);
    }
}
