//! The routes: one table, from which the router, `Allow`, the checks of rights and queries, and `/openapi.json` follow.
//!
//! | file | content |
//! |---|---|
//! | `reads`, `objects`, `alerts`, `writes`, `keeps`, `history`, `views`, `sync`, `sinks`, `sources`, `security`, `tenants`, `definitions`, `cluster`, `groups` | the parts of the table |
//! | `input` | refuses or names the input that a route does not take |
//! | `parameters` | parameters and headers that several routes have |

mod alerts;
mod cluster;
mod definitions;
mod groups;
mod history;
mod input;
mod keeps;
mod objects;
mod parameters;
mod reads;
mod security;
mod sinks;
mod sources;
mod sync;
mod tenants;
mod views;
mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::extract::{FromRef, Request};
use axum::handler::Handler;
use axum::http::Method;
use axum::response::IntoResponse;
use axum::routing::{MethodFilter, MethodRouter, on};
use banyan_core::security::ClusterRight;

pub(super) use self::definitions::definition_at;
use super::Http;
use super::access::{Needs, Streaming, authorize, token_in_url};
use super::extract::headers::name_ignored;
use super::extract::target::TargetSyntax;
use super::extract::{conditions, idempotency};
use super::feeds::feed;
use super::layers::{AnyHandler, Endpoint, Responding};
use super::openapi::Description;
use super::respond::problem::Answer;

/// One method of one path.
pub(super) struct Route {
    pub(super) method: Method,
    pub(super) path: &'static str,
    pub(super) needs: Needs,
    /// `None` for routes that only explain a mistake, repeat another route, or belong to CouchDB or the console.
    pub(super) description: Option<Description>,
    /// Whether the handler deals with `If-Match` and `If-None-Match`. Other routes refuse them.
    has_entity_tags: bool,
    /// The form of its path and query, from which the handler gets names and parameters.
    syntax: TargetSyntax,
    /// Whether a query reaches the handler although the route has no parameters.
    leaves_query_to_handler: bool,
    streaming: Streaming,
    filter: MethodFilter,
    handler: AnyHandler<RouteState>,
}

/// The state from which the arguments of a route's handler are extracted.
#[derive(Clone)]
pub(super) struct RouteState {
    pub(super) http: Http,
    pub(super) syntax: Arc<TargetSyntax>,
}

impl FromRef<RouteState> for Http {
    fn from_ref(state: &RouteState) -> Self {
        state.http.clone()
    }
}

/// A method in both of the forms that axum has.
struct Verb(Method, MethodFilter);

const GET: Verb = Verb(Method::GET, MethodFilter::GET);
const PUT: Verb = Verb(Method::PUT, MethodFilter::PUT);
const POST: Verb = Verb(Method::POST, MethodFilter::POST);
const PATCH: Verb = Verb(Method::PATCH, MethodFilter::PATCH);
const DELETE: Verb = Verb(Method::DELETE, MethodFilter::DELETE);
const OPTIONS: Verb = Verb(Method::OPTIONS, MethodFilter::OPTIONS);

const MONITOR: Needs = Needs::Cluster(ClusterRight::Monitor);
const OPERATE: Needs = Needs::Cluster(ClusterRight::Operate);
const ADMIN: Needs = Needs::Cluster(ClusterRight::Admin);

fn route<T: 'static>(
    Verb(method, filter): Verb,
    path: &'static str,
    needs: Needs,
    handler: impl Handler<T, RouteState, Future = Responding>,
) -> Route {
    Route {
        method,
        path,
        needs,
        description: None,
        has_entity_tags: false,
        syntax: TargetSyntax::of_path(path),
        leaves_query_to_handler: false,
        streaming: Streaming::Plain,
        filter,
        handler: AnyHandler::of(handler),
    }
}

impl Route {
    fn is(mut self, description: Description) -> Self {
        self.syntax.set_parameters(&description);
        self.description = Some(description);
        self
    }

    /// Takes the query parameters of another route, without appearing in `/openapi.json`.
    fn with_query_of(mut self, description: &Description) -> Self {
        self.syntax.set_parameters(description);
        self
    }

    /// A route without parameters refuses any query before its handler runs. This is for handlers that ignore the
    /// query, have a syntax of their own, or report other faults first.
    fn leaving_query_to_handler(mut self) -> Self {
        self.leaves_query_to_handler = true;
        self
    }

    fn with_entity_tags(mut self) -> Self {
        self.has_entity_tags = true;
        self
    }

    fn streams(mut self, streaming: Streaming) -> Self {
        self.streaming = streaming;
        self
    }

