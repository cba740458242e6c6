//! A connection on its node: the work of a connection task, without a socket and without waiting.

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_core::command::{Command, Disconnect, Operation, Sender, SessionSubscription, StoredOptions, Subscribe};
use banyan_core::state::Outcome;
use banyan_core::topic::SubscriptionFilter;
use banyan_delivery::session::{Connecting, LOST};
use banyan_delivery::{DeliverySettings, Driver, attach};
use banyan_mqtt::connection::{
    Authenticated, Connection, ConnectionSettings, Effect, NewSubscription, ProposeResult, RegisterResult,
    SubscribeRequest, SubscribeResult,
};
use banyan_mqtt::{ReasonCode, encode};
use banyan_security::Access;
use bytes::BytesMut;

use super::RECEIVE_MAXIMUM;
use super::cluster::{Cluster, Question, Token, connect};

/// Capacity of the outbox: a few messages, so that sessions fall behind.
const OUTBOX_BYTES_MAX: usize = 600;
const WRITE_BYTES_TARGET: usize = 64 * 1024;

enum Asked {
    Connect(Box<Authenticated>, Connecting),
    Subscribe(SubscribeRequest),
    Progress,
}

pub struct Link {
    number: usize,
    node: usize,
    connection: Connection,
    driver: Option<Driver>,
    asked: BTreeMap<u64, Asked>,
    asked_count: u64,
    /// Bytes in transit to the node.
    pub to_server: BytesMut,
    arrived: BytesMut,
    /// Bytes in transit to the client.
    pub to_client: BytesMut,
    is_over: bool,
}

impl Link {
    pub fn new(number: usize, node: usize) -> Self {
        let settings = Arc::new(ConnectionSettings {
            receive_maximum: RECEIVE_MAXIMUM,
            ..ConnectionSettings::default()
        });
        Self {
            number,
            node,
            connection: Connection::new(settings, number as u64, 0),
            driver: None,
            asked: BTreeMap::new(),
            asked_count: 0,
            to_server: BytesMut::new(),
            arrived: BytesMut::new(),
            to_client: BytesMut::new(),
            is_over: false,
        }
    }

    /// Whether the node has closed or abandoned the connection.
    pub fn is_over(&self) -> bool {
        self.is_over
    }

    /// Whether nothing is in transit.
    pub fn is_quiet(&self) -> bool {
        let is_idle = self.asked.is_empty() && !self.connection.has_pending_writes();
        self.is_over
            || self.is_unknown()
            || (is_idle && self.to_server.is_empty() && self.arrived.is_empty() && self.to_client.is_empty())
    }

    /// Whether the node has not received a complete CONNECT: it still waits for the rest.
    pub fn is_unknown(&self) -> bool {
        !self.is_over && self.driver.is_none() && self.asked.is_empty() && !self.connection.is_connected()
    }

    pub fn arrive(&mut self, bytes: usize) {
        let bytes = self.to_server.split_to(bytes.min(self.to_server.len()));
        self.arrived.extend_from_slice(&bytes);
    }

    /// The node detects that the client is gone.
    pub fn lost(&mut self, cluster: &mut Cluster) {
        if !self.is_over {
            self.is_over = true;
            self.leave(LOST, cluster);
        }
    }

    /// One turn of the task.
    pub fn turn(&mut self, cluster: &mut Cluster) {
        if self.is_over {
            return;
        }
        let close = self.driver.as_ref().and_then(|driver| driver.outbox().close_reason());
        if let Some(reason) = close {
            self.call(cluster, |connection, out| connection.on_shutdown(reason, "", out));
        }
        self.take_bytes(cluster);
        if let Some(driver) = self.driver.as_mut().filter(|_| !self.is_over) {
            let (connection, out) = (&mut self.connection, &mut self.to_client);
            let step = driver.pump(connection, out, WRITE_BYTES_TARGET);
            if let Some(progress) = step.unwrap().propose {
                self.ask(cluster, Operation::from(progress), Asked::Progress);
            }
        }
    }

