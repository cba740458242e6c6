//! `_revs_diff` and `_bulk_get`: the revisions that one side of a replication lacks.

use std::collections::{BTreeMap, BTreeSet};

use banyan_core::sync::{Rev, RevTree};
use banyan_couch::Shown;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::call::Call;
use super::error::{Answer, CouchError, Result};
use super::lines;
use super::output::{self, JSON, Output, commas};
use super::scope::{Scope, ScopeSnapshot};

/// Most revisions in `atts_since` that are considered.
const ATTS_SINCE_MAX: usize = 100;

#[derive(Serialize)]
struct Difference {
    missing: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    possible_ancestors: Vec<String>,
}

#[derive(Deserialize)]
struct BulkGet {
    docs: Vec<Wanted>,
}

#[derive(Deserialize)]
struct Wanted {
    id: String,
    /// `None`: all leaves.
    rev: Option<String>,
    atts_since: Option<Vec<String>>,
}

pub(super) async fn revs_diff(scope: Scope, call: Call) -> Answer {
    let (offered, memory) = call.json::<BTreeMap<String, Vec<String>>>(&scope.http).await?;
    let snapshot = scope.snapshot()?;
    let response = output::respond(scope.http.for_stream(), JSON, async move |mut out| {
        out.parameters = Some(memory);
        let mut comma = commas();
        out.text("{");
        for (id, revs) in offered {
            let tree = snapshot.find(&id)?.map(|found| found.tree).unwrap_or_default();
            let member = difference(&tree, revs).map(|lacking| format!("{}{}:{}", comma(), json!(id), json!(lacking)));
            out.write(member.unwrap_or_default()).await?;
        }
        out.text("}\n");
        Ok(out)
    });
    response.await
}

/// An invalid revision is missing too, so that its document is refused with a reason.
fn difference(tree: &RevTree, mut missing: Vec<String>) -> Option<Difference> {
    let aliases: BTreeSet<_> = tree.revs().filter_map(Rev::couchdb_alias).collect();
    missing.retain(|rev| {
        !rev.parse()
            .is_ok_and(|rev| tree.contains(&rev) || aliases.contains(&rev))
    });
    let highest = missing
        .iter()
        .map(|rev| rev.parse().map_or(0, |rev: Rev| rev.generation))
        .max()?;
    let lower = tree.leaves().filter(|leaf| leaf.rev.generation < highest);
    let possible_ancestors = lower.map(|leaf| leaf.rev.to_string()).collect();
    Some(Difference {
        missing,
        possible_ancestors,
    })
}

pub(super) async fn bulk_get(scope: Scope, call: Call) -> Answer {
    let (BulkGet { docs }, memory) = call.json(&scope.http).await?;
    let (shown, latest) = (call.shown()?, call.flag("latest")?);
    let current: Vec<_> = docs
        .iter()
        .filter(|wanted| wanted.rev.is_none())
        .map(|wanted| wanted.id.as_str())
        .collect();
    let snapshot = scope.revised_snapshot(&current).await?;
    let response = output::respond(scope.http.for_stream(), JSON, async move |mut out| {
        out.parameters = Some(memory);
        let mut line = lines();
        out.text(r#"{"results":["#);
        for wanted in docs {
            out.text(format!(r#"{}{{"id":{},"docs":["#, line(), json!(wanted.id)));
            match wanted.write(&snapshot, shown.clone(), latest, &mut out).await {
                Err(error) if error.is_about_document() => {
                    let (id, rev) = (wanted.id, wanted.rev.as_deref().unwrap_or("undefined"));
                    let error = json!({"id": id, "rev": rev, "error": error.name, "reason": error.reason()});
                    out.text(json!({"error": error}).to_string());
                }
                written => written?,
            }
            out.write("]}").await?;
        }
        out.text("\n]}\n");
        Ok(out)
    });
    response.await
}

impl Wanted {
    async fn write(&self, snapshot: &ScopeSnapshot, mut shown: Shown, latest: bool, out: &mut Output) -> Result<()> {
        let rev = self.rev.as_deref().map(str::parse).transpose()?;
        if let Some(known) = &self.atts_since {
            shown.atts_since = known
                .iter()
                .take(ATTS_SINCE_MAX)
                .filter_map(|rev| rev.parse().ok())
                .collect();
        }
        let found = snapshot.find(&self.id)?.ok_or_else(CouchError::missing)?;
        let (mut leaves, mut comma) = (found.leaves(rev.as_ref(), latest), commas());
        if leaves.is_empty() {
            return Err(CouchError::missing());
        }
        // The branch was closed after the feed had listed it. Without the winner, the document would seem deleted for a moment.
        if leaves
            .iter()
            .all(|leaf| !leaf.is_live && Some(leaf.rev) != rev.as_ref())
        {
            leaves.extend(found.tree.winner().filter(|winner| winner.is_live));
        }
        for leaf in leaves {
            out.text(comma());
            out.parts(snapshot.json(&found, leaf, &shown, [r#"{"ok":"#, "}"])?)
                .await?;
        }
        Ok(())
    }
}
