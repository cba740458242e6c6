//! `POST /v1/definitions/check`: a dry run of changes of definitions.
//!
//! The handler of each `PUT` has a function `plan`, which checks the request and has no effect. The dry run calls these, and applies
//! their operations to a [`Trial`].

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

use axum::Json;
use axum::http::{Method, Uri};
use axum::response::IntoResponse;
use banyan_api::check::{
    CHANGES_MAX, ChangeMethod, CheckDefinitions, CheckedDefinitions, DefinitionChange, REFUSALS_MAX, RefusedChange,
};
use banyan_api::problem::ProblemKind;
use banyan_core::command::{
    ChangeGroup, ChangeHistory, ChangeSecurity, ChangeSync, ChangeView, Condition, HistoryDefinition, JobChange,
    Operation, SecurityChange, SetDefaults, SetKeep, SetPresence, SetQuota, SyncChange, ViewChange,
};
use banyan_core::limits::SECURITY_USERS_MAX;
use banyan_core::state::{Outcome, StateSnapshot, SyncRefusal, Trial};
use banyan_runtime::blocking;
use banyan_service::definitions::warnings;
use banyan_service::jobs::alerts::AlertKind;
use banyan_service::jobs::sinks::SinkKind;
use banyan_service::jobs::sources::SourceKind;
use banyan_service::jobs::sync_jobs::SyncKind;
use bytes::Bytes;

use super::access::Caller;
use super::alerts::definitions as alerts;
use super::extract::json::JsonBody;
use super::extract::target::{JOB_NAME, RequestTarget, TargetSyntax};
use super::history::definitions as histories;
use super::jobs::{ServedKind, latest};
use super::respond::problem::{Answer, Failure};
use super::security::{self, ACCOUNT_NAME, issuers, roles, user_request};
use super::sessions::{policies, presence};
use super::sync::{databases, jobs};
use super::topics::{defaults, keeps, quotas};
use super::views::{VIEW_NAME, definitions as views};
use super::{routes, sinks, sources};
use crate::request::{refuse_array, require_level};

/// The kinds of definitions.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Defaults,
    Quota,
    History,
    Database,
    View,
    Policy,
    Sink,
    Presence,
    Keep,
    Source,
    Job,
    Alert,
    Role,
    Issuer,
    User,
    Mode,
}

/// The route of each kind, as the table of routes writes it.
const ROUTES: [(&str, Kind); 16] = [
    ("/v1/defaults/{*topic}", Kind::Defaults),
    ("/v1/quotas/{*topic}", Kind::Quota),
    ("/v1/histories/{name}", Kind::History),
    ("/v1/sync/databases/{*name}", Kind::Database),
    ("/v1/views/{name}", Kind::View),
    ("/v1/groups/{name}/policy", Kind::Policy),
    ("/v1/sinks/{name}", Kind::Sink),
    ("/v1/presence", Kind::Presence),
    ("/v1/keeps/{name}", Kind::Keep),
    ("/v1/sources/{name}", Kind::Source),
    ("/v1/sync/jobs/{name}", Kind::Job),
    ("/v1/alerts/{name}", Kind::Alert),
    ("/v1/security/roles/{name}", Kind::Role),
    ("/v1/security/issuers/{name}", Kind::Issuer),
    ("/v1/security/users/{name}", Kind::User),
    ("/v1/security", Kind::Mode),
];

/// A route that changes a definition.
struct Route {
    method: Method,
    path: &'static str,
    kind: Kind,
    syntax: Arc<TargetSyntax>,
}

pub(super) async fn post(http: Caller, body: JsonBody<CheckDefinitions>) -> Answer {
    let CheckDefinitions { changes, earlier_users } = body.read_optional().await?;
    if changes.len() > CHANGES_MAX {
        return Err(Failure::body(format!(
            "changes: write at most {CHANGES_MAX}, and the other users in further requests."
        )));
    }
    let mut state = latest(&http).await?;
    // Accounts are protected also while no other rules apply.
    let of_accounts = http.access.require_administrator();
    let (mut refusals, mut users) = (Vec::new(), BTreeSet::new());
    if !changes.is_empty() {
        let routes = routes_of_definitions();
        // Adding them takes time, and matters only near the limit.
        let most_users = earlier_users.saturating_add(state.directory().users().len() + changes.len());
        let further_users = if most_users > SECURITY_USERS_MAX {
            earlier_users
        } else {
            0
        };
        let copy = move |state: &StateSnapshot| Trial::of(state, further_users);
        let mut trial = http.service.inspector().run(&state, copy).await.map_err(unreadable)?;
        for (at, change) in changes.into_iter().enumerate() {
            let (kind, target) = resolve(&routes, &change).map_err(|failure| failure.at("changes", at))?;
            if let (Kind::Role | Kind::Issuer | Kind::User | Kind::Mode, Err(refused)) = (kind, &of_accounts) {
                return Err(Failure::refused(&http.access, refused));
            }
            match try_change(&http, &mut trial, kind, &target, change).await {
                Ok(()) if kind == Kind::User => users.extend(target.name(&user_request::USER_NAME)),
                Ok(()) => {}
                Err(failure) => refusals.push(RefusedChange {
                    change: at,
                    problem: failure.into_problem(),
                }),
            }
            if refusals.len() == REFUSALS_MAX {
                break;
            }
            tokio::task::yield_now().await;
        }
        state = trial.snapshot();
    }
    let judge = move |state: &StateSnapshot| warnings::of_all(state, users.iter().map(String::as_str));
    let mut warnings = http.service.inspector().run(&state, judge).await;
    warnings.retain(|warning| of_accounts.is_ok() || !["roles", "issuers"].contains(&warning.kind.as_str()));
    Ok(Json(CheckedDefinitions { refusals, warnings }).into_response())
}

