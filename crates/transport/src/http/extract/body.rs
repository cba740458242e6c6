//! Request bodies: bounded in size and time, never compressed, and always read or discarded.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use axum::http::header::{CONNECTION, CONTENT_ENCODING, CONTENT_LENGTH, EXPECT};
use axum::http::{HeaderMap, HeaderValue, Version};
use banyan_api::problem::ProblemKind;
use banyan_runtime::net::throttle::{Share, Throttle};
use bytes::{Bytes, BytesMut};
use futures_util::StreamExt;
use parking_lot::Mutex;

use crate::http::Http;
use crate::http::respond::problem::Failure;
use crate::request::failure::too_large;
use crate::request::{refuse_array, unmarked};

/// Largest part of an unwanted body that is read before the response is sent, so that the connection can be reused,
/// bytes.
const DISCARD_BYTES_MAX: u64 = 256 * 1024;

/// Longest time that the response waits for that.
const DISCARD_TIMEOUT: Duration = Duration::from_millis(100);

/// The same limits with HTTP/2. An earlier response resets the stream (RFC 9113 §8.1), and clients such as curl 7.88 then
/// report the reset instead of the response.
const HTTP2_DISCARD_BYTES_MAX: u64 = 64 * 1024 * 1024;
const HTTP2_DISCARD_TIMEOUT: Duration = Duration::from_secs(10);

/// Reads the whole body, which is at most as large as one packet.
pub(crate) async fn read(http: &Http, headers: &HeaderMap, body: Body) -> Result<Bytes, Failure> {
    read_up_to(http, headers, body, http.settings.packet_bytes_max as usize).await
}

/// As [`read`], for a body that the node parses. A value keeps its byte order mark.
pub(crate) async fn read_json(http: &Http, headers: &HeaderMap, body: Body) -> Result<Bytes, Failure> {
    let body = read(http, headers, body).await?;
    Ok(body.slice_ref(unmarked(&body)))
}

/// As [`read_json`], for a call that takes an object.
pub(crate) async fn read_object(http: &Http, headers: &HeaderMap, body: Body) -> Result<Bytes, Failure> {
    let body = read_json(http, headers, body).await?;
    refuse_array(&body)?;
    Ok(body)
}

pub(crate) async fn read_up_to(
    http: &Http,
    headers: &HeaderMap,
    body: Body,
    bytes_max: usize,
) -> Result<Bytes, Failure> {
    if headers
        .get(CONTENT_ENCODING)
        .is_some_and(|encoding| !encoding.as_bytes().eq_ignore_ascii_case(b"identity"))
    {
        return Err(Failure::new(
            ProblemKind::UnsupportedMediaType,
            "Send the body without Content-Encoding.",
        ));
    }
    let length = announced(headers).unwrap_or(0);
    if length > bytes_max as u64 {
        return Err(too_large(bytes_max));
    }
    match tokio::time::timeout(http.settings.body_timeout, collect(body, length, bytes_max)).await {
        Ok(Ok(Some(whole))) => Ok(whole),
        Ok(Ok(None)) => Err(too_large(bytes_max)),
        Ok(Err(_)) => Err(Failure::new(
            ProblemKind::InvalidBody,
            "The body is incomplete: the connection was interrupted. Send the request again.",
        )),
        Err(_) => Err(Failure::new(
            ProblemKind::RequestTimeout,
            "The body did not arrive in time. Send the request again.",
        )),
    }
}

