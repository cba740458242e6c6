//! `/v1/security/roles`

use std::sync::Arc;

use axum::http::HeaderMap;
use banyan_api::definition::Kind;
use banyan_api::security as api;
use banyan_core::command::SecurityChange;
use banyan_core::security::warnings::Accounts;
use banyan_core::security::{Directory, Limits, Role};
use banyan_runtime::blocking;
use banyan_service::definitions::joins;

use super::{ACCOUNT_NAME, answer, apply, change, list_of, one_of, refuse_lost_join, rules};
use crate::http::access::Caller;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::RequestTarget;
use crate::http::jobs::latest;
use crate::http::respond::problem::{Answer, Failure};

pub(in crate::http) async fn list(caller: Caller, target: RequestTarget) -> Answer {
    let directory = caller.service.authenticator().rules().directory();
    blocking::read(true, || {
        let accounts = Accounts::new(&directory);
        list_of(&caller, &target, Directory::roles, |name, role| {
            render(&accounts, name, role)
        })
    })
}

pub(in crate::http) async fn get(caller: Caller, target: RequestTarget) -> Answer {
    let directory = caller.service.authenticator().rules().directory();
    one_of(&caller, &target.name(&ACCOUNT_NAME)?, Directory::roles, |name, role| {
        (
            role.revision,
            blocking::read(true, || render(&Accounts::new(&directory), name, role)),
        )
    })
}

pub(in crate::http) async fn put(
    caller: Caller,
    target: RequestTarget,
    headers: HeaderMap,
    body: JsonBody<api::RoleSettings>,
) -> Answer {
    let (name, former) = (target.name(&ACCOUNT_NAME)?, latest(&caller).await?);
    let changed = apply(
        &caller,
        &headers,
        plan(&caller, &target, body, former.directory()).await?,
    )
    .await?;
    let mut warnings = caller.warnings(Kind::Roles, &name);
    let directory = caller.service.authenticator().rules().directory();
    if let Some((former, role)) = former.directory().role(&name).zip(directory.role(&name)) {
        warnings.extend(joins::warning(&former.rules, &role.rules));
    }
    answer(&caller, &changed, warnings).await
}

/// The change that a `PUT` requests of `directory`.
pub(in crate::http) async fn plan(
    caller: &Caller,
    target: &RequestTarget,
    body: JsonBody<api::RoleSettings>,
    directory: &Directory,
) -> Result<SecurityChange, Failure> {
    let name = Arc::<str>::from(target.name(&ACCOUNT_NAME)?);
    let settings = body.read().await?;
    let rules = rules(&settings.rules)?;
    let limits = settings.limits.map(|limits| Limits {
        sessions: limits.sessions,
        writes_per_s: limits.writes_per_s,
        bytes_per_s: limits.bytes_per_s,
        subscriptions: limits.subscriptions,
        groups: limits.groups,
        connects_per_s: limits.connects_per_s,
        subscribes_per_s: limits.subscribes_per_s,
    });
    let change = SecurityChange::PutRole { name, rules, limits };
    refuse_lost_join(caller, directory, &change).await.map(|()| change)
}

pub(in crate::http) async fn delete(caller: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let name = Arc::from(target.name(&ACCOUNT_NAME)?);
    change(&caller, &headers, SecurityChange::DeleteRole(name)).await
}

fn render(accounts: &Accounts<'_>, name: &str, role: &Role) -> api::Role {
    api::Role {
        name: name.to_owned(),
        rules: role.rules.iter().map(ToString::to_string).collect(),
        limits: (role.limits != Limits::default()).then_some(api::RoleLimits {
            sessions: role.limits.sessions,
            writes_per_s: role.limits.writes_per_s,
            bytes_per_s: role.limits.bytes_per_s,
            subscriptions: role.limits.subscriptions,
            groups: role.limits.groups,
            connects_per_s: role.limits.connects_per_s,
            subscribes_per_s: role.limits.subscribes_per_s,
        }),
        revision: role.revision,
        warnings: accounts.of_role(name, role),
    }
}
