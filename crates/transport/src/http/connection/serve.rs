//! Connections: HTTP/1.1 and HTTP/2 on our own listeners, with limits on count, header size and time, and a graceful
//! close. The first bytes select the version, with and without TLS.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::ConnectInfo;
use axum::http::header::{ALLOW, CONNECTION, CONTENT_LENGTH, HOST};
use axum::http::{HeaderValue, Request, StatusCode, Version};
use axum::response::{IntoResponse, Response};
use banyan_api::problem::ProblemKind;
use banyan_budget::Memory;
use banyan_runtime::net::rarely::Rarely;
use banyan_runtime::net::throttle::Throttle;
use banyan_runtime::net::{BoxStream, Listener, Peer};
use banyan_runtime::simulation;
use hyper::body::Incoming;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use hyper_util::service::TowerToHyperService;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::activity::Activity;
use super::linger::{LingeringStream, Unread};
use super::meter::{BUFFER_BYTES_MAX, Meter};
use crate::http::budget::WaitingPlace;
use crate::http::respond::problem::Failure;

/// Largest number of connections; further ones wait in the listener's backlog. A connection has no party before its first request, so
/// this exceeds the feeds and streams that one party may hold, with the share of a second party.
const CONNECTIONS_MAX: usize = 15_000;

/// Largest number of open HTTP/2 requests of all connections. Each can hold as much memory as a connection of HTTP/1.1.
const STREAMS_MAX: usize = CONNECTIONS_MAX;

/// Largest number of open requests of one HTTP/2 connection; RFC 9113 §6.5.2 recommends at least 100.
const STREAMS_PER_CONNECTION_MAX: u32 = 100;

/// Read-ahead of all request bodies of one HTTP/2 connection, bytes.
const CONNECTION_WINDOW_BYTES: u32 = 256 * 1024;

/// Read-ahead of one of them, bytes. It is outside of the input budget, and any client can fill it.
const STREAM_WINDOW_BYTES: u32 = 64 * 1024;

/// Send buffer of one HTTP/2 response, bytes.
const SEND_BUFFER_BYTES: usize = 64 * 1024;

/// Largest number of headers in a request of HTTP/1.1.
const HEADERS_MAX: usize = 100;

/// Largest size of a request line and headers, bytes; also the read-ahead of a body.
const HEADER_BYTES_MAX: usize = BUFFER_BYTES_MAX;

/// Time for a request's headers to arrive, counted from the end of the previous request; so also the longest idle time.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// Pause after a connection could not be accepted: the usual cause (no file descriptors) persists for a while.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Time to complete pending requests when the node stops.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(3);

