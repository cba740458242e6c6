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
use super::routes::{Checks, RouteState};
use super::{Http, budget, couch};

pub(super) type Responding = BoxFuture<'static, Response>;

/// A handler of any type, with the state `S`.
pub(super) struct AnyHandler<S>(Box<dyn Fn(Request, S) -> Responding + Send + Sync>);

impl<S> AnyHandler<S> {
    pub(super) fn of<T, H: Handler<T, S, Future = Responding>>(handler: H) -> Self {
        Self(Box::new(move |request, state| handler.clone().call(request, state)))
    }

    pub(super) fn call(&self, state: S, request: Request) -> Responding {
        self.0(request, state)
    }
}

/// A handler behind all steps. Cheap to clone.
#[derive(Clone)]
pub(super) struct Endpoint(Arc<Responder>);

enum Responder {
    Route(Checks, AnyHandler<RouteState>),
    Fallback(AnyHandler<Http>),
}

impl Endpoint {
    pub(super) fn of_route(checks: Checks, handler: AnyHandler<RouteState>) -> Self {
        Self(Arc::new(Responder::Route(checks, handler)))
    }

    /// The endpoint of requests that match no route.
    pub(super) fn of_fallback(handler: AnyHandler<Http>) -> Self {
        Self(Arc::new(Responder::Fallback(handler)))
    }

    /// The last steps: the checks, and the handler.
    pub(super) async fn respond(&self, http: &Http, request: Request) -> Response {
        match &*self.0 {
            Responder::Route(checks, handler) => checks.apply(http, request, handler).await.into_response(),
            Responder::Fallback(handler) => handler.call(http.clone(), request).await,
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
    let (page, own_answer) = Page::judge(&http, &mut request);
    if is_couch && page.may_use_cookies() {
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
