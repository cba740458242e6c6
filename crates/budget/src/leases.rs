//! The snapshots that cursors read: kept for some time after their last use, and limited in number.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use banyan_core::party::Party;
use banyan_core::share::Usage;
use banyan_runtime::tasks;
use parking_lot::Mutex;
use tokio::time::Instant;

/// The most parties that are recorded for one snapshot.
const HOLDERS_MAX: usize = 8;

/// Snapshots by key. Cheap to clone; clones share them.
///
/// A snapshot prevents replaced data from being freed, in memory and on disk. So there are at most `count_max` of them: the
/// [party](Party) that has most loses its least recently used one. A task drops each one that was not used for `idle`.
#[derive(Clone)]
pub struct Leases<K, V> {
    idle: Duration,
    count_max: usize,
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
    pub fn new(idle: Duration, count_max: usize) -> Self {
        let table = Table {
            kept: BTreeMap::new(),
            sweeping: false,
        };
        Self {
            idle,
            count_max,
            table: Arc::new(Mutex::new(table)),
        }
    }

    /// Keeps a snapshot, so that cursors of `party` can name `key`.
    pub fn keep(&self, key: K, snapshot: V, party: Party) {
        let mut table = self.table.lock();
        let mut holders = table.kept.remove(&key).map(|lease| lease.holders).unwrap_or_default();
        holders.retain(|holder| *holder != party);
        holders.insert(0, party);
        holders.truncate(HOLDERS_MAX);
        let used_at = Instant::now();
        table.kept.insert(
            key,
            Lease {
                snapshot,
                used_at,
                holders,
            },
        );
        while table.kept.len() > self.count_max && table.give_way(key) {}
        if !std::mem::replace(&mut table.sweeping, true) {
            tasks::spawn(self.clone().sweep());
        }
    }

    /// The snapshot of `key`, if it is still kept. Counts as a use.
    pub fn get(&self, key: K) -> Option<V> {
        let mut table = self.table.lock();
        let lease = table.kept.get_mut(&key)?;
        lease.used_at = Instant::now();
        Some(lease.snapshot.clone())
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
        let snapshots = Leases::new(Duration::from_secs(3600), 2);
        snapshots.keep(1, (), Party::User(1));
        snapshots.keep(2, (), Party::User(1));
        assert!(snapshots.get(1).is_some());
        snapshots.keep(3, (), Party::User(1));
        assert!(snapshots.get(2).is_none());
        assert!(snapshots.get(1).is_some() && snapshots.get(3).is_some());
        snapshots.keep(3, (), Party::User(1));
        assert_eq!(snapshots.count(), 2, "one view per revision");
    }

    #[tokio::test]
    async fn the_party_with_most_gives_way() {
        let snapshots = Leases::new(Duration::from_secs(3600), 6);
        let (modest, greedy) = (Party::User(1), Party::User(2));
        (0..3).for_each(|key| snapshots.keep(key, (), Party::Administrator));
        for (key, party) in [(3, modest), (4, greedy), (3, greedy)] {
            snapshots.keep(key, (), party);
        }
        (5..70).for_each(|key| snapshots.keep(key, (), greedy));
        assert_eq!(
            Vec::from_iter((0..70).filter(|key| snapshots.get(*key).is_some())),
            [0, 1, 2, 3, 68, 69]
        );
    }

    #[tokio::test]
    async fn a_snapshot_of_two_parties_outlasts_the_one_that_gives_way() {
        let snapshots = Leases::new(Duration::from_secs(3600), 6);
        let (slow, fast) = (Party::User(1), Party::User(2));
        (0..4).for_each(|key| snapshots.keep(key, (), slow));
        (3..70).for_each(|key| snapshots.keep(key, (), fast));
        assert!(snapshots.get(3).is_some());
    }

    #[tokio::test]
    async fn idle_snapshots_are_dropped_without_being_asked_for() {
        let snapshots = Leases::new(Duration::ZERO, 2);
        for revision in 1..3 {
            snapshots.keep(revision, (), Party::User(1));
            while snapshots.count() > 0 {
                tokio::task::yield_now().await;
            }
            assert!(snapshots.get(revision).is_none());
        }
    }
}
