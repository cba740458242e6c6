//! Sets and starts sync jobs.

use axum::body::Body;
use axum::http::HeaderMap;
use banyan_api::definition::Kind;
use banyan_api::job::{self as api, JobSettings};
use banyan_api::problem::ProblemKind;
use banyan_api::record::encode_base64;
use banyan_api::url::{PROXY_NEEDS_PLAIN_HTTP, RemoteUrl};
use banyan_core::command::{ChangeJob, ChangeSync, JobChange};
use banyan_core::keyspace::job::Job;
use banyan_core::state::StateSnapshot;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_service::definitions::{spelling, warnings};
use banyan_service::jobs::sync_jobs::{SyncKind, describe};
use banyan_service::jobs::{JobKind, encode};
use bytes::Bytes;

use super::databases;
use crate::http::access::Caller;
use crate::http::extract::target::{JOB_NAME, RequestTarget};
use crate::http::extract::{body, consistency, json};
use crate::http::jobs::{ServedKind, answer_put, commit, restart};
use crate::http::respond::problem::{Answer, Failure};
use crate::request::refuse_misspelled;

/// Largest settings of a job, with its secret, bytes.
const SETTINGS_BYTES_MAX: usize = 16 * 1024;

impl ServedKind for SyncKind {
    type Shown = api::Job;

    const NOUN: &str = "job";

    fn not_found(name: &str) -> Failure {
        Failure::new(ProblemKind::JobNotFound, format!("No job has the name {name}."))
    }

    async fn visible(http: &Caller, snapshot: &StateSnapshot, only: Option<&str>) -> Result<Vec<api::Job>, Failure> {
        let jobs = Self::select(snapshot.definitions(), only);
        let warned = |(name, job): (&String, _)| api::Job {
            warnings: warnings::of(snapshot, Kind::Jobs, name),
            ..visible(http, name, job)
        };
        Ok(jobs.map(warned).collect())
    }
}

pub async fn put(http: Caller, target: RequestTarget, headers: HeaderMap, body: Body) -> Answer {
    let name = &target.name(&JOB_NAME)?;
    let body = body::read_object(&http, &headers, body).await?;
    let snapshot = consistency::snapshot(&http, &target).await?;
    commit::<SyncKind>(&http, plan(name, &body, &snapshot)?).await?;
    answer_put::<SyncKind>(&http, name, snapshot.jobs().get(name).map_or(0, |job| job.revision)).await
}

/// The change that a `PUT` requests in `snapshot`.
pub fn plan(name: &str, body: &[u8], snapshot: &StateSnapshot) -> Result<ChangeSync, Failure> {
    let (mut settings, secret) = parse(body)?;
    refuse_misspelled(spelling::of_selection(settings.filter.as_deref()))?;
    let topic = TopicName::parse(&settings.database)?;
    if !settings.paused || !snapshot.jobs().contains_key(name) {
        databases::find(snapshot, &topic)?;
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
    let is_paused = settings.paused;
    settings.paused = SyncKind::stored_pause(snapshot.jobs().get(name), is_paused);
    let change = JobChange::Put {
        definition: encode(&settings),
        secret: secret.or((!has_same_login).then(Bytes::new)),
        is_paused,
        starts_over: !has_same_login || selection(&former) != selection(&settings),
    };
    let job = ChangeJob {
        name: name.to_owned(),
        revision,
        change,
    };
    Ok(SyncKind::complete(&topic, job))
}

pub async fn run(http: Caller, target: RequestTarget) -> Answer {
    let starts_over = target.query()?.flag("from_start", false)?;
    restart::<SyncKind>(&http, &target, starts_over, |job| match job.is_paused {
        true => Err(Failure::new(ProblemKind::JobPaused, "Resume it first.")),
        false => Ok((job.definition.clone(), false)),
    })
    .await
}

/// The settings without their secret, and that as the header `Authorization`.
fn parse(body: &[u8]) -> Result<(JobSettings, Option<Bytes>), Failure> {
    let mut settings: JobSettings = json::parse_up_to(body, SETTINGS_BYTES_MAX)?;
    let remote = RemoteUrl::parse(&settings.remote).map_err(|advice| Failure::body(format!("remote: {advice}.")))?;
    if settings.proxy && remote.has_tls {
        return Err(Failure::body(PROXY_NEEDS_PLAIN_HTTP));
    }
    if let Some(filter) = &settings.filter {
        TopicFilter::parse(filter).and_then(|_| TopicFilter::parse(&format!("{}/{filter}", settings.database)))?;
    }
    let secret = match (&settings.user, settings.password.take(), settings.token.take()) {
        (_, None, None) => None,
        (Some(user), Some(password), None) => Some(authorization(Some(user.as_str()), &password)),
        (None, None, Some(token)) if token.is_empty() => Some(token),
        (None, None, Some(token)) if token.bytes().all(|byte| byte.is_ascii_graphic()) => {
            Some(authorization(None, &token))
        }
        _ => {
            return Err(Failure::body(
                "Give either user and password, or a token without blanks.",
            ));
        }
    };
    Ok((settings, secret.map(Bytes::from)))
}

/// The header `Authorization` for the password of `user`, or else for a token.
pub fn authorization(user: Option<&str>, secret: &str) -> String {
    match user {
        Some(user) => format!("Basic {}", encode_base64(format!("{user}:{secret}").as_bytes())),
        None => format!("Bearer {secret}"),
    }
}

/// The job as this caller may see it.
fn visible(http: &Caller, name: &str, job: &Job) -> api::Job {
    let mut described = describe(name, job);
    let documents = TopicFilter::parse(&format!("{}/#", job.input));
    if !documents.is_ok_and(|documents| http.access.among(&documents).is_none()) {
        described.progress.hide_documents();
    }
    described
}
