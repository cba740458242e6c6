//! A literal or the value of a parameter, prepared so that no test of it takes longer than its other operand is large.

use std::collections::HashSet;

use unicode_normalization::UnicodeNormalization;

use crate::Value;
use crate::datum::{Datum, Kind, number_in};
use crate::exact::is_long;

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
    numbers: Numbers,
    /// The numbers that its strings spell.
    spelled: Numbers,
    /// `null`, `true` and `false`.
    others: Vec<Value>,
    kinds: Vec<Kind>,
}

/// Sorted, each with its digits if it is a long integer.
#[derive(Default)]
struct Numbers(Vec<(f64, Option<Box<str>>)>);

impl Numbers {
    fn push(&mut self, number: f64, text: Option<&str>) {
        let digits = text.filter(|_| is_long(number)).and_then(digits);
        self.0.push((number, digits.map(Box::from)));
    }

    fn sort(&mut self) {
        self.0.sort_by(|(one, _), (other, _)| one.total_cmp(other));
    }

    fn has<'a>(&self, number: f64, digits: impl Fn() -> Option<&'a str>) -> bool {
        let first = self.0.partition_point(|(other, _)| *other < number);
        let mut equal = self.0.iter().skip(first).take_while(|(other, _)| *other == number);
        let digits = is_long(number).then(digits).flatten();
        equal.any(|(_, other)| digits.zip(other.as_deref()).is_none_or(|(one, other)| one == other))
    }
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
                    if let Some(number) = number_in(text) {
                        set.spelled.push(number, Some(text));
                    }
                }
                Value::Number(number) => set.numbers.push(*number, element.text()),
                other if set.others.contains(other) => {}
                other => set.others.push(other.clone()),
            }
        }
        set.numbers.sort();
        set.spelled.sort();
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

    /// The type of an element, if this is an array with none that `value` could equal.
    pub fn other_kind_than(&self, value: Datum<'_>) -> Option<Kind> {
        let Form::Set(set) = &self.form else { return None };
        let has_numbers = !set.numbers.0.is_empty() || !set.spelled.0.is_empty();
        let fits = set.kinds.contains(&value.kind()?) || has_numbers && value.as_number().is_some();
        set.kinds.first().copied().filter(|_| !fits)
    }

    /// Whether this is an array that has `element`. `digits` returns those of a long integer.
    pub fn has<'a>(&self, element: Datum<'_>, digits: impl Fn() -> Option<&'a str>) -> bool {
        let Form::Set(set) = &self.form else { return false };
        match element {
            Datum::String(text) => {
                let is_number = || number_in(text).is_some_and(|number| set.numbers.has(number, &digits));
                set.strings.contains(text) || !set.numbers.0.is_empty() && is_number()
            }
            Datum::Number(number) => set.numbers.has(number, &digits) || set.spelled.has(number, &digits),
            other => set.others.iter().any(|value| Datum::of(Some(value)) == other),
        }
    }
}

/// The digits of a number that is written as an integer.
pub(super) fn digits(text: &str) -> Option<&str> {
    Some(text.trim_start_matches('-')).filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Through the upper case, so that `ß` equals `SS`, and both forms of `σ` are one. The result is composed, so `u` is no part of `ü`.
fn without_case(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let lower = text.nfd().flat_map(char::to_uppercase).flat_map(char::to_lowercase);
    // The Turkish `İ` becomes an `i` with a second dot.
    lower.nfc().collect::<String>().replace("i\u{307}", "i")
}
