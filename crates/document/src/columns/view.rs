//! The columns of one reader, and the rows that differ between two tables.

use std::ops::Range;
use std::sync::Arc;

use super::cells::{Cells, OF_ALERT};
use super::roots::{Roots, compare};
use super::span::{Span, matches};
use super::table::{Chunks, REVISION, Table};
use crate::datum::Datum;
use crate::input::Source;
use crate::{Input, Value};

/// The chunk and the row of an object in one table.
pub type Position = (usize, usize);

/// Some columns of a table, in the order of the inputs of a reader.
pub struct View<'a> {
    table: &'a Table,
    columns: Vec<&'a Chunks<Cells>>,
}

/// One chunk of a [`View`].
pub(crate) struct Chunk<'a> {
    pub(super) roots: &'a Roots,
    columns: Vec<&'a Cells>,
    pub knows_all: bool,
}

/// One object of a [`View`]. Its columns are numbered from the `first`.
#[derive(Clone, Copy)]
pub struct Row<'v, 'a> {
    view: &'v View<'a>,
    position: Position,
    first: usize,
}

/// One object of a [`Chunk`], which is faster to read than a [`Row`].
pub(crate) struct ChunkRow<'c, 'a> {
    chunk: &'c Chunk<'a>,
    row: usize,
}

impl Table {
    /// `None` if it lacks one of the `inputs`.
    pub fn view(&self, inputs: &[Input]) -> Option<View<'_>> {
        let columns = inputs.iter().map(|input| self.columns.get(input));
        Some(View {
            table: self,
            columns: columns.collect::<Option<_>>()?,
        })
    }

    /// The objects that may differ between this table and a `later` one, with their positions in both, in the order of their roots.
    /// The roots match one of the topic `filters`.
    pub fn changes(&self, later: &Self, filters: &[&str]) -> Vec<[Option<Position>; 2]> {
        let mut changes = Vec::new();
        let [mut olds, mut news] = [self, later].map(|table| {
            let spans = table.spans(filters, None).into_iter();
            spans.filter(|span| !span.rows.is_empty())
        });
        let (mut old, mut new) = (olds.next(), news.next());
        while old.is_some() || new.is_some() {
            match (&mut old, &mut new) {
                (Some(old), Some(new)) if self.has_roots_of(old, later, new) => {
                    if let (Some(one), Some(other)) = (self.revisions(old.chunk), later.revisions(new.chunk))
                        && !Arc::ptr_eq(one, other)
                    {
                        one.for_each_difference(other, old.rows.clone(), |row| {
                            changes.push([Some((old.chunk, row)), Some((new.chunk, row))]);
                        });
                    }
                    (old.rows, new.rows) = (0..0, 0..0);
                }
                (old, new) => changes.extend(self.take_first(old.as_mut(), later, new.as_mut())),
            }
            if old.as_ref().is_some_and(|span| span.rows.is_empty()) {
                old = olds.next();
            }
            if new.as_ref().is_some_and(|span| span.rows.is_empty()) {
                new = news.next();
            }
        }
        if !filters
            .iter()
            .all(|filter| self.is_exact(filter) && later.is_exact(filter))
        {
            changes.retain(|[old, new]| {
                let root = old
                    .map(|at| self.root_at(at))
                    .or_else(|| new.map(|at| later.root_at(at)));
                filters.iter().any(|filter| matches(filter, root.unwrap_or_default()))
            });
        }
        changes
    }

    /// Takes the least root from the spans of this table and the `later` one. Returns its positions, unless it is the same in both.
    fn take_first(
        &self,
        old: Option<&mut Span>,
        later: &Self,
        new: Option<&mut Span>,
    ) -> Option<[Option<Position>; 2]> {
        let first = |span: &Span| (span.chunk, span.rows.start);
        let (mut at_old, mut at_new) = (old.as_deref().map(first), new.as_deref().map(first));
        let mut is_same = false;
        if let (Some(one), Some(other)) = (at_old, at_new) {
            let order = compare(self.root_at(one), later.root_at(other));
            let revision = |table: &Self, (chunk, row)| Some(table.revisions(chunk)?.get(row).as_number());
            is_same = order.is_eq() && revision(self, one) == revision(later, other);
            (at_old, at_new) = (at_old.filter(|_| order.is_le()), at_new.filter(|_| order.is_ge()));
        }
        for span in [old.filter(|_| at_old.is_some()), new.filter(|_| at_new.is_some())]
            .into_iter()
            .flatten()
        {
            span.rows.start += 1;
        }
        (!is_same).then_some([at_old, at_new])
    }

    fn has_roots_of(&self, span: &Span, other: &Self, other_span: &Span) -> bool {
        let both = self
            .roots
            .all
            .get(span.chunk)
            .zip(other.roots.all.get(other_span.chunk));
        span.rows == other_span.rows && both.is_some_and(|(one, other)| Arc::ptr_eq(one, other))
    }

    /// A revision at which the object at this position was as it is in the table, and since which it has not changed.
    pub(crate) fn revision_at(&self, (chunk, row): Position) -> Option<u64> {
        Some(self.revisions(chunk)?.get(row).as_number()? as u64)
    }

    fn revisions(&self, chunk: usize) -> Option<&Arc<Cells>> {
        // It is the last of all inputs.
        let (input, column) = self.columns.last_key_value()?;
        debug_assert!(*input == REVISION);
        column.all.get(chunk)
    }

    fn root_at(&self, (chunk, row): Position) -> &str {
        self.roots.all.get(chunk).map_or("", |roots| roots.get(row))
    }
}

