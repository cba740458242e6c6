//! `/v1/sync`: the databases that [`super::couch`] serves, the conflicts of their documents, and their jobs.

pub(super) mod conflicts;
pub(super) mod databases;
pub(super) mod jobs;
mod sharing;

use axum::http::Uri;
use banyan_core::state::StateSnapshot;

use super::access::Caller;
use super::extract::consistency;
use super::respond::problem::Failure;
use crate::request::query::Query;

/// A snapshot with the consistency that the request names.
async fn read(http: &Caller, uri: &Uri) -> Result<StateSnapshot, Failure> {
    let query = Query::parse(uri.query(), &["consistency", "at_least"])?;
    Ok(consistency::read(http, &query).await?.snapshot)
}
