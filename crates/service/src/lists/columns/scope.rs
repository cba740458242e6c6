//! A set of whole objects: those of a table, or those that a client reads.

use std::sync::Arc;

use banyan_core::keyspace::{Scan, Selection};
use banyan_core::security::are_covered;
use banyan_core::state::StateSnapshot;
use banyan_core::store::Direction;
use banyan_core::topic::TopicFilter;
use banyan_security::Readable;

use crate::lists::Roots;

/// See the module. Cheap to clone.
#[derive(Clone)]
pub(in crate::lists) struct Scope {
    pub roots: Roots,
    /// The topics of the objects: each is a filter of roots, followed by `/#`.
    pub subtrees: Arc<[TopicFilter]>,
    /// The length of the text with which all of them begin, before any wildcard.
    prefix_bytes: usize,
}

impl Scope {
    /// The objects among `roots` that are `readable`; `None` if there are none, or if some are readable only in part.
    pub fn of(roots: &Roots, readable: &Readable) -> Option<Self> {
        let subtrees = readable.filters()?;
        let is_whole = |filter: &TopicFilter| {
            filter.as_str().ends_with("/#") && filter.levels().count() == usize::from(roots.levels) + 1
        };
        let first = subtrees.first().filter(|_| subtrees.iter().all(is_whole))?.as_str();
        let common_bytes = |filter: &TopicFilter| {
            let pairs = first.bytes().zip(filter.as_str().bytes());
            pairs.take_while(|(one, other)| one == other && *one != b'+').count()
        };
        Some(Self {
            roots: roots.clone(),
            prefix_bytes: subtrees.iter().map(common_bytes).min()?,
            subtrees: subtrees.iter().map(TopicFilter::detach).collect(),
        })
    }

    pub fn root_filters(&self) -> Vec<&str> {
        let filters = self.subtrees.iter();
        filters
            .filter_map(|filter| filter.as_str().strip_suffix("/#"))
            .collect()
    }

    /// Whether it has all objects of `other`.
    pub fn covers(&self, other: &Self) -> bool {
        self.roots.levels == other.roots.levels
            && other.prefix().starts_with(self.prefix())
            && are_covered(&other.subtrees, &self.subtrees)
    }

    pub fn equals(&self, other: &Self) -> bool {
        self.subtrees == other.subtrees
    }

    /// Reads all topics of its objects.
    pub fn scan(&self, snapshot: &StateSnapshot) -> Scan {
        let scan = |filter: &TopicFilter| snapshot.scan(Selection::Filter(filter.clone()), Direction::Ascending);
        match &*self.subtrees {
            [only] => scan(only),
            several => scan(&self.roots.subtrees).among(several),
        }
    }

    /// Its approximate memory.
    pub fn bytes(&self) -> usize {
        let filters = self.subtrees.iter();
        filters
            .map(|filter| 2 * size_of::<TopicFilter>() + filter.as_str().len())
            .sum()
    }

    fn prefix(&self) -> &[u8] {
        let first = self.subtrees.first().map(TopicFilter::as_bytes);
        first.and_then(|text| text.get(..self.prefix_bytes)).unwrap_or_default()
    }
}
