//! The handlers that sync jobs, sinks, sources and alerts share.

use axum::Json;
use axum::http::StatusCode;
use axum::response::IntoResponse;
use banyan_core::command::{JobChange, Operation};
use banyan_core::keyspace::job::Job;
use banyan_core::state::{Outcome, StateSnapshot, SyncRefusal};
use banyan_service::Consistency;
use banyan_service::jobs::JobKind;
use bytes::Bytes;
use serde::Serialize;

use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::target::{JOB_NAME, RequestTarget};
use crate::http::respond::problem::{Answer, Failure};
use crate::request::require_level;

/// A kind of job as HTTP serves it.
pub(crate) trait ServedKind: JobKind {
    /// The body that shows one job.
    type Shown: Serialize;

    /// The word for such a job in errors.
    const NOUN: &str;

    fn not_found(name: &str) -> Failure;

    /// The jobs in `snapshot`, or `only` the one with that name, as the caller may see them.
    fn visible(
        http: &Caller,
        snapshot: &StateSnapshot,
        only: Option<&str>,
    ) -> impl Future<Output = Result<Vec<Self::Shown>, Failure>> + Send;
}

/// The form of the lists of all kinds, such as [`banyan_api::job::JobList`].
#[derive(Serialize)]
struct Listed<T> {
    now: u64,
    items: Vec<T>,
}

pub(crate) async fn list<K: ServedKind>(http: Caller, target: RequestTarget) -> Answer {
    let items = K::visible(&http, &consistency::snapshot(&http, &target).await?, None).await?;
    let now = http.service.log_time_us();
    Ok(Json(Listed { now, items }).into_response())
}

pub(crate) async fn get<K: ServedKind>(http: Caller, target: RequestTarget) -> Answer {
    let snapshot = consistency::snapshot(&http, &target).await?;
    show::<K>(&http, &snapshot, &target.name(&JOB_NAME)?).await
}

/// Answers with the job as it was.
pub(crate) async fn delete<K: ServedKind>(http: Caller, target: RequestTarget) -> Answer {
    let (name, snapshot) = (&target.name(&JOB_NAME)?, latest(&http).await?);
    commit::<K>(&http, K::command(name, find::<K>(&snapshot, name)?, JobChange::Delete)).await?;
    show::<K>(&http, &snapshot, name).await
}

/// Gives a job a new revision, at which its node starts it again. `change` returns the new definition, and whether the job is paused.
pub(super) async fn restart<K: ServedKind>(
    http: &Caller,
    target: &RequestTarget,
    starts_over: bool,
    change: impl FnOnce(&Job<K::Input>) -> Result<(Bytes, bool), Failure>,
) -> Answer {
    let (name, snapshot) = (&target.name(&JOB_NAME)?, latest(http).await?);
    let job = find::<K>(&snapshot, name)?;
    let (definition, is_paused) = change(job)?;
    let put = JobChange::Put {
        definition,
        secret: None,
        is_paused,
        starts_over,
    };
    commit::<K>(http, K::command(name, job, put)).await?;
    show::<K>(http, &http.service.reader().local(), name).await
}

/// The answer to a `PUT` that has replaced the job at `former_revision`, which is 0 for a new job.
pub(super) async fn answer_put<K: ServedKind>(http: &Caller, name: &str, former_revision: u64) -> Answer {
    let status = match former_revision {
        0 => StatusCode::CREATED,
        _ => StatusCode::OK,
    };
    Ok((status, show::<K>(http, &http.service.reader().local(), name).await?).into_response())
}

pub(super) async fn commit<K: ServedKind>(http: &Caller, command: K::Command) -> Result<(), Failure> {
    let operation: Operation = command.into();
    require_level(&http.service, operation.need()).await?;
    let outcome = match operation {
        Operation::Sync(change) => http.change_sync(*change).await?,
        other => http.write(other).await?,
    };
    match outcome {
        Outcome::Done => Ok(()),
        Outcome::SyncRefused(SyncRefusal::Conflict) => Err(Failure::unavailable(&format!(
            "Another request has changed the {}. Try again.",
            K::NOUN
        ))),
        other => Err(Failure::of_outcome(&other)),
    }
}

pub(super) async fn latest(http: &Caller) -> Result<StateSnapshot, Failure> {
    Ok(http.service.reader().read(Consistency::Linearizable).await?)
}

pub(super) fn find<'a, K: ServedKind>(snapshot: &'a StateSnapshot, name: &str) -> Result<&'a Job<K::Input>, Failure> {
    K::all(snapshot.definitions())
        .get(name)
        .filter(|job| !K::is_deleted(job))
        .ok_or_else(|| K::not_found(name))
}

async fn show<K: ServedKind>(http: &Caller, snapshot: &StateSnapshot, name: &str) -> Answer {
    find::<K>(snapshot, name)?;
    Ok(Json(K::visible(http, snapshot, Some(name)).await?.pop()).into_response())
}
