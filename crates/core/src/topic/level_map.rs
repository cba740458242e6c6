//! The branches below one level of a [`FilterTrie`](super::FilterTrie).
//!
//! Most levels have one or two, and a few have one for each device. A search tree would compare a device's name with some twenty
//! others, each elsewhere in memory, so many branches are kept in a hash table.

use std::collections::BTreeMap;
use std::fmt;

use hashbrown::HashTable;

use crate::store::hash_of_key;

/// Largest number of entries in a slice.
const FEW_MAX: usize = 8;

/// A map from the text of a level. It has no order, so it cannot be iterated.
#[derive(Clone)]
pub(super) enum LevelMap<V> {
    Few(Box<[Entry<V>]>),
    /// With the hashes, so that the table can grow without loading every level.
    Many(Box<HashTable<(u64, Entry<V>)>>),
}

type Entry<V> = (Box<[u8]>, V);

impl<V> Default for LevelMap<V> {
    fn default() -> Self {
        Self::Few(Box::default())
    }
}

impl<V> LevelMap<V> {
    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::Few(few) if few.is_empty())
    }

    pub(super) fn get(&self, level: &[u8]) -> Option<&V> {
        let (_, value) = match self {
            Self::Few(few) => few.iter().find(|(other, _)| **other == *level)?,
            Self::Many(many) => &many.find(hash_of_key(level), is_of(level))?.1,
        };
        Some(value)
    }

    pub(super) fn get_mut(&mut self, level: &[u8]) -> Option<&mut V> {
        let (_, value) = match self {
            Self::Few(few) => few.iter_mut().find(|(other, _)| **other == *level)?,
            Self::Many(many) => &mut many.find_mut(hash_of_key(level), is_of(level))?.1,
        };
        Some(value)
    }

    /// The value of `level`, which `new` creates if there is none.
    pub(super) fn get_or_insert_with(&mut self, level: &[u8], new: impl FnOnce() -> V) -> &mut V {
        if self.get(level).is_none() {
            let entry = (level.into(), new());
            match self {
                Self::Few(few) => *self = std::mem::take(few).into_iter().chain([entry]).collect(),
                Self::Many(many) => insert(many, entry),
            }
        }
        self.get_mut(level).expect("it exists, or was just inserted")
    }

    pub(super) fn remove(&mut self, level: &[u8]) {
        match self {
            Self::Few(few) => *few = (std::mem::take(few).into_iter().filter(|(other, _)| **other != *level)).collect(),
            Self::Many(many) => {
                if let Ok(found) = many.find_entry(hash_of_key(level), is_of(level)) {
                    found.remove();
                }
                // Gives back the memory of devices that have left.
                if many.len() <= (FEW_MAX / 2).max(many.num_buckets() / 8) {
                    *self = many.drain().map(|(_, entry)| entry).collect();
                }
            }
        }
    }
}

fn is_of<V>(level: &[u8]) -> impl Fn(&(u64, Entry<V>)) -> bool {
    move |(_, (other, _))| **other == *level
}

fn insert<V>(table: &mut HashTable<(u64, Entry<V>)>, entry: Entry<V>) {
    let hash = hash_of_key(&entry.0);
    table.insert_unique(hash, (hash, entry), |(hash, _)| *hash);
}

/// The levels must differ.
impl<V> FromIterator<Entry<V>> for LevelMap<V> {
    fn from_iter<I: IntoIterator<Item = Entry<V>>>(entries: I) -> Self {
        let entries: Box<[_]> = entries.into_iter().collect();
        if entries.len() <= FEW_MAX {
            return Self::Few(entries);
        }
        let mut table = HashTable::with_capacity(entries.len());
        entries.into_iter().for_each(|entry| insert(&mut table, entry));
        Self::Many(Box::new(table))
    }
}

/// Sorted, so that equal maps look the same.
impl<V: fmt::Debug> fmt::Debug for LevelMap<V> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries: Vec<_> = match self {
            Self::Few(few) => few.iter().collect(),
            Self::Many(many) => many.iter().map(|(_, entry)| entry).collect(),
        };
        let by_text = entries
            .iter()
            .map(|(level, value)| (String::from_utf8_lossy(level), value));
        BTreeMap::from_iter(by_text).fmt(formatter)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_equals_a_btree_map(steps in prop::collection::vec((0..14_u8, any::<Option<u8>>()), 0..400)) {
            let (mut map, mut model) = (LevelMap::default(), BTreeMap::new());
            for (level, value) in steps {
                let level = level.to_string();
                if let Some(value) = value {
                    let expected = *model.entry(level.clone()).or_insert(value);
                    prop_assert_eq!(*map.get_or_insert_with(level.as_bytes(), || value), expected);
                } else {
                    model.remove(&level);
                    map.remove(level.as_bytes());
                }
                prop_assert_eq!(map.get(level.as_bytes()), model.get(&level));
                prop_assert_eq!(map.is_empty(), model.is_empty());
                prop_assert_eq!(format!("{map:?}"), format!("{model:?}"));
            }
        }
    }

    #[test]
    fn a_table_shrinks_when_its_levels_are_removed() {
        let level = |number: u32| Box::from(number.to_be_bytes());
        let mut map: LevelMap<_> = (0..10_000).map(|number| (level(number), number)).collect();
        (100..10_000).for_each(|number| map.remove(&level(number)));
        assert!((0..100).all(|number| map.get(&level(number)) == Some(&number)));
        assert_matches!(&map, LevelMap::Many(many) if many.num_buckets() <= 1_024);
        (0..100).for_each(|number| map.remove(&level(number)));
        assert!(map.is_empty());
    }
}
