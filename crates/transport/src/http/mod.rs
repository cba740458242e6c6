//! HTTP: routes, bodies and errors over the [`Service`].
//!
//! | file | responsibility |
//! |---|---|
//! | `routes` | the table of all routes, with the right that each needs |
//! | `openapi` | the description of the routes, as JSON and as a page |
//! | `console` | the files of the web page |
//! | `layers` | the steps of every request on the way to its route |
//! | `access`, `cors`, `budget` | among them: authentication, requests from web pages, memory for bodies |
//! | `fallback` | unknown paths and methods, and `OPTIONS` |
//! | `connection` | connections, from the listener to their end |
//! | `extract` | parsing of requests |
//! | `respond` | responses and errors |
//! | `topics` | reads and writes of topics |
//! | `feeds` | feeds of changes and of messages |
//! | `history` | histories, earlier values and reverts |
//! | `sessions` | MQTT sessions and the messages that wait for them |
//! | `cluster` | the cluster and its nodes |
//! | `views` | definitions of views, their rows and feeds |
//! | `couch`, `sync` | databases over the CouchDB protocol; their settings, conflicts and jobs |
//! | `jobs` | the handlers that sync jobs, sinks, sources and alerts share |
//! | `alerts` | definitions of alerts, and the list of those that are raised |
//! | `sinks` | webhooks, tables and brokers that receive messages |
//! | `sources`, `links` | subscriptions at other brokers; the checks that they share with sinks |
//! | `dead_letters` | dead letters of sinks and groups |
//! | `check`, `compare` | the dry run of changes of definitions; the comparison of their secrets |
//! | `security` | users, roles and tokens |
//!
//! No client input may cause a panic: the lints deny unwrapping and indexing here.
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

mod access;
mod alerts;
mod budget;
mod check;
mod cluster;
mod compare;
mod connection;
mod console;
mod cors;
mod couch;
mod dead_letters;
mod extract;
mod fallback;
mod feeds;
mod history;
mod jobs;
mod layers;
mod links;
mod openapi;
mod respond;
mod routes;
mod security;
mod sessions;
mod sinks;
mod sources;
mod sync;
mod topics;
mod views;

use std::ops::Deref;
use std::sync::{Arc, Once};
use std::time::Duration;

use axum::Router;
use banyan_budget::{FairSemaphore, PermitPool};
use banyan_core::limits;
use banyan_outbound::ServeCouch;
use banyan_outbound::sinks::Outlets;
use banyan_runtime::net::network::Network;
use banyan_security::OwnNames;
use banyan_security::sign_in::RecentSignIns;
use banyan_service::Service;
use banyan_settings::PageOrigin;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

pub use self::cluster::unavailable::unavailable_router;
pub use self::connection::serve::serve;
pub use self::connection::websocket::ServeMqtt;
pub use self::console::Console;
use self::layers::{AnyHandler, Endpoint};
pub use self::routes::routes;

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
    /// Largest number of lists streamed at a time, and of long responses with documents. Each holds a snapshot of the state.
    pub list_streams_max: usize,
    /// Largest number of backups streamed at a time. Each holds a snapshot of the state.
    pub snapshots_max: usize,
    /// Largest number of open change feeds.
    pub feeds_max: usize,
    /// Largest number of open message streams. The dispatcher counts every matching message for each.
    pub message_streams_max: usize,
    /// Handles connections that begin as a WebSocket at `/mqtt`; `None` disables them.
    pub mqtt: Option<ServeMqtt>,
    /// Origins of pages that may read and write, in addition to pages served by this node.
    pub cors_origins: Arc<[PageOrigin]>,
    /// The names under which browsers may reach this node.
    pub own_names: OwnNames,
    /// Reverse proxies whose headers name the client.
    pub trusted_proxies: Arc<[Network]>,
    /// The page at `/console/`; `None` disables it.
    pub console: Option<Console>,
    /// The servers to which a new sink or source may connect.
    pub sink_targets: Outlets,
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
            cors_origins: Arc::default(),
            own_names: OwnNames::default(),
            trusted_proxies: Arc::default(),
            console: None,
            sink_targets: Outlets::default(),
        }
    }
}

/// State shared by all handlers. Cheap to clone.
#[derive(Clone)]
struct Http(Arc<Shared>);

struct Shared {
    service: Service,
    settings: Arc<HttpSettings>,
    list_streams: PermitPool,
    document_streams: PermitPool,
    uploads: FairSemaphore,
    snapshots: Arc<Semaphore>,
    feeds: PermitPool,
    message_streams: PermitPool,
    /// Held while a sign-in counts and adds tokens.
    sign_in: Arc<tokio::sync::Mutex<RecentSignIns>>,
    /// Logs the first request of a trusted proxy that does not identify its client.
    unknown_client_warning: Once,
    counts: Arc<cluster::metrics::HttpCounts>,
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
            list_streams: PermitPool::new(settings.list_streams_max),
            document_streams: PermitPool::new(settings.list_streams_max),
            uploads: FairSemaphore::in_order(UPLOADS_MAX),
            snapshots: Arc::new(Semaphore::new(settings.snapshots_max)),
            feeds: PermitPool::new(settings.feeds_max),
            message_streams: PermitPool::new(settings.message_streams_max),
            settings: Arc::new(settings),
            sign_in: Arc::default(),
            unknown_client_warning: Once::new(),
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
    routes::router()
        .fallback(Endpoint::of_fallback(AnyHandler::of(fallback::path)))
        .method_not_allowed_fallback(Endpoint::of_fallback(AnyHandler::of(fallback::method)))
        .with_state(http)
}

/// `/couch` for the jobs of this node, with limits apart from those of its clients.
pub fn serve_couch(service: Service, settings: HttpSettings, shutdown: CancellationToken) -> ServeCouch {
    let http = Http::new(service, settings, shutdown);
    Box::new(move |user, request| Box::pin(couch::serve(access::Caller::internal(&http, user), request)))
}
