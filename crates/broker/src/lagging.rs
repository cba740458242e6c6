//! Fills the outboxes that are behind from stored state.
//!
//! One scan serves all connections: it reads a chunk from the position of the connection whose turn it is, and
//! adds it to every outbox whose position is within the chunk. Connections at similar positions therefore meet and
//! continue together. A connection whose outbox is full is skipped until it has room. Each chunk visits all lagging connections, so it
//! has as many rows as there are connections in the queue: the time for a row does not grow with their number.
//!
//! That scan reads the messages of all topics. A persistent session whose filters have few topics reads them *by topic* instead, alone,
//! so that it does not matter how much others have written meanwhile. Most returning devices catch up so before their CONNACK.
//!
//! The latest value of a topic moves to the end of the order with every change. A client that is slower than the changes
//! would never get there, and never see the topics that change most often. So a connection that needs only the latest
//! values reads on in the same snapshot until it has reached its end: a *round*, in which it receives every changed topic
//! once.
//!
//! The state may be ahead of the dispatcher. A session that ends with its connection gets its events from the dispatcher
//! alone, so it reads only as far as that has got: no value overtakes an event.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use banyan_budget::SMALL_BYTES_MAX;
use banyan_core::position::MessagePosition;
use banyan_core::state::{ByTopic, ChangeScan, StateSnapshot, Waiting, WaitingRow};
use banyan_core::store::StoreError;
use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::blocking;
use tokio::time::Instant;

use crate::index::Index;
use crate::outbox::Filled;
use crate::{Broker, ConnectionId, Message, Outbox};

/// Messages per read for a few connections.
const CHUNK_ROWS: usize = 256;
/// Messages per read for many.
const CHUNK_ROWS_MAX: usize = 16 * 1024;
/// Approximate bytes that a read may have for each of its messages.
const ROW_BYTES: usize = 1024;

/// A session that one chunk cannot bring up to date reads by topic.
const BY_TOPIC: ByTopic = ByTopic::Behind(CHUNK_ROWS as u32);

/// Longest time that a round may hold its snapshot, which prevents old data from being reclaimed.
const ROUND_MAX: Duration = Duration::from_secs(30);

/// The connections that a read serves.
type Ids = RangeInclusive<ConnectionId>;

/// The order in which connections are served. Each that has room gets a chunk before any gets another turn.
#[derive(Default)]
pub struct CatchUpOrder {
    /// The connections that had room when the queue was last empty, by position.
    queue: VecDeque<ConnectionId>,
    /// Their number at that time.
    queued_count: usize,
    /// The connections that have received a chunk since.
    served: BTreeSet<ConnectionId>,
    /// The snapshots of connections that need only the latest values and have not read them all.
    rounds: BTreeMap<ConnectionId, Round>,
    /// The scans of the connections that have had a turn and are still behind.
    scans: BTreeMap<ConnectionId, ChangeScan>,
}

/// A snapshot, and when it was taken.
#[derive(Clone)]
struct Round {
    snapshot: StateSnapshot,
    began: Instant,
}

impl Broker {
    /// Reads one chunk for the connections that are behind and have room. Returns whether to call it again at once.
    ///
    /// # Errors
    /// The state could not be read.
    pub fn feed_lagging(
        &self,
        turns: &mut CatchUpOrder,
        take_snapshot: impl Fn() -> StateSnapshot,
    ) -> Result<bool, StoreError> {
        let memory = &self.budgets().memory;
        let is_recalled = |round: &Round| memory.recalls(round.snapshot.outdated_bytes(), round.began.elapsed());
        turns.rounds.retain(|_, round| !is_recalled(round));
        let Some((after, id)) = turns.next(&self.index.lock()) else {
            return Ok(false);
        };
        let round = turns.round_of(id, after, take_snapshot);
        let snapshot = &round.snapshot;
        let scan = turns.scans.entry(id).or_insert(ChangeScan::new(BY_TOPIC));
        let mut by_topic = None;
        if scan.prefers_topics(snapshot, after) && self.connection(id).is_some_and(|outbox| outbox.is_persistent()) {
            by_topic = self.read_by_topic(scan, id, after, snapshot)?;
        }
        // Read without locking the index, because every delivery waits for it.
        let (ids, waiting) = match by_topic.filter(|waiting| waiting.next != Some(after)) {
            Some(waiting) => (id..=id, waiting),
            None => {
                let rows = turns.queued_count.clamp(CHUNK_ROWS, CHUNK_ROWS_MAX);
                let waiting = blocking::read(snapshot.may_block(), || {
                    snapshot.waiting_after(after, rows, rows * ROW_BYTES)
                })?;
                (0..=ConnectionId::MAX, waiting)
            }
        };
        let mut index = self.index.lock();
        Self::report_gaps(&index, ids.clone(), snapshot);
        let end = feed(&mut index, ids.clone(), after, &waiting, snapshot, |id| {
            drop(turns.rounds.insert(id, round.clone()));
        });
        turns.served(&index, ids.clone(), after, end);
        self.join(&mut index, ids, snapshot.revision);
        Ok(true)
    }

