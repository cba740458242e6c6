//! The clients that wait for a [`Budget`](crate::Budget).
//!
//! Parties are served in turn, so a client does not wait for all the requests of another party.

use std::collections::BTreeMap;
use std::ops::Bound;

use banyan_core::party::Party;

/// The order in which the entries of one party are served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    /// The oldest and the newest entry in turn.
    Alternating,
    /// The oldest entry first.
    Arrival,
}

/// The party of an entry, and the number of its arrival.
pub(crate) type QueueKey = (Party, u64);

#[derive(Debug)]
pub(crate) struct Queue<T> {
    pub(crate) entries: BTreeMap<QueueKey, T>,
    /// The party that was served last.
    served: Option<Party>,
    /// Changes after each round of all parties.
    serves_newest: bool,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self {
            entries: BTreeMap::new(),
            served: None,
            serves_newest: false,
        }
    }
}

impl<T> Queue<T> {
    /// Removes the entry whose turn it is, if it `fits`.
    pub(crate) fn serve(&mut self, order: Order, fits: impl FnOnce(&T) -> bool) -> Option<T> {
        let (first, _) = self.entries.first_key_value()?;
        let after = self
            .served
            .map_or(Bound::Unbounded, |party| Bound::Excluded((party, u64::MAX)));
        let next = self.entries.range((after, Bound::Unbounded)).next();
        let serves_newest = self.serves_newest ^ (next.is_none() && order == Order::Alternating);
        let (party, _) = *next.map_or(first, |(place, _)| place);
        let mut own = self.entries.range((party, 0)..=(party, u64::MAX));
        let entry = if serves_newest { own.next_back() } else { own.next() };
        let place = *entry.filter(|(_, entry)| fits(entry))?.0;
        (self.served, self.serves_newest) = (Some(party), serves_newest);
        self.entries.remove(&place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parties_are_served_in_turn() {
        for (order, expected) in [
            (Order::Arrival, [0, 5, 1, 6, 2, 3, 4]),
            (Order::Alternating, [0, 5, 4, 6, 1, 3, 2]),
        ] {
            let mut queue = Queue::default();
            queue
                .entries
                .extend((0..7).map(|number| ((Party::User(number / 5), number), number)));
            assert_eq!(queue.serve(order, |_| false), None);
            assert_eq!(
                Vec::from_iter(std::iter::from_fn(|| queue.serve(order, |_| true))),
                expected
            );
        }
    }
}
