//! The snapshots that cursors read: kept for some time after their last use, and limited in number and by the memory of the node.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::party::Party;
use banyan_core::share::Usage;
use banyan_runtime::tasks;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::Memory;

/// The most first pages that are recorded for one snapshot.
const FIRST_PAGES_MAX: usize = 8;
/// The most parties that are recorded for one snapshot.
const HOLDERS_MAX: usize = 8;

/// How likely a snapshot is to be read again, the least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Claim {
    /// It has served only first pages, and their parties have requested the same ones again, as a dashboard does.
    Repeated,
    /// It has served only first pages.
    First,
    /// A client has continued a cursor.
    Continued,
}

/// Snapshots by key. Cheap to clone; clones share them.
///
/// A snapshot prevents replaced data from being freed, in memory and on disk. So there are at most `count_max` of them: the
/// [party](Party) that has most loses its least recently used one. A task drops each one that was not used for `idle`.
#[derive(Clone)]
pub struct Leases<K, V> {
    idle: Duration,
    count_max: usize,
    /// The memory that a snapshot keeps alive.
    outdated_bytes: fn(&V) -> usize,
    table: Arc<Mutex<Table<K, V>>>,
}

struct Table<K, V> {
    kept: BTreeMap<K, Lease<V>>,
    /// Whether the task that drops idle snapshots is running. It ends when there are none.
    sweeping: bool,
}

struct Lease<V> {
    snapshot: V,
    used_at: Instant,
    /// The latest parties that have kept the snapshot. It is dropped when the last of them gives way.
    holders: Vec<Party>,
    /// The first pages that were not requested again. A full list no longer changes, since it may be incomplete.
    first_pages: Vec<(Party, u64)>,
    is_continued: bool,
}

impl<V> Lease<V> {
    const fn claim(&self) -> Claim {
        match (self.is_continued, self.first_pages.is_empty()) {
            (true, _) => Claim::Continued,
            (false, false) => Claim::First,
            (false, true) => Claim::Repeated,
        }
    }
}

impl<K: Ord + Copy, V> Table<K, V> {
    /// Takes one snapshot from the party that has most, other than that of `spared`. Returns whether there was one.
    fn give_way(&mut self, spared: K) -> bool {
        let mut usage = Usage::default();
        for (key, lease) in &self.kept {
            let item = (*key != spared).then_some((Reverse(lease.used_at), *key));
            for party in &lease.holders {
                // An administrator gives way last.
                usage.add(*party, item, u64::from(*party != Party::Administrator));
            }
        }
        // Of parties with equally many snapshots, the one with the least recently used gives way.
        let candidates = usage
            .largest_first()
            .filter_map(|(count, party, item)| Some((count, (*item)?, party)));
        let Some((_, (_, key), party)) = candidates.max() else {
            return false;
        };
        self.kept.retain(|other, lease| {
            lease.holders.retain(|holder| (*other, *holder) != (key, party));
            !lease.holders.is_empty()
        });
        true
    }
}

impl<K: Ord + Copy + Send + 'static, V: Clone + Send + 'static> Leases<K, V> {
    /// Keeps at most `count_max` values, each until it was not used for `idle`.
    pub fn new(idle: Duration, count_max: usize, outdated_bytes: fn(&V) -> usize) -> Self {
        let table = Table {
            kept: BTreeMap::new(),
            sweeping: false,
        };
        Self {
            idle,
            count_max,
            outdated_bytes,
            table: Arc::new(Mutex::new(table)),
        }
    }

    /// Keeps a snapshot, so that cursors of `party` can name `key`. `page` is the same for each request of the same page.
    pub fn keep(&self, key: K, snapshot: V, party: Party, page: u64) {
        let mut table = self.table.lock();
        let mut lease = table.kept.remove(&key).unwrap_or_else(|| Lease {
            snapshot,
            used_at: Instant::now(),
            holders: Vec::new(),
            first_pages: Vec::new(),
            is_continued: false,
        });
        lease.used_at = Instant::now();
        lease.holders.retain(|holder| *holder != party);
        lease.holders.insert(0, party);
        lease.holders.truncate(HOLDERS_MAX);
        if !lease.is_continued {
            for other in table.kept.values_mut().chain([&mut lease]) {
                if other.first_pages.len() < FIRST_PAGES_MAX {
                    other.first_pages.retain(|first| *first != (party, page));
                }
            }
            lease.first_pages.push((party, page));
            lease.first_pages.truncate(FIRST_PAGES_MAX);
        }
        table.kept.insert(key, lease);
        while table.kept.len() > self.count_max && table.give_way(key) {}
        if !std::mem::replace(&mut table.sweeping, true) {
            tasks::spawn(self.clone().sweep());
        }
    }

    /// The snapshot of `key`, if it is still kept. Counts as a use.
    pub fn get(&self, key: K) -> Option<V> {
        let mut table = self.table.lock();
        let lease = table.kept.get_mut(&key)?;
        (lease.used_at, lease.is_continued) = (Instant::now(), true);
        Some(lease.snapshot.clone())
    }

