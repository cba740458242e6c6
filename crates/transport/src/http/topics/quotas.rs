//! `/v1/quotas`: bounds on the values of subtrees.

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::definition::Kind;
use banyan_api::problem::ProblemKind;
use banyan_api::quota::{self as api, Quotas, SubtreeQuota};
use banyan_core::command::{Quota, SetQuota};
use banyan_core::keyspace::quota::QuotaRow;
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
        Ok(Json(Quotas {
            revision: snapshot.revision,
            items: snapshot.definitions().quotas.iter().map(render).collect(),
        }))
    })
    .await
}

pub(crate) async fn get(http: Caller, target: RequestTarget) -> Answer {
    let topic = target.topic()?;
    consistency::respond(&http, &target, |snapshot| {
        let quota = snapshot.definitions().quotas.get_key_value(topic.as_str());
        quota.map(render).map(Json).ok_or_else(not_found)
    })
    .await
}

pub(crate) async fn put(http: Caller, target: RequestTarget, body: JsonBody<api::Quota>) -> Answer {
    set(&http, plan(&http, &target, body).await?).await
}

/// The change that a `PUT` requests.
pub(in crate::http) async fn plan(
    http: &Caller,
    target: &RequestTarget,
    body: JsonBody<api::Quota>,
) -> Result<SetQuota, Failure> {
    let api::Quota { bytes, topics } = body.read_with_advice(r#"{"bytes":BYTES,"topics":COUNT}"#).await?;
    target.query()?;
    let change = change_of(http, target, Some(Quota { bytes, topics }))?;
    refuse_misspelled(spelling::of_root(change.topic.as_str()))?;
    Ok(change)
}

pub(crate) async fn delete(http: Caller, target: RequestTarget) -> Answer {
    set(&http, change_of(&http, &target, None)?).await
}

fn change_of(http: &Caller, target: &RequestTarget, quota: Option<Quota>) -> Result<SetQuota, Failure> {
    let topic = target.topic()?;
    refuse_reserved(&http.service, &topic)?;
    // It would bound only the topics with an empty level there.
    if quota.is_some() && topic.as_str().ends_with('/') {
        return Err(Failure::new(
            ProblemKind::InvalidTopic,
            "Write the root of the subtree without a slash at its end.",
        ));
    }
    Ok(SetQuota { topic, quota })
}

async fn set(http: &Caller, change: SetQuota) -> Answer {
    let topic = change.topic.clone();
    let changed = http.define(change, Kind::Quotas, topic.as_str(), not_found);
    Ok(changed.await?.into_response())
}

fn render((topic, row): (&String, &QuotaRow)) -> SubtreeQuota {
    let Quota { bytes, topics } = row.quota;
    SubtreeQuota {
        topic: topic.clone(),
        quota: api::Quota { bytes, topics },
        used_bytes: row.bytes,
        used_topics: row.topics,
        counting: row.uncounted.is_some(),
        refused: row.refusals,
    }
}

fn not_found() -> Failure {
    Failure::new(
        ProblemKind::QuotaNotFound,
        "That of an enclosing subtree may apply: list all with GET /v1/quotas.",
    )
}
