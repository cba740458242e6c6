//! `PATCH /v1/topics/{topic}`: changes members of a JSON value.
//!
//! It is a transaction with one step, so the patch applies to the value that the topic has at commit.

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use banyan_api::problem::ProblemKind;
use banyan_core::command::{Condition, Expectation, Step, Test, Transaction};
use banyan_core::security::Action;
use banyan_core::state::{Outcome, StepResult};
use banyan_core::topic::TopicName;
use serde::de::IgnoredAny;

use super::single;
use crate::http::access::Caller;
use crate::http::extract::headers::Described;
use crate::http::extract::target::RequestTarget;
use crate::http::extract::{body, headers};
use crate::http::respond::problem;
use crate::http::respond::problem::{Answer, Failure};
use crate::request::message::refuse_reserved;
use crate::request::{json_text, patch, transaction, write_id};

const MERGE_PATCH: &str = "application/merge-patch+json";

pub(crate) async fn by_path(http: Caller, target: RequestTarget, headers: HeaderMap, body: Body) -> Answer {
    let creates = target.query()?.flag("create", false)?;
    patch(&http, target.topic()?, creates, &headers, body).await
}

pub(crate) async fn by_query(http: Caller, target: RequestTarget, headers: HeaderMap, body: Body) -> Answer {
    let query = target.query()?;
    let topic = query
        .topic("topic")?
        .ok_or_else(|| Failure::parameter("topic", "missing: name the topic to change."))?;
    patch(&http, topic, query.flag("create", false)?, &headers, body).await
}

async fn patch(http: &Caller, topic: TopicName, creates: bool, request: &HeaderMap, body: Body) -> Answer {
    refuse_reserved(&http.service, &topic)?;
    http.require(Action::Put, &topic)?;
    http.require(Action::Read, &topic)?;
    if !is_merge_patch(request) {
        return Ok(unsupported_media_type());
    }
    let described = Described::of(http, &topic, request, &headers::user_properties(request)?).await?;
    if described.timestamp_us.is_some() {
        let name = match headers::timestamp_us(request, http.service.now_us())? {
            Some(_) => "Banyan-Timestamp",
            None => "Banyan-User-Property",
        };
        return Err(Failure::header(
            name,
            "a patch changes the latest value and has no timestamp of its own; remove the header.",
        ));
    }
    let expiry_s = headers::expiry_s(request, http.service.now_us())?;
    let changes = body::read_json(http, request, body).await?;
    serde_json::from_str::<IgnoredAny>(json_text(&changes)?)
        .map_err(|error| Failure::body(format!("The patch is not valid: {error}.")))?;
    let id = described.write_id.as_deref();
    let key = id.map(|id| write_id::key(&http.access, &topic, id, [b"patch", &changes]));
    let requester = http.requester();
    let patch = patch::step(&requester, topic.clone(), changes, expiry_s, creates)?;
    let expects = match described.condition {
        Condition::None if creates => None,
        Condition::None | Condition::Present => Some(Expectation::Present),
        Condition::Absent => Some(Expectation::Revision(0)),
        Condition::Revision(revision) => Some(Expectation::Revision(revision)),
    };
    let transaction = Transaction {
        then: vec![Step::Patch(patch)],
        otherwise: vec![Step::Get(topic.clone())],
        tests: Vec::from_iter(expects.map(|expects| Test { topic, expects })),
    };
    let committed = transaction::commit(&requester, transaction, None, http.key.or(key)).await;
    let transacted = match committed.map_err(|error| Failure::not_written(&http.access, error))? {
        Outcome::Transacted(transacted) => transacted,
        other => return Err(Failure::of_outcome(&other)),
    };
    let Some(StepResult::Read { rows, .. }) = transacted.results.first() else {
        let mut response = single::applied(StatusCode::OK, transacted.revision);
        // The value keeps its properties.
        let ignored = (!described.metadata.is_empty()).then_some("banyan-user-property");
        headers::name_ignored(response.headers_mut(), ignored);
        return Ok(described.answer(response));
    };
    let (_, record) = rows.first().ok_or_else(problem::topic_not_found)?;
    Err(Failure::of_outcome(&Outcome::ConditionFailed {
        current: record.revision(),
    }))
}

/// Only merge patches are understood. Programs that send JSON mean one.
fn is_merge_patch(request: &HeaderMap) -> bool {
    let Some(value) = request.get(CONTENT_TYPE) else {
        return true;
    };
    let essence = value
        .to_str()
        .unwrap_or_default()
        .split(';')
        .next()
        .unwrap_or_default()
        .trim();
    [MERGE_PATCH, "application/json"]
        .iter()
        .any(|known| essence.eq_ignore_ascii_case(known))
}

/// RFC 5789 §2.2: the response names the supported format.
fn unsupported_media_type() -> Response {
    let detail = format!("Send a JSON merge patch (RFC 7396) with Content-Type: {MERGE_PATCH}.");
    let failure = Failure::new(ProblemKind::UnsupportedMediaType, detail);
    ([("accept-patch", MERGE_PATCH)], failure).into_response()
}
