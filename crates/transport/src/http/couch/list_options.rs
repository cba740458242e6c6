//! The options of `_all_docs` and `_all_dbs`, from the URL and from the body.

use std::collections::BTreeSet;
use std::ops::{Bound, RangeBounds};

use banyan_api::problem::ProblemKind;
use banyan_core::store::Direction;
use banyan_couch::{IdOrder, Shown};
use banyan_document::Value;

use super::call::Call;
use super::error::{CouchError, Result};

/// The options that are JSON in a URL too.
const KEY_OPTIONS: [&str; 6] = ["keys", "key", "startkey", "start_key", "endkey", "end_key"];

/// What a list contains. Of two options for the same thing, the later counts.
#[derive(Clone)]
pub(super) struct ListOptions {
    pub(super) keys: Option<Vec<Value>>,
    pub(super) is_descending: bool,
    pub(super) skip: usize,
    pub(super) limit: usize,
    pub(super) shows_update_seq: bool,
    pub(super) includes_documents: bool,
    pub(super) shown: Shown,
    start: Limit,
    end: Limit,
    includes_end: bool,
}

/// One end of the range.
#[derive(Clone, Default)]
struct Limit {
    /// `startkey` or `endkey`. Only a string limits ids.
    key: Option<Value>,
    /// `startkey_docid` or `endkey_docid`, which counts without such a string.
    id: Option<String>,
}

impl ListOptions {
    /// The options of `body`, then those of the URL.
    pub(super) fn of(body: Value, call: &Call) -> Result<Self> {
        let mut options = Self {
            keys: None,
            is_descending: false,
            skip: 0,
            limit: usize::MAX,
            shows_update_seq: false,
            includes_documents: false,
            shown: call.shown()?,
            start: Limit::default(),
            end: Limit::default(),
            includes_end: true,
        };
        options = options.with(body)?;
        let mut seen = BTreeSet::new();
        for name in call.parameter_names().filter(|name| seen.insert(*name)) {
            let json = if KEY_OPTIONS.contains(&name) {
                call.json_parameter(name)?
            } else {
                None
            };
            let text = || Value::String(call.query.get(name).unwrap_or_default().to_owned());
            options.set(name, json.unwrap_or_else(text))?;
        }
        options.checked()
    }

    /// These options, then those of `body`.
    pub(super) fn with(mut self, body: Value) -> Result<Self> {
        let Value::Object(members) = body else {
            return Err(CouchError::bad_request("write the options as an object"));
        };
        for (name, value) in members.into_iter().filter(|(_, value)| *value != Value::Null) {
            self.set(&name, value)?;
        }
        self.checked()
    }

    /// The ids of the range.
    pub(super) fn order(&self) -> IdOrder {
        let direction = if self.is_descending {
            Direction::Descending
        } else {
            Direction::Ascending
        };
        let (start, end) = self.bounds();
        IdOrder::new(start, end, direction)
    }

    /// The selected part of `names`.
    pub(super) fn page_of(&self, mut names: Vec<String>) -> Vec<String> {
        let mut range = self.bounds();
        names.sort();
        if self.is_descending {
            names.reverse();
            range = (range.1, range.0);
        }
        names.retain(|name| range.contains(name));
        names.into_iter().skip(self.skip).take(self.limit).collect()
    }

    fn bounds(&self) -> (Bound<String>, Bound<String>) {
        let at_end = if self.includes_end {
            Bound::Included
        } else {
            Bound::Excluded
        };
        let start = self.start.id().map_or(Bound::Unbounded, Bound::Included);
        (start, self.end.id().map_or(Bound::Unbounded, at_end))
    }

    /// CouchDB ignores other names, and its clients send some.
    fn set(&mut self, name: &str, value: Value) -> Result<()> {
        let text = || match &value {
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        let flag = || match text().to_ascii_lowercase().as_str() {
            "true" | "1" | "" => Ok(true),
            "false" | "0" => Ok(false),
            _ => Err(invalid(format!("{name}: write true or false"))),
        };
        let number = || {
            text()
                .parse()
                .map_err(|_| invalid(format!("{name}: write a whole number, without sign")))
        };
        match name {
            "keys" => match value {
                Value::Array(keys) => self.keys = Some(keys),
                _ => return Err(CouchError::bad_request("keys: write an array")),
            },
            "key" => (self.start.key, self.end.key) = (Some(value.clone()), Some(value)),
            "startkey" | "start_key" => self.start.key = Some(value),
            "endkey" | "end_key" => self.end.key = Some(value),
            "startkey_docid" | "start_key_doc_id" => self.start.id = Some(text()),
            "endkey_docid" | "end_key_doc_id" => self.end.id = Some(text()),
            "inclusive_end" => self.includes_end = flag()?,
            "descending" => self.is_descending = flag()?,
            "skip" => self.skip = number()?,
            "limit" => self.limit = number()?,
            "update_seq" => self.shows_update_seq = flag()?,
            "include_docs" => self.includes_documents = flag()?,
            "conflicts" => self.shown.conflicts = flag()?,
            "attachments" => self.shown.attachments = flag()?,
            _ => {}
        }
        Ok(())
    }

    fn checked(self) -> Result<Self> {
        match self.keys.is_some() && (self.start.key.is_some() || self.end.key.is_some()) {
            true => Err(invalid("`keys` cannot be combined with `key`, `startkey` or `endkey`")),
            false => Ok(self),
        }
    }
}

impl Limit {
    fn id(&self) -> Option<String> {
        match &self.key {
            Some(Value::String(id)) => Some(id.clone()),
            _ => self.id.clone(),
        }
    }
}

fn invalid(reason: impl Into<String>) -> CouchError {
    CouchError::new(ProblemKind::InvalidParameter, "query_parse_error", reason)
}
