//! The connections of a node by broker and client identifier, and the facts about an identifier that outlast a connection.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use banyan_api::url::BrokerUrl;
use banyan_core::command::JobChange;
use banyan_core::state::{Definitions, Outcome};
use banyan_service::jobs::links::{Link, LinkName, Links};
use banyan_service::jobs::local_node::NodeHandle;
use banyan_service::jobs::sources::SourceKind;
use banyan_service::jobs::{JobKind, encode};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

use super::Endpoint;
use super::exchange::{Exchange, RENEWED};
use super::plan::Plan;
use super::session::{Connection, Session, Shared};
use crate::connection::of_cluster;

/// The time between two CONNECT packets with one identifier. AWS IoT and Azure Event Grid admit one a second.
const CONNECT_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which a connection compares its links with the definitions, and at which a link checks whether it has ended.
const WATCH_INTERVAL: Duration = Duration::from_millis(100);
/// The time for which an unused identifier is remembered.
const MEMORY_TIME: Duration = Duration::from_secs(3_600);

/// The connections of one node to other brokers. Clones share them.
#[derive(Clone, Default)]
pub struct Connections(Arc<Mutex<Vec<Arc<Identifier>>>>);

/// A client identifier at one broker.
pub(super) struct Identifier {
    url: BrokerUrl,
    client_id: String,
    /// A link holds the lock while it connects. There are several connections only if links cannot share one.
    connections: tokio::sync::Mutex<Vec<Weak<Connection>>>,
    pub(super) memory: Mutex<Memory>,
}

pub(super) struct Memory {
    /// The earliest time for the next CONNECT.
    pub(super) connect_at: Instant,
    /// When the broker has last accepted a CONNECT only without user properties.
    pub(super) refused_properties_at: Option<Instant>,
    /// The sources that have yet to learn that the broker has lost the session.
    unaware: BTreeSet<LinkName>,
    /// The subscriptions of the sources in the last plan.
    sources: BTreeMap<LinkName, Vec<String>>,
    /// The subscriptions that removed sources have left in the session.
    abandoned: Vec<String>,
}

impl std::fmt::Debug for Connections {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Connections")
    }
}

impl Connections {
    pub(super) fn identifier_of(&self, link: &Link) -> Arc<Identifier> {
        let (mut all, now) = (self.0.lock(), Instant::now());
        all.retain(|one| Arc::strong_count(one) > 1 || one.memory.lock().connect_at + MEMORY_TIME > now);
        let is_same = |one: &&Arc<Identifier>| one.client_id == link.client_id && one.url.is_same(&link.url);
        all.iter().find(is_same).cloned().unwrap_or_else(|| {
            let new = Arc::new(Identifier {
                url: link.url.clone(),
                client_id: link.client_id.clone(),
                connections: tokio::sync::Mutex::default(),
                memory: Mutex::new(Memory {
                    connect_at: now,
                    refused_properties_at: None,
                    unaware: BTreeSet::new(),
                    sources: BTreeMap::new(),
                    abandoned: Vec::new(),
                }),
            });
            all.push(Arc::clone(&new));
            new
        })
    }
}

impl Identifier {
    /// Waits until a CONNECT may be sent.
    pub(super) async fn await_turn(&self) {
        loop {
            let connect_at = self.memory.lock().connect_at;
            if Instant::now() >= connect_at {
                return;
            }
            sleep_until(connect_at).await;
        }
    }

    /// Records that the broker may be receiving a CONNECT now.
    pub(super) fn note_connect(&self) {
        self.memory.lock().connect_at = Instant::now() + CONNECT_INTERVAL;
    }

    fn adopt(&self, exchange: &mut Exchange, plan: Plan) {
        let memory = &mut *self.memory.lock();
        let former = std::mem::replace(&mut memory.sources, plan.sources.clone());
        let removed = former.into_iter().filter(|(name, _)| !plan.sources.contains_key(name));
        memory.abandoned.extend(removed.flat_map(|(_, filters)| filters));
        let is_needed = |filter: &String| plan.sources.values().any(|filters| filters.contains(filter));
        memory
            .abandoned
            .retain(|one| plan.terms.is_persistent && !is_needed(one));
        memory.abandoned.dedup();
        exchange.adopt(plan, &memory.abandoned);
    }

    /// Keeps a connection in line with the definitions of its links, which had the revisions `seen`.
    async fn watch(self: Arc<Self>, node: NodeHandle, shared: Arc<Shared>, mut seen: (u64, usize)) -> ! {
        loop {
            sleep(WATCH_INTERVAL).await;
            let definitions = node.definitions();
            if std::mem::replace(&mut seen, revisions(&definitions)) != seen {
                let (links, mut exchange) = (Links::of(&definitions), shared.exchange.lock());
                let mut members = exchange.members.values().filter_map(|member| links.get(&member.name));
                if let Some(link) = members.find(|link| link.client_id == self.client_id && link.url.is_same(&self.url))
                {
                    self.adopt(&mut exchange, Plan::of(&definitions, &links, link));
                    shared.wake.notify_one();
                }
            }
            self.inform_paused(&node, &definitions).await;
        }
    }

