//! Communication between nodes: requests, one-way messages and streams, over TCP.
//!
//! A node opens up to four connections to each other node, one per [`Channel`], so that large transfers do not delay
//! urgent messages, and reopens them as long as the node is a peer. A connection carries the requests, messages and
//! streams of its opener; the other side uses connections of its own for its own. Each connection preserves the order.
//! Messages in flight are lost when it breaks: senders of one-way messages follow [`Peers::link_epoch`] and send again
//! what may be lost.
//!
//! | module | responsibility |
//! |---|---|
//! | `frame` | length-delimited frames with checksums |
//! | `handshake` | identity and purpose of a new connection, and whether it is accepted |
//! | `secret` | [`PeerNet`]: the proof that both sides have the same secret |
//! | `outbox` | bounded queue of frames to write |
//! | `connection` | reading and writing frames, detecting an unreachable peer |
//! | `stream` | [`PeerStream`]: messages in order in both directions |
//! | `round_trip` | measured round trip of a connection |
//! | [`DataLossCheck`] | detection of nodes that have lost their data |
//! | `duplicate` | detection of two processes under one node id |
//! | `outgoing` | connections to another node, reopened when they break |
//! | `incoming` | [`serve`]: connections from other nodes |
//! | `join` | [`Question`]: the requests of a node that is not a member yet |
//! | [`ClusterIdentity`] | the ids of this node's cluster, once it is founded |
//! | [`kinds`] | the kinds of all requests, streams and messages |
//! | [`Request`], [`wire`] | the types and encodings of a request |
//!
//! Every request has a deadline, every frame a checksum, every queue a bound in bytes. A frame that is damaged, too
//! large or unexpected closes its connection before any handler receives it.

mod connection;
mod data_loss;
mod duplicate;
mod frame;
mod handshake;
mod identity;
mod incoming;
mod join;
pub mod kinds;
mod outbox;
mod outgoing;
#[cfg(test)]
mod peer_test;
mod request;
mod round_trip;
mod secret;
mod stream;
pub mod wire;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use banyan_core::planted::{Bug, planted};
use banyan_runtime::simulation;
use banyan_runtime::simulation::FaultPoint;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use self::data_loss::NoDataLossCheck;
pub use self::data_loss::{DataLossCheck, Progress};
pub use self::frame::FrameError;
pub use self::handshake::HandshakeRefusal;
pub use self::identity::{ClusterIdentity, ClusterIds};
pub use self::incoming::serve;
pub use self::join::{JoinError, Question, Reply, Topic};
use self::outgoing::{Connection, Link, LinkContext};
pub use self::request::{Codec, Request, Response};
pub use self::secret::{PeerNet, SecretMatch};
pub use self::stream::{PeerStream, STREAM_QUEUE_BYTES_MAX, StreamReceiver, StreamSender};

/// The purpose of a connection. Channels of one pair of nodes are separate connections and do not delay each other.
///
/// Log lines and errors call it `lane`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Channel {
    /// Small and urgent: votes, heartbeats, read index, status.
    Control = 0,
    /// Log entries from the leader.
    Append = 1,
    /// Batches of an origin to the leader, their rejections, and events that bypass the log.
    Origin = 2,
    /// Snapshots.
    Snapshot = 3,
}

impl Channel {
    /// All channels.
    pub const ALL: [Self; 4] = [Self::Control, Self::Append, Self::Origin, Self::Snapshot];

    fn from_u8(byte: u8) -> Option<Self> {
        Self::ALL.get(usize::from(byte)).copied()
    }
}

/// Why a request or a stream to another node failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    /// There is no connection to the node: an attempt failed, or takes too long. Nothing was sent.
    #[error("unreachable: {0}")]
    Unreachable(String),
    /// Too many bytes are queued, or the node has too many pending requests. Nothing was done; a later attempt may
    /// succeed.
    #[error("too busy")]
    Busy,
    /// The body does not fit into a frame.
    #[error("a body of {0} bytes does not fit into a frame")]
    TooLarge(usize),
    /// The deadline passed. The node may have handled the request, or may still do so.
    #[error("no answer in time")]
    Timeout,
    /// The connection broke. The node may have handled the request.
    #[error("the connection broke")]
    Disconnected,
    /// The node's handler failed, for this reason.
    #[error("the node answered: {0}")]
    Failed(String),
    /// The node has handled the request, but its response cannot be decoded.
    #[error("invalid response: {0}")]
    InvalidResponse(wire::WireError),
}

