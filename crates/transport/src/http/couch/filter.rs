//! The filters of a feed.

use std::collections::BTreeSet;

use banyan_core::sync::Leaf;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_couch::{Fields, Parts, Selector, Shown, id};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::call::{Call, VALUE_BYTES};
use super::error::{CouchError, Result};
use super::scope::{Found, Scope, ScopeSnapshot};
use crate::http::respond::problem::Failure;

/// The design document in which CouchDB's replicator looks up the filter `banyan/topic`.
pub(super) const DESIGN_ID: &str = "_design/banyan";

/// Live branches of a document that a selector tests. Further ones pass.
const TESTED_BRANCHES_MAX: usize = 16;

/// Selects the documents of a feed.
pub(super) enum Filter {
    All,
    /// Topics without their first bytes, which are the name of the subtree: it may be far longer than an id.
    Ids {
        root_bytes: usize,
        rests: BTreeSet<Box<[u8]>>,
    },
    Topics(TopicFilter),
    Selector(Selector, Option<Fields>),
}

#[derive(Deserialize)]
struct Body {
    doc_ids: Option<Vec<String>>,
    selector: Option<Box<RawValue>>,
    fields: Option<Box<RawValue>>,
}

/// The replicator hashes the text of the function into the name of its checkpoints, so it never changes.
pub(super) fn design_document() -> Value {
    let function = "function () { /* Built in: the parameter `topic` is an MQTT topic filter. */ return true }";
    json!({"_id": DESIGN_ID, "_rev": "1-00000000000000000000000000000001", "filters": {"topic": function}})
}

impl Filter {
    pub(super) async fn of(scope: &Scope, call: &Call) -> Result<Self> {
        let (body, _memory) = call.json(&scope.http).await?;
        let Body {
            doc_ids,
            selector,
            fields,
        } = body;
        let needs = |name: &str| CouchError::bad_request(format!("this filter needs `{name}`"));
        let topics = |relative: &str| TopicFilter::parse(&format!("{}/{relative}", scope.root)).map_err(Failure::from);
        Ok(match call.query.get("filter") {
            None | Some("") => Self::All,
            Some("_design") => Self::Topics(topics("_design/+/#")?),
            Some("banyan/topic") => Self::Topics(topics(call.query.get("topic").ok_or_else(|| needs("topic"))?)?),
            Some("_selector") => Self::Selector(
                Selector::parse(selector.ok_or_else(|| needs("selector"))?.get())?,
                fields.map_or(Ok(None), |fields| Fields::parse(fields.get()))?,
            ),
            Some("_doc_ids") => {
                let ids = doc_ids
                    .or(call.json_parameter("doc_ids")?)
                    .ok_or_else(|| needs("doc_ids"))?;
                let root_bytes = scope.root.len();
                let rest = |id: &String| Some(id::topic_of(&scope.root, id).ok()?.as_bytes().get(root_bytes..)?.into());
                let rests = ids.iter().filter_map(rest).collect();
                Self::Ids { root_bytes, rests }
            }
            Some(_) => return Err(CouchError::not_implemented("_filter")),
        })
    }

    /// Its approximate memory.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::All | Self::Topics(_) => 0,
            Self::Ids { rests, .. } => rests.iter().map(|rest| rest.len() + VALUE_BYTES).sum(),
            Self::Selector(selector, fields) => selector.bytes() + fields.as_ref().map_or(0, Fields::bytes),
        }
    }

    /// Whether the document of `topic` may pass.
    pub(super) fn admits(&self, topic: &TopicName) -> bool {
        match self {
            Self::Ids { root_bytes, rests } => rests.contains(topic.as_bytes().get(*root_bytes..).unwrap_or_default()),
            Self::Topics(filter) => filter.matches(topic),
            Self::All | Self::Selector(..) => true,
        }
    }

    /// Those `leaves` of an admitted document, from the winner down, that pass. Deletions do, since the client may have an earlier
    /// revision; but ended branches alone do not list a live document.
    pub(super) fn passing<'a>(
        &self,
        snapshot: &ScopeSnapshot,
        found: &Found,
        leaves: Vec<Leaf<'a>>,
    ) -> Result<Vec<Leaf<'a>>> {
        let Self::Selector(selector, _) = self else {
            return Ok(leaves);
        };
        let shown = Shown {
            conflicts: true,
            ..Shown::default()
        };
        let mut passing = Vec::new();
        for (rank, leaf) in leaves.into_iter().enumerate() {
            let passes = match leaf.is_live {
                true => rank >= TESTED_BRANCHES_MAX || selector.matches(&snapshot.text(found, leaf, &shown)?),
                false => rank == 0 || !passing.is_empty(),
            };
            passing.extend(passes.then_some(leaf));
        }
        Ok(passing)
    }

    /// Appends the member `doc` of a row.
    pub(super) fn render(
        &self,
        snapshot: &ScopeSnapshot,
        found: &Found,
        winner: Leaf<'_>,
        shown: &Shown,
        row: &mut Parts,
    ) -> Result<()> {
        row.text(r#","doc":"#);
        let Self::Selector(_, Some(fields)) = self else {
            return snapshot.render(found, winner, shown, None, row);
        };
        let with_stubs = Shown {
            attachments: false,
            ..shown.clone()
        };
        row.text(fields.extract(&snapshot.text(found, winner, &with_stubs)?));
        Ok(())
    }
}
