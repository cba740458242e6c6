//! `COPY`: writes the content of one document as an edit of another.

use axum::http::StatusCode;
use banyan_couch::id::LOCAL;
use banyan_couch::{Incoming, edit_rev, mapping};

use super::call::Call;
use super::error::{Answer, CouchError, Result};
use super::scope::Scope;
use super::writer::DocumentWriter;
use super::{read, write};
use crate::request::query::percent_decode;

pub(super) async fn document(scope: Scope, id: &str, call: Call) -> Answer {
    let (target, parent) = destination(&call)?;
    if id.starts_with(LOCAL) || target.starts_with(LOCAL) {
        return Err(CouchError::unsupported("copy a local document with GET and PUT"));
    }
    let writer = DocumentWriter {
        scope: &scope,
        body: &call.small_body(&scope.http).await?,
        makes_edits: true,
    };
    let rev = write::rev_of(&call, None)?.as_deref().map(str::parse).transpose()?;
    let (snapshot, found) = read::find(&scope, id, rev.is_none()).await?;
    let found = found.ok_or_else(CouchError::missing)?;
    let leaf = read::select(&found, rev.as_ref(), false)?;
    let content = snapshot.state.content(&found.topic, leaf.rev)?;
    let members = mapping::members_of(&content);

    let mut document = Incoming::default();
    (document.rev, document.is_live, document.members) = (parent, leaf.is_live, members.clone());
    let (topic, mut edit) = writer.prepare(&target, document).await?;
    // Attachments are stored by their hash, so the copy only names them.
    edit.content.attachments = content.attachments;
    for attachment in &mut edit.content.attachments {
        attachment.revpos = edit.rev.generation;
    }
    let parent = edit.path().nth(1);
    edit.rev = edit_rev(parent.as_ref(), edit.is_live, &members, &edit.content.attachments)?;
    let rev = edit.rev.to_string();
    writer.commit(topic, vec![edit]).await?;
    Ok(write::written(StatusCode::CREATED, &target, &rev))
}

/// The id of the copy, and the revision that it replaces.
fn destination(call: &Call) -> Result<(String, Option<String>)> {
    let parse = |text: &str| {
        let (id, rev) = match text.split_once('?') {
            Some((id, query)) => (id, Some(query.strip_prefix("rev=")?.to_owned())),
            None => (text, None),
        };
        Some((String::from_utf8(percent_decode(id)?).ok()?, rev))
    };
    let is_url = |text: &str| text.starts_with("http://") || text.starts_with("https://");
    let advice = "send the header Destination with ID or ID?rev=REV, where ID is percent-encoded and of this database";
    let parsed = call.header("destination").filter(|text| !is_url(text)).and_then(parse);
    parsed.ok_or_else(|| CouchError::bad_request(advice))
}
