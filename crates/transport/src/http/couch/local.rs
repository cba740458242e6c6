//! `_local` documents. Each user has its own in each subtree, unless the database shares them.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use banyan_api::problem::ProblemKind;
use banyan_core::command::{ChangeSync, SyncChange};
use banyan_core::limits::{LOCAL_DOCUMENTS_MAX, TOPIC_BYTES_MAX};
use banyan_core::state::Outcome;
use banyan_core::sync::{LocalKind, LocalName};
use banyan_couch::id::LOCAL;
use banyan_couch::{Incoming, Invalid, Replicator, check_portable};
use serde::de::IgnoredAny;
use serde_json::json;

use super::error::{Answer, CouchError, Result};
use super::output::JSON;
use super::scope::Scope;
use crate::http::access::Caller;

/// Largest `_local` document, bytes.
const BYTES_MAX: usize = 64 * 1024;

pub(super) fn get(scope: &Scope, id: &str) -> Answer {
    let snapshot = scope.snapshot()?;
    let local = snapshot
        .state
        .local(&snapshot.database, &scope.root, &name_of(scope, id)?.1)?;
    let local = local.ok_or_else(CouchError::missing)?;
    let comma = if local.members == "{}" { "" } else { "," };
    let head = format!(r#"{{"_id":{},"_rev":"0-{}"{comma}"#, json!(id), local.version);
    let body = [head.as_bytes(), local.members.get(1..).unwrap_or_default()].concat();
    Ok(([(CONTENT_TYPE, JSON)], body).into_response())
}

/// Writes or deletes the document, and returns its new revision.
pub(super) async fn write(scope: &Scope, id: &str, document: Incoming) -> Result<String> {
    document.problem.map_or(Ok(()), Err)?;
    if document.members.len() > BYTES_MAX || !document.attachments.is_empty() {
        return Err(CouchError::too_large(format!(
            "a local document has at most {BYTES_MAX} bytes, and no attachments"
        )));
    }
    let checked = serde_json::from_str::<IgnoredAny>(&document.members);
    checked.map_err(|error| CouchError::bad_request(format!("invalid JSON: {error}")))?;
    check_portable(&document.members)?;
    let version = document
        .rev
        .map_or(Some(0), |rev| rev.strip_prefix("0-")?.parse::<u64>().ok());
    let version = version.ok_or_else(|| CouchError::bad_request("the revision of a local document is 0-NUMBER"))?;
    let ((kind, name), members) = (name_of(scope, id)?, document.is_live.then(|| document.members.into()));
    if kind == LocalKind::Shared && document.is_live {
        require_room(scope, &name)?;
    }
    // `Scope::open` has checked the right to read, which permits no command.
    let writer = match kind {
        LocalKind::Reader => Caller::internal(&scope.http, "checkpoint"),
        LocalKind::Own | LocalKind::Shared => scope.http.clone(),
    };
    let (topic, change) = (scope.root.clone(), SyncChange::PutLocal { name, version, members });
    let outcome = writer.change_sync(ChangeSync { topic, change }).await?;
    if outcome != Outcome::Done {
        return Err(CouchError::of_outcome(&outcome));
    }
    Ok(format!(
        "0-{}",
        if document.is_live { version.saturating_add(1) } else { 0 }
    ))
}

/// Shared documents do not displace each other: an application cannot make them again.
fn require_room(scope: &Scope, name: &LocalName) -> Result<()> {
    let snapshot = scope.snapshot()?;
    if snapshot.database.shared_local_count < LOCAL_DOCUMENTS_MAX
        || snapshot.state.local(&snapshot.database, &scope.root, name)?.is_some()
    {
        return Ok(());
    }
    let reason = format!("a database shares at most {LOCAL_DOCUMENTS_MAX} local documents; delete some");
    Err(CouchError::new(ProblemKind::Forbidden, "forbidden", reason))
}

/// Checkpoints are never shared: they depend on the rights of their user, and must not outlast a restore.
fn name_of(scope: &Scope, id: &str) -> Result<(LocalKind, LocalName)> {
    let user = scope.http.user().unwrap_or_default();
    let name = id
        .strip_prefix(LOCAL)
        .and_then(|id| LocalName::new(user.to_string(), id.to_owned()));
    let name = name.ok_or_else(|| Invalid::Id(format!("1 to {TOPIC_BYTES_MAX} bytes must follow {LOCAL}")))?;
    let kind = match Replicator::of_checkpoint(name.id()) {
        Some(Replicator::CouchDb) if scope.may_only_read() => LocalKind::Reader,
        None if scope.database.settings.shares_locals => LocalKind::Shared,
        _ => LocalKind::Own,
    };
    Ok((kind, name.of_kind(kind)))
}
