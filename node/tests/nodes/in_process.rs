//! Nodes inside of the test process.

use std::net::SocketAddr;
use std::ops::Deref;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use banyan_core::state::TombstoneBounds;
use banyan_function::ChildProcesses;
use banyan_mqtt::packet::ProtocolVersion;
use banyan_node::server::Server;
use banyan_runtime::clock::{Clock, SystemClock};
use banyan_runtime::net::Tcp;
use banyan_runtime::random::SystemRandom;
use banyan_service::Service;
use banyan_service::components::Components;
use banyan_settings::{Address, Entry, InitialMember, Settings};
use banyan_storage::disk::SystemDisk;
use banyan_storage::lsm::{LsmIndexStores, LsmStores};
use banyan_testing::client::{ANSWER_TIMEOUT, Client, ConnectOptions};
use banyan_testing::ports::{ReservedPort, reserve};
use banyan_testing::wait;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::endpoint::Endpoint;

/// Time for a cluster to become ready. Generous: debug builds on busy machines.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// A node that serves until it is stopped or dropped. Declare clients after it, so that they are dropped first.
pub(crate) struct Node {
    server: Option<Server>,
    runtime: Runtime,
    /// Made at the first request: a node may have no HTTP listener.
    endpoint: OnceLock<Endpoint>,
    settings: Settings,
    _data: TempDir,
    _peer_ports: Arc<[ReservedPort]>,
}

impl Node {
    /// A single node, ready to serve.
    pub fn start() -> Self {
        Self::start_with(|_| {})
    }

    /// A single node with changed settings.
    pub fn start_with(change: impl FnOnce(&mut Settings)) -> Self {
        let node = Self::member(&reserve(1), 0, change, components());
        node.wait_until_ready();
        node
    }

    /// A single node whose clock the test advances.
    pub fn with_clock() -> (Self, Arc<TestClock>) {
        let clock = Arc::new(TestClock::default());
        let [node] = Self::cluster_on(
            // A command that is under way must outlast the skipped time.
            |settings| (settings.write_timeout_ms, settings.clock_jump_wait_s) = (300_000, 0),
            |_| Components {
                clock: clock.clone(),
                ..components()
            },
        );
        (node, clock)
    }

    /// Three nodes, ready to serve.
    pub fn three() -> [Self; 3] {
        Self::cluster_with(|_| {})
    }

    /// A new cluster with changed settings, ready to serve.
    pub fn cluster_with<const N: usize>(change: impl Fn(&mut Settings)) -> [Self; N] {
        Self::cluster_on(change, |_| components())
    }

    /// A new cluster with changed settings, ready to serve; each node, by index, has its own components.
    pub fn cluster_on<const N: usize>(
        change: impl Fn(&mut Settings),
        components: impl Fn(usize) -> Components,
    ) -> [Self; N] {
        let ports = reserve(N);
        let nodes = std::array::from_fn(|at| Self::member(&ports, at, &change, components(at)));
        nodes.iter().for_each(Self::wait_until_ready);
        nodes
    }

    /// The member of a new cluster that has the peer port `ports[at]`. It may not be ready yet.
    pub fn member(
        ports: &Arc<[ReservedPort]>,
        at: usize,
        change: impl FnOnce(&mut Settings),
        components: Components,
    ) -> Self {
        show_log();
        let data = tempfile::tempdir().expect("a directory");
        let any_port = Address::parse("127.0.0.1:0").expect("an address");
        let members = members(ports);
        let InitialMember { node_id, address: peer } = members[at].clone();
        let mut settings = Settings {
            mqtt: vec![any_port.clone()],
            http: vec![any_port],
            peer: peer.clone(),
            peer_advertise: peer,
            entry: Entry::Bootstrap(members),
            bootstrap_wait_ms: 0,
            disk_reserve_bytes: 0,
            ..Settings::defaults(node_id, data.path())
        };
        change(&mut settings);
        let runtime = Runtime::new().expect("a runtime");
        let server = runtime
            .block_on(Server::start(settings.clone(), components))
            .expect("the node starts");
        Self {
            server: Some(server),
            runtime,
            endpoint: OnceLock::new(),
            settings,
            _data: data,
            _peer_ports: Arc::clone(ports),
        }
    }

    fn wait_until_ready(&self) {
        wait::until("ready node", READY_TIMEOUT, || self.service().readiness().check().ok());
    }

    /// Waits for the index of names, for which a new cluster reads all its topics once.
    pub fn wait_for_names(&self) {
        wait::until("the index of names", READY_TIMEOUT, || {
            self.service().reader().local().has_names().then_some(())
        });
    }

    /// The node itself.
    pub fn server(&self) -> &Server {
        self.server.as_ref().expect("the node runs")
    }

    /// The runtime of all its tasks.
    pub fn runtime(&self) -> &Runtime {
        &self.runtime
    }

    /// Its service.
    pub fn service(&self) -> &Service {
        self.server().service()
    }

    /// Its MQTT address.
    pub fn mqtt(&self) -> SocketAddr {
        self.server().mqtt_addresses()[0]
    }

    /// Shuts it down cleanly and returns when it has stopped.
    pub fn stop(&mut self) {
        if let Some(server) = self.server.take() {
            self.runtime.block_on(server.stop());
        }
    }

