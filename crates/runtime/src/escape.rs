//! Escapes the characters with which a client's text could begin a line, control a terminal, or reorder what is displayed.

use std::borrow::Cow;
use std::fmt::Write;

/// Whether `character` is a control character, a separator of lines, or an override of the writing direction.
#[must_use]
pub fn is_unprintable(character: char) -> bool {
    character.is_control() || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// `text` as one line, with escapes such as `\n` and `\u{1b}`.
#[must_use]
pub fn in_line(text: &str) -> Cow<'_, str> {
    replace(text, is_unprintable, |character, out| {
        out.extend(character.escape_default());
    })
}

/// `text` with its line feeds and tabs, and otherwise with escapes such as `\u001b`. JSON keeps its meaning.
#[must_use]
pub fn in_document(text: &str) -> Cow<'_, str> {
    let is_replaced = |character| is_unprintable(character) && !matches!(character, '\n' | '\t');
    replace(text, is_replaced, |character, out| {
        // Writing to a string cannot fail.
        let _ = write!(out, "\\u{:04x}", u32::from(character));
    })
}

fn replace(text: &str, is_replaced: impl Fn(char) -> bool, write: impl Fn(char, &mut String)) -> Cow<'_, str> {
    if !text.contains(&is_replaced) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match is_replaced(character) {
            true => write(character, &mut out),
            false => out.push(character),
        }
    }
    Cow::Owned(out)
}
