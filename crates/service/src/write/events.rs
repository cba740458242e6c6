//! Events of QoS 0 on their way to the subscribers of all nodes. They bypass the log, unless a keep rule, a sink or a group with a
//! policy needs them. An event names the revision of its publisher's last write, and each node delivers it after that revision.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_alarms::{AlarmKind, Alarms};
use banyan_broker::Broker;
use banyan_consensus::Replica;
use banyan_core::command::{Event, Operation};
use banyan_core::security::{Directory, Mode};
use banyan_core::state::Receiver;
use banyan_core::topic::TopicName;
use banyan_origin::Origin;
use banyan_origin::message::{self, Envelope};
use banyan_peer::{Channel, Peers, kinds};
use banyan_security::{Access, Refused};
use bytes::Bytes;
use parking_lot::Mutex;

use crate::layers::Layers;
use crate::write::unstored::Unstored;

/// Interval for removing the last receivers of ended shared groups.
const GROUPS_INTERVAL: Duration = Duration::from_secs(5);

/// The number that an event carries: the revision at which rights were last taken away, or 0 unless the rules apply.
fn enforced_rules(directory: &Directory) -> u64 {
    match directory.mode() {
        Mode::Enforce => directory.revoked(),
        Mode::Open | Mode::Observe => 0,
    }
}

/// The way of an event of QoS 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// The event bypasses the log.
    Direct,
    /// The event must be proposed.
    Log,
    /// The event needs the log, which cannot take it. Subscribers get it, sinks do not, and it is counted as not stored.
    Unstored,
}

/// Sends and receives events.
pub struct Events {
    replica: Arc<Replica>,
    peers: Peers,
    broker: Arc<Broker>,
    alarms: Alarms,
    origin: Origin,
    /// The last receiver of each shared subscription.
    last_receivers: Mutex<BTreeMap<Bytes, Bytes>>,
    unstored: Unstored,
}