    /// Stops it, and starts it on the same data with changed settings. Its listeners get new ports.
    pub fn restart_with(&mut self, change: impl FnOnce(&mut Settings)) {
        self.stop();
        change(&mut self.settings);
        self.runtime = Runtime::new().expect("a runtime");
        let started = self
            .runtime
            .block_on(Server::start(self.settings.clone(), components()));
        self.server = Some(started.expect("the node starts"));
        self.endpoint = OnceLock::new();
        self.wait_until_ready();
    }

    /// Starts a clean shutdown and returns at once.
    pub fn begin_stop(&mut self) -> tokio::task::JoinHandle<()> {
        let server = self.server.take().expect("the node runs");
        self.runtime.spawn(server.stop())
    }

    /// Waits for the shutdown that [`Self::begin_stop`] started.
    pub fn finish_stop(&mut self, stopping: tokio::task::JoinHandle<()>) {
        self.runtime.block_on(stopping).expect("the node stops");
    }

    /// A clean MQTT 5.0 session.
    pub fn client(&self, client_id: &str) -> Client {
        self.connect(&ConnectOptions::v5(client_id))
    }

    /// A clean MQTT 5.0 session with `banyan-annotate=on`.
    pub fn annotated(&self, client_id: &str) -> Client {
        self.connect(&ConnectOptions::v5(client_id).annotated())
    }

    /// A clean session of the given version.
    pub fn client_of(&self, version: ProtocolVersion, client_id: &str) -> Client {
        self.connect(&ConnectOptions::new(version, client_id))
    }

    /// A session.
    pub fn connect(&self, options: &ConnectOptions) -> Client {
        Client::connect_soon(self.mqtt(), options)
    }

    /// `GET path`: status and body.
    pub fn get(&self, path: &str) -> (u16, String) {
        let agent = banyan_testing::http_client(Some(ANSWER_TIMEOUT));
        let url = format!("http://{}{path}", self.server().http_addresses()[0]);
        let mut answer = agent.get(url).call().expect("an answer");
        let body = answer.body_mut().read_to_string().expect("a body");
        (answer.status().as_u16(), body)
    }

    /// `PUT path`: status and body.
    pub fn put(&self, path: &str, payload: &str) -> (u16, String) {
        let agent = banyan_testing::http_client(Some(ANSWER_TIMEOUT));
        let url = format!("http://{}{path}", self.server().http_addresses()[0]);
        let mut answer = agent.put(url).send(payload).expect("an answer");
        let body = answer.body_mut().read_to_string().expect("a body");
        (answer.status().as_u16(), body)
    }

    /// `DELETE path`: status.
    pub fn delete(&self, path: &str) -> u16 {
        let agent = banyan_testing::http_client(Some(ANSWER_TIMEOUT));
        let url = format!("http://{}{path}", self.server().http_addresses()[0]);
        agent.delete(url).call().expect("an answer").status().as_u16()
    }

    /// Status of `GET /v1/topics/{topic}`.
    pub fn topic_status(&self, topic: &str) -> u16 {
        self.get(&format!("/v1/topics/{topic}")).0
    }
}

impl Deref for Node {
    type Target = Endpoint;

    fn deref(&self) -> &Endpoint {
        self.endpoint
            .get_or_init(|| Endpoint::at(self.server().http_addresses()[0]))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.stop();
    }
}

/// The system's clock, plus the time that a test has skipped.
#[derive(Default)]
pub struct TestClock {
    skipped_us: AtomicU64,
}

impl TestClock {
    /// Skips `seconds`, and waits until `node` has applied that time.
    pub fn advance(&self, node: &Node, seconds: u32) {
        self.skipped_us
            .fetch_add(u64::from(seconds) * 1_000_000, Ordering::Relaxed);
        let now_us = self.now_us();
        wait::until("log time of the clock", READY_TIMEOUT, || {
            (node.service().log_time_us() >= now_us).then_some(())
        });
    }
}

impl Clock for TestClock {
    fn now_us(&self) -> u64 {
        SystemClock.now_us() + self.skipped_us.load(Ordering::Relaxed)
    }
}

/// The components of a real node: those of the operating system.
pub fn components() -> Components {
    Components {
        clock: Arc::new(SystemClock),
        random: Arc::new(SystemRandom),
        net: Arc::new(Tcp),
        disk: Arc::new(SystemDisk),
        stores: Arc::new(LsmStores),
        indexes: Arc::new(LsmIndexStores::new(32 * 1024 * 1024)),
        functions: Arc::new(ChildProcesses::new(env!("CARGO_BIN_EXE_banyan").into())),
        allocator: None,
        tombstone_bounds: TombstoneBounds::default(),
    }
}

/// With `BANYAN_TEST_LOG=debug` (or any `tracing` directives) the nodes' log lines are included in the test's output.
fn show_log() {
    if let Ok(directives) = std::env::var("BANYAN_TEST_LOG") {
        let log = tracing_subscriber::fmt().with_env_filter(directives).with_test_writer();
        let _set_already = log.try_init();
    }
}

/// The members of a cluster with `ports` as peer ports; node ids start at 1.
fn members(ports: &[ReservedPort]) -> Vec<InitialMember> {
    (1..)
        .zip(ports)
        .map(|(node_id, port)| InitialMember {
            node_id,
            address: Address::parse(&format!("127.0.0.1:{}", port.number())).expect("an address"),
        })
        .collect()
}
