//! The equality of values, which ignores the order of fields, and in which a string equals the number that it spells.

use std::borrow::Cow;
use std::cell::LazyCell;
use std::collections::HashMap;

use super::operand::{At, Operand};
use super::scope::Scope;
use crate::Value;
use crate::datum::Datum;
use crate::input::Source;
use crate::lookup::{Node, Shape};
use crate::object::OWN_VALUE;

/// Whether `test` holds for the values of two operands. If doubles may have hidden a difference, it is repeated with all digits.
pub(super) fn holds_exactly<'a>(
    scope: &Scope<'_, 'a, impl Source<'a>>,
    at: At<'_, 'a>,
    sides: [(&'a Operand, &Value); 2],
    test: impl Fn(&Value, &Value) -> bool,
) -> bool {
    let [(_, one), (_, other)] = sides;
    if !test(one, other) {
        return false;
    }
    if !one.has_long() && !other.has_long() {
        return true;
    }
    let [one, other] = sides.map(
        |(operand, value)| match (operand.spelled(scope, at), operand.constant(scope)) {
            (Some(spelled), _) => Cow::Owned(value.with_digits(spelled)),
            (_, Some(constant)) if let Some(text) = constant.text() => {
                Cow::Owned(value.with_digits(&Value::String(text.to_owned())))
            }
            _ => Cow::Borrowed(value),
        },
    );
    test(&one, &other)
}

pub(super) fn equal(left: &Value, right: &Value) -> bool {
    match (left, right) {
        _ if std::ptr::eq(left, right) => true,
        (Value::Array(left), Value::Array(right)) => {
            left.len() == right.len() && left.iter().zip(right).all(|(left, right)| equal(left, right))
        }
        (Value::Object(left), Value::Object(right)) if left.len() == right.len() => {
            if left.iter().zip(right).all(|((one, _), (other, _))| one == other) {
                return left.iter().zip(right).all(|((_, left), (_, right))| equal(left, right));
            }
            let right: HashMap<_, _> = right.iter().map(|(name, value)| (name, value)).collect();
            (left.iter()).all(|(name, value)| right.get(name).is_some_and(|other| equal(value, other)))
        }
        (Value::Long(left), Value::Long(right)) => left == right,
        (Value::Long(integer), Value::String(text)) | (Value::String(text), Value::Long(integer)) => {
            integer.to_string() == *text
        }
        _ => match (Datum::of(Some(left)), Datum::of(Some(right))) {
            (Datum::Compound(_), _) => false,
            (Datum::Number(number), other) | (other, Datum::Number(number)) => other.as_number() == Some(number),
            (left, right) => left == right,
        },
    }
}

pub(super) fn is_element(value: &Value, array: &Value) -> bool {
    matches!(array, Value::Array(elements) if elements.iter().any(|element| equal(value, element)))
}

/// Whether each field of `part` is equal in `whole`, which may have further ones at any depth. Arrays must be equal.
pub(super) fn includes(whole: &Value, part: &Value) -> bool {
    let [own_of_whole, own] = [whole, part].map(|value| Node::new(value, true).shaped(Shape::Own));
    let fits = match own {
        Value::Object(_) => matches!(whole, Value::Object(_)),
        _ => equal(own_of_whole, own),
    };
    let fields = LazyCell::new(|| fields_of(whole));
    let is_included = |(name, part)| fields.get(name).is_some_and(|whole| includes(whole, part));
    fits && fields_of(part).into_iter().all(is_included)
}

/// The children of a topic, and the other fields of its own value.
fn fields_of(value: &Value) -> HashMap<&str, &Value> {
    let mut fields = HashMap::new();
    for layer in std::iter::successors(Some(Node::new(value, true)), |layer| layer.own()) {
        let Value::Object(own) = layer.value else { break };
        for (name, value) in own.iter().filter(|(name, _)| name != OWN_VALUE) {
            fields.entry(name.as_str()).or_insert(value);
        }
    }
    fields
}
