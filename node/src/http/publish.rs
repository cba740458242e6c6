//! `POST /v1/publish`: one message, or an array of messages, which are published independently and answered in order.

use axum::Json;
use axum::body::Body;
use axum::http::{HeaderMap, Uri};
use axum::response::IntoResponse;
use banyan_api::problem::{Problem, ProblemKind};
use banyan_api::publish::{EVENTS_MAX, Properties, Publish, PublishAnswer};
use banyan_api::record::{decode_base64, within_bounds};
use banyan_core::command::{Condition, Delete, Event, Operation, Put};
use banyan_core::metadata::{Metadata, MetadataBuilder};
use banyan_core::state::Outcome;
use banyan_core::topic::TopicName;
use bytes::Bytes;
use futures_util::future::join_all;
use serde::Serialize;

use super::access::Caller;
use super::problem::{Answer, Failure};
use super::query::Query;
use super::topics::{refuse_reserved, refuse_too_large};
use super::{body, not_implemented};

/// The result of one message in an array: the same as the response to that message alone.
#[derive(Serialize)]
#[serde(untagged)]
enum OneOfMany {
    Answer(PublishAnswer),
    Problem(Problem),
}

/// Publishes. If a message in an array fails, its result is a problem; the status is 200 nevertheless.
pub(super) async fn post(http: Caller, uri: Uri, headers: HeaderMap, body: Body) -> Answer {
    Query::parse(uri.query(), &[])?;
    not_implemented::refuse_idempotency_key(&headers)?;
    let body = body::read(&http, &headers, body).await?;
    let invalid = |detail: String| Failure::new(ProblemKind::InvalidBody, detail);
    let text = std::str::from_utf8(&body).map_err(|_| invalid("The body is not UTF-8.".to_owned()))?;
    if !within_bounds(text) {
        return Err(invalid(
            "The body is nested too deeply or contains a number that is too long.".to_owned(),
        ));
    }
    if !text.trim_start().starts_with('[') {
        let message = serde_json::from_str(text).map_err(|error| invalid(format!("Invalid message: {error}.")))?;
        return Ok(Json(publish(&http, message).await?).into_response());
    }
    let messages: Vec<Publish> =
        serde_json::from_str(text).map_err(|error| invalid(format!("Invalid array of messages: {error}.")))?;
    if messages.len() > EVENTS_MAX {
        return Err(invalid(format!("A request may contain at most {EVENTS_MAX} messages.")));
    }
    // The futures are polled in order, and each proposes its command when first polled: so this node orders the
    // messages as in the array.
    let answers = join_all(messages.into_iter().map(|message| publish(&http, message))).await;
    let answers: Vec<OneOfMany> = answers
        .into_iter()
        .map(|answer| answer.map_or_else(|failure| OneOfMany::Problem(failure.into_problem()), OneOfMany::Answer))
        .collect();
    Ok(Json(answers).into_response())
}

async fn publish(http: &Caller, message: Publish) -> Result<PublishAnswer, Failure> {
    let topic = TopicName::parse(&message.topic)?;
    refuse_reserved(&topic)?;
    let invalid = |detail: String| Failure::new(ProblemKind::InvalidBody, detail);
    if message.qos > 1 {
        return Err(invalid("qos must be 0 or 1.".to_owned()));
    }
    let payload = message
        .payload
        .to_bytes()
        .map_err(|error| invalid(format!("{error}.")))?;
    let payload = Bytes::from(payload);
    let metadata = metadata(&message.properties)?;
    refuse_too_large(http, &topic, &metadata, &payload)?;
    let (qos, expiry_s) = (message.qos, message.properties.message_expiry_s);
    let timestamp_us = message.timestamp_us;
    let condition = if message.if_absent {
        Condition::Absent
    } else {
        Condition::None
    };
    if !message.retain && (message.if_absent || timestamp_us.is_some()) {
        return Err(invalid(
            "if_absent and timestamp_us apply to values; add \"retain\":true.".to_owned(),
        ));
    }
    let operation = match (message.retain, payload.is_empty()) {
        (false, _) => {
            let event = Event {
                topic,
                payload,
                metadata,
                publisher: http.publisher(),
                qos,
                expiry_s,
            };
            if qos == 0 {
                let published = http.service.publish_event(&http.access, event);
                published.map_err(|refused| Failure::refused(&http.access, &refused))?;
                return Ok(PublishAnswer {
                    revision: None,
                    superseded_by: None,
                });
            }
            Operation::Event(event)
        }
        (true, true) => Operation::Delete(Delete {
            topic,
            publisher: http.publisher(),
            timestamp_us,
            condition,
            metadata,
            qos,
            is_publish: true,
        }),
        (true, false) => Operation::Put(Put {
            topic,
            payload,
            metadata,
            publisher: http.publisher(),
            timestamp_us,
            expiry_s,
            condition,
            qos,
        }),
    };
    match http.write(operation).await? {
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

fn metadata(properties: &Properties) -> Result<Metadata, Failure> {
    let invalid = |detail: String| Failure::new(ProblemKind::InvalidBody, detail);
    let mut builder = MetadataBuilder::new();
    if let Some(format) = properties.payload_format {
        builder.payload_format(format);
    }
    if let Some(content_type) = &properties.content_type {
        builder.content_type(content_type);
    }
    if let Some(topic) = &properties.response_topic {
        builder.response_topic(topic);
    }
    if let Some(text) = &properties.correlation_data_base64 {
        let data =
            decode_base64(text).map_err(|_| invalid("correlation_data_base64 is not valid base64.".to_owned()))?;
        builder.correlation_data(&data);
    }
    for (name, value) in &properties.user_properties {
        builder.user_property(name, value);
    }
    builder
        .build()
        .map_err(|error| invalid(format!("properties: {error}.")))
}
