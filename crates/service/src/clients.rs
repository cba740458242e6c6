//! The MQTT clients of this node: their connections, messages and counters.

use std::sync::Arc;
use std::time::Duration;

use banyan_broker::Outbox;
pub use banyan_broker::{Traffic, TrafficCounts};
use banyan_core::command::{ChangeSecurity, Condition, Disconnect, Operation, SecurityChange};
use banyan_core::limits::SECURITY_LIST_MAX;
use banyan_core::security::Mode;
use banyan_core::store::StoreError;
use banyan_core::topic::{SubscriptionFilter, TopicName};
pub use banyan_delivery::session::LOST;
pub use banyan_delivery::{DeliverySettings, Driver, replay_from};
use banyan_mqtt::connection::effect::{Authenticated, Registered};
use banyan_mqtt::reason::ReasonCode;
use banyan_security::{Access, Ended, Permissions};
use bytes::Bytes;
use tokio::time::{Instant, MissedTickBehavior};

use crate::Service;

impl Service {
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
            &self.0.delivery,
            &self.0.registry,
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
        let outbox = self.0.broker.connection(fence);
        disconnect.publishes_will &= !outbox.is_some_and(|outbox| outbox.access().has_lost_login());
        self.0.registry.depart(fence, disconnect);
    }

    /// Counters of the MQTT traffic of this node.
    #[must_use]
    pub fn traffic(&self) -> &Traffic {
        self.0.broker.traffic()
    }

    /// Number of connected MQTT clients, and of their subscriptions.
    #[must_use]
    pub fn client_counts(&self) -> (usize, usize) {
        (self.0.broker.client_count(), self.0.broker.subscription_count())
    }

    /// Events of QoS 0 that clients of this node have missed because they read too slowly.
    #[must_use]
    pub fn dropped_count(&self) -> u64 {
        self.0.broker.dropped_count()
    }

    /// Sets the value of a status topic of this node, and notifies its subscribers if it has changed.
    pub fn publish_status(&self, topic: &TopicName, payload: Bytes) {
        self.0.broker.publish_status(topic, payload);
    }
}

/// Interval at which connections with expired credentials are looked for, and others are closed at a limited rate.
const RULES_INTERVAL: Duration = Duration::from_millis(250);
/// Connections that are examined in each such interval. Until its turn, a client with expired credentials stays connected, but can
/// do nothing.
const RULES_CONNECTIONS_MAX: usize = 2_500;
/// Time after a change of the rules in which all connections are examined, including those that were being opened at the change.
const AFTER_CHANGE: Duration = Duration::from_secs(1);
/// Interval at which repeated refusals are logged, and uses of tokens recorded.
const MINUTE: Duration = Duration::from_secs(60);
/// Interval at which existing connections are checked while the cluster observes its rules.
const OBSERVE_INTERVAL: Duration = Duration::from_secs(20 * 60);

impl Service {
    /// Ends the connections of clients that may not do anything any more, and lets the others notice new rules. Runs as long as
    /// the node.
    pub async fn follow_rules(self) {
        let rules = self.authenticator().rules().clone();
        let mut directory = rules.follow();
        let mut tick = tokio::time::interval(RULES_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut seen = Instant::now();
        let mut revision = rules.revision();
        let mut mode = rules.mode();
        let mut minute = tokio::time::interval(MINUTE);
        minute.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut observed = Instant::now();
        // Connections that come again, because their credentials may have become valid since they were looked at.
        let mut stale: Vec<Arc<Outbox>> = Vec::new();
        let (mut next, mut changed_at) = (0, Instant::now());
        loop {
            tokio::select! {
                changed = directory.changed() => match changed {
                    Ok(()) => changed_at = Instant::now(),
                    Err(_) => return,
                },
                _ = tick.tick(), if mode == Mode::Enforce || self.authenticator().requires_credentials() || !stale.is_empty() => {}
                _ = minute.tick() => {
                    rules.summarize_refusals();
                    // Rights that end must not wait for a leader.
                    tokio::spawn(self.clone().record_uses());
                }
            }
            let former = std::mem::replace(&mut mode, rules.mode());
            // Again and again, because refusals are forgotten after an hour.
            if mode == Mode::Observe && (former != mode || observed.elapsed() >= OBSERVE_INTERVAL) {
                observed = Instant::now();
                self.observe_connections();
                if former != mode {
                    stale = self.0.broker.connections();
                    stale.retain(|outbox| outbox.access().is_mistaken());
                }
            }
            let current = rules.revision();
            let is_changed = std::mem::replace(&mut revision, current) != current;
            let since = std::mem::replace(&mut seen, Instant::now()).elapsed();
            let rate = f64::from(self.0.settings.drain_rate);
            let mut unproven_left = if rate == 0.0 {
                f64::INFINITY
            } else {
                (rate * since.as_secs_f64()).ceil()
            };
            let now = stale.len().min(unproven_left as usize);
            for outbox in stale.drain(..now) {
                if mode == Mode::Observe && outbox.access().is_mistaken() {
                    unproven_left -= 1.0;
                    outbox.close(ReasonCode::AdministrativeAction);
                }
            }
            let count_max = match is_changed || changed_at.elapsed() < AFTER_CHANGE {
                true => usize::MAX,
                false => RULES_CONNECTIONS_MAX,
            };
            for outbox in self.0.broker.connections_in_turn(&mut next, count_max) {
                match outbox.access().permissions() {
                    Permissions::Ended(Ended::Revoked) => outbox.close(ReasonCode::NotAuthorized),
                    Permissions::Ended(Ended::Expired) => outbox.close(ReasonCode::MaximumConnectTime),
                    Permissions::Ended(Ended::Unproven) if unproven_left >= 1.0 => {
                        unproven_left -= 1.0;
                        outbox.close(ReasonCode::AdministrativeAction);
                    }
                    _ if is_changed => outbox.wake(),
                    _ => {}
                }
            }
        }
    }
}

impl Service {
    /// Records which tokens are in use.
    async fn record_uses(self) {
        let connections = self.0.broker.connections().into_iter();
        let credentials = connections.filter_map(|outbox| outbox.access().credential());
        for ids in self.authenticator().take_uses(credentials).chunks(SECURITY_LIST_MAX) {
            let change = ChangeSecurity {
                condition: Condition::None,
                change: SecurityChange::UseTokens(ids.to_vec()),
            };
            let recorded = self.write(&Access::free(), Operation::Security(Box::new(change))).await;
            if let Err(error) = recorded {
                // They are noted again when they are used again.
                tracing::debug!(%error, "the use of tokens was not recorded");
            }
        }
    }

    /// Records what the rules would refuse of the connections that exist.
    fn observe_connections(&self) {
        for outbox in self.0.broker.connections() {
            outbox.access().observe_login();
            for (filter, _) in self.0.broker.subscriptions_of(&outbox) {
                outbox.access().observe_filter(&SubscriptionFilter::Plain(filter));
            }
        }
    }
}
