//! The messages that a persistent session has acknowledged without having them in flight, until the state records them.
//!
//! The node records them for many sessions in one command. If the connection has a command of its own, that takes them along.

use std::sync::Arc;

use banyan_core::command::DeliveredTo;
use banyan_core::position::MessagePosition;

use super::Outbox;
use crate::Broker;

/// The delivered messages of one outbox.
#[derive(Debug, Default)]
pub(super) struct Delivered {
    /// Ascending. The session needs no message up to the last one.
    pub(super) messages: Vec<MessagePosition>,
    /// Whether the outbox waits for a command of the node, or is part of one.
    is_listed: bool,
}

impl Outbox {
    /// Whether the state lacks messages that were [delivered](Broker::add_delivered).
    #[must_use]
    pub fn has_delivered(&self) -> bool {
        !self.queue.lock().delivered.messages.is_empty()
    }

    /// Removes those messages, for a command of the connection.
    #[must_use]
    pub fn take_delivered(&self) -> Vec<MessagePosition> {
        let mut queue = self.queue.lock();
        // Until that command is committed, no other may move the cursor past them.
        queue.has_unsettled |= !queue.delivered.messages.is_empty();
        std::mem::take(&mut queue.delivered.messages)
    }
}

impl Broker {
    /// Adds `messages` to those that the node records for `outbox`. The session must need no earlier message.
    pub fn add_delivered(&self, outbox: &Arc<Outbox>, messages: impl Iterator<Item = MessagePosition>) {
        let mut queue = outbox.queue.lock();
        queue.delivered.messages.extend(messages);
        let is_listed = std::mem::replace(&mut queue.delivered.is_listed, true);
        drop(queue);
        if !is_listed {
            self.list_delivered(outbox);
        }
    }

    fn list_delivered(&self, outbox: &Arc<Outbox>) {
        let mut listed = self.with_delivered.lock();
        listed.push(Arc::downgrade(outbox));
        if listed.len() == 1 {
            self.has_delivered.notify_one();
        }
    }

    /// Waits until [`take_delivered`](Self::take_delivered) may return an outbox.
    pub async fn await_delivered(&self) {
        self.has_delivered.notified().await;
    }

    /// Removes the outboxes that wait for a command of the node. [`end_recording`](Self::end_recording) must follow for each.
    #[must_use]
    pub fn take_delivered(&self) -> Vec<Arc<Outbox>> {
        let listed = std::mem::take(&mut *self.with_delivered.lock());
        listed.iter().filter_map(std::sync::Weak::upgrade).collect()
    }

    /// The part of `outbox` in a command of the node; `None` if a command of the connection has taken its messages. `dispatched` is a
    /// revision that was [dispatched](Self::dispatched_revision) before this call.
    #[must_use]
    pub fn delivered_to(outbox: &Outbox, dispatched: u64) -> Option<DeliveredTo> {
        let queue = outbox.queue.lock();
        let last = *queue.delivered.messages.last()?;
        let idle = queue.is_idle().then(|| MessagePosition::end_of(dispatched));
        Some(DeliveredTo {
            fence: outbox.id,
            cursor: idle.map_or(last, |idle| idle.max(last)),
            messages: queue.delivered.messages.clone(),
        })
    }

    /// Ends the part of `outbox` in a command of the node, which has moved its cursor to `recorded` if it has taken effect.
    pub fn end_recording(&self, outbox: &Arc<Outbox>, recorded: Option<MessagePosition>) {
        let mut queue = outbox.queue.lock();
        if let Some(cursor) = recorded {
            queue.delivered.messages.retain(|position| *position > cursor);
            let is_whole = cursor == MessagePosition::end_of(cursor.revision);
            queue.persisted_cursor = cursor.revision - u64::from(!is_whole);
        }
        if queue.delivered.messages.is_empty() {
            queue.delivered = Delivered::default();
        } else {
            drop(queue);
            self.list_delivered(outbox);
        }
    }
}
