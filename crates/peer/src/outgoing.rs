//! Connections to another node, opened when first needed and reopened when they break.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use banyan_runtime::backoff::Backoff;
use banyan_runtime::log_limit::LogLimit;
use banyan_runtime::net::BoxStream;
use banyan_runtime::tasks::spawn;
use bytes::{Bytes, BytesMut};
use parking_lot::Mutex;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use crate::connection::{Liveness, Violation};
use crate::data_loss::{DataLossCheck, NoDataLossCheck};
use crate::frame::{Frame, FrameType, Status};
use crate::handshake::{HandshakeError, HandshakeRefusal, Hello, Purpose, Welcome};
use crate::outbox::Outbox;
use crate::round_trip::RoundTrip;
use crate::stream::{PeerStream, StreamTable};
use crate::{Channel, ClusterIdentity, PeerError, PeerNet, SecretMatch, connection, handshake};

/// Waits between failed attempts.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(25), Duration::from_millis(500));
/// Wait after a refusal, which only an operator can resolve.
const BACKOFF_REFUSED: Duration = Duration::from_secs(2);
/// A connection that was open for this long resets the backoff.
const SETTLED_AFTER: Duration = Duration::from_secs(5);

/// Shared by all links of a node.
pub(crate) struct LinkContext {
    pub(crate) local: u64,
    /// Random, and never 0.
    pub(crate) process_id: u64,
    /// The process of each other node that was last connected.
    pub(crate) processes: Mutex<BTreeMap<u64, u64>>,
    pub(crate) identity: ClusterIdentity,
    pub(crate) net: PeerNet,
    /// Whether another node has reported that this one was removed from the cluster.
    pub(crate) removed: watch::Sender<bool>,
    pub(crate) data_loss_check: OnceLock<Arc<dyn DataLossCheck>>,
}

impl LinkContext {
    fn data_loss_check(&self) -> &dyn DataLossCheck {
        self.data_loss_check
            .get()
            .map_or(&NoDataLossCheck, |data_loss_check| &**data_loss_check)
    }
}

/// The connection of one channel to one node, reopened when it breaks.
pub(crate) struct Link {
    state: watch::Sender<State>,
    epoch: watch::Sender<u64>,
    /// Whether nothing listened at the address at the last attempt.
    refused: watch::Sender<bool>,
}

#[derive(Clone, Default)]
struct State {
    connection: Option<Arc<Connection>>,
    /// Number of failed attempts.
    failures: u64,
    error: String,
    /// By the open connection, or by the last attempt.
    secret: Option<SecretMatch>,
}

impl Link {
    /// Starts to connect, and continues until the sender of `address` is dropped.
    pub(crate) fn start(
        context: &Arc<LinkContext>,
        to: u64,
        channel: Channel,
        address: watch::Receiver<Option<String>>,
    ) -> Arc<Self> {
        let link = Arc::new(Self {
            state: watch::Sender::new(State::default()),
            epoch: watch::Sender::new(0),
            refused: watch::Sender::new(false),
        });
        spawn(maintain(Arc::clone(context), Arc::clone(&link), to, channel, address));
        link
    }

    pub(crate) fn epoch(&self) -> watch::Receiver<u64> {
        self.epoch.subscribe()
    }

    pub(crate) fn refused(&self) -> watch::Receiver<bool> {
        self.refused.subscribe()
    }

    /// The current connection.
    pub(crate) fn connection(&self) -> Option<Arc<Connection>> {
        self.state.borrow().connection.clone()
    }

    /// The current connection, or else the next one, or the error of the current or next attempt.
    pub(crate) async fn connected(&self) -> Result<Arc<Connection>, PeerError> {
        let mut state = self.state.subscribe();
        let failures = state.borrow().failures;
        let outcome = state
            .wait_for(|state| state.connection.is_some() || state.failures > failures)
            .await;
        let state = outcome.map_err(|_| PeerError::Disconnected)?;
        state
            .connection
            .clone()
            .ok_or_else(|| PeerError::Unreachable(state.error.clone()))
    }

    /// The error of the last attempt, unless a connection has been open since.
    pub(crate) fn last_error(&self) -> Option<String> {
        Some(self.state.borrow().error.clone()).filter(|error| !error.is_empty())
    }

    pub(crate) fn secret_match(&self) -> Option<SecretMatch> {
        self.state.borrow().secret
    }

    fn up(&self, connection: Arc<Connection>, secret: Option<SecretMatch>) {
        self.state.send_modify(|state| {
            state.connection = Some(connection);
            state.error.clear();
            state.secret = secret;
        });
        self.refused.send_replace(false);
        self.epoch.send_modify(|epoch| *epoch += 1);
    }

