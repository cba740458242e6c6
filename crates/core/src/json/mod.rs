//! JSON payloads (RFC 8259) as transactions see them: compared and patched without changing a digit.
//!
//! Apply uses this module, so the texts that it accepts and the bytes that it writes are part of the replicated format: they
//! must not change with the version of a library.
//!
//! | file | concept |
//! |---|---|
//! | `parse` | from text to [`Json`] |
//! | `equal` | whether two values mean the same |
//! | `merge` | merge patches (RFC 7396) |
#![cfg_attr(
    not(test),
    deny(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)
)]

mod equal;
mod merge;
mod parse;

use std::borrow::Cow;
use std::collections::BTreeMap;

/// A value that refers to its original text.
#[derive(Debug)]
pub struct Json<'a> {
    text: &'a str,
    content: Content<'a>,
}

#[derive(Debug)]
enum Content<'a> {
    /// `true`, `false` or `null`.
    Literal,
    Number,
    String,
    Array(Vec<Json<'a>>),
    Object(Vec<Member<'a>>),
}

impl<'a> Json<'a> {
    /// The text of the value that the names of `path` lead to. That of a string has its quotes.
    pub(crate) fn text_at(&self, path: &[&str]) -> Option<&'a str> {
        let Some((first, rest)) = path.split_first() else {
            return Some(self.text);
        };
        let Content::Object(members) = &self.content else {
            return None;
        };
        let quoted = format!("\"{first}\"");
        let (_, value) = members.iter().rfind(|(name, _)| *name == quoted)?;
        value.text_at(rest)
    }
}

/// A name as it is written, with its quotes, and a value.
type Member<'a> = (&'a str, Json<'a>);

/// The members by their [`unescaped`] names. Of several with one name, the last counts.
fn by_name<'a>(members: &'a [Member<'a>]) -> BTreeMap<Cow<'a, [u8]>, &'a Json<'a>> {
    members.iter().map(|(name, value)| (unescaped(name), value)).collect()
}

/// Bytes that are equal for all spellings of a valid string.
fn unescaped(string: &str) -> Cow<'_, [u8]> {
    if !string.contains('\\') {
        return Cow::Borrowed(string.as_bytes());
    }
    let mut units = string.encode_utf16();
    let decoded = std::iter::from_fn(|| {
        let unit = units.next()?;
        if unit != u16::from(b'\\') {
            return Some(unit);
        }
        Some(match units.next()? as u8 {
            b'b' => 0x08,
            b'f' => 0x0C,
            b'n' => 0x0A,
            b'r' => 0x0D,
            b't' => 0x09,
            b'u' => (0..4).try_fold(0, |sum, _| {
                Some(sum << 4 | char::from(units.next()? as u8).to_digit(16)? as u16)
            })?,
            other => other.into(),
        })
    });
    let mut bytes = Vec::with_capacity(string.len());
    for character in char::decode_utf16(decoded) {
        match character {
            Ok(character) => bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
            // The grammar permits half of a surrogate pair (§8.2). UTF-8 never contains 0xFF.
            Err(half) => bytes.extend([0xFF].into_iter().chain(half.unpaired_surrogate().to_be_bytes())),
        }
    }
    Cow::Owned(bytes)
}
