//! `_bulk_docs`: any number of documents, in constant memory. Each is accepted or refused by itself.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use banyan_api::problem::ProblemKind;
use banyan_core::command::IncomingRev;
use banyan_core::limits::{ENDED_BRANCHES_MAX, LIVE_BRANCHES_MAX};
use banyan_core::topic::TopicName;
use banyan_couch::Incoming;
use banyan_couch::id::LOCAL;
use banyan_outbound::spool::Spool;
use banyan_runtime::blocking;
use futures_util::future::join_all;
use serde_json::json;

use super::call::Call;
use super::error::{Answer, CouchError, Result};
use super::local;
use super::output::JSON;
use super::scope::Scope;
use super::writer::DocumentWriter;

/// A chunk takes no further document once it has this many bytes, and no further revision of its last one at twice as many.
const CHUNK_BYTES_TARGET: usize = 1024 * 1024;
/// Most documents of one chunk.
const CHUNK_ROWS_MAX: usize = 256;
/// Most revisions of a chunk: all branches of its last document fit.
const CHUNK_REVS_MAX: usize = CHUNK_ROWS_MAX + LIVE_BRANCHES_MAX + ENDED_BRANCHES_MAX;

/// Documents that are committed at the same time.
#[derive(Default)]
struct Chunk {
    rows: Vec<Row>,
    /// Each edit has a command of its own; replicated revisions of a
    /// topic share one, so that subscribers get only the last winner.
    commands: BTreeMap<(TopicName, Option<usize>), Members>,
    bytes: usize,
}

/// The indexes of the rows of a command, and their revisions.
type Members = (Vec<usize>, Vec<IncomingRev>);

struct Row {
    id: String,
    /// The revision that the document names.
    sent: Option<String>,
    /// The revision that is stored.
    result: Result<String>,
}

/// The members of a request.
struct Outline {
    /// The place of `docs`.
    documents: Option<Range<u64>>,
    /// `new_edits`, which PouchDB sends after them.
    makes_edits: bool,
    /// `all_or_nothing`.
    is_atomic: bool,
}

