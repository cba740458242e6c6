//! Reads one document or attachment.

use axum::Json;
use axum::http::StatusCode;
use axum::http::header::{
    ACCEPT, CONTENT_LENGTH, CONTENT_SECURITY_POLICY, ETAG, IF_NONE_MATCH, X_CONTENT_TYPE_OPTIONS,
};
use axum::response::IntoResponse;
use banyan_core::sync::{Leaf, Rev};
use banyan_couch::{Parts, digest_of};
use serde_json::json;

use super::call::Call;
use super::error::{Answer, CouchError, Result};
use super::filter;
use super::output::{self, JSON, commas};
use super::scope::{Found, Scope, ScopeSnapshot};

pub(super) async fn document(scope: Scope, id: String, call: Call) -> Answer {
    if call.query.get("open_revs").is_some() {
        return open_revs(scope, &id, &call).await;
    }
    let (rev, shown) = (call.rev()?, call.shown()?);
    let (snapshot, found) = match find(&scope, &id, rev.is_none()).await? {
        (snapshot, Some(found)) => (snapshot, found),
        _ if id == filter::DESIGN_ID => return Ok(Json(filter::design_document()).into_response()),
        _ => return Err(CouchError::missing()),
    };
    let leaf = select(&found, rev.as_ref(), call.flag("latest")?)?;
    let tag = format!("\"{}\"", leaf.rev);
    // Conflicts change without the winner.
    if call.header(IF_NONE_MATCH) == Some(&tag) && !shown.conflicts && !shown.deleted_conflicts {
        return Ok((StatusCode::NOT_MODIFIED, [(ETAG, tag)]).into_response());
    }
    let parts = snapshot.json(&found, leaf, &shown, ["", "\n"])?;
    let response = output::respond(scope.http.for_stream(), JSON, async move |mut out| {
        out.parts(parts).await.map(|()| out)
    });
    Ok(([(ETAG, tag)], response.await?).into_response())
}

pub(super) async fn attachment(scope: Scope, id: &str, name: &str, call: Call) -> Answer {
    let rev = call.rev()?;
    let (snapshot, found) = find(&scope, id, rev.is_none()).await?;
    let found = found.ok_or_else(CouchError::missing)?;
    // A replicator requests attachments after their revision, which may have been replaced meanwhile.
    let leaf = select(&found, rev.as_ref(), true)?;
    let generation = rev
        .as_ref()
        .filter(|rev| *rev != leaf.rev)
        .map_or(u64::MAX, |rev| rev.generation);
    let mut all = snapshot.state.content(&found.topic, leaf.rev)?.attachments.into_iter();
    let attachment = all.find(|attachment| attachment.name == name && attachment.revpos <= generation);
    let attachment = attachment.ok_or_else(|| CouchError::not_found("Document is missing attachment"))?;
    let tag = format!("\"{}\"", digest_of(&attachment).trim_start_matches("md5-"));
    if call.header(IF_NONE_MATCH) == Some(&tag) {
        return Ok((StatusCode::NOT_MODIFIED, [(ETAG, tag)]).into_response());
    }
    let described = [(ETAG, tag), (CONTENT_LENGTH, attachment.length.to_string())];
    // An attached page must not act with the origin of the node.
    let confined = [
        (CONTENT_SECURITY_POLICY, "sandbox"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    let content_type = attachment.content_type.clone();
    let response = output::respond(scope.http.for_stream(), &content_type, async move |mut out| {
        out.attachment(&attachment).await.map(|()| out)
    });
    Ok((described, confined, response.await?).into_response())
}

/// Several leaves: as a JSON array, or as `multipart/mixed` with the data of their attachments.
async fn open_revs(scope: Scope, id: &str, call: &Call) -> Answer {
    let is_all = call.query.get("open_revs") == Some("all");
    let revs = if is_all {
        vec![None]
    } else {
        call.revs("open_revs")?.into_iter().flatten().map(Some).collect()
    };
    let (snapshot, found) = find(&scope, id, is_all).await?;
    if is_all && found.is_none() {
        return Err(CouchError::missing());
    }
    let (mut shown, latest) = (call.shown()?, call.flag("latest")?);
    let is_multipart = call
        .header(ACCEPT)
        .is_some_and(|accepted| accepted.contains("multipart/mixed"));
    shown.attachments |= is_multipart;
    let (outer, inner) = (scope.random_id(), scope.random_id());
    let multipart = format!("multipart/mixed; boundary=\"{outer}\"");
    let content_type = if is_multipart { &multipart } else { JSON };
    let response = output::respond(scope.http.for_stream(), content_type, async move |mut out| {
        let (mut comma, mut sent) = (commas(), Vec::new());
        out.text(if is_multipart {
            format!("--{outer}")
        } else {
            "[".to_owned()
        });
        for rev in &revs {
            let leaves = found
                .iter()
                .flat_map(|found| found.leaves(rev.as_ref(), latest))
                .collect::<Vec<_>>();
            let Some(found) = found.as_ref().filter(|_| !leaves.is_empty()) else {
                let missing = json!({"missing": rev.as_ref().map(Rev::to_string)});
                out.text(match is_multipart {
                    true => format!("\r\nContent-Type: {JSON}; error=\"true\"\r\n\r\n{missing}\r\n--{outer}"),
                    false => format!("{}{missing}", comma()),
                });
                continue;
            };
            for leaf in leaves {
                if sent.contains(&leaf) {
                    continue;
                }
                sent.push(leaf);
                let mut parts = Parts::default();
                parts.text(if is_multipart {
                    "\r\n".to_owned()
                } else {
                    format!(r#"{}{{"ok":"#, comma())
                });
                snapshot.render(found, leaf, &shown, is_multipart.then_some(&inner), &mut parts)?;
                parts.text(if is_multipart {
                    format!("\r\n--{outer}")
                } else {
                    "}".to_owned()
                });
                out.parts(parts).await?;
            }
        }
        out.text(if is_multipart { "--" } else { "]\n" });
        Ok(out)
    });
    response.await
}

/// A request for the current state of a document revises it; one for a known revision does not.
pub(super) async fn find(scope: &Scope, id: &str, wants_current: bool) -> Result<(ScopeSnapshot, Option<Found>)> {
    let snapshot = scope.revised_snapshot(wants_current.then_some(id).as_slice()).await?;
    let found = snapshot.find(id)?;
    Ok((snapshot, found))
}

/// The leaf `rev`, or else the winner if that is live.
pub(super) fn select<'a>(found: &'a Found, rev: Option<&Rev>, latest: bool) -> Result<Leaf<'a>> {
    match found.leaves(rev, latest).first() {
        Some(leaf) if leaf.is_live || rev.is_some() => Ok(*leaf),
        Some(_) => Err(CouchError::not_found("deleted")),
        None => Err(CouchError::missing()),
    }
}
