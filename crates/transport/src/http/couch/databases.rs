//! The server and its databases.

use std::time::Duration;

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use banyan_api::problem::ProblemKind;
use banyan_core::command::Condition;
use banyan_core::security::ClusterRight;
use banyan_core::state::Outcome;
use banyan_core::sync::DatabaseSettings;
use banyan_service::Consistency;
use serde_json::json;

use super::call::Call;
use super::error::{Answer, CouchError};
use super::ok;
use super::scope::{Scope, parse_name};
use crate::http::access::Caller;
use crate::http::respond::problem::Failure;
use crate::http::sync::databases;

/// Longest time for which a request for counts revises documents. Replicators begin with one, and give up after 30 s.
const COUNT_PATIENCE: Duration = Duration::from_secs(10);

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
    Json(json!({"couchdb": "Welcome", "uuid": uuid, "version": version, "vendor": {"name": "Banyan"}})).into_response()
}

/// The databases of which the client may read something.
pub(super) async fn list(http: &Caller) -> Answer {
    let snapshot = http.service.reader().read(Consistency::Linearizable).await?;
    http.require_some(None)?;
    let is_readable = |name: &&str| {
        parse_name(name).is_ok_and(|(_, filter)| http.access.among(&filter).is_none_or(|parts| !parts.is_empty()))
    };
    let names = snapshot.databases().iter().map(|database| database.name.as_str());
    Ok(Json(names.filter(is_readable).collect::<Vec<_>>()).into_response())
}

pub(super) async fn show(scope: Scope, call: Call) -> Answer {
    let wants_digest = call.flag("digest")?;
    let is_revised = match (wants_digest, call.query.flag("revise", true)?) {
        (true, _) => scope.revise_all(Duration::MAX).await?,
        (_, true) => scope.revise_all(COUNT_PATIENCE).await?,
        _ => false,
    };
    let (snapshot, has_digest) = (scope.snapshot()?, wants_digest && is_revised);
    let mut members = vec![
        ("db_name", json!(scope.root.as_str())),
        ("banyan_database", json!(snapshot.database.name.as_str())),
        ("update_seq", json!(snapshot.last_seq().to_string())),
        (
            "instance_start_time",
            json!(snapshot.database.started_at_us.to_string()),
        ),
    ];
    if snapshot.shows_all() {
        let totals = snapshot.state.subtree(&snapshot.database, &scope.root)?;
        members.extend([
            ("doc_count", json!(totals.live_count)),
            ("doc_del_count", json!(totals.deleted_count)),
            ("sizes", json!({"active": totals.bytes, "external": totals.bytes})),
        ]);
        let is_paced = scope.root == snapshot.database.name && snapshot.database.waiting_count > 0;
        members.extend(is_paced.then(|| ("banyan_paced_s", json!(snapshot.database.settings.pace_s))));
        members.extend(has_digest.then(|| ("digest", json!(format!("{:032x}", totals.digest)))));
    }
    Ok(Json(serde_json::Value::from_iter(members)).into_response())
}

/// Every write is durable when it is answered.
pub(super) fn committed(scope: &Scope) -> Response {
    let body = json!({"ok": true, "instance_start_time": scope.database.started_at_us.to_string()});
    (StatusCode::CREATED, Json(body)).into_response()
}

pub(super) async fn create(http: &Caller, name: &str) -> Answer {
    let exists = || {
        CouchError::new(
            ProblemKind::ConditionFailed,
            "file_exists",
            "The database exists already.",
        )
    };
    // Clients without the right to create a database send this request too, and continue after 412.
    match Scope::open(http.clone(), name).await {
        Ok(_) => return Err(exists()),
        Err(error) if error.name != "not_found" => return Err(error),
        Err(_) => {}
    }
    let (root, _) = parse_name(name)?;
    databases::check_name(&root).map_err(CouchError::illegal_name)?;
    match databases::store(http, root, Condition::Absent, DatabaseSettings::default()).await? {
        Outcome::Applied { .. } => Ok(ok(StatusCode::CREATED)),
        Outcome::ConditionFailed { .. } => Err(exists()),
        other => Err(CouchError::of_outcome(&other)),
    }
}

pub(super) async fn delete(http: &Caller, name: &str, call: &Call) -> Answer {
    let authorized = http.access.require(ClusterRight::Admin);
    authorized.map_err(|refused| Failure::refused(&http.access, &refused))?;
    if call.query.get("rev").is_some() || call.header("if-match").is_some() {
        return Err(CouchError::bad_request(
            "a database has no revision; to delete a document, add its id to the path",
        ));
    }
    let Scope { root, database, .. } = Scope::open(http.clone(), name).await?;
    if root != database.name {
        let advice = format!(
            "{root} is a part of the database {}; delete its topics with DELETE /v1/topics?filter=",
            database.name
        );
        return Err(CouchError::bad_request(advice));
    }
    databases::remove(http, &database, true).await?;
    Ok(ok(StatusCode::OK))
}
