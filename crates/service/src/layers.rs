//! The layers beneath the service.

use std::sync::Arc;

use banyan_alarms::Alarms;
use banyan_broker::Broker;
use banyan_consensus::Replica;
use banyan_delivery::session::Registry;
use banyan_origin::Origin;
use banyan_peer::Peers;

use crate::components::Components;

/// The running layers of a node. Each part of the service keeps those that it needs.
#[derive(Clone)]
pub struct Layers {
    /// The environment.
    pub components: Components,
    /// Connections to the other nodes.
    pub peers: Peers,
    /// Log, state and leadership.
    pub replica: Arc<Replica>,
    /// Sends writes to the leader.
    pub origin: Origin,
    /// Alarms of this node and the others.
    pub alarms: Alarms,
    /// Clients and their subscriptions.
    pub broker: Arc<Broker>,
    /// Connections as the cluster has registered them.
    pub registry: Registry,
}

impl Layers {
    /// The time on which the machines of the voters agree, or else that of this one, microseconds since the epoch.
    pub(crate) fn now_us(&self) -> u64 {
        self.replica
            .agreed_time_us()
            .unwrap_or_else(|| self.components.clock.now_us())
    }
}
