//! A record as paths and conditions see it.

use crate::Value;
use crate::scanner::BLANKS;

/// The fields of a record besides its payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fields<'a> {
    /// The path `topic`.
    pub topic: &'a str,
    /// The path `timestamp`: microseconds since the Unix epoch.
    pub timestamp_us: u64,
    /// The path `publisher`.
    pub publisher: &'a str,
    /// The path `content_type`, which selects nothing if this is `None`.
    pub content_type: Option<&'a str>,
}

/// A record with its payload parsed.
#[derive(Debug, Clone, PartialEq)]
pub struct Document<'a> {
    /// The fields of the record.
    pub fields: Fields<'a>,
    /// The path `$`.
    pub payload: Value,
}

/// A payload begins like an object or an array, but [`Value::parse`] refuses it.
#[derive(Debug, thiserror::Error)]
#[error("the payload is not valid JSON: {0}")]
pub struct InvalidJson(serde_json::Error);

impl<'a> Document<'a> {
    /// Parses a payload, ignoring a byte order mark. Text that is not JSON, such as `ON`, becomes a string.
    /// Returns `None` if the payload is not UTF-8.
    ///
    /// # Errors
    /// The text is not JSON although it begins, after any whitespace, with `{` or `[`.
    pub fn parse(fields: Fields<'a>, payload: &[u8]) -> Result<Option<Self>, InvalidJson> {
        let Ok(text) = str::from_utf8(payload) else {
            return Ok(None);
        };
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let payload = match Value::parse(text) {
            Ok(value) => value,
            Err(error) if text.trim_start_matches(BLANKS).starts_with(['{', '[']) => return Err(InvalidJson(error)),
            Err(_) => Value::String(text.to_owned()),
        };
        Ok(Some(Self { fields, payload }))
    }
}
