//! `_find` without an index: examines documents in the order of their ids, and keeps the ids of one page.
//!
//! A page is complete or an error, because clients take a short page for the last one.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::ops::Bound;

use banyan_api::record::{decode_base64url, encode_base64url};
use banyan_core::limits::TOPIC_BYTES_MAX;
use banyan_core::store::Direction;
use banyan_document::Value;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::collation::Comparer;
use crate::selector::{IdRange, PARSED_BYTES_PER_BYTE, path_of, value_at};
use crate::{Fields, IdOrder, Invalid, Selector};

/// CouchDB's default of `limit`.
const LIMIT: usize = 25;
/// Most documents that one request examines.
const EXAMINED_MAX: usize = 100_000;
/// Most memory of the ids and keys of a page, with the skipped ones, bytes.
const PAGE_BYTES_MAX: usize = 16 * 1024 * 1024;
const SORT_FIELDS_MAX: usize = 16;
/// Largest JSON of the values by which a document is sorted, bytes. Two such keys never exhaust a [`Comparer`].
const KEY_BYTES_MAX: usize = 4 * 1024;
/// Longest name of a field in `sort`, bytes.
const NAME_BYTES_MAX: usize = 1024;
/// Room for the JSON of a key and an id, bytes.
const BOOKMARK_BYTES_MAX: usize = 2 * (KEY_BYTES_MAX + TOPIC_BYTES_MAX);
/// The bookmark of the beginning.
const NO_BOOKMARK: &str = "nil";

/// The body of a request.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FindRequest {
    selector: Box<RawValue>,
    fields: Option<Box<RawValue>>,
    limit: Option<usize>,
    skip: Option<usize>,
    sort: Option<Vec<Value>>,
    bookmark: Option<String>,
    /// Whether documents have `_conflicts`.
    pub conflicts: Option<bool>,
    /// Whether the answer describes the work.
    pub execution_stats: Option<bool>,
    /// There are no indexes.
    pub use_index: Option<IgnoredAny>,
    // These permit stale answers, or demand fresh ones. Every answer is fresh.
    #[serde(rename = "r")]
    _quorum: Option<IgnoredAny>,
    #[serde(rename = "update")]
    _update: Option<IgnoredAny>,
    #[serde(rename = "stable")]
    _stable: Option<IgnoredAny>,
    #[serde(rename = "stale")]
    _stale: Option<IgnoredAny>,
}

/// A search in progress.
pub struct Find {
    /// The members of documents that the answer shows.
    pub fields: Option<Fields>,
    /// Number of documents that were examined.
    pub examined_count: usize,
    selector: Selector,
    /// Empty for the order of ids.
    sort: Vec<Vec<String>>,
    direction: Direction,
    after: Option<Rank>,
    skip: usize,
    /// `skip` and `limit` together.
    wanted_count: usize,
    /// The first matches so far, in order.
    page: VecDeque<Rank>,
    page_bytes: usize,
}

/// The place of a document in the order. A bookmark is that of the last document of a page.
#[derive(Serialize, Deserialize)]
struct Rank {
    /// An array of the values of the fields in `sort`.
    key: Value,
    id: String,
    #[serde(skip)]
    bytes: usize,
}

impl Find {
    /// # Errors
    /// A member of `request` is invalid.
    pub fn new(request: &FindRequest) -> Result<Self, Invalid> {
        let (sort, direction) = parse_sort(request.sort.as_deref().unwrap_or_default())?;
        let bookmark = request
            .bookmark
            .as_deref()
            .filter(|text| !["", NO_BOOKMARK].contains(text));
        let skip = request.skip.unwrap_or(0);
        Ok(Self {
            fields: request
                .fields
                .as_ref()
                .map_or(Ok(None), |fields| Fields::parse(fields.get()))?,
            examined_count: 0,
            selector: Selector::parse(request.selector.get())?,
            after: bookmark.map(|text| parse_bookmark(text, sort.len())).transpose()?,
            sort,
            direction,
            skip,
            wanted_count: skip.saturating_add(request.limit.unwrap_or(LIMIT)),
            page: VecDeque::new(),
            page_bytes: 0,
        })
    }

    /// The ids to examine.
    #[must_use]
    pub fn order(&self) -> IdOrder {
        let IdRange { lowest, highest } = self.selector.id_range();
        let ends = match self.direction {
            Direction::Ascending => [lowest, highest],
            Direction::Descending => [highest, lowest],
        };
        let [start, end] = ends.map(|id| id.map_or(Bound::Unbounded, Bound::Included));
        let after = self.after.as_ref().filter(|_| self.sort.is_empty());
        IdOrder::new(
            after.map_or(start, |after| Bound::Excluded(after.id.clone())),
            end,
            self.direction,
        )
    }

