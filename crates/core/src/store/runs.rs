//! Sorted runs: rows that arrive in great numbers and in no order, such as those of an index or a history.
//!
//! In a persistent tree, each such row would wait for memory at every level, and copy its path after a snapshot. Here it is appended to one
//! buffer, the *open run*. Closing that sorts it, and merges it with earlier runs of about its size. So a row is copied a few times, but
//! always together with its neighbours, and a reader has only a few runs to search.

use std::cmp::Ordering;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use hashbrown::HashTable;
use hashbrown::hash_table::Entry;

use super::hot::hash_of_key;
use super::ordered_row::RowState;

/// An open run is closed at this size in bytes, or at this number of rows. Sorting it then takes a millisecond or two.
const OPEN_BYTES_MAX: usize = 1536 * 1024;
const OPEN_ROWS_MAX: usize = 8 * 1024;
/// A row begins with its [`RowState`], and the lengths of its key (u16) and its value (u32).
const HEADER_BYTES: usize = 7;
/// Memory of a row in addition to its header, key and value, bytes: its place in the order and in the hash table.
const ROW_OVERHEAD_BYTES: usize = 12;

/// A row in a buffer: header, key and value.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RunRow<'a> {
    state: RowState,
    key: &'a [u8],
    value: &'a [u8],
}

impl<'a> RunRow<'a> {
    #[inline]
    fn at(rows: &'a [u8], start: u32) -> Self {
        let (header, rest) = rows[start as usize..].split_first_chunk().expect("a row begins here");
        let [state, key_low, key_high, value_bytes @ ..]: [u8; HEADER_BYTES] = *header;
        let (key, rest) = rest.split_at(u16::from_le_bytes([key_low, key_high]).into());
        Self {
            state: RowState::of_byte(state),
            key,
            value: &rest[..u32::from_le_bytes(value_bytes) as usize],
        }
    }

    /// Appends it to `rows`, and returns its start.
    #[inline]
    fn put(self, rows: &mut Vec<u8>) -> u32 {
        let start = u32::try_from(rows.len()).expect("runs are merged only up to a limit");
        let key_bytes = u16::try_from(self.key.len()).expect("no store takes longer keys");
        rows.reserve(HEADER_BYTES + self.key.len() + self.value.len());
        rows.push(self.state as u8);
        rows.extend_from_slice(&key_bytes.to_le_bytes());
        rows.extend_from_slice(&(self.value.len() as u32).to_le_bytes());
        rows.extend_from_slice(self.key);
        rows.extend_from_slice(self.value);
        start
    }

    /// The row that stands for itself and the `earlier` one of its key; `None` if the key has come and gone.
    fn after(self, earlier: Self) -> Option<Self> {
        let state = match (earlier.state, self.state) {
            (RowState::New, RowState::Removed) => return None,
            (RowState::New, _) => RowState::New,
            (_, RowState::Removed) => RowState::Removed,
            _ => RowState::Value,
        };
        Some(Self { state, ..self })
    }

    pub(super) const fn key(self) -> &'a [u8] {
        self.key
    }

    /// `None` if the key is removed.
    pub(super) fn value(self) -> Option<&'a [u8]> {
        (self.state != RowState::Removed).then_some(self.value)
    }
}

/// The first bytes that the keys of runs may have. Reads of other kinds of rows skip the runs by them.
#[derive(Debug, Clone, Copy, Default)]
struct Kinds(u128);

impl Kinds {
    fn of(key: &[u8]) -> Self {
        Self::between(key, Some(key))
    }

    fn between(lower: &[u8], upper: Option<&[u8]>) -> Self {
        const LAST: u8 = 127;
        let bit = |key: &[u8]| key.first().map_or(0, |kind| LAST.min(*kind));
        Self(u128::MAX << bit(lower) & u128::MAX >> (LAST - upper.map_or(LAST, bit)))
    }

    const fn meet(self, other: Self) -> bool {
        self.0 & other.0 != 0
    }
}

/// The run to which rows are appended.
#[derive(Debug, Default)]
pub(super) struct OpenRun {
    rows: Vec<u8>,
    /// The start of the last row of each key.
    table: HashTable<u32>,
    kinds: Kinds,
}

