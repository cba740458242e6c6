//! `PATCH /v1/topics/{topic}`: changes members of a JSON value.
//!
//! It is a transaction with one step, so the patch applies to the value that the topic has at commit.

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, StatusCode, Uri};
use banyan_api::problem::ProblemKind;
use banyan_core::command::{Condition, Expectation, Step, Test, Transaction};
use banyan_core::security::Action;
use banyan_core::state::{Outcome, StepResult};
use banyan_core::topic::TopicName;
use serde::de::IgnoredAny;

use super::access::Caller;
use super::problem::{self, Answer, Failure};
use super::query::Query;
use super::{body, conditions, headers, topics};
use crate::request::message::refuse_reserved;
use crate::request::{json_text, require_upgrade, transaction};

pub(super) async fn by_path(http: Caller, uri: Uri, headers: HeaderMap, body: Body) -> Answer {
    Query::parse(uri.query(), &[])?;
    patch(&http, topics::topic_of_path(&uri, topics::PATH_PREFIX)?, &headers, body).await
}

pub(super) async fn by_query(http: Caller, uri: Uri, headers: HeaderMap, body: Body) -> Answer {
    let query = Query::parse(uri.query(), &["topic"])?;
    let topic = query
        .topic("topic")?
        .ok_or_else(|| Failure::parameter("topic", "missing: name the topic to change."))?;
    patch(&http, topic, &headers, body).await
}

async fn patch(http: &Caller, topic: TopicName, request: &HeaderMap, body: Body) -> Answer {
    refuse_reserved(&topic)?;
    http.require(Action::Put, &topic)?;
    http.require(Action::Read, &topic)?;
    refuse_other_media_types(request)?;
    if headers::timestamp_us(request)?.is_some() {
        return Err(Failure::header(
            "Banyan-Timestamp",
            "a patch changes the latest value and has no timestamp of its own; remove the header.",
        ));
    }
    let condition = conditions::of_write(http, &topic, request).await?;
    let expiry_s = headers::expiry_s(request)?;
    let changes = body::read(http, request, body).await?;
    serde_json::from_str::<IgnoredAny>(json_text(&changes)?)
        .map_err(|error| Failure::body(format!("The patch is not valid: {error}.")))?;
    require_upgrade(&http.service, "PATCH").await?;
    let mut patch = transaction::patch(&http.requester(), topic.clone(), changes);
    patch.expiry_s = expiry_s;
    let expects = match condition {
        Condition::None | Condition::Present => Expectation::Present,
        Condition::Absent => Expectation::Revision(0),
        Condition::Revision(revision) => Expectation::Revision(revision),
    };
    let transaction = Transaction {
        then: vec![Step::Patch(patch)],
        otherwise: vec![Step::Get(topic.clone())],
        tests: vec![Test { topic, expects }],
    };
    let transacted = match http.transact(transaction).await? {
        Outcome::Transacted(transacted) => transacted,
        other => return Err(Failure::of_outcome(&other)),
    };
    let Some(StepResult::Read { rows, .. }) = transacted.results.first() else {
        return Ok(topics::applied(StatusCode::OK, transacted.revision));
    };
    let (_, record) = rows.first().ok_or_else(problem::topic_not_found)?;
    Err(Failure::of_outcome(&Outcome::ConditionFailed {
        current: record.revision(),
    }))
}

/// Only merge patches are understood. Programs that send JSON mean one.
fn refuse_other_media_types(request: &HeaderMap) -> Result<(), Failure> {
    let Some(value) = request.get(CONTENT_TYPE) else {
        return Ok(());
    };
    let essence = value
        .to_str()
        .unwrap_or_default()
        .split(';')
        .next()
        .unwrap_or_default()
        .trim();
    let is_known = ["application/merge-patch+json", "application/json"]
        .iter()
        .any(|known| essence.eq_ignore_ascii_case(known));
    if is_known {
        return Ok(());
    }
    Err(Failure::new(
        ProblemKind::UnsupportedMediaType,
        "Send a JSON merge patch (RFC 7396) with Content-Type: application/merge-patch+json.",
    ))
}
