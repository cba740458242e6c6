//! The values of a condition: constants, paths and functions.

use xxhash_rust::xxh3::xxh3_64;

use super::constant::{Constant, digits};
use super::scope::{Binding, Mismatch, Scope};
use crate::datum::{Datum, Kind};
use crate::input::{Input, Reading, Source};
use crate::lookup::{Node, Shape};
use crate::path::{Selector, SingularPath, level};
use crate::{Value, date};

/// The mean radius of the earth, metres.
const EARTH_RADIUS_M: f64 = 6_371_008.8;
const BUCKET_COUNT: u64 = 100;

pub(super) enum Operand {
    Literal(Box<Constant>),
    /// `:NAME`, by its place among the parameters.
    Parameter(usize),
    /// With its place among the inputs.
    Input(Input, usize),
    /// `topic`, or one of its levels.
    Topic(Option<i64>),
    /// A path that begins with `@`.
    Relative(Vec<Selector>, Shape),
    /// `age()` of a time. For a path, the second operand tells whether that [holds a date](Reading::HoldsDate).
    Age(Box<Operand>, Option<Box<Operand>>),
    Call(Box<Call>),
}

pub(super) struct Call {
    pub function: Function,
    pub arguments: Vec<Operand>,
    /// As it is written.
    pub text: Box<str>,
}

#[derive(Clone, Copy)]
pub(super) enum Function {
    Length,
    Number,
    Date,
    Distance,
    Bucket,
}

/// The value that `@` stands for: the child at `index` of `container`.
pub(super) struct Element<'e, 'a> {
    pub value: &'a Value,
    pub index: usize,
    pub container: &'a Operand,
    /// The `@` of `container`.
    pub outer: Option<&'e Self>,
}

pub(super) type At<'e, 'a> = Option<&'e Element<'e, 'a>>;

impl Operand {
    #[inline]
    pub fn value<'a>(&'a self, scope: &Scope<'_, 'a, impl Source<'a>>, at: At<'_, 'a>) -> Datum<'a> {
        match self {
            Self::Input(input, place) => match scope.source.get(input, scope.binding.first_column + place) {
                Datum::Broken => {
                    scope.findings.note(Mismatch::Broken(input));
                    Datum::Absent
                }
                value => value,
            },
            Self::Literal(_) | Self::Parameter(_) => Datum::of(self.constant(scope).map(|constant| &constant.value)),
            _ => self.computed(scope, at),
        }
    }

    fn computed<'a>(&'a self, scope: &Scope<'_, 'a, impl Source<'a>>, at: At<'_, 'a>) -> Datum<'a> {
        match self {
            Self::Topic(None) => Datum::String(scope.source.topic()),
            Self::Topic(Some(index)) => level(scope.source.topic(), *index),
            Self::Relative(path, shape) => Datum::of(at.and_then(|at| within(scope, at.value, path, *shape))),
            Self::Age(time, holds_date) => {
                if let Some(operand @ Self::Input(input, _)) = holds_date.as_deref()
                    && !operand.value(scope, at).is_absent()
                {
                    scope.findings.note(Mismatch::HoldsDate(input));
                }
                let Datum::Number(time_us) = time.value(scope, at) else {
                    return Datum::Absent;
                };
                Datum::Number(scope.now_us.saturating_sub(time_us as u64) as f64 / 1e6)
            }
            Self::Call(call) => call.result(scope, at).map_or(Datum::Absent, Datum::Number),
            Self::Input(..) | Self::Literal(_) | Self::Parameter(_) => self.value(scope, at),
        }
    }

    /// Calls `each` with the inputs whose values it takes, and their places.
    pub fn for_each_input<'a>(&'a self, each: &mut impl FnMut(&'a Input, usize)) {
        match self {
            Self::Input(input, place) => each(input, *place),
            Self::Age(time, _) => time.for_each_input(each),
            Self::Call(call) => call.arguments.iter().for_each(|argument| argument.for_each_input(each)),
            Self::Literal(_) | Self::Parameter(_) | Self::Topic(_) | Self::Relative(..) => {}
        }
    }

    pub const fn is_constant(&self) -> bool {
        matches!(self, Self::Literal(_) | Self::Parameter(_))
    }

