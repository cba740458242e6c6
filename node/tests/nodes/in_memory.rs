//! A cluster of one without sockets, files and threads, whose HTTP router is called directly.
//!
//! Use it, through [`Endpoint::in_memory`](crate::endpoint::Endpoint::in_memory), for tests of parsing, rights and errors. Tests of
//! connections, streams, settings, restarts and several nodes need [real nodes](crate::in_process), and so does one test of each route.
//!
//! The node runs only during a request, on the thread of the test. Its clock is paused, and skips every wait.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::ConnectInfo;
use axum::http::header::{CONTENT_LENGTH, HOST};
use axum::http::{HeaderValue, Request, Response};
use banyan_core::state::TombstoneBounds;
use banyan_function::InPlace;
use banyan_node::server::Server;
use banyan_runtime::clock::{Clock, SystemClock};
use banyan_runtime::net::{BoxStream, Listener, Net, Peer};
use banyan_runtime::random::SystemRandom;
use banyan_runtime::simulation;
use banyan_service::components::Components;
use banyan_settings::{Address, Entry, InitialMember, Settings};
use banyan_storage::disk::MemoryDisk;
use banyan_testing::replica::{MemoryStores, until};
use banyan_transport::http::{self, HttpSettings};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tower_service::Service;

/// The address of the node and of its client. Nothing binds it.
const ADDRESS: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
/// The time that passes before each request, so that a test can poll for background work.
const STEP: Duration = Duration::from_millis(10);
/// The longest wait for a complete response, by the paused clock.
const PATIENCE: Duration = Duration::from_secs(120);

/// A node with default settings that is ready to serve.
pub(crate) struct Node {
    router: Router,
    _server: Server,
    runtime: Runtime,
}

impl Node {
    /// Founds the cluster, and turns this thread into a [simulation].
    pub(crate) fn start() -> Self {
        simulation::begin(0, Duration::ZERO);
        let mut builder = Builder::new_current_thread();
        let runtime = builder.enable_time().start_paused(true).build().expect("a runtime");
        let (server, router) = runtime.block_on(async {
            let server = Server::start(settings(), components()).await.expect("the node starts");
            let service = server.service().clone();
            until("ready node", || service.readiness().check().is_ok()).await;
            (
                server,
                http::router(service, HttpSettings::default(), CancellationToken::new()),
            )
        });
        Self {
            router,
            _server: server,
            runtime,
        }
    }

    /// Passes `request` to the router as a listener on loopback does, and reads the whole response.
    pub(crate) fn respond(&self, mut request: Request<&[u8]>) -> Response<Bytes> {
        assert!(
            simulation::is_active(),
            "only the thread that has started the node can call it"
        );
        let length = request.body().len();
        let headers = request.headers_mut();
        headers.entry(HOST).or_insert(HeaderValue::from_static("localhost"));
        if length > 0 {
            headers.insert(CONTENT_LENGTH, length.into());
        }
        request.extensions_mut().insert(ConnectInfo(ADDRESS));
        request.extensions_mut().insert(Peer::from(ADDRESS));
        let request = request.map(|body| Body::from(body.to_vec()));

        let exchange = async {
            sleep(STEP).await;
            let Ok(response) = self.router.clone().call(request).await;
            let (parts, body) = response.into_parts();
            Response::from_parts(parts, to_bytes(body, usize::MAX).await.expect("a complete body"))
        };
        let response = self.runtime.block_on(async { timeout(PATIENCE, exchange).await });
        response.expect("a response that ends; a stream needs a real node")
    }
}

fn settings() -> Settings {
    let address = Address::parse(&ADDRESS.to_string()).expect("an address");
    Settings {
        mqtt: vec![address.clone()],
        http: vec![address.clone()],
        peer: address.clone(),
        peer_advertise: address.clone(),
        entry: Entry::Bootstrap(vec![InitialMember { node_id: 1, address }]),
        bootstrap_wait_ms: 0,
        // The disk allocates and fills the whole length of each file.
        disk_reserve_bytes: 0,
        log_segment_bytes: 256 * 1024,
        ..Settings::defaults(1, "/data")
    }
}

fn components() -> Components {
    let stores = Arc::<MemoryStores>::default();
    Components {
        clock: Arc::new(PausedClock {
            start_us: SystemClock.now_us(),
            start: Instant::now(),
        }),
        random: Arc::new(SystemRandom),
        net: Arc::new(Offline),
        // The paused clock would jump while the runtime waits for a thread of the log.
        disk: Arc::new(MemoryDisk::with_latency(Duration::from_millis(1))),
        stores: stores.clone(),
        indexes: stores,
        functions: Arc::new(InPlace),
        allocator: None,
        tombstone_bounds: TombstoneBounds::default(),
    }
}

/// A wall clock that begins at the real time, and follows tokio's.
struct PausedClock {
    start_us: u64,
    start: Instant,
}

impl Clock for PausedClock {
    fn now_us(&self) -> u64 {
        self.start_us + self.start.elapsed().as_micros() as u64
    }
}

/// A network, and its listeners, without any connection.
struct Offline;

impl Net for Offline {
    fn bind<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Box::pin(async { Ok(Box::new(Self) as _) })
    }

    fn connect<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, io::Result<BoxStream>> {
        Box::pin(async { Err(io::ErrorKind::NetworkUnreachable.into()) })
    }

    fn resolve<'a>(&'a self, _address: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async { Err(io::ErrorKind::NetworkUnreachable.into()) })
    }
}

impl Listener for Offline {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(ADDRESS)
    }

    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxStream, Peer)>> {
        Box::pin(std::future::pending())
    }
}
