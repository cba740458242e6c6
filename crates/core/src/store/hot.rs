//! Rows in a hash table, which are sorted only if somebody reads them in order.

use std::sync::OnceLock;

use bytes::Bytes;
use hashbrown::HashTable;
use xxhash_rust::xxh3::xxh3_64_with_seed;

static SEED: OnceLock<u64> = OnceLock::new();

/// Sets the secret of [`hash_of_key`] for this process. Without one, a client could easily compute topics that share a place in the tables, and
/// so slow down all writes. No result depends on it.
///
/// # Panics
/// If a key was hashed before.
pub fn seed_key_hashes(seed: u64) {
    SEED.set(seed).expect("no key was hashed yet");
}

/// The hash of a key in tables of hot rows and of notes. It depends on the [seed](seed_key_hashes), 0 by default, so it must not
/// be stored or sent.
pub fn hash_of_key(key: &[u8]) -> u64 {
    xxh3_64_with_seed(key, *SEED.get_or_init(|| 0))
}

#[derive(Debug)]
pub(crate) struct HotRow {
    pub(super) key: Bytes,
    /// `None` if the row is removed.
    pub(super) value: Option<Bytes>,
    /// Kept so that the table can grow without loading every key.
    pub(super) hash: u64,
}

/// A table that is being written. Every `hash` is [`hash_of_key`] of its key.
#[derive(Debug, Default)]
pub(super) struct HotRows {
    /// Indexes into `rows`.
    table: HashTable<u32>,
    /// In the order of their first writes.
    rows: Vec<HotRow>,
    /// Indexes of the smallest and the largest key, if there are rows.
    ends: (usize, usize),
}

impl HotRows {
    pub(super) fn with_capacity(rows: usize) -> Self {
        Self {
            table: HashTable::with_capacity(rows),
            rows: Vec::with_capacity(rows),
            ends: (0, 0),
        }
    }

    pub(super) fn rows(&self) -> &[HotRow] {
        &self.rows
    }

    /// The index of the row with `key`.
    pub(super) fn find(&self, key: &[u8], hash: u64) -> Option<usize> {
        let found = self.table.find(hash, |at| self.rows[*at as usize].key == key);
        found.map(|at| *at as usize)
    }

    /// As [`find`](Self::find), without loading a row, and therefore sometimes wrong.
    pub(super) fn guess(&self, hash: u64) -> Option<usize> {
        self.table.find(hash, |_| true).map(|at| *at as usize)
    }

    pub(super) fn get(&self, key: &[u8], hash: u64) -> Option<&HotRow> {
        self.find(key, hash).map(|at| &self.rows[at])
    }

    /// Sets the value of the row with the index `at`, and returns the former one.
    pub(super) fn replace(&mut self, at: usize, value: Option<Bytes>) -> Option<Bytes> {
        std::mem::replace(&mut self.rows[at].value, value)
    }

    /// Adds a row whose key is not in the table.
    pub(super) fn add(&mut self, key: Bytes, hash: u64, value: Bytes) {
        let (at, value) = (self.rows.len(), Some(value));
        self.table
            .insert_unique(hash, at as u32, |at| self.rows[*at as usize].hash);
        self.rows.push(HotRow { key, value, hash });
        if self.rows[at].key < self.rows[self.ends.0].key {
            self.ends.0 = at;
        } else if self.rows[at].key > self.rows[self.ends.1].key {
            self.ends.1 = at;
        }
    }

    /// Removes all rows, and keeps their memory for the next ones.
    pub(super) fn clear(&mut self) {
        self.table.clear();
        self.ends = (0, 0);
        self.rows.clear();
    }

