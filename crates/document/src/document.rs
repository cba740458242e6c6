//! A record as paths and conditions see it.

use std::borrow::Cow;
use std::sync::{LockResult, Mutex, MutexGuard, OnceLock};

use crate::pruning::Spellings;
use crate::scanner::BLANKS;
use crate::{Reach, Value};

const LARGE_PAYLOAD_BYTES: usize = 16 * 1024;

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
    pub payload: Cow<'a, Value>,
    text: &'a str,
    spelled: OnceLock<Option<Value>>,
}

impl PartialEq for Document<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.fields == other.fields && self.payload == other.payload
    }
}

/// Why a payload is no document.
#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    /// The payload begins like an object or an array, but [`Value::parse`] refuses it.
    #[error("the payload is not valid JSON: {0}")]
    Json(serde_json::Error),
    /// The payload is not UTF-8, or its content type is a binary one.
    #[error("the payload is binary, and only JSON and text can be read")]
    Binary,
}

/// A guard to hold while `bytes` are parsed; a large payload waits until no other one is. A parsed payload takes up to 32 times its size,
/// and any number of readers may send conditions.
pub(crate) fn alone_if_large(bytes: usize) -> Option<LockResult<MutexGuard<'static, ()>>> {
    static PARSING_LARGE: Mutex<()> = Mutex::new(());
    (bytes > LARGE_PAYLOAD_BYTES).then(|| PARSING_LARGE.lock())
}

/// Whether `content_type` names a binary format, in which a short value may be valid UTF-8 by chance. `application/octet-stream` names
/// none: HTTP clients send it for any body.
pub(crate) fn is_binary(content_type: &str) -> bool {
    const FORMATS: [&str; 14] = [
        "avro",
        "bson",
        "cbor",
        "cose",
        "cwt",
        "flatbuffers",
        "gzip",
        "messagepack",
        "msgpack",
        "pdf",
        "proto",
        "protobuf",
        "zip",
        "zstd",
    ];
    let essence = content_type.split(';').next().unwrap_or_default().trim();
    let (kind, subtype) = essence.split_once('/').unwrap_or(("", essence));
    let is_any = |word: &str, names: &[&str]| names.iter().any(|name| name.eq_ignore_ascii_case(word));
    let mut words = subtype.split(['+', '.', '-']);
    !words.clone().any(|word| is_any(word, &["json", "xml"]))
        && (is_any(kind, &["audio", "font", "image", "video"]) || words.any(|word| is_any(word, &FORMATS)))
}

/// Whether `text` begins like an object or an array.
pub(crate) fn begins_like_json(text: &str) -> bool {
    text.trim_start_matches(BLANKS).starts_with(['{', '['])
}

impl<'a> Document<'a> {
    /// Parses a payload, ignoring a byte order mark. Text that is not JSON, such as `ON`, becomes a string.
    ///
    /// # Errors
    /// The payload is binary, or it is not JSON although it begins, after any whitespace, with `{` or `[`.
    pub fn parse(fields: Fields<'a>, payload: &'a [u8]) -> Result<Self, Unreadable> {
        Self::parse_text(fields, text_of(fields, payload)?)
    }

    /// As [`parse`](Self::parse), but its payload has only the parts that `reach` reads.
    pub(crate) fn parse_within(fields: Fields<'a>, payload: &'a [u8], reach: &Reach) -> Result<Self, Unreadable> {
        let parse = |text: &str| reach.paths.parse(text, &Spellings::default());
        Self::parse_with(fields, text_of(fields, payload)?, parse)
    }

    /// As [`parse`](Self::parse), whatever the content type.
    ///
    /// # Errors
    /// The text is invalid JSON.
    pub fn parse_text(fields: Fields<'a>, text: &'a str) -> Result<Self, Unreadable> {
        Self::parse_with(fields, text, Value::parse)
    }

    fn parse_with(
        fields: Fields<'a>,
        text: &'a str,
        parse: impl FnOnce(&str) -> Result<Value, serde_json::Error>,
    ) -> Result<Self, Unreadable> {
        let text = text.strip_prefix('\u{feff}').unwrap_or(text);
        let payload = match parse(text) {
            Ok(value) => value,
            Err(error) if begins_like_json(text) => {
                return Err(Unreadable::Json(error));
            }
            Err(_) => Value::String(text.to_owned()),
        };
        Ok(Self::with_text(fields, Cow::Owned(payload), text))
    }

    /// A document whose payload is parsed already.
    pub fn new(fields: Fields<'a>, payload: Value) -> Self {
        Self::with_text(fields, Cow::Owned(payload), "")
    }

    /// As [`new`](Self::new), with the `text` of the payload.
    pub(crate) fn with_text(fields: Fields<'a>, payload: Cow<'a, Value>, text: &'a str) -> Self {
        Self {
            fields,
            payload,
            text,
            spelled: OnceLock::new(),
        }
    }

    /// The text of its payload.
    pub(crate) const fn text(&self) -> &'a str {
        self.text
    }

    /// This document with [exact](crate::exact) integers in its payload.
    #[must_use]
    pub fn exact(mut self) -> Self {
        if self.payload.has_long()
            && let Some(spelled) = self.spelled()
        {
            self.payload = Cow::Owned(self.payload.with_digits(spelled));
        }
        self
    }

    /// The payload with the text of each number in its place. Only long integers and `text()` need it.
    pub(crate) fn spelled(&self) -> Option<&Value> {
        self.spelled
            .get_or_init(|| Value::parse(&quote_numbers(self.text)).ok())
            .as_ref()
    }
}

fn text_of<'a>(fields: Fields<'_>, payload: &'a [u8]) -> Result<&'a str, Unreadable> {
    match str::from_utf8(payload) {
        Ok(text) if !fields.content_type.is_some_and(is_binary) => Ok(text),
        _ => Err(Unreadable::Binary),
    }
}

/// `json` must be valid.
pub(crate) fn quote_numbers(json: &str) -> String {
    let mut quoted = String::with_capacity(json.len());
    let mut in_string = false;
    let mut is_escaped = false;
    let mut in_number = false;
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
