//! Orders to drain a node, which any member accepts and passes on, and the reports that answer them.

use std::sync::atomic::Ordering;
use std::time::Duration;

use banyan_peer::kinds::DRAIN_REQUEST;
use banyan_peer::{Lane, PeerError};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::remaining::RemainingCluster;
use super::{ClientTransport, DrainState, addresses};
use crate::Service;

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

/// Options of a drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DrainOptions {
    /// Clients handed over per second, 0 for all at once; `None`: the setting `drain_rate`.
    pub rate: Option<u32>,
    /// The node will not return: clients are redirected permanently (0x9D).
    pub for_good: bool,
    /// Drain even if no node can take the clients, or the quorum will be lost.
    pub force: bool,
    /// Change nothing; only report what the drain would do.
    pub dry_run: bool,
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

type DrainAnswer = Result<DrainReport, DrainError>;

impl Service {
    /// Sends `order` to the member `node_id`.
    ///
    /// # Errors
    /// See [`DrainError`]. Nothing has changed then, except that an unreachable node may have received the order.
    pub async fn order_drain(&self, node_id: u64, order: DrainOrder) -> Result<DrainReport, DrainError> {
        if node_id == self.node_id() {
            return self.obey_drain(order).await;
        }
        let members = self.0.replica.members();
        if !members.iter().any(|member| member.node_id == node_id) {
            return Err(DrainError::NotAMember(node_id));
        }
        let unreachable = |why: String| DrainError::Unreachable(node_id, why);
        let body = serde_json::to_vec(&order).map_err(|error| unreachable(error.to_string()))?;
        let peers = &self.0.peers;
        let asked = peers.request(node_id, Lane::Control, DRAIN_REQUEST, body.into(), ANSWER_TIMEOUT);
        let answer = asked.await.map_err(|error| match error {
            PeerError::Failed(why) => unreachable(format!("{why}; if its version has no drain, stop it directly")),
            other => unreachable(other.to_string()),
        })?;
        serde_json::from_slice::<DrainAnswer>(&answer).map_err(|error| unreachable(error.to_string()))?
    }

    /// Answers [`DRAIN_REQUEST`].
    ///
    /// # Errors
    /// The request cannot be read.
    pub async fn answer_drain(&self, body: Bytes) -> Result<Bytes, String> {
        let order = serde_json::from_slice(&body).map_err(|error| error.to_string())?;
        let answer: DrainAnswer = self.obey_drain(order).await;
        let encoded = serde_json::to_vec(&answer).map_err(|error| error.to_string())?;
        Ok(Bytes::from(encoded))
    }

    async fn obey_drain(&self, order: DrainOrder) -> Result<DrainReport, DrainError> {
        let remaining = RemainingCluster::new(self.node_id(), &self.status().await);
        match order {
            DrainOrder::Report => {}
            DrainOrder::Undo => {
                if self.0.drain.state.send_replace(None).is_some() {
                    tracing::info!("drain undone: this node accepts clients again");
                }
            }
            DrainOrder::Drain(options) if options.dry_run => {}
            DrainOrder::Drain(options) => {
                if !options.force && !self.0.drain.is_draining() && !remaining.objections.is_empty() {
                    return Err(DrainError::Refused(remaining.objections));
                }
                self.begin_drain(options, &remaining);
            }
        }
        Ok(self.report(&remaining, order))
    }

    fn report(&self, remaining: &RemainingCluster, order: DrainOrder) -> DrainReport {
        let underway = self.0.drain.state.borrow().as_ref().map(|draining| draining.options);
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
            node_id: self.node_id(),
            state: self.0.drain.state(),
            clients: self.0.broker.client_count() as u64,
            streams: self.0.drain.streams.load(Ordering::Relaxed) as u64,
            leads: self.leads(),
            rate: self.drain_rate(&options.unwrap_or_default()),
            sends_to: sends_to(ClientTransport::Mqtt)
                .chain(sends_to(ClientTransport::Mqtts))
                .collect(),
            quorum: remaining.quorum,
            voters_left: remaining.voters_left,
            objections: remaining.objections.clone(),
        }
    }
}
