//! The roots of all objects of some filters, and their columns.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::cells::Cells;
use super::roots::{Roots, compare};
use super::rows::{CHUNK_ROWS, Layout, Rows};
use crate::Input;
use crate::input::Reading;
use crate::path::SingularPath;

/// The column that each table has. Two rows with the same root and revision have the same object.
pub(super) static REVISION: Input = Input {
    reading: Reading::Revision,
    path: SingularPath::Topic,
};

/// See the module. Cheap to clone.
#[derive(Clone)]
pub struct Table {
    /// Invariant: no chunk is empty, and each column has the same chunks.
    pub(super) roots: Chunks<Roots>,
    pub(super) columns: BTreeMap<Input, Chunks<Cells>>,
    /// Invariant: it has the keys of `columns`.
    pub(super) layout: Arc<Layout>,
    row_count: usize,
}

pub(super) struct Chunks<T> {
    pub all: Arc<Vec<Arc<T>>>,
    bytes: usize,
}

/// The origin of a row of a changed chunk: the chunk as it was, or the changes.
#[derive(Clone, Copy)]
enum Pick {
    Old(usize),
    New(usize),
}

impl<T> Default for Chunks<T> {
    fn default() -> Self {
        Self {
            all: Arc::default(),
            bytes: 0,
        }
    }
}

impl<T> Clone for Chunks<T> {
    fn clone(&self) -> Self {
        Self {
            all: Arc::clone(&self.all),
            bytes: self.bytes,
        }
    }
}

impl<T: Default> Chunks<T> {
    fn splice(&mut self, places: Range<usize>, chunks: impl IntoIterator<Item = Arc<T>>, bytes: fn(&T) -> usize) {
        let chunks = Vec::from_iter(chunks);
        self.bytes += chunks.iter().map(|chunk| bytes(chunk)).sum::<usize>();
        let former = Arc::make_mut(&mut self.all).splice(places, chunks);
        self.bytes -= former.map(|chunk| bytes(&chunk)).sum::<usize>();
    }

    /// An empty one after the last.
    pub fn get(&self, place: usize) -> Arc<T> {
        self.all.get(place).cloned().unwrap_or_default()
    }

    /// Changes one chunk, which is copied first if another table has it.
    pub fn change(&mut self, place: usize, bytes: fn(&T) -> usize, change: impl FnOnce(&mut T))
    where
        T: Clone,
    {
        if let Some(chunk) = Arc::make_mut(&mut self.all).get_mut(place) {
            self.bytes -= bytes(chunk);
            change(Arc::make_mut(chunk));
            self.bytes += bytes(chunk);
        }
    }
}

