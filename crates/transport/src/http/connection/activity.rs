//! Detects connections that are idle or stalled, where hyper has no timeout: before the first request, with HTTP/2,
//! and while other clients wait for the memory of their responses.
//!
//! Only requests and the data of responses count as activity. PING and SETTINGS frames do not keep a connection open.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use banyan_budget::{Budgets, TransferPace};
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, SetOnce};
use tokio::time::Instant;

/// Longest time for which data waits while the client accepts none.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Responses are passed on in pieces of this size, so that the progress of a slow client is visible, bytes.
const PIECE_BYTES: usize = 16 * 1024;

/// The activity of one connection; cheap to clone.
#[derive(Clone)]
pub(crate) struct Activity(Arc<Shared>);

struct Shared {
    inner: Mutex<Inner>,
    /// Set by the first request.
    budgets: SetOnce<Arc<Budgets>>,
}

struct Inner {
    is_http1: bool,
    requests: usize,
    unsent_pieces: usize,
    /// Size of the frames of bodies that are not sent completely.
    held_bytes: usize,
    /// Bytes sent since the last check of the pace.
    sent_bytes: usize,
    /// Start of the present wait: for a request, or for the client to accept a piece.
    since: Instant,
}

impl Activity {
    pub(crate) fn new() -> Self {
        let inner = Inner {
            is_http1: false,
            requests: 0,
            unsent_pieces: 0,
            held_bytes: 0,
            sent_bytes: 0,
            since: Instant::now(),
        };
        Self(Arc::new(Shared {
            inner: Mutex::new(inner),
            budgets: SetOnce::new(),
        }))
    }

    /// Notes that the responses of the connection count against `budgets`.
    pub(crate) fn share(&self, budgets: &Arc<Budgets>) {
        if !self.0.budgets.initialized() {
            let _ = self.0.budgets.set(Arc::clone(budgets));
        }
    }

    /// Completes when the client at `address` reads too slowly while the output budget is contended.
    pub(crate) async fn stalled(&self, address: SocketAddr) {
        let budgets = self.0.budgets.wait().await;
        loop {
            budgets.output.contended().await;
            self.0.inner.lock().sent_bytes = 0;
            let mut pace = TransferPace::start();
            loop {
                tokio::time::sleep_until(pace.deadline()).await;
                let mut inner = self.0.inner.lock();
                pace.moved(std::mem::take(&mut inner.sent_bytes));
                if inner.held_bytes == 0 || !budgets.output.is_contended() {
                    break;
                }
                if pace.is_stalled(inner.held_bytes) {
                    return budgets.log_stalled(address, "output");
                }
            }
        }
    }

    /// Leaves the connection to the timeouts of hyper.
    pub(crate) fn set_http1(&self) {
        self.0.inner.lock().is_http1 = true;
    }

    /// Registers a request, which holds `stream_permit` until its response is sent.
    pub(crate) fn begin(&self, stream_permit: Option<OwnedSemaphorePermit>) -> OpenRequest {
        self.0.inner.lock().requests += 1;
        OpenRequest {
            activity: self.clone(),
            _stream_permit: stream_permit,
        }
    }

    /// Completes when the connection has had no request for `idle_timeout`, or has stalled.
    pub(crate) async fn ceased(&self, idle_timeout: Duration) {
        loop {
            let now = Instant::now();
            let deadline = match *self.0.inner.lock() {
                Inner { is_http1: true, .. } => break,
                Inner { requests: 0, since, .. } => since + idle_timeout,
                Inner { unsent_pieces: 0, .. } => now + idle_timeout,
                Inner { since, .. } => since + STALL_TIMEOUT,
            };
            if deadline <= now {
                return;
            }
            tokio::time::sleep_until(deadline.min(now + idle_timeout)).await;
        }
        std::future::pending::<()>().await;
    }
}

/// A request whose response is not sent completely.
pub(crate) struct OpenRequest {
    activity: Activity,
    _stream_permit: Option<OwnedSemaphorePermit>,
}

impl OpenRequest {
    /// Keeps the request open until all of `body` is sent or discarded.
    pub(crate) fn until_sent(self, body: Body) -> Body {
        Body::new(TrackedBody {
            body,
            rest: Bytes::new(),
            held: None,
            request: Arc::new(self),
        })
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        let mut activity = self.activity.0.inner.lock();
        activity.requests -= 1;
        if activity.requests == 0 {
            activity.since = Instant::now();
        }
    }
}

/// Counts a frame of a body as held: each of its pieces keeps the memory of all.
struct HeldFrame {
    bytes: usize,
    activity: Activity,
}

impl HeldFrame {
    fn new(bytes: usize, activity: &Activity) -> Arc<Self> {
        activity.0.inner.lock().held_bytes += bytes;
        let activity = activity.clone();
        Arc::new(Self { bytes, activity })
    }
}

impl Drop for HeldFrame {
    fn drop(&mut self) {
        self.activity.0.inner.lock().held_bytes -= self.bytes;
    }
}

/// Data of a response. It can outlive its body in the send buffer, and is dropped when it is written to the socket.
struct Piece {
    bytes: Bytes,
    request: Arc<OpenRequest>,
    _frame: Arc<HeldFrame>,
}

impl Piece {
    fn new(bytes: Bytes, request: &Arc<OpenRequest>, frame: Arc<HeldFrame>) -> Self {
        let mut activity = request.activity.0.inner.lock();
        if activity.unsent_pieces == 0 {
            activity.since = Instant::now();
        }
        activity.unsent_pieces += 1;
        Self {
            bytes,
            request: Arc::clone(request),
            _frame: frame,
        }
    }
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        let mut activity = self.request.activity.0.inner.lock();
        activity.unsent_pieces -= 1;
        activity.sent_bytes += self.bytes.len();
        activity.since = Instant::now();
    }
}

/// A body as a sequence of [`Piece`]s.
struct TrackedBody {
    body: Body,
    /// The remainder of the last frame of `body`.
    rest: Bytes,
    held: Option<Arc<HeldFrame>>,
    request: Arc<OpenRequest>,
}

impl HttpBody for TrackedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self {
            body,
            rest,
            held,
            request,
        } = &mut *self;
        if rest.is_empty() {
            match ready!(Pin::new(body).poll_frame(context)) {
                Some(Ok(frame)) if frame.is_data() => *rest = frame.into_data().unwrap_or_default(),
                other => return Poll::Ready(other),
            }
        }
        let frame = held
            .take()
            .unwrap_or_else(|| HeldFrame::new(rest.len(), &request.activity));
        let bytes = match rest.len() > PIECE_BYTES {
            true => {
                *held = Some(Arc::clone(&frame));
                rest.split_to(PIECE_BYTES)
            }
            false => std::mem::take(rest),
        };
        Poll::Ready(Some(Ok(Frame::data(Bytes::from_owner(Piece::new(
            bytes, request, frame,
        ))))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let unread = self.body.size_hint().exact();
        unread.map_or_else(SizeHint::new, |unread| {
            SizeHint::with_exact(unread + self.rest.len() as u64)
        })
    }
}
