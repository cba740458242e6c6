//! The maximum of numbers that come and go.
//!
//! If only the maximum were kept, its removal would require reading all numbers again. With a few runners-up that is rare, because new
//! numbers keep taking their places.

use serde::{Deserialize, Serialize};

const PLACES: usize = 6;

/// The greatest numbers of a multiset.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Greatest {
    /// Distinct numbers with how often each occurs, the greatest first. No number that is missing here is greater than one of these.
    places: [(f64, u64); PLACES],
    /// How many places are taken.
    taken: usize,
    /// Whether numbers may be missing.
    has_more: bool,
}

impl Greatest {
    fn listed(&self) -> &[(f64, u64)] {
        &self.places[..self.taken.min(PLACES)]
    }

    /// The maximum; `None` without numbers, or if it [is unknown](Self::is_unknown).
    pub(crate) fn first(&self) -> Option<f64> {
        self.listed().first().map(|(number, _)| *number)
    }

    /// Whether all numbers with a place were removed, and others may be left.
    pub(crate) const fn is_unknown(&self) -> bool {
        self.taken == 0 && self.has_more
    }

    /// The place that `number` has or would take.
    fn place_of(&self, number: f64) -> usize {
        self.listed().partition_point(|(other, _)| *other > number)
    }

    pub(crate) fn add(&mut self, number: f64, count: u64) {
        let at = self.place_of(number);
        match self.listed().get(at) {
            Some((other, _)) if *other == number => self.places[at].1 += count,
            None if self.has_more || at == PLACES => self.has_more = true,
            _ => {
                self.places[at..].rotate_right(1);
                self.places[at] = (number, count);
                self.has_more |= self.taken == PLACES;
                self.taken = PLACES.min(self.taken + 1);
            }
        }
    }

    /// Removes one `number` that was added.
    pub(crate) fn remove(&mut self, number: f64) {
        let at = self.place_of(number);
        match self.listed().get(at) {
            Some(&(other, 2..)) if other == number => self.places[at].1 -= 1,
            Some(&(other, _)) if other == number => {
                self.places[at..].rotate_left(1);
                self.taken -= 1;
            }
            _ => {}
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        other
            .listed()
            .iter()
            .for_each(|&(number, count)| self.add(number, count));
        if other.has_more {
            // Below the last of `other`, its numbers are missing.
            let least = other.listed().last().map_or(f64::INFINITY, |(least, _)| *least);
            (self.taken, self.has_more) = (self.listed().partition_point(|(number, _)| *number >= least), true);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn of(numbers: &[u8]) -> Greatest {
        let mut greatest = Greatest::default();
        numbers.iter().for_each(|number| greatest.add((*number).into(), 1));
        greatest
    }

    proptest! {
        #[test]
        fn the_maximum_is_right_or_unknown(
            parts in prop::collection::vec(prop::collection::vec(0..30_u8, 0..15), 1..4),
            steps in prop::collection::vec(prop::option::weighted(0.3, 0..30_u8), 0..60),
        ) {
            let (mut greatest, mut numbers) = (Greatest::default(), parts.concat());
            parts.iter().for_each(|part| greatest.merge(&of(part)));
            prop_assert!(!greatest.is_unknown());
            for step in steps {
                numbers.sort_unstable();
                if !greatest.is_unknown() {
                    prop_assert_eq!(greatest.first(), numbers.last().copied().map(f64::from));
                }
                match step {
                    Some(number) => greatest.add((*numbers.push_mut(number)).into(), 1),
                    None => numbers.pop().into_iter().for_each(|number| greatest.remove(number.into())),
                }
            }
        }
    }

    #[test]
    fn it_is_unknown_only_after_the_loss_of_all_places() {
        let mut greatest = of(&Vec::from_iter(0..20));
        let unknown = (0..20).rev().position(|number| {
            greatest.remove(number.into());
            greatest.is_unknown()
        });
        assert_eq!(unknown, Some(PLACES - 1));
    }
}