/// Handles the requests, messages and streams of other nodes. Shared by all connections.
pub trait PeerHandler: Send + Sync + 'static {
    /// The check that decides which nodes may connect.
    fn data_loss_check(&self) -> &dyn DataLossCheck {
        &NoDataLossCheck
    }

    /// The connections through which a new process of a node is compared with the one at its address.
    fn peers(&self) -> Option<&Peers> {
        None
    }

    /// Handles a request. An `Err` reaches the requesting node as [`PeerError::Failed`].
    ///
    /// Requests of one connection run concurrently, up to a bound, on the task of the connection: long work must be
    /// spawned. The future is dropped at the deadline of the request and with its connection.
    fn on_request(&self, from: u64, channel: Channel, kind: u8, body: Bytes) -> Response;

    /// Handles a one-way message. Called in the order of sending for each connection; must not block.
    fn on_message(&self, from: u64, channel: Channel, kind: u8, body: Bytes);

    /// Handles a stream that another node opened. Must not block. Dropping the stream closes it.
    fn on_stream(&self, from: u64, channel: Channel, kind: u8, stream: PeerStream);

    /// Handles the request of a node to join the cluster ([`Topic::Join`]).
    fn on_join(&self, from: u64, body: Bytes) -> Response {
        let _ = (from, body);
        Box::pin(std::future::ready(Err(
            "this node does not accept join requests".to_owned()
        )))
    }

    /// Handles a question about the cluster of this node, from a node of any cluster or none ([`Topic::Founding`]).
    fn on_founding(&self, from: u64, body: Bytes) -> Response {
        let _ = (from, body);
        Box::pin(std::future::ready(Err("this node founds no cluster".to_owned())))
    }

    /// Whether `node` was removed from the cluster: its connections are refused.
    fn is_removed(&self, node: u64) -> bool {
        let _ = node;
        false
    }
}

/// After this a request times out if [`FaultPoint::EarlyTimeout`] is triggered.
const EARLY_TIMEOUT: Duration = Duration::from_millis(2);

/// The other nodes, as seen from this one. Clones share the connections, which are closed with the last clone.
#[derive(Clone)]
pub struct Peers(Arc<Inner>);

struct Inner {
    context: Arc<LinkContext>,
    nodes: Mutex<BTreeMap<u64, Node>>,
}

/// One other node.
struct Node {
    address: watch::Sender<Option<String>>,
    /// Opened at first use.
    links: [Option<Arc<Link>>; Channel::ALL.len()],
}

impl Default for Node {
    fn default() -> Self {
        Self {
            address: watch::Sender::new(None),
            links: Default::default(),
        }
    }
}

impl Node {
    /// The link of `channel`, started at first use.
    fn link(&mut self, context: &Arc<LinkContext>, id: u64, channel: Channel) -> Arc<Link> {
        let link = &mut self.links[channel as usize];
        Arc::clone(link.get_or_insert_with(|| Link::start(context, id, channel, self.address.subscribe())))
    }
}

impl Peers {
    /// The peers of node `local`, initially none.
    #[must_use]
    pub fn new(local: u64, identity: impl Into<ClusterIdentity>, net: PeerNet) -> Self {
        let context = Arc::new(LinkContext {
            local,
            process_id: net.random().next_u64() | 1,
            processes: Mutex::default(),
            identity: identity.into(),
            net,
            removed: watch::Sender::new(false),
            data_loss_check: OnceLock::new(),
        });
        Self(Arc::new(Inner {
            context,
            nodes: Mutex::default(),
        }))
    }

    /// The node whose peers these are.
    #[must_use]
    pub fn local(&self) -> u64 {
        self.0.context.local
    }

    /// The cluster of this node. No connection is opened until it is founded.
    #[must_use]
    pub fn identity(&self) -> &ClusterIdentity {
        &self.0.context.identity
    }

    /// Follows whether another node has reported that this one was removed from the cluster. The removal is permanent.
    #[must_use]
    pub fn removed(&self) -> watch::Receiver<bool> {
        self.0.context.removed.subscribe()
    }

    /// From now on, connections are checked for data loss with `data_loss_check`. To be called once, before the first is opened.
    pub fn set_data_loss_check(&self, data_loss_check: Arc<dyn DataLossCheck>) {
        let _ = self.0.context.data_loss_check.set(data_loss_check);
    }

    /// Sets the address (`host:port`) of `node`. A change closes the connections to the former address.
    pub fn set_address(&self, node: u64, address: String) {
        let mut nodes = self.0.nodes.lock();
        nodes.entry(node).or_default().address.send_if_modified(|known| {
            let changed = known.as_ref() != Some(&address);
            *known = Some(address);
            changed
        });
    }

    /// The address of `node`, if it is known.
    #[must_use]
    pub fn address(&self, node: u64) -> Option<String> {
        self.0
            .nodes
            .lock()
            .get(&node)
            .and_then(|node| node.address.borrow().clone())
    }

    /// Removes `node` and closes its connections.
    pub fn remove(&self, node: u64) {
        self.0.nodes.lock().remove(&node);
        self.0.context.processes.lock().remove(&node);
    }

