//! The comparison of two values (RFC 9535 §2.3.5.2.2), with times in any form, numbers within strings, and long integers by their digits.

use std::cmp::Ordering;

use banyan_api::duration;
use banyan_core::timestamp::{MICROSECONDS_FROM, parse_timestamp_us};

use super::equality::{equal, holds_exactly};
use super::operand::{At, Operand};
use super::scope::{Binding, Scope};
use crate::date;
use crate::datum::{Datum, Kind, ROUNDED_MIN, SPELLING_BYTES_MAX};
use crate::input::Source;

pub(super) struct Comparison {
    left: Operand,
    operator: Operator,
    right: Operand,
    /// As it is written.
    text: Box<str>,
    /// Whether an operand is a time or an age.
    has_time: bool,
    /// Whether it orders two paths, whose strings count as numbers if both spell one.
    orders_paths: bool,
}

#[derive(Clone, Copy)]
pub(crate) enum Operator {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// The comparison of one column with a constant.
pub(super) struct Bound<'a> {
    pub column: usize,
    pub operator: Operator,
    pub constant: Datum<'a>,
}

impl Bound<'_> {
    /// `None` for a value of another type, or a long integer.
    #[inline]
    pub fn is_met_by(&self, value: Datum<'_>) -> Option<bool> {
        match (value, self.constant) {
            (Datum::Absent, _) => Some(matches!(self.operator, Operator::NotEqual)),
            (value, constant) => self.operator.compare_plain(value, constant),
        }
    }
}

impl Comparison {
    /// This comparison as a bound, if it compares an input with a constant.
    pub fn as_bound<'a>(&'a self, binding: &'a Binding) -> Option<Bound<'a>> {
        if self.has_time {
            return None;
        }
        Some(Bound {
            column: self.left.column(binding)?,
            operator: self.operator,
            constant: Datum::of(Some(&self.right.bound_constant(binding)?.value)),
        })
    }

    /// Its results in both `scopes`, if it compares an input with a constant, and no loss of a value can make them unknown.
    pub fn plain_results<'a, S: Source<'a>>(&'a self, scopes: [&Scope<'_, 'a, S>; 2]) -> Option<[bool; 2]> {
        let (bound, Operand::Input(input, _)) = (self.as_bound(scopes[0].binding)?, &self.left) else {
            return None;
        };
        match scopes.map(|scope| scope.source.get(input, bound.column)) {
            [Datum::Absent, Datum::Absent] if !self.is_order() => {
                Some([matches!(self.operator, Operator::NotEqual); 2])
            }
            [before, after] => Some([
                self.operator.compare_plain(before, bound.constant)?,
                self.operator.compare_plain(after, bound.constant)?,
            ]),
        }
    }

    pub fn new(left: Operand, operator: Operator, right: Operand, text: &str) -> Self {
        let is_of_time = |operand: &Operand| operand.is_time() || operand.is_age();
        Self {
            orders_paths: operator.is_order() && left.is_path() && right.is_path(),
            has_time: is_of_time(&left) || is_of_time(&right),
            left,
            operator,
            right,
            text: text.into(),
        }
    }

    pub const fn operands(&self) -> [&Operand; 2] {
        [&self.left, &self.right]
    }

    /// Whether it compares sizes or ages.
    pub const fn is_order(&self) -> bool {
        self.operator.is_order()
    }

