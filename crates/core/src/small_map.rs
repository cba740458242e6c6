//! An ordered map for the many that have a few entries, such as the subscriptions of a device.

use std::borrow::Borrow;
use std::collections::BTreeMap;

/// Largest number of entries in a slice.
const FEW_MAX: usize = 8;

/// An ordered map that takes only the memory of its entries while it has few. A `BTreeMap` allocates room for eleven with its first.
#[derive(Debug, Clone)]
pub struct SmallMap<K, V>(Entries<K, V>);

#[derive(Debug, Clone)]
enum Entries<K, V> {
    /// Sorted by key.
    Few(Box<[(K, V)]>),
    #[expect(clippy::box_collection, reason = "every map would be half as large again")]
    Many(Box<BTreeMap<K, V>>),
}

impl<K, V> Default for SmallMap<K, V> {
    fn default() -> Self {
        Self(Entries::Few(Box::default()))
    }
}

impl<K, V> SmallMap<K, V> {
    /// The number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        match &self.0 {
            Entries::Few(few) => few.len(),
            Entries::Many(many) => many.len(),
        }
    }

    /// Whether it has no entry.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// The entries, by key.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        let (few, many) = match &self.0 {
            Entries::Few(few) => (&few[..], None),
            Entries::Many(many) => (&[][..], Some(many.iter())),
        };
        let few = few.iter().map(|(key, value)| (key, value));
        few.chain(many.into_iter().flatten())
    }

    /// The greatest key.
    #[must_use]
    pub fn last_key(&self) -> Option<&K> {
        match &self.0 {
            Entries::Few(few) => few.last().map(|(key, _)| key),
            Entries::Many(many) => many.keys().next_back(),
        }
    }

    /// Whether `accept` returns true for an entry. Faster than the same with [`iter`](Self::iter).
    pub fn any(&self, mut accept: impl FnMut(&K, &V) -> bool) -> bool {
        match &self.0 {
            Entries::Few(few) => few.iter().any(|(key, value)| accept(key, value)),
            Entries::Many(many) => many.iter().any(|(key, value)| accept(key, value)),
        }
    }
}

impl<K: Ord, V> SmallMap<K, V> {
    /// The value of `key`.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        match &self.0 {
            Entries::Few(few) => search(few, key).ok().map(|at| &few[at].1),
            Entries::Many(many) => many.get(key),
        }
    }

    /// As [`get`](Self::get), to change it.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        match &mut self.0 {
            Entries::Few(few) => search(few, key).ok().map(|at| &mut few[at].1),
            Entries::Many(many) => many.get_mut(key),
        }
    }

    /// Whether `key` has a value.
    pub fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    /// Sets the value of `key`, and returns the former one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        let few = match &mut self.0 {
            Entries::Few(few) => few,
            Entries::Many(many) => return many.insert(key, value),
        };
        let at = match search(few, &key) {
            Ok(at) => return Some(std::mem::replace(&mut few[at].1, value)),
            Err(at) => at,
        };
        let mut entries = std::mem::take(few).into_vec();
        entries.reserve_exact(1);
        entries.insert(at, (key, value));
        self.0 = match entries.len() {
            ..=FEW_MAX => Entries::Few(entries.into()),
            _ => Entries::Many(Box::new(entries.into_iter().collect())),
        };
        None
    }

    /// Removes `key`, and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        match &mut self.0 {
            Entries::Few(few) => {
                let at = search(few, key).ok()?;
                let mut entries = std::mem::take(few).into_vec();
                let (_, value) = entries.remove(at);
                *few = entries.into();
                Some(value)
            }
            Entries::Many(many) => {
                let value = many.remove(key);
                if many.len() <= FEW_MAX / 2 {
                    self.0 = Entries::Few(std::mem::take(&mut **many).into_iter().collect());
                }
                value
            }
        }
    }
}

fn search<K: Borrow<Q>, V, Q: Ord + ?Sized>(few: &[(K, V)], key: &Q) -> Result<usize, usize> {
    few.binary_search_by(|(other, _)| other.borrow().cmp(key))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_equals_a_btree_map(steps in prop::collection::vec((0..12_u8, any::<Option<u8>>()), 0..400)) {
            let (mut map, mut model) = (SmallMap::default(), BTreeMap::new());
            for (key, value) in steps {
                match value {
                    Some(value) => prop_assert_eq!(map.insert(key, value), model.insert(key, value)),
                    None => prop_assert_eq!(map.remove(&key), model.remove(&key)),
                }
                prop_assert!(map.iter().eq(&model));
                prop_assert!((0..12).all(|key| map.get(&key) == model.get(&key)));
                prop_assert_eq!(map.any(|other, _| *other == key), value.is_some());
            }
        }
    }
}
