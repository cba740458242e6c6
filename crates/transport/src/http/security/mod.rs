//! `/v1/security`: the mode, users, roles, tokens, issuers and tenants.

pub(super) mod check;
pub(super) mod issuers;
pub(super) mod login_services;
pub(super) mod me;
mod passwords;
pub(super) mod roles;
pub(super) mod sign_in;
pub(super) mod tenants;
pub(super) mod tokens;
pub(super) mod user_request;
pub(super) mod users;

use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::http::header::ETAG;
use axum::http::{HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};
use banyan_api::problem::ProblemKind;
use banyan_api::security::{LIMIT_MAX, Refusal, Refusals, SecurityChanged, SecurityPage, SecurityStatus, SetMode};
use banyan_core::command::{ChangeSecurity, Condition, Operation, SecurityChange};
use banyan_core::limits::{RULES_PER_ROLE_MAX, RULES_PER_TOKEN_MAX};
use banyan_core::security::warnings::of_rules;
use banyan_core::security::{Directory, Mode, Rule, is_name};
use banyan_core::state::{Outcome, SecurityRefusal};
use banyan_service::definitions::joins;
use imbl::OrdMap;
use serde::Serialize;
use tokio::time::Instant;

use super::access::{Caller, sentence};
use super::extract::conditions;
use super::extract::json::JsonBody;
use super::extract::target::{NameRule, RequestTarget};
use super::respond::problem::{Answer, Failure};
use crate::request::query::Query;
use crate::request::refuse_misspelled;

/// How long a change that takes rights away waits for all members.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval at which they are asked.
const SPREAD_INTERVAL: Duration = Duration::from_millis(50);

/// The names of roles and issuers, and the identifiers of tokens.
pub(super) const ACCOUNT_NAME: NameRule = NameRule {
    is_encoded: true,
    is_valid: is_name,
    refusal: || {
        let detail =
            "A name has 1 to 128 bytes, does not begin with $, and contains none of / + # : nor control characters.";
        Failure::new(ProblemKind::InvalidParameter, detail)
    },
};

/// `GET /v1/security`
pub(super) async fn status(caller: Caller) -> Answer {
    let directory = caller.service.authenticator().rules().directory();
    let administrators = directory.administrators().iter().map(ToString::to_string);
    let status = SecurityStatus {
        mode: directory.mode().name().to_owned(),
        provisional: directory.is_mode_provisional(),
        revision: directory.revision(),
        administrators: administrators.collect(),
        users: directory.users().len(),
        roles: directory.roles().len(),
        tokens: directory.tokens().len(),
    };
    Ok(tagged(directory.revision(), Json(status).into_response()))
}

/// `PUT /v1/security`
pub(super) async fn set_mode(caller: Caller, headers: HeaderMap, body: JsonBody<SetMode>) -> Answer {
    change(&caller, &headers, plan_mode(body).await?).await
}

/// The change that `PUT /v1/security` requests.
pub(super) async fn plan_mode(body: JsonBody<SetMode>) -> Result<SecurityChange, Failure> {
    let SetMode { mode } = body.read().await?;
    let known = Mode::ALL.into_iter().find(|known| known.name() == mode);
    let mode = known.ok_or_else(|| invalid("mode: write open, observe or enforce."))?;
    Ok(SecurityChange::SetMode(mode))
}

/// `GET /v1/security/refusals`
pub(super) async fn refusals(caller: Caller) -> Answer {
    let (refusals, silent) = caller.service.logins().refusals().await;
    let mut items: Vec<_> = refusals
        .into_iter()
        .map(|(refusal, occurrence)| Refusal {
            address: refusal.address,
            client: refusal.client,
            user: refusal.user,
            action: refusal.action,
            topic: refusal.topic,
            reason: refusal.reason,
            count: occurrence.count,
            last: occurrence.last,
        })
        .collect();
    items.sort_by_key(|refusal| std::cmp::Reverse(refusal.last));
    Ok(Json(Refusals { items, silent }).into_response())
}

