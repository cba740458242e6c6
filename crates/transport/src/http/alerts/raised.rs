//! `GET /v1/raised-alerts`: the raised alerts that the caller may read.

use banyan_api::list::{LIMIT_DEFAULT, LIMIT_MAX};
use banyan_core::security::ClusterRight;
use banyan_service::jobs::alerts::AlertKind;

use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::target::RequestTarget;
use crate::http::jobs::find;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::render;

pub(crate) async fn list(http: Caller, target: RequestTarget) -> Answer {
    let query = target.query()?;
    let limit = query.number_up_to("limit", LIMIT_MAX)?.unwrap_or(LIMIT_DEFAULT);
    let snapshot = consistency::snapshot(&http, &target).await?;
    (http.access.require_some(None)).map_err(|refused| Failure::refused(&http.access, &refused))?;
    // Others must not learn which alerts exist.
    if let Some(name) = query.get("alert").filter(|_| http.access.has(ClusterRight::Operate)) {
        find::<AlertKind>(&snapshot, name)?;
    }
    let answer = http
        .service
        .alerts()
        .raised(&http.access, snapshot, query.get("alert"), limit)
        .await;
    let answer = answer.map_err(|error| Failure::of_query(&http.access, error))?;
    let texts = answer
        .items
        .iter()
        .flat_map(|item| item.computed.iter().chain([&item.values]));
    let bytes = texts.map(|text| text.get().len()).sum();
    render::respond(render::weight(answer.items.len(), bytes), move || answer).await
}
