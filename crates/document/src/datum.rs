//! A value as a condition sees it: borrowed from a document or a column, or computed.

use crate::Value;

/// From here on, several integers have the same double.
pub(crate) const ROUNDED_MIN: f64 = (1_u64 << 53) as f64;

/// See the module.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Datum<'a> {
    Absent,
    Null,
    Bool(bool),
    Number(f64),
    String(&'a str),
    /// An array or an object. In a key, also a long integer.
    Compound(&'a Value),
}

impl<'a> Datum<'a> {
    pub fn of(value: Option<&'a Value>) -> Self {
        match value {
            None => Self::Absent,
            Some(Value::Null) => Self::Null,
            Some(Value::Bool(value)) => Self::Bool(*value),
            Some(Value::Number(number)) => Self::Number(*number),
            Some(Value::Long(integer)) => Self::Number(**integer as f64),
            Some(Value::String(text)) => Self::String(text),
            Some(compound) => Self::Compound(compound),
        }
    }

    pub fn to_value(self) -> Option<Value> {
        Some(match self {
            Self::Absent => return None,
            Self::Null => Value::Null,
            Self::Bool(value) => Value::Bool(value),
            Self::Number(number) => Value::Number(number),
            Self::String(text) => Value::String(text.to_owned()),
            Self::Compound(value) => value.clone(),
        })
    }

    pub const fn is_absent(self) -> bool {
        matches!(self, Self::Absent)
    }

    /// `None` if it is absent or `null`, which fit every type.
    pub const fn kind(self) -> Option<Kind> {
        match self {
            Self::Absent | Self::Null => None,
            Self::Bool(_) => Some(Kind::Bool),
            Self::Number(_) => Some(Kind::Number),
            Self::String(_) => Some(Kind::String),
            Self::Compound(Value::Array(_)) => Some(Kind::Array),
            Self::Compound(_) => Some(Kind::Object),
        }
    }
}

/// A type of JSON, or a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Bool,
    Number,
    String,
    Array,
    Object,
    Time,
}

impl Kind {
    pub const fn with_article(self) -> &'static str {
        match self {
            Self::Bool => "a boolean",
            Self::Number => "a number",
            Self::String => "a string",
            Self::Array => "an array",
            Self::Object => "an object",
            Self::Time => "Unix time, or a date with time and offset such as 2026-12-01T08:00Z",
        }
    }
}
