//! Collects the records of clients.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::{
    Answer, Audit, Call, Delivery, LimitedList, Operation, PastAnswer, Reception, RuleChange, Serial, Sighting,
    Subscription, Time, Transfer, ViewHistory,
};
use crate::model::Principal;

/// Returns the time of the run.
pub type Now = Arc<dyn Fn() -> Time + Send + Sync>;

/// All records of the clients of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct History {
    /// In the order of sending.
    pub operations: Vec<Operation>,
    /// In the order of the requests.
    pub subscriptions: Vec<Subscription>,
    /// Violations of MQTT or HTTP by nodes, as observed by clients.
    pub protocol_errors: Vec<ProtocolError>,
    /// Messages received by clients with a session, in the order of arrival; with QoS 2 once per delivery, as its rules
    /// require.
    pub receipts: Vec<Receipt>,
    /// By client with a session: the revision in the first SUBACK.
    pub moments: BTreeMap<u32, u64>,
    /// By client with a session: its last message, acknowledged after all faults had ended.
    pub last_messages: BTreeMap<u32, Serial>,
    /// Clients with a session that have received the last messages of all clients.
    pub drained: Vec<u32>,
    /// Accepted connections that requested a session or had a will.
    pub connections: Vec<Connection>,
    /// How devices have ended their connections, by the will of each.
    pub departures: BTreeMap<Serial, Departure>,
    /// The wills of connections: topic and payload.
    pub wills: Vec<(String, Serial)>,
    /// Connections that a node closed because of a newer one with the same client identifier.
    pub takeovers: u64,
    /// The senders of operations with limited rights, by the place of the operation.
    pub limited: BTreeMap<usize, Principal>,
    /// What limited clients have received over MQTT, in the order in which the connections ended.
    pub receptions: Vec<Reception>,
    /// What they have listed over HTTP.
    pub limited_lists: Vec<LimitedList>,
    /// Marks in the bytes that they have received.
    pub sightings: Vec<Sighting>,
    /// Changes of the rules, in order.
    pub rule_changes: Vec<RuleChange>,
    /// Successful transfers of the bank test.
    pub transfers: Vec<Transfer>,
    /// Its reads of all accounts.
    pub audits: Vec<Audit>,
    /// The records of the scenario `views`.
    pub views: ViewHistory,
    /// The records of the scenario `history`, in the order of arrival.
    pub past: Vec<PastAnswer>,
}

impl History {
    /// The answer to a put that is committed after all acknowledged operations.
    fn next_written(&self) -> Answer {
        let revisions = self.operations.iter().filter_map(Operation::effect_revision);
        Answer::Written {
            revision: revisions.max().unwrap_or(0) + 1,
            superseded_by: None,
        }
    }
}

/// The way in which a client has ended its connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Departure {
    /// It has sent DISCONNECT.
    Disconnect,
    /// It has closed the socket without one.
    Cut,
}

/// A connection as recorded by its client. Its will identifies it, here and in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Connection {
    /// Time of CONNACK.
    pub at: Time,
    /// The client.
    pub client: u32,
    /// The node.
    pub node: u64,
    /// The payload of its will.
    pub will: Serial,
    /// The Session Present flag of CONNACK.
    pub session_present: bool,
}

/// A message that a client with a session accepted as new; with QoS 1 it may be a duplicate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Receipt {
    /// Time of arrival.
    pub at: Time,
    /// The client.
    pub client: u32,
    /// The sending node.
    pub node: u64,
    /// The will of the connection on which it arrived.
    pub connection: Serial,
    /// The serial in the payload.
    pub serial: Option<Serial>,
    /// Its QoS.
    pub qos: u8,
    /// Its DUP flag.
    pub dup: bool,
    /// Whether it arrived through the shared subscription.
    pub shared: bool,
    /// The client already had another connection, and ignored the message.
    pub is_late: bool,
}

/// A violation of the client's protocol by a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProtocolError {
    /// Time of the violation.
    pub at: Time,
    /// The client.
    pub client: u32,
    /// The node.
    pub node: u64,
    /// The broken promise.
    pub invariant: &'static str,
    /// Description, as part of a sentence.
    pub what: String,
}

impl ProtocolError {
    /// The promise of violations without another one.
    pub const ID: &'static str = "protocol";
}

/// Number of an operation in its history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpId(pub usize);

/// Number of a subscription in its history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SubId(pub usize);

/// A history under construction. Clones write to the same one.
#[derive(Debug, Clone, Default)]
pub struct Recorder {
    history: Arc<Mutex<History>>,
    acknowledges_all: bool,
}

impl Recorder {
    /// An empty history.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// An empty history with a planted bug: clients take every put for acknowledged, as if a node answered before the
    /// write is committed. Not clients with limited rights, whose answers may have to hide what the topic held.
    #[must_use]
    pub fn acknowledging_all() -> Self {
        Self {
            acknowledges_all: true,
            ..Self::default()
        }
    }

    /// Records that a client is about to send a request.
    #[must_use]
    pub fn begin(&self, operation: Operation) -> OpId {
        let mut history = self.lock();
        history.operations.push(operation);
        OpId(history.operations.len() - 1)
    }

    /// As [`begin`](Self::begin), for a client with limited rights.
    #[must_use]
    pub fn begin_limited(&self, operation: Operation, who: Principal) -> OpId {
        let id = self.begin(operation);
        self.lock().limited.insert(id.0, who);
        id
    }

    /// Records the end of a limited client's connection.
    pub fn reception(&self, reception: Reception) {
        self.lock().receptions.push(reception);
    }

