//! Limits how many streams of one kind are open, or their total size. A stream cannot give way, so the limit has a [reserve](banyan_core::share).

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_core::party::{Party, PartyMember};
use banyan_core::share::has_room;
use parking_lot::Mutex;

/// Permits that a client gets at once or not at all. Each party has a share of them. Cheap to clone.
#[derive(Debug, Clone)]
pub struct PermitPool {
    count_max: u64,
    taken: Arc<Mutex<Taken>>,
}

#[derive(Debug, Default)]
struct Taken {
    count: u64,
    by_party: BTreeMap<Party, u64>,
}

/// One or more permits of a [`PermitPool`]. They are returned when it is dropped.
#[derive(Debug)]
pub struct PoolPermit {
    pool: PermitPool,
    party: Party,
    /// The number of permits for which it stands.
    size: u64,
}

impl Taken {
    /// Whether `party` could take `count` permits, at least one, one after the other.
    fn has_room(&self, party: Party, count: u64, count_max: u64) -> bool {
        let own = self.by_party.get(&party).copied().unwrap_or(0) + count - 1;
        has_room(own, self.count + count - 1, count_max) || party == Party::Administrator && own < count_max.div_ceil(4)
    }
}

impl PermitPool {
    /// Lets one party have `count_max`.
    #[must_use]
    pub fn new(count_max: usize) -> Self {
        Self {
            count_max: count_max as u64,
            taken: Arc::default(),
        }
    }

    /// Only the reserve of a limit of `count_max`, for clients that have found the limit used up. The limit itself is counted elsewhere
    /// and without parties, so a party's share depends only on what it holds of the reserve.
    #[must_use]
    pub fn reserve_of(count_max: usize) -> Self {
        let pool = Self::new(count_max);
        pool.taken.lock().count = pool.count_max;
        pool
    }

    /// The number of permits that are taken.
    #[must_use]
    pub fn taken_count(&self) -> u64 {
        self.taken.lock().count
    }

    /// Whether `client` would get a permit.
    #[must_use]
    pub fn has_room_for(&self, client: &impl PartyMember) -> bool {
        let party = client.party();
        self.taken.lock().has_room(party, 1, self.count_max)
    }

    /// Takes a permit for `client`, if its party may have another.
    #[must_use]
    pub fn try_take(&self, client: &impl PartyMember) -> Option<PoolPermit> {
        self.try_take_many(client, 1)
    }

    /// Takes `count` permits for `client`, if its party may have so many more.
    #[must_use]
    pub fn try_take_many(&self, client: &impl PartyMember, count: usize) -> Option<PoolPermit> {
        let mut permit = PoolPermit {
            pool: self.clone(),
            party: client.party(),
            size: 0,
        };
        permit.try_resize(count).then_some(permit)
    }
}

impl PoolPermit {
    /// Lets it stand for `size` permits. Returns false, and changes nothing, if its party may not have so many.
    pub fn try_resize(&mut self, size: usize) -> bool {
        let (size, mut taken) = (size as u64, self.pool.taken.lock());
        if size > self.size && !taken.has_room(self.party, size - self.size, self.pool.count_max) {
            return false;
        }
        taken.count = taken.count + size - self.size;
        let own = taken.by_party.entry(self.party).or_default();
        *own = *own + size - self.size;
        if *own == 0 {
            taken.by_party.remove(&self.party);
        }
        self.size = size;
        true
    }
}

impl Drop for PoolPermit {
    fn drop(&mut self) {
        self.try_resize(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_party_leaves_room_for_others_and_all_for_an_administrator() {
        let pool = PermitPool::new(16);
        let take_all = |party| Vec::from_iter(std::iter::from_fn(|| pool.try_take(&party)));
        let held = [1, 2, 3, 4, 5, 6].map(|number| take_all(Party::User(number)));
        assert_eq!(held.each_ref().map(Vec::len), [16, 4, 2, 1, 1, 0]);
        assert_eq!(take_all(Party::Administrator).len(), 4);
        drop(held);
        assert_eq!((pool.taken_count(), pool.taken.lock().by_party.len()), (0, 0));
    }

    #[test]
    fn a_permit_grows_within_the_share_of_its_party() {
        let pool = PermitPool::new(100);
        let [mut first, mut second] = [1, 2].map(|number| pool.try_take(&Party::User(number)).unwrap());
        assert!(!first.try_resize(100) && first.try_resize(99));
        assert!(!second.try_resize(30) && second.try_resize(25));
        drop(first);
        assert_eq!(pool.taken_count(), 25);
    }

    #[test]
    fn each_party_leaves_half_of_a_separate_reserve() {
        let pool = PermitPool::reserve_of(64);
        let take_all = |party| Vec::from_iter(std::iter::from_fn(|| pool.try_take_many(&party, 2)));
        let held = [1, 2, 3].map(|number| take_all(Party::User(number)));
        assert_eq!(held.each_ref().map(Vec::len), [8, 4, 2]);
        drop(held);
        assert_eq!(take_all(Party::User(3)).len(), 8);
    }
}
