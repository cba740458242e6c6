//! Ranges of keys.

use banyan_core::limits::{STORE_KEY_BYTES_MAX, TOPIC_BYTES_MAX};
use banyan_core::store::{Direction, StoreError, StoreSnapshot};
use banyan_document::{Value, key};
use banyan_function::limits::KEY_BYTES_MAX;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::format::Kind;

/// A bound is cut to this length, since stores panic at keys of 64 KiB. All places are shorter, so it selects the same ones.
const BOUND_BYTES_MAX: usize = 32 * 1024;

// The longest encoding is that of an array of digits: 9 bytes for 2 of JSON.
const _: () = assert!(5 * KEY_BYTES_MAX + TOPIC_BYTES_MAX < BOUND_BYTES_MAX && BOUND_BYTES_MAX < STORE_KEY_BYTES_MAX);

/// The rows whose places are `lower <= place < upper`. The default contains all.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct KeyRange {
    pub(crate) lower: Bytes,
    /// `None`: the end of the places that begin with `lower`. This keeps cursors with many keys short.
    upper: Option<Bytes>,
}

/// The bound above every place that begins with `prefix`.
fn end_of(prefix: &[u8]) -> Bytes {
    [prefix, &[0xFF]].concat().into()
}

impl KeyRange {
    /// The rows with this key.
    #[must_use]
    pub fn of_key(key: &Value) -> Self {
        Self::beginning_with(key::encode(key).into())
    }

    /// The arrays that begin with these elements, or the strings that begin with this text; `None` for other values.
    #[must_use]
    pub fn of_prefix(start: &Value) -> Option<Self> {
        key::prefix(start).map(|prefix| Self::beginning_with(prefix.into()))
    }

    /// The rows from the key `start` to the key `end`.
    #[must_use]
    pub fn between(start: Option<&Value>, end: Option<&Value>, includes_end: bool) -> Self {
        let upper = match end.map(key::encode) {
            Some(end) if !includes_end => end.into(),
            end => end_of(&end.unwrap_or_default()),
        };
        Self::new(start.map(key::encode).unwrap_or_default().into(), upper)
    }

    /// The rows that both ranges contain.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        Self::new(
            self.lower.clone().max(other.lower.clone()),
            self.upper().min(other.upper()),
        )
    }

    /// Whether no key can be in it.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.upper.as_ref().is_some_and(|upper| *upper <= self.lower)
    }

    pub(crate) const fn new(lower: Bytes, upper: Bytes) -> Self {
        Self {
            lower,
            upper: Some(upper),
        }
    }

    pub(crate) const fn beginning_with(lower: Bytes) -> Self {
        Self { lower, upper: None }
    }

    pub(crate) fn upper(&self) -> Bytes {
        self.upper.clone().unwrap_or_else(|| end_of(&self.lower))
    }

    pub(crate) fn contains(&self, place: &[u8]) -> bool {
        match &self.upper {
            Some(upper) => self.lower <= place && *upper > place,
            None => place.starts_with(&self.lower),
        }
    }

    /// The part that follows all places that begin with `prefix`.
    pub(crate) fn after(&self, prefix: &Bytes, direction: Direction) -> Self {
        self.intersection(&match direction {
            Direction::Ascending => Self::new(end_of(prefix), end_of(&[])),
            Direction::Descending => Self::new(Bytes::new(), prefix.clone()),
        })
    }

    /// The places of `kind` in this range, with their values.
    pub(crate) fn read<'a>(
        &self,
        index: &'a dyn StoreSnapshot,
        kind: Kind,
        direction: Direction,
    ) -> impl Iterator<Item = Result<(Bytes, Bytes), StoreError>> + use<'a> {
        let [lower, upper] =
            [&self.lower, &self.upper()].map(|bound| kind.key(&bound[..bound.len().min(BOUND_BYTES_MAX)]));
        let rows = (lower < upper).then(|| index.range(&lower, Some(&upper), direction));
        rows.into_iter()
            .flatten()
            .map(|row| row.map(|(key, value)| (key.slice(1..), value)))
    }
}
