//! The id of a document is the rest of its topic after the database.
//!
//! Ids may contain `+`, `#` and ASCII control characters, and topics may begin with `_`; the other side has a percent escape instead. Text that only looks like
//! such an escape gains a `25` on that side, so the mapping is one-to-one.

use banyan_core::topic::TopicName;

use crate::Invalid;

/// The start of the ids of design documents.
pub const DESIGN: &str = "_design/";
/// The start of the ids of documents that are not replicated, and have no topic.
pub const LOCAL: &str = "_local/";

/// A set of ASCII characters, without `%`.
type Escaped = fn(u8) -> bool;

/// The characters that topics escape.
const IN_TOPICS: Escaped = |byte| matches!(byte, b'+' | b'#') || byte.is_ascii_control();
/// The character that ids escape at their start.
const IN_IDS: Escaped = |byte| byte == b'_';

/// The id of `topic` in `subtree`; `None` if it has none there.
#[must_use]
pub fn id_of(subtree: &TopicName, topic: &TopicName) -> Option<String> {
    topic.relative_to(subtree).map(id_of_levels)
}

pub(crate) fn id_of_levels(levels: &str) -> String {
    let id = convert_all(levels, unescape);
    if is_design(&id) { id } else { convert_start(&id, escape) }
}

/// Bytes with which all ids begin whose levels begin with `start`. It may end within a character or an escape.
pub(crate) fn common_start(start: &[u8]) -> Vec<u8> {
    let chunk = start.utf8_chunks().next();
    let (text, cut) = chunk.map_or(("", &[][..]), |chunk| (chunk.valid(), chunk.invalid()));
    if !cut.is_empty() {
        // Like the character that is cut, `x` is part of no escape.
        let mut id = id_of_levels(&format!("{text}x")).into_bytes();
        id.pop();
        return [&id, cut].concat();
    }
    let open_escape = text
        .rsplit_once('%')
        .filter(|(_, code)| code.trim_start_matches("25").len() < 2);
    match open_escape.map_or(text, |(before, _)| before) {
        settled if DESIGN.starts_with(settled) => Vec::new(),
        settled => id_of_levels(settled).into_bytes(),
    }
}

/// The topic of the document `id` of `subtree`.
///
/// # Errors
/// No topic has this id.
pub fn topic_of(subtree: &TopicName, id: &str) -> Result<TopicName, Invalid> {
    let topic = TopicName::parse(&format!("{subtree}/{}", levels_of(id)));
    let topic = topic.map_err(|error| Invalid::Id(format!("the id is part of a topic, and {error}")))?;
    match id_of(subtree, &topic) {
        Some(same) if same == id => Ok(topic),
        Some(other) => Err(Invalid::Id(format!(
            "only design and local documents have ids that begin with `_`; write `{other}`"
        ))),
        None => Err(Invalid::Id("the id of a document must not be empty".to_owned())),
    }
}

/// The text that `id` has in a topic, even if it is invalid.
fn levels_of(id: &str) -> String {
    convert_all(&convert_start(id, unescape), escape)
}

/// Whether `id` is that of a design document.
#[must_use]
pub fn is_design(id: &str) -> bool {
    id.strip_prefix(DESIGN).is_some_and(|name| !name.is_empty())
}

/// Returns the replacement of the start of a text, and the rest; `None` if the start stays.
type Conversion = fn(&str, Escaped) -> Option<(String, &str)>;

fn convert_start(text: &str, conversion: Conversion) -> String {
    conversion(text, IN_IDS).map_or_else(|| text.to_owned(), |(start, rest)| start + rest)
}

fn convert_all(text: &str, conversion: Conversion) -> String {
    let (mut converted, mut characters) = (String::new(), text.chars());
    while !characters.as_str().is_empty() {
        match conversion(characters.as_str(), IN_TOPICS) {
            Some((start, rest)) => {
                converted.push_str(&start);
                characters = rest.chars();
            }
            None => converted.extend(characters.next()),
        }
    }
    converted
}

fn escape(text: &str, escaped: Escaped) -> Option<(String, &str)> {
    let first = text
        .bytes()
        .next()
        .filter(|first| escaped(*first) || escape_at(text, escaped).is_some())?;
    Some((format!("%{first:02X}"), text.get(1..)?))
}

fn unescape(text: &str, escaped: Escaped) -> Option<(String, &str)> {
    let byte = escape_at(text, escaped)?;
    let character = if text.starts_with("%25") { '%' } else { byte.into() };
    Some((character.to_string(), text.get(3..)?))
}

/// The escaped character, if `text` begins with `%`, any number of `25`, and its code in upper case.
fn escape_at(text: &str, escaped: Escaped) -> Option<u8> {
    let code = text.strip_prefix('%')?.trim_start_matches("25").get(..2)?;
    u8::from_str_radix(code, 16)
        .ok()
        .filter(|byte| escaped(*byte) && code == format!("{byte:02X}"))
}
