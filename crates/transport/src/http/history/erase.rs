//! `DELETE /v1/history`: erases the earlier values of some topics.

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::past::SettingChanged;
use banyan_core::command::EraseHistory;
use banyan_core::state::{HistoryError, Outcome};
use banyan_service::definitions::erasure;

use crate::http::access::Caller;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};

pub(crate) async fn delete(http: Caller, target: RequestTarget) -> Answer {
    let missing = || Failure::parameter("filter", "missing. To erase all earlier values, write filter=%23 (#).");
    let filter = target.query()?.filter()?.ok_or_else(missing)?;
    erasure::await_room(http.service.reader(), &filter).await;
    match http.write(EraseHistory(filter)).await? {
        Outcome::Applied { revision, .. } => {
            let warnings = Vec::new();
            Ok(Json(SettingChanged { revision, warnings }).into_response())
        }
        Outcome::NotFound => Err(HistoryError::NoHistory.into()),
        other => Err(Failure::of_outcome(&other)),
    }
}
