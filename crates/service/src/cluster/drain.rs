//! Draining: moves all clients and the leadership away from a node before it is stopped, so that no client is affected.
//!
//! ```text
//! serving ──► draining ──► ready to stop
//!    ▲            │              │
//!    └── undone ──┴──────────────┘         a restart also ends a drain: its state is not stored
//! ```
//!
//! A draining node is not ready, redirects new clients to other nodes, gives up the leadership, and hands its clients
//! over at a rate that the other nodes can take. It still serves HTTP requests; feeds end after a complete change and
//! continue on another node.
//!
//! [`Drain`] is the state that transports read; [`drainer`](crate::cluster::drainer) does the work. Connections learn of a drain
//! through their outbox, HTTP streams through [`Drain::begins`], and load balancers through the readiness check.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use banyan_mqtt::connection::effect::HandOver;
use banyan_mqtt::reason::ReasonCode;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Time that lists being streamed have to complete.
const LIST_GRACE: Duration = Duration::from_secs(30);

/// State of a drain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum DrainState {
    /// The node serves clients.
    #[default]
    Serving,
    /// The node is handing over its clients.
    Draining,
    /// Stopping the node affects no client.
    ReadyToStop,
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

/// A ready member that clients can be sent to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Neighbour {
    pub(crate) mqtt: String,
    pub(crate) mqtts: String,
}

/// The transport of a client, which decides the addresses it is redirected to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClientTransport {
    /// MQTT over TCP.
    Mqtt,
    /// MQTT over TLS.
    Mqtts,
    /// MQTT over WebSocket. Redirects contain no address, since clients may connect through a proxy.
    WebSocket,
}

#[derive(Debug, Clone)]
pub(crate) struct Draining {
    pub(crate) options: DrainOptions,
    pub(crate) since: Instant,
    pub(crate) neighbours: Arc<[Neighbour]>,
    pub(crate) is_ready: bool,
    /// Distinguishes this drain from later ones.
    pub(crate) number: u64,
}

/// Drain state of this node, shared by all its parts.
#[derive(Debug)]
pub struct Drain {
    pub(crate) state: watch::Sender<Option<Draining>>,
    pub(crate) streams: Arc<AtomicUsize>,
    /// Rotates the neighbour that is listed first.
    rotation: AtomicUsize,
    /// Cancelled when the node stops.
    pub(crate) stopped: CancellationToken,
}

/// A stream that a drain waits for, until dropped.
#[derive(Debug)]
pub struct Streaming(Arc<AtomicUsize>);

impl Drop for Streaming {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Default for Drain {
    fn default() -> Self {
        Self {
            state: watch::Sender::new(None),
            streams: Arc::default(),
            rotation: AtomicUsize::new(0),
            stopped: CancellationToken::new(),
        }
    }
}

impl Drain {
    /// The current state.
    #[must_use]
    pub fn state(&self) -> DrainState {
        match &*self.state.borrow() {
            None => DrainState::Serving,
            Some(draining) if draining.is_ready => DrainState::ReadyToStop,
            Some(_) => DrainState::Draining,
        }
    }

    /// Ends the work on a drain because the node stops.
    pub fn stop(&self) {
        self.stopped.cancel();
    }

    /// Whether the node is draining or drained.
    #[must_use]
    pub fn is_draining(&self) -> bool {
        self.state.borrow().is_some()
    }

    /// Completes when a drain starts.
    pub async fn begins(&self) {
        // The sender lives as long as the service.
        let _ = self.state.subscribe().wait_for(Option::is_some).await;
    }

    /// Whether the time for lists to complete has passed since the drain started.
    #[must_use]
    pub fn ends_lists(&self) -> bool {
        let state = self.state.borrow();
        state
            .as_ref()
            .is_some_and(|draining| draining.since.elapsed() > LIST_GRACE)
    }

    /// Counts a stream until the returned value is dropped.
    #[must_use]
    pub fn streaming(&self) -> Streaming {
        self.streams.fetch_add(1, Ordering::Relaxed);
        Streaming(Arc::clone(&self.streams))
    }

    /// The redirect for clients with this transport, while the node drains.
    #[must_use]
    pub fn hand_over(&self, transport: ClientTransport) -> Option<HandOver> {
        let state = self.state.borrow();
        let draining = state.as_ref()?;
        let addresses = addresses(&draining.neighbours, transport);
        let server_reference = (!addresses.is_empty()).then(|| {
            let first = self.rotation.fetch_add(1, Ordering::Relaxed) % addresses.len();
            let (before, from) = addresses.split_at(first);
            [from, before].concat().join(" ")
        });
        let reason = match draining.options.for_good {
            true => ReasonCode::ServerMoved,
            false => ReasonCode::UseAnotherServer,
        };
        Some(HandOver {
            reason,
            detail: "this node is about to stop; connect to another".to_owned(),
            server_reference,
        })
    }
}

/// The addresses of `neighbours` for clients with this transport.
pub(crate) fn addresses(neighbours: &[Neighbour], transport: ClientTransport) -> Vec<&str> {
    let addresses = neighbours.iter().map(|neighbour| match transport {
        ClientTransport::Mqtt => neighbour.mqtt.as_str(),
        ClientTransport::Mqtts => neighbour.mqtts.as_str(),
        ClientTransport::WebSocket => "",
    });
    let mut addresses: Vec<_> = addresses.filter(|address| !address.is_empty()).collect();
    // Nodes behind a load balancer advertise the same one.
    addresses.dedup();
    addresses
}
