//! Copies the revisions that the target lacks. Documents pass through as text, and on disk if they are large.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead};
use std::ops::Range;
use std::time::Duration;

use axum::http::Method;
use banyan_api::job::ABOUT_DOCUMENT;
use banyan_api::url::encode;
use banyan_core::sync::Rev;
use banyan_couch::Scanner;
use banyan_runtime::blocking;
use serde::{Deserialize, Serialize};

use super::side::Side;
use super::{Result, excerpt};
use crate::spool::Spool;

/// A request with more is split, unless it has one document.
const REQUEST_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Revisions of the target that the source is given, so that it can leave out their attachments and history.
const KNOWN_REVS_MAX: usize = 8;
/// Largest id or error in a response, bytes.
const TEXT_BYTES_MAX: usize = 1024 * 1024;
/// Most revisions in a response.
const FETCHED_MAX: usize = 1_000_000;
/// Pause before revisions that the source has not found are requested once more.
const MISSING_PAUSE: Duration = Duration::from_secs(2);

/// The result of copying.
#[derive(Default)]
pub(super) struct Copied {
    pub(super) revisions: u64,
    pub(super) bytes: u64,
    /// Reasons, by id.
    pub(super) refused: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Lacking {
    missing: BTreeSet<String>,
    #[serde(default)]
    possible_ancestors: Vec<String>,
}

#[derive(Serialize)]
struct Wanted<'a> {
    id: &'a str,
    rev: &'a str,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    atts_since: &'a [String],
}

/// A row of `_bulk_docs`, or an error of `_bulk_get`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Row {
    id: String,
    /// A name in CouchDB, `true` in PouchDB.
    error: Option<serde_json::Value>,
    reason: Option<serde_json::Value>,
    message: Option<serde_json::Value>,
    /// Only in Banyan: the revision is a value from the future, and will be accepted later.
    too_early: bool,
}

/// The id of a document, and the places of its revisions in the response of the source.
type Fetched = (String, Vec<Range<u64>>);

/// A response of `_bulk_get`.
struct Located {
    documents: Vec<Fetched>,
    /// The ids of which the source has not found a revision.
    incomplete: BTreeSet<String>,
}

/// Copies those of the `offered` revisions, by id, that `target` lacks. `copied` counts them, also after an error.
///
/// A revision that the source does not find is never passed: one copy of a shard may lack what another has listed. If it was purged or
/// replaced instead, the feed of the next attempt does not list it.
pub(super) async fn copy(
    source: &Side,
    target: &Side,
    offered: &BTreeMap<String, Vec<String>>,
    copied: &mut Copied,
) -> Result<()> {
    if offered.is_empty() {
        return Ok(());
    }
    let mut lacking: BTreeMap<String, Lacking> =
        target.parse(&target.send_json(Method::POST, "/_revs_diff", offered).await?)?;
    // The other side gets only what was offered.
    lacking.retain(|id, one| {
        let revs = offered.get(id).into_iter().flatten();
        let alias = |rev: &str| Some(rev.parse::<Rev>().ok()?.couchdb_alias()?.to_string());
        let is_missing =
            |rev: &&String| one.missing.contains(*rev) || alias(rev).is_some_and(|alias| one.missing.contains(&alias));
        one.missing = revs.filter(is_missing).cloned().collect();
        !one.missing.is_empty()
    });
    let mut has_paused = false;
    while !lacking.is_empty() {
        let (body, Located { documents, incomplete }) = fetch(source, target, &lacking).await?;
        store(target, &body, &documents, copied).await?;
        if let Some(id) = incomplete.first() {
            if std::mem::replace(&mut has_paused, true) {
                let id = excerpt(id);
                return Err(source.error(format!(
                    "_changes lists a revision that _bulk_get does not find{ABOUT_DOCUMENT}{id}"
                )));
            }
            tokio::time::sleep(MISSING_PAUSE).await;
        }
        // The target may have lost an attachment that was left out, so refused documents are sent once more, whole.
        lacking.retain(|id, one| {
            let was_shortened = !std::mem::take(&mut one.possible_ancestors).is_empty();
            (was_shortened && copied.refused.remove(id).is_some()) || incomplete.contains(id)
        });
    }
    Ok(())
}

async fn fetch(source: &Side, target: &Side, lacking: &BTreeMap<String, Lacking>) -> Result<(Spool, Located)> {
    let mut docs = Vec::new();
    for (id, one) in lacking {
        let atts_since = one
            .possible_ancestors
            .get(..KNOWN_REVS_MAX)
            .unwrap_or(&one.possible_ancestors);
        docs.extend(one.missing.iter().map(|rev| Wanted { id, rev, atts_since }));
    }
    // A target that was restored meanwhile may lack the revision at which a short history ends, and must be able to refuse it.
    let shortens = if source.is_banyan && target.instance.is_some() {
        "&short_revs=true"
    } else {
        ""
    };
    let rest = format!("/_bulk_get?revs=true&latest=true&attachments=true{shortens}");
    let body = source
        .send_json(Method::POST, &rest, &BTreeMap::from([("docs", docs)]))
        .await?;
    let located = blocking::read(body.has_file(), || locate(&mut body.scanner(body.all()), lacking));
    Ok((body, located.map_err(|error| source.error(error))?))
}

