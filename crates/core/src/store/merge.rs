//! Merges ranges of layers, and of the store below them. For equal keys, the uppermost decides.

use std::cmp::Ordering;

use bytes::Bytes;

use super::layer::{LayerRange, LayerRow};
use super::{Direction, RangeIter, StoreError};

/// The rows of several layers in order, including removed ones.
pub(super) struct LayerRows<'a> {
    /// The ranges that have not ended, the uppermost first, each with its next row.
    ranges: Vec<(LayerRow<'a>, LayerRange<'a>)>,
    direction: Direction,
}

impl<'a> LayerRows<'a> {
    /// `ranges` begin with the uppermost.
    pub(super) fn new(ranges: impl Iterator<Item = LayerRange<'a>>, direction: Direction) -> Self {
        let begun = ranges.filter_map(|mut range| Some((range.next(direction)?, range)));
        Self {
            ranges: begun.collect(),
            direction,
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.ranges.is_empty()
    }
}

impl<'a> Iterator for LayerRows<'a> {
    type Item = LayerRow<'a>;

    fn next(&mut self) -> Option<Self::Item> {
        let direction = self.direction;
        // Of equal rows, `min_by` returns the first.
        let heads = self.ranges.iter().map(|(head, _)| *head).enumerate();
        let (first, row) = heads.min_by(|(_, one), (_, other)| compare(direction, one.key(), other.key()))?;
        // The key of a single range is not loaded.
        let mut index = 0;
        self.ranges.retain_mut(|(head, range)| {
            let is_passed = index == first || head.key() == row.key();
            index += 1;
            !is_passed || range.next(direction).map(|next| *head = next).is_some()
        });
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