    /// Records a list that a limited client has read.
    pub fn limited_list(&self, list: LimitedList) {
        self.lock().limited_lists.push(list);
    }

    /// Records a mark that a limited client has received.
    pub fn sighting(&self, sighting: Sighting) {
        self.lock().sightings.push(sighting);
    }

    /// Records a successful transfer.
    pub fn transfer(&self, transfer: Transfer) {
        self.lock().transfers.push(transfer);
    }

    /// Records a read of all accounts.
    pub fn audit(&self, audit: Audit) {
        self.lock().audits.push(audit);
    }

    /// Records an answer about the past.
    pub fn past(&self, answer: PastAnswer) {
        self.lock().past.push(answer);
    }

    /// Reads or changes the records of views. `access` must not use the recorder.
    pub fn views<T>(&self, access: impl FnOnce(&mut ViewHistory) -> T) -> T {
        access(&mut self.lock().views)
    }

    /// Records an acknowledged change of the rules.
    pub fn rules_changed(&self, change: RuleChange) {
        self.lock().rule_changes.push(change);
    }

    /// Records the answer, or that the client has given up.
    ///
    /// # Panics
    /// If the operation is of another history, or is already finished.
    pub fn finish(&self, id: OpId, at: Time, answer: Answer) {
        let mut history = self.lock();
        let is_put = matches!(history.operations[id.0].call, Call::Put { .. }) && !history.limited.contains_key(&id.0);
        let answer = match self.acknowledges_all && is_put && !answer.is_certain() {
            true => history.next_written(),
            false => answer,
        };
        let operation = &mut history.operations[id.0];
        assert!(operation.answer.is_none(), "operation {id:?} is answered twice");
        operation.returned_at = Some(at);
        operation.answer = Some(answer);
    }

    /// Records that a client is about to send SUBSCRIBE.
    #[must_use]
    pub fn subscribe(&self, subscription: Subscription) -> SubId {
        let mut history = self.lock();
        history.subscriptions.push(subscription);
        SubId(history.subscriptions.len() - 1)
    }

    /// Records SUBACK: the retained messages are those of `revision`.
    ///
    /// # Panics
    /// As [`deliver`](Self::deliver).
    pub fn granted(&self, id: SubId, at: Time, revision: u64) {
        self.lock().subscriptions[id.0].granted = Some((at, revision));
    }

    /// Records a delivered message.
    ///
    /// # Panics
    /// If the subscription is of another history.
    pub fn deliver(&self, id: SubId, delivery: Delivery) {
        self.lock().subscriptions[id.0].deliveries.push(delivery);
    }

    /// Records that the retained messages start again.
    ///
    /// # Panics
    /// As [`deliver`](Self::deliver).
    pub fn reset(&self, id: SubId, revision: Option<u64>) {
        let subscription = &mut self.lock().subscriptions[id.0];
        let delivered = subscription.deliveries.len();
        subscription.resets.push((delivered, revision));
    }

    /// Records that the retained messages of `revision` are complete.
    ///
    /// # Panics
    /// As [`deliver`](Self::deliver).
    pub fn marker(&self, id: SubId, revision: u64) {
        let subscription = &mut self.lock().subscriptions[id.0];
        subscription.marker = Some((subscription.deliveries.len(), revision));
    }

    /// Records that the subscription ends with the run, after all messages have arrived.
    ///
    /// # Panics
    /// As [`deliver`](Self::deliver).
    pub fn alive_at_end(&self, id: SubId) {
        self.lock().subscriptions[id.0].alive_at_end = true;
    }

    /// Records a violation of the protocol by a node.
    pub fn protocol_error(&self, error: ProtocolError) {
        self.lock().protocol_errors.push(error);
    }

    /// Records a message received by a client with a session.
    pub fn receive(&self, receipt: Receipt) {
        self.lock().receipts.push(receipt);
    }

    /// Records the revision from which a client with a session is subscribed.
    pub fn subscribed(&self, client: u32, revision: u64) {
        self.lock().moments.entry(client).or_insert(revision);
    }

    /// Records the acknowledged last message of a client with a session.
    pub fn last_message(&self, client: u32, serial: Serial) {
        self.lock().last_messages.insert(client, serial);
    }

    /// Records that a client is about to connect with this will.
    pub fn will(&self, topic: &str, serial: Serial) {
        self.lock().wills.push((topic.to_owned(), serial));
    }

    /// Records CONNACK.
    pub fn connected(&self, connection: Connection) {
        self.lock().connections.push(connection);
    }

    /// Records that a device is about to end the connection with this will.
    pub fn departs(&self, will: Serial, departure: Departure) {
        self.lock().departures.insert(will, departure);
    }

    /// Records that a client with a session has received everything.
    pub fn drained(&self, client: u32) {
        self.lock().drained.push(client);
    }

    /// Records that a connection was closed because of a newer one with the same client identifier.
    pub fn taken_over(&self) {
        self.lock().takeovers += 1;
    }

    /// Records the end of a subscription's connection.
    ///
    /// # Panics
    /// As [`deliver`](Self::deliver).
    pub fn end(&self, id: SubId, at: Time) {
        let subscription = &mut self.lock().subscriptions[id.0];
        subscription.ended_at.get_or_insert(at);
    }

    /// Reads the history so far without a copy. `look` must not use the recorder.
    pub fn with<T>(&self, look: impl FnOnce(&History) -> T) -> T {
        look(&self.lock())
    }

    /// A copy of the history so far.
    #[must_use]
    pub fn history(&self) -> History {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, History> {
        // A client that panics fails the run anyway; the records up to then remain valid.
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
