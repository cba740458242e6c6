//! A set of whole objects: those of a table, or those that a client reads.

use std::sync::Arc;

use banyan_core::keyspace::{Scan, Selection};
use banyan_core::security::are_covered;
use banyan_core::state::StateSnapshot;
use banyan_core::store::{Direction, StoreError};
use banyan_core::topic::{TopicFilter, TopicName};
use banyan_security::Readable;

use crate::objects::Roots;

/// The first name of some objects, and the first one after them.
pub(super) type Range = [Option<TopicName>; 2];

/// See the module. Cheap to clone.
#[derive(Clone)]
pub(in crate::objects) struct Scope {
    pub roots: Roots,
    /// The topics of the objects: each is a filter of roots, followed by `/#`.
    pub subtrees: Arc<[TopicFilter]>,
    /// The length of the text with which all of them begin, before any wildcard.
    prefix_bytes: usize,
}

impl Scope {
    /// The objects among `roots` that are `readable`; `None` if there are none, or if some are readable only in part.
    pub fn of(roots: &Roots, readable: &Readable) -> Option<Self> {
        Self::among(roots, readable.filters()?)
    }

    fn among(roots: &Roots, subtrees: &[TopicFilter]) -> Option<Self> {
        let is_whole = |filter: &TopicFilter| {
            filter.as_str().ends_with("/#") && filter.levels().count() == usize::from(roots.levels) + 1
        };
        if !subtrees.iter().all(is_whole) {
            return None;
        }
        let first = subtrees.first()?.as_str();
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

    /// All objects of `roots`; `None` for the deepest topics.
    pub fn whole(roots: &Roots) -> Option<Self> {
        Self::among(roots, std::slice::from_ref(&roots.subtrees))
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

    /// Reads the topics of its objects within `range`.
    pub(super) fn scan(&self, snapshot: &StateSnapshot, [start, end]: &Range, direction: Direction) -> Scan {
        let selection = Selection::Range {
            prefix: None,
            start: start.clone(),
            end: end.clone(),
        };
        snapshot.scan(selection, direction).among(&self.subtrees)
    }

    /// Divides its objects into at most `count` ranges, by halving the names between the first and the last root of each. Blocks.
    pub(super) fn ranges(&self, snapshot: &StateSnapshot, count: usize) -> Result<Vec<Range>, StoreError> {
        let mut ranges = vec![[None, None]];
        for _ in 0..count.ilog2() {
            for range in std::mem::take(&mut ranges) {
                let mut ends = Vec::new();
                for direction in [Direction::Ascending, Direction::Descending] {
                    self.scan(snapshot, &range, direction).next_chunk(1, 1, &mut ends)?;
                }
                let [start, end] = range;
                match &ends[..] {
                    [(first, _), (last, _)]
                        if let Some(middle) = middle(self.roots.root_of(first), self.roots.root_of(last)) =>
                    {
                        ranges.extend([[start, Some(middle.clone())], [Some(middle), end]]);
                    }
                    _ => ranges.push([start, end]),
                }
            }
        }
        Ok(ranges)
    }

    /// The approximate memory of the scope, in bytes.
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

/// A name after the root `first`, and not after the root `last`. It has no more levels than they have, so it divides no object.
fn middle(first: &str, last: &str) -> Option<TopicName> {
    let mut lower = first.chars().chain(['/']);
    let (at, low, high) = last
        .char_indices()
        .find_map(|(at, high)| Some((at, lower.next().filter(|low| *low != high)?, high)))?;
    let character = match char::from_u32(u32::from(low).midpoint(u32::from(high) + 1)) {
        // A separator sorts before all other characters, whatever its code.
        Some(between) if low != '/' && between.is_alphanumeric() => between,
        _ => high,
    };
    TopicName::parse(&format!("{}{character}", last.get(..at)?)).ok()
}
