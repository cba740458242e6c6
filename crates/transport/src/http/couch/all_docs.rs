//! `_all_docs`: a range of documents in the order of their ids, or those with given ids.

use banyan_core::store::{Direction, StoreError};
use banyan_couch::{Keys, Parts};
use banyan_document::Value;
use serde::Deserialize;
use serde_json::json;

use super::call::Call;
use super::error::{Answer, CouchError, Result};
use super::lines;
use super::list_options::ListOptions;
use super::output::{self, JSON, Output};
use super::scope::{Found, Scope, ScopeSnapshot};

#[derive(Deserialize)]
struct Queries {
    queries: Vec<Value>,
}

struct List<'a> {
    snapshot: &'a ScopeSnapshot,
    options: ListOptions,
}

pub(super) async fn get(scope: Scope, call: Call) -> Answer {
    let (body, memory) = call.json(&scope.http).await?;
    let options = ListOptions::of(body, &call)?;
    let snapshot = scope.complete_snapshot().await?;
    let response = output::respond(scope.http.for_stream(), JSON, async move |mut out| {
        out.parameters = Some(memory);
        List {
            snapshot: &snapshot,
            options,
        }
        .write(&mut out)
        .await?;
        out.text("\n");
        Ok(out)
    });
    response.await
}

/// Several lists of one snapshot. The URL has their defaults.
pub(super) async fn queries(scope: Scope, call: Call) -> Answer {
    let (Queries { queries }, memory) = call.json(&scope.http).await?;
    let defaults = ListOptions::of(Value::Object(Vec::new()), &call)?;
    // All are checked before the response begins, but not kept: each contains a copy of the defaults.
    for query in &queries {
        defaults.clone().with(query.clone())?;
        tokio::task::consume_budget().await;
    }
    let snapshot = scope.complete_snapshot().await?;
    let response = output::respond(scope.http.for_stream(), JSON, async move |mut out| {
        out.parameters = Some(memory);
        let mut line = lines();
        out.text(r#"{"results":["#);
        for query in queries {
            out.write(line()).await?;
            let options = defaults.clone().with(query)?;
            List {
                snapshot: &snapshot,
                options,
            }
            .write(&mut out)
            .await?;
        }
        out.text("\n]}\n");
        Ok(out)
    });
    response.await
}

impl Keys for ScopeSnapshot {
    type Error = StoreError;

    fn read(
        &self,
        lower: &[u8],
        upper: &[u8],
        direction: Direction,
        count: usize,
    ) -> std::result::Result<Vec<Vec<u8>>, StoreError> {
        self.state
            .document_keys(&self.root, lower, upper, direction)
            .take(count)
            .collect()
    }
}

impl List<'_> {
    async fn write(mut self, out: &mut Output) -> Result<()> {
        let (snapshot, keys) = (self.snapshot, self.options.keys.take());
        let count = snapshot.state.subtree(&snapshot.database, &snapshot.root)?.live_count;
        out.text(format!(
            r#"{{"total_rows":{},"offset":{},"#,
            json!(snapshot.shows_all().then_some(count)),
            json!(keys.is_none().then_some(self.options.skip))
        ));
        if self.options.shows_update_seq {
            out.text(format!(r#""update_seq":"{}","#, snapshot.last_seq()));
        }
        out.text(r#""rows":["#);
        match keys {
            Some(keys) => self.write_keys(keys, out).await?,
            None => self.write_range(out).await?,
        }
        out.text("\n]}");
        Ok(())
    }

    async fn write_keys(&self, mut keys: Vec<Value>, out: &mut Output) -> Result<()> {
        if self.options.is_descending {
            keys.reverse();
        }
        let mut line = lines();
        for key in keys.into_iter().skip(self.options.skip).take(self.options.limit) {
            out.text(line());
            let id = if let Value::String(id) = &key { id } else { "" };
            match self.snapshot.find(id)? {
                Some(found) => out.parts(self.row(&found)?).await?,
                None => out.write(format!(r#"{{"key":{key},"error":"not_found"}}"#)).await?,
            }
        }
        Ok(())
    }

    async fn write_range(&self, out: &mut Output) -> Result<()> {
        let (mut line, mut order) = (lines(), self.options.order());
        let (mut count, end) = (0, self.options.skip.saturating_add(self.options.limit));
        while count < end
            && let Some(ids) = order.step(self.snapshot)?
        {
            for id in ids {
                let found = if count < end { self.snapshot.find(&id)? } else { None };
                let Some(found) = found.filter(|found| found.tree.live().next().is_some()) else {
                    continue;
                };
                if count >= self.options.skip {
                    out.text(line());
                    out.parts(self.row(&found)?).await?;
                }
                count += 1;
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    fn row(&self, found: &Found) -> Result<Parts> {
        let winner = found.tree.winner().ok_or_else(CouchError::missing)?;
        let (id, deleted) = (json!(found.id), if winner.is_live { "" } else { r#","deleted":true"# });
        let mut row = Parts::default();
        row.text(format!(
            r#"{{"id":{id},"key":{id},"value":{{"rev":"{}"{deleted}}}"#,
            winner.rev
        ));
        if self.options.includes_documents {
            row.text(r#","doc":"#);
            match winner.is_live {
                true => self
                    .snapshot
                    .render(found, winner, &self.options.shown, None, &mut row)?,
                false => row.text("null"),
            }
        }
        row.text("}");
        Ok(row)
    }
}
