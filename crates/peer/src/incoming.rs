//! Connections from other nodes.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use banyan_runtime::log_limit::LogLimit;
use banyan_runtime::net::{BoxStream, Listener};
use banyan_runtime::simulation;
use banyan_runtime::tasks::spawn;
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::connection::{End, Liveness, Violation};
use crate::frame::{Frame, FrameType, Status};
use crate::handshake::{HandshakeError, HandshakeRefusal, Purpose};
use crate::outbox::Outbox;
use crate::round_trip::RoundTrip;
use crate::stream::StreamTable;
use crate::{Channel, ClusterIdentity, PeerError, PeerHandler, PeerNet, Progress, connection, handshake, join};

/// Maximum number of connections, including those that will be refused.
const CONNECTIONS_MAX: usize = 256;
/// Maximum number of concurrent requests per connection.
const REQUESTS_MAX: usize = 256;
/// Maximum number of concurrent join requests.
const JOINS_MAX: usize = 8;
/// Pause after a failed `accept`.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Accepts the connections of other nodes for node `local` of the cluster `identity` and passes their requests, messages
/// and streams to `handler`.
///
/// Returns after `shutdown`, when all connections are closed and no handler is called any more.
pub async fn serve(
    mut listener: Box<dyn Listener>,
    local: u64,
    identity: impl Into<ClusterIdentity>,
    net: PeerNet,
    handler: Arc<dyn PeerHandler>,
    shutdown: CancellationToken,
) {
    let shared = Arc::new(Incoming {
        local,
        identity: identity.into(),
        net,
        handler,
        shutdown: shutdown.clone(),
        current: Mutex::default(),
        connections: AtomicUsize::new(0),
        joins: Semaphore::new(JOINS_MAX),
        log: LogLimit::default(),
    });
    let tasks = TaskTracker::new();
    loop {
        let accepted = tokio::select! {
            biased;
            () = shutdown.cancelled() => break,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, peer)) => {
                let count = ConnectionCount::new(&shared);
                spawn(tasks.track_future(async move {
                    let shared = Arc::clone(&count.0);
                    tokio::select! {
                        biased;
                        () = shared.shutdown.cancelled() => {}
                        outcome = shared.answer(stream) => shared.log(&peer.address, &outcome),
                    }
                }));
            }
            Err(error) => {
                if let Some(more) = shared.log.pass() {
                    tracing::warn!(%error, more, "cannot accept peer connections");
                }
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    drop(listener);
    tasks.close();
    tasks.wait().await;
}

struct Incoming {
    local: u64,
    identity: ClusterIdentity,
    net: PeerNet,
    handler: Arc<dyn PeerHandler>,
    shutdown: CancellationToken,
    /// The connection of each channel of each node. A newer one replaces it: the node no longer uses the older one.
    current: Mutex<BTreeMap<(u64, Channel), CancellationToken>>,
    connections: AtomicUsize,
    joins: Semaphore,
    log: LogLimit,
}

struct ConnectionCount(Arc<Incoming>);

impl ConnectionCount {
    fn new(shared: &Arc<Incoming>) -> Self {
        shared.connections.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(shared))
    }
}

impl Drop for ConnectionCount {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Incoming {
    async fn answer(&self, mut stream: BoxStream) -> Result<Option<End>, HandshakeError> {
        let mut buffer = BytesMut::new();
        let full = self.connections.load(Ordering::Relaxed) > CONNECTIONS_MAX;
        let answered = handshake::answer(
            &mut stream,
            &mut buffer,
            self.local,
            &self.identity,
            &self.net,
            full,
            &*self.handler,
        );
        let (hello, proof) = answered.await?;
        let channel = match hello.purpose {
            Purpose::Channel(channel) => channel,
            Purpose::Identify => return Ok(None),
            Purpose::Join | Purpose::Founding => {
                let Ok(_permit) = self.joins.try_acquire() else {
                    return Ok(None);
                };
                return join::answer(&mut stream, &mut buffer, &hello, &proof, &*self.handler)
                    .await
                    .map(|()| None);
            }
        };
        let replaced = CancellationToken::new();
        {
            let mut current = self.current.lock();
            if let Some(older) = current.insert((hello.from, channel), replaced.clone()) {
                older.cancel();
            }
        }
        let end = tokio::select! {
            biased;
            () = replaced.cancelled() => None,
            () = self.net.outdates(&proof) => None,
            end = self.converse(hello.from, channel, stream, buffer) => Some(end),
        };
        let mut current = self.current.lock();
        if !replaced.is_cancelled() {
            current.remove(&(hello.from, channel));
        }
        Ok(end)
    }

    async fn converse(&self, from: u64, channel: Channel, stream: BoxStream, buffer: BytesMut) -> End {
        let conversation = Conversation {
            from,
            channel,
            handler: &self.handler,
            outbox: Arc::default(),
            streams: Arc::default(),
            requests: Mutex::default(),
        };
        // Only the opener measures it.
        let round_trip = RoundTrip::default();
        let take = |frame| conversation.on_frame(frame);
        tokio::select! {
            // Frames first: a new request is polled in the same turn.
            biased;
            end = connection::drive(stream, buffer, &conversation.outbox, &round_trip, Liveness::ANSWERER, take) => end,
            violation = conversation.answer_requests() => violation.into(),
        }
    }

