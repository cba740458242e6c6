//! `POST /v1/definitions/check`: a dry run of changes of definitions.
//!
//! The handler of each `PUT` has a function `plan`, which parses and checks the request, and has no effect. This handler calls the same
//! functions, and passes their operations to a [`DryRun`].

use std::fmt::Display;

use axum::Json;
use axum::http::Method;
use axum::response::IntoResponse;
use banyan_api::check::{
    CHANGES_MAX, ChangeMethod, CheckDefinitions, CheckedDefinitions, DefinitionChange, REFUSALS_MAX, RefusedChange,
};
use banyan_api::definition::Kind;
use banyan_api::problem::ProblemKind;
use banyan_core::command::{
    ChangeGroup, ChangeHistory, ChangeSecurity, ChangeSync, ChangeView, Condition, Operation, SecurityChange, SetKeep,
    SetPresence, SyncChange,
};
use banyan_core::state::{Outcome, StateSnapshot};
use banyan_service::definitions::deletion;
use banyan_service::definitions::dry_run::{DryRun, DryRunError};
use bytes::Bytes;

use super::access::Caller;
use super::alerts::definitions as alerts;
use super::extract::json::JsonBody;
use super::extract::target::{JOB_NAME, RequestTarget};
use super::history::definitions as histories;
use super::jobs::latest;
use super::respond::problem::{Answer, Failure};
use super::security::{self, ACCOUNT_NAME, issuers, roles, user_request};
use super::sessions::{policies, presence};
use super::sync::{databases, jobs};
use super::topics::{defaults, keeps, quotas};
use super::views::{VIEW_NAME, definitions as views};
use super::{routes, sinks, sources};
use crate::request::{refuse_array, require_level};

pub(super) async fn post(http: Caller, body: JsonBody<CheckDefinitions>) -> Answer {
    let CheckDefinitions { changes, earlier_users } = body.read_optional().await?;
    if changes.len() > CHANGES_MAX {
        return Err(Failure::body(format!(
            "changes: write at most {CHANGES_MAX}, and the other users in further requests."
        )));
    }
    let state = latest(&http).await?;
    let begun = DryRun::begin(http.service.inspector(), state, changes.len(), earlier_users);
    let mut run = begun.await.map_err(unreadable)?;
    let mut refusals = Vec::new();
    for (at, change) in changes.into_iter().enumerate() {
        let (kind, target) = resolve(&change).map_err(|failure| failure.at("changes", at))?;
        if let Err(failure) = try_change(&http, &mut run, kind, &target, change).await {
            refusals.push(RefusedChange {
                change: at,
                problem: failure.into_problem(),
            });
        }
        if refusals.len() == REFUSALS_MAX {
            break;
        }
        tokio::task::yield_now().await;
    }
    let warnings = run.finish().await;
    Ok(Json(CheckedDefinitions { refusals, warnings }).into_response())
}

fn resolve(change: &DefinitionChange) -> Result<(Kind, RequestTarget), Failure> {
    let method = match change.method {
        ChangeMethod::Put => Method::PUT,
        ChangeMethod::Delete => Method::DELETE,
    };
    routes::definition_at(&method, &change.path).ok_or_else(|| {
        Failure::body(format!(
            "{method} of this path changes no definition; write a percent-encoded path such as /v1/security/roles/NAME."
        ))
    })
}

async fn try_change(
    http: &Caller,
    run: &mut DryRun<'_>,
    kind: Kind,
    target: &RequestTarget,
    change: DefinitionChange,
) -> Result<(), Failure> {
    target.query()?;
    let state = run.state();
    let body = change.body.map(|body| Bytes::copy_from_slice(body.get().as_bytes()));
    let operation = match change.method {
        ChangeMethod::Put => Some(Box::pin(plan(http, kind, target, body.unwrap_or_default(), &state)).await?),
        ChangeMethod::Delete => deletion(&state, kind, &name_of(kind, target)?),
    };
    let Some(operation) = operation else {
        return Ok(());
    };
    require_level(&http.service, operation.need()).await?;
    run.apply(operation).map_err(|error| match error {
        DryRunError::Refused(Outcome::SecurityRefused(refusal)) => security::refused(refusal),
        DryRunError::Refused(outcome) => Failure::of_outcome(&outcome),
        DryRunError::Unreadable(error) => unreadable(error),
    })
}

