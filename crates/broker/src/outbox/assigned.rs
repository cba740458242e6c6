//! The messages that shared subscriptions assign to a connection.
//!
//! They have a limit of their own, of the same size as that of the outbox. Beyond it they stay in the state, and the connection reads
//! them from there once it has taken the others. While one of them must be sent alone, they are *set aside*, and other messages overtake
//! them: a worker may need the answer to a request before it can acknowledge.

use std::collections::VecDeque;

use banyan_budget::Budget;
use banyan_core::position::MessagePosition;
use banyan_mqtt::packet::QoS;

use super::{Delivery, Item, LATEST_BYTES_MAX, Outbox, Queue, Workload};

/// The state of the assigned messages of one outbox.
#[derive(Debug, Default)]
pub(super) struct Assigned {
    source: NextAssigned,
    /// The messages that precede all items, and wait for another [`Workload`].
    pub(super) aside: VecDeque<Delivery>,
    /// Size of the assigned messages among the items and in `aside`.
    pub(super) bytes: usize,
    /// Whether this node has skipped log entries, so that messages may be missing.
    has_missed: bool,
    /// Whether a message found no room and was left in the state. Later ones are then left there too, to keep their order.
    has_left: bool,
}

/// The origin of the next assigned messages.
#[derive(Debug)]
enum NextAssigned {
    /// The connection has yet to read them from the state. Contains those that apply has assigned meanwhile, with their log index.
    State(Vec<(u64, Delivery)>),
    /// Apply adds those of the entries after this log index.
    ApplyAfter(u64),
}

impl Default for NextAssigned {
    fn default() -> Self {
        Self::State(Vec::new())
    }
}

impl Assigned {
    pub(super) fn check_invariants(&self) {
        assert!(
            self.bytes > 0 || self.aside.is_empty(),
            "only assigned messages are set aside"
        );
        assert!(
            self.bytes == 0 || !self.awaits_state(),
            "no assigned message waits before the state is read, or it would be sent twice"
        );
    }

    /// Whether messages were left in the state, and the connection has taken all before them.
    pub(super) const fn has_room_for_left(&self) -> bool {
        self.has_left && self.bytes == 0
    }

    const fn awaits_state(&self) -> bool {
        matches!(self.source, NextAssigned::State(_))
    }
}

impl Queue {
    /// The limit of assigned messages in an outbox of `bytes_max`.
    fn assigned_bytes_max(&self, bytes_max: usize) -> usize {
        match self.budget.as_ref().is_some_and(Budget::is_overdrawn) {
            true => bytes_max.min(LATEST_BYTES_MAX),
            false => bytes_max,
        }
    }

    /// Adds an assigned message, or leaves it in the state. Returns whether it was dropped instead.
    fn push_assigned(&mut self, delivery: Delivery, bytes_max: usize) -> bool {
        // The first comparison spares most messages the lock of the budget.
        let is_full = self.assigned.bytes >= bytes_max.min(LATEST_BYTES_MAX)
            && self.assigned.bytes >= self.assigned_bytes_max(bytes_max);
        match delivery.qos {
            // The state does not record these.
            QoS::AtMostOnce if is_full => return true,
            QoS::AtMostOnce => self.push(delivery),
            _ if is_full || self.assigned.has_left => self.assigned.has_left = true,
            _ => self.push(delivery),
        }
        false
    }

    /// Sets the first items aside, as long as they are assigned messages that a client with `workload` may not get, or that would
    /// overtake such ones.
    pub(super) fn set_aside(&mut self, workload: Workload) {
        let aside = &mut self.assigned.aside;
        while let Some(Item::Message(delivery)) = self.items.pop_front_if(|item| {
            matches!(item, Item::Message(delivery) if delivery.is_assigned()
                && delivery.qos > QoS::AtMostOnce
                && !(aside.is_empty() && workload.admits(delivery)))
        }) {
            aside.push_back(delivery);
        }
    }
}

