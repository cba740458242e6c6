//! The two rules for a limit that all [parties](crate::party) share.
//!
//! Where nothing that is held can be taken away, a party needs [room](has_room) for more. Elsewhere the party with the largest
//! [`Usage`] gives way.

use std::collections::{BTreeMap, BTreeSet};

use crate::counter::subtract;
use crate::small_map::SmallMap;

/// Whether a party that holds `own` of `all` may take more. Up to `max`, every party may. A reserve of half as much follows, from which
/// a party may take only while it holds less than what is left of the reserve.
#[must_use]
pub const fn has_room(own: u64, all: u64, max: u64) -> bool {
    all < max || own + all < max + max / 2
}

/// The items that each party `P` holds, and their total amount. The largest holder gives way, with its greatest item.
#[derive(Debug)]
pub struct Usage<P, I> {
    by_party: BTreeMap<P, Holder<I>>,
    by_amount: BTreeSet<(u64, P)>,
}

#[derive(Debug)]
struct Holder<I> {
    amount: u64,
    items: SmallMap<I, ()>,
}

impl<P, I> Default for Usage<P, I> {
    fn default() -> Self {
        Self {
            by_party: BTreeMap::new(),
            by_amount: BTreeSet::new(),
        }
    }
}

impl<P: Ord + Copy, I: Ord> Usage<P, I> {
    /// Records that `party` holds `item`, which raises its total by `amount`.
    pub fn add(&mut self, party: P, item: I, amount: u64) {
        self.change(party, |holder| {
            holder.items.insert(item, ());
            holder.amount += amount;
        });
    }

    /// Records that `party` has released `item`, which lowers its total by `amount`.
    pub fn remove(&mut self, party: P, item: &I, amount: u64) {
        self.change(party, |holder| {
            holder.items.remove(item);
            holder.amount = subtract(holder.amount, amount);
        });
    }

    /// The total, the party and the greatest item of each holder, in the order in which they give way: the largest total first, and
    /// of equal totals the greater party.
    pub fn largest_first(&self) -> impl Iterator<Item = (u64, P, &I)> {
        let holders = self.by_amount.iter().rev();
        holders.filter_map(|&(amount, party)| Some((amount, party, self.by_party[&party].items.last_key()?)))
    }

    fn change(&mut self, party: P, change: impl FnOnce(&mut Holder<I>)) {
        let holder = self.by_party.entry(party).or_insert_with(|| Holder {
            amount: 0,
            items: SmallMap::default(),
        });
        self.by_amount.remove(&(holder.amount, party));
        change(holder);
        match holder.items.is_empty() {
            true => drop(self.by_party.remove(&party)),
            false => drop(self.by_amount.insert((holder.amount, party))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_greedy_party_leaves_half_of_the_reserve() {
        let mut all = 0;
        let taken = [(); 4].map(|()| {
            let own = (0..).find(|own| !has_room(*own, all + own, 64)).unwrap();
            all += own;
            own
        });
        assert_eq!(taken, [64, 16, 8, 4]);
    }

    #[test]
    fn the_largest_holder_gives_way_with_its_greatest_item() {
        let mut usage = Usage::default();
        for (party, size) in [('a', 5), ('b', 2), ('b', 4), ('c', 2)] {
            usage.add(party, size, size);
        }
        let evicted = std::iter::from_fn(|| {
            let (_, party, &size) = usage.largest_first().next()?;
            usage.remove(party, &size, size);
            Some((party, size))
        });
        assert_eq!(Vec::from_iter(evicted), [('b', 4), ('a', 5), ('c', 2), ('b', 2)]);
    }
}
