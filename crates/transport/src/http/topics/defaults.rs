//! `/v1/defaults`: the expiry of values that are written to a subtree without one.

use std::num::NonZeroU32;

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::defaults::{self as api, DefaultsList, SubtreeDefaults};
use banyan_api::definition::Kind;
use banyan_api::problem::ProblemKind;
use banyan_core::command::{Defaults, SetDefaults};
use banyan_service::definitions::spelling;

use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::request::message::refuse_reserved;
use crate::request::refuse_misspelled;

pub(crate) async fn list(http: Caller, target: RequestTarget) -> Answer {
    consistency::respond(&http, &target, |snapshot| {
        Ok(Json(DefaultsList {
            revision: snapshot.revision,
            items: snapshot.defaults().iter().map(render).collect(),
        }))
    })
    .await
}

pub(crate) async fn get(http: Caller, target: RequestTarget) -> Answer {
    let topic = target.topic()?;
    consistency::respond(&http, &target, |snapshot| {
        snapshot
            .defaults()
            .get_key_value(topic.as_str())
            .map(render)
            .map(Json)
            .ok_or_else(not_found)
    })
    .await
}

pub(crate) async fn put(http: Caller, target: RequestTarget, body: JsonBody<api::Defaults>) -> Answer {
    set(&http, plan(&http, &target, body).await?).await
}

/// The change that a `PUT` requests.
pub(in crate::http) async fn plan(
    http: &Caller,
    target: &RequestTarget,
    body: JsonBody<api::Defaults>,
) -> Result<SetDefaults, Failure> {
    let request = body.read_with_advice(r#"{"expiry_s":SECONDS}"#).await?;
    let expiry_s = request.expiry_s.map(NonZeroU32::try_from).transpose();
    let expiry_s = expiry_s.map_err(|_| Failure::body("expiry_s: write 1 or more, or null for values that stay."))?;
    target.query()?;
    let change = change_of(http, target, Some(Defaults { expiry_s }))?;
    refuse_misspelled(spelling::of_root(change.topic.as_str()))?;
    Ok(change)
}

pub(crate) async fn delete(http: Caller, target: RequestTarget) -> Answer {
    set(&http, change_of(&http, &target, None)?).await
}

fn change_of(http: &Caller, target: &RequestTarget, defaults: Option<Defaults>) -> Result<SetDefaults, Failure> {
    let topic = target.topic()?;
    refuse_reserved(&http.service, &topic)?;
    Ok(SetDefaults { topic, defaults })
}

async fn set(http: &Caller, change: SetDefaults) -> Answer {
    let topic = change.topic.clone();
    let changed = http.define(change, Kind::Defaults, topic.as_str(), not_found);
    Ok(changed.await?.into_response())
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
