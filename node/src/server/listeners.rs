//! The listeners of a node. They are opened first, so that the start fails at once if a port is in use.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use banyan_budget::Memory;
use banyan_core::cause::Cause;
use banyan_peer::PeerNet;
use banyan_runtime::files::pem;
use banyan_runtime::net::counted::CountedListener;
use banyan_runtime::net::entrance::{Entrance, PickConfig, ReportFailure, Step};
use banyan_runtime::net::open_files::ClientFiles;
use banyan_runtime::net::throttle::Throttle;
use banyan_runtime::net::tls::TlsError;
use banyan_runtime::net::tls::clients::ClientConfigs;
use banyan_runtime::net::tls::peers::{PeerConfigs, SecuredNet};
use banyan_runtime::net::tls::reload::Reloading;
use banyan_runtime::net::tls::validity::{
    PEER_CA, PEER_CERTIFICATE, SYNC_CA, TLS_CERTIFICATE, TLS_CLIENT_CA, Validity,
};
use banyan_runtime::net::{Listener, Net};
use banyan_runtime::simulation;
use banyan_runtime::tasks::Tasks;
use banyan_service::clients::disconnects::Recorder;
use banyan_service::components::Components;
use banyan_service::health::metrics::ConnectionGauges;
use banyan_settings::{Address, ClientListener, Settings};
use banyan_transport::http;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{RunError, peer_secret};

/// Shares of 64 KiB that clients read between two turns of other tasks: one for each of the largest packets that the input
/// budget admits at a time, and some milliseconds of work.
const READ_SHARES: usize = 32;

/// All listeners of a node.
pub(super) struct Listeners {
    pub(super) peer: Box<dyn Listener>,
    /// The network for connections to other nodes, with the same security as `peer`.
    pub(super) peer_net: PeerNet,
    pub(super) clients: ClientListeners,
    pub(super) certificates: Certificates,
}

/// The listeners for clients.
pub(super) struct ClientListeners {
    pub(super) mqtt: Vec<Box<dyn Listener>>,
    pub(super) mqtts: Vec<Box<dyn Listener>>,
    pub(super) http: Vec<Box<dyn Listener>>,
    pub(super) https: Vec<Box<dyn Listener>>,
    /// Counts incoming connections.
    pub(super) connections: ConnectionGauges,
    /// Records the ends of MQTT connections.
    pub(super) disconnects: Arc<Recorder>,
    /// The open files that they share; `None` in a simulation.
    pub(super) files: Option<Arc<ClientFiles>>,
}

impl Listeners {
    /// Opens all listeners.
    ///
    /// # Errors
    /// An address is in use, or certificates cannot be used.
    pub(super) async fn open(settings: &Settings, components: &Components) -> Result<Self, RunError> {
        let guards = || (ClientFiles::raise_limit(), Throttle::start(READ_SHARES));
        let guards = (!simulation::is_active()).then(guards);
        let certificates = Certificates::load(settings)?;
        let secured = certificates.secured(&components.net);
        let peer = listen(&*secured, "peers", &settings.peer).await?;
        let peer_net = peer_secret::net(settings, components, secured)?;
        let connections = ConnectionGauges::default();
        let disconnects = Arc::new(Recorder::new(settings.node_id, Arc::clone(&components.clock)));
        let opening = |kind: ClientListener| {
            let is_http = matches!(kind, ClientListener::Http | ClientListener::Https);
            let entrance = Entrance {
                proxy_protocol: settings.proxy_protocol.contains(&kind),
                proxy_certificates: settings.proxy_certificates.clone(),
                patience: Duration::from_millis(settings.connect_timeout_ms),
                tls: certificates.of(kind),
                // Also for HTTP, which may be a client of MQTT over WebSocket.
                report: Some(report_to(Arc::clone(&disconnects))),
            };
            let (service, addresses, open) = match kind {
                ClientListener::Mqtt => ("MQTT", &settings.mqtt, &connections.mqtt),
                ClientListener::Mqtts => ("MQTT over TLS", &settings.mqtts, &connections.mqtts),
                ClientListener::Http => ("HTTP", &settings.http, &connections.http),
                ClientListener::Https => ("HTTPS", &settings.https, &connections.https),
            };
            let guards = &guards;
            listen_all(&*components.net, service, addresses, move |listener| {
                // Beneath the entrance, so that unfinished handshakes count too.
                let listener = match guards {
                    Some((files, throttle)) => throttle.guard(files.guard(listener, is_http)),
                    None => listener,
                };
                Box::new(CountedListener::new(entrance.clone().guard(listener), open.clone()))
            })
        };
        let clients = ClientListeners {
            mqtt: opening(ClientListener::Mqtt).await?,
            mqtts: opening(ClientListener::Mqtts).await?,
            http: opening(ClientListener::Http).await?,
            https: opening(ClientListener::Https).await?,
            connections: connections.clone(),
            disconnects: Arc::clone(&disconnects),
            files: guards.as_ref().map(|(files, _)| Arc::clone(files)),
        };
        Ok(Self {
            peer,
            peer_net,
            clients,
            certificates,
        })
    }

