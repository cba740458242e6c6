//! An outbox that is filled from storage instead of by the dispatcher.
//!
//! A full outbox falls *behind*: it accepts no more messages that the session can read from storage, and is filled from
//! there, in order, as it empties ([`crate::lagging`]). A persistent session reads everything it has missed. A session
//! that ends with its connection reads the latest value of each topic; events are not stored for it, so those of QoS 0
//! are dropped, and one of QoS 1 or 2 closes the connection. In all cases the contents are in order, and complete up to
//! `Lag::through`.
//!
//! If only the latest values are needed, the outbox discards those that wait when it falls behind, and is kept short
//! from then on: a slow client then receives new values instead of the old ones in front of them.

use std::collections::VecDeque;

use banyan_budget::Budget;
use banyan_core::position::MessagePosition;
use banyan_core::topic::is_reply;
use banyan_mqtt::packet::QoS;
use banyan_mqtt::reason::ReasonCode;

use super::{Delivery, Item, LATEST_BYTES_MAX, Outbox, Queue};
use crate::Message;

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

/// The position of an outbox among the stored messages.
#[derive(Debug, Default)]
pub(super) struct Lag {
    /// Whether the outbox refuses messages of the dispatcher that can be read from storage.
    is_behind: bool,
    /// The position up to which all stored messages were added. Not updated while the dispatcher fills the outbox.
    through: MessagePosition,
    /// Size at which a lagging outbox is filled again, bytes.
    refill_bytes: usize,
    /// Whether the connection has missed changes of status topics.
    missed_status: bool,
    /// The replays whose position the outbox has not reached: (position, replay), by position.
    pending_replays: VecDeque<(MessagePosition, u64)>,
}

impl Lag {
    /// The lag of an empty outbox with a limit of `bytes_max`.
    pub(super) fn new(is_behind: bool, bytes_max: usize) -> Self {
        Self {
            is_behind,
            refill_bytes: bytes_max / 2,
            ..Self::default()
        }
    }

    pub(super) fn check_invariants(&self) {
        assert!(
            self.is_behind || self.pending_replays.is_empty(),
            "replays wait only for stored messages"
        );
    }

    pub(super) const fn is_behind(&self) -> bool {
        self.is_behind
    }

    pub(super) const fn through(&self) -> MessagePosition {
        self.through
    }

    pub(super) const fn missed_status(&self) -> bool {
        self.missed_status
    }
}

impl Queue {
    /// Whether the outbox is to be filled from storage now. It can only become true when messages are removed, which
    /// [wakes](Outbox::wake_backlog) the task that fills it.
    pub(super) fn needs_refill(&self) -> bool {
        self.lag.is_behind && !self.end.must_close() && self.bytes <= self.lag.refill_bytes
    }

    /// Whether it must take no more, although it is below its own limit: all outboxes together are beyond theirs.
    pub(super) fn is_crowded_out(&self) -> bool {
        self.bytes >= LATEST_BYTES_MAX && self.budget.as_ref().is_some_and(Budget::is_overdrawn)
    }

    /// Adds the replays whose position is at most `position`.
    fn push_replays_up_to(&mut self, position: MessagePosition) {
        while let Some((_, replay)) = self
            .lag
            .pending_replays
            .pop_front_if(|(awaited, _)| *awaited <= position)
        {
            self.items.push_back(Item::Replay(replay));
        }
    }

    /// Falls behind before `position`, which the outbox has no room for. Discards the newest messages, as long as they
    /// are values that can be read from storage again if needed, or events that `may_drop` accepts. Returns the number
    /// of dropped events.
    pub(super) fn fall_behind(&mut self, position: MessagePosition, may_drop: impl Fn(&Delivery) -> bool) -> u64 {
        self.lag.is_behind = true;
        self.lag.through = position.previous();
        let mut dropped = 0;
        let is_needless =
            |item: &mut Item| matches!(item, Item::Message(waiting) if waiting.latest || may_drop(waiting));
        while let Some(Item::Message(discarded)) = self.items.pop_back_if(is_needless) {
            self.bytes -= discarded.message.bytes();
            match discarded.message.position().filter(|_| discarded.latest) {
                Some(position) => self.lag.through = position.previous(),
                None => dropped += self.miss(&discarded.message, discarded.qos),
            }
        }
        self.release_slots();
        dropped
    }

    /// Records that the connection does not receive `message`. Events of QoS 0 are dropped: returns their number. Others
    /// close the connection. Changed status topics are sent again once the connection has caught up, and an empty
    /// retained message that deleted nothing changes no copy.
    pub(super) fn miss(&mut self, message: &Message, qos: QoS) -> u64 {
        if message.topic().is_system() && !is_reply(message.topic().as_str()) {
            self.lag.missed_status = true;
        } else if !message.retain() {
            if qos == QoS::AtMostOnce {
                return 1;
            }
            self.end.close(ReasonCode::QuotaExceeded);
        }
        0
    }
}

impl Outbox {
    /// Wakes the task that fills the outbox, if it is to be filled now and `needed_refill` is false.
    pub(super) fn wake_backlog(&self, queue: &Queue, needed_refill: bool) {
        if !needed_refill && queue.needs_refill() {
            self.backlog.notify_one();
        }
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
        if queue.lag.is_behind && queue.lag.through < position {
            queue.lag.pending_replays.push_back((position, replay));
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
        queue.needs_refill().then_some(queue.lag.through)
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
        let awaits_replay = queue
            .lag
            .pending_replays
            .back()
            .is_some_and(|(awaited, _)| *awaited > end);
        queue.lag.is_behind && queue.lag.through >= end && !awaits_replay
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
            if position <= queue.lag.through {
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
            queue.lag.refill_bytes = bytes_max / 2;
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
        if through > queue.lag.through {
            queue.lag.through = through;
            queue.push_replays_up_to(through);
        }
        drop(queue);
        if wake {
            self.wake();
        }
        filled
    }

    /// Ends the time behind: the outbox contains everything up to `revision`, and the dispatcher fills it from now on.
    /// Returns whether it has missed changes of status topics.
    pub fn go_live(&self, revision: u64) -> bool {
        let mut queue = self.queue.lock();
        queue.lag.is_behind = false;
        let missed_status = std::mem::take(&mut queue.lag.missed_status);
        let through = queue.lag.through.max(MessagePosition::end_of(revision));
        queue.lag.through = through;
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
        if !queue.lag.is_behind {
            queue.lag.is_behind = true;
            queue.lag.through = queue.lag.through.max(MessagePosition::end_of(revision));
        }
    }

    /// Advances the position past messages that were already delivered.
    pub fn skip_through(&self, position: MessagePosition) {
        let mut queue = self.queue.lock();
        queue.lag.through = queue.lag.through.max(position);
    }

    /// Whether the outbox is filled from storage instead of by the dispatcher.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.queue.lock().lag.is_behind
    }
}
