//! Lists and resolves the conflicts of documents.

use axum::Json;
use axum::response::IntoResponse;
use banyan_api::problem::ProblemKind;
use banyan_api::record::Record;
use banyan_api::sync::{Branch, BranchState, Conflict, ConflictPage, MadeBy, Resolution, Resolved};
use banyan_core::command::{ChangeSync, DocumentWrite, IncomingRev, SyncChange};
use banyan_core::keyspace::sync::Document;
use banyan_core::security::Action;
use banyan_core::state::{Outcome, StateSnapshot, SyncRefusal};
use banyan_core::store::StoreError;
use banyan_core::sync::Rev;
use banyan_core::topic::TopicName;
use banyan_couch::{edit_rev, mapping};
use banyan_runtime::blocking;
use banyan_security::Readable;
use banyan_service::Consistency;
use bytes::Bytes;

use crate::http::access::Caller;
use crate::http::extract::consistency;
use crate::http::extract::json::JsonBody;
use crate::http::extract::target::RequestTarget;
use crate::http::respond::problem::{Answer, Failure};
use crate::http::respond::render;
use crate::http::respond::render::Shown;
use crate::request::message::refuse_too_large;

/// Default and maximum of `limit`.
const PAGE_TOPICS: usize = 1_000;
/// A page ends with the topic at which its payloads reach this many bytes. Further payloads of that topic are cut.
const PAGE_BYTES: usize = 4 * 1024 * 1024;
/// Conflicts that are examined in one turn, and the number at which a page ends although few match its filter.
const CHUNK_TOPICS: usize = 4_096;
const EXAMINED_MAX: usize = 100_000;
const PREVIEW_BYTES: usize = 1024;
/// A resolution is computed again if the winner changes before it is committed, so many times.
const ATTEMPTS_MAX: usize = 20;

pub async fn list(http: Caller, target: RequestTarget) -> Answer {
    let query = target.query()?;
    let (filter, after, shown) = (query.filter()?, query.topic("after")?, query.shown(true)?);
    let limit = query.number_up_to("limit", PAGE_TOPICS)?.unwrap_or(PAGE_TOPICS);
    http.require_some(filter.as_ref())?;
    let read = consistency::read(&http, &query).await?;
    let readable = http.access.readable(filter.as_ref());
    let (topics, next) = find(&http, &read.snapshot, &readable, after, limit).await?;
    let snapshot = match read.is_linearizable {
        true => http.service.documents().revise(read.snapshot, &topics).await?,
        false => read.snapshot,
    };
    let readable = http.access.readable(filter.as_ref());
    let _permit = http.service.budgets().pages.take_soon(&http.access).await?;
    blocking::read(true, || {
        Ok(Json(page(&snapshot, &readable, &topics, next.as_ref(), shown)?).into_response())
    })
}

/// Returns up to `limit` topics in conflict that are `wanted`, and the topic after which the next page begins.
async fn find(
    http: &Caller,
    snapshot: &StateSnapshot,
    wanted: &Readable,
    mut after: Option<TopicName>,
    limit: usize,
) -> Result<(Vec<TopicName>, Option<TopicName>), Failure> {
    let (readable, mut topics, mut examined) = (http.access.readable(None), Vec::new(), 0);
    loop {
        let _permit = http.service.budgets().pages.take_soon(&http.access).await?;
        let read = || snapshot.conflicts(after.as_ref()).take(CHUNK_TOPICS).collect();
        let chunk: Result<Vec<_>, StoreError> = blocking::read(true, read);
        let chunk = chunk?;
        examined += chunk.len();
        after = chunk.last().filter(|_| chunk.len() == CHUNK_TOPICS).cloned();
        topics.extend(chunk.into_iter().filter(|topic| wanted.contains(topic)));
        if topics.len() > limit {
            topics.truncate(limit);
            let next = topics.last().cloned();
            return Ok((topics, next));
        }
        // `next` must not reveal a topic that the client may not read.
        if after
            .as_ref()
            .is_none_or(|last| examined >= EXAMINED_MAX && readable.contains(last))
        {
            return Ok((topics, after));
        }
    }
}

fn page(
    snapshot: &StateSnapshot,
    readable: &Readable,
    topics: &[TopicName],
    next: Option<&TopicName>,
    mut shown: Shown,
) -> Result<ConflictPage, StoreError> {
    let (mut items, mut bytes, mut last) = (Vec::new(), 0, next);
    for topic in topics.iter().filter(|topic| readable.contains(topic)) {
        let Some(document) = snapshot.document(topic)?.filter(Document::is_in_conflict) else {
            continue;
        };
        let mut branches = Vec::new();
        for (rev, state) in sides(&document) {
            let content = snapshot.content(topic, rev)?;
            shown.preview = (bytes >= PAGE_BYTES).then_some(PREVIEW_BYTES);
            bytes += content.bytes() + size_of::<Branch>();
            let content_type = content.metadata.content_type();
            let (payload, size) = render::payload(&content.payload, content_type, shown);
            branches.push(Branch {
                rev: rev.to_string(),
                made_by: rev.value_time_us().map_or(MadeBy::Edit, |_| MadeBy::Value),
                state,
                content_type: content_type.map(str::to_owned),
                size,
                payload,
            });
        }
        items.push(Conflict {
            topic: topic.to_string(),
            branches,
        });
        if bytes >= PAGE_BYTES {
            last = Some(topic);
            break;
        }
    }
    let (revision, next) = (snapshot.revision, last.map(TopicName::to_string));
    Ok(ConflictPage { revision, items, next })
}