    fn take_bytes(&mut self, cluster: &mut Cluster) {
        let mut arrived = std::mem::take(&mut self.arrived);
        while !self.is_over {
            let before = arrived.len();
            self.call(cluster, |connection, out| connection.on_bytes(&mut arrived, 0, out));
            if arrived.len() == before {
                break;
            }
        }
        self.arrived = arrived;
    }

    /// Calls the connection and executes its effects.
    fn call(&mut self, cluster: &mut Cluster, act: impl FnOnce(&mut Connection, &mut Vec<Effect>)) {
        let mut effects = Vec::new();
        act(&mut self.connection, &mut effects);
        for effect in effects {
            assert!(!self.is_over, "{effect:?} after Close");
            self.carry_out(effect, cluster);
        }
    }

    fn carry_out(&mut self, effect: Effect, cluster: &mut Cluster) {
        match effect {
            Effect::Send(packet) => encode(&packet, self.connection.version(), &mut self.to_client),
            Effect::Authenticated(authenticated) => {
                let Authenticated {
                    client_id,
                    clean_start,
                    session_expiry_s,
                    ..
                } = &*authenticated;
                let operation = connect(client_id.clone(), *clean_start, *session_expiry_s).into();
                let connecting = cluster.nodes[self.node].registry.connecting(client_id.clone(), 0);
                self.ask(cluster, operation, Asked::Connect(authenticated, connecting));
            }
            Effect::Propose { token, command } => {
                let question = self.question(Token::Outcome(token));
                cluster.nodes[self.node].propose(Some(question), command);
            }
            Effect::Transact { .. } => panic!("no client sends transactions"),
            Effect::PublishEvent(event) => cluster.publish_event(&event),
            Effect::Subscribe(request) => {
                let subscriptions = request.subscriptions.iter().map(stored).collect();
                let operation = Operation::Subscribe(Subscribe { subscriptions });
                self.ask(cluster, operation, Asked::Subscribe(request));
            }
            Effect::Unsubscribe { .. } | Effect::Renew(_) | Effect::Unreported(_) | Effect::Refused { .. } => {
                panic!("no client does this")
            }
            Effect::Acknowledged { packet_id, kind } => {
                if let Some(driver) = &mut self.driver {
                    driver.acknowledge(packet_id, kind);
                }
            }
            Effect::Close(disconnect) => {
                self.leave(disconnect, cluster);
                self.is_over = true;
            }
        }
    }

    fn question(&self, token: Token) -> Question {
        Question {
            link: self.number,
            token,
        }
    }

    /// Proposes `operation` on behalf of this connection.
    fn ask(&mut self, cluster: &mut Cluster, operation: Operation, asked: Asked) {
        let fence = self.driver.as_ref().map(|driver| driver.outbox().id());
        let command = Command {
            sender: fence.map(|fence| Sender { fence, packet_id: None }),
            operation,
            key: None,
        };
        let question = self.question(Token::Answer(self.asked_count));
        self.asked.insert(self.asked_count, asked);
        self.asked_count += 1;
        cluster.nodes[self.node].propose(Some(question), command);
    }

