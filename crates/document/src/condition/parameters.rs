//! The values of `:NAME`. They are never parsed as a condition, so a user's text cannot change its meaning.

use std::collections::BTreeMap;
use std::sync::Arc;

use banyan_api::duration;
use serde_json::value::RawValue;

use super::constant::Constant;
use crate::datum::{SPELLING_BYTES_MAX, number_in};
use crate::{Value, date};

/// Room for the serial numbers of a thousand devices.
const TEXT_BYTES_MAX: usize = 16 * 1024;

/// Literals, by name.
#[derive(Default)]
pub struct Parameters(BTreeMap<Box<str>, Arc<Constant>>);

/// A place where a condition or a field uses a parameter.
pub(super) struct Use {
    pub name: Box<str>,
    pub expected: Expected,
}

/// The kind of value that a constant must have.
#[derive(Clone, Copy)]
pub(super) enum Expected {
    Anything,
    String,
    Array,
    Time,
    Duration,
}

impl Expected {
    /// How to write `value` instead, unless it fits.
    pub fn remedy(self, value: &Value) -> Option<&'static str> {
        let is_duration = |text| number_in(text).is_some() || duration::parse(text).is_ok();
        match (self, value) {
            (Self::String, Value::String(_)) | (Self::Array, Value::Array(_)) => None,
            (Self::String, _) => Some("as a string, since `contains()` searches for it"),
            (Self::Array, _) => Some("as an array, since it follows `in`"),
            (Self::Time, Value::String(text)) if text.len() > SPELLING_BYTES_MAX || date::time_us(text).is_none() => {
                Some(
                    "as Unix time, or as a date with time and offset such as 2026-12-01T08:00Z; `age()` takes a duration such as 15m",
                )
            }
            (Self::Duration, Value::String(text)) if text.len() > SPELLING_BYTES_MAX || !is_duration(text) => {
                Some("as seconds, or as a duration such as 15m")
            }
            _ => None,
        }
    }
}

impl Parameters {
    /// Parses a JSON object.
    ///
    /// # Errors
    /// The remedy for another text, or for a value that is no literal.
    pub fn parse(json: &str) -> Result<Self, String> {
        if json.len() > TEXT_BYTES_MAX {
            return Err(format!("write at most {TEXT_BYTES_MAX} bytes"));
        }
        let fields: BTreeMap<Box<str>, &RawValue> =
            serde_json::from_str(json).map_err(|_| r#"write a JSON object such as {"limit":20}"#)?;
        let literals = fields
            .into_iter()
            .map(|(name, text)| match simple(text).or_else(|| list(text)) {
                Some(literal) => Ok((name, Arc::new(literal))),
                None => Err(format!(
                    "write `{name}` as a string, a number, true, false or null, or as an array of those"
                )),
            });
        literals.collect::<Result<_, _>>().map(Self)
    }

    /// The value for `used`, or the remedy.
    pub(super) fn get(&self, Use { name, expected }: &Use) -> Result<Arc<Constant>, String> {
        let missing = || format!("add a value for `{name}`, which the query uses");
        let constant = self.0.get(name).ok_or_else(missing)?;
        match expected.remedy(&constant.value) {
            Some(remedy) => Err(format!("write `{name}` {remedy}")),
            None => Ok(Arc::clone(constant)),
        }
    }
}

fn simple(text: &RawValue) -> Option<Constant> {
    match Value::parse(text.get()).ok()? {
        Value::Array(_) | Value::Object(_) => None,
        value => Some(Constant::new(value, text.get())),
    }
}

fn list(text: &RawValue) -> Option<Constant> {
    let elements: Vec<&RawValue> = serde_json::from_str(text.get()).ok()?;
    elements
        .into_iter()
        .map(simple)
        .collect::<Option<_>>()
        .map(Constant::list)
}
