//! What every request passes on the way to its route, and its response on the way back.
//!
//! These steps are plain calls within one handler. As layers of the router, each would clone and box all that follow it, for
//! every request. Steps that a plain read does not take are boxed, because each request copies the whole future.

use std::sync::Arc;

use axum::extract::Request;
use axum::handler::Handler;
use axum::response::{IntoResponse, Response};
use banyan_runtime::trace::context::within;
use futures_util::future::BoxFuture;

use super::cluster::metrics::Measured;
use super::connection::forwarded;
use super::cors::Page;
use super::extract::body::Remainder;
use super::routes::Checks;
use super::{Http, budget, couch};

pub(super) type Responding = BoxFuture<'static, Response>;

/// A handler of any type.
pub(super) struct AnyHandler(Box<dyn Fn(Request, Http) -> Responding + Send + Sync>);

impl AnyHandler {
    pub(super) fn of<T, H: Handler<T, Http, Future = Responding>>(handler: H) -> Self {
        Self(Box::new(move |request, http| handler.clone().call(request, http)))
    }

    pub(super) fn call(&self, http: &Http, request: Request) -> Responding {
        self.0(request, http.clone())
    }
}

/// A handler behind all steps. Cheap to clone.
#[derive(Clone)]
pub(super) struct Endpoint(Arc<(Option<Checks>, AnyHandler)>);

impl Endpoint {
    /// Only routes have `checks`.
    pub(super) fn new(checks: Option<Checks>, handler: AnyHandler) -> Self {
        Self(Arc::new((checks, handler)))
    }

    /// The last steps: the checks, and the handler.
    pub(super) async fn respond(&self, http: &Http, request: Request) -> Response {
        match &*self.0 {
            (Some(checks), handler) => checks.apply(http, request, handler).await.into_response(),
            (None, handler) => handler.call(http, request).await,
        }
    }
}

impl Handler<(), Http> for Endpoint {
    type Future = Responding;

    fn call(self, request: Request, http: Http) -> Responding {
        Box::pin(apply(http, request, self))
    }
}

async fn apply(http: Http, mut request: Request, endpoint: Endpoint) -> Response {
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
        (None, None) => budget::apply(&http, request, &endpoint).await,
        (None, Some(context)) => Box::pin(within(context, budget::apply(&http, request, &endpoint))).await,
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
