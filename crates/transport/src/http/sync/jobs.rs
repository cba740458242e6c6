//! Lists, sets, starts and removes jobs.

use axum::Json;
use axum::body::Body;
use axum::http::{HeaderMap, StatusCode};
use axum::response::IntoResponse;
use banyan_api::job::{JobList, JobSettings};
use banyan_api::problem::ProblemKind;
use banyan_api::record::encode_base64;
use banyan_api::url::RemoteUrl;
use banyan_core::command::{ChangeJob, ChangeSync, JobChange, SyncChange};
use banyan_core::keyspace::job::Job;
use banyan_core::state::{Jobs, Outcome, SyncRefusal};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_service::Consistency;
use banyan_service::jobs::{command, describe};
use bytes::Bytes;

use super::databases;
use crate::http::access::Caller;
use crate::http::extract::target::{JOB_NAME, RequestTarget};
use crate::http::extract::{body, consistency, json};
use crate::http::respond::problem::{Answer, Failure};

/// Largest settings of a job, with its secret, bytes.
const SETTINGS_BYTES_MAX: usize = 16 * 1024;

pub async fn list(http: Caller, target: RequestTarget) -> Answer {
    let snapshot = consistency::snapshot(&http, &target).await?;
    let items = snapshot
        .jobs()
        .iter()
        .map(|(name, job)| visible(&http, name, job))
        .collect();
    Ok(Json(JobList {
        now: http.service.log_time_us(),
        items,
    })
    .into_response())
}

pub async fn get(http: Caller, target: RequestTarget) -> Answer {
    let snapshot = consistency::snapshot(&http, &target).await?;
    show(&http, snapshot.jobs(), &target.name(&JOB_NAME)?)
}

pub async fn put(http: Caller, target: RequestTarget, headers: HeaderMap, body: Body) -> Answer {
    let name = &target.name(&JOB_NAME)?;
    let (settings, secret) = parse(&body::read_object(&http, &headers, body).await?)?;
    let topic = TopicName::parse(&settings.database)?;
    let snapshot = consistency::snapshot(&http, &target).await?;
    if !settings.paused || !snapshot.jobs().contains_key(name) {
        databases::find(&snapshot, &topic)?;
    }
    let revision = snapshot.jobs().get(name).map_or(0, |job| job.revision);
    let former = snapshot
        .jobs()
        .get(name)
        .map(|job| describe(name, job).settings)
        .unwrap_or_default();
    // A secret never goes to another server than the one it was given for.
    let has_same_login = (&former.remote, &former.user) == (&settings.remote, &settings.user);
    if settings.user.is_some() && secret.is_none() && !has_same_login {
        return Err(Failure::body("password: give it with a new user or remote."));
    }
    let selection = |one: &JobSettings| (one.database.clone(), one.filter.clone(), one.direction);
    let change = JobChange::Put {
        definition: serde_json::to_vec(&settings)
            .map_err(|error| Failure::body(error.to_string()))?
            .into(),
        secret: secret.or((!has_same_login).then(Bytes::new)),
        is_paused: settings.paused,
        starts_over: !has_same_login || selection(&former) != selection(&settings),
    };
    let change = SyncChange::Job(ChangeJob {
        name: name.to_owned(),
        revision,
        change,
    });
    commit(&http, ChangeSync { topic, change }).await?;
    let status = if revision == 0 {
        StatusCode::CREATED
    } else {
        StatusCode::OK
    };
    Ok((status, show(&http, &http.service.scheduler().jobs(), name)?).into_response())
}

/// Answers with the job as it was.
pub async fn delete(http: Caller, target: RequestTarget) -> Answer {
    let name = &target.name(&JOB_NAME)?;
    let jobs = consistency::snapshot(&http, &target).await?.jobs().clone();
    commit(&http, command(name, find(&jobs, name)?, JobChange::Delete)).await?;
    show(&http, &jobs, name)
}

pub async fn run(http: Caller, target: RequestTarget) -> Answer {
    let starts_over = target.query()?.flag("from_start", false)?;
    let name = &target.name(&JOB_NAME)?;
    let job = find(
        http.service.reader().read(Consistency::Linearizable).await?.jobs(),
        name,
    )?
    .clone();
    if job.is_paused {
        return Err(Failure::new(ProblemKind::JobPaused, "Resume it first."));
    }
    let change = JobChange::Put {
        definition: job.definition.clone(),
        secret: None,
        is_paused: false,
        starts_over,
    };
    commit(&http, command(name, &job, change)).await?;
    show(&http, &http.service.scheduler().jobs(), name)
}

/// The settings without their secret, and that as the header `Authorization`.
fn parse(body: &[u8]) -> Result<(JobSettings, Option<Bytes>), Failure> {
    let mut settings: JobSettings = json::parse_up_to(body, SETTINGS_BYTES_MAX)?;
    RemoteUrl::parse(&settings.remote).map_err(|advice| Failure::body(format!("remote: {advice}.")))?;
    if let Some(filter) = &settings.filter {
        TopicFilter::parse(filter).and_then(|_| TopicFilter::parse(&format!("{}/{filter}", settings.database)))?;
    }
    let secret = match (&settings.user, settings.password.take(), settings.token.take()) {
        (_, None, None) => None,
        (Some(user), Some(password), None) => Some(format!(
            "Basic {}",
            encode_base64(format!("{user}:{password}").as_bytes())
        )),
        (None, None, Some(token)) if token.is_empty() => Some(token),
        (None, None, Some(token)) if token.bytes().all(|byte| byte.is_ascii_graphic()) => {
            Some(format!("Bearer {token}"))
        }
        _ => {
            return Err(Failure::body(
                "Give either user and password, or a token without blanks.",
            ));
        }
    };
    Ok((settings, secret.map(Bytes::from)))
}

async fn commit(http: &Caller, change: ChangeSync) -> Result<(), Failure> {
    match http.change_sync(change).await? {
        Outcome::Synced => Ok(()),
        Outcome::SyncRefused(SyncRefusal::Conflict) => {
            Err(Failure::unavailable("Another request has changed the job. Try again."))
        }
        other => Err(Failure::of_outcome(&other)),
    }
}

fn find<'a>(jobs: &'a Jobs, name: &str) -> Result<&'a Job, Failure> {
    jobs.get(name)
        .ok_or_else(|| Failure::new(ProblemKind::JobNotFound, format!("No job has the name {name}.")))
}

fn show(http: &Caller, jobs: &Jobs, name: &str) -> Answer {
    Ok(Json(visible(http, name, find(jobs, name)?)).into_response())
}

/// The job as this caller may see it.
fn visible(http: &Caller, name: &str, job: &Job) -> banyan_api::job::Job {
    let mut described = describe(name, job);
    let documents = TopicFilter::parse(&format!("{}/#", job.input));
    if !documents.is_ok_and(|documents| http.access.among(&documents).is_none()) {
        described.progress.hide_documents();
    }
    described
}
