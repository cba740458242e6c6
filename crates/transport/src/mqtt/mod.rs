//! MQTT listeners and the task of each connection, which connects `banyan_mqtt::connection` to a socket and the
//! service.
//!
//! | module | responsibility |
//! |---|---|
//! | `admission` | limits for the number and rate of connections |
//! | `task` | one connection: its socket, timers and state |
//! | `events` | what it waits for |
//! | `driver_slot` | its driver, which is left alone while it is idle |
//! | `requests` | its requests to the cluster, from CONNECT to its end |
//! | `session_requests` | the requests that are not answered yet |
//! | `ending` | the cause of its end |
//! | `held` | CONNECTs that wait for a leader |
//! | `permits` | bounds on the commands of sessions that are under way |
//! | `subscribe` | SUBSCRIBE and UNSUBSCRIBE |
//! | `queries` | subscriptions to `$query/…` |
//! | `transaction` | requests to `$db/txn` and `$db/history`, and their answers |
//! | `write_id` | messages that count once, however often they are sent |
//! | `buffers` | read and write buffers, allocated only while they contain data |
//! | `large_packets` | counts large incoming packets against the input budget |
//! | `refusals` | log lines about packets and filters refused because of settings |

mod admission;
mod buffers;
mod driver_slot;
mod ending;
mod events;
mod held;
mod large_packets;
mod permits;
mod queries;
mod refusals;
mod requests;
mod session_requests;
mod subscribe;
mod task;
mod transaction;
mod write_id;

use std::sync::Arc;
use std::time::Duration;

use banyan_budget::{Budget, FairSemaphore};
use banyan_core::limits;
use banyan_mqtt::connection::settings::ConnectionSettings;
use banyan_mqtt::reason::ReasonCode;
use banyan_runtime::net::{BoxStream, Listener, Peer};
use banyan_security::UnlistedPage;
use banyan_service::Service;
use banyan_service::clients::DeliverySettings;
use banyan_service::cluster::drain::ClientTransport;
use banyan_service::health::memory::CONNECTION_BYTES;
use banyan_settings::Settings;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::admission::{Admission, AdmissionLimits, Refused};
use self::held::HeldConnects;
use self::permits::PROGRESS_PENDING_MAX;
use self::refusals::RefusalLog;

/// Size of the messages that may wait for all connections together, unless one may have more than a quarter of it. Bytes.
const QUEUED_BYTES_MIN: usize = 128 * 1024 * 1024;

/// Settings of the MQTT listeners.
#[derive(Clone)]
pub struct MqttSettings {
    /// Settings of each connection.
    pub connection: Arc<ConnectionSettings>,
    /// Limits the connections of all listeners.
    admission: Admission,
    /// CONNECTs of all listeners that wait for a leader.
    held: HeldConnects,
    /// Permits for the CONNECTs of all listeners that are being committed.
    connect_permits: FairSemaphore,
    /// Permits for the `Progress` commands of all connections.
    progress_permits: FairSemaphore,
    /// Log lines about refusals on all listeners.
    refusals: Arc<RefusalLog>,
    /// The transport of the listener, which selects the address that clients are redirected to.
    pub transport: ClientTransport,
    /// The web page that has opened the connection, if the settings do not list it.
    page: Option<Arc<UnlistedPage>>,
    /// The setting `drain_will_delay_s`.
    will_grace_s: u16,
    /// The setting `ignore_forbidden_wills`.
    ignores_forbidden_wills: bool,
    /// Limits for the messages to each client.
    pub delivery: DeliverySettings,
}

impl MqttSettings {
    /// Returns the same settings for a listener with this transport.
    #[must_use]
    pub fn with_transport(&self, transport: ClientTransport) -> Arc<Self> {
        Arc::new(Self {
            transport,
            ..self.clone()
        })
    }

    /// Returns the same settings for a WebSocket that `page` has opened.
    #[must_use]
    pub fn with_page(self: &Arc<Self>, page: Option<Arc<UnlistedPage>>) -> Arc<Self> {
        match page {
            Some(_) => Arc::new(Self {
                page,
                ..Self::clone(self)
            }),
            None => Arc::clone(self),
        }
    }