    #[inline]
    pub fn holds<'a>(&'a self, scope: &Scope<'_, 'a, impl Source<'a>>, at: At<'_, 'a>) -> bool {
        let (one, other) = (self.left.value(scope, at), self.right.value(scope, at));
        match (one, other) {
            _ if self.has_time => self.holds_with_time(scope, at, one, other),
            (Datum::String(_), Datum::String(_)) if self.orders_paths => self.holds_for(scope, at, one, other),
            _ => (self.operator.compare_plain(one, other)).unwrap_or_else(|| self.holds_for(scope, at, one, other)),
        }
    }

    fn holds_with_time<'a>(
        &'a self,
        scope: &Scope<'_, 'a, impl Source<'a>>,
        at: At<'_, 'a>,
        one: Datum<'a>,
        other: Datum<'a>,
    ) -> bool {
        let (left, right) = (&self.left, &self.right);
        let (one, other) = (
            beside(scope, (left, one), (right, other)),
            beside(scope, (right, other), (left, one)),
        );
        // The mistake is in the text beside a time, not in the time.
        for (operand, own, value) in [(left, one, other), (right, other, one)] {
            if matches!((own, value), (Datum::Number(_), Datum::String(_))) {
                let needed = if operand.is_time() { Kind::Time } else { Kind::Number };
                scope.findings.expect(&self.text, value, needed);
                return matches!(self.operator, Operator::NotEqual);
            }
        }
        let one_counted = counted_age(scope, at, left, (right, other)).unwrap_or(one);
        let other_counted = counted_age(scope, at, right, (left, one)).unwrap_or(other);
        self.holds_for(scope, at, one_counted, other_counted)
    }

    fn holds_for<'a>(
        &'a self,
        scope: &Scope<'_, 'a, impl Source<'a>>,
        at: At<'_, 'a>,
        one: Datum<'_>,
        other: Datum<'_>,
    ) -> bool {
        let are_texts = matches!((one, other), (Datum::String(_), Datum::String(_)));
        if (self.orders_paths || !are_texts)
            && let Some((one, other)) = one.as_number().zip(other.as_number())
        {
            return self.operator.accepts(self.order_of_numbers(scope, at, one, other));
        }
        if self.orders_paths && one.as_number().or(other.as_number()).is_some() {
            let found = if one.as_number().is_some() { other } else { one };
            // Beside a number, `"unavailable"` is no text to be ordered.
            scope.findings.expect(&self.text, found, Kind::Number);
            return false;
        }
        let (found, model) = if self.left.is_constant() {
            (other, one)
        } else {
            (one, other)
        };
        if let Some(needed) = model.kind() {
            scope.findings.expect(&self.text, found, needed);
        }
        let is_equal = match (one, other) {
            (Datum::String(one), Datum::String(other)) => return self.operator.accepts(one.cmp(other)),
            _ if self.operator.is_order() => {
                if found.kind() == model.kind() {
                    scope.findings.expect(&self.text, found, Kind::Number);
                }
                return false;
            }
            (Datum::Compound(one), Datum::Compound(other)) => {
                holds_exactly(scope, at, [(&self.left, one), (&self.right, other)], equal)
            }
            _ => one == other,
        };
        is_equal == matches!(self.operator, Operator::Equal)
    }

    fn order_of_numbers<'a>(
        &'a self,
        scope: &Scope<'_, 'a, impl Source<'a>>,
        at: At<'_, 'a>,
        one: f64,
        other: f64,
    ) -> Ordering {
        let is_rounded = one == other && one.abs() >= ROUNDED_MIN;
        let both = is_rounded.then(|| self.left.digits(scope, at).zip(self.right.digits(scope, at)));
        match both.flatten() {
            Some((left, right)) if one < 0.0 => (right.len(), right).cmp(&(left.len(), left)),
            Some((left, right)) => (left.len(), left).cmp(&(right.len(), right)),
            None => one.partial_cmp(&other).unwrap_or(Ordering::Equal),
        }
    }
}

impl Operator {
    /// `None` unless both are strings, booleans, or numbers that need no digits.
    #[inline]
    fn compare_plain(self, one: Datum<'_>, other: Datum<'_>) -> Option<bool> {
        Some(match (one, other, self) {
            (Datum::Number(one), Datum::Number(other), _) if one.abs() < ROUNDED_MIN => {
                self.accepts(one.partial_cmp(&other).unwrap_or(Ordering::Equal))
            }
            (Datum::String(one), Datum::String(other), Self::Equal) => one == other,
            (Datum::String(one), Datum::String(other), Self::NotEqual) => one != other,
            (Datum::String(one), Datum::String(other), _) => self.accepts(one.cmp(other)),
            (Datum::Bool(one), Datum::Bool(other), Self::Equal) => one == other,
            (Datum::Bool(one), Datum::Bool(other), Self::NotEqual) => one != other,
            _ => return None,
        })
    }

