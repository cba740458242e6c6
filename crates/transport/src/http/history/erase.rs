//! `DELETE /v1/history`: erases the earlier values of some topics.

use std::time::Duration;

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::past::SettingChanged;
use banyan_core::command::EraseHistory;
use banyan_core::state::{HistoryError, Outcome};
use banyan_core::topic::TopicFilter;
use tokio::time::{Instant, sleep};

use crate::http::access::Caller;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};

/// The longest wait for earlier erasures to make room, and the interval at which that is checked.
const ROOM_WAIT_MAX: Duration = Duration::from_secs(10);
const ROOM_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) async fn delete(http: Caller, target: RequestTarget) -> Answer {
    let missing = || Failure::parameter("filter", "missing. To erase all earlier values, write filter=%23 (#).");
    let filter = target.query()?.filter()?.ok_or_else(missing)?;
    let revision = erase(&http, filter).await?.ok_or(HistoryError::NoHistory)?;
    Ok(Json(SettingChanged {
        revision,
        warnings: Vec::new(),
    })
    .into_response())
}

/// Returns the revision of the erasure; `None` if no topic of `filter` has a history.
pub(crate) async fn erase(http: &Caller, filter: TopicFilter) -> Result<Option<u64>, Failure> {
    let deadline = Instant::now() + ROOM_WAIT_MAX;
    while !http.service.reader().local().histories().can_erase(&filter) && Instant::now() < deadline {
        sleep(ROOM_INTERVAL).await;
    }
    match http.write(EraseHistory(filter)).await? {
        Outcome::Applied { revision, .. } => Ok(Some(revision)),
        Outcome::NotFound => Ok(None),
        other => Err(Failure::of_outcome(&other)),
    }
}
