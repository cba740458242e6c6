//! Merges ranges of layers, and of the store below them. For equal keys, the uppermost decides.

use std::cmp::Ordering;

use bytes::Bytes;

use super::layer::{LayerRange, LayerRow};
use super::{Direction, RangeIter, StoreError};

/// The rows of several layers in order, including removed ones.
pub(super) struct LayerRows<'a> {
    /// The ranges that have not ended, in the order of their next rows, and for equal keys the uppermost first.
    ranges: Vec<Begun<'a>>,
    direction: Direction,
}

/// A range with its next row.
struct Begun<'a> {
    head: LayerRow<'a>,
    /// The number of layers above it.
    depth: usize,
    rest: Box<LayerRange<'a>>,
}

impl Begun<'_> {
    fn compare(&self, other: &Self, direction: Direction) -> Ordering {
        compare(direction, self.head.key(), other.head.key()).then(self.depth.cmp(&other.depth))
    }
}

impl<'a> LayerRows<'a> {
    /// `ranges` begin with the uppermost.
    pub(super) fn new(ranges: impl Iterator<Item = LayerRange<'a>>, direction: Direction) -> Self {
        let begin = |(depth, mut rest): (_, LayerRange<'a>)| {
            Some(Begun {
                head: rest.next(direction)?,
                depth,
                rest: Box::new(rest),
            })
        };
        let mut ranges: Vec<_> = ranges.enumerate().filter_map(begin).collect();
        ranges.sort_by(|one, other| one.compare(other, direction));
        Self { ranges, direction }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }

    /// Advances the range with the index `at`, and moves it back to its place. Layers often have different kinds of keys, so that
    /// mostly takes one comparison, however many there are.
    fn advance(&mut self, at: usize) {
        match self.ranges[at].rest.next(self.direction) {
            Some(next) => self.ranges[at].head = next,
            None => return drop(self.ranges.remove(at)),
        }
        if let [range, following, rest @ ..] = &self.ranges[at..]
            && range.compare(following, self.direction).is_gt()
        {
            let passed = 1 + rest.partition_point(|other| range.compare(other, self.direction).is_gt());
            self.ranges[at..=at + passed].rotate_left(1);
        }
    }
}

impl<'a> Iterator for LayerRows<'a> {
    type Item = LayerRow<'a>;

    fn next(&mut self) -> Option<Self::Item> {
        // The key of a single range is not loaded.
        let row = self.ranges.first()?.head;
        while self.ranges.get(1).is_some_and(|hidden| hidden.head.key() == row.key()) {
            self.advance(1);
        }
        self.advance(0);
        Some(row)
    }
}

/// Compares two keys in the order of `direction`.
fn compare(direction: Direction, one: &[u8], other: &[u8]) -> Ordering {
    match direction {
        Direction::Ascending => one.cmp(other),
        Direction::Descending => other.cmp(one),
    }
}

/// The rows of the layers and the base in order.
pub(super) struct Merge<'a> {
    layers: LayerRows<'a>,
    /// The next row of the layers.
    layers_head: Option<LayerRow<'a>>,
    base: RangeIter<'a>,
    /// The next row of the base, if already fetched.
    base_head: Option<(Bytes, Bytes)>,
    /// The base has no more rows or has returned an error.
    base_ended: bool,
}

impl<'a> Merge<'a> {
    pub(super) fn new(mut layers: LayerRows<'a>, base: RangeIter<'a>) -> Self {
        Self {
            layers_head: layers.next(),
            layers,
            base,
            base_head: None,
            base_ended: false,
        }
    }

    fn next_of_base(&mut self) -> Option<Result<(Bytes, Bytes), StoreError>> {
        if self.base_ended {
            return None;
        }
        let next = self.base.next();
        match &next {
            Some(Ok(_)) => {}
            None => self.base_ended = true,
            Some(Err(_)) => {
                // Stop after an error: the remaining entries of the layers alone would be incomplete.
                self.base_ended = true;
                self.layers_head = None;
            }
        }
        next
    }
}

impl Iterator for Merge<'_> {
    type Item = Result<(Bytes, Bytes), StoreError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let Some(row) = self.layers_head else {
                return self.base_head.take().map(Ok).or_else(|| self.next_of_base());
            };
            if self.base_head.is_none() {
                match self.next_of_base() {
                    Some(Ok(row)) => self.base_head = Some(row),
                    Some(Err(error)) => return Some(Err(error)),
                    None => {}
                }
            }
            let order = match &self.base_head {
                Some((base_key, _)) => compare(self.layers.direction, row.key(), base_key),
                None => Ordering::Less,
            };
            if order == Ordering::Greater {
                return self.base_head.take().map(Ok);
            }
            if order == Ordering::Equal {
                self.base_head = None;
            }
            self.layers_head = self.layers.next();
            if let Some(pair) = row.to_pair() {
                return Some(Ok(pair));
            }
        }
    }
}
