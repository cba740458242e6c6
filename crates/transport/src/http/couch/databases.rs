//! Shows, creates and deletes a database.

use std::time::Duration;

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use banyan_api::problem::ProblemKind;
use banyan_core::command::Condition;
use banyan_core::security::ClusterRight;
use banyan_core::state::Outcome;
use banyan_core::sync::DatabaseSettings;
use serde_json::{Value, json};

use super::call::Call;
use super::error::{Answer, CouchError, Result};
use super::ok;
use super::scope::{Scope, parse_name};
use crate::http::access::Caller;
use crate::http::respond::problem::Failure;
use crate::http::sync::databases;

/// Longest time for which a request for counts revises documents. Replicators begin with one, and give up after 30 s.
pub(super) const COUNT_PATIENCE: Duration = Duration::from_secs(10);

pub(super) async fn show(scope: Scope, call: Call) -> Answer {
    Ok(Json(describe(&scope, &call, COUNT_PATIENCE).await?).into_response())
}

/// The counts include the values that are revised within `patience`.
pub(super) async fn describe(scope: &Scope, call: &Call, patience: Duration) -> Result<Value> {
    let wants_digest = call.flag("digest")?;
    let is_revised = match (wants_digest, call.query.flag("revise", true)?) {
        (true, _) => scope.revise_all(Duration::MAX).await?,
        (_, true) => scope.revise_all(patience).await?,
        _ => false,
    };
    let (snapshot, has_digest) = (scope.snapshot()?, wants_digest && is_revised);
    let mut members = vec![
        ("db_name", json!(scope.root.as_str())),
        ("banyan_database", json!(snapshot.database.name.as_str())),
        ("compact_running", json!(false)),
        ("props", json!({})),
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
            (
                "sizes",
                json!({"active": totals.bytes, "external": totals.bytes, "file": totals.bytes}),
            ),
        ]);
        let is_paced = scope.root == snapshot.database.name && snapshot.database.waiting_count > 0;
        members.extend(is_paced.then(|| ("banyan_paced_s", json!(snapshot.database.settings.pace_s))));
        members.extend(has_digest.then(|| ("digest", json!(format!("{:032x}", totals.digest)))));
    }
    Ok(Value::from_iter(members))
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
    let settings = DatabaseSettings::default();
    if http.access.has(ClusterRight::Admin) {
        databases::refuse_alerts(&http.service.reader().local(), &root, &settings)?;
    }
    match databases::store(http, root, Condition::Absent, settings).await? {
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
