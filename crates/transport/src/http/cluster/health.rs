//! `/health/live`: the process responds. `/health/ready`: it can serve linearizable reads and writes.

use axum::Json;
use axum::extract::State;
use banyan_api::cluster::Health;

use crate::http::Http;
use crate::http::respond::problem::Failure;

/// Always succeeds: if the process hangs, there is no answer.
pub(crate) async fn live() -> Json<Health> {
    Json(Health {
        status: "ok".to_owned(),
    })
}

/// Returns 503 without a leader, while this node lags, and while it builds an index that it must have after its start.
pub(crate) async fn ready(State(http): State<Http>) -> Result<Json<Health>, Failure> {
    http.service
        .readiness()
        .check_with_views()
        .map_err(|reason| Failure::unavailable(&reason))?;
    Ok(Json(Health {
        status: "ok".to_owned(),
    }))
}
