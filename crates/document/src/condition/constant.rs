//! A literal or the value of a parameter, prepared so that no test of it takes longer than its other operand is large.

use std::collections::HashSet;

use crate::Value;
use crate::datum::{Datum, Kind, ROUNDED_MIN};

/// A text up to this length is searched without a copy, bytes.
const SHORT_TEXT_BYTES_MAX: usize = 128;

/// See the module.
pub(crate) struct Constant {
    pub value: Value,
    form: Form,
}

enum Form {
    Plain,
    /// A number as it is written.
    Written(Box<str>),
    /// A string without its case.
    Caseless(String),
    Set(Box<Set>),
}

/// The elements of an array.
#[derive(Default)]
struct Set {
    strings: HashSet<String>,
    /// Sorted, each with its digits if it is a long integer.
    numbers: Vec<(f64, Option<Box<str>>)>,
    /// `null`, `true` and `false`.
    others: Vec<Value>,
    kinds: Vec<Kind>,
}

impl Constant {
    /// `text` is that of a number.
    pub fn new(value: Value, text: &str) -> Self {
        let form = match &value {
            Value::Number(_) => Form::Written(text.into()),
            Value::String(string) => Form::Caseless(without_case(string)),
            _ => Form::Plain,
        };
        Self { value, form }
    }

    /// An array of simple values.
    pub fn list(elements: Vec<Self>) -> Self {
        let mut set = Set::default();
        for element in &elements {
            let kind = Datum::of(Some(&element.value)).kind();
            if let Some(kind) = kind
                && !set.kinds.contains(&kind)
            {
                set.kinds.push(kind);
            }
            match &element.value {
                Value::String(text) => {
                    set.strings.insert(text.clone());
                }
                Value::Number(number) => {
                    // Only a number that a double may have rounded needs its digits.
                    let digits = if number.abs() >= ROUNDED_MIN {
                        element.text().and_then(digits)
                    } else {
                        None
                    };
                    set.numbers.push((*number, digits.map(Box::from)));
                }
                other if set.others.contains(other) => {}
                other => set.others.push(other.clone()),
            }
        }
        set.numbers.sort_by(|(one, _), (other, _)| one.total_cmp(other));
        Self {
            value: Value::Array(elements.into_iter().map(|element| element.value).collect()),
            form: Form::Set(Box::new(set)),
        }
    }

    /// The text of a number.
    pub fn text(&self) -> Option<&str> {
        match &self.form {
            Form::Written(text) => Some(text),
            _ => None,
        }
    }

    /// Whether this is a string that `text` contains, in any case.
    pub fn is_part_of(&self, text: &str) -> bool {
        let Form::Caseless(part) = &self.form else { return false };
        if part.is_empty() {
            true
        } else if text.len() <= SHORT_TEXT_BYTES_MAX && text.is_ascii() {
            let mut windows = text.as_bytes().windows(part.len());
            windows.any(|window| window.eq_ignore_ascii_case(part.as_bytes()))
        } else {
            without_case(text).contains(part)
        }
    }

    /// The type of an element, if this is an array with none of the type `kind`.
    pub fn other_kind_than(&self, kind: Kind) -> Option<Kind> {
        match &self.form {
            Form::Set(set) if !set.kinds.contains(&kind) => set.kinds.first().copied(),
            _ => None,
        }
    }

    /// Whether this is an array that has `element`. `digits` returns those of a long integer.
    pub fn has<'a>(&self, element: Datum<'_>, digits: impl FnOnce() -> Option<&'a str>) -> bool {
        let Form::Set(set) = &self.form else { return false };
        match element {
            Datum::String(text) => set.strings.contains(text),
            Datum::Number(number) => {
                let first = set.numbers.partition_point(|(other, _)| *other < number);
                let mut equal = set.numbers.iter().skip(first).take_while(|(other, _)| *other == number);
                let digits = (number.abs() >= ROUNDED_MIN).then(digits).flatten();
                equal.any(|(_, other)| digits.zip(other.as_deref()).is_none_or(|(one, other)| one == other))
            }
            other => set.others.iter().any(|value| Datum::of(Some(value)) == other),
        }
    }
}

/// The digits of a number that is written as an integer.
pub(super) fn digits(text: &str) -> Option<&str> {
    Some(text.trim_start_matches('-')).filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Through the upper case, so that `ß` equals `SS`, and both forms of `σ` are one.
fn without_case(text: &str) -> String {
    let upper = text.chars().flat_map(char::to_uppercase);
    upper.flat_map(char::to_lowercase).collect()
}
