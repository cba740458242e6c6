//! Conditions and paths, as `where` and views take them.
//!
//! Input: a condition or path, and a payload, separated by 0xFE.
//!
//! Invariants:
//!
//! - Testing a payload gives the same result as testing its parsed document.
//! - `!(C)` is met exactly if `C` is not.
//! - A path without a wildcard selects at most one value, and as a condition it tests for that value.

use banyan_document::{Condition, Document, Fields, Path};

use crate::pair;

const FIELDS: Fields<'_> = Fields {
    topic: "home/room7",
    timestamp_us: 5,
    publisher: "a",
    content_type: None,
};

/// Runs the target.
pub fn run(data: &[u8]) {
    let [text, payload] = pair::split(data);
    let Ok(text) = str::from_utf8(text) else { return };
    let Ok(document) = Document::parse(FIELDS, payload) else {
        return;
    };
    let is_met = Condition::parse(text).ok().map(|condition| {
        let is_met = condition.is_met(&document);
        assert_eq!(condition.is_met_by(FIELDS, payload), is_met);
        // The negation may exceed a limit.
        if let Ok(negation) = Condition::parse(&format!("!({text})")) {
            assert_ne!(negation.is_met(&document), is_met);
        }
        is_met
    });
    if let Ok(path) = Path::parse(text) {
        let count = path.select(&document).len();
        assert!(path.has_wildcard() || count <= 1);
        assert!(is_met.is_none_or(|is_met| is_met == (count > 0)));
    }
}

/// The inputs to begin with.
pub fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        "$.t > 30 && match(topic[-1], 'room[0-9]{1,2}')",
        r#"!($['a'][0] != null) || search($.s, "\\p{L}|b+")"#,
        "length($.a) <= 2.5e0 && timestamp >= 5 && publisher == 'a' && !content_type",
        "$.a[?@.b == true && !@[?contains(@, 'x')]] || $.t in [31, 'a', null] || 'x' in $.a",
        "distance($.t, number($.s), 1, -2e1) < bucket(text($.t)) || $.t in [9007199254740993]",
        "$.a[*].b",
        "$.a[-1]",
    ];
    pair::combine(
        &texts,
        &[r#"{"t":31,"a":[null,{"b":true}],"s":"\u00e4b"}"#, "plain text"],
    )
}
