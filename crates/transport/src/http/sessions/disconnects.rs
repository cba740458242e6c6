//! `/v1/disconnects`: the causes for which connections and attempts to connect have ended.

use axum::Json;
use axum::http::HeaderMap;
use axum::response::IntoResponse;
use banyan_core::cause::Cause;
use banyan_service::clients::disconnects::Search;

use super::selection;
use crate::http::access::Caller;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::gzip;
use crate::http::respond::problem::{Answer, Failure};

const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 1_000;

/// The latest disconnects at all members. Needs no quorum.
pub(crate) async fn list(http: Caller, target: RequestTarget, headers: HeaderMap) -> Answer {
    let query = target.query()?;
    let cause = query.get("cause");
    if cause.is_some_and(|cause| !Cause::NAMES.contains(&cause)) {
        let names = Cause::NAMES.join(", ");
        return Err(Failure::parameter("cause", format_args!("write one of {names}.")));
    }
    let search = Search {
        selector: selection::selector(&query)?,
        client_id: query.get("client_id").map(str::to_owned),
        cause: cause.map(str::to_owned),
        limit: query.number_up_to("limit", LIMIT_MAX)?.unwrap_or(LIMIT_DEFAULT),
    };
    let found = http.service.disconnects().find(&search).await;
    Ok(gzip::if_accepted(&headers, Json(found).into_response()))
}
