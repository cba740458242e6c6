//! The views of the scenario `views`. Each definition has a counterpart in Rust, and rows are computed anew from all documents, so the
//! model shares no code with indexes, paths or functions.

use std::collections::BTreeMap;

use banyan_core::command::{ChangeView, ViewChange};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{Replay, matches};
use crate::history::{ViewItem, ViewSelection};

/// The topics of documents begin with this. Their payloads have no serial, and clients give them no timestamps.
pub const DOCUMENT_PREFIX: &str = "docs/";

/// The names of the views, with their first definitions.
pub const VIEWS: [(&str, ViewDefinition); 3] = [
    (REPLACED_VIEW, ViewDefinition::ByKind),
    ("tags", ViewDefinition::ByTag),
    (FUNCTION_VIEW, ViewDefinition::Function),
];
/// The view that alternates between two definitions.
pub const REPLACED_VIEW: &str = "stock";
/// The view with a function.
pub const FUNCTION_VIEW: &str = "mapped";

const FUNCTION: &str = "function (doc) {
    emit([doc.kind, doc.shelf], doc.size);
    if (doc.size % 10 === 7) throw new Error('invalid size');
    if (doc.size > 50) emit([doc.shelf, doc.kind], -doc.size);
}";

/// A definition that the model can evaluate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ViewDefinition {
    /// One row for each document.
    ByKind,
    /// Its replacement, with another filter and key.
    ByShelf,
    /// A condition, and so many rows that the index has several runs.
    ByTag,
    /// One row, two rows, or an error.
    Function,
}

#[derive(Debug, Clone, Deserialize)]
struct Document {
    kind: i64,
    shelf: i64,
    size: Option<i64>,
    tags: Vec<i64>,
}

impl ViewDefinition {
    /// The body of its request.
    #[must_use]
    pub fn json(self) -> Value {
        let filter = self.filter();
        match self {
            Self::ByKind => json!({ "filter": filter, "key": ["$.kind", "$.shelf"], "value": "$.size" }),
            Self::ByShelf => json!({ "filter": filter, "key": ["$.shelf", "$.size"], "value": "$.kind" }),
            Self::ByTag => {
                json!({ "filter": filter, "where": "$.size >= 10", "key": ["$.tags[*]", "$.kind"], "value": "$.size" })
            }
            Self::Function => json!({ "filter": filter, "map": FUNCTION }),
        }
    }

    fn parse(text: &[u8]) -> Option<Self> {
        let json: Value = serde_json::from_slice(text).ok()?;
        [Self::ByKind, Self::ByShelf, Self::ByTag, Self::Function]
            .into_iter()
            .find(|definition| definition.json() == json)
    }

    const fn filter(self) -> &'static str {
        match self {
            Self::ByShelf => "docs/+/0",
            Self::ByKind | Self::ByTag | Self::Function => "docs/#",
        }
    }

    fn rows(self, document: &Document) -> Vec<([i64; 2], Option<i64>)> {
        let Document { kind, shelf, size, .. } = *document;
        match (self, size) {
            (Self::ByShelf, Some(size)) => vec![([shelf, size], Some(kind))],
            (Self::ByTag, Some(10..)) => document.tags.iter().map(|tag| ([*tag, kind], size)).collect(),
            (Self::ByShelf | Self::ByTag, _) => Vec::new(),
            (Self::Function, Some(size)) if size % 10 == 7 => Vec::new(),
            (Self::Function, Some(size @ 51..)) => vec![([kind, shelf], Some(size)), ([shelf, kind], Some(-size))],
            (Self::Function | Self::ByKind, _) => vec![([kind, shelf], size)],
        }
    }
}

/// Values by the revision from which they apply.
type Versions<T> = BTreeMap<u64, T>;

fn at<T>(versions: &Versions<T>, revision: u64) -> Option<&T> {
    versions.range(..=revision).next_back().map(|(_, value)| value)
}

