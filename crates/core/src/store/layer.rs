//! One layer of changes, ordered, hashed, of strips or of unsorted keys.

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
use super::strips::{StripRow, StripRows, Strips};
use super::unsorted::{KeyChange, KeyChanges, UnsortedKeys};

/// A changed key with its value, in any kind of layer.
#[derive(Debug, Clone, Copy)]
pub(crate) enum LayerRow<'a> {
    Ordered(&'a OrderedRow),
    Hot(&'a HotRow),
    Strip(StripRow<'a>),
    Key(KeyChange<'a>),
}

impl<'a> LayerRow<'a> {
    pub(crate) fn key(self) -> &'a [u8] {
        match self {
            Self::Ordered(row) => row.key(),
            Self::Hot(row) => &row.key,
            Self::Strip(row) => row.key(),
            Self::Key(change) => change.key,
        }
    }

    /// `None` if the key is removed.
    pub(crate) fn value(self) -> Option<&'a [u8]> {
        match self {
            Self::Ordered(row) => row.value(),
            Self::Hot(row) => row.value.as_deref(),
            Self::Strip(row) => Some(row.value()),
            Self::Key(change) => change.is_present.then_some(&[]),
        }
    }

    /// As [`value`](Self::value), to be kept.
    pub(crate) fn to_value(self) -> Option<Bytes> {
        match self {
            Self::Hot(row) => row.value.clone(),
            Self::Key(change) => change.is_present.then(Bytes::new),
            Self::Ordered(_) | Self::Strip(_) => self.to_pair().map(|(_, value)| value),
        }
    }

    /// Key and value, to be kept; `None` if the key is removed.
    pub(super) fn to_pair(self) -> Option<(Bytes, Bytes)> {
        match self {
            Self::Ordered(row) => row.to_pair(),
            Self::Hot(row) => row.value.clone().map(|value| (row.key.clone(), value)),
            Self::Strip(row) => Some(row.to_pair()),
            Self::Key(change) => self.to_value().map(|value| (Bytes::copy_from_slice(change.key), value)),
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
    Keys(Arc<UnsortedKeys>),
}

impl Layer {
    /// `None` if this layer does not contain `key`.
    pub(super) fn get(&self, key: &[u8], hash: u64) -> Option<LayerRow<'_>> {
        match self {
            Self::Ordered(rows) => rows.get(&SearchKey::new(key)).map(LayerRow::Ordered),
            Self::Hashed(rows) => rows.get(key, hash).map(LayerRow::Hot),
            Self::Strips(strips) => strips.get(key).map(LayerRow::Strip),
            Self::Keys(_) => None,
        }
    }

    /// The rows with `lower <= key < upper`.
    pub(super) fn range(&self, lower: &[u8], upper: Option<&[u8]>) -> LayerRange<'_> {
        match self {
            Self::Ordered(rows) => {
                let upper = upper.map(SearchKey::new).map_or(Bound::Unbounded, Bound::Excluded);
                LayerRange::Ordered(rows.range((Bound::Included(SearchKey::new(lower)), upper)))
            }
            Self::Hashed(rows) => LayerRange::Hashed(rows.range(lower, upper)),
            Self::Strips(strips) => LayerRange::Strips(strips.range(lower, upper)),
            Self::Keys(keys) => LayerRange::Keys(keys.range(lower, upper)),
        }
    }

    /// The number of rows that the next range may have to sort.
    pub(super) fn unsorted(&self) -> usize {
        match self {
            Self::Ordered(_) | Self::Strips(_) => 0,
            Self::Hashed(rows) => rows.unsorted(),
            Self::Keys(keys) => keys.unsorted(),
        }
    }

    /// Sorts them without waiting for another thread, and without letting one wait.
    pub(super) fn sort_aside(&self) {
        match self {
            Self::Ordered(_) | Self::Strips(_) => {}
            Self::Hashed(rows) => rows.sort_aside(),
            Self::Keys(keys) => keys.sort_aside(),
        }
    }
}

/// A range of a [`Layer`].
pub(super) enum LayerRange<'a> {
    Ordered(RangedIter<'a, OrderedRow, DefaultSharedPtr>),
    Hashed(RowsInOrder<'a>),
    Strips(StripRows<'a>),
    Keys(KeyChanges<'a>),
}

impl<'a> LayerRange<'a> {
    pub(super) fn next(&mut self, direction: Direction) -> Option<LayerRow<'a>> {
        match self {
            Self::Ordered(rows) => step(rows, direction).map(LayerRow::Ordered),
            Self::Hashed(rows) => step(rows, direction).map(LayerRow::Hot),
            Self::Strips(rows) => step(rows, direction).map(LayerRow::Strip),
            Self::Keys(keys) => step(keys, direction).map(LayerRow::Key),
        }
    }
}

fn step<I: DoubleEndedIterator>(rows: &mut I, direction: Direction) -> Option<I::Item> {
    match direction {
        Direction::Ascending => rows.next(),
        Direction::Descending => rows.next_back(),
    }
}
