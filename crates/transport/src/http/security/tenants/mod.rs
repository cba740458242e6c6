//! `/v1/security/tenants`
//!
//! | file | responsibility |
//! |---|---|
//! | this one | lists, suspends and resumes tenants |
//! | `ownership` | tells from the rules whose topics a subtree has |
//! | `scope` | finds what belongs to a tenant |
//! | `removal` | deletes it, step by step |

mod ownership;
pub(in crate::http) mod removal;
mod scope;

use std::sync::Arc;

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::problem::ProblemKind;
use banyan_api::security::Tenant;
use banyan_core::command::{Condition, SecurityChange, TenantChange};
use banyan_core::security::{Directory, Mode};
use banyan_core::state::StateSnapshot;
use banyan_core::tenant::Qualified;
use imbl::OrdMap;

use super::{ACCOUNT_NAME, Changed, answer, apply_if, page};
use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};

type Tenants = OrdMap<Arc<str>, Tenant>;

pub(in crate::http) async fn list(caller: Caller, target: RequestTarget) -> Answer {
    let (_, tenants) = read(&caller, &target).await?;
    page(
        &caller,
        &target.query()?,
        &tenants,
        |_| true,
        |_, tenant| tenant.clone(),
    )
}

pub(in crate::http) async fn get(caller: Caller, target: RequestTarget) -> Answer {
    let name = target.name(&ACCOUNT_NAME)?;
    let (snapshot, tenants) = read(&caller, &target).await?;
    let mut tenant = tenants.get(&*name).ok_or_else(|| not_found(&name))?.clone();
    tenant.warnings.extend(outsiders(&caller, &snapshot, &name).await);
    Ok(Json(tenant).into_response())
}

/// Also suspends a tenant that does not exist: an issuer may name it at any time.
pub(in crate::http) async fn suspend(caller: Caller, target: RequestTarget) -> Answer {
    let name = target.name(&ACCOUNT_NAME)?;
    let (snapshot, tenants) = read(&caller, &target).await?;
    let unknown = (!tenants.contains_key(&*name))
        .then(|| format!("The tenant {name} has no user, issuer or session. That is normal if only tokens name it, or if its last user is gone."));
    let outsiders = outsiders(&caller, &snapshot, &name).await;
    let warnings = Vec::from_iter(
        [unknown, unenforced(snapshot.directory()), outsiders]
            .into_iter()
            .flatten(),
    );
    answer(&caller, &change(&caller, &name, TenantChange::Suspend).await?, warnings).await
}

pub(in crate::http) async fn resume(caller: Caller, target: RequestTarget) -> Answer {
    let name = target.name(&ACCOUNT_NAME)?;
    let (snapshot, tenants) = read(&caller, &target).await?;
    if tenants.get(&*name).ok_or_else(|| not_found(&name))?.suspended {
        return answer(
            &caller,
            &change(&caller, &name, TenantChange::Resume).await?,
            Vec::new(),
        )
        .await;
    }
    let unchanged = Changed {
        number: snapshot.directory().revision(),
        revokes: false,
    };
    answer(
        &caller,
        &unchanged,
        vec![format!("The tenant {name} was not suspended.")],
    )
    .await
}

async fn change(caller: &Caller, name: &str, change: TenantChange) -> Result<Changed, Failure> {
    let changed = apply_if(caller, Condition::None, SecurityChange::Tenant(name.into(), change)).await;
    changed.map_err(|failure| match failure.0.kind() {
        Some(ProblemKind::AccountNotFound) => Failure::new(
            ProblemKind::UnsafeChange,
            format!("Another request has resumed or removed the tenant {name} meanwhile. Look at it, and try again."),
        ),
        _ => failure,
    })
}

/// The warning that a suspension keeps no client out.
fn unenforced(directory: &Directory) -> Option<String> {
    (directory.mode() != Mode::Enforce).then(|| {
        "The cluster does not enforce its rules, so the tenant's clients can still connect without credentials; see `banyanctl security enforce`."
            .to_owned()
    })
}

async fn outsiders(caller: &Caller, snapshot: &StateSnapshot, name: &str) -> Option<String> {
    let name = name.to_owned();
    let search = move |snapshot: &StateSnapshot| ownership::outsiders(snapshot.directory(), &name);
    caller.service.inspector().run(snapshot, search).await
}

fn not_found(name: &str) -> Failure {
    let mut failure = Failure::new(
        ProblemKind::AccountNotFound,
        format!("No tenant has the name {name}. List them with `banyanctl tenant list` or GET /v1/security/tenants."),
    );
    "There is no such tenant".clone_into(&mut failure.0.title);
    failure
}

/// The latest state, and its tenants.
async fn read(caller: &Caller, target: &RequestTarget) -> Result<(StateSnapshot, Tenants), Failure> {
    let snapshot = consistency::snapshot(caller, target).await?;
    let tenants = caller.service.inspector().run(&snapshot, tenants_in).await;
    Ok((snapshot, tenants))
}

fn tenants_in(snapshot: &StateSnapshot) -> Tenants {
    let (directory, mut tenants) = (snapshot.directory(), Tenants::new());
    let mut note = |name: Option<&str>, change: &dyn Fn(&mut Tenant)| {
        let Some(name) = name else { return };
        change(tenants.entry(name.into()).or_insert_with(|| Tenant {
            name: name.to_owned(),
            ..Tenant::default()
        }));
    };
    for (name, _) in directory.tenants().iter().filter(|(_, tenant)| tenant.is_suspended) {
        note(Some(name), &|tenant| tenant.suspended = true);
    }
    for user in directory.users().values() {
        note(user.tenant.as_deref(), &|tenant| tenant.users += 1);
    }
    for (name, issuer) in directory.issuers() {
        note(issuer.fixed_tenant().map(AsRef::as_ref), &|tenant| {
            tenant.issuers.push(name.to_string());
        });
    }
    for client_id in snapshot.clients_of_tenant(None) {
        note(Qualified::of_bytes(client_id).tenant, &|tenant| tenant.sessions += 1);
    }
    for (scope, _) in snapshot.group_policies() {
        note(Qualified::of(scope.name).tenant, &|_| {});
    }
    tenants
}