/// Documents and definitions at every revision.
#[derive(Debug, Clone, Default)]
pub(super) struct Views {
    documents: BTreeMap<String, Versions<Option<Document>>>,
    /// By name; each definition with its own revision.
    active: BTreeMap<String, Versions<(u64, ViewDefinition)>>,
    replacements: BTreeMap<String, (u64, ViewDefinition)>,
}

impl Views {
    pub(super) fn set_topic(&mut self, topic: &str, revision: u64, payload: Option<&[u8]>) {
        if topic.starts_with(DOCUMENT_PREFIX) {
            let document = payload.map(|json| serde_json::from_slice(json).expect("clients write documents here"));
            self.documents
                .entry(topic.to_owned())
                .or_default()
                .insert(revision, document);
        }
    }

    /// Returns whether the change has an effect, and so takes `revision`.
    pub(super) fn change(&mut self, ChangeView { name, change, .. }: ChangeView, revision: u64) -> bool {
        let versions = self.active.entry(name.clone()).or_default();
        let replacement = self.replacements.get(&name).copied();
        match change {
            ViewChange::Put { text, .. } => {
                let new = ViewDefinition::parse(&text).expect("clients send definitions of the model");
                match (at(versions, revision), replacement) {
                    (None, _) => versions.insert(revision, (revision, new)),
                    (Some((_, active)), _) if *active == new => return self.replacements.remove(&name).is_some(),
                    (_, Some((_, next))) if next == new => return false,
                    _ => self.replacements.insert(name, (revision, new)),
                };
            }
            ViewChange::Activate(id) => {
                let Some(next) = replacement.filter(|(next, _)| *next == id) else {
                    return false;
                };
                self.replacements.remove(&name);
                versions.insert(revision, next);
            }
            other => unreachable!("no run contains {other:?}"),
        }
        true
    }
}

impl Replay {
    /// The definition that answers for `view` at `revision`, with its own revision.
    #[must_use]
    pub fn definition_at(&self, view: &str, revision: u64) -> Option<(u64, ViewDefinition)> {
        at(self.views.active.get(view)?, revision).copied()
    }

    /// Number of replacements that became active.
    #[must_use]
    pub fn change_overs(&self) -> usize {
        self.views.active.values().map(|versions| versions.len() - 1).sum()
    }

    /// The rows or groups of `selection` at `revision`.
    #[must_use]
    pub fn view_at(&self, selection: ViewSelection, revision: u64) -> Vec<ViewItem> {
        let Some((_, definition)) = self.definition_at(selection.view, revision) else {
            return Vec::new();
        };
        let mut rows = Vec::new();
        for (topic, versions) in &self.views.documents {
            if let Some(Some(document)) = at(versions, revision)
                && matches(definition.filter(), topic)
            {
                rows.extend(
                    definition
                        .rows(document)
                        .into_iter()
                        .map(|(key, value)| (key, topic, value)),
                );
            }
        }
        rows.retain(|(key, ..)| selection.range.is_none_or(|(low, high)| (low..=high).contains(&key[0])));
        // Stable: equal keys stay in the order of topics and emissions.
        rows.sort_by_key(|(key, ..)| *key);
        let mut items: Vec<_> = match selection.group_level {
            None => rows
                .into_iter()
                .map(|(key, topic, value)| ViewItem::Row(key.into(), topic.clone(), value))
                .collect(),
            Some(level) => rows
                .chunk_by(|one, next| one.0[..level] == next.0[..level])
                .map(|group| {
                    let values = || group.iter().filter_map(|(.., value)| *value);
                    let totals = [
                        values().reduce(|sum, value| sum + value),
                        values().min(),
                        values().max(),
                    ];
                    ViewItem::Group(group[0].0[..level].into(), group.len() as u64, totals)
                })
                .collect(),
        };
        if selection.is_descending {
            items.reverse();
        }
        items
    }
}
