//! Count, sum, minimum and maximum of a set of rows.

use banyan_api::rows::ViewGroup;
use banyan_core::planted::{Bug, planted};
use banyan_core::store::StoreError;
use serde::{Deserialize, Serialize};

use crate::format::render_key;
use crate::sum::Sum;

/// Totals to which rows can be added, and from which they can be removed.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) count: u64,
    sum: Sum,
    /// `None` if no value is a number.
    max: Option<Maximum>,
    negated_min: Option<Maximum>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Maximum {
    value: f64,
    /// Rows with this value. At 0 the value is only an upper bound.
    count: u64,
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
            raise(&mut self.max, Some(Maximum { value, count: 1 }));
            raise(
                &mut self.negated_min,
                Some(Maximum {
                    value: -value,
                    count: 1,
                }),
            );
        }
    }

    /// Removes a row that was added. The summary may be [stale](Self::is_stale) afterwards.
    pub(crate) fn remove(&mut self, json: &[u8]) {
        self.count = self.count.saturating_sub(1);
        let Some(value) = number(json) else { return };
        self.sum.add(if planted(Bug::P34) { 0.0 } else { -value });
        for (maximum, value) in [(&mut self.max, value), (&mut self.negated_min, -value)] {
            if let Some(maximum) = maximum.as_mut().filter(|maximum| maximum.value == value) {
                maximum.count = maximum.count.saturating_sub(1);
            }
        }
    }

    /// Whether the minimum or maximum was removed: only the rows show the next one.
    pub(crate) fn is_stale(&self) -> bool {
        self.max
            .iter()
            .chain(&self.negated_min)
            .any(|maximum| maximum.count == 0)
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        self.count += other.count;
        self.sum.merge(&other.sum);
        raise(&mut self.max, other.max);
        raise(&mut self.negated_min, other.negated_min);
    }

    pub(crate) fn totals(&self) -> Totals {
        Totals {
            count: self.count,
            sum: self.max.map(|_| self.sum.rounded()),
            min: self.negated_min.map(|negated| -negated.value),
            max: self.max.map(|max| max.value),
        }
    }
}

fn raise(maximum: &mut Option<Maximum>, other: Option<Maximum>) {
    match (maximum.as_mut(), other) {
        (Some(own), Some(other)) if own.value == other.value => own.count += other.count,
        (Some(own), Some(other)) if own.value < other.value => *own = other,
        (Some(_), _) => {}
        (None, _) => *maximum = other,
    }
}

fn number(json: &[u8]) -> Option<f64> {
    json.first().filter(|first| first.is_ascii_digit() || **first == b'-')?;
    std::str::from_utf8(json).ok()?.parse().ok()
}

impl Totals {
    /// The group with the encoded `prefix`, as JSON.
    ///
    /// # Errors
    /// The index is damaged.
    pub fn render(&self, prefix: &[u8]) -> Result<ViewGroup, StoreError> {
        let [sum, min, max] = [self.sum, self.min, self.max].map(|number| number.and_then(banyan_document::number));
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
