//! One layer of changes, ordered, hashed or of strips.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdSet;
use imbl::ordset::RangedIter;
use imbl::shared_ptr::DefaultSharedPtr;

use super::Direction;
use super::hot::{HotRow, RowsInOrder, SealedRows};
use super::ordered_row::{OrderedRow, SearchKey};
use super::strips::{StripRow, StripRows, Strips};

/// A changed key with its value, in any kind of layer.
#[derive(Debug, Clone, Copy)]
pub(crate) enum LayerRow<'a> {
    Ordered(&'a OrderedRow),
    Hot(&'a HotRow),
    Strip(StripRow<'a>),
}

impl<'a> LayerRow<'a> {
    pub(crate) fn key(self) -> &'a [u8] {
        match self {
            Self::Ordered(row) => row.key(),
            Self::Hot(row) => &row.key,
            Self::Strip(row) => row.key(),
        }
    }

    /// `None` if the key is removed.
    pub(crate) fn value(self) -> Option<&'a [u8]> {
        match self {
            Self::Ordered(row) => row.value(),
            Self::Hot(row) => row.value.as_deref(),
            Self::Strip(row) => Some(row.value()),
        }
    }

    /// As [`value`](Self::value), to be kept.
    pub(crate) fn to_value(self) -> Option<Bytes> {
        match self {
            Self::Hot(row) => row.value.clone(),
            Self::Ordered(_) | Self::Strip(_) => self.to_pair().map(|(_, value)| value),
        }
    }

    /// Key and value, to be kept; `None` if the key is removed.
    pub(super) fn to_pair(self) -> Option<(Bytes, Bytes)> {
        match self {
            Self::Ordered(row) => row.to_pair(),
            Self::Hot(row) => row.value.clone().map(|value| (row.key.clone(), value)),
            Self::Strip(row) => Some(row.to_pair()),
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
}

impl Layer {
    /// `None` if this layer does not contain `key`.
    pub(super) fn get(&self, key: &[u8], hash: u64) -> Option<LayerRow<'_>> {
        match self {
            Self::Ordered(rows) => rows.get(&SearchKey::new(key)).map(LayerRow::Ordered),
            Self::Hashed(rows) => rows.get(key, hash).map(LayerRow::Hot),
            Self::Strips(strips) => strips.get(key).map(LayerRow::Strip),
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
        }
    }

    pub(super) fn hashed(&self) -> Option<&SealedRows> {
        match self {
            Self::Ordered(_) | Self::Strips(_) => None,
            Self::Hashed(rows) => Some(rows),
        }
    }
}

/// A range of a [`Layer`].
pub(super) enum LayerRange<'a> {
    Ordered(RangedIter<'a, OrderedRow, DefaultSharedPtr>),
    Hashed(RowsInOrder<'a>),
    Strips(StripRows<'a>),
}

impl<'a> LayerRange<'a> {
    pub(super) fn next(&mut self, direction: Direction) -> Option<LayerRow<'a>> {
        match self {
            Self::Ordered(rows) => step(rows, direction).map(LayerRow::Ordered),
            Self::Hashed(rows) => step(rows, direction).map(LayerRow::Hot),
            Self::Strips(rows) => step(rows, direction).map(LayerRow::Strip),
        }
    }
}

fn step<I: DoubleEndedIterator>(rows: &mut I, direction: Direction) -> Option<I::Item> {
    match direction {
        Direction::Ascending => rows.next(),
        Direction::Descending => rows.next_back(),
    }
}