    /// The network for connections to other nodes, which is needed before there are listeners.
    ///
    /// # Errors
    /// Certificates cannot be used.
    pub(super) fn peer_net(settings: &Settings, components: &Components) -> Result<PeerNet, RunError> {
        peer_secret::net(
            settings,
            components,
            Certificates::load(settings)?.secured(&components.net),
        )
    }
}

impl ClientListeners {
    /// Serves clients for a node without its state: closes the MQTT ports, and gives HTTP clients the current `reason`.
    pub(super) async fn answer_unavailable(self, reason: watch::Receiver<String>) -> ! {
        drop((self.mqtt, self.mqtts));
        let (routes, stop) = (http::unavailable_router(reason), CancellationToken::new());
        let _stop_on_drop = stop.clone().drop_guard();
        let listeners = self.http.into_iter().chain(self.https);
        let serving = listeners.map(|listener| http::serve(listener, routes.clone(), Memory::default(), stop.clone()));
        futures_util::future::join_all(serving).await;
        std::future::pending().await
    }

    /// Addresses of the listeners.
    pub(super) fn addresses(&self) -> Addresses {
        let of = |listeners: &[Box<dyn Listener>]| {
            let addresses = listeners.iter().filter_map(|listener| listener.local_addr().ok());
            addresses.collect::<Vec<_>>()
        };
        Addresses {
            mqtt: of(&self.mqtt),
            mqtts: of(&self.mqtts),
            http: of(&self.http),
            https: of(&self.https),
        }
    }
}

/// Addresses of the client listeners.
#[derive(Debug, Clone, Default)]
pub(super) struct Addresses {
    pub(super) mqtt: Vec<SocketAddr>,
    pub(super) mqtts: Vec<SocketAddr>,
    pub(super) http: Vec<SocketAddr>,
    pub(super) https: Vec<SocketAddr>,
}

/// The TLS configurations of a node, if it has any.
pub(super) struct Certificates {
    clients: Option<Arc<Reloading<ClientConfigs>>>,
    peers: Option<Arc<Reloading<PeerConfigs>>>,
}

impl Certificates {
    fn load(settings: &Settings) -> Result<Self, RunError> {
        if settings.tls.is_none() && !(settings.mqtts.is_empty() && settings.https.is_empty()) {
            // Never fall back to plaintext.
            let message = "`mqtts` and `https` need `tls_certificate` and `tls_key`";
            return Err(RunError::Settings(message.to_owned()));
        }
        let failed = |error: TlsError| RunError::Settings(error.to_string());
        let clients = settings
            .tls
            .clone()
            .map(|tls| Reloading::<ClientConfigs>::for_clients(tls.files, tls.client_certificates));
        let peers = settings.peer_tls.clone().map(Reloading::<PeerConfigs>::for_peers);
        Ok(Self {
            clients: clients.transpose().map_err(failed)?,
            peers: peers.transpose().map_err(failed)?,
        })
    }

