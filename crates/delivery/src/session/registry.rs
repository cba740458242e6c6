//! The connections of this node, by fence, kept consistent with the replicated state.
//!
//! A connection is live from the entry of its `Connect` until another entry ends it: its own `Disconnect`, a `Connect`
//! of the same client on any node, a kick, or the loss of its node. The registry closes connections that such an entry
//! has ended, and reports every connection that ended here to the state: it proposes a `Disconnect` until the outcome
//! is known.
//!
//! After an installed snapshot, the registry compares its connections with the state. It also finds and ends the connection of a `Connect`
//! that was applied although its client got a failure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use banyan_broker::{Broker, Closing, Delivery, Message, Outbox};
use banyan_core::cause::Cause;
use banyan_core::command::{Command, Disconnect, Operation, Sender};
use banyan_core::position::MessagePosition;
use banyan_core::state::{Assigned, CloseReason, Closed, StateSnapshot};
use banyan_mqtt::reason::ReasonCode;
use banyan_origin::{Answers, Completion, Origin, RequestId};
use banyan_runtime::tasks::Tasks;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::outcome_log::OutcomeLog;
use super::takeover::Takeover;

/// Largest number of disconnects in progress: about as many as fit into one or two batches.
const UNDER_WAY_MAX: usize = 2_048;
/// Delay before a disconnect with unknown outcome is proposed again.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// For a connection that the node could not serve.
pub const LOST: Disconnect = Disconnect {
    expiry_s: None,
    publishes_will: true,
    cause: Some(Cause::Unavailable),
    sent_through: None,
};

/// Returns a snapshot of the state that this node has applied.
pub type TakeSnapshot = Arc<dyn Fn() -> StateSnapshot + Send + Sync>;

/// Receives a connection that an entry has ended because its node is lost.
pub type ReportLost = Box<dyn Fn(&Closed) + Send + Sync>;

/// The connections of this node; cheap to clone.
#[derive(Clone)]
pub struct Registry(Arc<Inner>);

struct Inner {
    node_id: u64,
    broker: Arc<Broker>,
    departures: Mutex<Departures>,
    arrived: Notify,
    /// Number of ended connections that are not yet recorded in the state.
    owed: watch::Sender<usize>,
    report_lost: OnceLock<ReportLost>,
    /// The connections of the current entry that were open here although their node counts as lost. They report their own end.
    closed_here: Mutex<BTreeSet<u64>>,
    outcome_log: OutcomeLog,
}

/// Connections that ended here, including those that may never have been registered.
#[derive(Default)]
struct Departures {
    /// Disconnects to be proposed, by fence.
    waiting: BTreeMap<u64, Disconnect>,
    /// Proposed disconnects without an outcome yet.
    under_way: BTreeMap<u64, Disconnect>,
    /// Clients with a `Connect` in progress: how many, and the last takeover of their session.
    connecting: BTreeMap<Bytes, (usize, Option<Arc<Takeover>>)>,
    /// The takeovers of these clients, by the fence of the displaced connection.
    displaced: BTreeMap<u64, Weak<Takeover>>,
    /// Clients whose `Connect` was abandoned, and the log time after which it can no longer be applied.
    strays: BTreeMap<Bytes, u64>,
}

impl Departures {
    fn owed(&self) -> usize {
        self.waiting.len() + self.under_way.len()
    }
}

/// A `Connect` in progress. If it is dropped before it is [resolved](Connecting::resolve), the registry ends the
/// connection that it may create.
pub struct Connecting {
    registry: Registry,
    client_id: Bytes,
    applied_before_us: u64,
    resolved: bool,
}

impl Connecting {
    /// Marks the outcome as known.
    pub fn resolve(mut self) {
        self.resolved = true;
    }
}

impl Drop for Connecting {
    fn drop(&mut self) {
        let mut departures = self.registry.0.departures.lock();
        if let Some((count, _)) = departures.connecting.get_mut(&self.client_id) {
            *count -= 1;
            if *count == 0 {
                departures.connecting.remove(&self.client_id);
            }
        }
        if !self.resolved {
            departures.strays.insert(self.client_id.clone(), self.applied_before_us);
        }
    }
}

impl Registry {
    /// The registry of node `node_id` for the connections of `broker`.
    #[must_use]
    pub fn new(node_id: u64, broker: Arc<Broker>) -> Self {
        Self(Arc::new(Inner {
            node_id,
            broker,
            departures: Mutex::default(),
            arrived: Notify::new(),
            owed: watch::Sender::new(0),
            report_lost: OnceLock::new(),
            closed_here: Mutex::default(),
            outcome_log: OutcomeLog::default(),
        }))
    }

