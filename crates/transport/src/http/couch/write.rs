//! Writes and deletes one document or attachment.

use axum::Json;
use axum::http::StatusCode;
use axum::http::header::{CONTENT_TYPE, ETAG, IF_MATCH};
use axum::response::{IntoResponse, Response};
use banyan_core::security::Action;
use banyan_core::state::SyncRefusal;
use banyan_core::sync::Content;
use banyan_couch::id::{self, LOCAL};
use banyan_couch::{Attached, Data, Incoming, mapping, multipart};
use banyan_runtime::blocking;
use serde_json::json;

use super::call::Call;
use super::error::{Answer, CouchError, Result};
use super::local;
use super::scope::Scope;
use super::writer::DocumentWriter;

/// Writes the document in the body. Without an `id` in the path, the body names it.
pub(super) async fn put(scope: Scope, id: Option<String>, call: Call) -> Answer {
    let writer = DocumentWriter {
        scope: &scope,
        makes_edits: call.query.flag("new_edits", true)?,
        body: &match id.as_ref().is_some_and(|id| id.starts_with(LOCAL)) {
            true => call.small_body(&scope.http).await?,
            false => call.documents(&scope).await?,
        },
    };
    let boundary = call.header(CONTENT_TYPE).and_then(multipart::boundary);
    let mut document = blocking::read(writer.body.has_file(), || read_body(&writer, boundary))?;
    document.rev = rev_of(&call, document.rev.as_deref())?;
    let id = id.unwrap_or_else(|| writer.id_of(&document));
    let status = if document.is_live {
        StatusCode::CREATED
    } else {
        StatusCode::OK
    };
    store(&writer, &id, document, status).await
}

pub(super) async fn delete(scope: Scope, id: String, call: Call) -> Answer {
    let mut document = Incoming::default();
    (document.rev, document.is_live) = (rev_of(&call, None)?, false);
    if !id.starts_with(LOCAL) {
        scope.http.require(Action::Delete, &id::topic_of(&scope.root, &id)?)?;
        let snapshot = scope
            .revised_snapshot(document.rev.is_none().then_some(id.as_str()).as_slice())
            .await?;
        if snapshot
            .find(&id)?
            .ok_or_else(CouchError::missing)?
            .tree
            .live()
            .next()
            .is_none()
        {
            return Err(CouchError::not_found("deleted"));
        }
    }
    let (scope, body) = (&scope, &call.documents(&scope).await?);
    store(
        &DocumentWriter {
            scope,
            body,
            makes_edits: true,
        },
        &id,
        document,
        StatusCode::OK,
    )
    .await
}

/// Makes a revision with the attachment `name` added, replaced or removed.
pub(super) async fn attachment(scope: Scope, id: String, name: String, call: Call) -> Answer {
    let topic = id::topic_of(&scope.root, &id)?;
    scope.http.require(Action::Put, &topic)?;
    scope.http.require(Action::Read, &topic)?;
    let (scope, body) = (&scope, &call.documents(&scope).await?);
    let mut document = Incoming::default();
    document.rev = rev_of(&call, None)?;
    let parent = content_of_parent(scope, &id, &document)?;
    document.members = mapping::members_of(&parent);
    let stub = |name| Attached {
        name,
        ..Attached::default()
    };
    let others = parent.attachments.iter().filter(|attachment| attachment.name != name);
    document.attachments = others.map(|attachment| stub(attachment.name.clone())).collect();
    let status = match call.method {
        "PUT" => {
            let (content_type, data) = (call.header(CONTENT_TYPE).map(str::to_owned), Data::Bytes(body.all()));
            Attached {
                content_type,
                data,
                ..stub(name)
            }
            .add_to(&mut document.attachments)?;
            // CouchDB puts it first, and the order is part of the revision.
            document.attachments.rotate_right(1);
            StatusCode::CREATED
        }
        _ if document.rev.is_none() => return Err(SyncRefusal::Conflict.into()),
        _ if document.attachments.len() == parent.attachments.len() => return Err(CouchError::missing()),
        _ => StatusCode::OK,
    };
    store(
        &DocumentWriter {
            scope,
            body,
            makes_edits: true,
        },
        &id,
        document,
        status,
    )
    .await
}

fn content_of_parent(scope: &Scope, id: &str, document: &Incoming) -> Result<Content> {
    let Some((rev, _)) = document.path()? else {
        return Ok(Content::default());
    };
    let snapshot = scope.snapshot()?;
    let found = snapshot.find(id)?.filter(|found| found.tree.leaf(&rev).is_some());
    Ok(snapshot
        .state
        .content(&found.ok_or(SyncRefusal::Conflict)?.topic, &rev)?)
}

/// The document, and with a `boundary` the places of the attachments that follow it.
fn read_body(writer: &DocumentWriter<'_>, boundary: Option<&str>) -> Result<Incoming> {
    let body = writer.body;
    let parts = boundary.map(|boundary| multipart::bodies(body.reader(body.all()), boundary));
    let mut parts = parts
        .unwrap_or_else(|| Ok(std::iter::once(body.all()).collect()))?
        .into_iter();
    let mut scanner = body.scanner(parts.next().unwrap_or_default());
    let mut document = writer.read(&mut scanner)?;
    scanner.finish()?;
    let following = document
        .attachments
        .iter_mut()
        .filter(|attached| attached.data == Data::Follows);
    for (attached, part) in following.zip(parts) {
        attached.data = Data::Bytes(part);
    }
    Ok(document)
}

/// The revision that the parameter, `If-Match` and the body agree on.
pub(super) fn rev_of(call: &Call, in_body: Option<&str>) -> Result<Option<String>> {
    let tag = call.header(IF_MATCH).map(|tag| tag.trim_matches('"'));
    let mut given = [call.query.get("rev"), tag, in_body].into_iter().flatten();
    let rev = given.next();
    match given.all(|other| Some(other) == rev) {
        true => Ok(rev.map(str::to_owned)),
        false => Err(CouchError::bad_request(
            "`rev`, If-Match and `_rev` differ; give one of them",
        )),
    }
}

async fn store(writer: &DocumentWriter<'_>, id: &str, document: Incoming, status: StatusCode) -> Answer {
    let rev = if id.starts_with(LOCAL) {
        local::write(writer.scope, id, document).await?
    } else {
        let (topic, incoming) = writer.prepare(id, document).await?;
        let rev = incoming.rev.to_string();
        writer.commit(topic, vec![incoming]).await.map(|()| rev)?
    };
    Ok(written(status, id, &rev))
}

pub(super) fn written(status: StatusCode, id: &str, rev: &str) -> Response {
    let body = json!({"ok": true, "id": id, "rev": rev});
    (status, [(ETAG, format!("\"{rev}\""))], Json(body)).into_response()
}
