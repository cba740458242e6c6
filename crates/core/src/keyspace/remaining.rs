//! The position of a read of topics, in either direction.

use bytes::Bytes;

use super::KeyKind;
use crate::store::Direction;

/// The keys that a read has not passed yet: `lower <= key < upper`.
#[derive(Debug, Clone)]
pub(crate) struct Remaining {
    pub(crate) lower: Vec<u8>,
    pub(crate) upper: Vec<u8>,
    pub(crate) direction: Direction,
}

impl Remaining {
    pub(crate) fn new((lower, upper): (Bytes, Bytes), direction: Direction) -> Self {
        Self {
            lower: lower.into(),
            upper: upper.into(),
            direction,
        }
    }

    /// The keys of all topics.
    pub(crate) fn all(direction: Direction) -> Self {
        let (lower, upper) = KeyKind::Topic.range();
        Self {
            lower: lower.into(),
            upper: upper.into(),
            direction,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.lower >= self.upper
    }

    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        *self.lower <= *key && *key < *self.upper
    }

    /// Keeps only the keys with `lower <= key < upper`.
    pub(crate) fn restrict(&mut self, lower: &[u8], upper: &[u8]) {
        if *lower > *self.lower {
            lower.clone_into(&mut self.lower);
        }
        if *upper < *self.upper {
            upper.clone_into(&mut self.upper);
        }
    }

    /// Continues at or above `bound` when ascending, and below it when descending. Never moves back.
    pub(crate) fn skip_to(&mut self, bound: &[u8]) {
        match self.direction {
            Direction::Ascending => self.restrict(bound, &[u8::MAX]),
            Direction::Descending => self.restrict(&[], bound),
        }
    }

    /// Continues beyond `key`. Never moves back.
    pub(crate) fn pass(&mut self, key: &[u8]) {
        match self.direction {
            Direction::Ascending if *key >= *self.lower => {
                key.clone_into(&mut self.lower);
                self.lower.push(0);
            }
            Direction::Ascending => {}
            Direction::Descending => self.skip_to(key),
        }
    }

    pub(crate) fn exhaust(&mut self) {
        self.upper.clear();
    }
}
