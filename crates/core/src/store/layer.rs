//! One layer of changes, ordered, hashed, of strips or of sorted runs.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdSet;
use imbl::ordset::RangedIter;
use imbl::shared_ptr::DefaultSharedPtr;

use super::Direction;
use super::head::SearchKey;
use super::hot::{HotRow, RowsInOrder, SealedRows};
use super::ordered_row::OrderedRow;
use super::runs::{RunRange, RunRow, SortedRun, SortedRuns};
use super::strips::{StripRow, StripRows, Strips};

/// A changed key with its value, in any kind of layer.
#[derive(Debug, Clone, Copy)]
pub(crate) enum LayerRow<'a> {
    Ordered(&'a OrderedRow),
    Hot(&'a HotRow),
    Strip(StripRow<'a>),
    Run((&'a SortedRun, RunRow<'a>)),
}

impl<'a> LayerRow<'a> {
    pub(crate) fn key(self) -> &'a [u8] {
        match self {
            Self::Ordered(row) => row.key(),
            Self::Hot(row) => &row.key,
            Self::Strip(row) => row.key(),
            Self::Run((_, row)) => row.key(),
        }
    }

    /// `None` if the key is removed.
    pub(crate) fn value(self) -> Option<&'a [u8]> {
        match self {
            Self::Ordered(row) => row.value(),
            Self::Hot(row) => row.value.as_deref(),
            Self::Strip(row) => Some(row.value()),
            Self::Run((_, row)) => row.value(),
        }
    }

    /// As [`value`](Self::value), to be kept.
    pub(crate) fn to_value(self) -> Option<Bytes> {
        match self {
            Self::Hot(row) => row.value.clone(),
            Self::Run((run, row)) => row.value().map(|value| run.share(value)),
            Self::Ordered(_) | Self::Strip(_) => self.to_pair().map(|(_, value)| value),
        }
    }

    /// Key and value, to be kept; `None` if the key is removed.
    pub(super) fn to_pair(self) -> Option<(Bytes, Bytes)> {
        match self {
            Self::Ordered(row) => row.to_pair(),
            Self::Hot(row) => row.value.clone().map(|value| (row.key.clone(), value)),
            Self::Strip(row) => Some(row.to_pair()),
            Self::Run((run, row)) => self.to_value().map(|value| (run.share(row.key()), value)),
        }
    }
}

pub(super) type OrderedRows = OrdSet<OrderedRow>;

/// A layer that no longer changes. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) enum Layer {
    Ordered(OrderedRows),
    Hashed(Arc<SealedRows>),
    Strips(Strips),
    Runs(SortedRuns),
}

impl Layer {
    /// `None` if this layer does not contain `key`.
    pub(super) fn get(&self, key: &[u8], hash: u64) -> Option<LayerRow<'_>> {
        match self {
            Self::Ordered(rows) => rows.get(&SearchKey::new(key)).map(LayerRow::Ordered),
            Self::Hashed(rows) => rows.get(key, hash).map(LayerRow::Hot),
            Self::Strips(strips) => strips.get(key).map(LayerRow::Strip),
            Self::Runs(runs) => runs.get(key, hash).map(LayerRow::Run),
        }
    }

    /// The rows with `lower <= key < upper`: one range, or one for each run, the uppermost first.
    pub(super) fn ranges(&self, lower: &[u8], upper: Option<&[u8]>) -> impl Iterator<Item = LayerRange<'_>> {
        let (range, runs) = match self {
            Self::Ordered(rows) => {
                let upper = upper.map(SearchKey::new).map_or(Bound::Unbounded, Bound::Excluded);
                let rows = rows.range((Bound::Included(SearchKey::new(lower)), upper));
                (Some(LayerRange::Ordered(rows)), &[][..])
            }
            Self::Hashed(rows) => (Some(LayerRange::Hashed(rows.range(lower, upper))), &[][..]),
            Self::Strips(strips) => (Some(LayerRange::Strips(strips.range(lower, upper))), &[][..]),
            Self::Runs(runs) => (None, runs.within(lower, upper)),
        };
        let runs = runs.iter().map(move |run| LayerRange::Run(run.range(lower, upper)));
        range.into_iter().chain(runs)
    }

    /// The number of rows that the next range may have to sort.
    pub(super) fn unsorted(&self) -> usize {
        match self {
            Self::Ordered(_) | Self::Strips(_) | Self::Runs(_) => 0,
            Self::Hashed(rows) => rows.unsorted(),
        }
    }

    /// Sorts them without waiting for another thread, and without letting one wait.
    pub(super) fn sort_aside(&self) {
        if let Self::Hashed(rows) = self {
            rows.sort_aside();
        }
    }
}

/// A range of a [`Layer`].
pub(super) enum LayerRange<'a> {
    Ordered(RangedIter<'a, OrderedRow, DefaultSharedPtr>),
    Hashed(RowsInOrder<'a>),
    Strips(StripRows<'a>),
    Run(RunRange<'a>),
}

impl<'a> LayerRange<'a> {
    pub(super) fn next(&mut self, direction: Direction) -> Option<LayerRow<'a>> {
        match self {
            Self::Ordered(rows) => step(rows, direction).map(LayerRow::Ordered),
            Self::Hashed(rows) => step(rows, direction).map(LayerRow::Hot),
            Self::Strips(rows) => step(rows, direction).map(LayerRow::Strip),
            Self::Run(rows) => step(rows, direction).map(LayerRow::Run),
        }
    }
}

fn step<I: DoubleEndedIterator>(rows: &mut I, direction: Direction) -> Option<I::Item> {
    match direction {
        Direction::Ascending => rows.next(),
        Direction::Descending => rows.next_back(),
    }
}
