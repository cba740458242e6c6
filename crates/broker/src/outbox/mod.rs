//! The queue of messages to send on one connection: filled by the dispatcher, emptied by the connection's task, limited
//! in size.
//!
//! A full outbox falls *behind*: it accepts no more messages that the session can read from storage, and is filled from
//! there, in order, as it empties ([`crate::lagging`]). A persistent session reads everything it has missed. A session
//! that ends with its connection reads the latest value of each topic; events are not stored for it, so those of QoS 0
//! are dropped, and one of QoS 1 or 2 closes the connection. In all cases the contents are in order, and complete up to
//! [`Queue::through`].
//!
//! If only the latest values are needed, the outbox discards those that wait when it falls behind, and is kept short
//! from then on: a slow client then receives new values instead of the old ones in front of them.
//!
//! The retained messages of a SUBSCRIBE have a position in the outbox too, assigned when the dispatcher has reached their revision R:
//! everything before it is sent first, and everything after it waits. The dispatcher runs behind apply, so older messages may still
//! arrive after the SUBSCRIBE; this order needs no pause in apply. The subscription itself was registered together with the snapshot of R,
//! under the lock that the dispatcher matches with, so no message is missing or sent twice.
//!
//! | module | responsibility |
//! |---|---|
//! | `item` | the contents |
//! | `closing` | requests to end the connection |
//! | `assigned` | the messages that shared subscriptions assign |
//! | this one | the queue: the dispatcher adds to it, and the connection takes from it |

mod assigned;
mod closing;
mod item;

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::task::Waker;

use banyan_budget::Budget;
use banyan_core::gap::Gap;
use banyan_core::position::MessagePosition;
use banyan_mqtt::packet::QoS;
use banyan_mqtt::reason::ReasonCode;
use banyan_security::Access;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use self::assigned::Assigned;
pub use self::closing::Closing;
use self::closing::EndRequests;
pub use self::item::{Delivery, Item, Workload};
use crate::{Activity, ConnectionId, Message};

/// Limit of the latest values that wait for a lagging client, bytes. The shorter the queue, the newer the values.
const LATEST_BYTES_MAX: usize = 128 * 1024;

/// The outbox of a connection. Outboxes share messages, but each counts their full size towards its limit. An outbox
/// below its limit accepts one message of any size, so the largest packet may exceed the limit.
#[derive(Debug)]
pub struct Outbox {
    id: ConnectionId,
    client_id: Bytes,
    bytes_max: usize,
    persistent: bool,
    /// What the client may read.
    access: Arc<Access>,
    /// Wakes the task that fills this outbox while it is behind.
    backlog: Arc<Notify>,
    queue: Mutex<Queue>,
    waker: OnceLock<Waker>,
    activity: Mutex<Activity>,
}

/// Results of adding messages to an outbox. Messages for a closing outbox are not counted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Pushed {
    /// Messages added to the queue.
    pub taken: u64,
    /// Events of QoS 0 that were dropped because the connection reads too slowly.
    pub dropped: u64,
    /// Whether the outbox is behind.
    pub is_behind: bool,
    /// Whether changes of status topics are missing although it is not behind.
    pub missed_status: bool,
}

/// How far an outbox was filled from storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Filled {
    /// It contains all messages that were passed.
    Entirely,
    /// It is full.
    Partly,
    /// It contains as many of the latest values as may wait.
    UpToLatest,
}

#[derive(Debug, Default)]
struct Queue {
    items: VecDeque<Item>,
    /// Size of the waiting messages, including those that are set aside.
    bytes: usize,
    /// Counts the messages of all outboxes.
    budget: Option<Budget>,
    end: EndRequests,
    /// The outbox accepts no messages from the dispatcher that can be read from storage.
    behind: bool,
    /// All stored messages up to this position were added. Not updated while the dispatcher fills the outbox.
    through: MessagePosition,
    /// The client was notified that messages up to here may be missing.
    gap_through: MessagePosition,
    /// The last gap that was added.
    last_gap: Option<Gap>,
    /// Size at which a lagging outbox is filled again, bytes.
    refill_bytes: usize,
    /// Status topics have changed while the outbox was behind.
    missed_status: bool,
    /// Replays whose position has not been reached because the outbox is behind: (position, replay), in order.
    pending_replays: VecDeque<(MessagePosition, u64)>,
    assigned: Assigned,
    /// The connection has taken messages that are not settled yet.
    busy: bool,
    /// The persisted cursor: according to the state, the session has everything through this revision.
    persisted_cursor: u64,
}