/// Changes security, and answers with the members that do not know of it yet.
async fn change(caller: &Caller, headers: &HeaderMap, change: SecurityChange) -> Answer {
    let changed = apply(caller, headers, change).await?;
    answer(caller, &changed, Vec::new()).await
}

/// Checks the name of a tenant.
fn tenant_named(name: &str) -> Result<Arc<str>, Failure> {
    match is_name(name) {
        true => Ok(name.into()),
        false => Err(invalid(
            "tenant: write 1 to 128 bytes without / + # : and control characters, and no $ in front.",
        )),
    }
}

async fn answer(caller: &Caller, revision: &Changed, warnings: Vec<String>) -> Answer {
    let changed = SecurityChanged {
        revision: revision.number,
        pending: if revision.revokes {
            pending(caller, revision.number).await
        } else {
            Vec::new()
        },
        warnings,
    };
    Ok(tagged(revision.number, Json(changed).into_response()))
}

/// The revision of a change.
struct Changed {
    number: u64,
    revokes: bool,
}

async fn apply(caller: &Caller, headers: &HeaderMap, change: SecurityChange) -> Result<Changed, Failure> {
    apply_if(caller, conditions::of_change(headers)?, change).await
}

async fn apply_if(caller: &Caller, condition: Condition, change: SecurityChange) -> Result<Changed, Failure> {
    let is_within_limits = change.is_within_limits();
    let noun = match change {
        SecurityChange::PutRole { .. } | SecurityChange::DeleteRole(_) => "role",
        SecurityChange::PutIssuer { .. } | SecurityChange::DeleteIssuer(_) => "issuer",
        SecurityChange::AddToken { .. } | SecurityChange::DeleteToken(_) => "token",
        SecurityChange::SetMode(_) => "mode of security",
        _ => "user",
    };
    let operation = Operation::from(ChangeSecurity { condition, change });
    if !is_within_limits {
        return Err(refused(SecurityRefusal::TooLong));
    }
    match caller.write(operation).await? {
        Outcome::SecurityChanged { revision, revokes } => Ok(Changed {
            number: revision,
            revokes,
        }),
        Outcome::SecurityRefused(refusal) => Err(refused(refusal)),
        Outcome::NotFound => Err(not_found()),
        Outcome::ConditionFailed { current } => Err(Failure::condition_failed(noun, current)),
        other => Err(Failure::of_outcome(&other)),
    }
}

/// Refuses a `change` of `directory` that would stop the workers of a group by accident.
async fn refuse_lost_join(caller: &Caller, directory: &Directory, change: &SecurityChange) -> Result<(), Failure> {
    // The state of a dry run has no sessions.
    let (sessions, inspector) = (caller.service.reader().local(), caller.service.inspector());
    match joins::refusal(inspector, &sessions, directory, change).await {
        Some(detail) => Err(Failure::new(ProblemKind::UnsafeChange, detail)),
        None => Ok(()),
    }
}

pub(super) fn refused(refusal: SecurityRefusal) -> Failure {
    let kind = match refusal {
        SecurityRefusal::LastAdministrator => ProblemKind::LastAdministrator,
        SecurityRefusal::NoAdministrator => ProblemKind::AdministratorMissing,
        SecurityRefusal::RoleInUse => ProblemKind::RoleInUse,
        SecurityRefusal::UnknownRole
        | SecurityRefusal::UnknownUser
        | SecurityRefusal::Everyone
        | SecurityRefusal::TooLong => ProblemKind::InvalidBody,
        SecurityRefusal::FixedRole
        | SecurityRefusal::OpenWithRules
        | SecurityRefusal::TokenExists
        | SecurityRefusal::NameOfIssuer
        | SecurityRefusal::TooManySuspended
        | SecurityRefusal::TooMany => ProblemKind::UnsafeChange,
    };
    Failure::new(kind, sentence(&refusal))
}