    /// Selects the MQTT settings from the settings of the node.
    #[must_use]
    pub fn new(settings: &Settings) -> Self {
        let connection = ConnectionSettings {
            packet_bytes_max: settings.packet_bytes_max,
            receive_maximum: settings.receive_maximum,
            inflight_count_max: limits::RECEIVE_MAXIMUM,
            topic_alias_maximum: settings.topic_alias_maximum,
            filters_per_packet_max: settings.filters_per_subscribe_max,
            subscriptions_max: settings.subscriptions_per_session_max,
            keep_alive_max_s: settings.keep_alive_max_s,
            session_expiry_max_s: settings.session_expiry_max_s,
            connect_timeout_ms: settings.connect_timeout_ms,
            publish_rate_max: settings.publish_rate_max,
            refuse_wildcards: settings.refuse_wildcard_subscriptions,
            refuse_shared: settings.refuse_shared_subscriptions,
            wildcards_max: settings.wildcard_subscriptions_per_session_max,
            refuse_root_wildcard: settings.refuse_root_wildcard,
            server_reference: settings.server_reference.clone(),
            control_names: settings.control_names,
            ordinary_roots: settings.ordinary_roots.clone(),
            ..ConnectionSettings::default()
        };
        Self {
            connection: Arc::new(connection),
            admission: Admission::new(AdmissionLimits {
                connections_max: settings.connections_max,
                connections_per_address_max: settings.connections_per_address_max,
                connection_rate_per_address_max: settings.connection_rate_per_address_max,
            }),
            held: HeldConnects::default(),
            connect_permits: FairSemaphore::in_order(settings.connects_pending_max),
            progress_permits: FairSemaphore::in_order(PROGRESS_PENDING_MAX),
            refusals: Arc::default(),
            transport: ClientTransport::Mqtt,
            page: None,
            will_grace_s: settings.drain_will_delay_s,
            ignores_forbidden_wills: settings.ignore_forbidden_wills,
            delivery: DeliverySettings {
                outbox_bytes_max: settings.outbound_bytes_max,
                queued: Budget::new(settings.outbound_bytes_max.saturating_mul(4).max(QUEUED_BYTES_MIN)),
                replay_rate_max: settings.replay_rate_max,
                snapshot_lease: Duration::from_secs(settings.view_lease_s),
            },
        }
    }
}

/// Serves MQTT on `listener` until `stop`. Then waits for pending writes of the clients, disconnects them and returns.
pub async fn serve(
    mut listener: Box<dyn Listener>,
    service: Service,
    settings: Arc<MqttSettings>,
    stop: CancellationToken,
) {
    let connections = TaskTracker::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            () = stop.cancelled() => break,
        };
        match accepted {
            Ok((stream, peer)) => {
                let (service, settings, stop) = (service.clone(), settings.clone(), stop.clone());
                serve_stream(stream, peer, service, settings, stop, &connections);
            }
            Err(error) => {
                // The process has no free file descriptors, or the connection was reset early. The listener continues
                // in both cases.
                tracing::warn!(%error, "cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }
    connections.close();
    connections.wait().await;
}

/// Serves MQTT on one connection, in a new one of `tasks`, until it ends or until `stop` as in [`serve`].
pub fn serve_stream(
    stream: BoxStream,
    peer: Peer,
    service: Service,
    mut settings: Arc<MqttSettings>,
    stop: CancellationToken,
    tasks: &TaskTracker,
) {
    let admitted = match service.budgets().memory.admits(CONNECTION_BYTES) {
        false => Err(settings.admission.refuse(Refused::Memory)),
        true => settings.admission.enter(peer.address, Instant::now()),
    };
    let permit = match admitted {
        Ok(permit) => permit,
        Err((refused, permit)) => {
            let (reason, detail) = match refused {
                Refused::Node => (
                    ReasonCode::ServerBusy,
                    "this node has reached its connection limit; use another node",
                ),
                Refused::Memory => (ReasonCode::ServerBusy, "this node is short of memory; use another node"),
                Refused::Address => (ReasonCode::QuotaExceeded, "too many connections from this address"),
                Refused::Rate => (
                    ReasonCode::ConnectionRateExceeded,
                    "this address connects too often; wait before the next attempt",
                ),
                Refused::Unanswered => return,
            };
            Arc::make_mut(&mut settings).connection = Arc::new(ConnectionSettings {
                refuse_all: Some((reason, detail)),
                ..(*settings.connection).clone()
            });
            let Some(permit) = permit else { return };
            permit
        }
    };
    tasks.spawn(task::run(stream, peer, service, settings, stop, permit));
}