    /// Reloads certificates when their files change; checks them at once when `reload` changes.
    pub(super) fn follow(&self, reload: &watch::Sender<()>, tasks: &Tasks) {
        if let Some(clients) = &self.clients {
            tasks.spawn(
                "certificates for clients",
                Arc::clone(clients).follow(reload.subscribe()),
            );
        }
        if let Some(peers) = &self.peers {
            tasks.spawn("certificates for peers", Arc::clone(peers).follow(reload.subscribe()));
        }
    }

    /// Of the certificates in use.
    pub(super) fn validities(&self) -> Vec<Validity> {
        let of_clients = self
            .clients
            .iter()
            .flat_map(|configs| configs.current().validities.clone());
        let of_peers = self
            .peers
            .iter()
            .flat_map(|configs| configs.current().validities.clone());
        of_clients.chain(of_peers).collect()
    }

    /// `net`, with mutual TLS if configured.
    fn secured(&self, net: &Arc<dyn Net>) -> Arc<dyn Net> {
        match &self.peers {
            Some(peers) => Arc::new(SecuredNet::new(Arc::clone(net), Arc::clone(peers))),
            None => Arc::clone(net),
        }
    }

    /// The TLS configuration of listeners of `kind`; `None` for plaintext.
    fn of(&self, kind: ClientListener) -> Option<PickConfig> {
        let pick: fn(&ClientConfigs) -> &Arc<rustls::ServerConfig> = match kind {
            ClientListener::Mqtts => |configs| &configs.mqtt,
            ClientListener::Https => |configs| &configs.http,
            ClientListener::Mqtt | ClientListener::Http => return None,
        };
        let clients = Arc::clone(self.clients.as_ref()?);
        Some(Arc::new(move || Arc::clone(pick(&clients.current()))))
    }
}

/// Describes the certificates in `settings` that should have been renewed by `now_us`. Files that cannot be used are passed over:
/// settings may be checked on another machine, or by another user.
#[must_use]
pub fn due_certificates(settings: &Settings, now_us: u64) -> Vec<String> {
    let of_clients = settings.tls.iter().flat_map(|tls| {
        [
            (TLS_CERTIFICATE, Some(&tls.files.certificate)),
            (TLS_CLIENT_CA, tls.files.ca.as_ref()),
        ]
    });
    let of_peers = settings.peer_tls.iter().flat_map(|files| {
        [
            (PEER_CERTIFICATE, Some(&files.certificate)),
            (PEER_CA, files.ca.as_ref()),
        ]
    });
    let all = of_clients
        .chain(of_peers)
        .filter_map(|(what, path)| Some(Validity::of_file(what, &pem::read(path?).ok()?)));
    all.flatten()
        .chain(sync_validities(settings.sync_ca.as_deref()))
        .filter(|validity| validity.is_due(now_us))
        .map(|validity| validity.describe(now_us))
        .collect()
}

/// Of the CAs in the file `sync_ca`, which jobs read whenever they start. Blocks.
pub(super) fn sync_validities(sync_ca: Option<&str>) -> Vec<Validity> {
    let file = sync_ca.and_then(|path| pem::read(path.as_ref()).ok());
    file.map_or_else(Vec::new, |file| Validity::of_file(SYNC_CA, &file))
}

fn report_to(disconnects: Arc<Recorder>) -> ReportFailure {
    Arc::new(move |peer, name, step, detail| {
        let cause = match step {
            Step::ProxyHeader => Cause::Refused,
            Step::ClientHello | Step::Handshake => Cause::Tls,
        };
        disconnects.record_attempt(peer, name, cause, detail);
    })
}

async fn listen(net: &dyn Net, service: &'static str, address: &Address) -> Result<Box<dyn Listener>, RunError> {
    let bound = net.bind(address.as_str()).await;
    bound.map_err(|error| RunError::Listen {
        service,
        address: address.to_string(),
        error,
    })
}

async fn listen_all(
    net: &dyn Net,
    service: &'static str,
    addresses: &[Address],
    wrap: impl Fn(Box<dyn Listener>) -> Box<dyn Listener>,
) -> Result<Vec<Box<dyn Listener>>, RunError> {
    let mut listeners: Vec<Box<dyn Listener>> = Vec::with_capacity(addresses.len());
    for address in addresses {
        listeners.push(wrap(listen(net, service, address).await?));
    }
    Ok(listeners)
}
