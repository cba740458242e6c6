//! `POST /v1/publish`: one message, or an array of messages, which are published independently and answered in order.

use axum::Json;
use axum::body::Body;
use axum::http::{HeaderMap, Uri};
use axum::response::IntoResponse;
use banyan_api::publish::{EVENTS_MAX, Publish, PublishAnswer, PublishResult};
use banyan_core::command::{Operation, RequestKey, Transaction};
use banyan_core::state::Outcome;
use futures_util::future::join_all;

use super::access::Caller;
use super::body;
use super::problem::{Answer, Failure};
use super::query::Query;
use crate::request::{json_text, key, message};

/// Publishes. If a message in an array fails, its result is a problem; the status is 200 nevertheless.
pub(super) async fn post(http: Caller, uri: Uri, headers: HeaderMap, body: Body) -> Answer {
    Query::parse(uri.query(), &[])?;
    let body = body::read(&http, &headers, body).await?;
    let text = json_text(&body)?;
    if !text.trim_start().starts_with('[') {
        let message =
            serde_json::from_str(text).map_err(|error| Failure::body(format!("Invalid message: {error}.")))?;
        return Ok(Json(publish(&http, &message, http.key).await?).into_response());
    }
    let messages: Vec<Publish> =
        serde_json::from_str(text).map_err(|error| Failure::body(format!("Invalid array of messages: {error}.")))?;
    if messages.len() > EVENTS_MAX {
        return Err(Failure::body(format!(
            "A request may contain at most {EVENTS_MAX} messages."
        )));
    }
    if http.key.is_some() {
        claim_key(&http, &messages).await?;
    }
    // The futures are polled in order, and each proposes its command when first polled: so this node orders the
    // messages as in the array.
    let key_of = |index| http.key.map(|whole| key::of_part(whole, index));
    let answers = join_all(
        (0..)
            .zip(&messages)
            .map(|(index, message)| publish(&http, message, key_of(index))),
    )
    .await;
    let problem = |failure: Failure| PublishResult::Problem(failure.into_problem());
    let results = answers
        .into_iter()
        .map(|answer| answer.map_or_else(problem, PublishResult::Answer));
    Ok(Json(results.collect::<Vec<_>>()).into_response())
}

/// Stores a receipt for the whole array, so that no part of another request with the same key takes effect. A client that may
/// publish none of the messages stores nothing.
async fn claim_key(http: &Caller, messages: &[Publish]) -> Result<(), Failure> {
    let requester = http.requester();
    let mut operations = messages
        .iter()
        .flat_map(|message| message::operation(&requester, message));
    if !operations.any(|operation| http.judge(&operation).is_ok()) {
        return Ok(());
    }
    match http.transact(Transaction::default()).await? {
        Outcome::Transacted(_) => Ok(()),
        other => Err(Failure::of_outcome(&other)),
    }
}

async fn publish(http: &Caller, message: &Publish, key: Option<RequestKey>) -> Result<PublishAnswer, Failure> {
    let operation = match message::operation(&http.requester(), message)? {
        // A key needs the log.
        Operation::Event(event) if event.qos == 0 && key.is_none() => {
            let published = http.service.publish_event(&http.access, event);
            published.map_err(|refused| Failure::refused(&http.access, &refused))?;
            return Ok(PublishAnswer {
                revision: None,
                superseded_by: None,
            });
        }
        operation => operation,
    };
    match http.write_with_key(operation, key).await? {
        Outcome::Published { revision }
        | Outcome::Applied { revision, .. }
        | Outcome::Unchanged { revision }
        | Outcome::Deleted { revision } => Ok(PublishAnswer {
            revision: Some(revision),
            superseded_by: None,
        }),
        Outcome::Superseded { winner } => Ok(PublishAnswer {
            revision: None,
            superseded_by: Some(winner),
        }),
        // As in MQTT, deleting a topic that does not exist succeeds.
        Outcome::NotFound => Ok(PublishAnswer {
            revision: None,
            superseded_by: None,
        }),
        other => Err(Failure::of_outcome(&other)),
    }
}
