//! A value as a condition sees it: borrowed from a document or a column, or computed.

use crate::Value;

/// From here on, several integers have the same double.
pub(crate) const ROUNDED_MIN: f64 = (1_u64 << 53) as f64;

/// A longer text is read as no number, time or duration, because a test may read it once for each element of an array.
pub(crate) const SPELLING_BYTES_MAX: usize = 64;

/// See the module.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Datum<'a> {
    Absent,
    /// Absent, because the path leads into text that begins like JSON. Only a [source](crate::input::Source) returns it.
    Broken,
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
            Self::Absent | Self::Broken => return None,
            Self::Null => Value::Null,
            Self::Bool(value) => Value::Bool(value),
            Self::Number(number) => Value::Number(number),
            Self::String(text) => Value::String(text.to_owned()),
            Self::Compound(value) => value.clone(),
        })
    }

    /// Calls `work` with it as a value, unless it is absent.
    pub fn with_value<T>(self, work: impl FnOnce(&Value) -> T) -> Option<T> {
        Some(match self {
            Self::Compound(value) => work(value),
            simple => work(&simple.to_value()?),
        })
    }

    pub const fn is_absent(self) -> bool {
        matches!(self, Self::Absent | Self::Broken)
    }

    /// The number that it is, or that a string [spells](number_in).
    #[inline]
    pub fn as_number(self) -> Option<f64> {
        match self {
            Self::Number(number) => Some(number),
            Self::String(text) => number_in(text),
            _ => None,
        }
    }

    /// `None` if it is absent or `null`, which fit every type.
    pub const fn kind(self) -> Option<Kind> {
        match self {
            Self::Absent | Self::Broken | Self::Null => None,
            Self::Bool(_) => Some(Kind::Bool),
            Self::Number(_) => Some(Kind::Number),
            Self::String(_) => Some(Kind::String),
            Self::Compound(Value::Array(_)) => Some(Kind::Array),
            Self::Compound(_) => Some(Kind::Object),
        }
    }
}

/// The number in `text`, if that is wholly a number of JSON. Many devices send their readings so.
pub fn number_in(text: &str) -> Option<f64> {
    let is_bare =
        text.starts_with(|c: char| c.is_ascii_digit() || c == '-') && text.ends_with(|c: char| c.is_ascii_digit());
    (is_bare && text.len() <= SPELLING_BYTES_MAX).then(|| serde_json::from_str(text).ok())?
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