    #[inline]
    pub fn constant<'a, S>(&'a self, scope: &Scope<'_, 'a, S>) -> Option<&'a Constant> {
        self.bound_constant(scope.binding)
    }

    #[inline]
    pub fn bound_constant<'a>(&'a self, binding: &'a Binding) -> Option<&'a Constant> {
        match self {
            Self::Literal(constant) => Some(constant),
            Self::Parameter(place) => binding.arguments.get(*place).map(|constant| &**constant),
            _ => None,
        }
    }

    /// The place of the operand among the inputs of its query, if it is one of them.
    pub const fn column(&self, binding: &Binding) -> Option<usize> {
        match self {
            Self::Input(_, place) => Some(binding.first_column + *place),
            _ => None,
        }
    }

    /// Whether it is `timestamp`, `time()` or `date()`.
    pub fn is_time(&self) -> bool {
        match self {
            Self::Input(input, _) => input.reading == Reading::Time || input.path == SingularPath::Timestamp,
            Self::Call(call) => matches!(call.function, Function::Date),
            _ => false,
        }
    }

    pub const fn is_age(&self) -> bool {
        matches!(self, Self::Age(..))
    }

    /// Whether it is a path, and neither a constant nor a function.
    pub const fn is_path(&self) -> bool {
        match self {
            Self::Input(input, _) => matches!(input.reading, Reading::Value(_)),
            other => matches!(other, Self::Topic(_) | Self::Relative(..)),
        }
    }

    /// The digits of a number that is written as an integer, also within a string.
    pub fn digits<'a>(&'a self, scope: &Scope<'_, 'a, impl Source<'a>>, at: At<'_, 'a>) -> Option<&'a str> {
        match (self.value(scope, at), self.constant(scope), self) {
            (Datum::String(text), ..) => digits(text.trim()).map(|digits| digits.trim_start_matches('0')),
            (_, Some(constant), _) => digits(constant.text()?),
            (.., Self::Call(call)) if matches!(call.function, Function::Number) => {
                call.arguments.first()?.digits(scope, at)
            }
            _ => digits_in(self.spelled(scope, at)?),
        }
    }

    /// See [`Source::spelled`].
    pub fn spelled<'a>(&'a self, scope: &Scope<'_, 'a, impl Source<'a>>, at: At<'_, 'a>) -> Option<&'a Value> {
        match self {
            Self::Input(input, place) => scope.source.spelled(input, scope.binding.first_column + place),
            Self::Relative(path, shape) => {
                let Element {
                    index,
                    container,
                    outer,
                    ..
                } = at?;
                within(scope, child(container.spelled(scope, *outer)?, *index)?, path, *shape)
            }
            _ => None,
        }
    }
}

impl Call {
    fn result<'a>(&'a self, scope: &Scope<'_, 'a, impl Source<'a>>, at: At<'_, 'a>) -> Option<f64> {
        let mut values = self.arguments.iter().map(|argument| argument.value(scope, at));
        let expect = |found, needed| {
            scope.findings.expect(&self.text, found, needed);
            None
        };
        let number = |value| scope.findings.expect_number(&self.text, value);
        match (self.function, values.next()?) {
            (Function::Length, Datum::String(text)) => Some(text.chars().count() as f64),
            (Function::Length, Datum::Compound(Value::Array(elements))) => Some(elements.len() as f64),
            (Function::Length, Datum::Compound(Value::Object(fields))) => Some(fields.len() as f64),
            (Function::Length, _) => None,
            (Function::Number, value @ Datum::String(text)) => {
                let parsed = text.trim().parse().ok().filter(|number: &f64| number.is_finite());
                parsed.or_else(|| number(value))
            }
            (Function::Number, value) => number(value),
            (Function::Date, Datum::Number(number)) if let Some(time_us) = date::time_us(&number.to_string()) => {
                Some(time_us)
            }
            (Function::Date, Datum::String(text)) if let Some(time_us) = date::time_us(text) => Some(time_us),
            (Function::Date, other) => expect(other, Kind::Time),
            (Function::Bucket, Datum::String(text)) => Some(bucket(text)),
            (Function::Bucket, Datum::Number(number)) => Some(bucket(&Value::Number(number).to_string())),
            (Function::Bucket, other) => expect(other, Kind::String),
            (Function::Distance, first) => {
                let [lat, lon, other_lat, other_lon] =
                    [first, values.next()?, values.next()?, values.next()?].map(number);
                Some(distance_m([lat?, lon?], [other_lat?, other_lon?]))
            }
        }
    }
}

fn within<'a>(
    scope: &Scope<'_, 'a, impl Source<'a>>,
    element: &'a Value,
    path: &[Selector],
    shape: Shape,
) -> Option<&'a Value> {
    let found = Node::new(element, scope.source.is_object()).find(path);
    Some(found.ok()?.shaped(shape))
}

/// The element of an array, or the value of a field, at `index`.
pub(super) fn child(container: &Value, index: usize) -> Option<&Value> {
    match container {
        Value::Array(elements) => elements.get(index),
        Value::Object(fields) => fields.get(index).map(|(_, value)| value),
        _ => None,
    }
}

/// The digits of a [spelled](Source::spelled) integer.
fn digits_in(spelled: &Value) -> Option<&str> {
    match spelled {
        Value::String(text) => digits(text),
        _ => None,
    }
}

/// Views store its results, and users rely on them, so it never changes.
fn bucket(text: &str) -> f64 {
    (xxh3_64(text.as_bytes()) % BUCKET_COUNT) as f64
}

/// The haversine formula, for latitudes and longitudes in degrees. `libm` gives the same bits on every platform.
fn distance_m(one: [f64; 2], other: [f64; 2]) -> f64 {
    let ([lat, lon], [other_lat, other_lon]) = (one.map(f64::to_radians), other.map(f64::to_radians));
    let haversine = |angle: f64| {
        let sine = libm::sin(angle / 2.0);
        sine * sine
    };
    let sum = haversine(other_lat - lat) + libm::cos(lat) * libm::cos(other_lat) * haversine(other_lon - lon);
    2.0 * EARTH_RADIUS_M * libm::asin(sum.clamp(0.0, 1.0).sqrt())
}
