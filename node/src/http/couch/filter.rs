//! The filters of a feed.

use std::collections::BTreeSet;

use banyan_core::sync::Leaf;
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_couch::{Part, Selector, Shown, id};
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::call::Call;
use super::error::{CouchError, Result};
use super::scope::{Found, Scope, ScopeView};
use crate::http::problem::Failure;

/// The design document in which CouchDB's replicator looks up the filter `banyan/topic`.
pub(super) const DESIGN_ID: &str = "_design/banyan";

/// Selects the documents of a feed.
pub(super) enum Filter {
    All,
    /// Topics without their first bytes, which are the name of the subtree: it may be far longer than an id.
    Ids {
        root_bytes: usize,
        rests: BTreeSet<Box<[u8]>>,
    },
    Topics(TopicFilter),
    Selector(Selector),
}

#[derive(Deserialize)]
struct Body {
    doc_ids: Option<Vec<String>>,
    selector: Option<Box<RawValue>>,
}

/// The replicator hashes the text of the function into the name of its checkpoints, so it never changes.
pub(super) fn design_document() -> Value {
    let function = "function () { /* Built in: the parameter `topic` is an MQTT topic filter. */ return true }";
    json!({"_id": DESIGN_ID, "_rev": "1-00000000000000000000000000000001", "filters": {"topic": function}})
}

impl Filter {
    pub(super) async fn of(scope: &Scope, call: &Call) -> Result<Self> {
        let Body { doc_ids, selector } = call.json(scope).await?;
        let needs = |name: &str| CouchError::bad_request(format!("this filter needs `{name}`"));
        let topics = |relative: &str| TopicFilter::parse(&format!("{}/{relative}", scope.root)).map_err(Failure::from);
        Ok(match call.query.get("filter") {
            None => Self::All,
            Some("_design") => Self::Topics(topics("_design/+/#")?),
            Some("banyan/topic") => Self::Topics(topics(call.query.get("topic").ok_or_else(|| needs("topic"))?)?),
            Some("_selector") => Self::Selector(Selector::parse(selector.ok_or_else(|| needs("selector"))?.get())?),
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

    /// Whether the document of `topic` may pass.
    pub(super) fn admits(&self, topic: &TopicName) -> bool {
        match self {
            Self::Ids { root_bytes, rests } => rests.contains(topic.as_bytes().get(*root_bytes..).unwrap_or_default()),
            Self::Topics(filter) => filter.matches(topic),
            Self::All | Self::Selector(_) => true,
        }
    }

    /// Whether an admitted document passes with this `winner`. Deletions always do: the client may have an earlier revision.
    pub(super) fn passes(&self, view: &ScopeView, found: &Found, winner: Leaf<'_>) -> Result<bool> {
        let (Self::Selector(selector), true) = (self, winner.is_live) else {
            return Ok(true);
        };
        let shown = Shown {
            conflicts: true,
            ..Shown::default()
        };
        let mut parts = view.json(found, winner, &shown, ["", ""])?.into_iter();
        Ok(matches!(parts.next(), Some(Part::Text(document)) if selector.matches(&document)))
    }
}