fn routes_of_definitions() -> Vec<Route> {
    let known = routes::syntaxes().filter_map(|(method, path, syntax)| {
        let (_, kind) = ROUTES.into_iter().find(|(known, _)| *known == path)?;
        let syntax = Arc::new(syntax);
        Some(Route {
            method,
            path,
            kind,
            syntax,
        })
    });
    known.collect()
}

fn resolve(routes: &[Route], change: &DefinitionChange) -> Result<(Kind, RequestTarget), Failure> {
    let method = match change.method {
        ChangeMethod::Put => Method::PUT,
        ChangeMethod::Delete => Method::DELETE,
    };
    let found = change.path.parse::<Uri>().ok().and_then(|uri| {
        let is_its = |route: &&Route| route.method == method && is_path_of(route.path, uri.path());
        let route = routes.iter().find(is_its)?;
        Some((route.kind, RequestTarget::of(uri, Arc::clone(&route.syntax))))
    });
    found.ok_or_else(|| {
        Failure::body(format!(
            "{method} of this path changes no definition; write a percent-encoded path such as /v1/security/roles/NAME."
        ))
    })
}

fn is_path_of(route: &str, path: &str) -> bool {
    let Some((prefix, (placeholder, suffix))) = route
        .split_once('{')
        .and_then(|(prefix, rest)| Some((prefix, rest.split_once('}')?)))
    else {
        return route == path;
    };
    let name = path.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix));
    name.is_some_and(|name| !name.is_empty() && (placeholder.starts_with('*') || !name.contains('/')))
}

async fn try_change(
    http: &Caller,
    trial: &mut Trial,
    kind: Kind,
    target: &RequestTarget,
    change: DefinitionChange,
) -> Result<(), Failure> {
    target.query()?;
    let state = trial.snapshot();
    let body = change.body.map(|body| Bytes::copy_from_slice(body.get().as_bytes()));
    let operation = match change.method {
        ChangeMethod::Put => Some(Box::pin(plan_put(http, kind, target, body.unwrap_or_default(), &state)).await?),
        ChangeMethod::Delete => plan_delete(kind, target, &state)?,
    };
    let Some(operation) = operation else {
        return Ok(());
    };
    require_level(&http.service, operation.need()).await?;
    // The change of a role, and the deletion of an account, may read all users or tokens.
    let is_slow = kind == Kind::Role || change.method == ChangeMethod::Delete;
    match blocking::read(is_slow, || trial.apply(operation)).map_err(unreadable)? {
        Outcome::Applied { .. }
        | Outcome::Unchanged { .. }
        | Outcome::Deleted { .. }
        | Outcome::NotFound
        | Outcome::DefaultsChanged { .. }
        | Outcome::SecurityChanged { .. }
        | Outcome::Synced => Ok(()),
        Outcome::SecurityRefused(refusal) => Err(security::refused(refusal)),
        Outcome::SyncRefused(SyncRefusal::TooManyJobs) if kind == Kind::Source => Err(SourceKind::too_many()),
        Outcome::SyncRefused(SyncRefusal::TooManyJobs) if kind == Kind::Alert => Err(AlertKind::too_many()),
        other => Err(Failure::of_outcome(&other)),
    }
}

