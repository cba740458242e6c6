//! HTTP: routes, bodies and errors over the [`Service`].
//!
//! | file | responsibility |
//! |---|---|
//! | `routes` | the table of all routes, with the right that each needs |
//! | `layers` | what every request passes on the way to its route |
//! | `access` | who sends a request, and what it may do |
//! | `serve`, `activity`, `linger` | connections: limits, timeouts, graceful close |
//! | `budget`, `stream` | memory for the bodies of requests and responses |
//! | `topics` | one topic: GET, HEAD, PUT, DELETE |
//! | `list` | lists by filter, prefix and range; counting; delete by filter in `delete_filter` |
//! | `children` | the next level below a topic |
//! | `patch`, `transactions` | changes of members of a JSON value; several reads and writes at one revision |
//! | `defaults` | expiry for a subtree |
//! | `views` | definitions of views, their rows and feeds |
//! | `couch`, `sync` | databases over the CouchDB protocol; their settings, conflicts and jobs |
//! | `idempotency` | writes that are safe to repeat |
//! | `node_topics` | topics beneath `$SYS` |
//! | `ndjson` | lists as a stream in constant memory |
//! | `changes`, `change_reader`, `feed` | the change feed, by page and as a stream |
//! | `messages` | samples of messages as a stream |
//! | `publish` | events and retained messages |
//! | `sessions` | MQTT sessions: list, show and end |
//! | `groups`, `backlogs` | groups of shared subscriptions; stored messages by filter |
//! | `security` | users, roles and tokens |
//! | `snapshot` | a backup as a stream |
//! | `drain` | draining a member before it stops |
//! | `metrics` | metrics for Prometheus |
//! | `cluster`, `members`, `health` | cluster status; membership changes; liveness and readiness |
//! | `query`, `headers`, `conditions`, `body`, `consistency` | parsing of requests |
//! | `cors` | requests from web pages |
//! | `websocket`, `byte_stream` | MQTT over WebSocket: the upgrade, and the resulting byte stream |
//! | `render`, `problem` | responses and errors |
//! | `gzip` | compression of lists and feeds |
//! | `fallback` | unknown paths and methods, and `OPTIONS` |
//! | `openapi` | the description of the routes, as JSON and as a page |
//!
//! No client input may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

mod access;
mod activity;
mod backlogs;
mod body;
mod budget;
mod byte_stream;
mod change_reader;
mod changes;
mod children;
mod cluster;
mod conditions;
mod consistency;
mod cors;
mod couch;
mod defaults;
mod delete_filter;
mod drain;
mod fallback;
mod feed;
mod groups;
mod gzip;
mod headers;
mod health;
mod idempotency;
mod layers;
mod linger;
mod list;
mod members;
mod messages;
mod metrics;
mod ndjson;
mod node_topics;
mod openapi;
mod patch;
mod problem;
mod publish;
mod query;
mod render;
mod routes;
mod security;
mod serve;
mod sessions;
mod snapshot;
mod stream;
mod sync;
mod topics;
mod transactions;
mod views;
mod websocket;

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use banyan_core::limits;
use banyan_security::sign_in::RecentSignIns;
use banyan_service::Service;
use banyan_settings::PageOrigin;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

pub use self::routes::routes;
pub use self::serve::serve;
pub use self::websocket::ServeMqtt;
use crate::jobs::ServeCouch;

/// Attachments that are decoded and stored at a time.
const UPLOADS_MAX: usize = 4;

