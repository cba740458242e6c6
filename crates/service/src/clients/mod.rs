//! The MQTT clients of this node: their connections, messages and counters.
//!
//! | module | responsibility |
//! |---|---|
//! | [`connections`], [`disconnects`], [`selector`] | open and ended connections at all members; the clients that an operator selects |
//! | [`sessions`] | the messages that wait for sessions and groups |
//! | [`groups`] | the timeouts and the oldest messages of shared subscriptions |
//! | `unacknowledged` | bounds the messages that consumers do not acknowledge |
//! | [`logins`], `enforcer` | refusals and password checks of all members; changed rules for open connections |
//! | [`issuer_keys`] | fetching the keys of identity providers |

pub mod connections;
pub mod disconnects;
pub(crate) mod enforcer;
#[cfg(test)]
mod enforcer_test;
pub mod groups;
pub mod issuer_keys;
pub mod logins;
pub mod selector;
pub mod sessions;
pub(crate) mod unacknowledged;

use std::sync::Arc;
use std::time::Duration;

use banyan_broker::Broker;
pub use banyan_broker::{ClientInfo, Closing, Outbox, Traffic, TrafficCounts};
use banyan_consensus::Replica;
use banyan_core::command::Disconnect;
use banyan_core::store::StoreError;
use banyan_delivery::session::Registry;
pub use banyan_delivery::session::{Connecting, LOST};
pub use banyan_delivery::{DeliverySettings, Driver, replay_from};
use banyan_mqtt::connection::effect::{Authenticated, Registered};
use banyan_security::Access;
use banyan_views::Views;
use bytes::Bytes;

use crate::layers::Layers;

/// Tolerated error of a node's estimate of log time.
const CONNECT_SLACK: Duration = Duration::from_secs(5);

/// Attaches MQTT clients to the delivery of messages.
pub struct Clients {
    replica: Arc<Replica>,
    broker: Arc<Broker>,
    registry: Registry,
    delivery: Arc<banyan_delivery::Context>,
    write_timeout: Duration,
}

impl Clients {
    pub(crate) fn new(layers: &Layers, views: &Arc<Views>, write_timeout: Duration) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            broker: Arc::clone(&layers.broker),
            registry: layers.registry.clone(),
            delivery: Arc::new(banyan_delivery::Context {
                broker: Arc::clone(&layers.broker),
                state: Arc::<Replica>::clone(&layers.replica),
                views: Some(Arc::clone(views)),
            }),
            write_timeout,
        }
    }

    /// Must be called before proposing a `Connect` of `client_id`.
    #[must_use]
    pub fn connecting(&self, client_id: Bytes) -> Connecting {
        let timeout = self.write_timeout + CONNECT_SLACK;
        let timeout_us = u64::try_from(timeout.as_micros()).unwrap_or(u64::MAX);
        let applied_before_us = self.replica.log_time_us().saturating_add(timeout_us);
        self.registry.connecting(client_id, applied_before_us)
    }

    /// Starts the delivery to a client that the cluster has registered as `fence`. `None` if the client has connected
    /// again since. `session_present`: whether it had a session before.
    ///
    /// # Errors
    /// The state could not be read.
    pub fn attach(
        &self,
        fence: u64,
        session_present: bool,
        client: &Authenticated,
        access: &Arc<Access>,
        settings: &DeliverySettings,
    ) -> Result<Option<(Driver, Registered)>, StoreError> {
        banyan_delivery::attach(
            &self.delivery,
            &self.registry,
            fence,
            session_present,
            client,
            access,
            settings,
        )
    }

    /// Reports the end of the connection `fence` to the cluster.
    pub fn depart(&self, fence: u64, mut disconnect: Disconnect) {
        // Apply drops the will of a disabled user, but knows neither the password nor the address of a connection.
        let outbox = self.broker.connection(fence);
        disconnect.publishes_will &= !outbox.is_some_and(|outbox| outbox.access().has_lost_login());
        self.registry.depart(fence, disconnect);
    }

    /// Counters of the MQTT traffic of this node.
    #[must_use]
    pub fn traffic(&self) -> &Traffic {
        self.broker.traffic()
    }
}