/// Waits until all members have applied `revision`; returns those that have not in time.
async fn pending(caller: &Caller, revision: u64) -> Vec<u64> {
    let deadline = Instant::now() + SPREAD_TIMEOUT;
    loop {
        let status = caller.service.status().of_cluster().await;
        let has_applied = |node: &banyan_service::NodeStatus| node.revision >= revision;
        let lagging = status
            .members
            .iter()
            .filter(|member| !member.node.as_ref().is_some_and(has_applied));
        let lagging: Vec<_> = lagging.map(|member| member.node_id).collect();
        if lagging.is_empty() || Instant::now() >= deadline {
            return lagging;
        }
        tokio::time::sleep(SPREAD_INTERVAL).await;
    }
}

fn invalid(detail: &str) -> Failure {
    Failure::new(ProblemKind::InvalidBody, detail)
}

fn not_found() -> Failure {
    Failure::new(
        ProblemKind::AccountNotFound,
        "List what exists with GET /v1/security/users, roles, tokens or issuers.",
    )
}

fn rules(texts: &[String]) -> Result<Vec<Rule>, Failure> {
    if texts.len() > RULES_PER_ROLE_MAX {
        return Err(invalid(&format!(
            "rules: there are {}, but a role has at most {RULES_PER_ROLE_MAX} and a token {RULES_PER_TOKEN_MAX}. Use wildcards or \
             placeholders, or divide the rules among several roles.",
            texts.len()
        )));
    }
    let parse = |(at, text): (usize, &String)| {
        let parsed = text.parse::<Rule>();
        parsed.map_err(|error| invalid(&format!("Rule {} (`{text}`): {error}.", at + 1)))
    };
    let rules = texts.iter().enumerate().map(parse).collect::<Result<Vec<_>, _>>()?;
    refuse_misspelled(of_rules(&rules))?;
    Ok(rules)
}

/// An answer with the entity tag for `If-Match`.
fn tagged(revision: u64, mut response: Response) -> Response {
    if let Ok(tag) = HeaderValue::from_str(&format!("\"{revision}\"")) {
        response.headers_mut().insert(ETAG, tag);
    }
    response
}

/// All accounts of one kind, in pages.
fn list_of<T, A: Serialize>(
    caller: &Caller,
    target: &RequestTarget,
    items: impl Fn(&Directory) -> &OrdMap<Arc<str>, Arc<T>>,
    render: impl Fn(&str, &T) -> A,
) -> Answer {
    let query = target.query()?;
    let directory = caller.service.authenticator().rules().directory();
    page(
        caller,
        &query,
        items(&directory),
        |_| true,
        |name, item| render(name, item),
    )
}

/// The account `name`, with its revision.
fn one_of<T, A: Serialize>(
    caller: &Caller,
    name: &str,
    items: impl Fn(&Directory) -> &OrdMap<Arc<str>, Arc<T>>,
    render: impl Fn(&str, &T) -> (u64, A),
) -> Answer {
    let directory = caller.service.authenticator().rules().directory();
    let item = items(&directory).get(name).ok_or_else(not_found)?;
    let (revision, answer) = render(name, item);
    Ok(tagged(revision, Json(answer).into_response()))
}

/// A page of `items` after the cursor in `query`.
fn page<T, A: Serialize>(
    caller: &Caller,
    query: &Query,
    items: &OrdMap<Arc<str>, T>,
    select: impl Fn(&T) -> bool,
    render: impl Fn(&str, &T) -> A,
) -> Answer {
    let limit = match query.number::<usize>("limit")? {
        None => LIMIT_MAX,
        Some(limit) if (1..=LIMIT_MAX).contains(&limit) => limit,
        Some(_) => return Err(Failure::parameter("limit", format_args!("write 1 to {LIMIT_MAX}."))),
    };
    let after = query
        .get("cursor")
        .map_or(std::ops::Bound::Unbounded, std::ops::Bound::Excluded);
    let mut rest = items
        .range::<_, str>((after, std::ops::Bound::Unbounded))
        .filter(|(_, item)| select(item));
    let taken: Vec<_> = rest.by_ref().take(limit).collect();
    let last = taken.last().map(|(name, _)| name.to_string());
    let page = SecurityPage {
        revision: caller.service.authenticator().rules().directory().revision(),
        next: rest.next().and(last),
        items: taken.into_iter().map(|(name, item)| render(name, item)).collect(),
    };
    Ok(Json(page).into_response())
}
