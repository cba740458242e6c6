//! Requests about the server: its welcome, `_uuids`, and lists of databases.

use axum::Json;
use axum::response::{IntoResponse, Response};
use banyan_core::state::StateSnapshot;
use banyan_document::Value;
use banyan_service::Consistency;
use serde::Deserialize;
use serde_json::json;
use tokio::time::Instant;

use super::call::Call;
use super::databases::{COUNT_PATIENCE, describe};
use super::error::{Answer, CouchError, Result};
use super::list_options::ListOptions;
use super::random_id;
use super::scope::{Scope, parse_name};
use crate::http::access::Caller;

/// CouchDB's limits for one request to `_uuids` and `_dbs_info`.
const UUIDS_MAX: usize = 1_000;
const KEYS_MAX: usize = 100;

#[derive(Deserialize)]
struct Keys {
    keys: Vec<String>,
}

/// Replicators derive the names of their checkpoints from `uuid`.
pub(super) fn welcome(http: &Caller) -> Response {
    let hash = ring::digest::digest(&ring::digest::SHA256, &http.service.cluster_id().to_be_bytes());
    let uuid: String = hash
        .as_ref()
        .iter()
        .take(16)
        .map(|byte| format!("{byte:02x}"))
        .collect();
    let version = env!("CARGO_PKG_VERSION");
    Json(json!({"couchdb": "Welcome", "uuid": uuid, "version": version, "features": [], "vendor": {"name": "Banyan"}}))
        .into_response()
}

pub(super) fn uuids(http: &Caller, call: &Call) -> Answer {
    let count = call.query.number("count")?.unwrap_or(1);
    if count > UUIDS_MAX {
        return Err(CouchError::bad_request(format!("count: write at most {UUIDS_MAX}")));
    }
    let uuids: Vec<_> = (0..count).map(|_| random_id(http)).collect();
    Ok(Json(json!({"uuids": uuids})).into_response())
}

pub(super) async fn all_dbs(http: &Caller, call: &Call) -> Answer {
    let snapshot = http.service.reader().read(Consistency::Linearizable).await?;
    http.require_some(None)?;
    Ok(Json(listed(http, &snapshot, call)?).into_response())
}

/// Invalid, unreadable and unknown names are alike.
pub(super) async fn dbs_info(http: &Caller, call: &Call) -> Answer {
    http.require_some(None)?;
    let (keys, _memory) = match call.method {
        "POST" => Some(call.json::<Keys>(http).await?),
        _ => None,
    }
    .unzip();
    let snapshot = http.service.reader().read(Consistency::Linearizable).await?;
    let names = match keys {
        Some(Keys { keys }) if keys.len() <= KEYS_MAX => keys,
        Some(_) => return Err(CouchError::bad_request(format!("keys: write at most {KEYS_MAX} names"))),
        None => listed(http, &snapshot, call)?,
    };
    let (mut rows, begun) = (Vec::new(), Instant::now());
    for name in names {
        let info = match Scope::open_in(&snapshot, http.clone(), &name) {
            Ok(scope) => describe(&scope, call, COUNT_PATIENCE.saturating_sub(begun.elapsed())).await,
            Err(_) => Err(CouchError::missing()),
        };
        rows.push(match info {
            Err(error) if error.name == "not_found" => json!({"key": name, "error": error.name}),
            info => json!({"key": name, "info": info?}),
        });
        tokio::task::consume_budget().await;
    }
    Ok(Json(rows).into_response())
}

/// The databases that `call` selects among those of which the client may read something.
fn listed(http: &Caller, snapshot: &StateSnapshot, call: &Call) -> Result<Vec<String>> {
    let is_readable = |name: &String| {
        parse_name(name).is_ok_and(|(_, filter)| http.access.among(&filter).is_none_or(|parts| !parts.is_empty()))
    };
    let names = snapshot.databases().iter().map(|database| database.name.to_string());
    Ok(ListOptions::of(Value::Object(Vec::new()), call)?.page_of(names.filter(is_readable).collect()))
}