/// Finds the revisions of the `wanted` documents in `{"results":[{"id":ID,"docs":[{"ok":DOCUMENT},…]},…]}`.
fn locate(scanner: &mut Scanner<impl BufRead>, wanted: &BTreeMap<String, Lacking>) -> io::Result<Located> {
    let (mut documents, mut count) = (BTreeMap::<String, Vec<_>>::new(), 0);
    let mut incomplete = BTreeSet::new();
    scanner.members(|scanner, name| match name {
        "results" => scanner.elements(|scanner| {
            let (mut id, mut places, mut is_complete) = (String::new(), Vec::new(), true);
            scanner.members(|scanner, name| match name {
                "id" => parsed(scanner).map(|text| id = text),
                "docs" => scanner.elements(|scanner| {
                    let place = locate_rev(scanner, &mut count)?;
                    is_complete &= place.is_some();
                    places.extend(place);
                    Ok(())
                }),
                _ => Ok(()),
            })?;
            if wanted.contains_key(&id) {
                if !is_complete || places.is_empty() {
                    incomplete.insert(id.clone());
                }
                documents.entry(id).or_default().extend(places);
            }
            Ok(())
        }),
        _ => Ok(()),
    })?;
    match wanted.iter().find(|(id, _)| !documents.contains_key(*id)) {
        Some((id, _)) => Err(io::Error::other(format!(
            "_bulk_get lacks a result{ABOUT_DOCUMENT}{id}"
        ))),
        None => Ok(Located {
            documents: documents.into_iter().filter(|(_, places)| !places.is_empty()).collect(),
            incomplete,
        }),
    }
}

/// `None` if the source has not found the revision.
fn locate_rev(scanner: &mut Scanner<impl BufRead>, count: &mut usize) -> io::Result<Option<Range<u64>>> {
    let mut found = None;
    scanner.members(|scanner, name| {
        *count += 1;
        match name {
            _ if *count > FETCHED_MAX => Err(io::Error::other("_bulk_get has returned too many revisions")),
            "ok" => scanner.skip().map(|place| found = Some(place)),
            "error" => match parsed::<Row>(scanner)? {
                row if row.reason() == "missing" || row.error == Some("not_found".into()) => Ok(()),
                row => Err(io::Error::other(format!("cannot read {}: {}", row.id, row.reason()))),
            },
            _ => Ok(()),
        }
    })?;
    Ok(found)
}

fn parsed<T: serde::de::DeserializeOwned>(scanner: &mut Scanner<impl BufRead>) -> io::Result<T> {
    Ok(serde_json::from_str(
        &scanner.text(TEXT_BYTES_MAX)?.unwrap_or_default(),
    )?)
}

/// Writes `documents` to `target`. Other servers refuse a whole request for one document, which halving then finds.
async fn store(target: &Side, body: &Spool, documents: &[Fetched], copied: &mut Copied) -> Result<()> {
    let mut parts = vec![documents];
    while let Some(part) = parts.pop() {
        let halves = <[_; 2]>::from(part.split_at(part.len() / 2));
        if part.len() > 1 && part.iter().map(bytes_of).sum::<u64>() > REQUEST_BYTES_MAX {
            parts.extend(halves);
            continue;
        }
        match (send(target, body, part).await, part) {
            (Ok(rows), _) => record(target, part, rows, copied)?,
            (Err(error), _) if !matches!(error.status, Some(400 | 412 | 413)) => return Err(error),
            (Err(error), [(id, _)]) => drop(copied.refused.insert(id.clone(), error.text)),
            (Err(_), _) => parts.extend(halves),
        }
    }
    Ok(())
}

async fn send(target: &Side, body: &Spool, documents: &[Fetched]) -> Result<Vec<Row>> {
    if documents.is_empty() {
        return Ok(Vec::new());
    }
    let (mut request, mut before) = (target.spool(), r#"{"new_edits":false,"docs":["#);
    for place in documents.iter().flat_map(|(_, places)| places) {
        request.append(std::mem::replace(&mut before, ",").as_bytes())?;
        Spool::chunks(place.clone()).try_for_each(|range| request.append(&body.read(range)?))?;
    }
    request.append(b"]}")?;
    let rest = match &target.instance {
        Some(instance) => format!("/_bulk_docs?instance_start_time={}", encode(instance)),
        None => "/_bulk_docs".to_owned(),
    };
    target.parse(&target.send(Method::POST, &rest, request).await?)
}

fn record(target: &Side, sent: &[Fetched], rows: Vec<Row>, copied: &mut Copied) -> Result<()> {
    for row in rows.into_iter().filter(|row| row.error.is_some()) {
        if row.too_early {
            return Err(target.error(format!("{}{ABOUT_DOCUMENT}{}", row.reason(), row.id)));
        }
        copied.refused.insert(row.id.clone(), row.reason());
    }
    for document in sent.iter().filter(|(id, _)| !copied.refused.contains_key(id)) {
        copied.revisions += document.1.len() as u64;
        copied.bytes += bytes_of(document);
    }
    Ok(())
}

fn bytes_of((_, places): &Fetched) -> u64 {
    places.iter().map(|place| place.end - place.start).sum()
}

impl Row {
    fn reason(&self) -> String {
        let mut texts = [&self.reason, &self.message, &self.error].into_iter().flatten();
        excerpt(
            texts
                .find_map(serde_json::Value::as_str)
                .unwrap_or("no reason was given"),
        )
    }
}