/// Serves `app` on `listener` until `shutdown` is cancelled; then accepts no more connections, gives pending requests 3
/// s to complete, and returns. Each request's extensions contain the [`Peer`], and its address as [`ConnectInfo`].
/// New connections wait while `memory` has no room for them.
pub async fn serve(mut listener: Box<dyn Listener>, app: Router, memory: Memory, shutdown: CancellationToken) {
    let connections = TaskTracker::new();
    let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let streams = Arc::new(Semaphore::new(STREAMS_MAX));
    // Refused bodies are read one share at a time, so that the accepted ones keep their pace.
    let discards = Throttle::start(1);
    loop {
        let accepted = tokio::select! {
            biased;
            () = shutdown.cancelled() => break,
            accepted = async {
                // The semaphore is never closed, so this never fails.
                let slot = Arc::clone(&slots).acquire_owned().await.ok();
                let meter = Meter::admit(&memory).await;
                listener.accept().await.map(|(stream, peer)| (stream, peer, meter, slot))
            } => accepted,
        };
        match accepted {
            Ok((stream, peer, meter, slot)) => {
                let (app, streams, shutdown) = (app.clone(), Arc::clone(&streams), shutdown.clone());
                let discards = discards.clone();
                connections.spawn(async move {
                    connection(stream, peer, meter, app, streams, discards, shutdown).await;
                    drop(slot);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "cannot accept an HTTP connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
    drop(listener);
    connections.close();
    if tokio::time::timeout(SHUTDOWN_GRACE, connections.wait()).await.is_err() {
        tracing::info!(
            connections = connections.len(),
            "HTTP connections did not end in time; dropping them"
        );
    }
}

/// Serves one connection to its end. Each of its HTTP/2 requests takes a permit of `streams`.
async fn connection(
    stream: BoxStream,
    peer: Peer,
    meter: Meter,
    app: Router,
    streams: Arc<Semaphore>,
    discards: Throttle,
    shutdown: CancellationToken,
) {
    let app = TowerToHyperService::new(app);
    let unread = Unread::default();
    let (activity, place) = (Activity::new(), WaitingPlace::default());
    let stream = LingeringStream::new(stream, unread.clone(), meter.reads(), discards.clone());
    let service = service_fn(|mut request: Request<Incoming>| {
        meter.begin_request();
        request.extensions_mut().insert(ConnectInfo(peer.address));
        request.extensions_mut().insert(peer.clone());
        request.extensions_mut().insert(activity.clone());
        let admitted = if request.version() == Version::HTTP_2 {
            copy_authority_to_host(&mut request);
            request.extensions_mut().insert(place.clone());
            request.extensions_mut().insert(discards.clone());
            Arc::clone(&streams).try_acquire_owned().map(Some)
        } else {
            activity.set_http1();
            Ok(None)
        };
        let admitted = admitted.map(|slot| (activity.begin(slot), app.call(request)));
        let unread = unread.clone();
        async move {
            let Ok((open, responding)) = admitted else {
                let detail = "Too many requests are open on this node. Try again soon, or use another node.";
                return Ok(Failure::new(ProblemKind::TooManyRequests, detail).into_response());
            };
            let mut response = responding.await?;
            complete_headers(&mut response);
            // `Remainder::finish` sets this header if part of the request is unread.
            let is_last = response.headers().get(CONNECTION).is_some_and(|value| value == "close");
            unread.set(is_last);
            Ok::<_, !>(response.map(|body| open.until_sent(body)))
        }
    });
    let builder = builder();
    let mut connection = pin!(builder.serve_connection_with_upgrades(TokioIo::new(stream), service));
    let stalled = pin!(activity.stalled(peer.address));
    let ceased = pin!(shutdown.run_until_cancelled(activity.ceased(HEADER_TIMEOUT)));
    let ended = tokio::select! {
        biased;
        ended = connection.as_mut() => ended,
        () = Rarely::new(stalled) => Err("the client does not read".into()),
        _ = Rarely::new(ceased) => {
            connection.as_mut().graceful_shutdown();
            // Requests that were sent before the client received GOAWAY are still answered.
            let abandoned = async {
                tokio::time::sleep(SHUTDOWN_GRACE).await;
                activity.ceased(SHUTDOWN_GRACE).await;
            };
            tokio::select! {
                biased;
                ended = connection => ended,
                () = activity.stalled(peer.address) => Err("the client does not read".into()),
                () = abandoned => Err("the client is idle or does not read".into()),
            }
        }
    };
    if let Err(error) = ended {
        tracing::debug!(address = %peer.address, %error, "HTTP connection ended early");
    }
}

/// The limits of both versions. Those on reset streams and CONTINUATION frames keep the library's defaults.
fn builder() -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .auto_date_header(!simulation::is_active())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_headers(HEADERS_MAX)
        .max_buf_size(HEADER_BYTES_MAX);
    // Without extended CONNECT (RFC 8441), browsers open a connection of HTTP/1.1 for each WebSocket.
    builder
        .http2()
        .timer(TokioTimer::new())
        .auto_date_header(!simulation::is_active())
        .max_concurrent_streams(STREAMS_PER_CONNECTION_MAX)
        .max_header_list_size(HEADER_BYTES_MAX as u32)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .max_send_buf_size(SEND_BUFFER_BYTES);
    builder
}

/// Replaces `Host` by `:authority` (RFC 9113 §8.3.1), so that the routes treat both versions alike.
fn copy_authority_to_host(request: &mut Request<Incoming>) {
    let authority = request.uri().authority();
    if let Some(Ok(host)) = authority.map(|authority| HeaderValue::from_str(authority.as_str())) {
        request.headers_mut().insert(HOST, host);
    }
}

/// Corrects the headers that the router sets.
fn complete_headers(response: &mut Response) {
    let status = response.status();
    let headers = response.headers_mut();
    // RFC 9110 §8.6: the router counts the bytes that follow, which are none; a length here would describe a 200
    // response.
    if matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED) {
        headers.remove(CONTENT_LENGTH);
    }
    // Every path supports OPTIONS, which the router does not list.
    if let Some(allowed) = headers.get(ALLOW).and_then(|allowed| allowed.to_str().ok())
        && !allowed.contains("OPTIONS")
        && let Ok(allowed) = HeaderValue::from_str(&format!("{allowed},OPTIONS"))
    {
        headers.insert(ALLOW, allowed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::HttpSettings;

    #[test]
    fn the_streams_of_one_party_leave_connections_for_the_reserve() {
        const VIEW_FOLLOWERS_MAX: usize = 1_000;
        let settings = HttpSettings::default();
        let of_one =
            settings.feeds_max + 2 * settings.list_streams_max + settings.message_streams_max + VIEW_FOLLOWERS_MAX;
        assert!(of_one + of_one / 4 < CONNECTIONS_MAX.min(STREAMS_MAX));
    }
}
