//! Test nodes.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use banyan_core::state::TombstoneBounds;
use banyan_node::server::Server;
use banyan_runtime::net::{Net, Tcp};
use banyan_service::components::Components;
use banyan_settings::Settings;
use banyan_testing::ports::reserve;
use banyan_transport::http;
use banyan_transport::http::HttpSettings;
use tokio_util::sync::CancellationToken;

pub(crate) use crate::endpoint::{Answer, Endpoint};
use crate::in_process;
use crate::in_process::components;

/// A node that serves HTTP until dropped.
pub(crate) struct Node {
    endpoint: Endpoint,
    node: in_process::Node,
}

impl Node {
    /// A single empty node, ready to serve.
    pub(crate) fn start() -> Self {
        Self::of(in_process::Node::start())
    }

    /// A single node with changed settings, ready to serve.
    pub(crate) fn start_with(change: impl FnOnce(&mut Settings)) -> Self {
        Self::of(in_process::Node::start_with(change))
    }

    /// The nodes of a new cluster, ready to serve.
    pub(crate) fn cluster<const N: usize>() -> [Self; N] {
        in_process::Node::cluster_with(|_| {}).map(Self::of)
    }

    /// A cluster member whose peers are down.
    pub(crate) fn without_quorum() -> Self {
        Self::of(in_process::Node::member(&reserve(3), 0, |_| {}, components()))
    }

    /// A single node that keeps no tombstones: positions before a deletion are outdated at once.
    pub(crate) fn forgetful() -> Self {
        let forgetful = |_| Components {
            tombstone_bounds: TombstoneBounds {
                age_us: 0,
                revisions: 0,
            },
            ..components()
        };
        let [node] = in_process::Node::cluster_on(|_| {}, forgetful);
        Self::of(node)
    }

    pub(crate) fn of(node: in_process::Node) -> Self {
        Self {
            endpoint: Endpoint::at(node.server().http_addresses()[0]),
            node,
        }
    }

    /// Sends all further requests to a listener with these settings.
    pub(crate) fn serve_with(&mut self, settings: HttpSettings) {
        let service = self.node.service().clone();
        let stop = CancellationToken::new();
        let routes = http::router(service, settings, stop.clone());
        let listener = self.node.runtime().block_on(Tcp.bind("127.0.0.1:0")).unwrap();
        self.endpoint = Endpoint::at(listener.local_addr().unwrap());
        self.node
            .runtime()
            .spawn(http::serve(listener, routes, banyan_budget::Memory::default(), stop));
    }

    /// Number of running tasks.
    pub(crate) fn task_count(&self) -> usize {
        self.node.runtime().metrics().num_alive_tasks()
    }

    /// A new connection.
    pub(crate) fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(self.url.trim_start_matches("http://")).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        stream
    }

    /// Sends `request` unchanged, and reads until the node closes the connection.
    pub(crate) fn raw(&self, request: &str) -> String {
        let mut stream = self.connect();
        stream.write_all(request.as_bytes()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response
    }

    /// Its service.
    pub(crate) fn service(&self) -> &banyan_service::Service {
        self.node.service()
    }

    pub(crate) fn wait_for_names(&self) {
        self.node.wait_for_names();
    }

    pub(crate) fn server(&self) -> &Server {
        self.node.server()
    }

    /// Its MQTT address.
    pub(crate) fn mqtt(&self) -> std::net::SocketAddr {
        self.node.mqtt()
    }
}

impl std::ops::Deref for Node {
    type Target = Endpoint;

    fn deref(&self) -> &Endpoint {
        &self.endpoint
    }
}
