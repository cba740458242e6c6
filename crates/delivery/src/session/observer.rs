//! Effects of applied entries on this node: outcomes for its origin, closed connections, and shared messages.

use banyan_consensus::ApplyObserver;
use banyan_core::position::MessagePosition;
use banyan_core::state::{Assigned, BatchOutcome, Closed, OriginOpened, StateSnapshot};
use banyan_core::topic::TopicName;
use banyan_origin::Origin;

use super::Registry;

/// Notifies the origin and the registry of a node.
pub struct Observer {
    /// Returns outcomes to clients of this node.
    pub origin: Origin,
    /// Holds the connections.
    pub registry: Registry,
}

impl ApplyObserver for Observer {
    fn on_batch(&self, outcome: BatchOutcome) {
        self.origin.on_batch(outcome);
    }

    fn on_origin_opened(&self, opened: OriginOpened) {
        self.origin.on_origin_opened(opened);
    }

    fn on_closing(&self, closed: &Closed) {
        self.registry.close_local(closed);
    }

    fn on_closed(&self, closed: &Closed) {
        self.registry.on_closed(closed);
    }

    fn on_departed(&self, fence: u64, sent_through: Option<MessagePosition>) {
        self.registry.on_departed(fence, sent_through);
    }

    fn on_assigned(&self, assigned: &Assigned, log_index: u64, log_time_us: u64) {
        self.registry.on_assigned(assigned, log_index, log_time_us);
    }

    fn on_dead_letter(&self, topic: &TopicName) {
        self.registry.outcome_log().record_letter(topic);
    }

    fn on_delivery_outcomes(&self, delivery_outcomes: &banyan_core::state::DeliveryOutcomes, log_time_us: u64) {
        self.registry.outcome_log().record(delivery_outcomes, log_time_us);
    }

    fn on_installed(&self, snapshot: &StateSnapshot) {
        self.origin.on_installed(snapshot);
        self.registry.on_installed(snapshot);
    }
}
