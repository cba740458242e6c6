//! Accepts clients over MQTT and HTTP.

use std::sync::Arc;
use std::time::Duration;

use banyan_outbound::{JobParts, login_service, provider, run_jobs, sinks};
use banyan_runtime::blocking;
use banyan_runtime::tasks::Tasks;
use banyan_security::OwnNames;
use banyan_service::Service;
use banyan_service::cluster::drain::ClientTransport;
use banyan_settings::Settings;
use banyan_storage::disk::Disk;
use banyan_storage::fatal::Fatal;
use banyan_transport::http::{HttpSettings, ServeMqtt};
use banyan_transport::{http, mqtt};
use futures_util::FutureExt;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::listeners::ClientListeners;
use super::lost_administrator;

/// The tasks that serve clients.
pub(super) struct Serving {
    /// Work that can be aborted at any time.
    chores: Tasks,
    /// They end their connections in order when `stop` is cancelled.
    listeners: Tasks,
    stop: CancellationToken,
    /// Empty when all listeners and WebSocket connections have ended.
    connections: TaskTracker,
}

impl Serving {
    /// Accepts no more clients, and waits until all are disconnected.
    pub(super) async fn stop(&self) {
        self.chores.abort();
        self.listeners.let_end();
        self.stop.cancel();
        self.connections.wait().await;
    }
}

/// Serves the clients of `listeners`, runs jobs, and publishes the status topics.
pub(super) fn serve_clients(
    service: &Service,
    settings: &Settings,
    disk: &Arc<dyn Disk>,
    listeners: ClientListeners,
    fatal: &Fatal,
) -> Serving {
    let (chores, accepting) = (fatal.tasks(), fatal.tasks());
    let (stop, clients) = (CancellationToken::new(), TaskTracker::new());
    chores.spawn_finite(Arc::clone(service.levels()).raise(fatal.clone()));
    service.start_chores(&chores);
    let keys = service.issuer_keys().clone().follow(provider::fetcher(service.clone()));
    chores.spawn("keys of issuers", keys);
    let logins = service.logins().call_services(login_service::caller(service.clone()));
    chores.spawn("login services", logins);
    let recovery = lost_administrator::follow_requests(service.clone(), Arc::clone(disk), settings.data_dir.clone());
    chores.spawn("administrator recovery", recovery);
    if settings.sys_interval_s > 0 {
        let interval = Duration::from_secs(settings.sys_interval_s);
        chores.spawn("$SYS", service.sys_topics().clone().run(interval));
    }
    let mqtt_settings = mqtt::MqttSettings::new(settings);
    let memory = &service.budgets().memory;
    memory.adopt(&mqtt_settings.delivery.queued);
    let connections = listeners.connections;
    let serve_mqtt = {
        let settings = mqtt_settings.with_transport(ClientTransport::WebSocket);
        let (service, stop) = (service.clone(), stop.clone());
        let clients = clients.clone();
        ServeMqtt::new(move |stream, peer, page| {
            let stream = stream.counted_by(&connections.websocket);
            mqtt::serve_stream(
                stream,
                peer,
                service.clone(),
                settings.with_page(page),
                stop.clone(),
                &clients,
            );
        })
    };
    let sink_targets = sinks::Outlets {
        permitted: sinks::Permitted {
            remotes: settings.sync_remotes.clone(),
            ca: settings.sync_ca.clone().map(Into::into),
        },
        ..sinks::Outlets::default()
    };
    let http_settings = HttpSettings {
        sink_targets,
        packet_bytes_max: settings.packet_bytes_max,
        attachment_bytes_max: settings.attachment_bytes_max,
        mqtt: Some(serve_mqtt),
        own_names: OwnNames::of(settings),
        trusted_proxies: settings.trusted_proxies.as_slice().into(),
        cors_origins: settings
            .cors_origins
            .iter()
            .chain(&settings.http_advertise)
            .cloned()
            .collect(),
        console: settings.console.then(|| http::Console {
            files: include!(concat!(env!("OUT_DIR"), "/console.rs")),
            folder: cfg!(debug_assertions).then_some(concat!(env!("CARGO_MANIFEST_DIR"), "/console")),
        }),
        ..HttpSettings::default()
    };
    let jobs = run_jobs(JobParts {
        node: service.handle(),
        outlets: http_settings.sink_targets.clone(),
        couch: http::serve_couch(service.clone(), http_settings.clone(), stop.clone()),
        record_bytes_max: banyan_transport::record_bytes_max(settings.packet_bytes_max) as usize,
    });
    chores.spawn("jobs", blocking::spawn_aside(jobs).map(drop));
    let routes = http::router(service.clone(), http_settings, stop.clone());
    let mqtt = listeners
        .mqtt
        .into_iter()
        .map(|listener| (listener, ClientTransport::Mqtt));
    let mqtts = listeners
        .mqtts
        .into_iter()
        .map(|listener| (listener, ClientTransport::Mqtts));
    for (listener, transport) in mqtt.chain(mqtts) {
        let (service, settings) = (service.clone(), mqtt_settings.with_transport(transport));
        let serve = mqtt::serve(listener, service, settings, stop.clone());
        accepting.spawn("MQTT listener", clients.track_future(serve));
    }
    for listener in listeners.http.into_iter().chain(listeners.https) {
        let serve = http::serve(listener, routes.clone(), memory.clone(), stop.clone());
        accepting.spawn("HTTP listener", clients.track_future(serve));
    }
    clients.close();
    Serving {
        chores,
        listeners: accepting,
        stop,
        connections: clients,
    }
}
