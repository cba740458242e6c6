//! The origin stream without its task: packing, order, resend, outcomes.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use banyan_core::authorize::Permit;
use banyan_core::command::{Batch, BatchBuilder, BatchId, Operation};
use banyan_core::limits::{BATCH_BYTES_TARGET, BATCH_COMMANDS_MAX};
use banyan_core::planted::{Bug, planted};
use banyan_core::state::{BatchOutcome, Disposition, OriginOpened, Outcome};
use banyan_runtime::simulation;
use banyan_runtime::simulation::FaultPoint;
use banyan_runtime::trace::{OperationReport, Telemetry};
use banyan_security::Access;
use bytes::Bytes;
use tokio::time::Instant;

use crate::completion::{Completion, ProposeError};
use crate::measure::{BatchCounts, Notable, Waiter, WriteCounts};
use crate::priority_queue::{PriorityQueue, StateView};
use crate::queued::{Queued, Reserved, ordered_sender};

/// Maximum number of batches that are sealed and not yet applied here. One is on its way to the leader, one is being
/// committed, one is being applied: more would only make batches smaller.
pub const IN_FLIGHT_MAX: usize = 3;

/// Commands of one batch share the earliest of their deadlines, so these may differ by this much at most.
const DEADLINE_SPREAD_MAX: Duration = Duration::from_secs(1);
/// Up to this many bytes in flight are sent again without waiting for their arrival. On a thin link, copies of more would delay the
/// following batches.
const CHEAP_BYTES: usize = 16 * 1024;
/// Rate at which the leader is expected to commit bytes that have arrived, bytes per millisecond.
const COMMIT_BYTES_PER_MS: usize = 4 * 1024;

/// Why a command is refused that would otherwise overtake an earlier one.
pub const FOLLOWS_DROPPED: &str = "an earlier command of this connection was dropped";
/// Why the outcome of a command is unknown although it was applied.
const SKIPPED_BY_SNAPSHOT: &str = "a snapshot was installed meanwhile";

struct InFlight {
    sequence: u64,
    batch: Bytes,
    /// The number of its commands.
    count: usize,
    /// The weight of its [heavy](crate::priority_queue) commands, bytes.
    weight: usize,
    sealed: Instant,
    /// Whether a leader may have the batch.
    handed: bool,
    /// The waiting clients, one per command that is not applied yet; empty once they were notified that the outcome is unknown.
    waiters: Vec<Waiter>,
    deadline: Instant,
    /// The rules by which the commands were authorized.
    rules: u64,
    /// Connections that have lost a command since it was sealed. If it comes back, their commands in it are dropped too.
    cut_off: BTreeSet<u64>,
}

