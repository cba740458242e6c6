//! Counts the bodies of all requests and responses against the [budgets](banyan_budget) of the node. Streams count their
//! chunks themselves ([`super::respond::stream`]).

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::{Body, BodyDataStream, HttpBody};
use axum::extract::Request;
use axum::http::header::CONTENT_ENCODING;
use axum::http::{HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use banyan_api::problem::ProblemKind;
use banyan_budget::{Budget, Budgets, Busy, Reservation, SMALL_BYTES_MAX, TINY_BYTES_MAX, TransferPace, WAIT_MAX};
use bytes::Bytes;
use futures_util::{StreamExt, stream};
use hyper::body::{Frame, SizeHint};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout, timeout_at};

use super::Http;
use super::connection::activity::Activity;
use super::layers::Endpoint;
use super::respond::problem::{Answer, Failure};

/// Most bytes of one request body that a route keeps in memory: a packet, or a spool before it continues in a file.
const BODY_BYTES_MAX: usize = 8 * 1024 * 1024;

/// Largest factor by which gzip expands.
const INFLATION_MAX: usize = 1032;

/// Time for which a repeated request keeps the room for its response. A long poll may wait much longer.
const REPETITION_TIME_MAX: Duration = Duration::from_secs(3);

/// Without it nginx holds the chunks of a stream back until its buffer is full.
const X_ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// In the extensions of a response: the size of a whole body that is sent as a stream.
#[derive(Clone, Copy)]
pub(super) struct WholeBytes(pub(super) usize);

/// In the extensions of HTTP/2 requests: lets one request of their connection wait for the input budget. Several unread
/// bodies would fill the window of the connection, and so stall the bodies that are being read.
#[derive(Clone)]
pub(super) struct WaitingPlace(Arc<Semaphore>);

impl Default for WaitingPlace {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(1)))
    }
}

/// Calls the route.
pub(super) async fn apply(http: &Http, request: Request, endpoint: &Endpoint) -> Response {
    let budgets = http.service.budgets();
    if let Some(activity) = request.extensions().get::<Activity>() {
        activity.share(budgets);
    }
    let answer = match request.method().is_safe() && request.body().is_end_stream() {
        true => repeat_until_room(http, request, endpoint).await,
        false => Box::pin(call_once(http, request, endpoint)).await,
    };
    let mut response = answer.into_response();
    if response.body().size_hint().exact().is_none() {
        let no = HeaderValue::from_static("no");
        response.headers_mut().insert(X_ACCEL_BUFFERING, no);
    }
    response
}

/// Answers a read. A response without room is discarded, so that the request waits without it, and is made again.
async fn repeat_until_room(http: &Http, request: Request, endpoint: &Endpoint) -> Answer {
    let output = &http.service.budgets().output;
    let (parts, _) = request.into_parts();
    let (mut deadline, mut room) = (None, None::<Reservation>);
    loop {
        let mut responding = pin!(endpoint.respond(http, Request::from_parts(parts.clone(), Body::empty())));
        let response = match room.is_some() {
            true => match Box::pin(timeout(REPETITION_TIME_MAX, &mut responding)).await {
                Ok(response) => response,
                Err(_) => {
                    room = None;
                    responding.await
                }
            },
            false => responding.await,
        };
        let Some(bytes) = counted_bytes(&response) else {
            return Ok(response);
        };
        if let Some(reservation) = output.try_reserve_with(bytes, room.take()) {
            return Ok(reserved(response, reservation));
        }
        drop(response);
        let deadline = *deadline.get_or_insert_with(|| Instant::now() + WAIT_MAX);
        room = Some(
            Box::pin(timeout_at(deadline, output.reserve(bytes)))
                .await
                .map_err(|_| Busy)?,
        );
    }
}

/// Answers a request that has a body or an effect. The body counts until the route has responded.
async fn call_once(http: &Http, request: Request, endpoint: &Endpoint) -> Answer {
    let Budgets { input, output, .. } = &**http.service.budgets();
    let (request, progress) = Upload::wrap(request, input);
    let response = endpoint.respond(http, request).await;
    if let Some(failure) = progress.and_then(|progress| progress.lock().failure.take()) {
        return Err(failure);
    }
    let Some(bytes) = counted_bytes(&response) else {
        return Ok(response);
    };
    let reservation = output.try_reserve_urgently(bytes).ok_or_else(|| {
        Failure::new(
            ProblemKind::OutcomeUnknown,
            "The request was processed, but its response was discarded: this node has too many responses that clients do \
             not read. Repeat it if it only reads or has an Idempotency-Key; otherwise read the topics to see its effect.",
        )
    })?;
    Ok(reserved(response, reservation))
}

/// The size of the body; `None` if it is tiny or a stream.
fn counted_bytes(response: &Response) -> Option<usize> {
    let exact = response.body().size_hint().exact().map(|bytes| bytes as usize);
    let bytes = exact.or_else(|| response.extensions().get().map(|WholeBytes(bytes)| *bytes));
    bytes.filter(|bytes| *bytes > TINY_BYTES_MAX)
}

fn reserved(response: Response, reservation: Reservation) -> Response {
    let reservation = Arc::new(reservation);
    response.map(|body| Body::new(ReservedBody { body, reservation }))
}