impl<'a> View<'a> {
    /// The object at `position`.
    pub const fn row(&self, position: Position) -> Row<'_, 'a> {
        Row {
            view: self,
            position,
            first: 0,
        }
    }

    /// The objects from the root `start` on that match the topic `filter`, in their order.
    pub fn rows_from<'v>(&'v self, filter: &'v str, start: Option<&str>) -> impl Iterator<Item = Row<'v, 'a>> {
        let (table, rows) = (self.table, self.table.bounds(filter).rows);
        let from_start = start.map_or((0, 0), |start| table.locate(|root| compare(root, start).is_lt()));
        let (first_chunk, first_row) = rows.start.max(from_start);
        let chunks = table.roots.all.iter().enumerate().skip(first_chunk);
        let positions = chunks.flat_map(move |(chunk, roots)| {
            let first = if chunk == first_chunk { first_row } else { 0 };
            (first..roots.len()).map(move |row| (chunk, row))
        });
        let is_exact = table.is_exact(filter);
        (positions.take_while(move |position| *position < rows.end))
            .map(|position| self.row(position))
            .filter(move |row| is_exact || matches(filter, row.root()))
    }

    pub(crate) fn chunk(&self, place: usize) -> Option<Chunk<'a>> {
        let columns = self.columns.iter().map(|column| Some(&**column.all.get(place)?));
        let columns: Vec<&Cells> = columns.collect::<Option<_>>()?;
        Some(Chunk {
            roots: self.table.roots.all.get(place)?,
            knows_all: columns.iter().all(|cells| !cells.has_unknown),
            columns,
        })
    }
}

