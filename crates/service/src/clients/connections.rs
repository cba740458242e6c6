//! The open MQTT connections of all members, for operators. The replicated state has neither their addresses and counters, nor the
//! subscriptions of sessions that end with their connection: only the node of each has these.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use banyan_api::session::{Connection, Subscription};
use banyan_broker::{Broker, Outbox};
use banyan_consensus::Replica;
use banyan_core::keyspace::LiveConnection;
use banyan_mqtt::ProtocolVersion;
use banyan_peer::{Codec, Peers, Request, kinds};
use banyan_runtime::blocking;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::clients::selector::Selector;
use crate::cluster::survey::survey;
use crate::layers::Layers;

/// Limits the response about one connection, which can have thousands of long filters. Bytes.
const FILTER_BYTES_MAX: usize = 512 * 1024;

pub(crate) const CONNECTIONS: Request<Search, Vec<Found>> = Request::new(kinds::CONNECTIONS, Codec::JSON, Codec::JSON);

/// The connections that an operator wants to see.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Search {
    /// The connection with this fence, with its subscriptions.
    One(u64),
    /// The connections with these fences.
    Some(Vec<u64>),
    /// The first `limit` of those that are selected.
    Selected {
        selector: Selector,
        order: Order,
        limit: usize,
    },
}

/// The order of connections.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Order {
    /// The order of client identifiers, after this one.
    After(Option<String>),
    /// The highest rate first.
    Rate,
}

/// One connection.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Found {
    /// The fence of the connection.
    pub fence: u64,
    /// The qualified client identifier.
    pub client_id: String,
    /// The client and its traffic.
    pub connection: Connection,
    /// The number of its messages without an acknowledgement.
    pub in_flight: u16,
    /// The number of its subscriptions that the replicated state lacks.
    pub unstored_count: usize,
    /// The unstored subscriptions, if only this connection was requested.
    pub unstored: Vec<Subscription>,
}

/// The connections at all members.
pub struct Connections {
    replica: Arc<Replica>,
    peers: Peers,
    broker: Arc<Broker>,
    /// One search of this node's connections at a time.
    permit: Arc<Semaphore>,
}

impl Connections {
    pub(crate) fn new(layers: &Layers) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            broker: Arc::clone(&layers.broker),
            permit: Arc::new(Semaphore::new(1)),
        }
    }

    /// `connection` with its subscriptions; `None` if its node does not answer, or it has ended.
    pub async fn one(&self, connection: LiveConnection) -> Option<Found> {
        let search = Search::One(connection.fence);
        self.find(&search, |id| id == connection.node_id).await.0.pop()
    }

    /// `connections` by fence, and the members that do not answer.
    pub async fn some(&self, connections: &[LiveConnection]) -> (BTreeMap<u64, Found>, Vec<u64>) {
        let nodes: BTreeSet<_> = connections.iter().map(|connection| connection.node_id).collect();
        let search = Search::Some(connections.iter().map(|connection| connection.fence).collect());
        let (found, silent) = self.find(&search, |id| nodes.contains(&id)).await;
        (found.into_iter().map(|found| (found.fence, found)).collect(), silent)
    }

    /// The first `limit` connections of `selector`, and the members that do not answer.
    pub async fn selected(&self, selector: &Selector, order: Order, limit: usize) -> (Vec<Found>, Vec<u64>) {
        let search = Search::Selected {
            selector: selector.clone(),
            order: order.clone(),
            limit,
        };
        let (mut found, silent) = self.find(&search, |_| true).await;
        sort(&mut found, &order, |found| {
            (found.connection.rate, found.client_id.as_bytes())
        });
        found.truncate(limit);
        (found, silent)
    }

    async fn find(&self, search: &Search, wanted: impl Fn(u64) -> bool) -> (Vec<Found>, Vec<u64>) {
        let here = || self.find_here(search.clone());
        let survey = survey(&self.replica, &self.peers, || CONNECTIONS, search, wanted, here).await;
        (survey.answers.concat(), survey.silent)
    }

    pub(crate) async fn find_here(&self, search: Search) -> Vec<Found> {
        let permit = Arc::clone(&self.permit).acquire_owned().await;
        let broker = Arc::clone(&self.broker);
        let now = Instant::now();
        blocking::run(move || {
            // The work continues if its request is cancelled.
            let _permit = permit;
            let by_fence = |fence: &u64| broker.connection(*fence);
            let outboxes = match &search {
                Search::One(fence) => Vec::from_iter(by_fence(fence)),
                Search::Some(fences) => fences.iter().filter_map(by_fence).collect(),
                Search::Selected { selector, order, limit } => select(&broker, selector, order, *limit, now),
            };
            let with_subscriptions = matches!(search, Search::One(_));
            let describe = |outbox: &Arc<Outbox>| describe(&broker, outbox, with_subscriptions, now);
            outboxes.iter().filter_map(describe).collect()
        })
        .await
    }
}

