//! Accepts clients over MQTT and HTTP.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use banyan_runtime::blocking;
use banyan_runtime::net::counted::counted;
use banyan_security::OwnNames;
use banyan_service::drain::ClientTransport;
use banyan_service::{Service, sys_topics};
use banyan_settings::Settings;
use banyan_storage::disk::Disk;
use banyan_storage::fatal::Fatal;
use banyan_transport::http::{HttpSettings, ServeMqtt};
use banyan_transport::jobs::JobParts;
use banyan_transport::{http, jobs, mqtt};
use futures_util::FutureExt;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::listeners::ClientListeners;
use super::lost_administrator;

/// Serves the clients of `listeners`, runs jobs, and publishes the status topics. The returned tasks end after `stop_clients` is
/// cancelled and all clients are disconnected.
pub(super) fn serve_clients(
    service: &Service,
    settings: &Settings,
    disk: &Arc<dyn Disk>,
    listeners: ClientListeners,
    stop_clients: &CancellationToken,
    fatal: &Fatal,
) -> TaskTracker {
    let clients = TaskTracker::new();
    clients.spawn(
        stop_clients
            .clone()
            .run_until_cancelled_owned(service.clone().raise_level()),
    );
    let recovery = lost_administrator::follow_requests(service.clone(), Arc::clone(disk), settings.data_dir.clone());
    let chores = [
        ("rules", service.clone().follow_rules().boxed()),
        ("load history", service.clone().record_history().boxed()),
        ("documents", service.clone().follow_documents().boxed()),
        ("job placement", service.clone().spread_jobs().boxed()),
        ("administrator recovery", recovery.boxed()),
        ("views", Arc::clone(service.views()).run().boxed()),
    ];
    for (name, chore) in chores {
        let chore = fatal.clone().supervise(name, chore);
        clients.spawn(stop_clients.clone().run_until_cancelled_owned(chore));
    }
    if settings.sys_interval_s > 0 {
        let interval = Duration::from_secs(settings.sys_interval_s);
        clients.spawn(sys_topics::run(service.clone(), interval, stop_clients.clone()));
    }
    let mqtt_settings = mqtt::MqttSettings::new(settings);
    let connections = listeners.connections;
    let serve_mqtt = {
        let settings = mqtt_settings.with_transport(ClientTransport::WebSocket);
        let (service, stop) = (service.clone(), stop_clients.clone());
        let clients = clients.clone();
        ServeMqtt::new(move |stream, peer| {
            let stream = counted(stream, &connections.websocket);
            mqtt::serve_stream(stream, peer, service.clone(), settings.clone(), stop.clone(), &clients);
        })
    };
    let http_settings = HttpSettings {
        packet_bytes_max: settings.packet_bytes_max,
        attachment_bytes_max: settings.attachment_bytes_max,
        mqtt: Some(serve_mqtt),
        websocket_origins: settings.websocket_origins.clone().into(),
        cors_origins: settings
            .cors_origins
            .iter()
            .chain(&settings.http_advertise)
            .cloned()
            .collect(),
        ..HttpSettings::default()
    };
    let jobs = jobs::run(JobParts {
        service: service.clone(),
        couch: http::serve_couch(service.clone(), http_settings.clone(), stop_clients.clone()),
        remotes: settings.sync_remotes.clone(),
        ca: settings.sync_ca.clone().map(Into::into),
    });
    clients.spawn(
        stop_clients
            .clone()
            .run_until_cancelled_owned(blocking::spawn_aside(jobs)),
    );
    let routes = http::router(service.clone(), http_settings, stop_clients.clone());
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
        clients.spawn(mqtt::serve(listener, service, settings, stop_clients.clone()));
    }
    // With TLS the browser compares the name with the certificate.
    let on_loopback = routes.clone().layer(Extension(OwnNames::of(settings)));
    for (listener, address) in listeners.http.into_iter().zip(&settings.http) {
        let routes = if address.is_loopback() { &on_loopback } else { &routes };
        clients.spawn(http::serve(listener, routes.clone(), stop_clients.clone()));
    }
    for listener in listeners.https {
        clients.spawn(http::serve(listener, routes.clone(), stop_clients.clone()));
    }
    clients.close();
    clients
}
