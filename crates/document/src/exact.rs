//! Integers that a double would round, such as the numbers of SIM cards. Keys and orders need all their digits.
//!
//! Few documents have one, so a text is parsed with doubles first, and only then again with the text of each number.

use std::collections::BTreeSet;

use crate::Value;
use crate::datum::ROUNDED_MIN;
use crate::document::quote_numbers;

/// Whether several integers have the double `number`.
pub(crate) fn is_long(number: f64) -> bool {
    number.abs() >= ROUNDED_MIN
}

/// The integer for which a [long](is_long) double stands, as [`Value`] writes it. It saturates beyond 38 digits.
pub(crate) fn integer_of(number: f64) -> i128 {
    match number.abs() < i64::MAX as f64 {
        true => number as i128,
        false => number.to_string().parse().unwrap_or(number as i128),
    }
}

/// The long double `number`, with the `text` from which it was read.
pub(crate) fn long_of(number: f64, text: Option<&str>) -> Value {
    let integer = text.and_then(|text| text.trim().parse().ok());
    integer.map_or(Value::Number(number), |integer| Value::Long(Box::new(integer)))
}

impl Value {
    /// As [`parse`](Self::parse), but integers of up to 38 digits are exact.
    ///
    /// # Errors
    /// As that function.
    pub fn parse_exact(text: &str) -> Result<Self, serde_json::Error> {
        let value = Self::parse(text)?;
        Ok(match value.has_long() {
            true => value.with_digits(&Self::parse(&quote_numbers(text))?),
            false => value,
        })
    }

    /// Whether a number in it may be rounded.
    pub(crate) fn has_long(&self) -> bool {
        match self {
            Self::Number(number) => is_long(*number),
            Self::Array(elements) => elements.iter().any(Self::has_long),
            Self::Object(fields) => fields.iter().any(|(_, value)| value.has_long()),
            _ => false,
        }
    }

    /// This value with exact integers. `spelled` has its shape, with the text of each number in its place.
    pub(crate) fn with_digits(&self, spelled: &Self) -> Self {
        match (self, spelled) {
            (Self::Number(number), Self::String(text)) if is_long(*number) => long_of(*number, Some(text)),
            (Self::Array(elements), Self::Array(texts)) if elements.len() == texts.len() => {
                let pairs = elements.iter().zip(texts);
                Self::Array(pairs.map(|(element, text)| element.with_digits(text)).collect())
            }
            (Self::Object(fields), Self::Object(texts)) if fields.len() == texts.len() => {
                let pairs = fields.iter().zip(texts);
                Self::Object(Vec::from_iter(
                    pairs.map(|((name, value), (_, text))| (name.clone(), value.with_digits(text))),
                ))
            }
            _ => self.clone(),
        }
    }

    fn add_longs(&self, longs: &mut BTreeSet<i128>) {
        match self {
            Self::Long(integer) => drop(longs.insert(**integer)),
            Self::Array(elements) => elements.iter().for_each(|element| element.add_longs(longs)),
            Self::Object(fields) => fields.iter().for_each(|(_, value)| value.add_longs(longs)),
            _ => {}
        }
    }
}

/// The long integers of a document, sorted. JavaScript rounds them.
pub struct LongIntegers(Vec<i128>);

/// Two integers of a document that have the same double.
#[derive(Debug, thiserror::Error)]
#[error("JavaScript cannot tell {0} from {1}: declare the key as a path, or store such numbers as strings")]
pub struct Ambiguous(i128, i128);

impl LongIntegers {
    /// Those of an exact value.
    #[must_use]
    pub fn of(value: &Value) -> Self {
        let mut longs = BTreeSet::new();
        value.add_longs(&mut longs);
        Self(Vec::from_iter(longs))
    }

    /// Puts them back into a `value` that a function has made of the document.
    ///
    /// # Errors
    /// A number of `value` may stand for several of them.
    pub fn restore(&self, value: &mut Value) -> Result<(), Ambiguous> {
        match value {
            _ if self.0.is_empty() => {}
            Value::Number(number) => {
                let first = self.0.partition_point(|integer| (*integer as f64) < *number);
                let mut rounded = self
                    .0
                    .iter()
                    .skip(first)
                    .take_while(|integer| **integer as f64 == *number);
                match (rounded.next(), rounded.next()) {
                    (Some(one), Some(other)) => return Err(Ambiguous(*one, *other)),
                    (Some(integer), None) => *value = Value::Long(Box::new(*integer)),
                    (None, _) => {}
                }
            }
            Value::Array(elements) => elements.iter_mut().try_for_each(|element| self.restore(element))?,
            Value::Object(fields) => fields.iter_mut().try_for_each(|(_, value)| self.restore(value))?,
            _ => {}
        }
        Ok(())
    }
}
