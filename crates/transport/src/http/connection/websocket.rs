//! MQTT over WebSocket: the upgrade at `/mqtt`.
//!
//! The client offers the subprotocol `mqtt`, and the node accepts it [MQTT-6.0.0-3, -4]. From then on the connection
//! belongs to the MQTT listener, as a byte stream like any other. A web page cannot send credentials with the upgrade, so it is
//! judged at its CONNECT.

use std::fmt;
use std::sync::Arc;

use axum::Extension;
use axum::extract::State;
use axum::extract::ws::WebSocketUpgrade;
use axum::extract::ws::rejection::WebSocketUpgradeRejection;
use axum::http::header::{CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_PROTOCOL, UPGRADE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::IntoResponse;
use banyan_api::problem::ProblemKind;
use banyan_runtime::net::{BoxStream, Peer};
use banyan_runtime::tasks;
use banyan_security::UnlistedPage;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use tungstenite::handshake::derive_accept_key;

use super::byte_stream::ByteStream;
use crate::http::Http;
use crate::http::respond::problem::{Answer, Failure};

/// The only subprotocol.
const SUBPROTOCOL: &str = "mqtt";
/// Maximum size of a message beyond one packet of the maximum size, for further packets.
const MESSAGE_EXTRA_BYTES: usize = 64 * 1024;

/// Accepts connections that were upgraded to MQTT, with the address of their client, and its page if that is not listed.
#[derive(Clone)]
pub struct ServeMqtt(Arc<Serve>);

type Serve = dyn Fn(BoxStream, Peer, Option<Arc<UnlistedPage>>) + Send + Sync;

impl ServeMqtt {
    /// Passes connections to `serve`, which must not block.
    pub fn new(serve: impl Fn(BoxStream, Peer, Option<Arc<UnlistedPage>>) + Send + Sync + 'static) -> Self {
        Self(Arc::new(serve))
    }
}

impl fmt::Debug for ServeMqtt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ServeMqtt")
    }
}

/// `GET /mqtt`
pub(crate) async fn upgrade(
    State(http): State<Http>,
    Extension(peer): Extension<Peer>,
    page: Option<Extension<Arc<UnlistedPage>>>,
    headers: HeaderMap,
    // Before `upgrade`, which checks the request and removes this extension.
    on_upgrade: Option<Extension<OnUpgrade>>,
    upgrade: Result<WebSocketUpgrade, WebSocketUpgradeRejection>,
) -> Answer {
    let Some(ServeMqtt(serve)) = http.settings.mqtt.clone() else {
        return Err(Failure::new(
            ProblemKind::RouteNotFound,
            "MQTT over WebSocket is not served here.",
        ));
    };
    let upgrade = upgrade.map_err(|rejection| {
        Failure::header(
            "Upgrade",
            format!("MQTT over WebSocket is served here. {}", rejection.body_text()),
        )
    })?;
    if !upgrade.requested_protocols().any(|offered| offered == SUBPROTOCOL) {
        return Err(Failure::header(
            "Sec-WebSocket-Protocol",
            format!("offer the subprotocol {SUBPROTOCOL}"),
        ));
    }
    let message_bytes_max = http.settings.packet_bytes_max as usize + MESSAGE_EXTRA_BYTES;
    tasks::spawn(async move {
        let Some(Extension(on_upgrade)) = on_upgrade else {
            return;
        };
        match on_upgrade.await {
            Ok(socket) => serve(
                BoxStream::new(ByteStream::new(BoxStream::new(TokioIo::new(socket)), message_bytes_max)),
                peer,
                page.map(|Extension(page)| page),
            ),
            Err(error) => tracing::debug!(address = %peer.address, %error, "WebSocket upgrade failed"),
        }
    });
    let key = headers.get(SEC_WEBSOCKET_KEY).map(HeaderValue::as_bytes);
    let accept = derive_accept_key(key.unwrap_or_default());
    let headers = [
        (CONNECTION, "upgrade"),
        (UPGRADE, "websocket"),
        (SEC_WEBSOCKET_ACCEPT, &accept),
        (SEC_WEBSOCKET_PROTOCOL, SUBPROTOCOL),
    ];
    Ok((StatusCode::SWITCHING_PROTOCOLS, headers).into_response())
}
