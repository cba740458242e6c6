//! The snapshots that cursors read: kept for some time after their last use, and limited in number.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::tasks;

/// Snapshots by key. Cheap to clone; clones share them.
///
/// A snapshot prevents replaced data from being freed, in memory and on disk. So there are at most `count_max` of them (the
/// least recently used is dropped first), and a task drops each one that was not used for `idle`.
#[derive(Clone)]
pub struct Leases<K, V> {
    idle: Duration,
    count_max: usize,
    table: Arc<Mutex<Table<K, V>>>,
}

struct Table<K, V> {
    /// Each with the time of its last use.
    kept: BTreeMap<K, (V, Instant)>,
    /// Whether the task that drops idle snapshots is running. It ends when there are none.
    sweeping: bool,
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

    /// Keeps a snapshot, so that cursors can name `key`.
    pub fn keep(&self, key: K, snapshot: V) {
        let mut table = self.table.lock();
        table.kept.insert(key, (snapshot, Instant::now()));
        if table.kept.len() > self.count_max
            && let Some((&oldest, _)) = table.kept.iter().min_by_key(|(_, (_, used))| *used)
        {
            table.kept.remove(&oldest);
        }
        if !std::mem::replace(&mut table.sweeping, true) {
            tasks::spawn(self.clone().sweep());
        }
    }

    /// The snapshot of `key`, if it is still kept. Counts as a use.
    pub fn get(&self, key: K) -> Option<V> {
        let mut table = self.table.lock();
        let (snapshot, used) = table.kept.get_mut(&key)?;
        *used = Instant::now();
        Some(snapshot.clone())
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
        table.kept.retain(|_, (_, used)| used.elapsed() < self.idle);
        table.sweeping = !table.kept.is_empty();
        table.kept.values().map(|(_, used)| *used + self.idle).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_least_recently_used_goes_first() {
        let snapshots = Leases::new(Duration::from_secs(3600), 2);
        snapshots.keep(1, ());
        snapshots.keep(2, ());
        assert!(snapshots.get(1).is_some());
        snapshots.keep(3, ());
        assert!(snapshots.get(2).is_none());
        assert!(snapshots.get(1).is_some() && snapshots.get(3).is_some());
        snapshots.keep(3, ());
        assert_eq!(snapshots.count(), 2, "one view per revision");
    }

    #[tokio::test]
    async fn idle_snapshots_are_dropped_without_being_asked_for() {
        let snapshots = Leases::new(Duration::ZERO, 2);
        for revision in 1..3 {
            snapshots.keep(revision, ());
            while snapshots.count() > 0 {
                tokio::task::yield_now().await;
            }
            assert!(snapshots.get(revision).is_none());
        }
    }
}