impl Queue {
    fn check_invariants(&self) {
        debug_assert!(
            self.assigned.bytes <= self.bytes,
            "assigned messages are among the waiting ones"
        );
        debug_assert!(
            self.bytes == 0 || !self.items.is_empty() || !self.assigned.aside.is_empty(),
            "only waiting messages are counted"
        );
        debug_assert!(
            self.behind || self.pending_replays.is_empty(),
            "replays wait only for stored messages"
        );
    }

    fn push(&mut self, delivery: Delivery) {
        if let Some(budget) = &self.budget {
            delivery.message.count_in(budget);
        }
        self.bytes += delivery.message.bytes();
        self.assigned.bytes += delivery.assigned_bytes();
        self.items.push_back(Item::Message(delivery));
    }

    /// Whether it must take no more, although it is below its own limit: all outboxes together are beyond theirs.
    fn is_crowded_out(&self) -> bool {
        self.bytes >= LATEST_BYTES_MAX && self.budget.as_ref().is_some_and(Budget::is_overdrawn)
    }

    /// Adds the replays whose position is at most `position`.
    fn push_replays_up_to(&mut self, position: MessagePosition) {
        while let Some((_, replay)) = self.pending_replays.pop_front_if(|(awaited, _)| *awaited <= position) {
            self.items.push_back(Item::Replay(replay));
        }
    }

    /// Falls behind before `position`, which the outbox has no room for. Discards the newest messages, as long as they
    /// are values that can be read from storage again if needed, or events that `may_drop` accepts. Returns the number
    /// of dropped events.
    fn fall_behind(&mut self, position: MessagePosition, may_drop: impl Fn(&Delivery) -> bool) -> u64 {
        self.behind = true;
        self.through = position.previous();
        let mut dropped = 0;
        let is_needless =
            |item: &mut Item| matches!(item, Item::Message(waiting) if waiting.latest || may_drop(waiting));
        while let Some(Item::Message(discarded)) = self.items.pop_back_if(is_needless) {
            self.bytes -= discarded.message.bytes();
            match discarded.message.position().filter(|_| discarded.latest) {
                Some(position) => self.through = position.previous(),
                None => dropped += self.miss(&discarded.message, discarded.qos),
            }
        }
        dropped
    }

    /// Records that the connection does not receive `message`. Events of QoS 0 are dropped: returns their number. Others
    /// close the connection. Changed status topics are sent again once the connection has caught up, and an empty
    /// retained message that deleted nothing changes no copy.
    fn miss(&mut self, message: &Message, qos: QoS) -> u64 {
        if message.topic().is_reserved() {
            self.missed_status = true;
        } else if !message.retain() {
            if qos == QoS::AtMostOnce {
                return 1;
            }
            self.end.close(ReasonCode::QuotaExceeded);
        }
        0
    }

    /// Whether the outbox is to be filled from storage now. It can only become true when messages are removed, which
    /// [wakes](Outbox::wake_backlog) the task that fills it.
    fn needs_refill(&self) -> bool {
        self.behind && !self.end.must_close() && self.bytes <= self.refill_bytes
    }

    /// Removes the messages that are `unwanted`.
    fn withdraw(&mut self, unwanted: impl Fn(&Delivery) -> bool) {
        let mut stays = |delivery: &Delivery| {
            let is_unwanted = unwanted(delivery);
            if is_unwanted {
                self.bytes -= delivery.message.bytes();
                self.assigned.bytes -= delivery.assigned_bytes();
            }
            !is_unwanted
        };
        self.assigned.aside.retain(&mut stays);
        self.items.retain(|item| match item {
            Item::Message(delivery) => stays(delivery),
            Item::Replay(_) | Item::Gap(_) => true,
        });
    }

    /// Removes the next item for a client with `workload`, unless it is a message that `may_send` rejects.
    fn pop(&mut self, workload: Workload, may_send: impl FnOnce(&Delivery) -> bool) -> Option<Item> {
        let aside = &mut self.assigned.aside;
        if aside.front().is_some_and(|first| workload.admits(first)) {
            return aside.pop_front_if(|first| may_send(first)).map(Item::Message);
        }
        self.set_aside(workload);
        self.items.pop_front_if(|item| match item {
            Item::Message(delivery) => may_send(delivery),
            Item::Replay(_) | Item::Gap(_) => true,
        })
    }
}