/// The length of the body, if the client declares it.
fn announced(headers: &HeaderMap) -> Option<u64> {
    headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

/// Reads to the end of the body, buffering at most `bytes_max`; `None` if it is longer.
async fn collect(body: Body, announced: u64, bytes_max: usize) -> Result<Option<Bytes>, axum::Error> {
    let mut chunks = body.into_data_stream();
    let mut whole = BytesMut::new();
    while let Some(chunk) = chunks.next().await.transpose()? {
        if chunk.len() > bytes_max - whole.len() {
            return Ok(None);
        }
        // Only now has the body got its part of the input budget.
        whole.reserve((announced as usize).saturating_sub(whole.len()));
        whole.extend_from_slice(&chunk);
    }
    Ok(Some(whole.freeze()))
}

/// The part of a request's body that its route may leave unread.
pub(crate) struct Remainder {
    body: SharedBody,
    expects_continue: bool,
    is_http1: bool,
    share: Option<Share>,
}

impl Remainder {
    /// Shares the body with `request`, if it has one.
    pub(crate) fn watch(request: &mut Request) -> Option<Self> {
        if request.body().is_end_stream() {
            return None;
        }
        let body = SharedBody::new(std::mem::take(request.body_mut()));
        *request.body_mut() = Body::new(body.clone());
        Some(Self {
            body,
            expects_continue: request.headers().contains_key(EXPECT),
            is_http1: request.version() < Version::HTTP_2,
            share: request.extensions().get().map(Throttle::share),
        })
    }

    pub(crate) fn is_left(&self) -> bool {
        self.body.0.lock().read != Read::All
    }

    /// A short remainder is read. With a longer one the `response` announces that it is the last on this connection, and is
    /// sent while the client is still sending: [`crate::http::connection::linger`] makes sure that it arrives. With HTTP/2 more is read, and beyond
    /// that only the stream of the request is reset.
    pub(crate) async fn finish(self, response: &mut HeaderMap) {
        let Self {
            body: rest,
            expects_continue,
            is_http1,
            share,
        } = self;
        // Reading a body whose client waits for `100 Continue` would make the client send it.
        let is_held_back = expects_continue && rest.0.lock().read == Read::Nothing;
        let (bytes_max, timeout) = match is_http1 {
            true => (DISCARD_BYTES_MAX, DISCARD_TIMEOUT),
            false => (HTTP2_DISCARD_BYTES_MAX, HTTP2_DISCARD_TIMEOUT),
        };
        let is_finished = !is_held_back
            && tokio::time::timeout(timeout, discard(rest, bytes_max, share))
                .await
                .unwrap_or(false);
        if is_http1 && !is_finished {
            response.insert(CONNECTION, HeaderValue::from_static("close"));
        }
    }
}

/// Reads a body of up to `bytes_max` to its end. Returns whether the end was reached.
async fn discard(body: SharedBody, bytes_max: u64, mut share: Option<Share>) -> bool {
    if body.size_hint().lower() > bytes_max {
        return false;
    }
    let progress = Arc::clone(&body.0);
    let mut chunks = Body::new(body).into_data_stream();
    let mut bytes = 0;
    while bytes <= bytes_max {
        match progress.lock().read {
            Read::Nothing | Read::Some => {}
            Read::All => return true,
            Read::Broken => return false,
        }
        if let Some(Ok(chunk)) = chunks.next().await {
            bytes += chunk.len() as u64;
            if let Some(share) = &mut share {
                share.spend(chunk.len());
                poll_fn(|cx| share.poll_ready(cx)).await;
            }
        }
    }
    false
}

/// A body that the route reads and whose remainder [`finish`] may read.
#[derive(Clone)]
struct SharedBody(Arc<Mutex<PartialBody>>);

struct PartialBody {
    body: Body,
    read: Read,
}

/// How much of a body was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Read {
    /// Not read yet.
    Nothing,
    Some,
    All,
    /// Reading it failed.
    Broken,
}

impl SharedBody {
    fn new(body: Body) -> Self {
        Self(Arc::new(Mutex::new(PartialBody {
            body,
            read: Read::Nothing,
        })))
    }
}

impl HttpBody for SharedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<hyper::body::Frame<Bytes>, axum::Error>>> {
        let PartialBody { body, read } = &mut *self.0.lock();
        if matches!(read, Read::All | Read::Broken) {
            return Poll::Ready(None);
        }
        *read = Read::Some;
        let frame = ready!(Pin::new(body).poll_frame(context));
        match &frame {
            None => *read = Read::All,
            Some(Err(_)) => *read = Read::Broken,
            Some(Ok(_)) => {}
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        let progress = self.0.lock();
        progress.read == Read::All || progress.body.is_end_stream()
    }

    fn size_hint(&self) -> hyper::body::SizeHint {
        self.0.lock().body.size_hint()
    }
}
