//! `/v1/defaults`: the expiry of values that are written to a subtree without one.

use std::num::NonZeroU32;

use axum::Json;
use axum::body::Body;
use axum::http::{HeaderMap, Uri};
use axum::response::IntoResponse;
use banyan_api::defaults::{self as api, DefaultsChanged, DefaultsList, SubtreeDefaults};
use banyan_api::problem::ProblemKind;
use banyan_core::command::{Defaults, SetDefaults};
use banyan_core::state::Outcome;

use crate::http::access::Caller;
use crate::http::extract::path::topic_of_path;
use crate::http::extract::{body, consistency};
use crate::http::respond::problem::{Answer, Failure};
use crate::request::message::refuse_reserved;
use crate::request::query::Query;
use crate::request::require_upgrade;

/// The path in front of the topic.
const PATH_PREFIX: &str = "/v1/defaults/";

pub(crate) async fn list(http: Caller, uri: Uri) -> Answer {
    consistency::respond(&http, &uri, |snapshot| {
        Ok(Json(DefaultsList {
            revision: snapshot.revision,
            items: snapshot.defaults().iter().map(render).collect(),
        }))
    })
    .await
}

pub(crate) async fn get(http: Caller, uri: Uri) -> Answer {
    let topic = topic_of_path(&uri, PATH_PREFIX)?;
    consistency::respond(&http, &uri, |snapshot| {
        snapshot
            .defaults()
            .get_key_value(topic.as_str())
            .map(render)
            .map(Json)
            .ok_or_else(not_found)
    })
    .await
}

pub(crate) async fn put(http: Caller, uri: Uri, headers: HeaderMap, body: Body) -> Answer {
    let body = body::read_object(&http, &headers, body).await?;
    let request: api::Defaults = serde_json::from_slice(&body)
        .map_err(|error| Failure::body(format!(r#"{error}. Write {{"expiry_s":SECONDS}}."#)))?;
    let expiry_s = request.expiry_s.map(NonZeroU32::try_from).transpose();
    let expiry_s = expiry_s.map_err(|_| Failure::body("expiry_s: write 1 or more, or null for values that stay."))?;
    set(&http, &uri, Some(Defaults { expiry_s })).await
}

pub(crate) async fn delete(http: Caller, uri: Uri) -> Answer {
    set(&http, &uri, None).await
}

async fn set(http: &Caller, uri: &Uri, defaults: Option<Defaults>) -> Answer {
    Query::parse(uri.query(), &[])?;
    let topic = topic_of_path(uri, PATH_PREFIX)?;
    refuse_reserved(&topic)?;
    require_upgrade(&http.service, "a default").await?;
    match http.write(SetDefaults { topic, defaults }).await? {
        Outcome::DefaultsChanged { revision } => Ok(Json(DefaultsChanged { revision }).into_response()),
        Outcome::NotFound => Err(not_found()),
        other => Err(Failure::of_outcome(&other)),
    }
}

fn render((topic, defaults): (&String, &Defaults)) -> SubtreeDefaults {
    SubtreeDefaults {
        topic: topic.clone(),
        expiry_s: defaults.expiry_s.map(NonZeroU32::get),
    }
}

fn not_found() -> Failure {
    Failure::new(
        ProblemKind::DefaultsNotFound,
        "Those of an enclosing subtree may apply: list all with GET /v1/defaults.",
    )
}
