//! The contents of an outbox.

use std::sync::Arc;

use banyan_core::gap::Gap;
use banyan_mqtt::packet::QoS;

use crate::{Message, qos_of};

/// A message for one connection.
#[derive(Debug, Clone)]
pub struct Delivery {
    /// The message.
    pub message: Arc<Message>,
    /// QoS of this delivery.
    pub qos: QoS,
    /// RETAIN of this delivery.
    pub retain: bool,
    /// Identifiers of the matching subscriptions.
    pub subscription_ids: Vec<u32>,
    /// Whether the message comes from a shared subscription, which has assigned it to this connection only.
    pub shared: bool,
    /// Whether the session can do without this value once the topic has a newer one, and can read either from storage.
    pub latest: bool,
}

impl Delivery {
    /// A message that a shared subscription has assigned to this connection.
    #[must_use]
    pub fn assigned(message: Message, qos: u8, retain_as_published: bool, subscription_ids: Vec<u32>) -> Self {
        Self {
            qos: qos_of(qos),
            retain: retain_as_published && message.retain(),
            message: Arc::new(message.detach()),
            subscription_ids,
            shared: true,
            latest: false,
        }
    }

    /// Whether the state assigns it to this connection.
    pub(super) fn is_assigned(&self) -> bool {
        self.shared && self.message.position().is_some()
    }

    /// Whether the client must have no other unacknowledged message of a group while it has this one.
    #[must_use]
    pub fn is_alone(&self) -> bool {
        self.message.assignment.is_alone && self.qos > QoS::AtMostOnce
    }

    /// Whether its group would take it back, if it fails or is not sent.
    #[must_use]
    pub fn may_return(&self) -> bool {
        self.message.assignment.delivery.is_some()
    }

    /// Its size if it [is assigned](Self::is_assigned), and else 0.
    pub(super) fn assigned_bytes(&self) -> usize {
        if self.is_assigned() { self.message.bytes() } else { 0 }
    }
}

/// The unacknowledged messages of groups that a client has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Workload {
    /// None.
    Idle,
    /// Some, of which none was sent alone.
    Busy,
    /// One that was sent alone.
    Alone,
}

impl Workload {
    /// Whether the client may get `delivery`, which a group has assigned.
    pub(super) fn admits(self, delivery: &Delivery) -> bool {
        self == Self::Idle || self == Self::Busy && !delivery.is_alone()
    }
}

/// An item of an outbox.
#[derive(Debug)]
pub enum Item {
    /// A message to send.
    Message(Delivery),
    /// The position of a replay: everything in its snapshot was added before, and everything later is added after it.
    Replay(u64),
    /// The client must be notified that messages were dropped.
    Gap(Gap),
}