    /// The handler behind the checks that apply to it.
    fn guarded(self) -> MethodRouter<Http> {
        let has_entity_tags = self.has_entity_tags;
        let description = self.description.as_ref();
        let of_write = description.filter(|_| !self.method.is_safe());
        let checks = Checks {
            needs: self.needs,
            streaming: self.streaming,
            has_entity_tags,
            input: of_write.map(|description| input::Taken::of(self.path, description, has_entity_tags)),
            takes_key: description.is_some_and(|description| description.takes(&parameters::IDEMPOTENCY_KEY)),
            refuses_query: !self.syntax.has_parameters() && !self.leaves_query_to_handler,
            syntax: Arc::new(self.syntax),
        };
        on(self.filter, Endpoint::of_route(checks, self.handler))
    }
}

/// The checks of one route, in their order.
pub(super) struct Checks {
    needs: Needs,
    streaming: Streaming,
    has_entity_tags: bool,
    input: Option<input::Taken>,
    takes_key: bool,
    refuses_query: bool,
    syntax: Arc<TargetSyntax>,
}

impl Checks {
    pub(super) async fn apply(&self, http: &Http, mut request: Request, handler: &AnyHandler<RouteState>) -> Answer {
        let url_token = match self.streaming {
            Streaming::EventSource => token_in_url(&request, &self.syntax)?,
            Streaming::Plain | Streaming::WithFirstRights => None,
        };
        let authorized = match authorize(http, self.needs, self.streaming, url_token, &mut request).await {
            // An `EventSource` never reconnects after an error.
            Err(failure) if failure.is_caused_by_node() && self.is_event_source(&request) => {
                return Ok(feed::connect_again());
            }
            authorized => authorized?,
        };
        let (mut parts, mut body) = request.into_parts();
        if !self.has_entity_tags {
            conditions::refuse_tags(&parts.headers)?;
        }
        let ignored = match &self.input {
            Some(taken) => Box::pin(input::check(taken, http, &parts, &mut body)).await?,
            None => Vec::new(),
        };
        if self.takes_key {
            Box::pin(idempotency::attach_key(http, &mut parts, &mut body)).await?;
        }
        // This refusal passes `confirm` like a response of the handler, so that the audit line has its status.
        let mut response = if self.refuses_query
            && let Err(failure) = self.syntax.query(&parts.uri)
        {
            failure.into_response()
        } else {
            let state = RouteState {
                http: http.clone(),
                syntax: Arc::clone(&self.syntax),
            };
            handler.call(state, Request::from_parts(parts, body)).await
        };
        if response.status().is_success() {
            name_ignored(response.headers_mut(), ignored.iter().map(String::as_str));
        }
        match authorized {
            Some(authorized) => authorized.confirm(response),
            None => Ok(response),
        }
    }

    fn is_event_source(&self, request: &Request) -> bool {
        let query = self.syntax.query(request.uri());
        matches!(self.streaming, Streaming::EventSource)
            && query.is_ok_and(|query| query.get("feed") == Some("eventsource"))
    }
}

/// All routes, by section.
pub(super) fn table() -> [(&'static str, Vec<Route>); 18] {
    [
        ("reads", reads::topics()),
        ("objects", objects::routes()),
        ("alerts", alerts::routes()),
        ("feeds", reads::feeds()),
        ("writes", writes::topics()),
        ("defaults", writes::defaults()),
        ("quotas", writes::quotas()),
        ("keeps", keeps::routes()),
        ("history", history::routes()),
        ("views", views::routes()),
        ("sync", sync::routes()),
        ("sinks", sinks::routes()),
        ("sources", sources::routes()),
        ("security", security::routes()),
        ("definitions", definitions::routes()),
        ("sessions", cluster::sessions()),
        ("cluster", cluster::members()),
        ("node", cluster::node()),
    ]
}

fn all() -> impl Iterator<Item = Route> {
    table().into_iter().flat_map(|(_, routes)| routes)
}

/// Method and path of every route.
pub fn routes() -> impl Iterator<Item = (Method, &'static str)> {
    all().map(|route| (route.method, route.path))
}

/// The router of all routes.
pub(super) fn router() -> Router<Http> {
    let mut paths: BTreeMap<&str, MethodRouter<Http>> = BTreeMap::new();
    for route in all() {
        let methods = paths.entry(route.path).or_default();
        *methods = std::mem::take(methods).merge(route.guarded());
    }
    paths
        .into_iter()
        .fold(Router::new(), |router, (path, methods)| router.route(path, methods))
}