    /// Sends a request to `to` and waits for its response, at most `timeout`; connects first if necessary. Many
    /// requests may be in flight.
    ///
    /// Cancellation: the response is discarded; the node may still handle the request.
    ///
    /// # Errors
    /// Any of [`PeerError`].
    pub async fn request(
        &self,
        to: u64,
        channel: Channel,
        kind: u8,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, PeerError> {
        let timeout = match simulation::is_triggered(FaultPoint::EarlyTimeout) {
            true => timeout.min(EARLY_TIMEOUT),
            false => timeout,
        };
        let deadline = Instant::now() + timeout;
        let connection = self.connected(to, channel, deadline).await?;
        let answer = connection.request(kind, body, deadline);
        match tokio::time::timeout_at(deadline, answer).await {
            Err(_) | Ok(Err(_)) if planted(Bug::P28) => std::future::pending().await,
            Ok(answer) => answer,
            Err(_) => Err(PeerError::Timeout),
        }
    }

    /// Sends a one-way message. Messages of one channel arrive in order, each once, while the connection is open; messages
    /// that were not delivered when it broke are lost.
    ///
    /// Returns false if the message was not queued: not connected (the link connects now), or too many bytes are queued
    /// already.
    #[must_use]
    pub fn send(&self, to: u64, channel: Channel, kind: u8, body: Bytes) -> bool {
        let Ok(link) = self.link(to, channel) else {
            return false;
        };
        link.connection()
            .is_some_and(|connection| connection.send(kind, body).is_ok())
    }

    /// Opens a stream to `to`; connects first if necessary, waiting at most `timeout`.
    ///
    /// # Errors
    /// [`PeerError::Unreachable`], [`PeerError::Busy`], or [`PeerError::Disconnected`].
    pub async fn open_stream(
        &self,
        to: u64,
        channel: Channel,
        kind: u8,
        timeout: Duration,
    ) -> Result<PeerStream, PeerError> {
        self.connected(to, channel, Instant::now() + timeout)
            .await?
            .open_stream(kind)
    }

    /// Counts the connections of a channel to the member `to`: 0 = none yet, plus one at each (re)connect. Connects if
    /// necessary.
    #[must_use]
    pub fn link_epoch(&self, to: u64, channel: Channel) -> watch::Receiver<u64> {
        self.link_to_member(to, channel).epoch()
    }

    /// Whether a connection of the channel to `to` is open now. Connects if necessary.
    #[must_use]
    pub fn is_connected(&self, to: u64, channel: Channel) -> bool {
        self.link(to, channel).is_ok_and(|link| link.connection().is_some())
    }

    /// How the secret of `to` compares with that of this node, by the open connection or the last attempt. `None` if it is unreachable for
    /// another reason, or too old for a proof. Connects if necessary.
    #[must_use]
    pub fn secret_match(&self, to: u64) -> Option<SecretMatch> {
        self.link(to, Channel::Control).ok()?.secret_match()
    }

    /// Follows whether the machine of the member `to` refuses connections: no process of the node runs there. Connects if necessary.
    #[must_use]
    pub fn refused(&self, to: u64) -> watch::Receiver<bool> {
        self.link_to_member(to, Channel::Control).refused()
    }

    /// The round trip of a small message to `to`; `None` while it is unreachable. Connects if necessary.
    #[must_use]
    pub fn round_trip(&self, to: u64) -> Option<Duration> {
        self.link(to, Channel::Control).ok()?.connection()?.round_trip()
    }

    /// The node `to` has received all that was sent on the open connection of `channel` before this time. On a fast link, that is
    /// about a second ago.
    #[must_use]
    pub fn received_until(&self, to: u64, channel: Channel) -> Option<Instant> {
        self.link(to, channel).ok()?.connection()?.received_until()
    }

    /// Returns the id of the node of this cluster that listens at `address`, within `timeout`.
    ///
    /// # Errors
    /// [`PeerError::Unreachable`], also if a node of another cluster or version listens there; [`PeerError::Timeout`].
    pub async fn identify(&self, address: &str, timeout: Duration) -> Result<u64, PeerError> {
        let asked = outgoing::identify(&self.0.context, address);
        tokio::time::timeout(timeout, asked)
            .await
            .unwrap_or(Err(PeerError::Timeout))
            .map(|welcome| welcome.node_id)
    }

    async fn connected(&self, to: u64, channel: Channel, deadline: Instant) -> Result<Arc<Connection>, PeerError> {
        let link = self.link(to, channel)?;
        match tokio::time::timeout_at(deadline, link.connected()).await {
            Ok(outcome) => outcome,
            Err(_) => Err(PeerError::Unreachable(
                link.last_error().unwrap_or_else(|| "not connected in time".to_owned()),
            )),
        }
    }

    /// The link to a node with a known address. Creates nothing for other nodes: `to` may be an invalid id from a
    /// client.
    fn link(&self, to: u64, channel: Channel) -> Result<Arc<Link>, PeerError> {
        let mut nodes = self.0.nodes.lock();
        match nodes.get_mut(&to).filter(|node| node.address.borrow().is_some()) {
            Some(node) => Ok(node.link(&self.0.context, to, channel)),
            None => Err(PeerError::Unreachable(format!("the address of node {to} is not known"))),
        }
    }

    /// The link to a member, whose address may be set later. `to` must not come from a client.
    fn link_to_member(&self, to: u64, channel: Channel) -> Arc<Link> {
        let mut nodes = self.0.nodes.lock();
        nodes.entry(to).or_default().link(&self.0.context, to, channel)
    }
}
