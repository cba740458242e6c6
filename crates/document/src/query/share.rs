//! The part that one object has in a result. It is the same whether the object is parsed, or comes from columns.

use std::fmt;

use banyan_api::object::OBJECT_BYTES_MAX;
use banyan_core::keyspace::topic::put_topic_key;

use super::mixture::Types;
use super::order::put_rank;
use super::{Field, Goal, Query};
use crate::condition::{Findings, Mismatch, Scope};
use crate::datum::Datum;
use crate::input::Source;
use crate::{Fit, key};

/// See the module.
pub(super) struct Share<'a> {
    pub place: Place,
    pub doubt: Option<Doubt<'a>>,
    /// Those of the fields by which it is ordered or grouped.
    pub types: Types,
    /// The clock alone changes nothing before this time, microseconds; `None`: never.
    pub review_at_us: Option<u64>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Place {
    /// The object does not meet the condition.
    Outside,
    /// The object is only counted.
    Counted,
    /// The object follows all rows that the result holds.
    Beyond,
    /// The object belongs to the rows, at the rank in the key.
    Row,
    /// The object belongs to the group of the key, with this number for the totals.
    Group(Option<f64>),
}

/// Why a query cannot judge an object.
#[derive(Clone, Copy)]
pub(super) enum Doubt<'a> {
    Mismatch(Mismatch<'a>),
    TooLarge,
}

impl Query {
    /// Writes the key of its place into `key`. `horizon` is the least rank that is [beyond](Place::Beyond) the rows.
    #[inline]
    pub(super) fn share_of<'a>(
        &'a self,
        (source, fit): (&impl Source<'a>, Fit),
        now_us: u64,
        horizon: Option<&Vec<u8>>,
        key: &mut Vec<u8>,
    ) -> Share<'a> {
        let findings = Findings::default();
        let scope = Scope {
            source,
            binding: &self.of_condition,
            now_us,
            lapses: &[],
            findings: &findings,
        };
        let is_met = fit != Fit::Nothing
            && self
                .condition
                .as_ref()
                .is_none_or(|condition| condition.is_met_in(&scope));
        let mut types = Types::default();
        let place = match is_met {
            false => Place::Outside,
            true => self.place_of(&scope, horizon, key, &mut types),
        };
        let doubt = match fit == Fit::Nothing {
            true => Some(Doubt::TooLarge),
            false => findings.mismatch.get().map(Doubt::Mismatch),
        };
        // An object counts as one doubt at most.
        if doubt.is_some() {
            types.strings = 0;
        }
        Share {
            place,
            doubt,
            types,
            review_at_us: findings.review_at_us.get(),
        }
    }

    #[inline]
    fn place_of<'a>(
        &'a self,
        scope: &Scope<'_, 'a, impl Source<'a>>,
        horizon: Option<&Vec<u8>>,
        key: &mut Vec<u8>,
        types: &mut Types,
    ) -> Place {
        let mut scopes = self.of_fields.iter().map(|binding| Scope { binding, ..*scope });
        let findings = scope.findings;
        let is_beyond = |rank: &Vec<u8>| horizon.is_some_and(|horizon| rank >= horizon);
        key.clear();
        let after = match &self.goal {
            Goal::Count => return Place::Counted,
            Goal::Page { .. } => None,
            Goal::Ordered { order, .. } => {
                for (place, ((field, is_descending), scope)) in order.fields.iter().zip(scopes).enumerate() {
                    field.put_exact(&scope, |value| {
                        types.note(place, field, value);
                        put_rank(value, *is_descending, key);
                    });
                }
                // Most objects of a large set end here.
                if is_beyond(key) {
                    return Place::Beyond;
                }
                order.after.as_ref()
            }
            Goal::Groups { by, total } => {
                match by.as_ref().and_then(|field| Some((field, scopes.next()?))) {
                    Some((field, scope)) => field.put_exact(&scope, |value| {
                        types.note(0, field, value);
                        key::put(value, key);
                    }),
                    None => key::put(Datum::Null, key),
                }
                let total = total.as_ref().zip(scopes.next());
                let number =
                    |(total, scope): (&'a Field, _)| findings.expect_number(total.as_str(), total.value(&scope));
                return Place::Group(total.and_then(number));
            }
        };
        put_topic_key(scope.source.topic().as_bytes(), key);
        match after {
            Some(after) if *key <= *after => Place::Counted,
            _ if is_beyond(key) => Place::Beyond,
            _ => Place::Row,
        }
    }
}

impl fmt::Display for Doubt<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Mismatch(mismatch) => mismatch.fmt(formatter),
            Self::TooLarge => write!(
                formatter,
                "the query needs more than {} MiB of it; select fewer paths, write `number(PATH)` or `text(PATH)` for a topic without its children, or use a filter with more levels",
                OBJECT_BYTES_MAX >> 20
            ),
        }
    }
}
