//! Pipelined replication: the leader sends requests without waiting for responses; the follower processes and answers
//! them in order.

use std::collections::VecDeque;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use banyan_peer::{Channel, PeerStream, Peers, StreamReceiver};
use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use openraft::Raft;
use openraft::errors::RPCError;
use openraft::raft::AppendResult;
use openraft::storage::RaftStateMachine;
use tokio::time::{Instant, Sleep};

use super::backlog::Backlog;
use super::{network_error, speaks_for_itself};
use crate::format::{self, decode_append, encode_append};
use crate::types::{AppendEntriesRequest, NodeId, TypeConfig};

/// Maximum number of unanswered requests of a stream.
const REQUESTS_IN_FLIGHT_MAX: usize = 64;
/// No further request is sent while this many bytes are unanswered. A follower holds at most this and one more request,
/// which a stream's buffer can hold.
const BYTES_IN_FLIGHT_MAX: usize = 8 * 1024 * 1024;
const _: () = assert!(
    BYTES_IN_FLIGHT_MAX + banyan_core::limits::PEER_FRAME_BYTES_MAX < banyan_peer::STREAM_QUEUE_BYTES_MAX,
    "a full window must not overrun the follower"
);
/// A follower without any response for this long is stuck, unless the requests are still on their way: the stream is closed and
/// replication starts again.
const STALL_MAX: Duration = Duration::from_secs(10);
/// Interval at which their arrival is checked then.
const ARRIVAL_INTERVAL: Duration = Duration::from_secs(1);

/// The leader's side: a stream of responses that, while it is polled, sends the requests of `input`.
///
/// All work happens inside of `poll_next`, so that nothing that outlives the stream takes a request from `input`:
/// openraft would regard it as sent.
pub(super) struct AppendStream<S> {
    input: Option<S>,
    stream: PeerStream,
    peers: Peers,
    follower: NodeId,
    /// Size of each unanswered request.
    in_flight: VecDeque<usize>,
    in_flight_bytes: usize,
    /// The beginning of the wait for the next response.
    waiting_since: Instant,
    /// Active while requests are unanswered.
    stall: Pin<Box<Sleep>>,
    finished: bool,
}

type Item = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>;

impl<S: Stream<Item = AppendEntriesRequest> + Unpin> AppendStream<S> {
    pub(super) fn new(input: S, stream: PeerStream, peers: Peers, follower: NodeId) -> Self {
        Self {
            input: Some(input),
            stream,
            peers,
            follower,
            waiting_since: Instant::now(),
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            stall: Box::pin(tokio::time::sleep(STALL_MAX)),
            finished: false,
        }
    }

    /// Sends available requests as far as the window allows.
    fn send(&mut self, context: &mut Context<'_>) -> Result<(), RPCError<TypeConfig>> {
        while self.in_flight.len() < REQUESTS_IN_FLIGHT_MAX && self.in_flight_bytes < BYTES_IN_FLIGHT_MAX {
            let Some(input) = &mut self.input else {
                return Ok(());
            };
            match input.poll_next_unpin(context) {
                Poll::Pending => return Ok(()),
                Poll::Ready(None) => self.input = None,
                Poll::Ready(Some(request)) => {
                    let body = encode_append(&request);
                    let bytes = body.len();
                    self.stream.sender.send(body).map_err(|error| network_error(&error))?;
                    if self.in_flight.is_empty() {
                        self.begin_wait();
                    }
                    self.in_flight.push_back(bytes);
                    self.in_flight_bytes += bytes;
                }
            }
        }
        Ok(())
    }

    fn begin_wait(&mut self) {
        self.waiting_since = Instant::now();
        self.stall.as_mut().reset(self.waiting_since + STALL_MAX);
    }

    /// Processes one response.
    fn on_response(&mut self, response: &Bytes) -> Item {
        let Some(bytes) = self.in_flight.pop_front() else {
            return Err(network_error(&"the follower answered an unknown request"));
        };
        self.in_flight_bytes -= bytes;
        self.begin_wait();
        let result: AppendResult<TypeConfig> = format::decode(response).map_err(|error| network_error(&error))?;
        // After a conflict or a higher vote, later requests are not answered.
        self.finished = result.is_err();
        Ok(result)
    }

    fn advance(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Result<Option<AppendResult<TypeConfig>>, RPCError<TypeConfig>>> {
        self.send(context)?;
        if self.input.is_none() && self.in_flight.is_empty() {
            return Poll::Ready(Ok(None));
        }
        match self.stream.receiver.poll_recv(context) {
            Poll::Ready(Some(Ok(response))) => return Poll::Ready(self.on_response(&response).map(Some)),
            Poll::Ready(Some(Err(error))) => return Poll::Ready(Err(network_error(&error))),
            Poll::Ready(None) => return Poll::Ready(Err(network_error(&"the follower has closed the stream"))),
            Poll::Pending if self.in_flight.is_empty() => return Poll::Pending,
            Poll::Pending => {}
        }
        loop {
            ready!(self.stall.as_mut().poll(context));
            // A ping that was sent well after the request proves that the follower has had time for it.
            if self.peers.received_until(self.follower, Channel::Append) >= Some(self.waiting_since + STALL_MAX / 2) {
                return Poll::Ready(Err(network_error(&"the follower is stuck")));
            }
            self.stall.as_mut().reset(Instant::now() + ARRIVAL_INTERVAL);
        }
    }
}

impl<S: Stream<Item = AppendEntriesRequest> + Unpin> Stream for AppendStream<S> {
    type Item = Item;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Item>> {
        let this = self.get_mut();
        if this.finished {
            return Poll::Ready(None);
        }
        this.advance(context).map(|outcome| {
            this.finished |= !matches!(outcome, Ok(Some(_)));
            outcome.transpose()
        })
    }
}

/// The follower's side: passes requests to `raft` until one side ends the stream.
pub(super) async fn serve<SM>(raft: Raft<TypeConfig, SM>, from: u64, stream: PeerStream, backlog: Backlog<SM>)
where
    SM: RaftStateMachine<TypeConfig>,
{
    let mut results = pin!(raft.stream_append(requests(from, stream.receiver, backlog)));
    while let Some(result) = results.next().await {
        let result = match result {
            Ok(result) => result,
            Err(fatal) => return stream.sender.fail(&fatal.to_string()),
        };
        if stream.sender.send(format::encode(&result)).is_err() {
            return;
        }
    }
}

/// The requests of a stream, up to its end or the first invalid one, as fast as `backlog` allows.
fn requests<SM: RaftStateMachine<TypeConfig>>(
    from: u64,
    receiver: StreamReceiver,
    backlog: Backlog<SM>,
) -> impl Stream<Item = AppendEntriesRequest> + Send + 'static {
    futures_util::stream::unfold((receiver, backlog), move |(mut receiver, mut backlog)| async move {
        let body = receiver.recv().await?.ok()?;
        // Without heartbeats the wait does not end, and the leader gives up a stream after `STALL_MAX` too.
        tokio::time::timeout(STALL_MAX, backlog.wait_for_room()).await.ok()?;
        let request = decode_append(&body).map_err(|error| error.to_string());
        match request.and_then(|request| speaks_for_itself(&request.vote, from).map(|()| request)) {
            Ok(request) => Some((request, (receiver, backlog))),
            Err(error) => {
                tracing::warn!(from, error, "refused a stream of log entries");
                None
            }
        }
    })
}
