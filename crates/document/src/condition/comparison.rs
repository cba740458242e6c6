//! The comparison of two values (RFC 9535 §2.3.5.2.2), with times in any form and long integers by their digits.

use std::cmp::Ordering;
use std::collections::HashMap;

use banyan_api::duration;
use banyan_api::timestamp::parse_date;
use banyan_core::timestamp::{MICROSECONDS_FROM, parse_timestamp_us};

use super::operand::{At, Operand};
use super::scope::{Binding, Scope};
use crate::Value;
use crate::datum::{Datum, Kind, ROUNDED_MIN};
use crate::input::Source;

pub(super) struct Comparison {
    left: Operand,
    operator: Operator,
    right: Operand,
    /// As it is written.
    text: Box<str>,
    /// Whether an operand is a time or an age.
    has_time: bool,
}

#[derive(Clone, Copy)]
pub(super) enum Operator {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// The comparison of one column with a constant.
pub(crate) struct Bound<'a> {
    pub column: usize,
    operator: Operator,
    constant: Datum<'a>,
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

    pub fn new(left: Operand, operator: Operator, right: Operand, text: &str) -> Self {
        let is_of_time = |operand: &Operand| operand.is_time() || matches!(operand, Operand::Age(_));
        Self {
            has_time: is_of_time(&left) || is_of_time(&right),
            left,
            operator,
            right,
            text: text.into(),
        }
    }

    #[inline]
    pub fn holds<'a>(&'a self, scope: &Scope<'_, 'a, impl Source<'a>>, at: At<'_, 'a>) -> bool {
        let (one, other) = (self.left.value(scope, at), self.right.value(scope, at));
        match self.has_time {
            true => self.holds_with_time(scope, at, one, other),
            false => (self.operator.compare_plain(one, other)).unwrap_or_else(|| self.holds_for(scope, at, one, other)),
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
            }
        }
        watch_age(scope, left, (right, other));
        watch_age(scope, right, (left, one));
        self.holds_for(scope, at, one, other)
    }

    fn holds_for<'a>(
        &'a self,
        scope: &Scope<'_, 'a, impl Source<'a>>,
        at: At<'_, 'a>,
        one: Datum<'_>,
        other: Datum<'_>,
    ) -> bool {
        let (found, model) = if self.left.is_constant() {
            (other, one)
        } else {
            (one, other)
        };
        if let Some(needed) = model.kind() {
            scope.findings.expect(&self.text, found, needed);
        }
        let order = match (one, other) {
            (Datum::Number(one), Datum::Number(other)) => {
                let is_rounded = one == other && one.abs() >= ROUNDED_MIN;
                let both = is_rounded.then(|| self.left.digits(scope, at).zip(self.right.digits(scope, at)));
                match both.flatten() {
                    Some((left, right)) if one < 0.0 => (right.len(), right).cmp(&(left.len(), left)),
                    Some((left, right)) => (left.len(), left).cmp(&(right.len(), right)),
                    None => one.partial_cmp(&other).unwrap_or(Ordering::Equal),
                }
            }
            (Datum::String(one), Datum::String(other)) => one.cmp(other),
            _ if equal(one, other) => Ordering::Equal,
            _ => return matches!(self.operator, Operator::NotEqual),
        };
        self.operator.accepts(order)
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
    if let (Operand::Age(_), Datum::String(text)) = (other, value)
        && operand.is_constant()
        && let Ok(length) = duration::parse(text)
    {
        return Datum::Number(length.as_secs_f64());
    }
    if !other.is_time() || operand.is_time() || matches!(operand, Operand::Age(_)) {
        return value;
    }
    let parse = |text: &str| parse_timestamp_us(text).ok()?.or_else(|| parse_date(text));
    let written = operand.constant(scope).and_then(|constant| constant.text());
    let time_us = match (value, written, time) {
        (Datum::String(text), ..) => parse(text),
        // Such a timestamp is a counter, which a client compares with another one that it has read.
        (.., Datum::Number(time_us)) if time_us < MICROSECONDS_FROM as f64 => None,
        (_, Some(text), _) if !text.contains(['e', 'E']) => parse(text),
        (Datum::Number(number), ..) => parse(&number.to_string()),
        _ => None,
    };
    time_us.map_or(value, |time_us| Datum::Number(time_us as f64))
}

/// Notes when `operand`, if it is an age, reaches `value`, which is that of `other`.
fn watch_age<'a>(scope: &Scope<'_, 'a, impl Source<'a>>, operand: &'a Operand, (other, value): (&Operand, Datum<'_>)) {
    if let (Operand::Age(time), Datum::Number(seconds)) = (operand, value)
        && let Datum::Number(newest_us) = time.value(scope, None)
    {
        // Two ages keep their difference, once neither timestamp is in the future.
        let seconds = if matches!(other, Operand::Age(_)) { 0.0 } else { seconds };
        // This may be a microsecond early, and `>` holds a microsecond later than `==`.
        let reached_us = scope
            .ages_from_us
            .max(newest_us as u64)
            .saturating_add((seconds * 1e6) as u64);
        if scope.now_us <= reached_us.saturating_add(1) {
            scope.findings.review_at(reached_us.max(scope.now_us + 1));
        }
    }
}

/// Unlike the equality of keys, this ignores the order of fields.
pub(super) fn equal(left: Datum<'_>, right: Datum<'_>) -> bool {
    let are_equal = |left, right| equal(Datum::of(Some(left)), Datum::of(right));
    match (left, right) {
        (Datum::Compound(left), Datum::Compound(right)) => match (left, right) {
            _ if std::ptr::eq(left, right) => true,
            (Value::Array(left), Value::Array(right)) if left.len() == right.len() => {
                left.iter().zip(right).all(|(left, right)| are_equal(left, Some(right)))
            }
            (Value::Object(left), Value::Object(right)) if left.len() == right.len() => {
                if left.iter().zip(right).all(|((one, _), (other, _))| one == other) {
                    return left
                        .iter()
                        .zip(right)
                        .all(|((_, left), (_, right))| are_equal(left, Some(right)));
                }
                let right: HashMap<_, _> = right.iter().map(|(name, value)| (name, value)).collect();
                left.iter()
                    .all(|(name, value)| are_equal(value, right.get(name).copied()))
            }
            _ => false,
        },
        _ => left == right,
    }
}
