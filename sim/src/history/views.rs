//! The records of the scenario `views`.

use std::collections::BTreeSet;
use std::fmt;

use super::{Consistency, Time};

/// All records of its clients.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ViewHistory {
    /// Time and revision of each acknowledged write or definition.
    pub writes: Vec<(Time, u64)>,
    /// Queries with at least one page.
    pub queries: Vec<ViewQuery>,
    /// The copy of a follower, each time that a node has reported it as complete.
    pub copies: Vec<ViewContents>,
    /// Nodes and views whose index has not caught up after the healing.
    pub lagging_indexes: BTreeSet<(u64, &'static str)>,
    /// Followers that have not caught up after the healing.
    pub lagging_followers: BTreeSet<u32>,
    /// Names of coverage counters, once for each occurrence.
    pub events: Vec<&'static str>,
}

/// A part of a view. All keys are pairs of integers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ViewSelection {
    /// The name of the view.
    pub view: &'static str,
    /// Bounds of the first element of the keys, both included.
    pub range: Option<(i64, i64)>,
    /// Groups of this level instead of rows.
    pub group_level: Option<usize>,
    /// Whether the highest key comes first.
    pub is_descending: bool,
}

/// A row or a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ViewItem {
    /// Key, topic and value.
    Row(Vec<i64>, String, Option<i64>),
    /// Key and count; sum, minimum and maximum.
    Group(Vec<i64>, u64, [Option<i64>; 3]),
}

/// Items that a client has received.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ViewContents {
    /// Time of the request.
    pub invoked_at: Time,
    /// The node that has reported the revision.
    pub node: u64,
    /// The requested part.
    pub selection: ViewSelection,
    /// The revision in the answer.
    pub revision: u64,
    /// In the order of the selection.
    pub items: Vec<ViewItem>,
    /// Whether further pages were left unread.
    pub has_more: bool,
}

/// A query with its pages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ViewQuery {
    /// The requested consistency.
    pub consistency: Consistency,
    /// Revision and definition of each page.
    pub pages: Vec<(u64, u64)>,
    /// The items of all pages.
    pub contents: ViewContents,
}

impl ViewSelection {
    /// Its query string.
    #[must_use]
    pub fn parameters(&self) -> Vec<String> {
        let range = self.range.map(|(low, high)| match low == high {
            true => format!("prefix=[{low}]"),
            false => format!("startkey=[{low}]&endkey=[{}]", high + 1),
        });
        let level = self.group_level.map(|level| format!("group_level={level}"));
        let order = self.is_descending.then(|| "order=desc".to_owned());
        [range, level, order].into_iter().flatten().collect()
    }
}

impl ViewItem {
    /// Its key.
    #[must_use]
    pub fn key(&self) -> &[i64] {
        let (Self::Row(key, ..) | Self::Group(key, ..)) = self;
        key
    }
}

impl ViewContents {
    /// Describes the first difference from `all` items of the selection.
    #[must_use]
    pub fn difference(&self, all: &[ViewItem]) -> Option<String> {
        let at = self
            .items
            .iter()
            .zip(all)
            .take_while(|(own, other)| own == other)
            .count();
        let (own, other) = (self.items.get(at), all.get(at));
        (own.is_some() || other.is_some() != self.has_more)
            .then(|| format!("{self} has {own:?} as item {at}, instead of {other:?}"))
    }
}

impl fmt::Display for ViewContents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (view, parameters) = (self.selection.view, self.selection.parameters().join("&"));
        write!(
            f,
            "`{view}?{parameters}` of revision {} from node {}",
            self.revision, self.node
        )
    }
}