    /// Drops the least recently used snapshot that keeps memory alive, has at most `claim`, and was not used within `grace`. Returns
    /// whether there was one. Freeing it can take milliseconds.
    pub fn end_oldest(&self, claim: Claim, grace: Duration) -> bool {
        let mut table = self.table.lock();
        let candidates = table.kept.iter().filter(|(_, lease)| {
            lease.claim() <= claim && lease.used_at.elapsed() >= grace && (self.outdated_bytes)(&lease.snapshot) > 0
        });
        let oldest = candidates.min_by_key(|(_, lease)| lease.used_at).map(|(key, _)| *key);
        let ended = oldest.and_then(|key| table.kept.remove(&key));
        drop(table);
        ended.is_some()
    }

    /// Drops the snapshots that `memory` [recalls](Memory::recalls).
    pub fn end_recalled(&self, memory: &Memory) {
        let is_recalled = |_: &K, lease: &mut Lease<V>| {
            memory.recalls((self.outdated_bytes)(&lease.snapshot), lease.used_at.elapsed())
        };
        // They are freed without the lock.
        let _ended = Vec::from_iter(self.table.lock().kept.extract_if(.., is_recalled));
    }

    /// Drops the snapshots whose key is not `kept`.
    pub fn retain(&self, kept: impl Fn(&K) -> bool) {
        self.table.lock().kept.retain(|key, _| kept(key));
    }

    /// The number of values.
    pub fn count(&self) -> usize {
        self.table.lock().kept.len()
    }

    async fn sweep(self) {
        while let Some(next) = self.drop_idle() {
            tokio::time::sleep_until(next).await;
        }
    }

    /// Returns when the next snapshot becomes idle.
    fn drop_idle(&self) -> Option<Instant> {
        let mut table = self.table.lock();
        table.kept.retain(|_, lease| lease.used_at.elapsed() < self.idle);
        table.sweeping = !table.kept.is_empty();
        table.kept.values().map(|lease| lease.used_at + self.idle).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_least_recently_used_goes_first() {
        let snapshots = Leases::new(Duration::from_secs(3600), 2, |()| 0);
        snapshots.keep(1, (), Party::User(1), 0);
        snapshots.keep(2, (), Party::User(1), 0);
        assert!(snapshots.get(1).is_some());
        snapshots.keep(3, (), Party::User(1), 0);
        assert!(snapshots.get(2).is_none());
        assert!(snapshots.get(1).is_some() && snapshots.get(3).is_some());
        snapshots.keep(3, (), Party::User(1), 0);
        assert_eq!(snapshots.count(), 2, "one view per revision");
    }

    #[tokio::test]
    async fn the_party_with_most_gives_way() {
        let snapshots = Leases::new(Duration::from_secs(3600), 6, |()| 0);
        let (modest, greedy) = (Party::User(1), Party::User(2));
        (0..3).for_each(|key| snapshots.keep(key, (), Party::Administrator, 0));
        for (key, party) in [(3, modest), (4, greedy), (3, greedy)] {
            snapshots.keep(key, (), party, 0);
        }
        (5..70).for_each(|key| snapshots.keep(key, (), greedy, 0));
        assert_eq!(
            Vec::from_iter((0..70).filter(|key| snapshots.get(*key).is_some())),
            [0, 1, 2, 3, 68, 69]
        );
    }

    #[tokio::test]
    async fn a_snapshot_of_two_parties_outlasts_the_one_that_gives_way() {
        let snapshots = Leases::new(Duration::from_secs(3600), 6, |()| 0);
        let (slow, fast) = (Party::User(1), Party::User(2));
        (0..4).for_each(|key| snapshots.keep(key, (), slow, 0));
        (3..70).for_each(|key| snapshots.keep(key, (), fast, 0));
        assert!(snapshots.get(3).is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn repeated_first_pages_give_way_first_and_continued_lists_last() {
        let (snapshots, party) = (
            Leases::new(Duration::from_secs(3600), 9, |bytes| *bytes),
            Party::User(1),
        );
        let (list, other_list, dashboard) = (1, 2, 3);
        let pages = [
            (list, 1),
            (other_list, 1),
            (dashboard, 0),
            (dashboard, 1),
            (dashboard, 1),
        ];
        for (key, (page, bytes)) in pages.into_iter().enumerate() {
            snapshots.keep(key, bytes, party, page);
            assert!(snapshots.get(0).is_some());
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        let after = |claim, grace_s| {
            while snapshots.end_oldest(claim, Duration::from_secs(grace_s)) {}
            Vec::from_iter(snapshots.table.lock().kept.keys().copied())
        };
        assert_eq!(after(Claim::Repeated, 0), [0, 1, 2, 4], "one keeps nothing alive");
        assert_eq!(after(Claim::First, 2), [0, 2, 4]);
        assert_eq!(after(Claim::First, 0), [0, 2]);
    }

    #[tokio::test]
    async fn idle_snapshots_are_dropped_without_being_asked_for() {
        let snapshots = Leases::new(Duration::ZERO, 2, |()| 0);
        for revision in 1..3 {
            snapshots.keep(revision, (), Party::User(1), 0);
            while snapshots.count() > 0 {
                tokio::task::yield_now().await;
            }
            assert!(snapshots.get(revision).is_none());
        }
    }
}