    /// Stores the loss of the session with the paused sources, which may resume on another node.
    async fn inform_paused(&self, node: &NodeHandle, definitions: &Definitions) {
        let unaware = self.memory.lock().unaware.clone();
        for source in unaware {
            if let LinkName::Source(name) = &source
                && let Some(row) = definitions.sources.get(name).filter(|row| row.is_paused)
            {
                let mut report = SourceKind::shown(row).1;
                report.has_lost_session = true;
                let command = SourceKind::command(name, row, JobChange::Report(row.node_id, encode(&report)));
                match node.write(command.into()).await {
                    Ok(Outcome::Done) => drop(self.memory.lock().unaware.remove(&source)),
                    _ => sleep(CONNECT_INTERVAL).await,
                }
            }
        }
    }
}

/// Changes whenever a sink or source is set or removed.
fn revisions(definitions: &Definitions) -> (u64, usize) {
    let sinks = definitions.sinks.values().map(|row| row.revision);
    let all = sinks.chain(definitions.sources.values().map(|row| row.revision));
    all.fold((0, 0), |(last, count), revision| (revision.max(last), count + 1))
}

impl Endpoint {
    /// Joins the connection of the links with this identifier, or else connects and logs in.
    ///
    /// # Errors
    /// The broker is unreachable or refuses the login; the text says what to do.
    pub(crate) async fn connect(&self) -> Result<Session, String> {
        let (name, identifier) = (&self.link.name, &self.identifier);
        let mut connections = identifier.connections.lock().await;
        let mut session = loop {
            // With outdated definitions, a sink could erase the session of a new source, or displace its own successor.
            let definitions = self.node.read().await.map_err(of_cluster)?.definitions().clone();
            let links = Links::of(&definitions);
            let is_here = |own: &&Link| own.node_id == self.node.id() && !own.is_paused;
            let own = links
                .get(name)
                .filter(|own| is_here(own) && own.has_identifier_of(&self.link));
            let own = own.ok_or_else(|| of_cluster(format!("this node no longer runs the {name}")))?;
            let plan = Plan::of(&definitions, &links, own);
            connections.retain(|connection| connection.strong_count() > 0);
            let current = connections.iter().filter_map(Weak::upgrade).find(|connection| {
                let exchange = connection.shared.exchange.lock();
                exchange.ending.is_none() && !exchange.plan.members.is_disjoint(&plan.members)
            });
            let Some(connection) = current else {
                let (connection, session) = self.start(plan, revisions(&definitions)).await?;
                connections.push(Arc::downgrade(&connection));
                break session;
            };
            if let Some(session) = self.join(&connection, plan) {
                break session;
            }
            while connection.shared.exchange.lock().ending.is_none() {
                sleep(WATCH_INTERVAL).await;
            }
        };
        if name.is_source() {
            session.ack.session_present = !identifier.memory.lock().unaware.remove(name);
        }
        Ok(session)
    }

    /// `None` if the connection must be replaced first.
    fn join(&self, connection: &Arc<Connection>, plan: Plan) -> Option<Session> {
        let mut exchange = connection.shared.exchange.lock();
        connection.shared.wake.notify_one();
        if exchange.members.values().all(|member| member.name == self.link.name) {
            exchange.end(RENEWED.to_owned().into());
        }
        self.identifier.adopt(&mut exchange, plan);
        let is_usable = exchange.ending.is_none() && exchange.renew_at.is_none();
        is_usable.then(|| connection.join(&mut exchange, &self.link.name))
    }

    async fn start(&self, plan: Plan, seen: (u64, usize)) -> Result<(Arc<Connection>, Session), String> {
        let wire = self.log_in(&plan.terms).await?;
        if !wire.ack.session_present {
            let mut memory = self.identifier.memory.lock();
            memory.unaware = plan.sources.keys().cloned().collect();
            memory.abandoned.clear();
            memory.sources.clear();
        }
        let mut exchange = Exchange::new(plan.clone(), wire.version(), &wire.ack, self.node.job_memory());
        plan.terms
            .will
            .iter()
            .for_each(|will| exchange.announce(will, &wire.ack));
        self.identifier.adopt(&mut exchange, plan);
        let shared = Shared::new(exchange);
        let watch = Arc::clone(&self.identifier).watch(Arc::clone(&self.node), Arc::clone(&shared), seen);
        Ok(Connection::start(wire, shared, &self.link.name, watch))
    }
}
