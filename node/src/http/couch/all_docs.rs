//! `_all_docs`: documents in the order of their topics, or by their ids.

use std::ops::Bound;

use banyan_core::keyspace::topic::{STORED_SEPARATOR, stored_topic};
use banyan_core::limits::TOPIC_BYTES_MAX;
use banyan_core::store::Direction;
use banyan_core::topic::TopicName;
use banyan_couch::{Parts, Shown, id};
use bytes::Bytes;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::call::Call;
use super::error::{Answer, CouchError, Result};
use super::output::{self, JSON, Output, commas};
use super::scope::{Found, Scope, ScopeView};

/// Documents that are read at a time.
const CHUNK_DOCUMENTS: usize = 64;

type Bounds = (Bound<Bytes>, Bound<Bytes>);

#[derive(Deserialize)]
struct Body {
    keys: Option<Vec<Box<RawValue>>>,
}

struct List {
    view: ScopeView,
    is_descending: bool,
    skip: usize,
    limit: usize,
    /// With `include_docs`.
    shown: Option<Shown>,
}

pub(super) async fn get(scope: Scope, call: Call) -> Answer {
    let keys = call.json::<Body>(&scope).await?.keys.or(call.json_parameter("keys")?);
    let is_descending = call.flag("descending")?;
    let bounds = bounds_of(&call, &scope.root, is_descending)?;
    if keys.is_some() && bounds != (Bound::Unbounded, Bound::Unbounded) {
        return Err(CouchError::bad_request(
            "`keys` cannot be combined with `key`, `startkey` or `endkey`",
        ));
    }
    let list = List {
        is_descending,
        skip: call.query.number("skip")?.unwrap_or(0),
        limit: call.query.number("limit")?.unwrap_or(usize::MAX),
        shown: call.flag("include_docs")?.then_some(call.shown()?),
        view: scope.complete_view().await?,
    };
    let view = &list.view;
    let count = view.state.subtree(&view.database, &view.root)?.live_count;
    let mut head = format!(
        r#"{{"total_rows":{},"offset":{},"#,
        json!(view.shows_all().then_some(count)),
        list.skip
    );
    if call.flag("update_seq")? {
        head += &format!(r#""update_seq":"{}","#, view.last_seq());
    }
    let response = output::respond(scope.http.shared(), JSON, async move |mut out| {
        out.text(head + r#""rows":["#);
        match keys {
            Some(keys) => list.write_keys(keys, &mut out).await?,
            None => list.write_range(bounds, &mut out).await?,
        }
        out.text("]}\n");
        Ok(out)
    });
    response.await
}

fn bounds_of(call: &Call, root: &TopicName, is_descending: bool) -> Result<Bounds> {
    let bound = |names: [&str; 3]| -> Result<_> {
        let name = names.into_iter().find(|name| call.query.get(name).is_some());
        let key = name.map_or(Ok(None), |name| call.json_parameter(name))?;
        Ok(key.map(|key| stored_bound(root, &key)))
    };
    let start = bound(["key", "startkey", "start_key"])?.map_or(Bound::Unbounded, Bound::Included);
    let at_end = if call.query.flag("inclusive_end", true)? {
        Bound::Included
    } else {
        Bound::Excluded
    };
    let end = bound(["key", "endkey", "end_key"])?.map_or(Bound::Unbounded, at_end);
    Ok(if is_descending { (end, start) } else { (start, end) })
}

/// The place of `key` among stored topics. Arrays and objects sort after all strings, other values before them.
fn stored_bound(root: &TopicName, key: &Value) -> Bytes {
    let levels = match key {
        Value::String(id) => id::levels_of(id).into_bytes(),
        Value::Array(_) | Value::Object(_) => vec![u8::MAX],
        _ => Vec::new(),
    };
    let text = root
        .as_bytes()
        .iter()
        .chain(b"/")
        .chain(&levels)
        .take(TOPIC_BYTES_MAX + 1);
    text.map(|&byte| if byte == b'/' { STORED_SEPARATOR } else { byte })
        .collect()
}

impl List {
    async fn write_keys(self, mut keys: Vec<Box<RawValue>>, out: &mut Output) -> Result<()> {
        if self.is_descending {
            keys.reverse();
        }
        let mut comma = commas();
        for key in keys.into_iter().skip(self.skip).take(self.limit) {
            out.text(comma());
            match self
                .view
                .find(&serde_json::from_str::<String>(key.get()).unwrap_or_default())?
            {
                Some(found) => out.parts(self.row(&found)?).await?,
                None => out.write(format!(r#"{{"key":{key},"error":"not_found"}}"#)).await?,
            }
        }
        Ok(())
    }

    async fn write_range(self, mut bounds: Bounds, out: &mut Output) -> Result<()> {
        let (mut comma, mut count, end) = (commas(), 0, self.skip.saturating_add(self.limit));
        while count < end
            && let Some(chunk) = self.next_chunk(&mut bounds)?
        {
            for found in chunk {
                if (self.skip..end).contains(&count) {
                    out.text(comma());
                    out.parts(self.row(&found)?).await?;
                }
                count += 1;
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Takes documents from the start of `bounds`, and returns those that are live and readable; `None` at the end.
    fn next_chunk(&self, bounds: &mut Bounds) -> Result<Option<Vec<Found>>> {
        let direction = if self.is_descending {
            Direction::Descending
        } else {
            Direction::Ascending
        };
        let mut chunk = None::<Vec<_>>;
        for row in self
            .view
            .state
            .documents(&self.view.root, bounds, direction)
            .take(CHUNK_DOCUMENTS)
        {
            let (topic, document) = row?;
            let start = if self.is_descending {
                &mut bounds.1
            } else {
                &mut bounds.0
            };
            *start = Bound::Excluded(stored_topic(&topic));
            let is_live = document.is_live();
            chunk
                .get_or_insert_default()
                .extend(self.view.found(topic, document).filter(|_| is_live));
        }
        Ok(chunk)
    }

    fn row(&self, found: &Found) -> Result<Parts> {
        let winner = found.tree.winner().ok_or_else(CouchError::missing)?;
        let (id, deleted) = (json!(found.id), if winner.is_live { "" } else { r#","deleted":true"# });
        let mut row = Parts::default();
        row.text(format!(
            r#"{{"id":{id},"key":{id},"value":{{"rev":"{}"{deleted}}}"#,
            winner.rev
        ));
        if let Some(shown) = &self.shown {
            row.text(r#","doc":"#);
            match winner.is_live {
                true => self.view.render(found, winner, shown, None, &mut row)?,
                false => row.text("null"),
            }
        }
        row.text("}");
        Ok(row)
    }
}
