//! The revisions of a document, by CouchDB's rules alone. History is never cut.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde_json::{Value, json};

use super::client::text;
use crate::client::http::elements;

/// Generation and id.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rev(pub(super) u64, pub(super) String);

impl Rev {
    pub(super) fn parse(name: &Value) -> Option<Self> {
        let (generation, id) = name.as_str()?.split_once('-')?;
        Some(Self(generation.parse().ok()?, id.to_owned()))
    }

    /// The revisions in a row of `_changes`.
    pub(super) fn of_change(row: &Value) -> impl Iterator<Item = Self> {
        elements(&row["changes"])
            .iter()
            .filter_map(|change| Self::parse(&change["rev"]))
    }

    /// The time in the id of a value; `None` for an edit.
    pub(super) fn value_time_us(&self) -> Option<u64> {
        banyan_core::sync::Rev::new(self.0, &self.1).ok()?.value_time_us()
    }
}

impl fmt::Display for Rev {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.0, self.1)
    }
}

impl fmt::Debug for Rev {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A revision as replication carries it.
pub(super) struct FullRev {
    /// The revision, then its ancestors.
    pub(super) path: Vec<Rev>,
    /// The members, with `_deleted` and `_attachments`.
    pub(super) body: Value,
}

impl FullRev {
    /// Reads a document that has `_revisions`.
    pub(super) fn of_document(document: &Value) -> Self {
        let history = &document["_revisions"];
        let generations = (1..=history["start"].as_u64().expect("a document with its history")).rev();
        let path = generations.zip(elements(&history["ids"]));
        let mut body = without(document, &["_id", "_rev", "_revisions"]);
        if let Some(Value::Object(attachments)) = body.get_mut("_attachments") {
            for attachment in attachments.values_mut() {
                *attachment = without(attachment, &["digest", "length", "revpos"]);
            }
        }
        Self {
            path: path
                .map(|(generation, id)| Rev(generation, text(id).to_owned()))
                .collect(),
            body,
        }
    }

    pub(super) fn into_document(self, id: &str) -> Value {
        let (mut document, rev) = (self.body, &self.path[0]);
        let ids: Vec<_> = self.path.iter().map(|rev| &rev.1).collect();
        document["_id"] = id.into();
        document["_rev"] = rev.to_string().into();
        document["_revisions"] = json!({ "start": rev.0, "ids": ids });
        document
    }
}

#[derive(Default, Clone)]
pub(super) struct Tree {
    parents: BTreeMap<Rev, Rev>,
    ancestors: BTreeSet<Rev>,
    bodies: BTreeMap<Rev, Value>,
}

impl Tree {
    /// Adds `revision`. The error describes how it contradicts an earlier one.
    pub(super) fn add(&mut self, FullRev { path, body }: &FullRev) -> Result<(), String> {
        let known = self.bodies.entry(path[0].clone()).or_insert_with(|| body.clone());
        if known != body {
            return Err(format!("{} has the contents {known} and {body}", path[0]));
        }
        for (child, parent) in path.iter().zip(&path[1..]) {
            let known = self.parents.entry(child.clone()).or_insert_with(|| parent.clone());
            if known != parent {
                return Err(format!("{child} has the parents {known} and {parent}"));
            }
            self.ancestors.insert(parent.clone());
        }
        Ok(())
    }

    pub(super) fn contains(&self, rev: &Rev) -> bool {
        self.bodies.contains_key(rev) || self.ancestors.contains(rev)
    }

    /// Ascending.
    pub(super) fn leaves(&self) -> impl Iterator<Item = &Rev> {
        self.bodies.keys().filter(|rev| !self.ancestors.contains(rev))
    }

    /// The leaves that are not deletions, ascending.
    pub(super) fn live(&self) -> impl Iterator<Item = &Rev> {
        self.leaves().filter(|rev| self.bodies[rev]["_deleted"] != true)
    }

    pub(super) fn winner(&self) -> Option<&Rev> {
        self.live().last().or_else(|| self.leaves().last())
    }

    /// `rev`, then its ancestors.
    pub(super) fn path<'a>(&'a self, rev: &'a Rev) -> impl Iterator<Item = &'a Rev> {
        std::iter::successors(Some(rev), |rev| self.parents.get(rev))
    }

    /// Whether `rev` has children, and all of them are known to be deletions.
    pub(super) fn is_ended(&self, rev: &Rev) -> bool {
        let mut children = self.parents.iter().filter(|(_, parent)| *parent == rev);
        self.ancestors.contains(rev)
            && children.all(|(child, _)| self.bodies.get(child).is_some_and(|body| body["_deleted"] == true))
    }

    /// The payload of a topic whose winner is `rev`, if the body is known.
    pub(super) fn payload(&self, rev: &Rev) -> Option<Value> {
        Some(without(self.bodies.get(rev)?, &["$mqtt", "_attachments"]))
    }

    pub(super) fn revision(&self, leaf: &Rev) -> FullRev {
        FullRev {
            path: self.path(leaf).cloned().collect(),
            body: self.bodies[leaf].clone(),
        }
    }
}

fn without(object: &Value, names: &[&str]) -> Value {
    let members = object.as_object().into_iter().flatten();
    let kept = members.filter(|(name, _)| !names.contains(&name.as_str()));
    kept.map(|(name, value)| (name.clone(), value.clone())).collect()
}