impl Outbox {
    /// Adds a message that the entry at `log_index` has assigned to this connection for a shared subscription. Returns whether it
    /// was dropped, because it has QoS 0 and found no room.
    pub fn push_assigned(&self, delivery: Delivery, log_index: u64) -> bool {
        let mut queue = self.queue.lock();
        let mut is_dropped = false;
        match &mut queue.assigned.source {
            NextAssigned::State(meanwhile) => meanwhile.push((log_index, delivery)),
            NextAssigned::ApplyAfter(read) if log_index > *read => {
                is_dropped = queue.push_assigned(delivery, self.bytes_max);
            }
            NextAssigned::ApplyAfter(_) => {}
        }
        drop(queue);
        self.wake();
        is_dropped
    }

    /// Removes the messages assigned by shared subscriptions, because their assignment is about to change.
    /// [`begin_assigned`](Self::begin_assigned) adds those that remain.
    pub fn stop_assigned(&self) {
        let mut queue = self.queue.lock();
        let needed_refill = queue.needs_refill();
        if !queue.assigned.awaits_state() {
            queue.assigned.source = NextAssigned::default();
        }
        queue.withdraw(Delivery::is_assigned);
        self.wake_backlog(&queue, needed_refill);
    }

    /// Whether assigned messages wait here.
    #[must_use]
    pub fn has_assigned(&self) -> bool {
        self.queue.lock().assigned.bytes > 0
    }

    /// Removes up to `count_max` assigned messages that must be acknowledged, and returns their positions.
    #[must_use]
    pub fn take_assigned(&self, count_max: usize) -> Vec<MessagePosition> {
        let (mut queue, mut taken) = (self.queue.lock(), Vec::new());
        let needed_refill = queue.needs_refill();
        queue.withdraw(|delivery| {
            let is_taken = delivery.is_assigned() && delivery.qos > QoS::AtMostOnce && taken.len() < count_max;
            taken.extend(delivery.message.position().filter(|_| is_taken));
            is_taken
        });
        self.wake_backlog(&queue, needed_refill);
        taken
    }

    /// Records that this node has skipped log entries, which may have assigned messages to the connection.
    pub fn miss_assigned(&self) {
        self.queue.lock().assigned.has_missed = true;
        self.wake();
    }

    /// Whether the messages assigned by shared subscriptions are to be read from the state again: since
    /// [`miss_assigned`](Self::miss_assigned) was called, or there is room for those that were left there. Not while they are about
    /// to be read anyway.
    pub fn take_missed_assigned(&self) -> bool {
        let assigned = &mut self.queue.lock().assigned;
        let is_due = std::mem::take(&mut assigned.has_missed) || assigned.has_room_for_left();
        is_due && !assigned.awaits_state()
    }

    /// Size from which it takes no further assigned message.
    #[must_use]
    pub fn assigned_bytes_max(&self) -> usize {
        self.queue.lock().assigned_bytes_max(self.bytes_max)
    }

    /// Whether [`begin_assigned`](Self::begin_assigned) has yet to be called.
    #[must_use]
    pub fn awaits_assigned(&self) -> bool {
        self.queue.lock().assigned.awaits_state()
    }

    /// Adds the messages that shared subscriptions have assigned to the connection by the entries up to `log_index`. `has_more`: only
    /// the first of them.
    pub fn begin_assigned(&self, deliveries: Vec<Delivery>, has_more: bool, log_index: u64) {
        let mut queue = self.queue.lock();
        let former = std::mem::replace(&mut queue.assigned.source, NextAssigned::ApplyAfter(log_index));
        queue.assigned.has_left = has_more;
        deliveries.into_iter().for_each(|delivery| queue.push(delivery));
        if let NextAssigned::State(meanwhile) = former {
            for (_, delivery) in meanwhile.into_iter().filter(|(index, _)| *index > log_index) {
                queue.push_assigned(delivery, self.bytes_max);
            }
        }
        drop(queue);
        self.wake();
    }
}