impl Outbox {
    /// Creates an empty outbox with a limit of `bytes_max` bytes, for a session that ends with its connection.
    /// `backlog` wakes the task that fills it while it is behind.
    #[must_use]
    pub fn new(
        id: ConnectionId,
        client_id: Bytes,
        access: &Arc<Access>,
        bytes_max: usize,
        backlog: Arc<Notify>,
    ) -> Arc<Self> {
        Self::with_queue(id, client_id, access, bytes_max, false, backlog, Queue::default())
    }

    /// As [`new`](Self::new), for a persistent session. The outbox starts behind.
    #[must_use]
    pub fn persistent(
        id: ConnectionId,
        client_id: Bytes,
        access: &Arc<Access>,
        bytes_max: usize,
        backlog: Arc<Notify>,
    ) -> Arc<Self> {
        let queue = Queue {
            behind: true,
            busy: true,
            ..Queue::default()
        };
        Self::with_queue(id, client_id, access, bytes_max, true, backlog, queue)
    }

    fn with_queue(
        id: ConnectionId,
        client_id: Bytes,
        access: &Arc<Access>,
        bytes_max: usize,
        persistent: bool,
        backlog: Arc<Notify>,
        queue: Queue,
    ) -> Arc<Self> {
        let queue = Queue {
            refill_bytes: bytes_max / 2,
            ..queue
        };
        Arc::new(Self {
            id,
            client_id,
            bytes_max,
            persistent,
            access: Arc::clone(access),
            backlog,
            queue: Mutex::new(queue),
            waker: OnceLock::new(),
            activity: Mutex::default(),
        })
    }

    /// Counts the messages that it takes from now on against `budget`.
    pub fn count_in(&self, budget: &Budget) {
        self.queue.lock().budget = Some(budget.clone());
    }

    /// The budget of [`count_in`](Self::count_in).
    #[must_use]
    pub fn budget(&self) -> Option<Budget> {
        self.queue.lock().budget.clone()
    }

