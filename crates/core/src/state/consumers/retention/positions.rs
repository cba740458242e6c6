//! A multiset of positions.

use std::collections::BTreeMap;

use crate::position::MessagePosition;

/// A multiset of positions. It allocates nothing while all are equal, as for the one subscriber of a device's filter.
#[derive(Debug, Default)]
pub(in crate::state) struct Positions {
    /// The least position, unless `first_count` is 0.
    first: MessagePosition,
    first_count: u32,
    /// The other positions, and how often each occurs; `None` instead of an empty map.
    #[expect(
        clippy::box_collection,
        reason = "there is a multiset for each device, and most have no map"
    )]
    rest: Option<Box<BTreeMap<MessagePosition, u32>>>,
}

impl Positions {
    pub(super) fn add(&mut self, position: MessagePosition) {
        match self.first() {
            None => (self.first, self.first_count) = (position, 1),
            Some(first) if first == position => self.first_count += 1,
            Some(first) if first < position => *self.rest.get_or_insert_default().entry(position).or_insert(0) += 1,
            Some(first) => {
                self.rest.get_or_insert_default().insert(first, self.first_count);
                (self.first, self.first_count) = (position, 1);
            }
        }
    }

    /// Removes one element; returns whether it was the last at that position.
    ///
    /// # Panics
    /// If there is none.
    pub(super) fn remove(&mut self, position: MessagePosition) -> bool {
        let is_first = self.first() == Some(position);
        let count = match is_first {
            true => Some(&mut self.first_count),
            false => self.rest.as_mut().and_then(|rest| rest.get_mut(&position)),
        };
        let count = count.unwrap_or_else(|| panic!("no element at {position:?}"));
        *count -= 1;
        if *count > 0 {
            return false;
        }
        let rest = self.rest.as_deref_mut();
        match is_first {
            true => (self.first, self.first_count) = rest.and_then(BTreeMap::pop_first).unwrap_or_default(),
            false => drop(rest.and_then(|rest| rest.remove(&position))),
        }
        self.rest.take_if(|rest| rest.is_empty());
        true
    }

    /// Replaces one element.
    pub(super) fn replace(&mut self, old: MessagePosition, new: MessagePosition) {
        self.remove(old);
        self.add(new);
    }

    pub(in crate::state) fn contains(&self, position: MessagePosition) -> bool {
        self.first() == Some(position) || self.rest.as_ref().is_some_and(|rest| rest.contains_key(&position))
    }

    /// The least element that is not before `start`.
    pub(super) fn first_from(&self, start: MessagePosition) -> Option<MessagePosition> {
        let later = || Some(*self.rest.as_ref()?.range(start..).next()?.0);
        self.first().filter(|first| *first >= start).or_else(later)
    }

    pub(super) fn first(&self) -> Option<MessagePosition> {
        (self.first_count > 0).then_some(self.first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_is_the_least_of_the_remaining() {
        let at = MessagePosition::first_of;
        let mut positions = Positions::default();
        for revision in [5, 3, 3, 9, 7] {
            positions.add(at(revision));
        }
        assert_eq!(positions.first(), Some(at(3)));
        assert!(!positions.remove(at(3)));
        assert_eq!(positions.first(), Some(at(3)));
        assert!(positions.remove(at(3)) && positions.remove(at(7)));
        assert_eq!(positions.first(), Some(at(5)));
        assert!(positions.contains(at(9)) && !positions.contains(at(3)) && !positions.contains(at(7)));
    }
}
