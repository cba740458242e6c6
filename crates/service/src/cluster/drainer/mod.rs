//! Orders to drain a node, which any member accepts and passes on, and the reports that answer them.
//!
//! | module | responsibility |
//! |---|---|
//! | `remaining` | the cluster without the drained node |
//! | `hand_over` | handing over the clients and the leadership |

mod hand_over;
mod remaining;

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_broker::Broker;
use banyan_consensus::Replica;
use banyan_delivery::session::Registry;
use banyan_peer::{Codec, PeerError, Peers, Request, kinds};
use banyan_runtime::random::Random;
use serde::{Deserialize, Serialize};

use self::remaining::RemainingCluster;
use crate::cluster::drain::{ClientTransport, Drain, DrainOptions, DrainState, addresses};
use crate::cluster::status::Status;
use crate::layers::Layers;

/// Time for another node's answer: it requests the status of all members first.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// A request to a node about its drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DrainOrder {
    /// Report the progress.
    Report,
    /// Start a drain.
    Drain(DrainOptions),
    /// Cancel the drain and serve clients again.
    Undo,
}

/// Progress of a drain, and the effect of stopping the node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DrainReport {
    /// Id of the node.
    pub node_id: u64,
    /// State of the drain.
    pub state: DrainState,
    /// Connected MQTT clients.
    pub clients: u64,
    /// Feeds and lists being streamed.
    pub streams: u64,
    /// Whether the node is the leader.
    pub leads: bool,
    /// Clients handed over per second; 0: all at once.
    pub rate: u32,
    /// Addresses that clients are redirected to.
    pub sends_to: Vec<String>,
    /// Voters that must agree on a write.
    pub quorum: u64,
    /// Voters that are ready after this node has stopped.
    pub voters_left: u64,
    /// Reasons against the drain.
    pub objections: Vec<String>,
}

/// The reason why a node refuses to drain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum DrainError {
    /// There is no such member.
    #[error("node {0} is not a member of the cluster")]
    NotAMember(u64),
    /// The node does not answer.
    #[error("node {0} does not answer: {1}")]
    Unreachable(u64, String),
    /// The drain would interrupt service.
    #[error("{}", .0.join("; "))]
    Refused(Vec<String>),
}

pub(crate) const DRAIN: Request<DrainOrder, Result<DrainReport, DrainError>> =
    Request::new(kinds::DRAIN, Codec::JSON, Codec::JSON);

/// Drains this node, and passes orders on to other nodes.
pub struct Drainer {
    replica: Arc<Replica>,
    peers: Peers,
    broker: Arc<Broker>,
    registry: Registry,
    random: Arc<dyn Random>,
    status: Arc<Status>,
    drain: Arc<Drain>,
    /// Clients per second; 0: all at once.
    default_rate: u32,
}

impl Drainer {
    pub(crate) fn new(layers: &Layers, status: &Arc<Status>, drain: &Arc<Drain>, default_rate: u32) -> Self {
        Self {
            replica: Arc::clone(&layers.replica),
            peers: layers.peers.clone(),
            broker: Arc::clone(&layers.broker),
            registry: layers.registry.clone(),
            random: Arc::clone(&layers.components.random),
            status: Arc::clone(status),
            drain: Arc::clone(drain),
            default_rate,
        }
    }

    /// Sends `order` to the member `node_id`.
    ///
    /// # Errors
    /// See [`DrainError`]. Nothing has changed then, except that an unreachable node may have received the order.
    pub async fn order(self: &Arc<Self>, node_id: u64, order: DrainOrder) -> Result<DrainReport, DrainError> {
        if node_id == self.replica.node_id() {
            return self.obey(order).await;
        }
        let members = self.replica.members();
        if !members.iter().any(|member| member.node_id == node_id) {
            return Err(DrainError::NotAMember(node_id));
        }
        let unreachable = |why: String| DrainError::Unreachable(node_id, why);
        let answer = DRAIN.send(&self.peers, node_id, &order, ANSWER_TIMEOUT).await;
        answer.map_err(|error| match error {
            PeerError::Failed(why) => unreachable(format!("{why}; if its version has no drain, stop it directly")),
            other => unreachable(other.to_string()),
        })?
    }

    /// Carries out an order for this node.
    pub(crate) async fn obey(self: &Arc<Self>, order: DrainOrder) -> Result<DrainReport, DrainError> {
        let remaining = RemainingCluster::new(self.replica.node_id(), &self.status.of_cluster().await);
        match order {
            DrainOrder::Report => {}
            DrainOrder::Undo => {
                if self.drain.state.send_replace(None).is_some() {
                    tracing::info!("drain undone: this node accepts clients again");
                }
            }
            DrainOrder::Drain(options) if options.dry_run => {}
            DrainOrder::Drain(options) => {
                if !options.force && !self.drain.is_draining() && !remaining.objections.is_empty() {
                    return Err(DrainError::Refused(remaining.objections));
                }
                self.begin_drain(options, &remaining);
            }
        }
        Ok(self.report(&remaining, order))
    }

    fn report(&self, remaining: &RemainingCluster, order: DrainOrder) -> DrainReport {
        let underway = self.drain.state.borrow().as_ref().map(|draining| draining.options);
        let options = match order {
            DrainOrder::Drain(options) => Some(options),
            _ => underway,
        };
        let sends_to = |transport| {
            addresses(&remaining.neighbours, transport)
                .into_iter()
                .map(str::to_owned)
        };
        DrainReport {
            node_id: self.replica.node_id(),
            state: self.drain.state(),
            clients: self.broker.client_count() as u64,
            streams: self.drain.streams.load(Ordering::Relaxed) as u64,
            leads: self.replica.is_leader(),
            rate: self.drain_rate(&options.unwrap_or_default()),
            sends_to: sends_to(ClientTransport::Mqtt)
                .chain(sends_to(ClientTransport::Mqtts))
                .collect(),
            quorum: remaining.quorum,
            voters_left: remaining.voters_left,
            objections: remaining.objections.clone(),
        }
    }

    fn drain_rate(&self, options: &DrainOptions) -> u32 {
        options.rate.unwrap_or(self.default_rate)
    }
}
