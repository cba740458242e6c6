//! One topic: GET, HEAD, PUT, DELETE, with the topic in the path or in `?topic=`.

use axum::Json;
use axum::body::Body;
use axum::http::header::{ACCEPT, CONTENT_RANGE, ETAG};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use banyan_api::RECORD_JSON;
use banyan_api::problem::ProblemKind;
use banyan_api::write::{BlindAnswer, DeleteAnswer, PutAnswer};
use banyan_budget::SMALL_BYTES_MAX;
use banyan_core::command::{Delete, Put};
use banyan_core::keyspace::TopicRecord;
use banyan_core::security::Action;
use banyan_core::state::Outcome;
use banyan_core::topic::TopicName;
use banyan_runtime::blocking;

use super::moment;
use super::node_topics;
use crate::http::access::Caller;
use crate::http::extract::conditions::{Form, ReadDecision};
use crate::http::extract::headers::Described;
use crate::http::extract::target::RequestTarget;
use crate::http::extract::{body, conditions, consistency, headers};
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::{problem, render};
use crate::http::sync::conflicts;
use crate::request::message::{refuse_reserved, refuse_too_large};
use crate::request::query::Query;

pub(crate) async fn get_by_path(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    read(&http, &target.topic()?, &query, &headers).await
}

pub(crate) async fn put_by_path(http: Caller, target: RequestTarget, headers: HeaderMap, body: Body) -> Answer {
    put(&http, target.topic()?, &headers, body).await
}

pub(crate) async fn put_by_query(http: Caller, target: RequestTarget, headers: HeaderMap, body: Body) -> Answer {
    let query = target.query()?;
    let topic = query
        .topic("topic")?
        .ok_or_else(|| Failure::parameter("topic", "missing: name the topic to write."))?;
    put(&http, topic, &headers, body).await
}

pub(crate) async fn delete_by_path(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    delete(&http, target.topic()?, &headers).await
}

/// Returns the record in the requested form.
pub(crate) async fn read(http: &Caller, topic: &TopicName, query: &Query, request: &HeaderMap) -> Answer {
    http.require(Action::Read, topic)?;
    let form = match query.get("view") {
        None if accepts_record(request) => Form::Record,
        None | Some("payload") => Form::Payload,
        Some("record") => Form::Record,
        Some(_) => return Err(Failure::parameter("view", "write record or payload.")),
    };
    let shown = render::Shown {
        qos: query.flag("qos", false)?,
        json: query.flag("json", true)?,
        ..render::Shown::whole()
    };
    let moment = moment::of(http, query)?;
    if topic.is_system() && moment.is_none() {
        query.consistency()?;
        return node_topics::read(http, topic, form, request);
    }
    let mut read = consistency::read(http, query).await?;
    if let Some(moment) = moment {
        moment::rewind(http, moment, &mut read.snapshot, Some(&topic.as_str().parse()?))?;
    }
    // The revisions of documents have no history.
    let may_show_document = matches!(form, Form::Record) && moment.is_none();
    if may_show_document && read.is_linearizable && read.snapshot.needs_revising(topic)? {
        // If this fails, the record has no `rev`.
        let topics = std::slice::from_ref(topic);
        let revised = Box::pin(http.service.documents().revise(read.snapshot.clone(), topics)).await;
        read.snapshot = revised.unwrap_or(read.snapshot);
    }
    // A large record as JSON is as much work as a page, and so can be the search in a history.
    // The request waits for a permit without the record.
    let is_large = |record: TopicRecord| record.as_bytes().len() > SMALL_BYTES_MAX;
    let permit =
        match moment.is_some() || matches!(form, Form::Record) && read.snapshot.get(topic)?.is_some_and(is_large) {
            true => Some(Box::pin(http.service.budgets().pages.take_soon(&http.access)).await?),
            false => None,
        };
    // It may have waited for a later state.
    http.require(Action::Read, topic)?;
    let record = blocking::read(moment.is_some(), || read.snapshot.get(topic))?.ok_or_else(problem::topic_not_found)?;
    // `rev` and `conflicts` change without the revision.
    let shows_document = may_show_document && read.snapshot.databases().holding(topic).is_some();
    let mut response = match conditions::judge_read(request, record.revision(), form)? {
        ReadDecision::NotModified if !shows_document => StatusCode::NOT_MODIFIED.into_response(),
        ReadDecision::NotModified | ReadDecision::Send => match form {
            Form::Payload => {
                let mut response = Response::new(Body::from(record.payload()));
                headers::describe_payload(&record.metadata(), response.headers_mut());
                response
            }
            Form::Record => blocking::read(permit.is_some(), || {
                let mut item = render::item(topic, &record, shown);
                if may_show_document {
                    conflicts::annotate(&mut item, &read.snapshot, topic)?;
                }
                Answer::Ok(Json(item).into_response())
            })?,
        },
    };
    headers::describe(&record, form, response.headers_mut());
    if moment.is_some() {
        response
            .headers_mut()
            .insert("banyan-as-of", read.snapshot.revision.into());
    }
    read.annotate(response.headers_mut());
    Ok(response)
}