    fn log(&self, address: &std::net::SocketAddr, outcome: &Result<Option<End>, HandshakeError>) {
        let fault: &dyn std::fmt::Display = match outcome {
            Ok(Some(end)) if end.is_fault() => end,
            // The founding reports what it waits for.
            Err(HandshakeError::Refused(HandshakeRefusal::NotFounded)) => return,
            Err(error) => error,
            Ok(_) => return,
        };
        if let Some(more) = self.log.pass() {
            tracing::warn!(%address, error = %fault, more, "peer connection closed");
        }
    }
}

/// One open connection, on the side that accepted it.
struct Conversation<'a> {
    from: u64,
    channel: Channel,
    handler: &'a Arc<dyn PeerHandler>,
    outbox: Arc<Outbox>,
    streams: Arc<StreamTable>,
    /// Only ever locked by the task of the connection.
    requests: Mutex<FuturesUnordered<BoxFuture<'static, Option<Frame>>>>,
}

impl Conversation<'_> {
    fn on_frame(&self, frame: Frame) -> Result<(), Violation> {
        match frame.frame_type {
            FrameType::Request => self.on_request(frame),
            FrameType::Message => {
                if let Some(after) = simulation::repeated_after() {
                    self.repeat(
                        after,
                        frame.kind,
                        frame.body.clone(),
                        |handler, from, channel, kind, body| {
                            handler.on_message(from, channel, kind, body);
                            Box::pin(std::future::ready(()))
                        },
                    );
                }
                self.handler.on_message(self.from, self.channel, frame.kind, frame.body);
                Ok(())
            }
            FrameType::StreamOpen => {
                let stream = self.streams.open(frame.id, &self.outbox)?;
                self.handler.on_stream(self.from, self.channel, frame.kind, stream);
                Ok(())
            }
            FrameType::StreamData | FrameType::StreamClose => self.streams.on_frame(frame),
            FrameType::Refusal => {
                let witnessed = Progress::take(&mut &frame.body[..]).ok_or(Violation::Malformed)?;
                self.handler.data_loss_check().verify(witnessed);
                Ok(())
            }
            _ => Err(Violation::OutOfPlace),
        }
    }

    fn on_request(&self, frame: Frame) -> Result<(), Violation> {
        let requests = self.requests.lock();
        if requests.len() >= REQUESTS_MAX {
            return self.respond(Frame::of(
                FrameType::Response,
                Status::Busy as u8,
                frame.id,
                Bytes::new(),
            ));
        }
        if let Some(after) = simulation::repeated_after() {
            self.repeat(
                after,
                frame.kind,
                frame.body.clone(),
                |handler, from, channel, kind, body| {
                    let answer = handler.on_request(from, channel, kind, body);
                    Box::pin(async { drop(answer.await) })
                },
            );
        }
        let answer = self.handler.on_request(self.from, self.channel, frame.kind, frame.body);
        requests.push(Box::pin(respond_in_time(
            answer,
            frame.id,
            Duration::from_millis(frame.timeout_ms.into()),
        )));
        Ok(())
    }

    /// In a simulation: delivers a received frame again `after` some time, even if the connection has ended. The
    /// response is discarded.
    fn repeat(
        &self,
        after: Duration,
        kind: u8,
        body: Bytes,
        take: fn(&dyn PeerHandler, u64, Channel, u8, Bytes) -> BoxFuture<'static, ()>,
    ) {
        let (handler, from, channel) = (Arc::clone(self.handler), self.from, self.channel);
        tokio::spawn(async move {
            tokio::time::sleep(after).await;
            take(&*handler, from, channel, kind, body).await;
        });
    }

    fn respond(&self, response: Frame) -> Result<(), Violation> {
        let id = response.id;
        match self.outbox.push(response) {
            Ok(()) | Err(PeerError::Disconnected) => Ok(()),
            Err(PeerError::TooLarge(_)) => {
                let reason = Bytes::from_static(b"the answer is too large");
                self.respond(Frame::of(FrameType::Response, Status::Failed as u8, id, reason))
            }
            Err(_) => Err(Violation::NotReading),
        }
    }

    /// Runs the pending requests and sends their responses, as long as the requesting node reads them.
    fn answer_requests(&self) -> impl Future<Output = Violation> + '_ {
        std::future::poll_fn(|context: &mut Context<'_>| {
            loop {
                let next = self.requests.lock().poll_next_unpin(context);
                match next {
                    Poll::Ready(Some(Some(response))) => {
                        if let Err(violation) = self.respond(response) {
                            return Poll::Ready(violation);
                        }
                    }
                    Poll::Ready(Some(None)) => {}
                    Poll::Ready(None) | Poll::Pending => return Poll::Pending,
                }
            }
        })
    }
}

impl Drop for Conversation<'_> {
    fn drop(&mut self) {
        self.outbox.close();
        self.streams.disconnect();
    }
}

/// The response to a request, or `None` if its deadline passed first: the requesting node no longer waits for it.
async fn respond_in_time(
    answer: BoxFuture<'static, Result<Bytes, String>>,
    id: u64,
    timeout: Duration,
) -> Option<Frame> {
    match tokio::time::timeout(timeout, answer).await {
        Ok(Ok(body)) => Some(Frame::of(FrameType::Response, Status::Ok as u8, id, body)),
        Ok(Err(reason)) => Some(Frame::of(
            FrameType::Response,
            Status::Failed as u8,
            id,
            Bytes::from(reason),
        )),
        Err(_) => None,
    }
}