    /// Starts proposing disconnects.
    pub fn start(&self, origin: Origin, take_snapshot: TakeSnapshot, tasks: &Tasks) {
        tasks.spawn("disconnects", self.clone().run(origin, take_snapshot));
    }

    /// Registers a connection that the state has accepted, so that every entry that ends it closes its outbox. An entry
    /// applied before the registration is found in the returned snapshot, which must therefore be taken afterwards.
    pub fn register(&self, outbox: &Arc<Outbox>, take_snapshot: impl FnOnce() -> StateSnapshot) -> StateSnapshot {
        self.0.broker.register(outbox);
        let snapshot = take_snapshot();
        close_unless_live(outbox, &snapshot);
        snapshot
    }

    /// Removes a connection that has ended, and reports it to the state.
    pub fn depart(&self, fence: u64, disconnect: Disconnect) {
        self.0.broker.disconnect(fence);
        self.0.departures.lock().waiting.insert(fence, disconnect);
        self.changed();
    }

    /// Must be called before proposing a `Connect` of `client_id` that cannot be applied after log time
    /// `applied_before_us`.
    #[must_use]
    pub fn connecting(&self, client_id: Bytes, applied_before_us: u64) -> Connecting {
        let mut departures = self.0.departures.lock();
        let (count, _) = departures.connecting.entry(client_id.clone()).or_default();
        *count += 1;
        Connecting {
            registry: self.clone(),
            client_id,
            applied_before_us,
            resolved: false,
        }
    }

    /// Waits until all ended connections are recorded in the state.
    pub async fn settled(&self) {
        let _ = self.0.owed.subscribe().wait_for(|owed| *owed == 0).await;
    }

