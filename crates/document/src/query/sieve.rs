//! Finds the place of most objects of a table from a few of their cells, without the general evaluation.
//!
//! It answers only where that would give the same place, and would find neither a doubt nor a time for a review.

use super::share::Place;
use super::{Goal, Query};
use crate::columns::Chunk;
use crate::condition::Bound;
use crate::datum::Datum;
use crate::exact::is_long;

/// See the module.
pub(super) struct Sieve<'a> {
    /// The first tests of the condition, all of which an object must pass.
    bounds: Vec<Bound<'a>>,
    rest: Rest,
}

/// The place of an object that passes all bounds.
enum Rest {
    Unknown,
    Counted,
    /// The object is beyond the rows if its number in `column`, times `sign`, is at least `beyond`.
    Ordered {
        column: usize,
        sign: f64,
        beyond: f64,
    },
}

impl<'a> Sieve<'a> {
    pub fn of(query: &'a Query) -> Self {
        let mut bounds = Vec::new();
        let is_whole =
            (query.condition.as_ref()).is_none_or(|condition| condition.push_bounds(&query.of_condition, &mut bounds));
        let rest = match (&query.goal, &query.of_fields[..]) {
            (Goal::Count, _) if is_whole => Rest::Counted,
            (Goal::Ordered { order, .. }, [binding])
                if is_whole
                    && let [(field, is_descending)] = &order.fields[..]
                    && let Some(column) = field.column(binding) =>
            {
                let sign = if *is_descending { -1.0 } else { 1.0 };
                let beyond = f64::INFINITY;
                Rest::Ordered { column, sign, beyond }
            }
            _ => Rest::Unknown,
        };
        Self { bounds, rest }
    }

    /// `None` if only the general evaluation finds it.
    #[inline]
    pub fn place_of(&self, chunk: &Chunk<'_>, row: usize) -> Option<Place> {
        for bound in &self.bounds {
            if !bound.is_met_by(chunk.value(bound.column, row))? {
                return Some(Place::Outside);
            }
        }
        match self.rest {
            Rest::Unknown => None,
            Rest::Counted => Some(Place::Counted),
            Rest::Ordered { column, sign, beyond } => {
                matches!(chunk.value(column, row), Datum::Number(number) if number * sign >= beyond)
                    .then_some(Place::Beyond)
            }
        }
    }

    /// Records that the object in `row` is beyond the rows. Ties are ordered by topic, so each later object with the same number is too.
    pub fn learn_beyond(&mut self, chunk: &Chunk<'_>, row: usize) {
        if let Rest::Ordered { column, sign, beyond } = &mut self.rest
            && let Datum::Number(number) = chunk.value(*column, row)
            && !is_long(number)
        {
            *beyond = beyond.min(number * *sign);
        }
    }
}
