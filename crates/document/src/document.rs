//! A record as paths and conditions see it.

use std::sync::OnceLock;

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
#[derive(Debug, Clone)]
pub struct Document<'a> {
    /// The fields of the record.
    pub fields: Fields<'a>,
    /// The path `$`.
    pub payload: Value,
    text: &'a str,
    spelled: OnceLock<Option<Value>>,
}

impl PartialEq for Document<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.fields == other.fields && self.payload == other.payload
    }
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
    pub fn parse(fields: Fields<'a>, payload: &'a [u8]) -> Result<Option<Self>, InvalidJson> {
        let Ok(text) = str::from_utf8(payload) else {
            return Ok(None);
        };
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let payload = match Value::parse(text) {
            Ok(value) => value,
            Err(error) if text.trim_start_matches(BLANKS).starts_with(['{', '[']) => return Err(InvalidJson(error)),
            Err(_) => Value::String(text.to_owned()),
        };
        Ok(Some(Self {
            text,
            ..Self::new(fields, payload)
        }))
    }

    /// A document whose payload is parsed already.
    pub fn new(fields: Fields<'a>, payload: Value) -> Self {
        Self {
            fields,
            payload,
            text: "",
            spelled: OnceLock::new(),
        }
    }

    /// The payload with the text of each number in its place. Only a comparison of long integers needs it.
    pub(crate) fn spelled(&self) -> Option<&Value> {
        self.spelled
            .get_or_init(|| Value::parse(&quote_numbers(self.text)).ok())
            .as_ref()
    }
}

/// `json` must be valid.
fn quote_numbers(json: &str) -> String {
    let mut quoted = String::with_capacity(json.len());
    let (mut in_string, mut is_escaped, mut in_number) = (false, false, false);
    for character in json.chars().chain([' ']) {
        let is_of_number = match character {
            '-' | '0'..='9' => !in_string,
            '+' | '.' | 'e' | 'E' => in_number,
            _ => false,
        };
        if std::mem::replace(&mut in_number, is_of_number) != is_of_number {
            quoted.push('"');
        }
        quoted.push(character);
        in_string ^= character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
    }
    quoted
}
