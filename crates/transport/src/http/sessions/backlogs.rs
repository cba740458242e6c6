//! `GET /v1/backlogs`: the filters for which the most messages are stored.

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::backlog::{Backlog, Backlogs};

use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::Answer;

/// Number of filters without `limit`.
const LIMIT_DEFAULT: usize = 20;
/// Largest `limit`.
const LIMIT_MAX: usize = 1_000;

/// The largest backlogs.
pub(crate) async fn list(http: Caller, target: RequestTarget) -> Answer {
    let query = target.query()?;
    let limit = query.number_up_to("limit", LIMIT_MAX)?.unwrap_or(LIMIT_DEFAULT);
    let read = consistency::read(&http, &query).await?;
    let items = read.snapshot.largest_backlogs().take(limit).map(|size| Backlog {
        filter: size.name.as_ref().map(|filter| filter.as_str().to_owned()),
        messages: size.count,
        bytes: size.bytes,
    });
    let backlogs = Backlogs {
        revision: read.snapshot.revision,
        bytes: read.snapshot.message_bytes,
        filter_count: read.snapshot.largest_backlogs().len(),
        items: items.collect(),
    };
    let mut answer = Json(backlogs).into_response();
    read.annotate(answer.headers_mut());
    Ok(answer)
}
