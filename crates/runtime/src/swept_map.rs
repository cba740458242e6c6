//! A map whose entries expire, without a task or timer to remove them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Number of entries below which the map is not swept.
pub const SWEEP_LEN_MIN: usize = 1_024;

/// A map that removes its expired entries whenever its size has doubled since the last time. So an insertion takes amortised
/// logarithmic time, and the map has at most twice the entries that the last sweep has kept, or [`SWEEP_LEN_MIN`].
///
/// Until that sweep, lookups return expired entries too: the caller must treat them like absent ones.
#[derive(Debug)]
pub struct SweptMap<K, V> {
    entries: BTreeMap<K, V>,
    /// Number of entries at which the map is swept next.
    sweep_len: usize,
}

impl<K, V> Default for SweptMap<K, V> {
    fn default() -> Self {
        Self {
            entries: BTreeMap::new(),
            sweep_len: SWEEP_LEN_MIN,
        }
    }
}

impl<K: Ord, V> SweptMap<K, V> {
    /// The value of `key`.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.entries.get(key)
    }

    /// As [`get`](Self::get), to change it.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.entries.get_mut(key)
    }

    /// The entry of `key`. If a sweep is due, first removes all values for which `has_expired` returns true.
    pub fn entry(&mut self, key: K, has_expired: impl Fn(&V) -> bool) -> Entry<'_, K, V> {
        if self.entries.len() >= self.sweep_len {
            self.entries.retain(|_, value| !has_expired(value));
            self.sweep_len = SWEEP_LEN_MIN.max(2 * self.entries.len());
        }
        self.entries.entry(key)
    }

    /// The number of entries, including expired ones.
    #[must_use]
    pub fn entry_count(&self) -> usize {
        self.entries.len()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn only_expired_entries_are_removed() {
        let mut map = SweptMap::default();
        for now in 0..100_000 {
            map.entry(now, |until| *until <= now).or_insert(now + 1_000);
            assert!(map.get(&(now - 999).max(0)).is_some() && map.entry_count() <= 2_000);
        }
    }

    #[test]
    fn sweeps_of_live_entries_take_linear_time() {
        let (mut map, visits) = (SweptMap::default(), Cell::new(0));
        let has_expired = |(): &()| {
            visits.set(visits.get() + 1);
            false
        };
        for key in 0..10_000 {
            map.entry(key, has_expired).or_default();
        }
        assert_eq!(visits.get(), 1_024 + 2_048 + 4_096 + 8_192);
    }
}