/// The name of the definition that `target` is about.
fn name_of(kind: Kind, target: &RequestTarget) -> Result<String, Failure> {
    match kind {
        Kind::Defaults | Kind::Quotas | Kind::Databases => Ok(target.topic()?.to_string()),
        Kind::Histories => target.name(&histories::HISTORY_NAME),
        Kind::Views => target.name(&VIEW_NAME),
        Kind::Policies => policies::scope(target),
        Kind::Sinks | Kind::Keeps | Kind::Sources | Kind::Jobs | Kind::Alerts => target.name(&JOB_NAME),
        Kind::Roles | Kind::Issuers => target.name(&ACCOUNT_NAME),
        Kind::Users => target.name(&user_request::USER_NAME),
        Kind::Presence | Kind::Security => Ok(String::new()),
    }
}

/// The operation that a `PUT` of `body` requests in `state`.
async fn plan(
    http: &Caller,
    kind: Kind,
    target: &RequestTarget,
    body: Bytes,
    state: &StateSnapshot,
) -> Result<Operation, Failure> {
    refuse_array(&body)?;
    let name = || name_of(kind, target);
    let condition = Condition::None;
    let of_security = |change: SecurityChange| Operation::from(ChangeSecurity { condition, change });
    Ok(match kind {
        Kind::Defaults => defaults::plan(http, target, JsonBody::of(http, body)).await?.into(),
        Kind::Quotas => quotas::plan(http, target, JsonBody::of(http, body)).await?.into(),
        Kind::Histories => {
            let definition = Some(histories::plan(http, target, JsonBody::of(http, body), state).await?);
            Operation::from(ChangeHistory {
                name: name()?,
                condition,
                definition,
            })
        }
        Kind::Databases => {
            let topic = databases::name_of(target)?;
            let request = JsonBody::of(http, body).read_optional().await?;
            let (condition, settings) = databases::plan(&topic, &request, state)?;
            let change = SyncChange::PutDatabase { condition, settings };
            ChangeSync { topic, change }.into()
        }
        Kind::Views => {
            let change = views::plan(http, body, state).await?;
            Operation::from(ChangeView {
                name: name()?,
                condition,
                change,
            })
        }
        Kind::Policies => {
            let scope = name()?;
            let policy = Some(policies::plan(http, &scope, JsonBody::of(http, body)).await?);
            ChangeGroup::SetPolicy { scope, policy }.into()
        }
        Kind::Sinks => sinks::Proposal::new(http, &name()?, &body, state)?.change.into(),
        Kind::Presence => SetPresence(Some(presence::plan(http, JsonBody::of(http, body), state).await?)).into(),
        Kind::Keeps => {
            let former = state.definitions().keeps.rules.0.get(&name()?);
            let rule = Some(keeps::plan(http, JsonBody::of(http, body), former).await?);
            SetKeep { name: name()?, rule }.into()
        }
        Kind::Sources => sources::plan(http, &name()?, sources::parse(&body)?, state)?.0.into(),
        Kind::Jobs => jobs::plan(&name()?, &body, state)?.into(),
        Kind::Alerts => {
            let settings = JsonBody::of(http, body).read().await?;
            alerts::plan(http, &name()?, &settings, state).await?.into()
        }
        Kind::Roles => of_security(roles::plan(http, target, JsonBody::of(http, body), state.directory()).await?),
        Kind::Issuers => {
            let name = name()?;
            let settings = JsonBody::of(http, body).read().await?;
            of_security(issuers::plan(&name, settings, state.directory())?)
        }
        Kind::Users => {
            of_security(user_request::plan(http, target, JsonBody::of(http, body), state.directory()).await?)
        }
        Kind::Security => of_security(security::plan_mode(JsonBody::of(http, body)).await?),
    })
}

fn unreadable(error: impl Display) -> Failure {
    Failure::new(
        ProblemKind::Internal,
        format!("The definitions cannot be read: {error}."),
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_route_that_sets_a_definition_has_a_dry_run() {
        let is_data = |path: &str| !path.starts_with("/v1/") || path.starts_with("/v1/topics") || path.contains("/me/");
        let setting = routes::routes().filter(|(method, path)| *method == Method::PUT && !is_data(path));
        assert_eq!(
            BTreeSet::from_iter(setting.map(|(_, path)| path)),
            BTreeSet::from_iter(Kind::ALL.iter().map(|kind| kind.route()))
        );
    }
}