    /// Whether all ended connections are recorded in the state.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        *self.0.owed.borrow() == 0
    }

    /// From now on passes the connections of lost nodes to `report`, unless they are open here. Only the first call has an effect.
    pub fn report_lost(&self, report: ReportLost) {
        let _ = self.0.report_lost.set(report);
    }

    /// Closes the connection that an entry has ended, if it is open here. Takes no lock of the state.
    pub fn close_local(&self, closed: &Closed) {
        if let Some(outbox) = self
            .0
            .broker
            .connection(closed.fence)
            .filter(|_| closed.node_id == self.0.node_id)
        {
            if closed.reason == CloseReason::NodeLost {
                self.0.closed_here.lock().insert(closed.fence);
            }
            close(&outbox, closed.reason);
        }
    }

    /// As [`close_local`](Self::close_local), for a connection that may have registered since. Reports one of a lost node.
    pub fn on_closed(&self, closed: &Closed) {
        self.close_local(closed);
        if closed.reason == CloseReason::TakenOver {
            let departures = &mut *self.0.departures.lock();
            if let Some((_, takeover)) = departures.connecting.get_mut(&closed.client_id) {
                let takeover = Arc::downgrade(takeover.insert(Arc::default()));
                departures.displaced.insert(closed.fence, takeover);
            }
        }
        if let (CloseReason::NodeLost, Some(report)) = (closed.reason, self.0.report_lost.get())
            && !self.0.closed_here.lock().remove(&closed.fence)
        {
            report(closed);
        }
    }

    /// The takeover that a `Connect` of `client_id` in progress has caused, if any.
    pub(crate) fn takeover_of(&self, client_id: &Bytes) -> Option<Arc<Takeover>> {
        self.0.departures.lock().connecting.get(client_id)?.1.clone()
    }

    /// Passes the report of the displaced connection `fence` to its successor, if that is here.
    pub fn on_departed(&self, fence: u64, sent_through: Option<MessagePosition>) {
        let takeover = self.0.departures.lock().displaced.remove(&fence);
        if let Some(takeover) = takeover.as_ref().and_then(Weak::upgrade) {
            takeover.report(sent_through);
        }
    }

    /// Passes a shared message to the member that the entry at `log_index` has selected.
    pub fn on_assigned(&self, assigned: &Assigned, log_index: u64, log_time_us: u64) {
        if assigned.node_id != self.0.node_id {
            return;
        }
        // A connection that is not registered here yet will read the message from the state.
        if let Some(outbox) = self.0.broker.connection(assigned.fence) {
            if let Some(gap) = assigned.gap {
                outbox.push_gap(gap);
            }
            let message = Message::of_change(&assigned.change, log_time_us).assigned(assigned.assignment);
            let ids = assigned.subscription_id.into_iter().collect();
            let delivery = Delivery::assigned(message, assigned.qos, assigned.retain_as_published, ids);
            if outbox.push_assigned(delivery, log_index) {
                self.0.broker.count_dropped();
            }
        }
    }

    /// The delivery outcomes of messages that this process has applied.
    #[must_use]
    pub fn outcome_log(&self) -> &OutcomeLog {
        &self.0.outcome_log
    }

    /// The state was replaced by a snapshot: finds connections that ended in between, and lets the others read the shared
    /// messages that were assigned to them.
    pub fn on_installed(&self, snapshot: &StateSnapshot) {
        for outbox in self.0.broker.connections() {
            close_unless_live(&outbox, snapshot);
            outbox.miss_assigned();
        }
    }

    fn changed(&self) {
        let owed = self.0.departures.lock().owed();
        self.0
            .owed
            .send_if_modified(|former| std::mem::replace(former, owed) != owed);
        self.0.arrived.notify_one();
    }

    async fn run(self, origin: Origin, take_snapshot: TakeSnapshot) {
        let answers = Arc::new(Answers::default());
        let mut retry = tokio::time::interval(RETRY_DELAY);
        retry.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut failed = BTreeMap::new();
        loop {
            tokio::select! {
                () = self.0.arrived.notified() => {}
                news = answers.take() => {
                    let mut departures = self.0.departures.lock();
                    for (id, reply) in news.results {
                        let RequestId::Session(fence) = id else { continue };
                        let disconnect = departures.under_way.remove(&fence);
                        if let (Err(_), Some(disconnect)) = (&reply, disconnect) {
                            failed.insert(fence, disconnect);
                        }
                    }
                }
                _ = retry.tick() => {
                    self.0.departures.lock().waiting.append(&mut failed);
                    self.0.departures.lock().displaced.retain(|_, takeover| takeover.strong_count() > 0);
                    self.find_strays(&take_snapshot);
                }
            }
            self.propose(&origin, &answers);
            let owed = self.0.departures.lock().owed() + failed.len();
            self.0
                .owed
                .send_if_modified(|former| std::mem::replace(former, owed) != owed);
        }
    }

    fn propose(&self, origin: &Origin, answers: &Arc<Answers>) {
        let mut departures = self.0.departures.lock();
        while departures.under_way.len() < UNDER_WAY_MAX {
            let Some((fence, disconnect)) = departures.waiting.pop_first() else {
                return;
            };
            let command = Command {
                sender: Some(Sender { fence, packet_id: None }),
                operation: Operation::Disconnect(disconnect),
                key: None,
            };
            departures.under_way.insert(fence, disconnect);
            origin.propose(command, Completion::connection(answers, RequestId::Session(fence)));
        }
    }

    /// Ends the connections that abandoned `Connect`s have created.
    fn find_strays(&self, take_snapshot: &TakeSnapshot) {
        let mut departures = self.0.departures.lock();
        let Departures {
            waiting,
            connecting,
            strays,
            ..
        } = &mut *departures;
        if strays.is_empty() {
            return;
        }
        let snapshot = take_snapshot();
        strays.retain(|client_id, applied_before_us| {
            if connecting.contains_key(client_id) {
                // The same client is connecting again, and the outcome is not known yet.
                return true;
            }
            let session = snapshot.session(client_id);
            let connection = session.and_then(|session| session.connection);
            let stray = connection.filter(|connection| {
                connection.node_id == self.0.node_id && self.0.broker.connection(connection.fence).is_none()
            });
            // It may also be an earlier connection of the client, whose end is not recorded yet.
            let sent_through = Some(MessagePosition::end_of(snapshot.revision));
            waiting.extend(stray.map(|connection| (connection.fence, Disconnect { sent_through, ..LOST })));
            stray.is_none() && snapshot.log_time_us <= *applied_before_us
        });
    }
}

/// Closes a connection that the state has ended.
fn close_unless_live(outbox: &Outbox, snapshot: &StateSnapshot) {
    let session = snapshot.session(outbox.client_id());
    let live = session.and_then(|session| session.connection.map(|connection| connection.fence));
    if live != Some(outbox.id()) {
        outbox.close(match live {
            Some(_) => ReasonCode::SessionTakenOver,
            None => ReasonCode::UseAnotherServer,
        });
    }
}

/// Closes a connection that the cluster has ended. A client whose node was considered lost should connect to another one.
fn close(outbox: &Outbox, reason: CloseReason) {
    outbox.close(match reason {
        CloseReason::Skipped => return outbox.close_for(Closing::Skipped),
        CloseReason::Shed => return outbox.close_for(Closing::Shed),
        CloseReason::TakenOver => ReasonCode::SessionTakenOver,
        CloseReason::Kicked => ReasonCode::AdministrativeAction,
        CloseReason::NodeLost => ReasonCode::UseAnotherServer,
        CloseReason::TooLate => ReasonCode::ServerBusy,
    });
}
