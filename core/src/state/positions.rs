//! A multiset of positions.

use std::collections::BTreeMap;

use crate::keyspace::MessagePosition;

/// A multiset of positions. It allocates nothing while all are equal, as for the one subscriber of a device's filter.
#[derive(Debug, Default)]
pub(super) struct Positions {
    /// The least position, and how often it occurs.
    first: Option<(MessagePosition, u32)>,
    rest: BTreeMap<MessagePosition, u32>,
}

impl Positions {
    pub(super) fn add(&mut self, position: MessagePosition) {
        match &mut self.first {
            Some((first, count)) if *first == position => *count += 1,
            Some((first, _)) if *first < position => *self.rest.entry(position).or_insert(0) += 1,
            first => self.rest.extend(first.replace((position, 1))),
        }
    }

    /// Removes one element; returns whether it was the last at that position.
    ///
    /// # Panics
    /// If there is none.
    pub(super) fn remove(&mut self, position: MessagePosition) -> bool {
        let is_first = self.first() == Some(position);
        let count = match &mut self.first {
            Some((_, count)) if is_first => Some(count),
            _ => self.rest.get_mut(&position),
        };
        let count = count.unwrap_or_else(|| panic!("no element at {position:?}"));
        *count -= 1;
        if *count > 0 {
            return false;
        }
        match is_first {
            true => self.first = self.rest.pop_first(),
            false => drop(self.rest.remove(&position)),
        }
        if self.rest.is_empty() {
            // An emptied map still owns a node.
            self.rest = BTreeMap::new();
        }
        true
    }

    /// Replaces one element.
    pub(super) fn replace(&mut self, old: MessagePosition, new: MessagePosition) {
        self.remove(old);
        self.add(new);
    }

    pub(super) fn contains(&self, position: MessagePosition) -> bool {
        self.first() == Some(position) || self.rest.contains_key(&position)
    }

    pub(super) fn first(&self) -> Option<MessagePosition> {
        self.first.map(|(position, _)| position)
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
