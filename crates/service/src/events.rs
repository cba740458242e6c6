//! Events of QoS 0 from other nodes, for the subscribers of this node. They bypass the log.

use std::sync::Arc;

use banyan_broker::Broker;
use banyan_consensus::Replica;
use banyan_core::security::{Directory, Mode};
use banyan_origin::message;
use banyan_peer::kinds;
use bytes::Bytes;

/// The number that an event carries: the revision at which rights were last taken away, or 0 unless the rules apply.
pub(crate) fn enforced_rules(directory: &Directory) -> u64 {
    match directory.mode() {
        Mode::Enforce => directory.revoked(),
        Mode::Open | Mode::Observe => 0,
    }
}

/// Passes events from other nodes to the broker.
pub struct PeerEvents {
    broker: Arc<Broker>,
    replica: Arc<Replica>,
}

impl PeerEvents {
    /// Passes events to `broker`, with the log time of `replica`.
    #[must_use]
    pub fn new(broker: Arc<Broker>, replica: Arc<Replica>) -> Self {
        Self { broker, replica }
    }

    /// Whether this node and the one that has authorized an event have the same rules. Otherwise it is dropped: its publisher, or a
    /// subscriber here, may have lost a right.
    fn has(&self, rules: u64) -> bool {
        enforced_rules(&self.replica.directory()) == rules
    }

    /// Handles a message. Returns false if it is not an event.
    #[must_use]
    pub fn on_message(&self, from: u64, kind: u8, body: &Bytes) -> bool {
        let body = body.clone();
        match kind {
            kinds::EVENT => match message::decode_event(body) {
                Ok((event, rules)) if self.has(rules) => {
                    self.broker.dispatch_event(event, self.replica.log_time_us());
                }
                Ok(_) => {}
                Err(error) => tracing::warn!(from, %error, "invalid event from a peer"),
            },
            kinds::SHARED_EVENT => match message::decode_shared_event(body) {
                Ok((fence, subscription_id, (event, rules))) if self.has(rules) => {
                    let log_time_us = self.replica.log_time_us();
                    self.broker.deliver_event(fence, subscription_id, event, log_time_us);
                }
                Ok(_) => {}
                Err(error) => tracing::warn!(from, %error, "invalid event from a peer"),
            },
            _ => return false,
        }
        true
    }
}