    fn failed(&self, error: String, secret: Option<SecretMatch>) {
        self.state.send_modify(|state| {
            state.failures += 1;
            state.error = error;
            state.secret = secret;
        });
    }
}

/// Keeps `link` connected for as long as the node is a peer.
async fn maintain(
    context: Arc<LinkContext>,
    link: Arc<Link>,
    to: u64,
    channel: Channel,
    mut address: watch::Receiver<Option<String>>,
) {
    let mut backoff = BACKOFF;
    let log = LogLimit::fading();
    loop {
        let target = match address.wait_for(Option::is_some).await {
            Ok(known) => known.clone().unwrap_or_default(),
            Err(_) => break,
        };
        let attempt = async {
            let started = Instant::now();
            let wait = match session(&context, &link, to, channel, &target).await {
                Ok(end) => {
                    if started.elapsed() >= SETTLED_AFTER {
                        backoff.reset();
                        log.reset();
                    }
                    if let Some(more) = log.pass() {
                        tracing::warn!(peer = to, lane = ?channel, %end, more, "peer disconnected");
                    }
                    backoff.next_wait()
                }
                Err(error) => {
                    // A founder enters its cluster a moment after the first one.
                    let is_early = matches!(error, HandshakeError::Refused(HandshakeRefusal::NotFounded));
                    if !is_early && let Some(more) = log.pass() {
                        tracing::warn!(peer = to, lane = ?channel, address = target, %error, more, "peer unreachable");
                    }
                    let is_of_secret = matches!(error, HandshakeError::Refused(HandshakeRefusal::Secret));
                    link.failed(error.to_string(), is_of_secret.then_some(SecretMatch::Different));
                    link.refused.send_replace(is_refused(&error));
                    let wait = backoff.next_wait();
                    match error {
                        _ if is_early => wait,
                        HandshakeError::Refused(HandshakeRefusal::Cluster) => {
                            context.identity.note_stranger(to);
                            BACKOFF_REFUSED
                        }
                        HandshakeError::Refused(_) | HandshakeError::DataGone(_) | HandshakeError::RolledBack(_) => {
                            BACKOFF_REFUSED
                        }
                        _ => wait,
                    }
                }
            };
            // Half to one and a half times, so that nodes do not reconnect at the same time.
            let jitter = 512 + (context.net.random().next_u64() % 1024) as u32;
            tokio::time::sleep(wait * jitter / 1024).await;
        };
        tokio::select! {
            biased;
            changed = address.changed() => {
                if changed.is_err() {
                    break;
                }
                backoff.reset();
            }
            () = attempt => {}
        }
    }
    link.failed("the node is no longer a peer".to_owned(), None);
}

/// Connects once and serves the connection until it ends. Cancelling closes it.
async fn session(
    context: &LinkContext,
    link: &Link,
    to: u64,
    channel: Channel,
    address: &str,
) -> Result<connection::End, HandshakeError> {
    let hello = Hello {
        cluster_id: context.identity.founded().await.founding_id,
        from: context.local,
        process_id: context.process_id,
        to,
        purpose: Purpose::Channel(channel),
    };
    let (mut stream, mut buffer, welcome) = connect(context, address, &hello).await?;
    context.processes.lock().insert(to, welcome.process_id);
    let liveness = match channel {
        Channel::Control => connection::probe(&mut stream, &mut buffer)
            .await
            .map(|()| Liveness::PROBER)?,
        _ => Liveness::OPENER,
    };
    let connection = Arc::new(Connection::default());
    let _guard = UpGuard {
        link,
        connection: &connection,
    };
    link.up(Arc::clone(&connection), welcome.proof.secret);
    tracing::debug!(peer = to, lane = ?channel, address, "connected to a peer");
    let take = |frame| connection.on_frame(frame);
    let (outbox, round_trip) = (&connection.outbox, &connection.round_trip);
    tokio::select! {
        biased;
        () = context.net.outdates(&welcome.proof) => Err(HandshakeError::Outdated),
        end = connection::drive(stream, buffer, outbox, round_trip, liveness, take) => Ok(end),
    }
}

/// Whether nothing listens at the address.
fn is_refused(error: &HandshakeError) -> bool {
    matches!(error, HandshakeError::Io(error) if error.kind() == std::io::ErrorKind::ConnectionRefused)
}

