//! Applies changes of the access rules to the connections that exist.

use std::sync::Arc;
use std::time::Duration;

use banyan_broker::{Broker, Closing, Outbox};
use banyan_core::command::{Operation, SecurityChange};
use banyan_core::limits::SECURITY_LIST_MAX;
use banyan_core::security::Mode;
use banyan_core::topic::SubscriptionFilter;
use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::tasks;
use banyan_security::{Access, Authenticator, Ended, Permissions};
use tokio::time::{Instant, MissedTickBehavior};

use crate::layers::Layers;
use crate::writer::Writer;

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

/// Checks the MQTT connections of this node against the rules.
pub(crate) struct Enforcer {
    broker: Arc<Broker>,
    writer: Writer,
    authenticator: Arc<Authenticator>,
    /// Clients per second that are disconnected so that they log in again; 0: all at once.
    drain_rate: u32,
}

impl Enforcer {
    pub(crate) fn new(layers: &Layers, authenticator: &Arc<Authenticator>, drain_rate: u32) -> Self {
        Self {
            broker: Arc::clone(&layers.broker),
            writer: Writer::new(layers),
            authenticator: Arc::clone(authenticator),
            drain_rate,
        }
    }

    /// Ends the connections of clients that may not do anything any more, and lets the others notice new rules. Runs as long as
    /// the node.
    pub(crate) async fn follow_rules(self: Arc<Self>) {
        let rules = self.authenticator.rules().clone();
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
                _ = tick.tick(), if mode == Mode::Enforce || self.authenticator.requires_credentials() || !stale.is_empty() => {}
                _ = minute.tick() => {
                    rules.summarize_refusals();
                    // Rights that end must not wait for a leader.
                    tasks::spawn(Arc::clone(&self).record_uses());
                }
            }
            let former = std::mem::replace(&mut mode, rules.mode());
            // Again and again, because refusals are forgotten after an hour.
            if mode == Mode::Observe && (former != mode || observed.elapsed() >= OBSERVE_INTERVAL) {
                observed = Instant::now();
                self.observe_connections();
                if former != mode {
                    stale = self.broker.connections();
                    stale.retain(|outbox| outbox.access().has_invalid_credentials());
                }
            }
            let current = rules.revision();
            let is_changed = std::mem::replace(&mut revision, current) != current;
            let since = std::mem::replace(&mut seen, Instant::now()).elapsed();
            let rate = f64::from(self.drain_rate);
            let mut unproven_left = if rate == 0.0 {
                f64::INFINITY
            } else {
                (rate * since.as_secs_f64()).ceil()
            };
            let now = stale.len().min(unproven_left as usize);
            for outbox in stale.drain(..now) {
                if mode == Mode::Observe && outbox.access().has_invalid_credentials() {
                    unproven_left -= 1.0;
                    outbox.close_for(Closing::Unproven);
                }
            }
            let count_max = match is_changed || changed_at.elapsed() < AFTER_CHANGE {
                true => usize::MAX,
                false => RULES_CONNECTIONS_MAX,
            };
            for outbox in self.broker.connections_in_turn(&mut next, count_max) {
                match outbox.access().permissions() {
                    Permissions::Ended(Ended::Revoked) => outbox.close(ReasonCode::NotAuthorized),
                    Permissions::Ended(Ended::Expired) => outbox.close(ReasonCode::MaximumConnectTime),
                    Permissions::Ended(Ended::Unproven) if unproven_left >= 1.0 => {
                        unproven_left -= 1.0;
                        outbox.close_for(Closing::Unproven);
                    }
                    _ if is_changed => outbox.wake(),
                    _ => {}
                }
            }
        }
    }

    /// Records which tokens are in use.
    async fn record_uses(self: Arc<Self>) {
        let connections = self.broker.connections().into_iter();
        let credentials = connections.filter_map(|outbox| outbox.access().credential());
        for ids in self.authenticator.take_uses(credentials).chunks(SECURITY_LIST_MAX) {
            let change = SecurityChange::UseTokens(ids.to_vec());
            let recorded = self.writer.write(&Access::free(), Operation::from(change)).await;
            if let Err(error) = recorded {
                // They are noted again when they are used again.
                tracing::debug!(%error, "the use of tokens was not recorded");
            }
        }
    }

    /// Records what the rules would refuse of the connections that exist.
    fn observe_connections(&self) {
        for outbox in self.broker.connections() {
            outbox.access().observe_login();
            for (filter, _) in self.broker.subscriptions_of(&outbox) {
                outbox.access().observe_filter(&SubscriptionFilter::Plain(filter));
            }
        }
    }
}
