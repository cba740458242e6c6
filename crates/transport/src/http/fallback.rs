//! Requests without a handler: unknown paths, unsupported methods, and `OPTIONS`.

use axum::extract::{Request, State};
use axum::handler::Handler;
use axum::http::header::SEC_WEBSOCKET_PROTOCOL;
use axum::http::{Method, StatusCode, Uri};
use axum::response::IntoResponse;

use super::cluster::health;
use super::respond::problem;
use super::respond::problem::Answer;
use super::{Http, console, couch};
use crate::http::connection::websocket;

/// Handles a path without a route.
///
/// `OPTIONS /` and `OPTIONS *` refer to the server as a whole. Load balancers send them as a health check, as HAProxy
/// does with `option httpchk`.
///
/// Other brokers serve MQTT over WebSocket at any path, so their clients may have any.
pub(super) async fn path(state: State<Http>, method: Method, uri: Uri, request: Request) -> Answer {
    if request.headers().contains_key(SEC_WEBSOCKET_PROTOCOL) {
        return Ok(websocket::upgrade.call(request, state.0).await);
    }
    if method == Method::OPTIONS && matches!(uri.path(), "/" | "*") {
        return health::ready(state).await.map(IntoResponse::into_response);
    }
    let redirect =
        console::redirect(&state, &uri, request.headers()).filter(|_| matches!(method, Method::GET | Method::HEAD));
    redirect.ok_or_else(|| problem::route_not_found(&uri))
}

/// Handles a method that the route does not support. The router adds `Allow`.
pub(super) async fn method(State(http): State<Http>, request: Request) -> Answer {
    if couch::is_copy(&request) {
        return couch::serve_copy(&http, request).await;
    }
    if request.method() == Method::OPTIONS {
        return Ok(StatusCode::NO_CONTENT.into_response());
    }
    Err(problem::method_not_allowed(request.method(), request.uri()))
}