async fn connect(
    context: &LinkContext,
    address: &str,
    hello: &Hello,
) -> Result<(BoxStream, BytesMut, Welcome), HandshakeError> {
    let mut stream = handshake::in_time(context.net.connect(address)).await?;
    let mut buffer = BytesMut::new();
    let opened = handshake::open(&mut stream, &mut buffer, hello, &context.net, context.data_loss_check()).await;
    if matches!(opened, Err(HandshakeError::Refused(HandshakeRefusal::Removed))) {
        context.removed.send_replace(true);
    }
    Ok((stream, buffer, opened?))
}

/// Returns the node that listens at `address`.
pub(crate) async fn identify(context: &LinkContext, address: &str) -> Result<Welcome, PeerError> {
    let hello = Hello {
        cluster_id: context.identity.founded().await.founding_id,
        from: context.local,
        process_id: context.process_id,
        to: 0,
        purpose: Purpose::Identify,
    };
    let (_, _, node) = connect(context, address, &hello)
        .await
        .map_err(|error| PeerError::Unreachable(error.to_string()))?;
    Ok(node)
}

/// Removes the connection from its link when it ends, for any reason, and fails its pending requests.
struct UpGuard<'a> {
    link: &'a Link,
    connection: &'a Connection,
}

impl Drop for UpGuard<'_> {
    fn drop(&mut self) {
        self.link
            .state
            .send_modify(|state| (state.connection, state.secret) = (None, None));
        self.connection.close();
    }
}

/// One open connection, on the side that opened it.
#[derive(Default)]
pub(crate) struct Connection {
    outbox: Arc<Outbox>,
    streams: Arc<StreamTable>,
    pending: Mutex<BTreeMap<u64, oneshot::Sender<Result<Bytes, PeerError>>>>,
    last_id: AtomicU64,
    round_trip: RoundTrip,
}

impl Connection {
    /// See [`RoundTrip::median`].
    pub(crate) fn round_trip(&self) -> Option<Duration> {
        self.round_trip.median()
    }

    /// See [`RoundTrip::received_until`].
    pub(crate) fn received_until(&self) -> Option<Instant> {
        self.round_trip.received_until()
    }

    /// Sends a request and waits for the response. The caller enforces `deadline`, which is sent to the other side.
    pub(crate) async fn request(&self, kind: u8, body: Bytes, deadline: Instant) -> Result<Bytes, PeerError> {
        let remaining_ms = deadline.saturating_duration_since(Instant::now()).as_millis().max(1);
        let timeout_ms = u32::try_from(remaining_ms).unwrap_or(u32::MAX);
        let id = self.next_id();
        let (sender, response) = oneshot::channel();
        self.pending.lock().insert(id, sender);
        // Also when cancelled.
        let _pending = PendingGuard { connection: self, id };
        self.outbox.push(Frame {
            frame_type: FrameType::Request,
            kind,
            id,
            timeout_ms,
            body,
        })?;
        response.await.unwrap_or(Err(PeerError::Disconnected))
    }

    pub(crate) fn send(&self, kind: u8, body: Bytes) -> Result<(), PeerError> {
        self.outbox.push(Frame::of(FrameType::Message, kind, 0, body))
    }

    pub(crate) fn open_stream(&self, kind: u8) -> Result<PeerStream, PeerError> {
        let id = self.next_id();
        let stream = self.streams.open(id, &self.outbox).map_err(|_| PeerError::Busy)?;
        self.outbox
            .push(Frame::of(FrameType::StreamOpen, kind, id, Bytes::new()))?;
        Ok(stream)
    }

    fn next_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    fn on_frame(&self, frame: Frame) -> Result<(), Violation> {
        match frame.frame_type {
            FrameType::Response => {
                let text = || String::from_utf8_lossy(&frame.body).into_owned();
                let answer = match Status::from_u8(frame.kind).ok_or(Violation::Malformed)? {
                    Status::Ok => Ok(frame.body),
                    Status::Failed => Err(PeerError::Failed(text())),
                    Status::Busy => Err(PeerError::Busy),
                };
                // The request may have been cancelled, so a response without a waiter is not a violation.
                if let Some(waiter) = self.pending.lock().remove(&frame.id) {
                    let _ = waiter.send(answer);
                }
                Ok(())
            }
            FrameType::StreamData | FrameType::StreamClose => self.streams.on_frame(frame),
            _ => Err(Violation::OutOfPlace),
        }
    }

    /// Fails all pending and all further requests.
    fn close(&self) {
        self.outbox.close();
        self.streams.disconnect();
        // Later pushes fail by themselves; dropping the senders ends the waiting.
        self.pending.lock().clear();
    }
}

struct PendingGuard<'a> {
    connection: &'a Connection,
    id: u64,
}

impl Drop for PendingGuard<'_> {
    fn drop(&mut self) {
        self.connection.pending.lock().remove(&self.id);
    }
}