/// Settings of the HTTP interface.
#[derive(Debug, Clone)]
pub struct HttpSettings {
    /// Largest record as an MQTT packet, bytes; also the largest body.
    pub packet_bytes_max: u32,
    /// Largest attachment of a document, bytes.
    pub attachment_bytes_max: usize,
    /// Time for a request's body to arrive.
    pub body_timeout: Duration,
    /// How long a stream waits for a client that does not read.
    pub stall_timeout: Duration,
    /// Heartbeat interval of a feed without changes.
    pub heartbeat: Duration,
    /// Largest number of lists streamed at a time, and of long responses with documents. Each holds a view of the state.
    pub list_streams_max: usize,
    /// Largest number of backups streamed at a time. Each holds a view of the state.
    pub snapshots_max: usize,
    /// Largest number of open change feeds.
    pub feeds_max: usize,
    /// Largest number of open message streams. The dispatcher counts every matching message for each.
    pub message_streams_max: usize,
    /// Handles connections that begin as a WebSocket at `/mqtt`; `None` disables them.
    pub mqtt: Option<ServeMqtt>,
    /// Origins of the pages that may open such a connection; empty: all origins.
    pub websocket_origins: Arc<[String]>,
    /// Origins of pages that may read and write, in addition to pages served by this node.
    pub cors_origins: Arc<[PageOrigin]>,
}

impl Default for HttpSettings {
    fn default() -> Self {
        Self {
            packet_bytes_max: limits::PACKET_BYTES_MAX,
            attachment_bytes_max: limits::ATTACHMENT_BYTES_MAX,
            body_timeout: Duration::from_secs(30),
            stall_timeout: Duration::from_secs(60),
            heartbeat: Duration::from_secs(15),
            list_streams_max: 256,
            snapshots_max: 2,
            feeds_max: 10_000,
            message_streams_max: 128,
            mqtt: None,
            websocket_origins: Arc::default(),
            cors_origins: Arc::default(),
        }
    }
}

/// State shared by all handlers. Cheap to clone.
#[derive(Clone)]
struct Http(Arc<Shared>);

struct Shared {
    service: Service,
    settings: Arc<HttpSettings>,
    list_streams: Arc<Semaphore>,
    document_streams: Arc<Semaphore>,
    uploads: Arc<Semaphore>,
    snapshots: Arc<Semaphore>,
    feeds: Arc<Semaphore>,
    message_streams: Arc<Semaphore>,
    /// Held while a sign-in counts and adds tokens.
    sign_in: Arc<tokio::sync::Mutex<RecentSignIns>>,
    counts: Arc<metrics::HttpCounts>,
    shutdown: CancellationToken,
}

impl Deref for Http {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.0
    }
}

impl Http {
    fn new(service: Service, settings: HttpSettings, shutdown: CancellationToken) -> Self {
        Self(Arc::new(Shared {
            service,
            list_streams: Arc::new(Semaphore::new(settings.list_streams_max)),
            document_streams: Arc::new(Semaphore::new(settings.list_streams_max)),
            uploads: Arc::new(Semaphore::new(UPLOADS_MAX)),
            snapshots: Arc::new(Semaphore::new(settings.snapshots_max)),
            feeds: Arc::new(Semaphore::new(settings.feeds_max)),
            message_streams: Arc::new(Semaphore::new(settings.message_streams_max)),
            settings: Arc::new(settings),
            sign_in: Arc::default(),
            counts: Arc::default(),
            shutdown,
        }))
    }
}

/// All routes over `service`.
///
/// Cancelling `shutdown` ends streams and feeds, which would otherwise keep their connections open.
pub fn router(service: Service, settings: HttpSettings, shutdown: CancellationToken) -> Router {
    let http = Http::new(service, settings, shutdown);
    routes::router(&http)
        .fallback(fallback::path)
        .method_not_allowed_fallback(fallback::method)
        .layer(axum::middleware::from_fn_with_state(http.clone(), layers::apply))
        .with_state(http)
}

/// `/couch` for the jobs of this node, with limits apart from those of its clients.
pub fn serve_couch(service: Service, settings: HttpSettings, shutdown: CancellationToken) -> ServeCouch {
    let http = Http::new(service, settings, shutdown);
    Box::new(move |user, request| Box::pin(couch::serve(access::Caller::internal(&http, user), request)))
}
