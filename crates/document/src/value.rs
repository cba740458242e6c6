//! JSON values whose numbers are IEEE doubles, unless they are made [exact](crate::exact), and whose objects keep the order of their fields.

use std::collections::HashMap;
use std::fmt;

use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::datum::Datum;
use crate::exact::is_long;

/// A JSON value. `Display` writes compact JSON. `==` is the equality of keys: the order of fields matters.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// `null`.
    Null,
    /// `true` or `false`.
    Bool(bool),
    /// Invariant: finite.
    Number(f64),
    /// An integer from 2^53 on, with all its digits. [`Value::parse`] makes none.
    Long(Box<i128>),
    /// A string.
    String(String),
    /// An array.
    Array(Vec<Value>),
    /// Fields in their original order. A name that a text repeats keeps its first position and its last value.
    Object(Vec<(String, Value)>),
}

impl Value {
    /// The number that it is, or that a string [spells](crate::number_in).
    pub fn as_number(&self) -> Option<f64> {
        Datum::of(Some(self)).as_number()
    }

    /// Parses a JSON text.
    ///
    /// # Errors
    /// The text is not JSON, nests deeper than 127 levels, or contains a lone surrogate or a number too large for a double.
    pub fn parse(text: &str) -> Result<Self, serde_json::Error> {
        serde_json::from_str(text)
    }
}

/// Spells a double as [`Value`] does: whole numbers without `.0`, and -0 as 0. `None` if it is not finite.
fn number(value: f64) -> Option<serde_json::Number> {
    if value.fract() == 0.0 && value.abs() < i64::MAX as f64 {
        Some((value as i64).into())
    } else {
        serde_json::Number::from_f64(value)
    }
}

/// Spells a sum or an extreme. From 2^53 on it may be rounded, so it does not look like an integer then. `None` if it is not finite.
pub fn total(value: f64) -> Option<serde_json::Number> {
    match is_long(value) {
        true => serde_json::Number::from_f64(value),
        false => number(value),
    }
}

impl fmt::Display for Value {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&serde_json::to_string(self).map_err(|_| fmt::Error)?)
    }
}

impl Serialize for Value {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Null => serializer.serialize_unit(),
            Self::Bool(value) => value.serialize(serializer),
            Self::Number(value) => number(*value).serialize(serializer),
            Self::Long(integer) => integer.serialize(serializer),
            Self::String(text) => text.serialize(serializer),
            Self::Array(elements) => elements.serialize(serializer),
            Self::Object(fields) => serializer.collect_map(fields.iter().map(|(name, value)| (name, value))),
        }
    }
}

impl<'de> Deserialize<'de> for Value {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ValueVisitor)
    }
}

struct ValueVisitor;

impl<'de> Visitor<'de> for ValueVisitor {
    type Value = Value;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(Value::Number(value as f64))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(Value::Number(value as f64))
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Value, E> {
        if !value.is_finite() {
            return Err(E::custom("number out of range"));
        }
        Ok(Value::Number(value))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(Value::String(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        let mut elements = Vec::new();
        while let Some(element) = access.next_element()? {
            elements.push(element);
        }
        Ok(Value::Array(elements))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Value, A::Error> {
        /// The first fields are searched linearly, so a typical object needs no hash table.
        const LINEAR_FIELDS: usize = 32;

        let mut fields: Vec<(String, Value)> = Vec::new();
        let mut later_positions = HashMap::new();
        while let Some((name, value)) = access.next_entry::<String, Value>()? {
            let position = match fields.iter().take(LINEAR_FIELDS).position(|(other, _)| *other == name) {
                Some(position) => position,
                None if fields.len() < LINEAR_FIELDS => fields.len(),
                None => *later_positions.entry(name.clone()).or_insert(fields.len()),
            };
            match fields.get_mut(position) {
                Some((_, earlier)) => *earlier = value,
                None => fields.push((name, value)),
            }
        }
        Ok(Value::Object(fields))
    }
}