    /// The indexes of the rows in key order.
    fn order(&self) -> Vec<u32> {
        let key = |at: usize| self.rows.get(at).map_or(&[][..], |row| &row.key);
        let (smallest, largest) = (key(self.ends.0), key(self.ends.1));
        let common = smallest
            .iter()
            .zip(largest)
            .take_while(|(one, other)| one == other)
            .count();
        // Side by side, the keys fit into the processor's cache.
        let rests: Vec<&[u8]> = self.rows.iter().map(|row| &row.key[common..]).collect();
        let packed = rests.concat();
        let mut packed = &packed[..];
        let rests = rests.iter().map_while(|rest| packed.split_off(..rest.len()));
        let mut keys: Vec<_> = rests.map(|rest| (leading_bytes(rest), rest)).zip(0..).collect();
        // This sort merges the parts that are in order already.
        keys.sort_by_key(|(key, _)| *key);
        keys.iter().map(|(_, at)| *at).collect()
    }
}

/// The start of `key` as a number, which is compared much faster.
fn leading_bytes(key: &[u8]) -> u64 {
    let mut bytes = [0; size_of::<u64>()];
    let length = key.len().min(bytes.len());
    bytes[..length].copy_from_slice(&key[..length]);
    u64::from_be_bytes(bytes)
}

/// A table that no longer changes.
#[derive(Debug)]
pub(super) struct SealedRows {
    hot: HotRows,
    /// Indexes of the rows in key order.
    order: OnceLock<Vec<u32>>,
}

impl SealedRows {
    pub(super) const fn new(hot: HotRows) -> Self {
        let order = OnceLock::new();
        Self { hot, order }
    }

    pub(super) fn get(&self, key: &[u8], hash: u64) -> Option<&HotRow> {
        self.hot.get(key, hash)
    }

    /// The number of rows that the next range would have to sort.
    pub(super) fn unsorted(&self) -> usize {
        self.order.get().map_or(self.hot.rows.len(), |_| 0)
    }

    /// The rows with `lower <= key < upper`, in key order. The first range that may contain any sorts all rows, while others wait.
    pub(super) fn range(&self, lower: &[u8], upper: Option<&[u8]>) -> RowsInOrder<'_> {
        let rows = &self.hot.rows[..];
        let key = |at: usize| &rows[at].key[..];
        let (smallest, largest) = self.hot.ends;
        if rows.is_empty() || key(largest) < lower || upper.is_some_and(|upper| upper <= key(smallest)) {
            let order = [].iter();
            return RowsInOrder { rows, order };
        }
        let order = self.order.get_or_init(|| self.hot.order());
        let count_below = |order: &[u32], bound| order.partition_point(|at| key(*at as usize) < bound);
        let order = &order[count_below(order, lower)..];
        let order = order[..upper.map_or(order.len(), |upper| count_below(order, upper))].iter();
        RowsInOrder { rows, order }
    }

    /// Sorts the rows without waiting for another thread, and without letting one wait.
    pub(super) fn sort_aside(&self) {
        if self.order.get().is_none() {
            let _sorted_meanwhile = self.order.set(self.hot.order());
        }
    }
}

/// A range of [`SealedRows`].
pub(super) struct RowsInOrder<'a> {
    rows: &'a [HotRow],
    order: std::slice::Iter<'a, u32>,
}

impl<'a> Iterator for RowsInOrder<'a> {
    type Item = &'a HotRow;

    fn next(&mut self) -> Option<Self::Item> {
        self.order.next().map(|at| &self.rows[*at as usize])
    }
}

impl DoubleEndedIterator for RowsInOrder<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.order.next_back().map(|at| &self.rows[*at as usize])
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn keys_are_sorted_whatever_they_have_in_common(
            start in prop::collection::vec(0..2_u8, 0..3),
            rests in prop::collection::hash_set(prop::collection::vec(prop::bool::weighted(0.1), 0..14), 0..40),
        ) {
            let key = |rest: &Vec<bool>| start.iter().copied().chain(rest.iter().map(|bit| u8::from(*bit))).collect();
            let mut keys: Vec<Bytes> = rests.iter().map(key).collect();
            let mut hot = HotRows::default();
            for key in &keys {
                hot.add(key.clone(), hash_of_key(key), Bytes::new());
            }
            keys.sort();
            prop_assert!(SealedRows::new(hot).range(&[], None).map(|row| &row.key).eq(&keys));
        }
    }
}