/// Whether `Accept` contains the record's media type. Plain JSON does not select the record, since payloads may be JSON
/// too.
fn accepts_record(headers: &HeaderMap) -> bool {
    let mut types = headers
        .get_all(ACCEPT)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|text| text.split(','));
    types.any(|accepted| {
        accepted
            .split(';')
            .next()
            .unwrap_or_default()
            .trim()
            .eq_ignore_ascii_case(RECORD_JSON)
    })
}

/// Writes a topic.
async fn put(http: &Caller, topic: TopicName, request: &HeaderMap, body: Body) -> Answer {
    refuse_reserved(&http.service, &topic)?;
    http.require(Action::Put, &topic)?;

    // RFC 9110 §14.5: storing a part as the whole would lose the rest.
    if request.contains_key(CONTENT_RANGE) {
        return Err(Failure::header(
            "Content-Range",
            "a PUT replaces the whole value; send the complete value without this header.",
        ));
    }
    let described = Described::of(http, &topic, request, &headers::metadata(request)?).await?;
    let (expiry_s, never_expires) = headers::expiry_s_or_never(request, http.service.now_us())?;
    let payload = body::read(http, request, body).await?;
    if payload.is_empty() {
        return Err(Failure::new(
            ProblemKind::EmptyPayload,
            "The body is empty. Send at least one byte, or DELETE the topic.",
        ));
    }
    refuse_too_large(&http.requester(), &topic, &described.metadata, &payload)?;
    let put = Put {
        topic,
        payload,
        metadata: described.metadata.clone(),
        publisher: http.publisher(),
        timestamp_us: described.timestamp_us,
        expiry_s,
        never_expires,
        condition: described.condition,
        qos: 1,
    };
    Ok(described.answer(match described.write(http, put).await? {
        Outcome::Published { revision } => write_only_answer(revision),
        Outcome::Applied {
            revision,
            created: true,
        } => applied(StatusCode::CREATED, revision),
        Outcome::Applied { revision, .. } | Outcome::Unchanged { revision } => applied(StatusCode::OK, revision),
        Outcome::Superseded { winner } => {
            let answer = PutAnswer {
                revision: None,
                applied: false,
                superseded_by: Some(winner),
            };
            Json(answer).into_response()
        }
        other => return Err(Failure::of_outcome(&other)),
    }))
}

/// The answer to a write that has taken effect.
pub(crate) fn applied(status: StatusCode, revision: u64) -> Response {
    let answer = PutAnswer {
        revision: Some(revision),
        applied: true,
        superseded_by: None,
    };
    let mut response = (status, Json(answer)).into_response();
    let sent = response.headers_mut();
    sent.insert(ETAG, conditions::entity_tag(revision, Form::Payload));
    sent.insert(headers::BANYAN_REVISION, HeaderValue::from(revision));
    response
}

/// The answer to a writer that may not read the topic: the same whatever it held.
fn write_only_answer(revision: u64) -> Response {
    Json(BlindAnswer { revision }).into_response()
}

/// Deletes a topic.
pub(crate) async fn delete(http: &Caller, topic: TopicName, request: &HeaderMap) -> Answer {
    refuse_reserved(&http.service, &topic)?;
    http.require(Action::Delete, &topic)?;

    let described = Described::of(http, &topic, request, &headers::user_properties(request)?).await?;
    let delete = Delete {
        condition: described.condition,
        topic,
        publisher: http.publisher(),
        timestamp_us: described.timestamp_us,
        metadata: described.metadata.clone(),
        qos: 1,
        is_publish: false,
    };
    let answer = match described.write(http, delete).await? {
        Outcome::Published { revision } => return Ok(described.answer(write_only_answer(revision))),
        Outcome::Deleted { revision } | Outcome::Unchanged { revision } => DeleteAnswer {
            revision: Some(revision),
            deleted: true,
            superseded_by: None,
        },
        Outcome::Superseded { winner } => DeleteAnswer {
            revision: None,
            deleted: false,
            superseded_by: Some(winner),
        },
        // RFC 9110 §13.2.1: a condition is ignored if the request would fail without it.
        Outcome::ConditionFailed { current: 0 } => return Err(problem::topic_not_found()),
        other => return Err(Failure::of_outcome(&other)),
    };
    let mut response = Json(&answer).into_response();
    if let Some(revision) = answer.revision {
        response
            .headers_mut()
            .insert(headers::BANYAN_REVISION, HeaderValue::from(revision));
    }
    Ok(described.answer(response))
}
