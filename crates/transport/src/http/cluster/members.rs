//! Membership changes: `POST /v1/cluster/members`, `DELETE /v1/cluster/members/{id}`, `POST /v1/cluster/members/{id}/…`
//! and `POST /v1/cluster/leader`.

use std::time::Duration;

use axum::Json;
use axum::extract::Path;
use axum::http::Uri;
use axum::response::IntoResponse;
use banyan_api::cluster::{JoinToken, MembershipChange, Quorum};
use banyan_api::problem::ProblemKind;
use banyan_core::security::ClusterRight;
use banyan_service::MemberPlan;
use banyan_service::cluster::members::{IssuedToken, MemberRequest, MemberRequestError, quorum};

use crate::http::access::Caller;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::request::query::Query;

/// Default lifetime of a join token, seconds.
const TOKEN_LIFETIME_S: u64 = 3600;
/// Longest lifetime of a join token, seconds.
const TOKEN_LIFETIME_MAX_S: u64 = 7 * 24 * 3600;

/// Creates a join token.
pub(crate) async fn add(http: Caller, target: RequestTarget) -> Answer {
    let query = target.query()?;
    let dry_run = query.flag("dry_run", false)?;
    let voter = !query.flag("learner", false)?;
    let replaces = query.number("replaces")?;
    if replaces.is_some() && !voter {
        return Err(Failure::parameter(
            "replaces",
            "cannot be combined with learner=true: the new member takes over a vote. Remove learner.",
        ));
    }
    let lifetime_s = match query.seconds::<u64>("expires_s")? {
        None => TOKEN_LIFETIME_S,
        Some(lifetime_s) if (1..=TOKEN_LIFETIME_MAX_S).contains(&lifetime_s) => lifetime_s,
        Some(_) => {
            let detail = format!("write a number from 1 to {TOKEN_LIFETIME_MAX_S} (7 days).");
            return Err(Failure::parameter("expires_s", detail));
        }
    };
    let lifetime = Duration::from_secs(lifetime_s);
    http.require_latest(ClusterRight::Admin).await?;
    let text = (!dry_run).then(|| format!("join token for a {} created", if voter { "voter" } else { "learner" }));
    let issuing = http.service.members().issue_token(voter, replaces, lifetime, dry_run);
    let (plan, issued) = http.change_cluster(text, issuing).await?;
    Ok(answer(plan, dry_run, issued))
}

/// Removes a member.
pub(crate) async fn remove(http: Caller, Path(id): Path<String>, target: RequestTarget) -> Answer {
    let query = target.query()?;
    change(&http, MemberRequest::Remove(member_id(&id)?), &query).await
}

/// `promote`, `demote` and `replace`.
pub(crate) async fn act(
    http: Caller,
    Path((id, action)): Path<(String, String)>,
    uri: Uri,
    target: RequestTarget,
) -> Answer {
    let request = match action.as_str() {
        "promote" => MemberRequest::Promote,
        "demote" => MemberRequest::Demote,
        "replace" => {
            let query = target.query()?;
            let new = query.number("with")?;
            let new = new.ok_or_else(|| Failure::parameter("with", "missing: name the member that takes over."))?;
            let old = member_id(&id)?;
            return change(&http, MemberRequest::Replace { old, new }, &query).await;
        }
        _ => return Err(crate::http::respond::problem::route_not_found(&uri)),
    };
    let query = target.query_among(&["dry_run"])?;
    change(&http, request(member_id(&id)?), &query).await
}

/// Transfers the leadership to another member.
pub(crate) async fn lead(http: Caller, target: RequestTarget) -> Answer {
    let query = target.query()?;
    change(&http, MemberRequest::Lead(query.number("to")?), &query).await
}

async fn change(http: &Caller, request: MemberRequest, query: &Query) -> Answer {
    let dry_run = query.flag("dry_run", false)?;
    http.require_latest(ClusterRight::Operate).await?;
    let text = (!dry_run).then(|| match request {
        MemberRequest::Remove(id) => format!("member {id} removed"),
        MemberRequest::Promote(id) => format!("member {id} promoted"),
        MemberRequest::Demote(id) => format!("member {id} demoted"),
        MemberRequest::Replace { old, new } => format!("member {old} replaced by {new}"),
        _ => "leadership transferred".to_owned(),
    });
    let plan = http
        .change_cluster(text, http.service.members().change(request, dry_run))
        .await?;
    Ok(answer(plan, dry_run, None))
}

fn member_id(text: &str) -> Result<u64, Failure> {
    text.parse().map_err(|_| {
        let detail = format!("{text} is not a member id. List the members with GET /v1/cluster/members.");
        Failure::new(ProblemKind::MemberNotFound, detail)
    })
}

fn answer(plan: MemberPlan, dry_run: bool, issued: Option<IssuedToken>) -> axum::response::Response {
    let change = MembershipChange {
        dry_run,
        unchanged: plan.is_done,
        before: voters(plan.before),
        after: voters(plan.after),
        notes: plan.notes,
        token: issued.map(|issued| JoinToken {
            token: issued.token.to_string(),
            join: issued.join,
            expires_at: issued.expires_at_us,
        }),
    };
    Json(change).into_response()
}

fn voters(voters: Vec<u64>) -> Quorum {
    let quorum = quorum(voters.len());
    Quorum {
        quorum,
        spare: voters.len().saturating_sub(quorum),
        voters,
    }
}

impl From<MemberRequestError> for Failure {
    fn from(refusal: MemberRequestError) -> Self {
        match refusal {
            MemberRequestError::NotLeader | MemberRequestError::Unavailable(_) => {
                Self::unavailable(&format!("{refusal}. Nothing was changed; try again."))
            }
            MemberRequestError::Unknown(reason) => Self::new(
                ProblemKind::OutcomeUnknown,
                format!("{reason}. The change may or may not take effect; repeating the request is safe."),
            ),
            MemberRequestError::NoSuchMember(_) => Self::new(
                ProblemKind::MemberNotFound,
                format!("{refusal}. List the members with GET /v1/cluster/members."),
            ),
            MemberRequestError::Unsafe(reason) | MemberRequestError::Entry(reason) => {
                Self::new(ProblemKind::UnsafeChange, reason)
            }
        }
    }
}