    /// Fills the outbox of a persistent session that was just attached from `snapshot`, as far as it can be read by topic.
    ///
    /// # Errors
    /// The state could not be read.
    pub fn catch_up(&self, outbox: &Outbox, snapshot: &StateSnapshot) -> Result<(), StoreError> {
        let (id, Some(after)) = (outbox.id(), outbox.refill_from()) else {
            return Ok(());
        };
        let waiting = match after < MessagePosition::end_of(snapshot.revision) {
            true => self.read_by_topic(&mut ChangeScan::new(ByTopic::Always), id, after, snapshot)?,
            false => Some(Waiting::default()),
        };
        if let Some(waiting) = waiting {
            let mut index = self.index.lock();
            Self::report_gaps(&index, id..=id, snapshot);
            feed(&mut index, id..=id, after, &waiting, snapshot, |_| {});
            self.join(&mut index, id..=id, snapshot.revision);
        }
        Ok(())
    }

    /// The next messages of the connection `id`; `None` if it has too many topics. They end before a large one: the scan reads that
    /// once for all connections, which then share its memory.
    fn read_by_topic(
        &self,
        scan: &mut ChangeScan,
        id: ConnectionId,
        after: MessagePosition,
        snapshot: &StateSnapshot,
    ) -> Result<Option<Waiting>, StoreError> {
        // A filter that is added from now on has a snapshot that is not older than this one.
        let filters: Vec<_> = self
            .index
            .lock()
            .filters_of(id)
            .map(|(filter, _)| filter.clone())
            .collect();
        let read = || scan.read_messages_by_topic(snapshot, &filters, after, CHUNK_ROWS, CHUNK_ROWS * ROW_BYTES);
        let Some(mut waiting) = blocking::read(snapshot.may_block(), read)? else {
            return Ok(None);
        };
        let is_large =
            |row: &WaitingRow| Message::of_change(&row.change, snapshot.log_time_us).bytes() > SMALL_BYTES_MAX;
        if let Some(large) = waiting.rows.iter().position(is_large) {
            waiting.next = Some(waiting.rows[large].change.position().previous());
            waiting.rows.truncate(large);
        }
        Ok(Some(waiting))
    }

    /// Returns the connections to the dispatcher that have all they may read of a state at `stored`. If it has advanced
    /// meanwhile, the next read gets the few missing messages.
    fn join(&self, index: &mut Index, ids: Ids, stored: u64) {
        let dispatched = index.dispatched_revision;
        let ready: Vec<(Arc<Outbox>, u64)> = index
            .lagging_slots(ids)
            .map(|(outbox, _)| (outbox, readable_revision(outbox, stored, dispatched).max(dispatched)))
            .filter(|(outbox, revision)| outbox.has_caught_up_to(MessagePosition::end_of(*revision)))
            .map(|(outbox, revision)| (Arc::clone(outbox), revision))
            .collect();
        for (outbox, revision) in ready {
            let missed_status = outbox.go_live(revision);
            index.set_behind(outbox.id(), false);
            if missed_status {
                let filters = index.status_filters(outbox.id());
                self.send_status(&outbox, filters.iter().map(|(filter, options)| (filter, *options)));
            }
        }
    }

    /// Notifies the persistent sessions whose next messages were dropped from storage. Closes other connections if deletions that
    /// they need are no longer stored.
    fn report_gaps(index: &Index, ids: Ids, snapshot: &StateSnapshot) {
        for (outbox, _) in index.lagging_slots(ids) {
            let Some(after) = outbox.refill_from() else {
                continue;
            };
            if !outbox.is_persistent() {
                if !snapshot.has_deletions_after(after) {
                    outbox.close(ReasonCode::QuotaExceeded);
                }
                continue;
            }
            if !snapshot.may_have_dropped_after(after) {
                continue;
            }
            let dropped = index
                .filters_of(outbox.id())
                .map(|(filter, since)| (snapshot.dropped_through(filter), since));
            let dropped = dropped.filter_map(|(through, since)| (through.revision > since).then_some(through));
            if let Some(through) = dropped.max() {
                outbox.note_dropped(through);
            }
        }
    }
}

