//! `POST /v1/cluster/time/reset`: the way back for a cluster whose time is ahead of its machines.

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::cluster::TimeReset;
use banyan_core::security::ClusterRight;

use crate::http::access::Caller;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::Answer;

/// Needs an administrator, because credentials that have expired too early become valid again.
pub(crate) async fn reset(http: Caller, target: RequestTarget) -> Answer {
    let dry_run = target.query()?.flag("dry_run", false)?;
    http.require_latest(ClusterRight::Admin).await?;
    let text = (!dry_run).then(|| "time reset".to_owned());
    let reset = http
        .change_cluster(text, http.service.members().reset_time(dry_run))
        .await?;
    Ok(Json(TimeReset {
        dry_run,
        before: reset.before_us,
        after: reset.after_us,
    })
    .into_response())
}