/// Returns `data`, which keeps `companion` alive until its last part is dropped.
pub(super) fn keeping(data: impl AsRef<[u8]> + Send + 'static, companion: impl Send + 'static) -> Bytes {
    struct Owner<D, C> {
        data: D,
        _companion: C,
    }
    impl<D: AsRef<[u8]>, C> AsRef<[u8]> for Owner<D, C> {
        fn as_ref(&self) -> &[u8] {
            self.data.as_ref()
        }
    }
    Bytes::from_owner(Owner {
        data,
        _companion: companion,
    })
}

/// A body that keeps its reservation until all of its data has left the node.
struct ReservedBody {
    body: Body,
    reservation: Arc<Reservation>,
}

impl HttpBody for ReservedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        frame.map_ok(|frame| frame.map_data(|data| keeping(data, Arc::clone(&self.reservation))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A request body that reserves its memory when the route begins to read it, which is after the check of credentials.
struct Upload {
    chunks: BodyDataStream,
    input: Budget,
    place: Option<WaitingPlace>,
    /// The memory that the route needs for it, as far as is known.
    needed_bytes: usize,
    /// Its `Content-Length`, or 0.
    announced_bytes: usize,
    reserved_bytes: usize,
    received_bytes: usize,
    pace: TransferPace,
    progress: Arc<Mutex<Progress>>,
}

/// The part of an [`Upload`] that outlives its body.
#[derive(Default)]
struct Progress {
    reservation: Option<Reservation>,
    /// Replaces the response of the route, which sees only a broken body.
    failure: Option<Failure>,
}

impl Upload {
    /// Replaces the body of `request`, unless it is tiny.
    fn wrap(request: Request, input: &Budget) -> (Request, Option<Arc<Mutex<Progress>>>) {
        let announced = request.body().size_hint().exact();
        let announced = announced.map(|bytes| bytes.min(BODY_BYTES_MAX as u64) as usize);
        let needed_bytes = match request.headers().contains_key(CONTENT_ENCODING) {
            true => announced.map_or(BODY_BYTES_MAX, |bytes| bytes.saturating_mul(INFLATION_MAX)),
            false => announced.unwrap_or(SMALL_BYTES_MAX),
        };
        if needed_bytes <= TINY_BYTES_MAX {
            return (request, None);
        }
        let (place, progress) = (request.extensions().get().cloned(), Arc::default());
        let request = request.map(|body| {
            let upload = Self {
                chunks: body.into_data_stream(),
                input: input.clone(),
                place,
                needed_bytes: needed_bytes.min(BODY_BYTES_MAX),
                announced_bytes: announced.unwrap_or(0),
                reserved_bytes: 0,
                received_bytes: 0,
                pace: TransferPace::start(),
                progress: Arc::clone(&progress),
            };
            Body::from_stream(stream::unfold(Some(upload), Self::next_item))
        });
        (request, Some(progress))
    }

    async fn next_item(upload: Option<Self>) -> Option<(Result<Bytes, axum::Error>, Option<Self>)> {
        let mut upload = upload?;
        match upload.next_chunk().await {
            Ok(chunk) => Some((chunk?, Some(upload))),
            Err(failure) => {
                upload.progress.lock().failure = Some(failure);
                Some((Err(axum::Error::new("the body was refused")), None))
            }
        }
    }

    async fn next_chunk(&mut self) -> Result<Option<Result<Bytes, axum::Error>>, Failure> {
        if self.reserved_bytes < self.needed_bytes {
            let reservation = self.reserve().await?;
            self.progress.lock().reservation = Some(reservation);
            (self.reserved_bytes, self.pace) = (self.needed_bytes, TransferPace::start());
        }
        loop {
            let received = timeout_at(self.pace.deadline(), self.chunks.next()).await;
            match &received {
                Ok(Some(Ok(chunk))) => {
                    self.pace.moved(chunk.len());
                    self.received_bytes += chunk.len();
                }
                Ok(None | Some(Err(_))) => return Ok(received.ok().flatten()),
                Err(_) => {}
            }
            if self.received_bytes > self.reserved_bytes {
                self.needed_bytes = BODY_BYTES_MAX;
            }
            // A body that is compressed, or of unknown length, reserves far more than it transfers.
            let size = self.announced_bytes.max(self.received_bytes).max(SMALL_BYTES_MAX);
            if self.pace.is_stalled(size.min(self.reserved_bytes)) && self.input.is_contended() {
                let detail = "The body arrived too slowly while other clients waited to send theirs. Send it again.";
                return Err(Failure::new(ProblemKind::RequestTimeout, detail));
            }
            if let Ok(chunk) = received {
                return Ok(chunk);
            }
        }
    }

    fn reserve(&self) -> impl Future<Output = Result<Reservation, Busy>> + use<> {
        let (input, place, bytes) = (self.input.clone(), self.place.clone(), self.needed_bytes);
        async move {
            if let Some(reservation) = input.try_reserve(bytes) {
                return Ok(reservation);
            }
            let place = place.map(|WaitingPlace(place)| place.try_acquire_owned());
            let _place = place.transpose().map_err(|_| Busy)?;
            timeout(WAIT_MAX, input.reserve(bytes)).await.map_err(|_| Busy)
        }
    }
}
