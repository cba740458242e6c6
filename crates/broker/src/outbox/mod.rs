//! The queue of messages to send on one connection: filled by the dispatcher, emptied by the connection's task, limited
//! in size.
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
//! | `lag` | falling behind, filling from storage, and the positions of replays |
//! | `delivered` | acknowledged messages that the state lacks |
//! | `gaps` | notices of dropped messages |
//! | this one | the queue: the dispatcher adds to it, and the connection takes from it |

mod assigned;
mod closing;
mod delivered;
mod gaps;
mod item;
mod lag;

use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::task::Waker;

use banyan_budget::{Budget, Reservation};
use banyan_mqtt::packet::QoS;
use banyan_security::Access;
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use self::assigned::Assigned;
pub use self::closing::Closing;
use self::closing::EndRequests;
use self::delivered::Delivered;
use self::gaps::Gaps;
pub use self::item::{Delivery, Item, Workload};
pub use self::lag::Filled;
use self::lag::Lag;
use crate::{Activity, ConnectionId, Message};

/// Limit of the latest values that wait for a lagging client, bytes. The shorter the queue, the newer the values.
const LATEST_BYTES_MAX: usize = 128 * 1024;
/// A queue with room for more items counts that room against the budget, and releases it when it empties.
const UNCOUNTED_SLOTS_MAX: usize = 128;

/// The outbox of a connection. Outboxes share messages, but each counts their full size towards its limit. An outbox
/// below its limit accepts one message of any size, so the largest packet may exceed the limit.
#[derive(Debug)]
pub struct Outbox {
    id: ConnectionId,
    client_id: Bytes,
    /// Size of the waiting messages at which the outbox is full.
    bytes_max: usize,
    /// Whether the session outlives the connection.
    persistent: bool,
    /// The rights of the client.
    access: Arc<Access>,
    /// Wakes the task that fills this outbox while it is behind.
    backlog: Arc<Notify>,
    queue: Mutex<Queue>,
    /// The waker of the connection's task.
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

/// The contents of an outbox, and all state that changes with them.
#[derive(Debug, Default)]
struct Queue {
    /// The waiting items, in the order of sending.
    items: VecDeque<Item>,
    /// Size of the waiting messages, including those that are set aside.
    bytes: usize,
    /// The budget that counts the messages of all outboxes.
    budget: Option<Budget>,
    /// The room of `items`, if it is large. Unlike their messages, it is not shared with other outboxes.
    slots: Option<Reservation>,
    lag: Lag,
    gaps: Gaps,
    assigned: Assigned,
    delivered: Delivered,
    end: EndRequests,
    /// Whether the connection has taken messages that are not settled yet.
    has_unsettled: bool,
    /// The revision through which the session has everything, according to the state.
    persisted_cursor: u64,
}

impl Queue {
    /// Takes constant time, and runs in all builds: an outbox that has lost count would lose messages, or stall.
    fn check_invariants(&self) {
        assert!(
            self.assigned.bytes <= self.bytes,
            "assigned messages are among the waiting ones"
        );
        assert!(self.bytes == 0 || !self.is_empty(), "only waiting messages are counted");
        self.assigned.check_invariants();
        self.lag.check_invariants();
    }

    fn is_empty(&self) -> bool {
        self.items.is_empty() && self.assigned.aside.is_empty()
    }

    /// Whether the session has received and settled all that was dispatched.
    fn is_idle(&self) -> bool {
        !self.lag.is_behind() && !self.has_unsettled && self.items.is_empty() && !self.end.must_close()
    }

    fn push(&mut self, delivery: Delivery) {
        if let Some(budget) = &self.budget {
            delivery.message.count_in(budget);
        }
        self.bytes += delivery.message.bytes();
        self.assigned.bytes += delivery.assigned_bytes();
        let grows = self.items.len() == self.items.capacity();
        self.items.push_back(Item::Message(delivery));
        if grows {
            self.count_slots();
        }
    }