impl Table {
    /// No objects, with these columns.
    pub fn new<'a>(inputs: impl IntoIterator<Item = &'a Input>) -> Self {
        let inputs = inputs.into_iter().chain([&REVISION]);
        let columns = BTreeMap::from_iter(inputs.map(|input| (input.clone(), Chunks::default())));
        Self {
            roots: Chunks::default(),
            layout: Layout::of(columns.keys()),
            columns,
            row_count: 0,
        }
    }

    /// The inputs that have a column.
    pub fn inputs(&self) -> impl Iterator<Item = &Input> {
        self.columns.keys().filter(|input| **input != REVISION)
    }

    /// No rows, of its columns, for objects as they are at `revision`.
    pub fn new_rows(&self, revision: u64) -> Rows {
        Rows::new(&self.layout, revision)
    }

    /// The number of objects.
    pub const fn row_count(&self) -> usize {
        self.row_count
    }

    /// The memory of the column of `input`, if it has that. Without an input, that of the roots.
    pub fn bytes_of(&self, input: Option<&Input>) -> Option<usize> {
        let column = self.columns.get(input.unwrap_or(&REVISION))?;
        Some(column.bytes + if input.is_none() { self.roots.bytes } else { 0 })
    }

    /// Drops the columns that are not `wanted`.
    pub fn retain(&mut self, wanted: impl Fn(&Input) -> bool) {
        self.columns.retain(|input, _| *input == REVISION || wanted(input));
        self.layout = Layout::of(self.columns.keys());
    }

    /// Adds `rows` as one chunk. They have all its columns, follow its objects, and all exist.
    pub fn append(&mut self, mut rows: Rows) {
        let end = self.roots.all.len()..self.roots.all.len();
        if rows.roots.len() > 0 {
            for (input, column) in &mut self.columns {
                let cells = rows
                    .layout
                    .place_of(input)
                    .and_then(|place| rows.columns.get_mut(place));
                let cells = cells.map(std::mem::take).unwrap_or_default();
                column.splice(end.clone(), [cells.seal()], Cells::bytes);
            }
            self.row_count += rows.roots.len();
            self.roots.splice(end, [rows.roots.seal()], Roots::bytes);
        }
        self.assert_invariants();
    }

    /// Adds the objects of `later`, which follow its own, and have the same columns.
    pub fn concatenate(&mut self, later: &Self) {
        assert!(self.inputs().eq(later.inputs()), "both tables have the same columns");
        let end = self.roots.all.len()..self.roots.all.len();
        for (column, other) in self.columns.values_mut().zip(later.columns.values()) {
            column.splice(end.clone(), other.all.iter().cloned(), Cells::bytes);
        }
        self.roots.splice(end, later.roots.all.iter().cloned(), Roots::bytes);
        self.row_count += later.row_count;
        self.assert_invariants();
    }

    /// Adds, replaces and removes the objects of `changes`, which have all its columns.
    pub fn update(&mut self, changes: &Rows) {
        let mut first = 0;
        while first < changes.roots.len() {
            let chunks = &self.roots.all;
            let root = changes.roots.get(first);
            let last_place = chunks.len().saturating_sub(1);
            let place = last_place.min(chunks.partition_point(|chunk| compare(chunk.last(), root).is_lt()));
            let end = match chunks.get(place) {
                Some(chunk) if place < last_place => changes
                    .roots
                    .partition_point(|root| compare(root, chunk.last()).is_le()),
                // The last chunk also takes the roots that follow it.
                _ => changes.roots.len(),
            };
            // Even changes that are out of order must advance the loop.
            let end = end.max(first + 1);
            self.update_chunk(place, changes, first..end);
            first = end;
        }
        self.assert_invariants();
    }

    /// Checks what the numbers of chunks show, without visiting them.
    fn assert_invariants(&self) {
        let chunk_count = self.roots.all.len();
        assert!(chunk_count <= self.row_count, "no chunk is empty");
        for column in self.columns.values() {
            assert_eq!(column.all.len(), chunk_count, "each column has the chunks of the roots");
        }
    }

    fn update_chunk(&mut self, place: usize, changes: &Rows, rows: Range<usize>) {
        let old = self.roots.get(place);
        let mut picks = Vec::with_capacity(old.len());
        let mut replaced = Vec::new();
        let mut next = 0;
        let mut has_same_roots = true;
        for row in rows {
            let root = changes.roots.get(row);
            let at = old.partition_point(|other| compare(other, root).is_lt());
            let has_existed = at < old.len() && old.get(at) == root;
            let exists = changes.deleted.binary_search(&row).is_err();
            picks.extend((next..at).map(Pick::Old));
            if exists {
                picks.push(Pick::New(row));
            }
            next = at + usize::from(has_existed);
            if has_existed {
                replaced.push((at, row));
            }
            has_same_roots &=
                has_existed == exists && (!exists || old.has_only_alerts(at) == changes.roots.has_only_alerts(row));
        }
        picks.extend((next..old.len()).map(Pick::Old));
        // A chunk beyond twice its first size is divided evenly. One without rows has no piece, and disappears.
        let piece_count = picks.len().div_ceil(2 * CHUNK_ROWS).max(1);
        let piece_rows = picks.len().div_ceil(piece_count).max(1);
        let pieces = || picks.chunks(piece_rows);
        let places = place..self.roots.all.len().min(place + 1);
        for (input, column) in &mut self.columns {
            let Some(new) = changes.column(input) else {
                continue;
            };
            let old = column.get(place);
            // Unchanged cells stay shared with the earlier tables.
            let is_same = |(at, row): &(usize, usize)| old.equals(*at, new, *row) && old.marks(*at) == new.marks(*row);
            if !has_same_roots || !replaced.iter().all(is_same) {
                let piece = |picks: &[Pick]| {
                    let mut cells = old.without_cells(replaced.len() + (piece_count - 1) * CHUNK_ROWS);
                    for pick in picks {
                        match *pick {
                            Pick::Old(row) => cells.push_own(&old, row),
                            Pick::New(row) => cells.push_from(new, row),
                        }
                    }
                    cells.compact();
                    cells.seal()
                };
                column.splice(places.clone(), pieces().map(piece), Cells::bytes);
            }
        }
        if !has_same_roots {
            let piece = |picks: &[Pick]| {
                let mut roots = Roots::default();
                for (origin, row) in picks.iter().map(|pick| pick.of(&*old, &changes.roots)) {
                    roots.push(origin.get(row), origin.has_only_alerts(row));
                }
                roots.seal()
            };
            self.roots.splice(places, pieces().map(piece), Roots::bytes);
            self.row_count = self.row_count + picks.len() - old.len();
        }
    }

    /// Adds the columns of `other`, which has the same objects, perhaps in other chunks.
    pub fn join(&mut self, other: &Self) {
        debug_assert_eq!(
            self.row_count, other.row_count,
            "tables of one revision have the same objects"
        );
        for (input, column) in other.columns.iter().filter(|(input, _)| **input != REVISION) {
            let chunks = column.all.iter().zip(other.roots.all.iter());
            let mut rows = chunks.flat_map(|(cells, roots)| (0..roots.len()).map(move |row| (cells, row)));
            let pieces = self.roots.all.iter().map(|roots| {
                let mut cells = Cells::default();
                for (origin, row) in rows.by_ref().take(roots.len()) {
                    cells.push_from(origin, row);
                }
                cells.seal()
            });
            let mut joined = Chunks::default();
            joined.splice(0..0, pieces, Cells::bytes);
            self.columns.insert(input.clone(), joined);
        }
        self.layout = Layout::of(self.columns.keys());
        self.assert_invariants();
    }

    /// The chunk and the row of the first object that does not satisfy `precedes`.
    pub(super) fn locate(&self, precedes: impl Fn(&str) -> bool) -> (usize, usize) {
        let place = self.roots.all.partition_point(|chunk| precedes(chunk.last()));
        (
            place,
            self.roots
                .all
                .get(place)
                .map_or(0, |chunk| chunk.partition_point(precedes)),
        )
    }

    /// The chunk and the row of the object at `root`.
    pub(crate) fn position_of(&self, root: &str) -> Option<(usize, usize)> {
        let (place, row) = self.locate(|other| compare(other, root).is_lt());
        (self.roots.all.get(place)?.get(row) == root).then_some((place, row))
    }
}

impl Pick {
    const fn of<'a, T>(self, old: &'a T, new: &'a T) -> (&'a T, usize) {
        match self {
            Self::Old(row) => (old, row),
            Self::New(row) => (new, row),
        }
    }
}
