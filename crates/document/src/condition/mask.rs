//! Evaluates a condition for 64 rows of a chunk at a time.
//!
//! It decides only the rows for which the general evaluation would give the same result, and would find neither a doubt nor a time for a
//! review. A test of one column with a constant compares numbers in one loop, and any other value once for all rows that have it.

use super::comparison::{Bound, Operator};
use super::constant::Constant;
use super::expression::{Expression, Test};
use super::scope::Binding;
use crate::columns::{Chunk, Codes, WORD_ROWS};
use crate::datum::Datum;
use crate::exact::is_long;

/// A condition, as far as it consists of such tests.
pub(crate) struct Masker<'a>(Node<'a>);

/// The rows that meet a condition, and those that do not, as bits. The others are not decided.
#[derive(Clone, Copy, Default)]
pub(crate) struct Masks {
    pub met: u64,
    pub unmet: u64,
}

enum Node<'a> {
    Any(Vec<Self>),
    All(Vec<Self>),
    Not(Box<Self>),
    Bound(Bound<'a>),
    Exists(usize),
    In(usize, &'a Constant),
    Other,
}

impl<'a> Masker<'a> {
    /// Every row meets it.
    pub const fn always() -> Self {
        Self(Node::All(Vec::new()))
    }

    pub(super) fn of(expression: &'a Expression, binding: &'a Binding) -> Self {
        Self(Node::of(expression, binding).unwrap_or(Node::Other))
    }

    /// For the rows of `chunk` from `first` on.
    pub fn masks(&self, chunk: &Chunk<'_>, first: usize) -> Masks {
        self.0.masks(chunk, first)
    }
}

impl<'a> Node<'a> {
    fn of(expression: &'a Expression, binding: &'a Binding) -> Option<Self> {
        let of = |part| Self::of(part, binding).unwrap_or(Self::Other);
        Some(match expression {
            Expression::Any(parts) => Self::Any(parts.iter().map(of).collect()),
            Expression::All(parts) => Self::All(parts.iter().map(of).collect()),
            Expression::Not(part) => Self::Not(Box::new(of(part))),
            Expression::Exists(operand) => Self::Exists(operand.column(binding)?),
            Expression::Compare(comparison) => Self::Bound(comparison.as_bound(binding)?),
            Expression::Test(subject, test, _) => match &**test {
                Test::In(list) => Self::In(subject.column(binding)?, list.bound_constant(binding)?),
                _ => return None,
            },
        })
    }

    fn masks(&self, chunk: &Chunk<'_>, first: usize) -> Masks {
        // A row is decided only if the parts before the deciding one are, because these may find a doubt.
        let all = |parts: &mut dyn Iterator<Item = Masks>| {
            let mut all = Masks {
                met: u64::MAX,
                unmet: 0,
            };
            while all.met != 0
                && let Some(part) = parts.next()
            {
                all.unmet |= all.met & part.unmet;
                all.met &= part.met;
            }
            all
        };
        match self {
            Self::All(parts) => all(&mut parts.iter().map(|part| part.masks(chunk, first))),
            Self::Any(parts) => all(&mut parts.iter().map(|part| part.masks(chunk, first).negated())).negated(),
            Self::Not(part) => part.masks(chunk, first).negated(),
            Self::Bound(bound) => {
                let numbers = match bound.constant {
                    Datum::Number(limit) => compare(chunk, bound.column, first, bound.operator, limit),
                    _ => Masks::default(),
                };
                numbers.completed(chunk, bound.column, first, |value| bound.is_met_by(value))
            }
            Self::Exists(column) => Masks::default().completed(chunk, *column, first, |value| {
                (value != Datum::Broken).then(|| !value.is_absent())
            }),
            Self::In(column, list) => Masks::default().completed(chunk, *column, first, |value| {
                let is_plain = value != Datum::Broken && !value.as_number().is_some_and(is_long);
                (is_plain && list.other_kind_than(value).is_none()).then(|| list.has(value, || None))
            }),
            Self::Other => Masks::default(),
        }
    }
}

/// Decides the rows that have a number in `column`.
pub(crate) fn compare(chunk: &Chunk<'_>, column: usize, first: usize, operator: Operator, limit: f64) -> Masks {
    let (met, numbers) = match operator {
        Operator::Equal => chunk.numbers(column, first, |number| number == limit),
        Operator::NotEqual => chunk.numbers(column, first, |number| number != limit),
        Operator::Less => chunk.numbers(column, first, |number| number < limit),
        Operator::LessOrEqual => chunk.numbers(column, first, |number| number <= limit),
        Operator::Greater => chunk.numbers(column, first, |number| number > limit),
        Operator::GreaterOrEqual => chunk.numbers(column, first, |number| number >= limit),
    };
    Masks {
        met: numbers & met,
        unmet: numbers & !met,
    }
}

impl Masks {
    const fn negated(self) -> Self {
        Self {
            met: self.unmet,
            unmet: self.met,
        }
    }

    /// Lets `test` decide the other rows, by their values in `column`.
    #[inline]
    fn completed(
        mut self,
        chunk: &Chunk<'_>,
        column: usize,
        first: usize,
        test: impl Fn(Datum<'_>) -> Option<bool>,
    ) -> Self {
        let decided = self.met | self.unmet;
        if decided != u64::MAX {
            let mut results = Codes::<Option<bool>, 16>::new();
            for bit in (0..WORD_ROWS).filter(|bit| decided >> bit & 1 == 0) {
                let row = first + bit;
                let result = results.get(chunk.code(column, row), || test(chunk.value(column, row)));
                self.met |= u64::from(result == Some(true)) << bit;
                self.unmet |= u64::from(result == Some(false)) << bit;
            }
        }
        self
    }
}
