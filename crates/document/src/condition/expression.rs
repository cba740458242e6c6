//! A parsed condition and its evaluation (RFC 9535 §2.3.5.2).

use super::comparison::Comparison;
use super::equality::{holds_exactly, includes, is_element};
use super::operand::{At, Element, Operand, child};
use super::regexp::Regexp;
use super::scope::Scope;
use crate::Value;
use crate::datum::{Datum, Kind};
use crate::input::Source;

pub(super) enum Expression {
    Any(Vec<Expression>),
    All(Vec<Expression>),
    Not(Box<Expression>),
    Exists(Operand),
    Compare(Box<Comparison>),
    /// A test of one operand, with its text.
    Test(Operand, Box<Test>, Box<str>),
}

pub(super) enum Test {
    Matches(Regexp),
    /// `contains()`, with a constant.
    Contains(Operand),
    In(Operand),
    /// `includes()`, with the part.
    Includes(Operand),
    /// `[?…]`: one of its children meets this.
    HasChild(Expression),
}

impl Expression {
    /// Memory of its regular expressions.
    pub fn regexp_bytes(&self) -> usize {
        match self {
            Self::Any(parts) | Self::All(parts) => parts.iter().map(Self::regexp_bytes).sum(),
            Self::Not(part) => part.regexp_bytes(),
            Self::Exists(_) | Self::Compare(_) => 0,
            Self::Test(_, test, _) => match &**test {
                Test::Matches(regexp) => regexp.bytes(),
                Test::HasChild(condition) => condition.regexp_bytes(),
                Test::Contains(_) | Test::In(_) | Test::Includes(_) => 0,
            },
        }
    }

    pub fn is_met<'a>(&'a self, scope: &Scope<'_, 'a, impl Source<'a>>, at: At<'_, 'a>) -> bool {
        match self {
            Self::Any(parts) => parts.iter().any(|part| part.is_met(scope, at)),
            Self::All(parts) => parts.iter().all(|part| part.is_met(scope, at)),
            Self::Not(part) => !part.is_met(scope, at),
            Self::Exists(path) => !path.value(scope, at).is_absent(),
            Self::Compare(comparison) => comparison.holds(scope, at),
            Self::Test(subject, test, text) => test.is_passed_by(subject, text, scope, at),
        }
    }
}

impl Test {
    #[inline(never)]
    fn is_passed_by<'a>(
        &'a self,
        subject: &'a Operand,
        text: &'a str,
        scope: &Scope<'_, 'a, impl Source<'a>>,
        at: At<'_, 'a>,
    ) -> bool {
        let expect = |found, needed| {
            scope.findings.expect(text, found, needed);
            false
        };
        match (self, subject.value(scope, at)) {
            (Self::Matches(regexp), value) => matches!(value, Datum::String(text) if regexp.is_match(text)),
            (Self::Contains(part), Datum::String(text)) => {
                part.constant(scope).is_some_and(|part| part.is_part_of(text))
            }
            (Self::Contains(_), other) => expect(other, Kind::String),
            (Self::HasChild(condition), Datum::Compound(container)) => {
                let mut children = (0..).map_while(|index| {
                    Some(Element {
                        value: child(container, index)?,
                        index,
                        container: subject,
                        outer: at,
                    })
                });
                children.any(|element| condition.is_met(scope, Some(&element)))
            }
            (Self::HasChild(_), other) => expect(other, Kind::Array),
            (Self::In(list), value) => match (list.constant(scope), list.value(scope, at)) {
                (Some(list), _) => match list.other_kind_than(value) {
                    Some(needed) => expect(value, needed),
                    None => list.has(value, || subject.digits(scope, at)),
                },
                (None, Datum::Compound(array @ Value::Array(_))) => {
                    let is_in = |value: &Value| holds_exactly(scope, at, [(subject, value), (list, array)], is_element);
                    value.with_value(is_in) == Some(true)
                }
                (None, other) => expect(other, Kind::Array),
            },
            (Self::Includes(part), whole) => {
                let wanted = part.value(scope, at);
                if wanted.kind() == Some(Kind::Object) {
                    expect(whole, Kind::Object);
                }
                let is_included = |wanted: &Value| {
                    let test = |whole: &Value| holds_exactly(scope, at, [(subject, whole), (part, wanted)], includes);
                    whole
                        .with_value(test)
                        .unwrap_or_else(|| *wanted == Value::Object(Vec::new()))
                };
                wanted.with_value(is_included) != Some(false)
            }
        }
    }
}