    fn count_slots(&mut self) {
        let budget = (self.budget.as_ref()).filter(|_| self.items.capacity() > UNCOUNTED_SLOTS_MAX);
        self.slots = None;
        self.slots = budget.map(|budget| budget.count(self.items.capacity() * size_of::<Item>()));
    }

    /// Releases the room of `items` if most of it is unused.
    fn release_slots(&mut self) {
        if self.slots.is_some() && self.items.len() <= self.items.capacity() / 8 {
            self.items.shrink_to(UNCOUNTED_SLOTS_MAX.max(2 * self.items.len()));
            self.count_slots();
        }
    }

    /// Removes the messages that are `unwanted`.
    fn withdraw(&mut self, mut unwanted: impl FnMut(&Delivery) -> bool) {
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

    /// Removes the next item for a client with `workload`, unless it is a message that `may_send` rejects. Other items are
    /// removed if it `takes_others`.
    fn pop(
        &mut self,
        workload: Workload,
        may_send: impl FnOnce(&Delivery) -> bool,
        takes_others: bool,
    ) -> Option<Item> {
        let aside = &mut self.assigned.aside;
        if aside.front().is_some_and(|first| workload.admits(first)) {
            return aside.pop_front_if(|first| may_send(first)).map(Item::Message);
        }
        self.set_aside(workload);
        self.items.pop_front_if(|item| match item {
            Item::Message(delivery) => may_send(delivery),
            Item::Replay(_) | Item::Gap(_) => takes_others,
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
        Self::with_session(id, client_id, access, bytes_max, false, backlog)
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
        Self::with_session(id, client_id, access, bytes_max, true, backlog)
    }

    fn with_session(
        id: ConnectionId,
        client_id: Bytes,
        access: &Arc<Access>,
        bytes_max: usize,
        persistent: bool,
        backlog: Arc<Notify>,
    ) -> Arc<Self> {
        let queue = Queue {
            lag: Lag::new(persistent, bytes_max),
            has_unsettled: persistent,
            ..Queue::default()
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
        self.queue.lock().is_empty()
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
            let was_read = queue.lag.is_behind() || position.is_some_and(|position| position <= queue.lag.through());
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
        pushed.is_behind = queue.lag.is_behind();
        pushed.missed_status = queue.lag.missed_status() && !queue.lag.is_behind();
        let wake = wake || queue.end.must_close();
        drop(queue);
        if wake {
            self.wake();
        }
        pushed
    }

    /// Whether the session has received, settled and recorded everything, and the persisted cursor is older than `revision`.
    #[must_use]
    pub fn cursor_is_stale(&self, revision: u64) -> bool {
        let queue = self.queue.lock();
        queue.is_idle() && queue.delivered.messages.is_empty() && queue.persisted_cursor < revision
    }

    /// Records that the persisted cursor of the session is `revision`.
    pub fn set_persisted_cursor(&self, revision: u64) {
        self.queue.lock().persisted_cursor = revision;
    }

    /// Removes and returns the oldest item that a client with `workload` may get. Returns `None` if it is a message that `may_send`
    /// rejects.
    pub fn pop(&self, workload: Workload, may_send: impl FnOnce(&Delivery) -> bool) -> Option<Item> {
        self.pop_with(|queue| queue.pop(workload, may_send, true))
    }

    /// As [`pop`](Self::pop), if that item is a message.
    pub fn pop_message(&self, workload: Workload, may_send: impl FnOnce(&Delivery) -> bool) -> Option<Item> {
        self.pop_with(|queue| queue.pop(workload, may_send, false))
    }

    fn pop_with(&self, pop: impl FnOnce(&mut Queue) -> Option<Item>) -> Option<Item> {
        let mut queue = self.queue.lock();
        queue.check_invariants();
        let item = pop(&mut queue)?;
        queue.release_slots();
        let needed_refill = queue.needs_refill();
        queue.has_unsettled = true;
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
        self.queue.lock().has_unsettled = false;
    }

    /// Uses `waker` from now on, whenever the outbox is no longer empty or the connection must close, and sometimes without a
    /// reason. Only the first call counts.
    pub fn wake_with(&self, waker: Waker) {
        self.waker.get_or_init(|| waker);
    }
}
