//! Count, sum, minimum and maximum of a set of rows.

use banyan_api::rows::ViewGroup;
use banyan_core::counter;
use banyan_core::planted::{Bug, planted};
use banyan_core::store::StoreError;
use serde::{Deserialize, Serialize};

use crate::format::render_key;
use crate::greatest::Greatest;
use crate::sum::Sum;

/// Totals to which rows can be added, and from which they can be removed.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) count: u64,
    sum: Sum,
    max: Greatest,
    negated_min: Greatest,
}

/// The totals of a group.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct Totals {
    /// Number of rows.
    pub count: u64,
    sum: Option<f64>,
    min: Option<f64>,
    max: Option<f64>,
}

impl Summary {
    /// Adds a row whose value is this JSON.
    pub(crate) fn add(&mut self, json: &[u8]) {
        self.count += 1;
        if let Some(value) = number(json) {
            self.sum.add(value);
            self.max.add(value, 1);
            self.negated_min.add(-value, 1);
        }
    }

    /// Removes a row that was added. The summary may be [stale](Self::is_stale) afterwards.
    pub(crate) fn remove(&mut self, json: &[u8]) {
        self.count = counter::subtract(self.count, 1);
        let Some(value) = number(json) else { return };
        self.sum.add(if planted(Bug::P34) { 0.0 } else { -value });
        self.max.remove(value);
        self.negated_min.remove(-value);
    }

    /// Whether only the rows show the minimum or the maximum.
    pub(crate) fn is_stale(&self) -> bool {
        self.max.is_unknown() || self.negated_min.is_unknown()
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        self.count += other.count;
        self.sum.merge(&other.sum);
        self.max.merge(&other.max);
        self.negated_min.merge(&other.negated_min);
    }

    pub(crate) fn totals(&self) -> Totals {
        Totals {
            count: self.count,
            sum: self.max.first().map(|_| self.sum.rounded()),
            min: self.negated_min.first().map(|negated| -negated),
            max: self.max.first(),
        }
    }
}

fn number(json: &[u8]) -> Option<f64> {
    let bare = match json {
        [b'"', text @ .., b'"'] => text,
        other => other,
    };
    bare.first().filter(|first| first.is_ascii_digit() || **first == b'-')?;
    banyan_document::number_in(str::from_utf8(bare).ok()?)
}

impl Totals {
    /// The group with the encoded `prefix`, as JSON.
    ///
    /// # Errors
    /// The index is damaged.
    pub fn render(&self, prefix: &[u8]) -> Result<ViewGroup, StoreError> {
        let [sum, min, max] = [self.sum, self.min, self.max].map(|number| number.and_then(banyan_document::total));
        Ok(ViewGroup {
            cursor: None,
            key: render_key(prefix)?,
            count: self.count,
            sum,
            min,
            max,
        })
    }
}