async fn plan_put(
    http: &Caller,
    kind: Kind,
    target: &RequestTarget,
    body: Bytes,
    state: &StateSnapshot,
) -> Result<Operation, Failure> {
    refuse_array(&body)?;
    let job_name = || target.name(&JOB_NAME);
    Ok(match kind {
        Kind::Defaults => defaults::plan(http, target, JsonBody::of(http, body)).await?.into(),
        Kind::Quota => quotas::plan(http, target, JsonBody::of(http, body)).await?.into(),
        Kind::History => of_history(
            target,
            Some(histories::plan(http, target, JsonBody::of(http, body), state).await?),
        )?,
        Kind::Database => {
            let topic = databases::name_of(target)?;
            let request = JsonBody::of(http, body).read_optional().await?;
            let (condition, settings) = databases::plan(&topic, &request, state)?;
            let change = SyncChange::PutDatabase { condition, settings };
            ChangeSync { topic, change }.into()
        }
        Kind::View => of_view(target, views::plan(http, body, state).await?)?,
        Kind::Policy => {
            let scope = policies::scope(target)?;
            let policy = Some(policies::plan(http, &scope, JsonBody::of(http, body)).await?);
            ChangeGroup::SetPolicy { scope, policy }.into()
        }
        Kind::Sink => sinks::Proposal::new(http, &job_name()?, &body, state)?.change.into(),
        Kind::Presence => SetPresence(Some(presence::plan(http, JsonBody::of(http, body), state).await?)).into(),
        Kind::Keep => {
            let rule = Some(keeps::plan(http, JsonBody::of(http, body)).await?);
            SetKeep {
                name: job_name()?,
                rule,
            }
            .into()
        }
        Kind::Source => sources::plan(http, &job_name()?, sources::parse(&body)?, state)?
            .0
            .into(),
        Kind::Job => jobs::plan(&job_name()?, &body, state)?.into(),
        Kind::Alert => {
            let settings = JsonBody::of(http, body).read().await?;
            alerts::plan(http, &job_name()?, &settings, state).await?.into()
        }
        Kind::Role => of_security(roles::plan(target, JsonBody::of(http, body)).await?),
        Kind::Issuer => {
            let (name, settings) = (target.name(&ACCOUNT_NAME)?, JsonBody::of(http, body).read().await?);
            of_security(issuers::plan(&name, settings, state.directory())?)
        }
        Kind::User => of_security(user_request::plan(target, JsonBody::of(http, body), state.directory()).await?),
        Kind::Mode => of_security(security::plan_mode(JsonBody::of(http, body)).await?),
    })
}

/// `None` if there is nothing to delete.
fn plan_delete(kind: Kind, target: &RequestTarget, state: &StateSnapshot) -> Result<Option<Operation>, Failure> {
    let account = || target.name(&ACCOUNT_NAME).map(Arc::from);
    Ok(Some(match kind {
        Kind::Defaults => SetDefaults {
            topic: target.topic()?,
            defaults: None,
        }
        .into(),
        Kind::Quota => SetQuota {
            topic: target.topic()?,
            quota: None,
        }
        .into(),
        Kind::History => of_history(target, None)?,
        Kind::Database => {
            let database = state.databases().get(&target.topic()?);
            return Ok(database.map(|database| databases::removal(database, false).into()));
        }
        Kind::View => of_view(target, ViewChange::Delete)?,
        Kind::Policy => ChangeGroup::SetPolicy {
            scope: policies::scope(target)?,
            policy: None,
        }
        .into(),
        Kind::Sink => return removal::<SinkKind>(target, state),
        Kind::Presence => SetPresence(None).into(),
        Kind::Keep => SetKeep {
            name: target.name(&JOB_NAME)?,
            rule: None,
        }
        .into(),
        Kind::Source => return removal::<SourceKind>(target, state),
        Kind::Job => return removal::<SyncKind>(target, state),
        Kind::Alert => return removal::<AlertKind>(target, state),
        Kind::Role => of_security(SecurityChange::DeleteRole(account()?)),
        Kind::Issuer => of_security(SecurityChange::DeleteIssuer(account()?)),
        Kind::User => of_security(SecurityChange::DeleteUser(
            target.name(&user_request::USER_NAME)?.into(),
        )),
        Kind::Mode => return Ok(None),
    }))
}

fn removal<K: ServedKind>(target: &RequestTarget, state: &StateSnapshot) -> Result<Option<Operation>, Failure> {
    let name = target.name(&JOB_NAME)?;
    let job = K::all(state.definitions()).get(&name);
    Ok(job.map(|job| K::command(&name, job, JobChange::Delete).into()))
}

fn of_history(target: &RequestTarget, definition: Option<Box<HistoryDefinition>>) -> Result<Operation, Failure> {
    let (name, condition) = (target.name(&histories::HISTORY_NAME)?, Condition::None);
    Ok(ChangeHistory {
        name,
        condition,
        definition,
    }
    .into())
}

fn of_view(target: &RequestTarget, change: ViewChange) -> Result<Operation, Failure> {
    let (name, condition) = (target.name(&VIEW_NAME)?, Condition::None);
    Ok(ChangeView {
        name,
        condition,
        change,
    }
    .into())
}

fn of_security(change: SecurityChange) -> Operation {
    let condition = Condition::None;
    ChangeSecurity { condition, change }.into()
}

fn unreadable(error: impl Display) -> Failure {
    Failure::new(
        ProblemKind::Internal,
        format!("The definitions cannot be read: {error}."),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_route_that_sets_a_definition_has_a_dry_run() {
        let is_data = |path: &str| !path.starts_with("/v1/") || path.starts_with("/v1/topics") || path.contains("/me/");
        let setting = routes::routes().filter(|(method, path)| *method == Method::PUT && !is_data(path));
        assert_eq!(
            BTreeSet::from_iter(setting.map(|(_, path)| path)),
            BTreeSet::from(ROUTES.map(|(path, _)| path))
        );
    }
}
