//! `_find`: a scan of one snapshot, within limits of time and memory.

use std::time::Duration;

use banyan_couch::{Find, FindRequest, Shown, id};
use serde_json::json;
use tokio::time::Instant;

use super::call::Call;
use super::error::{Answer, CouchError, Result};
use super::lines;
use super::memory::Memory;
use super::output::{self, JSON};
use super::scope::{Scope, ScopeSnapshot};
use crate::http::access::Caller;
use crate::http::respond::problem::Failure;

const SCAN_TIME_MAX: Duration = Duration::from_secs(10);
/// The memory of a scan is reserved in steps of this size, bytes.
const STEP_BYTES: usize = 16 * 1024;

struct Scan {
    find: Find,
    snapshot: ScopeSnapshot,
    shown: Shown,
    memory: Vec<Memory>,
}

pub(super) async fn post(scope: Scope, call: Call) -> Answer {
    let (request, memory) = call.json::<FindRequest>(&scope.http).await?;
    let stream_permit = scope.http.document_streams.try_take(&scope.http.access);
    let stream_permit = stream_permit
        .ok_or_else(|| Failure::unavailable("This node is busy with too many large requests. Try again."))?;
    let mut scan = Scan {
        snapshot: scope.complete_snapshot().await?,
        find: Find::new(&request)?,
        shown: Shown {
            conflicts: request.conflicts == Some(true),
            ..Shown::default()
        },
        memory: Vec::new(),
    };
    let begun = Instant::now();
    tokio::time::timeout(SCAN_TIME_MAX, scan.run(&scope.http))
        .await
        .map_err(|_| Find::exceeds(format_args!("scans for at most {} s", SCAN_TIME_MAX.as_secs())))??;
    let end = after_documents(&request, &scan.find, begun.elapsed());
    let response = output::respond(scope.http.for_stream(), JSON, async move |mut out| {
        (out.parameters, out.stream_permit) = (Some(memory), Some(stream_permit));
        let mut line = lines();
        out.text(r#"{"docs":["#);
        for id in scan.find.ids() {
            let document = scan.document(id)?.ok_or_else(CouchError::missing)?;
            let part = scan.find.fields.as_ref().map(|fields| fields.extract(&document));
            out.text(line());
            out.write(part.unwrap_or(document)).await?;
        }
        out.text(format!("\n],{end}}}\n"));
        Ok(out)
    });
    response.await
}

impl Scan {
    async fn run(&mut self, http: &Caller) -> Result<()> {
        let mut order = self.find.order();
        self.count_memory(http)?;
        while let Some(ids) = order.step(&self.snapshot)? {
            for id in ids.into_iter().filter(|id| !id::is_design(id)) {
                if self.find.is_complete() {
                    return Ok(());
                }
                if let Some(document) = self.document(&id)? {
                    self.find.examine(id, &document)?;
                    self.count_memory(http)?;
                }
                // A selector can take long for a single document.
                tokio::task::yield_now().await;
            }
            tokio::task::consume_budget().await;
        }
        Ok(())
    }

    fn count_memory(&mut self, http: &Caller) -> Result<()> {
        while self.memory.len() * STEP_BYTES < self.find.bytes() {
            self.memory.push(Memory::for_request(http, STEP_BYTES)?);
        }
        Ok(())
    }

    /// The winner as JSON; `None` if it is deleted or unreadable.
    fn document(&self, id: &str) -> Result<Option<String>> {
        let Some(found) = self.snapshot.find(id)? else {
            return Ok(None);
        };
        let winner = found.tree.winner().filter(|winner| winner.is_live);
        winner
            .map(|winner| self.snapshot.text(&found, winner, &self.shown))
            .transpose()
    }
}

/// The members of the answer that follow `docs`.
fn after_documents(request: &FindRequest, find: &Find, took: Duration) -> String {
    let mut members = format!(r#""bookmark":"{}""#, find.bookmark());
    if request.use_index.is_some() {
        members += r#","warning":"use_index has no effect: _find scans the documents""#;
    }
    if request.execution_stats == Some(true) {
        let statistics = json!({
            "total_keys_examined": 0,
            "total_docs_examined": find.examined_count,
            "total_quorum_docs_examined": 0,
            "results_returned": find.ids().len(),
            "execution_time_ms": took.as_secs_f64() * 1000.0,
        });
        members += &format!(r#","execution_stats":{statistics}"#);
    }
    members
}
