//! `/v1/security/tenants`: lists, suspends, resumes and removes tenants.

use std::sync::Arc;

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::problem::{Problem, ProblemKind};
use banyan_api::security::Tenant;
use banyan_core::command::{Condition, Operation, SecurityChange, TenantChange};
use banyan_core::state::{Outcome, StateSnapshot, SyncRefusal};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_security::Access;
use banyan_service::definitions::tenants::{self, Operator, RemovalError, RemovalRequest, Remover, Tenants};
use bytes::Bytes;
use imbl::OrdMap;

use super::{ACCOUNT_NAME, Changed, answer, apply_if, page, refused};
use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::request::message::refuse_reserved;
use crate::request::query::Query;

/// Most subtrees of one removal.
const SUBTREES_MAX: usize = 16;

pub(in crate::http) async fn list(caller: Caller, target: RequestTarget) -> Answer {
    let (_, tenants) = read(&caller, &target).await?;
    let tenants = OrdMap::<Arc<str>, Tenant>::from_iter(tenants);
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
    let mut warnings = Vec::new();
    if !tenants.contains_key(&*name) {
        warnings.push(format!(
            "The tenant {name} has no user, issuer or session. That is normal if only tokens name it, or if its last user is gone."
        ));
    }
    warnings.extend(tenants::unenforced(snapshot.directory()));
    warnings.extend(outsiders(&caller, &snapshot, &name).await);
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

pub(in crate::http) async fn delete(caller: Caller, target: RequestTarget) -> Answer {
    let name = target.name(&ACCOUNT_NAME)?;
    let query = target.query()?;
    let is_dry_run = query.flag("dry_run", false)?;
    let (snapshot, tenants) = read(&caller, &target).await?;
    let request = RemovalRequest {
        subtrees: subtrees(&caller, &query, &name, &tenants)?,
        tenant: name.clone(),
        is_dry_run,
    };
    let remover = Remover {
        reader: caller.service.reader(),
        inspector: caller.service.inspector(),
        documents: caller.service.documents(),
        deletes: caller.service.writer().deletes(),
    };
    let removed = remover.remove(&caller, request, snapshot, tenants).await;
    Ok(Json(removed.map_err(|error| not_removed(&name, error))?).into_response())
}

/// The filters of the parameter `subtree`.
fn subtrees(caller: &Caller, query: &Query, name: &str, tenants: &Tenants) -> Result<Vec<TopicFilter>, Failure> {
    let refuse = |advice: &str| Err(Failure::parameter("subtree", advice));
    match query.all("subtree").count() {
        0 => return refuse("missing. Name the root of the tenant's topics, or write subtree= if it has none."),
        1..=SUBTREES_MAX => {}
        _ => return refuse(&format!("name at most {SUBTREES_MAX} subtrees.")),
    }
    let mut filters = Vec::new();
    for root in query.all("subtree").filter(|root| !root.is_empty()) {
        let filter = TopicFilter::parse(&format!("{root}/#"));
        let (topic, filter) = match (TopicName::parse(root), filter) {
            (Ok(topic), Ok(filter)) if !root.ends_with('/') => (topic, filter),
            _ => return refuse("write the root of the subtree, without a wildcard or a slash at its end."),
        };
        refuse_reserved(&caller.service, &topic)?;
        let last = root.rsplit('/').next().unwrap_or(root);
        if tenants.contains_key(last) && topic.levels().all(|level| level != name) {
            return refuse(&format!(
                "{root} has the name of another tenant. If it does belong to {name}, delete its values with `banyanctl delete --filter`."
            ));
        }
        filters.push(filter);
    }
    Ok(filters)
}

impl Operator for Caller {
    fn access(&self) -> &Arc<Access> {
        &self.access
    }

    fn publisher(&self) -> Bytes {
        Caller::publisher(self)
    }

    async fn write(&self, operation: Operation) -> Result<Outcome, Box<Problem>> {
        let written = match operation {
            Operation::Sync(change) => self.change_sync(*change).await,
            other => Caller::write(self, other).await,
        };
        written.map_err(|failure| failure.0)
    }
}

fn not_removed(name: &str, error: RemovalError) -> Failure {
    match error {
        RemovalError::UnknownTenant => {
            let mut failure = not_found(name);
            failure.0.detail += " To remove a tenant that has no user, issuer or session, suspend it first.";
            failure
        }
        RemovalError::OwnTenant => Failure::new(
            ProblemKind::UnsafeChange,
            format!("Your own user belongs to the tenant {name}. Remove it as an administrator who does not."),
        ),
        RemovalError::SharedSubtree(reason) => Failure::parameter("subtree", reason),
        RemovalError::Resumed => resumed(name),
        RemovalError::Refused(Outcome::SecurityRefused(refusal)) => refused(refusal),
        RemovalError::Refused(Outcome::SyncRefused(SyncRefusal::Conflict)) => {
            Failure::unavailable("A job or a document has changed meanwhile. Try again.")
        }
        RemovalError::Refused(outcome) => Failure::of_outcome(&outcome),
        RemovalError::NotWritten(problem) => Failure(problem),
        RemovalError::Read(error) => error.into(),
        RemovalError::Store(error) => error.into(),
        RemovalError::History(error) => error.into(),
        RemovalError::Revise(error) => error.into(),
    }
}

async fn change(caller: &Caller, name: &str, change: TenantChange) -> Result<Changed, Failure> {
    let changed = apply_if(caller, Condition::None, SecurityChange::Tenant(name.into(), change)).await;
    changed.map_err(|failure| match failure.0.kind() {
        Some(ProblemKind::AccountNotFound) => resumed(name),
        _ => failure,
    })
}

fn resumed(name: &str) -> Failure {
    Failure::new(
        ProblemKind::UnsafeChange,
        format!("Another request has resumed or removed the tenant {name} meanwhile. Look at it, and try again."),
    )
}

async fn outsiders(caller: &Caller, snapshot: &StateSnapshot, name: &str) -> Option<String> {
    let name = name.to_owned();
    let search = move |snapshot: &StateSnapshot| tenants::outsiders(snapshot.directory(), &name);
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
    let tenants = caller.service.inspector().run(&snapshot, tenants::all).await;
    Ok((snapshot, tenants))
}
