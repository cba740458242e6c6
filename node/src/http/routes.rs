//! The routes: one table, from which the router, `Allow` and the check of rights follow.

use axum::Router;
use axum::handler::Handler;
use axum::http::Method;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::{MethodFilter, MethodRouter, on};
use banyan_core::security::ClusterRight;

use super::access::{Needs, authorize};
use super::{
    Http, changes, children, cluster, conditions, delete_filter, drain, groups, health, list, members, messages,
    metrics, not_implemented, patch, publish, security, sessions, snapshot, topics, websocket,
};

/// One method of one path.
struct Route {
    methods: MethodFilter,
    path: &'static str,
    needs: Needs,
    /// Whether its answers have entity tags.
    has_tags: bool,
    handler: MethodRouter<Http>,
}

fn route<H, T>(methods: MethodFilter, path: &'static str, needs: Needs, handler: H) -> Route
where
    H: Handler<T, Http>,
    T: 'static,
{
    Route {
        methods,
        path,
        needs,
        has_tags: path.starts_with("/v1/topics") || path.starts_with("/v1/security/"),
        handler: on(methods, handler),
    }
}

const GET: MethodFilter = MethodFilter::GET;
const PUT: MethodFilter = MethodFilter::PUT;
const POST: MethodFilter = MethodFilter::POST;
const PATCH: MethodFilter = MethodFilter::PATCH;
const DELETE: MethodFilter = MethodFilter::DELETE;

const MONITOR: Needs = Needs::Cluster(ClusterRight::Monitor);
const OPERATE: Needs = Needs::Cluster(ClusterRight::Operate);
const ADMIN: Needs = Needs::Cluster(ClusterRight::Admin);

/// All routes. What is not implemented yet needs `admin`.
fn table() -> Vec<Route> {
    vec![
        route(GET, "/v1/topics", Needs::ByHandler, list::get_root),
        route(PUT, "/v1/topics", Needs::ByHandler, topics::put_by_query),
        route(PATCH, "/v1/topics", Needs::ByHandler, patch::by_query),
        route(DELETE, "/v1/topics", Needs::ByHandler, delete_filter::delete_root),
        route(GET, "/v1/topics/", Needs::ByHandler, topics::get_by_path),
        route(PUT, "/v1/topics/", Needs::ByHandler, topics::put_by_path),
        route(DELETE, "/v1/topics/", Needs::ByHandler, topics::delete_by_path),
        route(PATCH, "/v1/topics/", Needs::ByHandler, patch::by_path),
        route(GET, "/v1/topics/{*topic}", Needs::ByHandler, topics::get_by_path),
        route(PUT, "/v1/topics/{*topic}", Needs::ByHandler, topics::put_by_path),
        route(DELETE, "/v1/topics/{*topic}", Needs::ByHandler, topics::delete_by_path),
        route(PATCH, "/v1/topics/{*topic}", Needs::ByHandler, patch::by_path),
        route(GET, "/v1/messages", Needs::ByHandler, messages::get),
        route(GET, changes::PATH, Needs::ByHandler, changes::get),
        route(POST, "/v1/publish", Needs::ByHandler, publish::post),
        route(POST, "/v1/transactions", Needs::ByHandler, super::transactions::post),
        route(GET, "/v1/defaults", ADMIN, super::defaults::list),
        route(GET, "/v1/defaults/{*topic}", ADMIN, super::defaults::get),
        route(PUT, "/v1/defaults/{*topic}", ADMIN, super::defaults::put),
        route(DELETE, "/v1/defaults/{*topic}", ADMIN, super::defaults::delete),
        route(GET, "/v1/children", Needs::ByHandler, children::get_root),
        route(GET, "/v1/children/{*topic}", Needs::ByHandler, children::get_by_path),
        route(GET, "/v1/security", Needs::Security, security::status),
        route(PUT, "/v1/security", Needs::Security, security::set_mode),
        route(GET, "/v1/security/me", Needs::ByHandler, security::me::get),
        route(
            PUT,
            "/v1/security/me/password",
            Needs::ByHandler,
            security::me::set_password,
        ),
        route(POST, "/v1/security/me/token", Needs::ByHandler, security::sign_in::post),
        route(
            DELETE,
            "/v1/security/me/token",
            Needs::ByHandler,
            security::sign_in::delete,
        ),
        route(POST, "/v1/security/check", Needs::ByHandler, security::check::post),
        route(GET, "/v1/security/refusals", Needs::Security, security::refusals),
        route(GET, "/v1/security/users", Needs::Security, security::users::list),
        route(GET, "/v1/security/users/{name}", Needs::Security, security::users::get),
        route(PUT, "/v1/security/users/{name}", Needs::Security, security::users::put),
        route(
            DELETE,
            "/v1/security/users/{name}",
            Needs::Security,
            security::users::delete,
        ),
        route(GET, "/v1/security/roles", Needs::Security, security::roles::list),
        route(GET, "/v1/security/roles/{name}", Needs::Security, security::roles::get),
        route(PUT, "/v1/security/roles/{name}", Needs::Security, security::roles::put),
        route(
            DELETE,
            "/v1/security/roles/{name}",
            Needs::Security,
            security::roles::delete,
        ),
        route(GET, "/v1/security/issuers", Needs::Security, security::issuers::list),
        route(
            GET,
            "/v1/security/issuers/{name}",
            Needs::Security,
            security::issuers::get,
        ),
        route(
            PUT,
            "/v1/security/issuers/{name}",
            Needs::Security,
            security::issuers::put,
        ),
        route(
            DELETE,
            "/v1/security/issuers/{name}",
            Needs::Security,
            security::issuers::delete,
        ),
        route(GET, "/v1/security/tokens", Needs::ByHandler, security::tokens::list),
        route(POST, "/v1/security/tokens", Needs::ByHandler, security::tokens::post),
        route(GET, "/v1/security/tokens/{id}", Needs::ByHandler, security::tokens::get),
        route(
            DELETE,
            "/v1/security/tokens/{id}",
            Needs::ByHandler,
            security::tokens::delete,
        ),
        route(GET, "/v1/sessions", OPERATE, sessions::list),
        route(GET, "/v1/sessions/{*client_id}", OPERATE, sessions::show),
        route(DELETE, "/v1/sessions/{*client_id}", OPERATE, sessions::kick),
        route(GET, "/v1/groups", OPERATE, groups::list),
        route(GET, "/v1/cluster", MONITOR, cluster::get_status),
        route(GET, "/v1/cluster/snapshot", ADMIN, snapshot::get),
        route(GET, "/v1/cluster/members", MONITOR, cluster::get_members),
        route(POST, "/v1/cluster/members", ADMIN, members::add),
        route(DELETE, "/v1/cluster/members/{id}", OPERATE, members::remove),
        route(GET, "/v1/cluster/members/{id}/drain", MONITOR, drain::progress),
        route(POST, "/v1/cluster/members/{id}/drain", OPERATE, drain::begin),
        route(DELETE, "/v1/cluster/members/{id}/drain", OPERATE, drain::undo),
        route(POST, "/v1/cluster/members/{id}/{action}", OPERATE, members::act),
        route(POST, "/v1/cluster/leader", OPERATE, members::lead),
        route(GET, "/v1/cluster/history", MONITOR, cluster::get_history),
        route(GET, "/metrics", MONITOR, metrics::get),
        route(GET, "/health/live", Needs::Nothing, health::live),
        route(GET, "/health/ready", Needs::Nothing, health::ready),
        route(MethodFilter::OPTIONS, "/health/ready", Needs::Nothing, health::ready),
        route(GET, "/mqtt", Needs::Nothing, websocket::upgrade),
        route(GET, "/openapi.json", Needs::Nothing, not_implemented::route),
        route(GET, "/docs", Needs::Nothing, not_implemented::route),
    ]
}

/// Method and path of every route.
pub fn routes() -> impl Iterator<Item = (Method, &'static str)> {
    const METHODS: [Method; 6] = [
        Method::GET,
        Method::POST,
        Method::PUT,
        Method::PATCH,
        Method::DELETE,
        Method::OPTIONS,
    ];
    table().into_iter().flat_map(|Route { methods, path, .. }| {
        let serves = move |method: &Method| {
            MethodFilter::try_from(method.clone()).is_ok_and(|filter| methods.or(filter) == methods)
        };
        METHODS.into_iter().filter(serves).map(move |method| (method, path))
    })
}

/// The router of all routes.
pub(super) fn router(http: &Http) -> Router<Http> {
    let mut paths: Vec<(&'static str, MethodRouter<Http>)> = Vec::new();
    for mut route in table() {
        let of_data = ["/v1/topics", "/v1/publish", "/v1/transactions", "/v1/defaults"];
        if route.methods != GET && of_data.iter().any(|path| route.path.starts_with(path)) {
            route.handler = route
                .handler
                .route_layer(from_fn_with_state(http.clone(), super::idempotency::attach_key));
        }
        let judge = from_fn_with_state((http.clone(), route.needs), authorize);
        let handler = match route.has_tags {
            true => route.handler.route_layer(judge),
            false => route
                .handler
                .route_layer(from_fn(conditions::without_tags))
                .route_layer(judge),
        };
        match paths.iter_mut().find(|(path, _)| *path == route.path) {
            Some((_, methods)) => *methods = std::mem::take(methods).merge(handler),
            None => paths.push((route.path, handler)),
        }
    }
    paths
        .into_iter()
        .fold(Router::new(), |router, (path, methods)| router.route(path, methods))
}
