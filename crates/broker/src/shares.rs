//! Deliveries on their way to outboxes: matching fills one list per connection, and each connection gets its list at
//! once. The lists borrow their memory, so that idle connections have none.

use std::sync::Arc;

use banyan_mqtt::packet::QoS;

use crate::{Delivery, Message, Outbox};

/// Number of free lists that are kept.
const SPARE_COUNT: usize = 64;
/// Lists with room for more deliveries are freed.
const SPARE_CAPACITY_MAX: usize = 1_024;

/// The number of a connection in the index. Numbers are small and used again.
pub(crate) type Slot = usize;

/// A subscription that matches a message.
pub(crate) struct Match {
    pub(crate) slot: Slot,
    pub(crate) qos: QoS,
    pub(crate) retain: bool,
    pub(crate) subscription_id: Option<u32>,
    pub(crate) latest: bool,
    /// Number of the subscription, if rules leave only parts of its filter; several of them may match. Otherwise 0.
    pub(crate) narrowed: u32,
}

/// The lists of all connections.
#[derive(Default)]
pub(crate) struct Shares {
    lists: Vec<List>,
    free: Vec<Slot>,
    /// The connections whose lists are not empty.
    filled: Vec<Slot>,
    spare: Vec<Vec<Delivery>>,
}

#[derive(Default)]
struct List {
    /// `None`: the slot is free.
    outbox: Option<Arc<Outbox>>,
    deliveries: Vec<Delivery>,
    /// The narrowed subscriptions that match the last delivery.
    narrowed: Vec<u32>,
}

impl Shares {
    /// Reserves a slot for a connection.
    pub(crate) fn insert(&mut self, outbox: &Arc<Outbox>) -> Slot {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.lists.push(List::default());
            self.lists.len() - 1
        });
        self.lists[slot].outbox = Some(Arc::clone(outbox));
        slot
    }

    /// Frees the slot of a connection that has ended.
    pub(crate) fn remove(&mut self, slot: Slot) {
        self.lists[slot] = List::default();
        self.free.push(slot);
    }

    /// Adds `message` to the lists of the connections in `matches`, which becomes empty. Overlapping subscriptions of one
    /// connection give one delivery, with the greatest QoS and all identifiers (§3.3.4).
    pub(crate) fn add(&mut self, message: Message, matches: &mut Vec<Match>) {
        if matches.is_empty() {
            return;
        }
        let message = Arc::new(message.detach());
        for found in matches.drain(..) {
            let List {
                deliveries, narrowed, ..
            } = &mut self.lists[found.slot];
            if deliveries.is_empty() {
                self.filled.push(found.slot);
                *deliveries = self.spare.pop().unwrap_or_default();
            }
            match deliveries.last_mut() {
                Some(last) if Arc::ptr_eq(&last.message, &message) => {
                    if found.narrowed > 0 && narrowed.contains(&found.narrowed) {
                        continue;
                    }
                    last.qos = last.qos.max(found.qos);
                    last.retain |= found.retain;
                    last.subscription_ids.extend(found.subscription_id);
                    last.latest &= found.latest;
                }
                _ => {
                    narrowed.clear();
                    deliveries.push(Delivery {
                        message: Arc::clone(&message),
                        qos: found.qos,
                        retain: found.retain,
                        subscription_ids: found.subscription_id.into_iter().collect(),
                        shared: false,
                        latest: found.latest,
                    });
                }
            }
            if found.narrowed > 0 {
                narrowed.push(found.narrowed);
            }
        }
    }

    /// The deliveries for the connection with this slot.
    pub(crate) fn take(&mut self, slot: Slot) -> Vec<Delivery> {
        std::mem::take(&mut self.lists[slot].deliveries)
    }

    /// Empties all lists: passes each connection and its deliveries to `hand_out`.
    pub(crate) fn drain(&mut self, mut hand_out: impl FnMut(&Arc<Outbox>, std::vec::Drain<'_, Delivery>)) {
        for slot in self.filled.drain(..) {
            let List { outbox, deliveries, .. } = &mut self.lists[slot];
            let mut deliveries = std::mem::take(deliveries);
            if let Some(outbox) = outbox {
                hand_out(outbox, deliveries.drain(..));
            }
            if self.spare.len() < SPARE_COUNT && (1..=SPARE_CAPACITY_MAX).contains(&deliveries.capacity()) {
                self.spare.push(deliveries);
            }
        }
    }
}
