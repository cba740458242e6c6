//! What every request passes on the way to its route, and its response on the way back.
//!
//! These steps are one layer. As layers of their own, each would clone and box all that follow it, for every request.

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use banyan_runtime::trace::context::within;

use super::cluster::metrics::Measured;
use super::connection::forwarded;
use super::cors::Page;
use super::extract::body::Remainder;
use super::{Http, budget, couch};

/// Calls the route.
pub(super) async fn apply(State(http): State<Http>, mut request: Request, next: Next) -> Response {
    forwarded::resolve_client(&http, &mut request);
    let measured = Measured::begin(&http, &request);
    let remainder = Remainder::watch(&mut request);
    let is_couch = couch::serves(request.uri().path());
    let (page, own_answer) = Page::judge(&http, &request);
    if is_couch && page.may_use_cookies(request.headers()) {
        couch::session::accept_cookie(request.headers_mut());
    }
    let mut response = match (own_answer, measured.context) {
        (Some(response), _) => {
            drop(request);
            response
        }
        (None, None) => budget::apply(&http, request, next).await,
        (None, Some(context)) => Box::pin(within(context, budget::apply(&http, request, next))).await,
    };
    page.annotate(response.headers_mut());
    if is_couch {
        response = couch::translate(response);
    }
    if let Some(remainder) = remainder.filter(Remainder::is_left) {
        Box::pin(remainder.finish(response.headers_mut())).await;
    }
    measured.end(&http, response.status());
    response
}
