//! A broker that is not Banyan, on the clients' host. It speaks MQTT 5 and 3.1.1 up to QoS 1, admits one connection for each client
//! identifier, and queues no QoS 0 for an absent session.
//!
//! | file | concept |
//! |---|---|
//! | this one | sessions and retained messages |
//! | `connection` | the packets of one connection |
//! | `faults` | it forgets, refuses and closes |

mod connection;
mod faults;

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use banyan_mqtt::QoS;
use banyan_mqtt::packet::{Publish, SubscribeFilter};
use banyan_runtime::net::Net;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::Notify;

use self::faults::Condition;
use super::checks::Place;
use super::ledger::Messages;
use super::plan::LinksPlan;
use crate::components::net::SimNet;
use crate::mesh::Mesh;
use crate::model::matches;

pub(super) const PORT: u16 = 9003;

#[derive(Default)]
struct Session {
    is_persistent: bool,
    /// The number of its connection.
    connection: Option<u64>,
    subscriptions: BTreeMap<String, SubscribeFilter>,
    /// The unacknowledged messages, then the unsent ones.
    queue: VecDeque<Publish>,
    /// The number of messages in `queue` that the connection has sent.
    sent_count: usize,
    last_packet_id: u16,
}

#[derive(Default)]
struct Contents {
    /// By client identifier.
    sessions: BTreeMap<String, Session>,
    retained: BTreeMap<String, Publish>,
    /// The filters of the sessions that a restart has discarded, until their clients subscribe again.
    lost_filters: BTreeMap<String, Vec<String>>,
    /// All accepted messages, for the checks. A restart does not discard them.
    accepted: Messages,
}

pub(super) struct FarBroker<'a> {
    mesh: &'a Mesh,
    plan: &'a LinksPlan,
    contents: RefCell<Contents>,
    condition: Cell<Condition>,
    connection_count: Cell<u64>,
    publish_count: Cell<u64>,
    /// Wakes all connections.
    changed: Notify,
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

impl Session {
    fn enqueue(&mut self, message: &Publish, qos_max: QoS, retain: bool) {
        let qos = message.qos.min(qos_max);
        if qos > QoS::AtMostOnce || self.connection.is_some() {
            self.last_packet_id = self.last_packet_id.checked_add(1).unwrap_or(1);
            self.queue.push_back(Publish {
                dup: false,
                qos,
                retain,
                packet_id: (qos > QoS::AtMostOnce).then_some(self.last_packet_id),
                ..message.clone()
            });
        }
    }

    fn detach(&mut self) {
        (self.connection, self.sent_count) = (None, 0);
        self.queue.retain(|message| message.packet_id.is_some());
    }
}

impl<'a> FarBroker<'a> {
    pub(super) fn new(mesh: &'a Mesh, plan: &'a LinksPlan) -> Self {
        Self {
            mesh,
            plan,
            contents: RefCell::default(),
            condition: Cell::new(Condition::Working),
            connection_count: Cell::new(0),
            publish_count: Cell::new(0),
            changed: Notify::new(),
        }
    }

    pub(super) async fn listen(&self) -> ! {
        let net = SimNet::new(Arc::clone(&self.mesh.wire));
        let mut listener = net.bind(&format!("0.0.0.0:{PORT}")).await.expect("a free port");
        let mut connections = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some(()) = connections.next() => {}
                accepted = listener.accept() => connections.extend(accepted.map(|(stream, _)| self.serve(stream))),
            }
        }
    }

    /// Accepts `message` from the client `sender`, or from the broker's own device.
    pub(super) fn publish(&self, message: &Publish, sender: Option<&str>) {
        let (topic, payload) = (text(&message.topic), text(&message.payload));
        let contents = &mut *self.contents.borrow_mut();
        tracing::debug!(sender, topic, payload, "the other broker accepts a message");
        self.publish_count.update(|count| count + 1);
        match (message.retain, payload.is_empty()) {
            (true, true) => drop(contents.retained.remove(&topic)),
            (true, false) => drop(contents.retained.insert(topic.clone(), message.clone())),
            (false, _) => {}
        }
        for (id, session) in &mut contents.sessions {
            let mut subscriptions = session.subscriptions.iter();
            let found = subscriptions
                .find(|(filter, options)| matches(filter, &topic) && !(options.no_local && sender == Some(id)));
            if let Some((_, options)) = found {
                session.enqueue(message, options.qos, message.retain && options.retain_as_published);
            }
        }
        for (id, filters) in &contents.lost_filters {
            if filters.iter().any(|filter| matches(filter, &topic)) {
                let forgotten = &mut self.mesh.links.borrow_mut().forgotten;
                forgotten.entry(id.clone()).or_default().insert(payload.clone());
            }
        }
        if !payload.is_empty() {
            contents.accepted.entry(topic).or_default().push(payload);
        }
        self.changed.notify_waiters();
    }

    /// The number of messages that it has accepted.
    pub(super) fn publish_count(&self) -> u64 {
        self.publish_count.get()
    }

    pub(super) fn inspect(&self) -> Place {
        let contents = self.contents.borrow();
        let values = contents.retained.iter();
        Place {
            messages: contents.accepted.clone(),
            values: values
                .map(|(topic, value)| (topic.clone(), text(&value.payload)))
                .collect(),
            ..Place::default()
        }
    }
}
