//! Topics beneath `$SYS` that a node publishes about itself: a GET returns the value that an MQTT subscriber of this
//! node gets.
//!
//! They are not part of the replicated state. So a read needs no quorum, and they have no revision (0 in JSON) and no
//! entity tag.

use axum::Json;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, VARY, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::IntoResponse;
use banyan_core::topic::TopicName;

use crate::http::Http;
use crate::http::extract::conditions;
use crate::http::extract::conditions::Form;
use crate::http::respond::problem::Answer;
use crate::http::respond::{problem, render};

/// Returns the value of `topic` at this node.
pub(crate) fn read(http: &Http, topic: &TopicName, form: Form, request: &HeaderMap) -> Answer {
    let record = http
        .service
        .lists()
        .node_topic(topic)
        .ok_or_else(problem::topic_not_found)?;
    conditions::refuse_tags(request)?;
    let mut response = match form {
        Form::Payload => {
            let headers = [
                (CONTENT_TYPE, "text/plain; charset=utf-8"),
                (X_CONTENT_TYPE_OPTIONS, "nosniff"),
            ];
            (headers, record.payload()).into_response()
        }
        Form::Record => Json(render::item(topic, &record, render::Shown::brief())).into_response(),
    };
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(VARY, HeaderValue::from_static("Accept"));
    Ok(response)
}