    /// Size of the waiting messages.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.queue.lock().bytes
    }

    /// Whether nothing waits in it.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        let queue = self.queue.lock();
        queue.items.is_empty() && queue.assigned.aside.is_empty()
    }

    /// The connection.
    #[must_use]
    pub fn id(&self) -> ConnectionId {
        self.id
    }

    /// The client and the counters of the connection. No other lock may be taken while it is held.
    pub fn activity(&self) -> MutexGuard<'_, Activity> {
        self.activity.lock()
    }

    /// The client identifier.
    #[must_use]
    pub fn client_id(&self) -> &Bytes {
        &self.client_id
    }

    /// What the client may read.
    #[must_use]
    pub fn access(&self) -> &Arc<Access> {
        &self.access
    }

    /// Removes the waiting messages of topics that the client may not read any more.
    pub fn withdraw_unreadable(&self) {
        let permissions = self.access.permissions();
        let mut queue = self.queue.lock();
        let needed_refill = queue.needs_refill();
        queue.withdraw(|delivery| !permissions.may_receive(delivery.message.topic()));
        self.wake_backlog(&queue, needed_refill);
    }

    /// Wakes the connection, so that it notices other rules, or messages of views.
    pub fn wake(&self) {
        if let Some(waker) = self.waker.get() {
            waker.wake_by_ref();
        }
    }

    /// Whether its session outlives the connection.
    #[must_use]
    pub fn is_persistent(&self) -> bool {
        self.persistent
    }

    /// Whether the session can read `message` from storage: a persistent session everything that went through the log,
    /// other sessions the state.
    fn is_stored(&self, message: &Message) -> bool {
        message.position().is_some() && (self.persistent || message.is_state())
    }

    /// Whether a waiting message may be dropped when the outbox falls behind.
    fn may_drop(&self, waiting: &Delivery) -> bool {
        !self.persistent && !waiting.shared && waiting.qos == QoS::AtMostOnce
    }

    /// Wakes the task that fills the outbox, if it is to be filled now and `needed_refill` is false.
    fn wake_backlog(&self, queue: &Queue, needed_refill: bool) {
        if !needed_refill && queue.needs_refill() {
            self.backlog.notify_one();
        }
    }

    /// Adds `deliveries` from the dispatcher, in order. If the outbox is full, it falls behind. Messages that cannot be
    /// read from storage are then missed: those of QoS 0 are dropped and counted, others close the connection with 0x97.
    pub fn push(&self, deliveries: impl IntoIterator<Item = Delivery>) -> Pushed {
        let mut pushed = Pushed::default();
        let mut queue = self.queue.lock();
        let wake = queue.items.is_empty();
        // Before the new messages: a client that keeps up must not lose events because others have stalled.
        let is_crowded_out = queue.is_crowded_out();
        for delivery in deliveries {
            if queue.end.must_close() {
                break;
            }
            let position = delivery.message.position();
            let was_read = queue.behind || position.is_some_and(|position| position <= queue.through);
            let is_full = queue.bytes >= self.bytes_max || is_crowded_out;
            match position.filter(|_| self.is_stored(&delivery.message)) {
                Some(_) if was_read => {}
                Some(position) if is_full => {
                    pushed.dropped += queue.fall_behind(position, |waiting| self.may_drop(waiting));
                }
                None if was_read || is_full => pushed.dropped += queue.miss(&delivery.message, delivery.qos),
                _ => {
                    queue.push(delivery);
                    pushed.taken += 1;
                }
            }
        }
        queue.check_invariants();
        pushed.is_behind = queue.behind;
        pushed.missed_status = queue.missed_status && !queue.behind;
        let wake = wake || queue.end.must_close();
        drop(queue);
        if wake {
            self.wake();
        }
        pushed
    }

    /// Records that a lagging connection does not receive `message`, which it cannot read from storage either. Returns
    /// the number of dropped events.
    pub fn miss(&self, message: &Message, qos: QoS) -> u64 {
        if self.is_stored(message) {
            return 0;
        }
        let mut queue = self.queue.lock();
        let dropped = queue.miss(message, qos);
        let closes = queue.end.must_close();
        drop(queue);
        if closes {
            self.wake();
        }
        dropped
    }

    /// Adds a replay after all messages up to `position`, including those that are still to be added from storage.
    pub fn push_replay(&self, replay: u64, position: MessagePosition) {
        let mut queue = self.queue.lock();
        if queue.behind && queue.through < position {
            queue.pending_replays.push_back((position, replay));
        } else {
            queue.items.push_back(Item::Replay(replay));
            drop(queue);
            self.wake();
        }
    }

    /// The position from which stored messages are needed; `None` if the outbox is not behind or has no room.
    #[must_use]
    pub fn refill_from(&self) -> Option<MessagePosition> {
        let queue = self.queue.lock();
        queue.needs_refill().then_some(queue.through)
    }

    /// Whether the outbox is behind and has room, and its position is at least `after` and before `end`.
    #[must_use]
    pub fn needs_messages_in(&self, after: MessagePosition, end: MessagePosition) -> bool {
        self.refill_from().is_some_and(|at| after <= at && at < end)
    }

    /// Whether the outbox is behind and contains everything up to `end`, and no replay waits for a later position.
    #[must_use]
    pub fn has_caught_up_to(&self, end: MessagePosition) -> bool {
        let queue = self.queue.lock();
        let awaits_replay = queue.pending_replays.back().is_some_and(|(awaited, _)| *awaited > end);
        queue.behind && queue.through >= end && !awaits_replay
    }

    /// Adds stored messages until the outbox is full. `deliveries` are all its messages between
    /// [`refill_from`](Self::refill_from) and `through`.
    pub fn push_backlog(&self, deliveries: Vec<Delivery>, through: MessagePosition) -> Filled {
        let mut queue = self.queue.lock();
        let wake = queue.items.is_empty();
        let mut filled = Filled::Entirely;
        let mut through = through;
        for delivery in deliveries {
            let Some(position) = delivery.message.position() else {
                continue;
            };
            if position <= queue.through {
                continue;
            }
            queue.push_replays_up_to(position.previous());
            let bytes_max = match delivery.latest {
                true => self.bytes_max.min(LATEST_BYTES_MAX),
                false => self.bytes_max,
            };
            let bytes_max = match queue.is_crowded_out() {
                true => bytes_max.min(LATEST_BYTES_MAX),
                false => bytes_max,
            };
            queue.refill_bytes = bytes_max / 2;
            if queue.bytes >= bytes_max {
                filled = if delivery.latest {
                    Filled::UpToLatest
                } else {
                    Filled::Partly
                };
                through = position.previous();
                break;
            }
            queue.push(delivery);
        }
        if through > queue.through {
            queue.through = through;
            queue.push_replays_up_to(through);
        }
        drop(queue);
        if wake {
            self.wake();
        }
        filled
    }

    /// Records that messages up to `through` may be missing. Adds a gap if the client has not got there, and was not notified before.
    pub fn note_dropped(&self, through: MessagePosition) {
        let mut queue = self.queue.lock();
        let from = queue.through.max(queue.gap_through);
        queue.gap_through = queue.gap_through.max(through);
        drop(queue);
        if from < through {
            let (from, through) = (from.revision, through.revision);
            self.push_gap(Gap { from, through });
        }
    }

    /// Adds a gap, unless the last one contains it.
    pub fn push_gap(&self, gap: Gap) {
        let mut queue = self.queue.lock();
        if queue.last_gap.is_some_and(|last| last.contains(gap)) {
            return;
        }
        queue.last_gap = Some(gap);
        match queue.items.back_mut() {
            Some(Item::Gap(waiting)) => *waiting = gap.with(Some(*waiting)),
            _ => queue.items.push_back(Item::Gap(gap)),
        }
        drop(queue);
        self.wake();
    }

    /// Whether a gap was ever added.
    #[must_use]
    pub fn has_had_gap(&self) -> bool {
        self.queue.lock().last_gap.is_some()
    }

    /// Ends the time behind: the outbox contains everything up to `revision`, and the dispatcher fills it from now on.
    /// Returns whether it has missed changes of status topics.
    pub fn go_live(&self, revision: u64) -> bool {
        let mut queue = self.queue.lock();
        queue.behind = false;
        let missed_status = std::mem::take(&mut queue.missed_status);
        let through = queue.through.max(MessagePosition::end_of(revision));
        queue.through = through;
        queue.push_replays_up_to(through);
        queue.check_invariants();
        drop(queue);
        self.wake();
        missed_status
    }

    /// Marks the outbox as behind: the dispatcher has skipped everything after `revision`, which must be read from
    /// storage.
    pub fn fall_behind(&self, revision: u64) {
        let mut queue = self.queue.lock();
        if !queue.behind {
            queue.behind = true;
            queue.through = queue.through.max(MessagePosition::end_of(revision));
        }
    }

    /// Advances the position past messages that were already delivered.
    pub fn skip_through(&self, position: MessagePosition) {
        let mut queue = self.queue.lock();
        queue.through = queue.through.max(position);
    }

    /// Whether the outbox is filled from storage instead of by the dispatcher.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.queue.lock().behind
    }

    /// Whether the session has received and settled everything, and the persisted cursor is older than `revision`.
    #[must_use]
    pub fn cursor_is_stale(&self, revision: u64) -> bool {
        let queue = self.queue.lock();
        !queue.behind && !queue.busy && queue.items.is_empty() && queue.persisted_cursor < revision
    }

    /// Records that the persisted cursor of the session is `revision`.
    pub fn set_persisted_cursor(&self, revision: u64) {
        self.queue.lock().persisted_cursor = revision;
    }

    /// Removes and returns the oldest item that a client with `workload` may get. Returns `None` if it is a message that `may_send`
    /// rejects.
    pub fn pop(&self, workload: Workload, may_send: impl FnOnce(&Delivery) -> bool) -> Option<Item> {
        let mut queue = self.queue.lock();
        queue.check_invariants();
        let item = queue.pop(workload, may_send)?;
        let needed_refill = queue.needs_refill();
        queue.busy = true;
        if let Item::Message(delivery) = &item {
            queue.bytes -= delivery.message.bytes();
            queue.assigned.bytes -= delivery.assigned_bytes();
            self.wake_backlog(&queue, needed_refill);
            if queue.assigned.has_room_for_left() {
                self.wake();
            }
        }
        Some(item)
    }

    /// Records that all messages taken from the outbox are settled.
    pub fn settle(&self) {
        self.queue.lock().busy = false;
    }

    /// Uses `waker` from now on, whenever the outbox is no longer empty or the connection must close, and sometimes without a
    /// reason. Only the first call counts.
    pub fn wake_with(&self, waker: Waker) {
        self.waker.get_or_init(|| waker);
    }
}
