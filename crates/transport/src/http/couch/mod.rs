//! `/couch`: databases over the CouchDB protocol. The crate `banyan_couch` has its formats.
//!
//! | file | responsibility |
//! |---|---|
//! | `call`, `memory` | a request; the memory of its parameters |
//! | `error`, `output` | errors in CouchDB's form; responses of any size |
//! | `scope` | the subtree that a client has opened, and its rights there |
//! | `server`, `databases` | the server; one database |
//! | `session` | logins by a cookie |
//! | `read`, `fetch` | one document; the revisions that a replicator lacks |
//! | `all_docs`, `list_options`, `find` | lists |
//! | `changes`, `change_reader`, `filter` | the feed |
//! | `write`, `copy`, `bulk_docs`, `writer` | one document; its copy; many; from a document to its command |
//! | `local` | `_local` documents |
//!
//! Handlers parse large documents and read from disk between their awaits, so they run [aside](blocking::spawn_aside).

mod all_docs;
mod bulk_docs;
mod call;
mod change_reader;
mod changes;
mod copy;
mod databases;
mod error;
mod fetch;
mod filter;
mod find;
mod list_options;
mod local;
mod memory;
mod output;
mod read;
mod scope;
mod server;
pub(super) mod session;
mod write;
mod writer;

use axum::Json;
use axum::extract::Request;
use axum::http::header::{CACHE_CONTROL, ETAG};
use axum::http::{HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use banyan_couch::id::LOCAL;
use banyan_runtime::blocking;
use serde_json::json;

use self::call::{COPY, Call};
pub(super) use self::error::translate;
use self::error::{Answer, CouchError};
use self::scope::Scope;
use super::Http;
use super::access::{Caller, Needs, Streaming, authorize};
use super::respond::{gzip, problem};

/// The path in front of all others.
pub(super) const PATH: &str = "/couch";

/// Whether `path` belongs to the CouchDB protocol.
pub(super) fn serves(path: &str) -> bool {
    path.strip_prefix(PATH)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Whether `request` is for [`serve_copy`].
pub(super) fn is_copy(request: &Request) -> bool {
    request.method() == COPY && serves(request.uri().path())
}

/// The router has no filter for this method, so it arrives without the checks of a route.
pub(super) async fn serve_copy(http: &Http, mut request: Request) -> problem::Answer {
    authorize(http, Needs::ByHandler, Streaming::Plain, None, &mut request).await?;
    Ok(serve(Caller::of(http, request.extensions()), request).await)
}

pub(super) async fn serve(http: Caller, request: Request) -> Response {
    let headers = request.headers().clone();
    let answer = blocking::spawn_aside(Box::pin(route(http, request))).await;
    let mut response = answer.unwrap_or_else(|_| Err(CouchError::stopping())).into_response();
    response
        .headers_mut()
        .insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    match response.headers().contains_key(ETAG) {
        true => response,
        false => gzip::if_accepted(&headers, response),
    }
}

async fn route(http: Caller, request: Request) -> Answer {
    let segments = call::segments(request.uri().path())?;
    let segments: Vec<_> = segments.iter().map(String::as_str).collect();
    let call = Call::of(request)?;
    match (call.method, segments.as_slice()) {
        ("GET", []) => Ok(server::welcome(&http)),
        ("GET", ["_all_dbs"]) => server::all_dbs(&http, &call).await,
        ("GET" | "POST", ["_dbs_info"]) => server::dbs_info(&http, &call).await,
        ("GET", ["_uuids"]) => server::uuids(&http, &call),
        ("GET", ["_session"]) => Ok(session::show(&http)),
        (_, [] | ["_all_dbs" | "_dbs_info" | "_uuids" | "_session" | "_up"]) => {
            Err(CouchError::method_not_allowed(call.method))
        }
        ("PUT", [name]) if error::advice(name).is_none() => databases::create(&http, name).await,
        (_, [name, ..]) if name.starts_with('_') => Err(CouchError::not_implemented(name)),
        ("DELETE", [name]) => databases::delete(&http, name, &call).await,
        (_, [name, rest @ ..]) => route_in(Scope::open(http, name).await?, rest, call).await,
    }
}

async fn route_in(scope: Scope, segments: &[&str], call: Call) -> Answer {
    match (call.method, segments) {
        ("GET", []) => databases::show(scope, call).await,
        ("POST", []) => write::put(scope, None, call).await,
        ("GET" | "POST", ["_changes"]) => changes::get(scope, call).await,
        ("GET" | "POST", ["_all_docs"]) => all_docs::get(scope, call).await,
        ("POST", ["_all_docs", "queries"]) => all_docs::queries(scope, call).await,
        ("POST", ["_find"]) => find::post(scope, call).await,
        ("POST", ["_revs_diff"]) => fetch::revs_diff(scope, call).await,
        ("POST", ["_bulk_get"]) => fetch::bulk_get(scope, call).await,
        ("POST", ["_bulk_docs"]) => bulk_docs::post(scope, call).await,
        ("POST", ["_ensure_full_commit"]) => Ok(databases::committed(&scope)),
        ("POST", ["_compact" | "_view_cleanup", ..]) => Ok(ok(StatusCode::ACCEPTED)),
        (
            _,
            []
            | [
                "_changes"
                | "_all_docs"
                | "_find"
                | "_revs_diff"
                | "_bulk_get"
                | "_bulk_docs"
                | "_ensure_full_commit"
                | "_compact",
            ],
        ) => Err(CouchError::method_not_allowed(call.method)),
        (_, ["_design", _, name, ..] | [name, ..]) if error::advice(name).is_some() => {
            Err(CouchError::not_implemented(name))
        }
        (_, [kind @ ("_design" | "_local"), name, rest @ ..]) => {
            route_document(scope, format!("{kind}/{name}"), rest, call).await
        }
        (_, [id, rest @ ..]) => route_document(scope, (*id).to_owned(), rest, call).await,
    }
}

async fn route_document(scope: Scope, id: String, attachment: &[&str], call: Call) -> Answer {
    match (call.method, attachment) {
        ("GET", []) if id.starts_with(LOCAL) => local::get(&scope, &id),
        ("GET", []) => read::document(scope, id, call).await,
        ("PUT", []) => write::put(scope, Some(id), call).await,
        ("DELETE", []) => write::delete(scope, id, call).await,
        (COPY, []) => copy::document(scope, &id, call).await,
        ("GET", _) => read::attachment(scope, &id, &attachment.join("/"), call).await,
        ("PUT" | "DELETE", _) => write::attachment(scope, id, attachment.join("/"), call).await,
        _ => Err(CouchError::method_not_allowed(call.method)),
    }
}

/// Returns the text before each row of a JSON array. Clients read long lists line by line, so the closing bracket needs a new line too.
fn lines() -> impl FnMut() -> &'static str + Send {
    let mut next = "\n";
    move || std::mem::replace(&mut next, ",\n")
}

/// 32 random hexadecimal digits.
fn random_id(http: &Http) -> String {
    format!("{:016x}{:016x}", http.service.random(), http.service.random())
}

fn ok(status: StatusCode) -> Response {
    (status, Json(json!({"ok": true}))).into_response()
}