impl<'a> Row<'_, 'a> {
    /// The root of the object.
    pub fn root(self) -> &'a str {
        self.view.table.root_at(self.position)
    }

    /// This object, with its columns numbered from the `first`.
    #[must_use]
    pub const fn from_column(self, first: usize) -> Self {
        Self { first, ..self }
    }

    #[inline]
    fn cells(self, column: usize) -> Option<&'a Arc<Cells>> {
        self.view.columns.get(self.first + column)?.all.get(self.position.0)
    }

    fn has_all(self, columns: Range<usize>, test: impl Fn(&Cells, usize) -> bool) -> bool {
        columns
            .into_iter()
            .all(|column| self.cells(column).is_some_and(|cells| test(cells, self.position.1)))
    }

    /// Whether the `columns` have their values.
    pub(crate) fn knows(self, columns: Range<usize>) -> bool {
        self.has_all(columns, Cells::knows)
    }

    /// Whether the `columns` have their values, and no topic of an alert has a part in those, or in the existence of the object.
    pub(crate) fn knows_without_alerts(self, columns: Range<usize>) -> bool {
        let (chunk, row) = self.position;
        (self.view.table.roots.all.get(chunk)).is_some_and(|roots| !roots.has_only_alerts(row))
            && self.has_all(columns, |cells, row| {
                cells.knows(row) && cells.marks(row) & OF_ALERT == 0
            })
    }

    /// Whether the `columns` have the same values as in `other`; `None` unless both rows [know](Self::knows_without_alerts) them.
    pub(crate) fn equals_without_alerts(self, other: Row<'_, '_>, columns: Range<usize>) -> Option<bool> {
        let ((_, row), (_, other_row)) = (self.position, other.position);
        let mut is_equal = true;
        for column in columns {
            let (own, others) = (self.cells(column)?, other.cells(column)?);
            if !own.knows(row) || !others.knows(other_row) || (own.marks(row) | others.marks(other_row)) & OF_ALERT != 0
            {
                return None;
            }
            is_equal = is_equal && own.equals(row, others, other_row);
        }
        (self.knows_without_alerts(0..0) && other.knows_without_alerts(0..0)).then_some(is_equal)
    }

    /// Whether the `columns` have their values, and the same ones as in `other`.
    pub(crate) fn equals(self, other: Row<'_, '_>, columns: Range<usize>) -> bool {
        columns.into_iter().all(|column| {
            self.cells(column)
                .zip(other.cells(column))
                .is_some_and(|(own, others)| {
                    own.knows(self.position.1) && own.equals(self.position.1, others, other.position.1)
                })
        })
    }
}

impl<'a> Source<'a> for Row<'_, 'a> {
    fn is_object(&self) -> bool {
        true
    }

    fn topic(&self) -> &'a str {
        self.root()
    }

    #[inline]
    fn get(&self, _: &Input, column: usize) -> Datum<'a> {
        self.cells(column)
            .map_or(Datum::Absent, |cells| cells.get(self.position.1))
    }

    fn spelled(&self, _: &Input, column: usize) -> Option<&'a Value> {
        self.cells(column)?.spelled(self.position.1)
    }
}

impl<'a> Chunk<'a> {
    /// Whether it has all inputs of the object in `row`.
    #[inline]
    pub fn knows(&self, row: usize) -> bool {
        self.knows_all || self.columns.iter().all(|cells| cells.knows(row))
    }

    #[inline]
    pub fn value(&self, column: usize, row: usize) -> Datum<'a> {
        self.columns.get(column).map_or(Datum::Absent, |cells| cells.get(row))
    }

    /// Two rows with the same code have the same value.
    #[inline]
    pub fn code(&self, column: usize, row: usize) -> u64 {
        self.columns.get(column).map_or(0, |cells| cells.cell(row))
    }

    /// See [`Cells::numbers`].
    #[inline]
    pub fn numbers(&self, column: usize, first: usize, test: impl Fn(f64) -> bool) -> (u64, u64) {
        self.columns
            .get(column)
            .map_or((0, 0), |cells| cells.numbers(first, test))
    }

    pub const fn row(&self, row: usize) -> ChunkRow<'_, 'a> {
        ChunkRow { chunk: self, row }
    }
}

impl<'a> Source<'a> for ChunkRow<'_, 'a> {
    fn is_object(&self) -> bool {
        true
    }

    #[inline]
    fn topic(&self) -> &'a str {
        self.chunk.roots.get(self.row)
    }

    #[inline]
    fn get(&self, _: &Input, column: usize) -> Datum<'a> {
        self.chunk.value(column, self.row)
    }

    fn spelled(&self, _: &Input, column: usize) -> Option<&'a Value> {
        self.chunk.columns.get(column)?.spelled(self.row)
    }
}
