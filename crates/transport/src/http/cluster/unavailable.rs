//! The routes of a node that runs without its state. It cannot check a login, so every client gets the same answers.

use axum::Router;
use axum::routing::get;
use tokio::sync::watch;

use super::health;
use crate::http::respond::problem::Failure;

/// `/health/live` succeeds, so that no supervisor kills the node. Every other request gets 503 with the current `reason`.
pub fn unavailable_router(reason: watch::Receiver<String>) -> Router {
    let refuse = move || std::future::ready(Failure::unavailable(&reason.borrow()));
    Router::new().route("/health/live", get(health::live)).fallback(refuse)
}
