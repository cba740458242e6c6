//! Applies changes of the access rules to the connections that exist.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use banyan_broker::{Broker, Closing, Outbox};
use banyan_core::command::{Operation, SecurityChange};
use banyan_core::limits::SECURITY_LIST_MAX;
use banyan_core::security::{AccountHash, Mode};
use banyan_core::topic::SubscriptionFilter;
use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::tasks;
use banyan_security::{Access, Authenticator, Ended, Permissions};
use tokio::time::{Instant, MissedTickBehavior};

use crate::layers::Layers;
use crate::write::writer::Writer;

/// Interval at which connections with expired credentials are looked for, and others are closed at a limited rate.
const RULES_INTERVAL: Duration = Duration::from_millis(250);
/// Connections that are examined in each such interval. Until it is examined, a client with expired credentials stays connected, but can
/// do nothing.
const RULES_CONNECTIONS_MAX: usize = 2_500;
/// Time after a change of the rules in which the connections that it concerns are examined again: some were being opened at the change.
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
        let mut minute = tokio::time::interval(MINUTE);
        minute.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut known = rules.directory();
        let mut seen = Instant::now();
        let mut observed = Instant::now();
        // Connections that come again, because their credentials may have become valid since they were looked at.
        let mut stale: Vec<Arc<Outbox>> = Vec::new();
        // The accounts of recent changes; `None`: all.
        let mut recent: VecDeque<(Instant, Option<Vec<AccountHash>>)> = VecDeque::new();
        let mut next = 0;
        loop {
            let is_checking = known.mode() == Mode::Enforce || self.authenticator.requires_credentials();
            tokio::select! {
                changed = directory.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    let former = std::mem::replace(&mut known, rules.directory());
                    let accounts = known.rights_changes().since(former.rights_changes());
                    self.follow_change(accounts.as_deref());
                    recent.push_back((Instant::now(), accounts));
                    if known.mode() == Mode::Observe && former.mode() != Mode::Observe {
                        observed = Instant::now();
                        self.observe_connections();
                        stale = self.broker.connections();
                        stale.retain(|outbox| outbox.access().has_invalid_credentials());
                    }
                }
                _ = tick.tick(), if is_checking || !stale.is_empty() || !recent.is_empty() => {
                    let since = std::mem::replace(&mut seen, Instant::now()).elapsed();
                    let mut unproven_left = match self.drain_rate {
                        0 => usize::MAX,
                        rate => (f64::from(rate) * since.min(AFTER_CHANGE).as_secs_f64()).ceil() as usize,
                    };
                    for outbox in stale.drain(..stale.len().min(unproven_left)) {
                        if known.mode() == Mode::Observe && outbox.access().has_invalid_credentials() {
                            unproven_left -= 1;
                            outbox.close_for(Closing::Unproven);
                        }
                    }
                    let changed = recent.iter().map(|(_, accounts)| accounts.as_deref());
                    let outboxes = match changed.collect::<Option<Vec<_>>>() {
                        Some(changed) => {
                            let mut accounts = changed.concat();
                            accounts.sort_unstable();
                            accounts.dedup();
                            let mut outboxes = self.broker.connections_of(&accounts);
                            outboxes.extend(self.broker.connections_in_turn(&mut next, RULES_CONNECTIONS_MAX));
                            outboxes
                        }
                        None => self.broker.connections(),
                    };
                    for outbox in &outboxes {
                        close_if_ended(outbox, &mut unproven_left);
                    }
                    recent.retain(|(at, _)| at.elapsed() < AFTER_CHANGE);
                }
                _ = minute.tick() => {
                    rules.summarize_refusals();
                    // Rights that end must not wait for a leader.
                    tasks::spawn(Arc::clone(&self).record_uses());
                    // Again and again, because refusals are forgotten after an hour.
                    if known.mode() == Mode::Observe && observed.elapsed() >= OBSERVE_INTERVAL {
                        observed = Instant::now();
                        self.observe_connections();
                    }
                }
            }
        }
    }

    /// Ends or wakes the connections and feeds of `accounts`; `None`: all of them.
    fn follow_change(&self, accounts: Option<&[AccountHash]>) {
        self.authenticator.rules().signal_change(accounts);
        let outboxes = match accounts {
            Some(accounts) => self.broker.connections_of(accounts),
            None => self.broker.connections(),
        };
        for outbox in outboxes {
            // Clients without credentials leave at the next tick, at a limited rate.
            if !close_if_ended(&outbox, &mut 0) {
                outbox.wake();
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

/// Closes the connection of `outbox` if its access has ended, and returns whether it has done so. One that must only log in again is
/// closed while `unproven_left` lasts.
fn close_if_ended(outbox: &Outbox, unproven_left: &mut usize) -> bool {
    match outbox.access().permissions() {
        Permissions::Ended(Ended::Revoked) => outbox.close(ReasonCode::NotAuthorized),
        Permissions::Ended(Ended::Expired) => outbox.close(ReasonCode::MaximumConnectTime),
        Permissions::Ended(Ended::Unproven) if *unproven_left > 0 => {
            *unproven_left -= 1;
            outbox.close_for(Closing::Unproven);
        }
        _ => return false,
    }
    true
}