impl OpenRun {
    pub(super) fn append(&mut self, key: &[u8], state: RowState, value: &[u8]) {
        let (Self { rows, table, kinds }, row) = (self, RunRow { state, key, value });
        kinds.0 |= Kinds::of(key).0;
        let key_at = |start: &u32| RunRow::at(rows, *start).key;
        match table.entry(
            hash_of_key(key),
            |start| key_at(start) == key,
            |start| hash_of_key(key_at(start)),
        ) {
            Entry::Vacant(place) => drop(place.insert(row.put(rows))),
            Entry::Occupied(mut place) => match row.after(RunRow::at(rows, *place.get())).map(|row| row.state) {
                Some(state) => *place.get_mut() = RunRow { state, ..row }.put(rows),
                None => drop(place.remove()),
            },
        }
    }

    pub(super) fn get(&self, key: &[u8], hash: u64) -> Option<RunRow<'_>> {
        find(&self.rows, &self.table, key, hash)
    }

    /// Returns its rows, and begins again. After a full run it expects another, and so need not grow.
    pub(super) fn take(&mut self) -> Self {
        let mut next = Self::default();
        if self.is_full() {
            next.rows.reserve(self.rows.len().min(OPEN_BYTES_MAX) * 9 / 8);
            next.table = HashTable::with_capacity(self.table.len());
        }
        std::mem::replace(self, next)
    }

    pub(super) fn is_full(&self) -> bool {
        self.rows.len() >= OPEN_BYTES_MAX || self.table.len() >= OPEN_ROWS_MAX
    }

    /// Its approximate memory, bytes.
    pub(super) fn bytes(&self) -> usize {
        self.rows.len() + self.table.len() * ROW_OVERHEAD_BYTES
    }

    fn close(mut self) -> SortedRun {
        self.rows.shrink_to_fit();
        let keyed = |start: &u32| (RunRow::at(&self.rows, *start).key, *start);
        let mut keys: Vec<_> = self.table.iter().map(keyed).collect();
        keys.sort_unstable_by_key(|(key, _)| *key);
        SortedRun {
            starts: keys.iter().map(|(_, start)| *start).collect(),
            rows: self.rows.into(),
            table: self.table.into(),
        }
    }
}

fn find<'a>(rows: &'a [u8], table: &HashTable<u32>, key: &[u8], hash: u64) -> Option<RunRow<'a>> {
    let start = table.find(hash, |start| RunRow::at(rows, *start).key == key)?;
    Some(RunRow::at(rows, *start))
}

/// A run that no longer changes. It has each key once.
#[derive(Debug)]
pub(crate) struct SortedRun {
    rows: Bytes,
    /// The start of each row, in key order.
    starts: Vec<u32>,
    /// The same by hash, from the first lookup on.
    table: OnceLock<HashTable<u32>>,
}

