//! One layer of changes, ordered or hashed.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use imbl::ordmap::RangedIter;
use imbl::shared_ptr::DefaultSharedPtr;

use super::Direction;
use super::hot::{RowsInOrder, SealedRows};
use super::layer_key::LayerKey;

/// A changed key with its value; `None` if it is removed.
pub(super) type LayerRow<'a> = (&'a Bytes, Option<&'a Bytes>);

/// The state of a key in an ordered layer.
#[derive(Debug, Clone)]
pub(super) enum LayerEntry {
    /// The key has this value.
    Value(Bytes),
    /// The key has this value and does not exist below this layer: if it is removed, the entry is dropped.
    New(Bytes),
    /// The key is removed.
    Removed,
}

impl LayerEntry {
    pub(super) fn value(&self) -> Option<&Bytes> {
        match self {
            Self::Value(value) | Self::New(value) => Some(value),
            Self::Removed => None,
        }
    }

    pub(super) fn into_value(self) -> Option<Bytes> {
        match self {
            Self::Value(value) | Self::New(value) => Some(value),
            Self::Removed => None,
        }
    }
}

pub(super) type OrderedRows = OrdMap<LayerKey, LayerEntry>;

/// A layer that no longer changes. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) enum Layer {
    Ordered(OrderedRows),
    Hashed(Arc<SealedRows>),
}

impl Layer {
    /// `None` if this layer does not contain `key`, `Some(None)` if it removes it.
    pub(super) fn get(&self, key: &[u8], hash: u64) -> Option<Option<&Bytes>> {
        match self {
            Self::Ordered(rows) => rows.get(&LayerKey::new(key)).map(LayerEntry::value),
            Self::Hashed(rows) => rows.get(key, hash).map(|row| row.value.as_ref()),
        }
    }

    /// The rows with `lower <= key < upper`.
    pub(super) fn range(&self, lower: &[u8], upper: Option<&[u8]>) -> LayerRange<'_> {
        match self {
            Self::Ordered(rows) => {
                let upper = upper.map(LayerKey::new).map_or(Bound::Unbounded, Bound::Excluded);
                LayerRange::Ordered(rows.range((Bound::Included(LayerKey::new(lower)), upper)))
            }
            Self::Hashed(rows) => LayerRange::Hashed(rows.range(lower, upper)),
        }
    }

    pub(super) fn hashed(&self) -> Option<&SealedRows> {
        match self {
            Self::Ordered(_) => None,
            Self::Hashed(rows) => Some(rows),
        }
    }
}

/// A range of a [`Layer`].
pub(super) enum LayerRange<'a> {
    Ordered(RangedIter<'a, LayerKey, LayerEntry, DefaultSharedPtr>),
    Hashed(RowsInOrder<'a>),
}

impl<'a> LayerRange<'a> {
    pub(super) fn next(&mut self, direction: Direction) -> Option<LayerRow<'a>> {
        match self {
            Self::Ordered(rows) => step(rows, direction).map(|(key, entry)| (&key.bytes, entry.value())),
            Self::Hashed(rows) => step(rows, direction).map(|row| (&row.key, row.value.as_ref())),
        }
    }
}

fn step<I: DoubleEndedIterator>(rows: &mut I, direction: Direction) -> Option<I::Item> {
    match direction {
        Direction::Ascending => rows.next(),
        Direction::Descending => rows.next_back(),
    }
}
