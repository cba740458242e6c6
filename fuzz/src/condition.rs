//! Conditions and paths, as `where` and views take them.
//!
//! Input: a condition or path, and a payload, separated by 0xFE.
//!
//! Invariants:
//!
//! - Testing a payload gives the same result as testing its parsed document.
//! - `!(C)` is met exactly if `C` is not.
//! - A path without a wildcard selects at most one value, and as a condition it tests for that value.
//! - A query gives the same answer from columns, which parse only its paths, as from the whole objects.

use std::sync::Arc;

use banyan_document::columns::Table;
use banyan_document::query::{Evaluation, Field, Goal, Pass, Query, Selection, TooLarge};
use banyan_document::{Condition, Document, Fields, Object, Parameters, Part, Path};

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
    compare_columns(text, payload);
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

/// `text` is a condition, or a field to group by. The payload is that of an object, and also of the child `a` of a second one.
fn compare_columns(text: &str, payload: &[u8]) {
    let (condition, by) = (Condition::parse_of_query(text).ok(), Field::parse(text).ok());
    let parameters = Parameters::parse(r#"{"p":[31,"a",null],"q":"B"}"#).expect("parameters");
    let Ok(query) = Query::new(
        condition,
        Selection::default(),
        Goal::Groups { by, total: None },
        &parameters,
    ) else {
        return;
    };
    let parts = ["one", "two", "two/a"].map(|topic| Part {
        fields: Fields { topic, ..FIELDS },
        payload,
        is_alert: false,
        bytes: payload.len(),
    });
    let object = |root: &str| Object::new(root, if root == "one" { &parts[..1] } else { &parts[1..] }).expect("parts");
    let mut table = Table::new(query.inputs());
    let mut rows = table.new_rows(1);
    let mut plain = Evaluation::new(Arc::new(query), 9_000_000);
    let empty = plain.emptied();
    for root in ["one", "two"] {
        rows.push(object(root));
        plain.add(object(root)).expect("two groups");
    }
    table.append(rows);
    let mut pass = Pass::new(empty, Arc::new(table), &["+"], None);
    let read = |root: &str, take: &mut dyn FnMut(Object<'_>)| {
        take(object(root));
        Ok::<_, TooLarge>(())
    };
    assert_eq!(pass.work(read, || false), Ok(true));
    let [plain, of_columns] = [plain, pass.finish().0].map(|evaluation| format!("{:?}", evaluation.finish()));
    assert_eq!(plain, of_columns);
}

/// The inputs to begin with.
pub fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        "$.t > 30 && match(topic[-1], 'room[0-9]{1,2}')",
        r#"!($['a'][0] != null) || search($.s, "\\p{L}|b+")"#,
        "length($.a) <= 2.5e0 && timestamp >= 5 && publisher == 'a' && !content_type",
        "$.a[?@.b == true && !@[?contains(@, 'x')]] || $.t in [31, 'a', null] || 'x' in $.a",
        "distance($.t, number($.s), 1, -2e1) < bucket(text($.t)) || $.t in [9007199254740993]",
        "age($.a.t) > 1 && $.t in :p || contains($.a.s, :q) && time($['.value']) == timestamp",
        "$.a[*].b",
        "$.a[-1]",
    ];
    pair::combine(
        &texts,
        &[r#"{"t":31,"a":[null,{"b":true}],"s":"\u00e4b"}"#, "plain text"],
    )
}
