//! `POST /v1/publish`: one message, or an array of messages, which are published independently and answered in order.

use axum::Json;
use axum::body::Body;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use banyan_api::publish::{EVENTS_MAX, Publish, PublishAnswer, PublishResult};
use banyan_core::command::{Condition, Operation, RequestKey, Transaction};
use banyan_core::state::Outcome;
use banyan_service::write::events::Route;
use futures_util::future::join_all;

use crate::http::access::Caller;
use crate::http::extract::{body, conditions, headers};
use crate::http::respond::problem::{Answer, Failure};
use crate::request::message::{self, Translated};
use crate::request::{json_text, key, names, write_id};

/// Publishes. If a message in an array fails, its result is a problem; the status is 200 nevertheless.
pub(crate) async fn post(http: Caller, headers: HeaderMap, body: Body) -> Answer {
    let body = body::read_json(&http, &headers, body).await?;
    let text = json_text(&body)?;
    let is_array = text.trim_start().starts_with('[');
    let mut messages = parse(text, is_array)?;
    complete(&mut messages, &headers, http.service.now_us())?;
    // Otherwise only the first messages of an array might be refused.
    let begun = http.access.begin_writing();
    begun.map_err(|refused| Failure::refused(&http.access, &refused))?;
    let requester = http.requester();
    let is_verbatim = headers::is_verbatim(&headers)?;
    let names = (!is_verbatim).then_some(http.service.control_names());
    let mut translated: Vec<_> = messages
        .into_iter()
        .map(|message| message::translate(&requester, &message, names))
        .collect();
    if !is_array && let Some(message) = translated.pop() {
        return Ok(Json(publish(&http, message, http.key, false).await?).into_response());
    }
    if http.key.is_some() {
        claim_key(&http, &translated).await?;
    }
    // The futures are polled in order, and each proposes its command when first polled: so this node orders the
    // messages as in the array.
    let key_of = |index| http.key.map(|whole| key::of_part(whole, index));
    let is_logged =
        |message: &Translated| message.write_id.is_some() || route_of(&http, &message.operation) == Route::Log;
    let first_logged = translated
        .iter()
        .position(|message| message.as_ref().is_ok_and(is_logged));
    let first_logged = first_logged.filter(|_| http.service.events().can_log());
    let is_behind = |index| first_logged.is_some_and(|first| first < index as usize);
    let answers = join_all(
        (0..)
            .zip(translated)
            .map(|(index, message)| publish(&http, message, key_of(index), is_behind(index))),
    )
    .await;
    let problem = |failure: Failure| PublishResult::Problem(failure.into_problem());
    let results = answers
        .into_iter()
        .map(|answer| answer.map_or_else(problem, PublishResult::Answer));
    Ok(Json(results.collect::<Vec<_>>()).into_response())
}

/// An unknown member fails the whole request, like one of the wrong type.
fn parse(text: &str, is_array: bool) -> Result<Vec<Publish>, Failure> {
    let messages = match is_array {
        true => serde_json::from_str(text).map_err(|error| format!("Invalid array of messages: {error}.")),
        false => serde_json::from_str(text)
            .map(|message| vec![message])
            .map_err(|error| format!("Invalid message: {error}.")),
    };
    let messages: Vec<Publish> = messages.map_err(Failure::body)?;
    if messages.len() > EVENTS_MAX {
        return Err(Failure::body(format!(
            "A request may contain at most {EVENTS_MAX} messages."
        )));
    }
    match names::first_refusal(&messages) {
        Some((index, reason)) if is_array => Err(Failure::body(reason).at("", index)),
        Some((_, reason)) => Err(Failure::body(reason)),
        None => Ok(messages),
    }
}

/// Applies the headers that describe a write to every message. The members of a message take precedence.
fn complete(messages: &mut [Publish], request: &HeaderMap, now_us: u64) -> Result<(), Failure> {
    let timestamp_us = headers::timestamp_us(request, now_us)?;
    let (expiry_s, never_expires) = headers::expiry_s_or_never(request, now_us)?;
    let (condition, metadata) = (conditions::of_change(request)?, headers::user_properties(request)?);
    for message in messages {
        match (message.retain, &message.timestamp) {
            (true, None) => message.timestamp_us = message.timestamp_us.or(timestamp_us),
            (false, _) => message.overridden.extend(timestamp_us.map(|_| "banyan-timestamp")),
            (true, Some(_)) => {}
        }
        if message.expires_at.is_none() && message.properties.message_expiry_s.is_none() && !message.never_expires {
            message.properties.message_expiry_s = expiry_s;
            message.never_expires = never_expires;
        }
        message.if_absent |= condition == Condition::Absent;
        message.if_present |= condition == Condition::Present;
        let pairs = metadata.user_properties();
        let pairs = pairs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        message.properties.user_properties.extend(pairs);
    }
    Ok(())
}

/// Stores a receipt for the whole array, so that no part of another request with the same key takes effect. A client that may
/// publish none of the messages stores nothing.
async fn claim_key(http: &Caller, messages: &[Result<Translated, Failure>]) -> Result<(), Failure> {
    let mut valid = messages.iter().flatten();
    if !valid.any(|message| http.authorize(&message.operation).is_ok()) {
        return Ok(());
    }
    match http.transact(Transaction::default()).await? {
        Outcome::Transacted(_) => Ok(()),
        other => Err(Failure::of_outcome(&other)),
    }
}

fn route_of(http: &Caller, operation: &Operation) -> Route {
    match operation {
        Operation::Event(event) if event.qos == 0 => http.service.events().route(&event.topic),
        _ => Route::Log,
    }
}

/// If the message `is_behind` one that goes through the log, it takes the same way.
async fn publish(
    http: &Caller,
    message: Result<Translated, Failure>,
    of_request: Option<RequestKey>,
    is_behind: bool,
) -> Result<PublishAnswer, Failure> {
    let Translated {
        operation,
        write_id,
        mut ignored,
    } = message?;
    let id = write_id.as_deref().filter(|_| of_request.is_none());
    let own = id.and_then(|id| write_id::key_of(&http.access, &operation, id));
    if write_id.is_some() && own.is_none() {
        ignored.push("write_id".to_owned());
    }
    let key = of_request.or(own);
    // A key needs the log.
    let route = route_of(http, &operation);
    let is_direct = key.is_none() && !is_behind && route != Route::Log;
    let (revision, superseded_by) = match operation {
        Operation::Event(event) if is_direct => {
            let published = http.service.events().publish_by(route, &http.access, event, 0);
            published.map_err(|refused| Failure::refused(&http.access, &refused))?;
            (None, None)
        }
        operation => match http.write_with_key(operation, key).await? {
            Outcome::Published { revision }
            | Outcome::Applied { revision, .. }
            | Outcome::Unchanged { revision }
            | Outcome::Deleted { revision } => (Some(revision), None),
            Outcome::Superseded { winner } => (None, Some(winner)),
            // As in MQTT, deleting a topic that does not exist succeeds.
            Outcome::NotFound => (None, None),
            other => return Err(Failure::of_outcome(&other)),
        },
    };
    Ok(PublishAnswer {
        revision,
        superseded_by,
        ignored,
    })
}