fn select(broker: &Broker, selector: &Selector, order: &Order, limit: usize, now: Instant) -> Vec<Arc<Outbox>> {
    let rate_if_selected = |outbox: &Outbox| {
        let is_next = !matches!(order, Order::After(Some(after)) if outbox.client_id() <= after.as_bytes());
        let is_named = is_next && selector.names(outbox.client_id(), outbox.access().user().as_deref());
        let activity = outbox.activity();
        (is_named && selector.locates(Some(activity.client?.address.ip()))).then(|| activity.rate(now))
    };
    let connections = broker.connections().into_iter();
    let mut selected: Vec<_> = connections
        .filter_map(|outbox| Some((rate_if_selected(&outbox)?, outbox)))
        .collect();
    sort(&mut selected, order, |(rate, outbox)| (*rate, outbox.client_id()));
    selected.into_iter().take(limit).map(|(_, outbox)| outbox).collect()
}

/// `key` returns the rate and the client identifier.
fn sort<T>(items: &mut [T], order: &Order, key: impl Fn(&T) -> (f64, &[u8])) {
    items.sort_unstable_by(|one, other| {
        let (rate, client_id) = key(one);
        let (other_rate, other_id) = key(other);
        match order {
            Order::After(_) => client_id.cmp(other_id),
            Order::Rate => other_rate.total_cmp(&rate).then(client_id.cmp(other_id)),
        }
    });
}

/// `None` before its CONNACK.
fn describe(broker: &Broker, outbox: &Outbox, with_subscriptions: bool, now: Instant) -> Option<Found> {
    let activity = outbox.activity();
    let client = activity.client?;
    let connection = Connection {
        address: client.address.to_string(),
        protocol: match client.version {
            ProtocolVersion::V3 => "3.1.1".to_owned(),
            ProtocolVersion::V5 => "5.0".to_owned(),
        },
        keep_alive_s: client.keep_alive_s,
        rate: (activity.rate(now) * 10.0).round() / 10.0,
        messages_received: activity.messages_received,
        messages_sent: activity.messages_sent,
        bytes_received: activity.bytes_received,
        bytes_sent: activity.bytes_sent,
        refusals: activity.refusals,
    };
    let views = activity.views.clone();
    let in_flight = activity.in_flight;
    drop(activity);
    let mut found = Found {
        fence: outbox.id(),
        client_id: String::from_utf8_lossy(outbox.client_id()).into_owned(),
        connection,
        in_flight,
        unstored_count: 0,
        unstored: Vec::new(),
    };
    if !outbox.is_persistent() {
        found.unstored_count = views.len() + broker.subscription_count_of(outbox);
        if with_subscriptions {
            let mut bytes = 0;
            for (filter, options) in views.into_iter().chain(broker.subscriptions_of(outbox)) {
                bytes += filter.as_str().len();
                if bytes > FILTER_BYTES_MAX {
                    break;
                }
                found.unstored.push(Subscription {
                    filter: filter.as_str().to_owned(),
                    qos: options.qos as u8,
                    no_local: options.no_local,
                    retain_as_published: options.retain_as_published,
                    latest: options.latest,
                    subscription_id: options.subscription_id,
                    replaying: false,
                });
            }
        }
    }
    Some(found)
}