    pub(super) const fn is_order(self) -> bool {
        !matches!(self, Self::Equal | Self::NotEqual)
    }

    const fn accepts(self, order: Ordering) -> bool {
        match self {
            Self::Equal => order.is_eq(),
            Self::NotEqual => order.is_ne(),
            Self::Less => order.is_lt(),
            Self::LessOrEqual => order.is_le(),
            Self::Greater => order.is_gt(),
            Self::GreaterOrEqual => order.is_ge(),
        }
    }
}

/// The value of `operand` for a comparison with `other`. Beside a time it is a time in any form, and becomes microseconds. Beside
/// an age, a constant may be a duration such as `"15m"`.
fn beside<'a, S>(
    scope: &Scope<'_, 'a, S>,
    (operand, value): (&'a Operand, Datum<'a>),
    (other, time): (&Operand, Datum<'_>),
) -> Datum<'a> {
    if matches!(value, Datum::String(text) if text.len() > SPELLING_BYTES_MAX) {
        return value;
    }
    if let (Operand::Age(..), Datum::String(text)) = (other, value) {
        let length = || duration::parse(text).ok().filter(|_| operand.is_constant());
        let seconds = value.as_number().or_else(|| Some(length()?.as_secs_f64()));
        return seconds.map_or(value, Datum::Number);
    }
    if !other.is_time() || operand.is_time() || operand.is_age() {
        return value;
    }
    let parse = |text: &str| Some(parse_timestamp_us(text).ok()?? as f64);
    let written = operand.constant(scope).and_then(|constant| constant.text());
    let time_us = match (value, written, time) {
        (Datum::String(text), ..) => date::time_us(text),
        // Such a timestamp is a counter, which a client compares with another one that it has read.
        (.., Datum::Number(time_us)) if time_us < MICROSECONDS_FROM as f64 && matches!(other, Operand::Input(..)) => {
            None
        }
        (_, Some(text), _) if text.len() <= SPELLING_BYTES_MAX && !text.contains(['e', 'E']) => parse(text),
        (Datum::Number(number), ..) => parse(&number.to_string()),
        _ => None,
    };
    time_us.map_or(value, Datum::Number)
}

/// The value of `operand`, if it is an age, without the lapses of the scope. Notes when it reaches `value`, which is that of `other`.
fn counted_age<'a>(
    scope: &Scope<'_, 'a, impl Source<'a>>,
    at: At<'_, 'a>,
    operand: &'a Operand,
    (other, value): (&Operand, Datum<'_>),
) -> Option<Datum<'a>> {
    let (Operand::Age(time, _), Datum::Number(seconds)) = (operand, value) else {
        return None;
    };
    let Datum::Number(newest_us) = time.value(scope, at) else {
        return None;
    };
    // Two ages keep their difference, once neither timestamp is in the future.
    let bound_us = if other.is_age() { 0 } else { (seconds * 1e6) as u64 };
    let from_us = (scope.lapses.iter()).fold(newest_us as u64, |from_us, lapse| {
        lapse.counts_from_us(from_us, bound_us)
    });
    // This may be a microsecond early, and `>` holds a microsecond later than `==`.
    let reached_us = from_us.saturating_add(bound_us);
    if scope.now_us <= reached_us.saturating_add(1) {
        scope.findings.review_at(reached_us.max(scope.now_us + 1));
    }
    Some(Datum::Number(scope.now_us.saturating_sub(from_us) as f64 / 1e6))
}