impl CatchUpOrder {
    /// The position and id of the next connection to serve.
    fn next(&mut self, index: &Index) -> Option<(MessagePosition, ConnectionId)> {
        let turn_of = |outbox: &Arc<Outbox>| Some((outbox.refill_from()?, outbox.id()));
        while let Some(id) = self.queue.pop_front() {
            let turn = index.lagging_slots(id..=id).find_map(|(outbox, _)| turn_of(outbox));
            if turn.is_some() && !self.served.contains(&id) {
                return turn;
            }
        }
        self.served.clear();
        self.end_rounds(index);
        let mut turns: Vec<_> = index.lagging().filter_map(turn_of).collect();
        turns.sort_unstable();
        self.queued_count = turns.len();
        self.queue = turns.iter().skip(1).map(|(_, id)| *id).collect();
        turns.first().copied()
    }

    /// The snapshot in which the connection `id` continues after `after`.
    fn round_of(&self, id: ConnectionId, after: MessagePosition, take_snapshot: impl Fn() -> StateSnapshot) -> Round {
        let now = Instant::now();
        let continues = |round: &&Round| after.revision < round.snapshot.revision && now < round.began + ROUND_MAX;
        self.rounds
            .get(&id)
            .filter(continues)
            .cloned()
            .unwrap_or_else(|| Round {
                snapshot: take_snapshot(),
                began: now,
            })
    }

    /// Records that those of `ids` were served that are between `after` and `end`, or at it.
    fn served(&mut self, index: &Index, ids: Ids, after: MessagePosition, end: MessagePosition) {
        for (outbox, _) in index.lagging_slots(ids) {
            if outbox.refill_from().is_some_and(|at| after <= at && at <= end) {
                self.served.insert(outbox.id());
            }
        }
    }

    /// Drops the snapshots that are too old, and removes the connections that are no longer behind.
    fn end_rounds(&mut self, index: &Index) {
        self.scans.retain(|id, _| index.is_lagging(*id));
        let now = Instant::now();
        self.rounds
            .retain(|id, round| now < round.began + ROUND_MAX && index.is_lagging(*id));
    }

    /// When [`Broker::feed_lagging`] must be called even if no connection has room, to drop a snapshot.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.rounds.values().map(|round| round.began + ROUND_MAX).min()
    }
}

/// Adds the messages in `waiting`, which follow `after` in `snapshot`, to the outboxes among `ids` with a position in this range. Calls
/// `needs_round` for each that has room for only a part of its latest values. Returns the end of the range.
fn feed(
    index: &mut Index,
    ids: Ids,
    after: MessagePosition,
    waiting: &Waiting,
    snapshot: &StateSnapshot,
    mut needs_round: impl FnMut(ConnectionId),
) -> MessagePosition {
    let mut end = waiting
        .next
        .unwrap_or(MessagePosition::end_of(snapshot.revision))
        .max(after);
    // A long chunk ends early if most of it is for most connections: the lists would grow with the square of their number.
    let (mut matches, matches_max) = (0, CHUNK_ROWS * waiting.rows.len());
    for (number, row) in waiting.rows.iter().enumerate() {
        if number >= CHUNK_ROWS && matches >= matches_max {
            end = row.change.position().previous();
            break;
        }
        matches += index.match_behind(Message::of_change(&row.change, snapshot.log_time_us), row.is_latest);
    }
    let (mut shares, dispatched) = (std::mem::take(&mut index.shares), index.dispatched_revision);
    for (outbox, slot) in index.lagging_slots(ids) {
        if !outbox.needs_messages_in(after, end) {
            continue;
        }
        let limit = MessagePosition::end_of(readable_revision(outbox, snapshot.revision, dispatched));
        let mut deliveries = shares.take(slot);
        deliveries.retain(|delivery| delivery.message.position() <= Some(limit));
        if outbox.push_backlog(deliveries, end.min(limit)) == Filled::UpToLatest {
            needs_round(outbox.id());
        }
    }
    // What is left is for connections with another position.
    shares.drain(|_, deliveries| drop(deliveries));
    index.shares = shares;
    end
}

/// The revision up to which `outbox` may read a state at `stored`.
fn readable_revision(outbox: &Outbox, stored: u64, dispatched: u64) -> u64 {
    match outbox.is_persistent() {
        true => stored,
        false => stored.min(dispatched),
    }
}