impl Events {
    /// Sends events through the peers of `layers`, and delivers them through its broker.
    #[must_use]
    pub fn new(layers: &Layers) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            broker: Arc::clone(&layers.broker),
            alarms: layers.alarms.clone(),
            origin: layers.origin.clone(),
            last_receivers: Mutex::default(),
            unstored: Unstored::default(),
        }
    }

    /// The way of an event of QoS 0 of `topic`. During an election, only one that is kept waits for the log. None waits if
    /// the disks are full, or if the writes of this node have been stuck for longer than a client waits.
    #[must_use]
    pub fn route(&self, topic: &TopicName) -> Route {
        let is_kept = self
            .replica
            .keep_rules()
            .is_some_and(|rules| rules.matching(topic).next().is_some());
        let is_blocked = || self.alarms.refusal().is_some() || self.origin.is_stuck();
        let needs_log = is_kept
            || self.replica.has_defined_consumers()
                && (self.replica.leadership().leader.is_some() || is_blocked())
                && self.replica.snapshot().logs_event(topic);
        match needs_log {
            false => Route::Direct,
            true if is_blocked() => Route::Unstored,
            true => Route::Log,
        }
    }

    /// Whether the log accepts events at present. If not, an event overtakes the writes before it, instead of failing with them.
    #[must_use]
    pub fn can_log(&self) -> bool {
        self.replica.leadership().leader.is_some() && self.alarms.refusal().is_none()
    }

    /// Whether later events cannot be committed at present.
    #[must_use]
    pub fn is_log_down(&self) -> bool {
        !self.can_log() || self.alarms.is_raised(AlarmKind::NoQuorum)
    }

    /// A revision that includes all writes which this node has answered.
    #[must_use]
    pub fn applied_revision(&self) -> u64 {
        self.replica.applied().revision
    }

    /// Sends an event of QoS 0 of a client with `access` to the subscribers on all nodes, best effort. It follows the revision `after`.
    ///
    /// # Errors
    /// The client may not publish it, or not yet.
    pub fn publish(&self, access: &Access, event: Event, after: u64) -> Result<(), Refused> {
        self.publish_by(Route::Direct, access, event, after)
    }

    /// As [`publish`](Self::publish), for an event with this `route`. With [`Route::Log`], its proposal has failed without effect.
    ///
    /// # Errors
    /// As `publish`.
    pub fn publish_by(&self, route: Route, access: &Access, event: Event, after: u64) -> Result<(), Refused> {
        let rules = enforced_rules(&self.replica.directory());
        let operation = Operation::Event(event);
        if route != Route::Log {
            access.charge(&operation)?;
        }
        access.authorize(&operation)?;
        if let Operation::Event(event) = operation {
            // Sinks take an event that needed the log only from the log.
            let is_for_sinks = route == Route::Direct;
            if !is_for_sinks {
                self.unstored.count(&self.replica, &event.topic);
            }
            self.send(event, Envelope { rules, after }, is_for_sinks);
        }
        Ok(())
    }

    /// Proposes the counts of the events that were not stored.
    pub(crate) async fn report_unstored(self: Arc<Self>, layers: Layers) -> ! {
        self.unstored.keep_proposing(&layers).await
    }

    fn send(&self, event: Event, envelope: Envelope, is_for_sinks: bool) {
        let kind = if is_for_sinks {
            kinds::EVENT
        } else {
            kinds::UNSTORED_EVENT
        };
        let members = self.replica.members();
        if members.len() > 1 {
            let encoded = message::encode_event(&event, envelope);
            for member in members.iter().filter(|member| member.node_id != self.replica.node_id()) {
                // Best effort: nodes that are not connected miss it.
                let _ = self.peers.send(member.node_id, Channel::Origin, kind, encoded.clone());
            }
        }
        if self.replica.has_groups() {
            self.share(&event, envelope);
        }
        self.broker
            .dispatch_unlogged(envelope.after, event, self.replica.log_time_us(), is_for_sinks);
    }

    /// Sends an event of QoS 0 to one member of each matching shared subscription, best effort.
    fn share(&self, event: &Event, envelope: Envelope) {
        let snapshot = self.replica.snapshot();
        let receivers = snapshot.shared_receivers(&event.topic, &mut self.last_receivers.lock());
        for receiver in receivers {
            let Receiver {
                node_id,
                fence,
                subscription_id,
                ..
            } = receiver;
            if node_id == self.replica.node_id() {
                let log_time_us = self.replica.log_time_us();
                let broker = &self.broker;
                broker.deliver_event(fence, subscription_id, event.clone(), log_time_us);
            } else {
                let body =
                    message::encode_shared_event(fence, subscription_id, &message::encode_event(event, envelope));
                let _ = self.peers.send(node_id, Channel::Origin, kinds::SHARED_EVENT, body);
            }
        }
    }

    /// Number of shared groups for which this node stores the last receiver of events of QoS 0.
    #[must_use]
    pub fn last_receiver_count(&self) -> usize {
        self.last_receivers.lock().len()
    }

    /// Removes the last receivers of ended shared groups.
    pub(crate) async fn remove_ended_groups(self: Arc<Self>) -> ! {
        loop {
            tokio::time::sleep(GROUPS_INTERVAL).await;
            if !self.last_receivers.lock().is_empty() {
                let snapshot = self.replica.snapshot();
                snapshot.remove_ended_groups(&mut self.last_receivers.lock());
            }
        }
    }

    /// Whether this node and the one that has authorized an event have the same rules. Otherwise it is dropped: its publisher, or a
    /// subscriber here, may have lost a right.
    fn has(&self, rules: u64) -> bool {
        enforced_rules(&self.replica.directory()) == rules
    }

    /// Handles a message of another node. Returns false if it is not an event.
    #[must_use]
    pub fn on_message(&self, from: u64, kind: u8, body: &Bytes) -> bool {
        let body = body.clone();
        match kind {
            kinds::EVENT | kinds::UNSTORED_EVENT => match message::decode_event(body) {
                Ok((event, Envelope { rules, after })) if self.has(rules) => {
                    self.broker
                        .dispatch_unlogged(after, event, self.replica.log_time_us(), kind == kinds::EVENT);
                }
                Ok(_) => {}
                Err(error) => tracing::warn!(from, %error, "invalid event from a peer"),
            },
            kinds::SHARED_EVENT => match message::decode_shared_event(body) {
                Ok((fence, subscription_id, event, Envelope { rules, .. })) if self.has(rules) => {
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
