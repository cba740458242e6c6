//! Whether a text that has one of the mistakes of `spelling` has it in a form that real topics do not have.

use super::spelling::{INVISIBLE, QUOTES, SEPARATORS};
use crate::security::Placeholder;

pub(super) fn never(_: &str) -> bool {
    false
}

pub(super) fn always(_: &str) -> bool {
    true
}

/// Mosquitto's `topic a/b` and `pattern a/%u`, but not `in box/7`.
pub(super) fn keyword(filter: &str) -> bool {
    filter.starts_with("topic ") || filter.starts_with("pattern ")
}

/// Quotes or brackets around the whole text, but not around one level.
pub(super) fn quotes(filter: &str) -> bool {
    let inner = filter.trim_matches(['[', ']']);
    inner.starts_with(QUOTES) && inner.ends_with(QUOTES) || filter.starts_with('[') && filter.ends_with(']')
}

/// `a/{b,c}`, and filters with the same first level, but not coordinates such as `a/52,13`.
pub(super) fn list(filter: &str) -> bool {
    let is_choice = |level: &str| level.starts_with('{') && level.ends_with('}') && level.contains(SEPARATORS);
    let words = filter.split(|character: char| SEPARATORS.contains(&character) || character.is_whitespace());
    let mut first_levels = words.filter_map(|word| Some(word.split_once('/')?.0));
    let repeats_first_level = first_levels
        .next()
        .is_some_and(|first| first_levels.any(|other| other == first));
    filter.split('/').any(is_choice) || repeats_first_level
}

/// Invisible characters, but not spaces.
pub(super) fn blanks(filter: &str) -> bool {
    filter.contains(INVISIBLE)
}

/// `${site}`, `{site}`, `<site>` and `%U`, but neither Homie's `$name` nor a GUID in braces.
pub(super) fn placeholders(filter: &str) -> bool {
    filter.split('/').any(|level| {
        let name = level.trim_matches(['{', '}', '<', '>', ' ']);
        let is_name = name
            .chars()
            .all(|character| character.is_alphabetic() || character == '_');
        level.starts_with(['{', '<']) && is_name || level.contains("${") || matches!(level, "%U" | "%C")
    })
}

/// Also Banyan's own placeholders, where none is filled.
pub(super) fn unfilled(filter: &str) -> bool {
    placeholders(filter) || filter.split('/').any(|level| Placeholder::parse(level).is_some())
}

/// `*` anywhere, and `>` or an ellipsis as a level, but not `?`.
pub(super) fn wildcards(filter: &str) -> bool {
    filter.contains('*') || filter.ends_with(".>") || filter.split('/').any(|level| matches!(level, ">" | "..." | "…"))
}