    /// Whether no further document can change the page.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.selector.is_empty_list
            || self.wanted_count == self.skip
            || self.sort.is_empty() && self.page.len() == self.wanted_count
    }

    /// Examines the JSON `document`, which has the next `id` of the [`order`](Self::order).
    ///
    /// # Errors
    /// The search exceeds a limit.
    pub fn examine(&mut self, id: String, document: &str) -> Result<(), Invalid> {
        self.examined_count += 1;
        if self.examined_count > EXAMINED_MAX {
            return Err(Self::exceeds(format_args!("examines at most {EXAMINED_MAX} documents")));
        }
        let Some(rank) = self.rank(id, document)? else {
            return Ok(());
        };
        let precedes = |other: &Rank| other.compare(&rank, self.direction).is_lt();
        if !self.after.as_ref().is_none_or(precedes) {
            return Ok(());
        }
        let index = match self.page.back().is_none_or(precedes) {
            true => self.page.len(),
            false => self.page.partition_point(precedes),
        };
        self.page_bytes += rank.bytes;
        self.page.insert(index, rank);
        if self.page.len() > self.wanted_count {
            self.page_bytes -= self.page.pop_back().map_or(0, |last| last.bytes);
        }
        match self.page_bytes <= PAGE_BYTES_MAX {
            true => Ok(()),
            false => Err(Invalid::form(
                "the page is too large; lower `limit` and `skip`, and continue with `bookmark`",
            )),
        }
    }

    /// The error of a search that is beyond `limit`.
    pub fn exceeds(limit: impl std::fmt::Display) -> Invalid {
        Invalid::form(format_args!(
            "_find has no indexes, and {limit}; limit `_id` with $gt and $lt, or define a view at /v1/views"
        ))
    }

    /// Its approximate memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.selector.bytes() + self.fields.as_ref().map_or(0, Fields::bytes) + self.page_bytes
    }

    /// The ids of the page.
    pub fn ids(&self) -> impl ExactSizeIterator<Item = &String> {
        self.page.iter().skip(self.skip).map(|rank| &rank.id)
    }

    /// The bookmark of the next page.
    #[must_use]
    pub fn bookmark(&self) -> String {
        let last = self
            .page
            .back()
            .filter(|_| self.page.len() > self.skip)
            .or(self.after.as_ref());
        let json = last.and_then(|rank| serde_json::to_vec(rank).ok());
        json.map_or_else(|| NO_BOOKMARK.to_owned(), |json| encode_base64url(&json))
    }

    /// `None` if the document does not match, or lacks a field of `sort`: CouchDB's index would not contain it.
    fn rank(&self, id: String, document: &str) -> Result<Option<Rank>, Invalid> {
        let too_costly = || Self::exceeds(format_args!("the document `{id}` is too costly for this selector"));
        let document = Value::parse_exact(document).map_err(|_| too_costly())?;
        if !self.selector.decide(&document).ok_or_else(too_costly)? {
            return Ok(None);
        }
        let values: Option<Vec<_>> = self.sort.iter().map(|path| value_at(&document, path)).collect();
        let Some(values) = values else { return Ok(None) };
        let key_bytes: usize = values.iter().map(|value| value.to_string().len()).sum();
        if key_bytes > KEY_BYTES_MAX {
            return Err(Invalid::form(format_args!(
                "sort: the values of the document `{id}` exceed {KEY_BYTES_MAX} bytes; sort by other fields"
            )));
        }
        Ok(Some(Rank {
            key: Value::Array(values.into_iter().cloned().collect()),
            bytes: size_of::<Rank>() + id.len() + key_bytes * PARSED_BYTES_PER_BYTE,
            id,
        }))
    }
}

impl Rank {
    fn compare(&self, other: &Self, direction: Direction) -> Ordering {
        let order = Comparer::new()
            .compare(&self.key, &other.key, false)
            .then_with(|| self.id.cmp(&other.id));
        match direction {
            Direction::Ascending => order,
            Direction::Descending => order.reverse(),
        }
    }
}

/// The paths before `_id`, which is the last field of every order.
fn parse_sort(fields: &[Value]) -> Result<(Vec<Vec<String>>, Direction), Invalid> {
    let invalid = || {
        Invalid::form(format_args!(
            r#"sort: write up to {SORT_FIELDS_MAX} fields, all as "NAME" or {{"NAME":"asc"}}, or all as {{"NAME":"desc"}}"#
        ))
    };
    let (mut paths, mut common) = (Vec::new(), None);
    for field in fields {
        let (name, direction) = match field {
            Value::String(name) => (name, Direction::Ascending),
            Value::Object(members) => match members.as_slice() {
                [(name, Value::String(word))] if word == "asc" => (name, Direction::Ascending),
                [(name, Value::String(word))] if word == "desc" => (name, Direction::Descending),
                _ => return Err(invalid()),
            },
            _ => return Err(invalid()),
        };
        if *common.get_or_insert(direction) != direction || paths.len() == SORT_FIELDS_MAX {
            return Err(invalid());
        }
        if name.len() > NAME_BYTES_MAX {
            return Err(Invalid::form(format_args!(
                "sort: a name has at most {NAME_BYTES_MAX} bytes"
            )));
        }
        paths.push(path_of(name)?);
    }
    let paths = paths.into_iter().take_while(|path| path != &["_id"]);
    Ok((paths.collect(), common.unwrap_or(Direction::Ascending)))
}

fn parse_bookmark(text: &str, field_count: usize) -> Result<Rank, Invalid> {
    let json = decode_base64url(text).filter(|json| json.len() <= BOOKMARK_BYTES_MAX);
    json.and_then(|json| serde_json::from_slice::<Rank>(&json).ok())
        .filter(|rank| matches!(&rank.key, Value::Array(values) if values.len() == field_count))
        .ok_or_else(|| Invalid::form("bookmark: send that of the previous page with the same `sort`, or none"))
}
