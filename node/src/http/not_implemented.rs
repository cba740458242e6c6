//! Routes that are documented but not implemented yet. They return 501, so that a program can distinguish them from a
//! wrong path.

use axum::http::{Method, Uri};
use banyan_api::problem::ProblemKind;

use super::problem::Failure;

/// Handles a route that is not implemented.
pub(super) async fn route(method: Method, uri: Uri) -> Failure {
    Failure::new(
        ProblemKind::NotImplemented,
        format!("{method} {} is not implemented in this version.", uri.path()),
    )
}