/// The revisions among which a resolution chooses, the winner first.
fn sides(document: &Document) -> impl Iterator<Item = (&Rev, BranchState)> {
    let of_winner = if document.is_live() {
        BranchState::Wins
    } else {
        BranchState::Deleted
    };
    let winner = document.tree.winner().map(|winner| (winner.rev, of_winner));
    let live = document.tree.live().skip(1).map(|rev| (rev, BranchState::Live));
    let lost = document.lost.iter().rev().map(|lost| (&lost.rev, BranchState::Lost));
    winner.into_iter().chain(live).chain(lost)
}

/// Adds the revisions of its document to `record`. It has no `rev` while its value waits for the pace.
pub fn annotate(record: &mut Record, snapshot: &StateSnapshot, topic: &TopicName) -> Result<(), StoreError> {
    if let Some(document) = snapshot.document(topic)? {
        let mut revs = sides(&document).map(|(rev, _)| rev.to_string());
        record.rev = revs.next().filter(|_| document.stands_for == record.revision);
        record.conflicts = Some(revs.collect());
    }
    Ok(())
}

pub async fn resolve(http: Caller, target: RequestTarget, body: JsonBody<Resolution>) -> Answer {
    let topic = target.topic()?;
    http.require(Action::Put, &topic)?;
    let request = body.read_with_advice(r#"{"keep":REVISION}"#).await?;
    let merged = request.merged().map_err(Failure::body)?.map(Bytes::from);
    if merged.as_ref().is_some_and(Bytes::is_empty) {
        return Err(Failure::body(
            "The merged payload is empty. To end all branches, delete the topic.",
        ));
    }
    for _ in 0..ATTEMPTS_MAX {
        let snapshot = http.service.reader().read(Consistency::Linearizable).await?;
        http.require(Action::Read, &topic)?;
        let permit = http.service.budgets().pages.take_soon(&http.access).await?;
        let (keep, result) = blocking::read(true, || plan(&http, &snapshot, &topic, &request.keep, merged.clone()))?;
        drop(permit);
        let rev = result.as_ref().map_or(&keep, |result| &result.rev).to_string();
        let (publisher, write) = (http.publisher(), DocumentWrite::Resolve { keep, result });
        let change = SyncChange::Write { publisher, write };
        match http
            .change_sync(ChangeSync {
                topic: topic.clone(),
                change,
            })
            .await?
        {
            Outcome::Done => {
                return Ok(Json(Resolved {
                    topic: topic.to_string(),
                    rev,
                })
                .into_response());
            }
            Outcome::SyncRefused(SyncRefusal::Conflict) => {}
            other => return Err(Failure::of_outcome(&other)),
        }
    }
    Err(Failure::unavailable(
        "The document changes too often. Nothing was written; try again.",
    ))
}

/// The leaf that remains, and its new child: a merged payload, or the content of an edit whose own branch is closed.
fn plan(
    http: &Caller,
    snapshot: &StateSnapshot,
    topic: &TopicName,
    keep: &str,
    merged: Option<Bytes>,
) -> Result<(Rev, Option<IncomingRev>), Failure> {
    let no_document = || {
        Failure::new(
            ProblemKind::TopicNotFound,
            "The topic has no revisions, and so no conflict.",
        )
    };
    let document = snapshot.document(topic)?.ok_or_else(no_document)?;
    let (chosen, state) = choose(&document, keep)?;
    let parent = match (state, document.tree.winner()) {
        (BranchState::Lost, Some(winner)) => winner.rev,
        _ if merged.is_none() => return Ok((chosen.clone(), None)),
        _ => chosen,
    };
    let mut content = snapshot.content(topic, chosen)?;
    (content.payload, content.expires_at_us) = (merged.unwrap_or(content.payload), None);
    refuse_too_large(&http.requester(), topic, &content.metadata, &content.payload)?;
    for attachment in content.attachments.iter_mut().filter(|_| parent != chosen) {
        attachment.revpos = parent.generation + 1;
    }
    let rev = edit_rev(Some(parent), true, &mapping::members_of(&content), &content.attachments);
    let result = IncomingRev {
        rev: rev.map_err(|invalid| Failure::body(invalid.to_string()))?,
        ancestors: vec![parent.id.clone()],
        is_live: true,
        content,
    };
    Ok((parent.clone(), Some(result)))
}

/// The side whose revision is `keep`, or begins with it. A value that only further values have followed stands for the last of them:
/// a device does not wait for the operator.
fn choose<'a>(document: &'a Document, keep: &str) -> Result<(&'a Rev, BranchState), Failure> {
    let begins = |rev: &Rev| keep.contains('-') && rev.to_string().starts_with(keep);
    let follows = |rev: &Rev| {
        document
            .tree
            .path(rev)
            .take_while(|rev| rev.value_time_us().is_some())
            .any(begins)
    };
    let exact = sides(document).find(|(rev, _)| rev.to_string() == keep);
    let mut similar = sides(document).filter(|(rev, _)| begins(rev) || follows(rev));
    let detail = match (exact, similar.next(), similar.next()) {
        (Some(side), ..) | (_, Some(side), None) => return Ok(side),
        (_, None, _) => format!("No branch has the revision {keep}. List the conflicts again."),
        _ => format!("Several revisions begin with {keep}. Write more of it."),
    };
    Err(Failure::new(ProblemKind::RevisionNotCurrent, detail))
}
