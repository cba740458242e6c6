//! Limits how many streams of one kind are open. A stream cannot give way, so the limit has a [reserve](banyan_core::share).

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_core::share::has_room;
use banyan_runtime::party::{Party, PartyMember};
use parking_lot::Mutex;

/// See the module. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Slots {
    count_max: u64,
    taken: Arc<Mutex<Taken>>,
}

#[derive(Debug, Default)]
struct Taken {
    count: u64,
    by_party: BTreeMap<Party, u64>,
}

/// One of the [`Slots`]. It is free when it is dropped.
#[derive(Debug)]
pub struct Slot {
    taken: Arc<Mutex<Taken>>,
    party: Party,
}

impl Taken {
    fn has_room(&self, party: Party, count_max: u64) -> bool {
        let own = self.by_party.get(&party).copied().unwrap_or(0);
        has_room(own, self.count, count_max) || party == Party::Administrator && own < count_max.div_ceil(4)
    }
}

impl Slots {
    /// Lets one party have `count_max`.
    #[must_use]
    pub fn new(count_max: usize) -> Self {
        Self {
            count_max: count_max as u64,
            taken: Arc::default(),
        }
    }

    /// The number of slots that are taken.
    #[must_use]
    pub fn taken_count(&self) -> u64 {
        self.taken.lock().count
    }

    /// Whether `client` would get a slot.
    #[must_use]
    pub fn has_room_for(&self, client: &impl PartyMember) -> bool {
        let party = client.party();
        self.taken.lock().has_room(party, self.count_max)
    }

    /// Takes a slot for `client`, if its party may have another.
    #[must_use]
    pub fn try_take(&self, client: &impl PartyMember) -> Option<Slot> {
        let party = client.party();
        let mut taken = self.taken.lock();
        taken.has_room(party, self.count_max).then(|| {
            taken.count += 1;
            *taken.by_party.entry(party).or_default() += 1;
            Slot {
                taken: Arc::clone(&self.taken),
                party,
            }
        })
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut taken = self.taken.lock();
        taken.count -= 1;
        match taken.by_party.get_mut(&self.party) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(taken.by_party.remove(&self.party)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_party_leaves_room_for_others_and_all_for_an_administrator() {
        let slots = Slots::new(16);
        let take_all = |party| Vec::from_iter(std::iter::from_fn(|| slots.try_take(&party)));
        let held = [1, 2, 3, 4, 5, 6].map(|number| take_all(Party::Client(number)));
        assert_eq!(held.each_ref().map(Vec::len), [16, 4, 2, 1, 1, 0]);
        assert_eq!(take_all(Party::Administrator).len(), 4);
        drop(held);
        assert_eq!((slots.taken_count(), slots.taken.lock().by_party.len()), (0, 0));
    }
}