impl SortedRun {
    fn row(&self, start: u32) -> RunRow<'_> {
        RunRow::at(&self.rows, start)
    }

    fn bytes(&self) -> usize {
        self.rows.len() + self.starts.len() * ROW_OVERHEAD_BYTES
    }

    fn get(&self, key: &[u8], hash: u64) -> Option<RunRow<'_>> {
        let table = self.table.get_or_init(|| {
            let hash_at = |start: &u32| hash_of_key(self.row(*start).key);
            let mut table = HashTable::with_capacity(self.starts.len());
            for start in &self.starts {
                table.insert_unique(hash_at(start), *start, hash_at);
            }
            table
        });
        find(&self.rows, table, key, hash)
    }

    /// The rows with `lower <= key < upper`.
    pub(super) fn range(&self, lower: &[u8], upper: Option<&[u8]>) -> RunRange<'_> {
        // Most runs have no key near a bound.
        let count_below = |starts: &[u32], bound| match starts {
            [first, ..] if bound <= self.row(*first).key => 0,
            [.., last] if self.row(*last).key < bound => starts.len(),
            _ => starts.partition_point(|start| self.row(*start).key < bound),
        };
        let starts = &self.starts[count_below(&self.starts, lower)..];
        let starts = starts[..upper.map_or(starts.len(), |upper| count_below(starts, upper))].iter();
        RunRange { run: self, starts }
    }

    /// A key or value of one of its rows, without copying it. That keeps the whole run in memory.
    pub(super) fn share(&self, part: &[u8]) -> Bytes {
        self.rows.slice_ref(part)
    }

    /// One run with its rows and the `earlier` ones.
    fn merge(&self, earlier: &Self) -> Self {
        let mut rows = Vec::with_capacity(self.rows.len() + earlier.rows.len());
        let mut starts = Vec::with_capacity(self.starts.len() + earlier.starts.len());
        let [mut later, mut earlier] =
            [self, earlier].map(|run| run.starts.iter().map(move |start| run.row(*start)).peekable());
        while let (Some(&one), Some(&other)) = (later.peek(), earlier.peek()) {
            let row = match one.key.cmp(other.key) {
                Ordering::Less => later.next(),
                Ordering::Greater => earlier.next(),
                Ordering::Equal => later.next().and(earlier.next()).and(one.after(other)),
            };
            starts.extend(row.map(|row| row.put(&mut rows)));
        }
        starts.extend(later.chain(earlier).map(|row| row.put(&mut rows)));
        rows.shrink_to_fit();
        Self {
            rows: rows.into(),
            starts,
            table: OnceLock::new(),
        }
    }
}

/// A range of a [`SortedRun`].
pub(super) struct RunRange<'a> {
    run: &'a SortedRun,
    starts: std::slice::Iter<'a, u32>,
}

impl<'a> Iterator for RunRange<'a> {
    type Item = (&'a SortedRun, RunRow<'a>);

    fn next(&mut self) -> Option<Self::Item> {
        self.starts.next().map(|start| (self.run, self.run.row(*start)))
    }
}

impl DoubleEndedIterator for RunRange<'_> {
    fn next_back(&mut self) -> Option<Self::Item> {
        self.starts.next_back().map(|start| (self.run, self.run.row(*start)))
    }
}

/// Closed runs. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct SortedRuns {
    /// The latest first.
    runs: Arc<[Arc<SortedRun>]>,
    kinds: Kinds,
    bytes: usize,
}

impl SortedRuns {
    pub(super) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Their approximate memory, bytes.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The same, computed from scratch.
    #[cfg(test)]
    pub(super) fn counted_bytes(&self) -> usize {
        self.runs.iter().map(|run| run.bytes()).sum()
    }

    /// Closes `open`. Merges it with the latest run for as long as `may_merge` accepts the sizes of both, the later one first.
    /// Returns the memory of the runs that it has replaced.
    pub(super) fn push(&mut self, open: OpenRun, may_merge: impl Fn(usize, usize) -> bool) -> usize {
        let former_bytes = self.bytes;
        self.kinds.0 |= open.kinds.0;
        let (mut run, mut earlier) = (open.close(), &self.runs[..]);
        while let [next, rest @ ..] = earlier
            && may_merge(run.bytes(), next.bytes())
        {
            self.bytes -= next.bytes();
            (run, earlier) = (run.merge(next), rest);
        }
        let replaced_bytes = former_bytes - self.bytes;
        let run = (!run.starts.is_empty()).then(|| Arc::new(run));
        self.bytes += run.as_ref().map_or(0, |run| run.bytes());
        self.runs = run.into_iter().chain(earlier.iter().cloned()).collect();
        replaced_bytes
    }

    pub(super) fn get(&self, key: &[u8], hash: u64) -> Option<(&SortedRun, RunRow<'_>)> {
        let mut runs = self.of_kinds(Kinds::of(key)).iter();
        runs.find_map(|run| Some((&**run, run.get(key, hash)?)))
    }

    /// The runs that may have keys with `lower <= key < upper`, the latest first.
    pub(super) fn within(&self, lower: &[u8], upper: Option<&[u8]>) -> &[Arc<SortedRun>] {
        self.of_kinds(Kinds::between(lower, upper))
    }

    fn of_kinds(&self, kinds: Kinds) -> &[Arc<SortedRun>] {
        if self.kinds.meet(kinds) { &self.runs } else { &[] }
    }
}