    /// The result of a proposed command.
    pub fn answered(&mut self, token: Token, outcome: Outcome, cluster: &mut Cluster) {
        let number = match token {
            Token::Outcome(_) if self.is_over => return,
            Token::Outcome(token) => {
                let result = ProposeResult::Outcome(outcome);
                return self.call(cluster, |connection, out| connection.on_outcome(token, result, out));
            }
            Token::Answer(number) => number,
        };
        let asked = self.asked.remove(&number).expect("one result per request");
        match (asked, outcome) {
            (Asked::Connect(authenticated, connecting), Outcome::Connected { fence, session_present }) => {
                self.connected(&authenticated, fence, session_present, cluster);
                connecting.resolve();
            }
            (Asked::Connect(..) | Asked::Subscribe(_) | Asked::Progress, _) if self.is_over => {}
            (Asked::Connect(..), _) => {
                self.call(cluster, |connection, out| {
                    connection.on_registered(RegisterResult::Unavailable, 0, out);
                });
            }
            (_, Outcome::Fenced) => self.end(ReasonCode::SessionTakenOver, cluster),
            (_, Outcome::TooLate) => self.end(ReasonCode::ServerBusy, cluster),
            (Asked::Progress, _) => {
                let mut effects = Vec::new();
                if let Some(driver) = &mut self.driver {
                    let (connection, out) = (&mut self.connection, &mut self.to_client);
                    driver.committed(connection, &mut effects, out);
                }
                effects.into_iter().for_each(|effect| self.carry_out(effect, cluster));
            }
            (Asked::Subscribe(request), _) => self.subscribed(&request, cluster),
        }
    }

    fn end(&mut self, reason: ReasonCode, cluster: &mut Cluster) {
        self.call(cluster, |connection, out| connection.on_shutdown(reason, "", out));
    }

    /// The state has accepted the connection as `fence`.
    fn connected(&mut self, authenticated: &Authenticated, fence: u64, session_present: bool, cluster: &mut Cluster) {
        let node = &mut cluster.nodes[self.node];
        let end = |disconnect| Command::of(fence, Operation::Disconnect(disconnect));
        if self.is_over {
            // No request waits for the result any more.
            return node.propose(None, end(LOST));
        }
        let settings = DeliverySettings {
            outbox_bytes_max: OUTBOX_BYTES_MAX,
            queued: banyan_budget::Budget::new(1 << 30),
            replay_rate_max: 0,
            snapshot_lease: std::time::Duration::MAX,
        };
        let attached = attach(
            &node.context,
            &node.registry,
            fence,
            session_present,
            authenticated,
            &Access::free(),
            &settings,
        );
        let result = match attached.unwrap() {
            Some((driver, registered)) => {
                self.driver = Some(driver);
                RegisterResult::Registered(registered)
            }
            None => {
                node.propose(None, end(LOST));
                RegisterResult::Unavailable
            }
        };
        self.call(cluster, |connection, out| connection.on_registered(result, 0, out));
    }

    fn subscribed(&mut self, request: &SubscribeRequest, cluster: &mut Cluster) {
        let Some(driver) = &mut self.driver else { return };
        let revision = driver.subscribe(request.clone(), false);
        let result = SubscribeResult::Subscribed { revision };
        self.call(cluster, |connection, out| {
            connection.on_subscribed(request.token, result, out);
        });
    }

    /// Ends the connection with `disconnect`; the end is replicated after the last acknowledgements.
    fn leave(&mut self, disconnect: Disconnect, cluster: &mut Cluster) {
        if let Some(progress) = self.driver.as_mut().and_then(Driver::final_progress) {
            self.ask(cluster, Operation::from(progress), Asked::Progress);
        }
        if let Some(driver) = self.driver.take() {
            let fence = driver.outbox().id();
            let node = &mut cluster.nodes[self.node];
            node.broker.disconnect(fence);
            let sent_through = driver.sent_through();
            let disconnect = Disconnect {
                sent_through,
                ..disconnect
            };
            node.propose(None, Command::of(fence, Operation::Disconnect(disconnect)));
        }
    }
}

/// The replicated form of a subscription. None of these replays retained messages.
fn stored(new: &NewSubscription) -> SessionSubscription {
    assert!(matches!(new.filter, SubscriptionFilter::Plain(_)) && !new.sends_retained());
    SessionSubscription {
        filter: new.filter.clone(),
        options: StoredOptions {
            qos: new.subscription.options.qos as u8,
            no_local: false,
            retain_as_published: false,
        },
        latest: false,
        subscription_id: None,
        replay: None,
    }
}