pub(super) async fn post(scope: Scope, call: Call) -> Answer {
    let (scope, body) = (&scope, &call.documents(&scope).await?);
    let instance = call.query.get("instance_start_time");
    if instance.is_some_and(|instance| instance != scope.database.started_at_us.to_string()) {
        let reason = "The database was restored or created again. Compare the revisions again.";
        return Err(CouchError::new(ProblemKind::RevisionNotCurrent, "conflict", reason));
    }
    let Outline {
        documents,
        makes_edits,
        is_atomic,
    } = blocking::read(body.has_file(), || outline(body))?;
    if is_atomic {
        return Err(CouchError::not_atomic());
    }
    let documents = documents.ok_or_else(|| CouchError::bad_request(r#"write {"docs": [DOCUMENT, …]}"#))?;
    let writer = DocumentWriter {
        scope,
        body,
        makes_edits,
    };
    let (mut scanner, mut chunk, mut rows) = (body.scanner(documents), Chunk::default(), body.sibling());
    scanner.enter(b'[')?;
    while scanner.has_element()? {
        let document = writer.read(&mut scanner)?;
        let id = writer.id_of(&document);
        if chunk.is_full_for(&id) {
            std::mem::take(&mut chunk).commit(&writer, &mut rows).await?;
        }
        chunk.add(&writer, id, document).await?;
        tokio::task::consume_budget().await;
    }
    chunk.commit(&writer, &mut rows).await?;
    rows.append(if rows.all().is_empty() { b"[]\n" } else { b"\n]\n" })?;
    let rows = if rows.has_file() {
        Arc::new(rows).into_body()
    } else {
        rows.read(rows.all())?.into()
    };
    Ok((StatusCode::CREATED, [(CONTENT_TYPE, JSON)], rows).into_response())
}

/// Finds broken JSON before anything is written.
fn outline(body: &Spool) -> io::Result<Outline> {
    let (mut scanner, mut documents, mut makes_edits) = (body.scanner(body.all()), None, true);
    let mut is_atomic = false;
    scanner.members(|scanner, name| {
        if name == "docs" {
            let start = scanner.position();
            scanner.elements(|scanner| Incoming::read(scanner, 128).map(drop))?;
            documents = Some(start..scanner.position());
        } else if name == "new_edits" {
            let invalid = || io::Error::new(io::ErrorKind::InvalidData, "new_edits: write true or false");
            makes_edits = scanner
                .text(5)?
                .and_then(|text| text.parse().ok())
                .ok_or_else(invalid)?;
        } else if name == "all_or_nothing" {
            is_atomic = scanner.text(4)?.is_some_and(|text| text == "true");
        }
        Ok(())
    })?;
    scanner.finish().map(|()| Outline {
        documents,
        makes_edits,
        is_atomic,
    })
}

impl Chunk {
    fn is_full_for(&self, id: &str) -> bool {
        match self.rows.last().is_some_and(|last| last.id == id) {
            true => self.rows.len() >= CHUNK_REVS_MAX || self.bytes >= 2 * CHUNK_BYTES_TARGET,
            false => self.rows.len() >= CHUNK_ROWS_MAX || self.bytes >= CHUNK_BYTES_TARGET,
        }
    }

    async fn add(&mut self, writer: &DocumentWriter<'_>, id: String, document: Incoming) -> Result<()> {
        let (index, sent) = (self.rows.len(), document.rev.clone());
        self.bytes += id.len() + sent.as_ref().map_or(0, String::len);
        let result = match id.starts_with(LOCAL) {
            true => local::write(writer.scope, &id, document).await,
            false => writer.prepare(&id, document).await.map(|(topic, incoming)| {
                let rev = incoming.rev.to_string();
                self.bytes += incoming.bytes();
                let command = self.commands.entry((topic, writer.makes_edits.then_some(index)));
                command.or_default().extend([(index, incoming)]);
                rev
            }),
        };
        self.rows.push(Row {
            id,
            sent,
            result: of_document(result)?,
        });
        Ok(())
    }

    /// Commits the documents, and appends their rows to `answer`.
    async fn commit(mut self, writer: &DocumentWriter<'_>, answer: &mut Spool) -> Result<()> {
        let (mut members, mut commits) = (Vec::new(), Vec::new());
        for ((topic, _), (indexes, revs)) in self.commands {
            members.push(indexes);
            commits.push(writer.commit(topic, revs));
        }
        let results = join_all(commits).await;
        for (indexes, result) in members.into_iter().zip(results) {
            let Err(error) = of_document(result)? else { continue };
            for index in indexes {
                self.rows
                    .get_mut(index)
                    .into_iter()
                    .for_each(|row| row.result = Err(error.clone()));
            }
        }
        for Row { id, sent, result } in self.rows {
            let row = match result {
                Ok(_) if !writer.makes_edits => continue,
                Ok(rev) => json!({"ok": true, "id": id, "rev": rev}),
                Err(error) if error.name == "conflict" => {
                    json!({"id": id, "error": error.name, "reason": error.reason()})
                }
                Err(error) if error.is_too_early() => {
                    json!({"id": id, "rev": sent, "error": "forbidden", "reason": error.reason(), "too_early": true})
                }
                // With any other name, PouchDB stops replicating.
                Err(error) => json!({"id": id, "rev": sent, "error": "forbidden", "reason": error.reason()}),
            };
            let before = if answer.all().is_empty() { "[\n" } else { ",\n" };
            answer.append(format!("{before}{row}").as_bytes())?;
        }
        Ok(())
    }
}

/// Separates an error of the request from the result of a document.
fn of_document<T>(result: Result<T>) -> Result<Result<T>> {
    match result {
        Err(error) if !error.is_about_document() => Err(error),
        result => Ok(result),
    }
}
