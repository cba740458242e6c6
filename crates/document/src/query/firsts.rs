//! The least elements of a set that is too large to hold, while the set changes.

use std::collections::BTreeMap;

/// Invariant: `held` has exactly those elements of the set whose keys are below `horizon`.
///
/// So its first elements are those of the set. Once too few are left, only a new pass over the set finds the next ones.
pub(super) struct Firsts<K, V> {
    pub held: BTreeMap<K, V>,
    /// `None`: above all keys.
    horizon: Option<K>,
}

impl<K, V> Default for Firsts<K, V> {
    fn default() -> Self {
        Self {
            held: BTreeMap::new(),
            horizon: None,
        }
    }
}

impl<K: Ord, V> Firsts<K, V> {
    /// Whether an element with this key belongs in `held`.
    pub fn admits(&self, key: &K) -> bool {
        self.horizon.as_ref().is_none_or(|horizon| key < horizon)
    }

    /// The least key that does not belong in `held`, if there is one.
    pub const fn horizon(&self) -> Option<&K> {
        self.horizon.as_ref()
    }

    /// Adds an element that it [admits](Self::admits), and keeps at most `count_max`.
    pub fn insert(&mut self, key: K, value: V, count_max: usize) {
        self.held.insert(key, value);
        if self.held.len() > count_max {
            self.evict();
        }
    }

    /// Lowers the horizon to the last element, and returns that.
    pub fn evict(&mut self) -> Option<(&K, V)> {
        let (key, value) = self.held.pop_last()?;
        Some((self.horizon.insert(key), value))
    }

    /// Whether it has the first `count` elements, or all.
    pub fn has(&self, count: usize) -> bool {
        self.held.len() >= count || self.horizon.is_none()
    }
}
