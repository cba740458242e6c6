//! `/v1/cluster/members/{id}/drain`: drains a member before it stops. Any member answers; `self` is the contacted one.

use axum::Json;
use axum::extract::Path;
use banyan_api::drain::Drain;
use banyan_api::problem::ProblemKind;
use banyan_core::security::ClusterRight;
use banyan_service::cluster::drain::{DrainOptions, DrainState};
use banyan_service::cluster::drainer::{DrainError, DrainOrder, DrainReport};

use crate::http::access::Caller;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::Failure;

/// Returns the progress.
pub(crate) async fn progress(
    http: Caller,
    Path(id): Path<String>,
    target: RequestTarget,
) -> Result<Json<Drain>, Failure> {
    target.query()?;
    order(&http, &id, DrainOrder::Report).await
}

/// Starts a drain, or changes its rate; `dry_run=true` only returns what would happen.
pub(crate) async fn begin(http: Caller, Path(id): Path<String>, target: RequestTarget) -> Result<Json<Drain>, Failure> {
    let query = target.query()?;
    let options = DrainOptions {
        rate: query.number::<u32>("rate")?,
        for_good: query.flag("for_good", false)?,
        force: query.flag("force", false)?,
        dry_run: query.flag("dry_run", false)?,
    };
    order(&http, &id, DrainOrder::Drain(options)).await
}

/// Ends the drain: the node serves again.
pub(crate) async fn undo(http: Caller, Path(id): Path<String>, target: RequestTarget) -> Result<Json<Drain>, Failure> {
    target.query()?;
    order(&http, &id, DrainOrder::Undo).await
}

async fn order(http: &Caller, id: &str, order: DrainOrder) -> Result<Json<Drain>, Failure> {
    let node_id = match id {
        "self" => http.service.node_id(),
        id => id
            .parse()
            .map_err(|_| Failure::new(ProblemKind::MemberNotFound, format!("{id} is not a node id.")))?,
    };
    if node_id != http.service.node_id() && !matches!(order, DrainOrder::Report) {
        match http.require_latest(ClusterRight::Operate).await {
            // A drain needs no quorum. Without one, the rules of this node decide.
            Err(_) if http.service.readiness().is_cut_off() && http.access.require(ClusterRight::Operate).is_ok() => {}
            required => required?,
        }
    }
    let text = match order {
        DrainOrder::Drain(options) if !options.dry_run => Some(format!("drain of member {node_id} begun")),
        DrainOrder::Undo => Some(format!("drain of member {node_id} ended")),
        DrainOrder::Drain(_) | DrainOrder::Report => None,
    };
    let report = http
        .change_cluster(text, http.service.drainer().order(node_id, order))
        .await?;
    Ok(Json(render(report)))
}

fn render(report: DrainReport) -> Drain {
    let state = match report.state {
        DrainState::Serving => "serving",
        DrainState::Draining => "draining",
        DrainState::ReadyToStop => "ready-to-stop",
    };
    Drain {
        node_id: report.node_id,
        state: state.to_owned(),
        clients: report.clients,
        streams: report.streams,
        leader: report.leads,
        rate: report.rate,
        sends_to: report.sends_to,
        quorum: report.quorum,
        voters_left: report.voters_left,
        objections: report.objections,
    }
}

impl From<DrainError> for Failure {
    fn from(error: DrainError) -> Self {
        match &error {
            DrainError::NotAMember(_) => Self::new(
                ProblemKind::MemberNotFound,
                "The members are at GET /v1/cluster/members, and in banyanctl status.",
            ),
            DrainError::Unreachable(..) => Self::unavailable(&error.to_string()),
            DrainError::Refused(_) => Self::new(
                ProblemKind::UnsafeChange,
                format!("{error}. Start the others first, or drain it anyway with force."),
            ),
        }
    }
}