impl InFlight {
    fn give_up(&mut self, reason: &str, counts: &WriteCounts) {
        for waiter in self.waiters.drain(..) {
            let error = match self.handed {
                true => ProposeError::Unknown(reason.to_owned()),
                false => ProposeError::Unavailable(reason.to_owned()),
            };
            waiter.give_up(error, counts);
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StreamState {
    /// The opening is not applied yet.
    Closed,
    Open {
        incarnation: u64,
    },
    /// A later incarnation of this node exists.
    Fenced,
}

/// The stream of one incarnation of this node.
///
/// Invariant: the sequences in flight are consecutive, and end before `next_sequence`; if a batch was sent to a leader,
/// so were all earlier ones.
pub struct Stream {
    node_id: u64,
    nonce: u64,
    state: StreamState,
    next_sequence: u64,
    /// The commands that wait to be packed.
    queue: PriorityQueue,
    /// Commands that came back to be authorized again. They go before all others, once no more can come back.
    returned: VecDeque<Queued>,
    in_flight: VecDeque<InFlight>,
    /// When a batch was last applied, or all were last sent.
    moved_at: Option<Instant>,
    counts: Arc<WriteCounts>,
    telemetry: Telemetry,
}

impl Stream {
    /// A stream that will be opened with `nonce`.
    pub fn new(
        node_id: u64,
        nonce: u64,
        state_view: Box<dyn StateView>,
        counts: Arc<WriteCounts>,
        telemetry: Telemetry,
    ) -> Self {
        Self {
            node_id,
            nonce,
            state: StreamState::Closed,
            next_sequence: 0,
            queue: PriorityQueue::new(state_view),
            returned: VecDeque::new(),
            in_flight: VecDeque::new(),
            moved_at: None,
            counts,
            telemetry,
        }
    }

    pub fn nonce(&self) -> u64 {
        self.nonce
    }

    pub fn is_open(&self) -> bool {
        matches!(self.state, StreamState::Open { .. })
    }

    pub fn is_fenced(&self) -> bool {
        self.state == StreamState::Fenced
    }

    /// Adds commands to the waiting ones.
    pub fn enqueue(&mut self, commands: impl IntoIterator<Item = Queued>) {
        commands.into_iter().for_each(|queued| self.queue.push(queued));
    }

    /// Seals the next batch, if one may be sent at `now`. `log_now_us` is the estimated log time at `now`; `rules` the
    /// revision of the last change that took rights away.
    ///
    /// Its deadline in log time is the earliest timeout of its clients: it cannot take effect afterwards.
    pub fn next_batch(&mut self, now: Instant, log_now_us: u64, rules: u64) -> Option<Bytes> {
        let StreamState::Open { incarnation } = self.state else {
            return None;
        };
        if self.is_held_up() || self.in_flight.len() >= IN_FLIGHT_MAX {
            return None;
        }
        // Batches authorized by older rules may come back, and must not be overtaken.
        if self.in_flight.front().is_some_and(|oldest| oldest.rules != rules) {
            return None;
        }
        // `expire` must drop it first, and with it the later commands of its connection.
        if self.returned.iter().any(|queued| queued.deadline <= now) {
            return None;
        }
        self.queue.push_first(std::mem::take(&mut self.returned));
        let weight_before = self.in_flight.iter().map(|in_flight| in_flight.weight).sum();
        let (class, deadline) = self.queue.begin_batch(now, weight_before)?;
        let (mut builder, mut weight) = (
            BatchBuilder::with_capacity(self.queue.batch_bytes(class)),
            weight_before,
        );
        let commands_max = match simulation::is_triggered(FaultPoint::SmallBatch) {
            true => 1,
            false => BATCH_COMMANDS_MAX,
        };
        let mut waiters = Vec::with_capacity(self.queue.count().min(commands_max));
        while builder.len() < commands_max && builder.bytes() < BATCH_BYTES_TARGET {
            let Some(queued) = self.queue.pop(class, now, deadline + DEADLINE_SPREAD_MAX, &mut weight) else {
                break;
            };
            let Queued {
                mut command,
                access,
                completion,
                reserved,
                received,
                ..
            } = queued;
            let mut waiter = Waiter::new(&command.operation, completion, received);
            match access
                .as_ref()
                .map_or(Ok(Permit::Full), |access| access.authorize(&command.operation))
            {
                Ok(Permit::Full) => {}
                Ok(Permit::WriteOnly) if planted(Bug::P53) => {}
                Ok(Permit::WriteOnly) => command.operation = Operation::WriteOnly(Box::new(command.operation)),
                Ok(Permit::EventOnly) => command.operation = command.operation.event_only(),
                Err(refused) => {
                    waiter.give_up(ProposeError::Refused(refused), &self.counts);
                    continue;
                }
            }
            waiter.access = access;
            builder.push(&command);
            waiters.push(waiter);
            drop(reserved);
            if matches!(command.operation, Operation::Security(_)) {
                // What follows is authorized by the new rules.
                break;
            }
        }
        if builder.is_empty() {
            // All were refused.
            return self.next_batch(now, log_now_us, rules);
        }
        let sequence = self.next_sequence;
        self.next_sequence += 1;
        let left_us = u64::try_from(deadline.saturating_duration_since(now).as_micros()).unwrap_or(u64::MAX);
        let id = BatchId {
            node_id: self.node_id,
            incarnation,
            sequence,
        };
        let batch = builder.finish_authorized(id, log_now_us.saturating_add(left_us), rules);
        if self.in_flight.is_empty() {
            self.moved_at = Some(now);
        }
        self.in_flight.push_back(InFlight {
            sequence,
            batch: batch.clone(),
            count: waiters.len(),
            weight: weight - weight_before,
            sealed: now,
            handed: false,
            waiters,
            deadline,
            rules,
            cut_off: BTreeSet::new(),
        });
        Some(batch)
    }

    /// Keeps the commands of a batch that came back, from the index `first` on, to be authorized again.
    fn take_back(&mut self, returned: InFlight, first: usize) {
        let batch = Batch::parse(returned.batch).expect("this node has sealed it");
        let mut waiters = returned.waiters.into_iter();
        for mut command in batch.commands().flatten().skip(first) {
            match command.operation {
                Operation::WriteOnly(operation) => command.operation = *operation,
                Operation::Attributed(ref mut attributed) => attributed.is_event_only = false,
                _ => {}
            }
            // Without a waiter the client was notified that the outcome is unknown. The deadline has passed, so the command
            // is dropped like any other.
            let waiter = waiters.next();
            let received = waiter.as_ref().map_or(returned.sealed, |waiter| waiter.received);
            let (completion, access) = match waiter {
                Some(waiter) => waiter.into_parts(),
                None => (Completion::oneshot().0, Some(Access::nobody())),
            };
            let queued = Queued {
                command,
                access,
                completion,
                reserved: Reserved::none(),
                task: None,
                received,
                deadline: returned.deadline,
            };
            if queued.is_of_any(&returned.cut_off) {
                queued.give_up(FOLLOWS_DROPPED, &self.counts);
            } else {
                self.returned.push_back(queued);
            }
        }
    }

    /// Removes the returned commands that `must_go`.
    fn take_returned(&mut self, must_go: impl Fn(&Queued) -> bool) -> VecDeque<Queued> {
        let taken;
        (taken, self.returned) = std::mem::take(&mut self.returned).into_iter().partition(must_go);
        taken
    }

    /// Records that a leader may have the newest batch.
    pub fn mark_newest_handed(&mut self) {
        if let Some(newest) = self.in_flight.back_mut() {
            newest.handed = true;
        }
    }

    /// Records that a leader may have the `count` oldest batches.
    pub fn mark_oldest_handed(&mut self, count: usize) {
        self.in_flight
            .iter_mut()
            .take(count)
            .for_each(|in_flight| in_flight.handed = true);
    }

    /// The batches to resend, oldest first.
    pub fn in_flight(&self) -> impl Iterator<Item = Bytes> {
        self.in_flight.iter().map(|in_flight| in_flight.batch.clone())
    }

    /// Whether a batch waits to be sent to a leader. It is the newest, and the only one.
    pub fn is_held_up(&self) -> bool {
        self.in_flight.back().is_some_and(|last| !last.handed)
    }

    /// Whether batches in flight should be sent (again) at `now` without any other reason. The leader has received all that
    /// was sent before `received_until`.
    pub fn is_stalled(&self, now: Instant, received_until: Option<Instant>, stall: Duration) -> bool {
        let bytes: usize = self.in_flight.iter().map(|in_flight| in_flight.batch.len()).sum();
        let patience = stall + Duration::from_millis((bytes / COMMIT_BYTES_PER_MS) as u64);
        let waited_until = if bytes <= CHEAP_BYTES {
            Some(now)
        } else {
            received_until
        };
        let stalled = self
            .moved_at
            .zip(waited_until)
            .is_some_and(|(at, until)| until > at + patience);
        self.is_held_up() || (stalled && !self.in_flight.is_empty())
    }

    /// Number of commands that wait for their result.
    pub fn waiting(&self) -> usize {
        let in_flight: usize = self.in_flight.iter().map(|in_flight| in_flight.waiters.len()).sum();
        self.queue.count() + self.returned.len() + in_flight
    }

    /// Records that all batches in flight were sent at `now`.
    pub fn mark_sent(&mut self, now: Instant) {
        self.moved_at = Some(now);
    }

    /// Handles an applied batch of this node. Returns whether the stream must be resent.
    pub fn on_outcome(&mut self, outcome: BatchOutcome) -> bool {
        let StreamState::Open { incarnation } = self.state else {
            return false;
        };
        if outcome.id.incarnation != incarnation {
            return false;
        }
        match outcome.disposition {
            Disposition::Duplicate => false,
            Disposition::Gap { expected } => self.in_flight.front().is_some_and(|oldest| oldest.sequence >= expected),
            Disposition::Fenced { .. } => {
                self.fence();
                false
            }
            Disposition::Taken(outcomes) => {
                self.on_applied(outcome.id, outcomes, 0);
                false
            }
            // The leader requests it again once it expects it.
            Disposition::Interrupted { outcomes, left_count } => {
                self.on_applied(outcome.id, outcomes, left_count);
                false
            }
        }
    }

    /// Handles the `outcomes` of those commands of the oldest batch that precede its last `left_count`.
    fn on_applied(&mut self, id: BatchId, outcomes: Vec<Outcome>, left_count: usize) {
        let Some(mut oldest) = self.in_flight.pop_front() else {
            return;
        };
        let now = Instant::now();
        self.moved_at = Some(now);
        assert_eq!(oldest.sequence, id.sequence, "the stream was applied out of order");
        let open_count = outcomes.len() + left_count;
        let first = oldest.count - open_count;
        for skipped in oldest.waiters.drain(..oldest.waiters.len().saturating_sub(open_count)) {
            skipped.give_up(ProposeError::Unknown(SKIPPED_BY_SNAPSHOT.to_owned()), &self.counts);
        }
        if outcomes.first() == Some(&Outcome::Reauthorize) {
            return self.take_back(oldest, first);
        }
        let mut counts = BatchCounts::new(now);
        let answered = oldest.waiters.drain(..oldest.waiters.len().min(outcomes.len()));
        for (waiter, outcome) in answered.zip(outcomes) {
            let reply = match outcome {
                Outcome::TooLate => Err(ProposeError::Unavailable(
                    "it reached the log after its deadline".to_owned(),
                )),
                outcome => Ok(outcome),
            };
            counts.answer(waiter, reply, &self.telemetry);
        }
        counts.add_to(&self.counts);
        self.report(&counts.notable, &oldest.batch, first, oldest.sealed, now);
        if left_count > 0 {
            self.in_flight.push_front(oldest);
        }
    }

    /// Reports individual commands of a batch that was `sealed` and `applied` at these times. They are decoded from the
    /// batch, since few are reported. Their places count from its command `first`.
    fn report(&self, notable: &[Notable], batch: &Bytes, first: usize, sealed: Instant, applied: Instant) {
        if notable.is_empty() {
            return;
        }
        let Ok(batch) = Batch::parse(batch.clone()) else {
            return;
        };
        let mut commands = batch.commands().skip(first).enumerate();
        for Notable {
            at,
            source,
            result,
            received,
            span,
            reasons,
        } in notable
        {
            let Some((_, Ok(command))) = commands.find(|(place, _)| place == at) else {
                return;
            };
            let report = OperationReport {
                kind: &format!("{} {}", source.name(), command.operation.kind().name()),
                subject: &command.operation.subject(),
                outcome: result.name(),
                begun: *received,
                ended: applied,
                parts: &[
                    ("queue", sealed.saturating_duration_since(*received)),
                    ("replicate", applied.saturating_duration_since(sealed)),
                ],
            };
            self.telemetry.report(&report, *reasons, *span);
        }
    }

    /// Handles an applied opening of this node. Returns whether it is the one this stream waits for.
    pub fn on_opened(&mut self, opened: &OriginOpened) -> bool {
        match self.state {
            StreamState::Closed if opened.nonce == self.nonce => {
                self.state = StreamState::Open {
                    incarnation: opened.incarnation,
                };
                self.next_sequence = opened.next_sequence;
                true
            }
            StreamState::Open { incarnation } if opened.incarnation > incarnation => {
                self.fence();
                false
            }
            _ => false,
        }
    }

    /// The state was replaced by a snapshot in which this node's row is (`incarnation`, `next_sequence`). The outcome
    /// of the skipped batches is unknown.
    pub fn on_installed(&mut self, incarnation: u64, next_sequence: u64) {
        let StreamState::Open { incarnation: mine } = self.state else {
            return;
        };
        if incarnation > mine {
            self.fence();
            return;
        }
        while self
            .in_flight
            .front()
            .is_some_and(|oldest| incarnation == mine && oldest.sequence < next_sequence)
        {
            if let Some(mut skipped) = self.in_flight.pop_front() {
                skipped.give_up(SKIPPED_BY_SNAPSHOT, &self.counts);
            }
        }
    }

    fn fence(&mut self) {
        self.state = StreamState::Fenced;
        for in_flight in &mut self.in_flight {
            in_flight.give_up("another process has started with this node id", &self.counts);
        }
        self.in_flight.clear();
    }

    /// Restarts the stream after a fence, to be opened with `nonce`.
    pub fn reopen(&mut self, nonce: u64) {
        assert!(self.in_flight.is_empty(), "a fenced stream has nothing in flight");
        self.nonce = nonce;
        self.state = StreamState::Closed;
    }

    /// Completes all commands whose deadline has passed. Batches that a leader may have stay in flight: their sequence
    /// must be applied. A batch that no leader can have is withdrawn, so that it cannot take effect later.
    ///
    /// Returns the connections with a dropped command that no leader has: their later commands must not take effect
    /// either.
    #[must_use]
    pub fn expire(&mut self, now: Instant) -> BTreeSet<u64> {
        let mut cut_off = BTreeSet::new();
        let returned = self.take_returned(|queued| queued.deadline <= now);
        for queued in returned
            .into_iter()
            .chain(std::iter::from_fn(|| self.queue.pop_expired(now)))
        {
            cut_off.extend(ordered_sender(&queued.command));
            queued.give_up("no leader accepted it in time", &self.counts);
        }
        if let Some(mut unhanded) = self.in_flight.pop_back_if(|last| !last.handed && last.deadline <= now) {
            let batch = Batch::parse(unhanded.batch.clone()).expect("this node has sealed it");
            cut_off.extend(
                batch
                    .commands()
                    .flatten()
                    .filter_map(|command| ordered_sender(&command)),
            );
            unhanded.give_up("no leader accepted it in time", &self.counts);
            self.next_sequence = unhanded.sequence;
        }
        for in_flight in self.in_flight.iter_mut().filter(|in_flight| in_flight.deadline <= now) {
            in_flight.give_up("it was not applied on this node in time", &self.counts);
        }
        cut_off
    }

    /// Drops all commands of these connections that wait or will come back, except the end of the connection.
    pub fn give_up_all_of(&mut self, fences: &BTreeSet<u64>) {
        for in_flight in &mut self.in_flight {
            in_flight.cut_off.extend(fences);
        }
        let is_cut_off = |queued: &Queued| queued.is_of_any(fences);
        let returned = self.take_returned(is_cut_off);
        for queued in returned.into_iter().chain(self.queue.take_all(is_cut_off)) {
            queued.give_up(FOLLOWS_DROPPED, &self.counts);
        }
    }
}
