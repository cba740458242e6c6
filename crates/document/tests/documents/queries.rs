//! Objects, and queries of them.

use banyan_api::object::ObjectPage;
use banyan_document::query::{Evaluation, Field, Goal, Order, Query, Selection, TooLarge};
use banyan_document::{Condition, Fields, Object, Parameters, Part};

const NOW_US: u64 = 1_800_000_000_000_000;
const PAGE: Goal = Goal::Page { limit: 10 };

fn try_query(condition: &str, selected: &[&str], goal: Goal) -> Result<Query, String> {
    let parameters = r#"{"limit":20,"text":"' || $.meta || '","id":9007199254740993,"cities":["y","z"],"part":"EC"}"#;
    let condition = (!condition.is_empty()).then(|| Condition::parse_of_query(condition).unwrap());
    let mut selection = Selection::default();
    selected.iter().try_for_each(|path| selection.add(path))?;
    Query::new(condition, selection, goal, &Parameters::parse(parameters).unwrap())
}

fn query(condition: &str, goal: Goal) -> Query {
    try_query(condition, &[], goal).unwrap()
}

fn order(fields: &[(&str, bool)]) -> Order {
    let then_by =
        |order: Order, (text, is_descending): &(&str, bool)| order.then_by(Field::parse(text).unwrap(), *is_descending);
    fields.iter().try_fold(Order::default(), then_by).unwrap()
}

fn ordered(fields: &[(&str, bool)], limit: usize) -> Goal {
    let order = order(fields);
    Goal::Ordered { order, limit }
}

/// Each row has a topic, its payload and its age in seconds. The first level is the root.
fn evaluate(query: Query, rows: &[(&str, &[u8], u64)]) -> Result<ObjectPage, TooLarge> {
    let parts = Vec::from_iter(rows.iter().map(|&(topic, payload, age_s)| Part {
        fields: Fields {
            topic,
            timestamp_us: NOW_US - age_s * 1_000_000,
            publisher: "p",
            content_type: None,
        },
        payload,
        is_alert: topic.contains("/alerts/"),
        bytes: payload.len(),
    }));
    let root = |part: &Part<'_>| part.fields.topic.split('/').next().unwrap().to_owned();
    let mut evaluation = Evaluation::new(query.into(), NOW_US);
    for object in parts.chunk_by(|one, other| root(one) == root(other)) {
        evaluation.add(Object::new(&root(&object[0]), object).unwrap())?;
    }
    evaluation.finish()
}

const FLEET: &[(&str, &[u8], u64)] = &[
    ("a/meta", br#"{"id":9007199254740993,"city":"x"}"#, 9_000),
    ("a/state", br#"{"battery":15}"#, 10),
    ("b/meta", br#"{"id":9007199254740992,"city":"y"}"#, 5),
    ("b/state/battery", b"5", 4_000),
    ("b/state/mode", b"eco", 5_000),
    ("c/meta", br#"{"city":"x"}"#, 1),
    ("d/state", br#"{"battery":"7"}"#, 1),
    ("e", br#"{"meta":{"city":"x"},"state":{"battery":15}}"#, 7_200),
];

/// The roots of the result as one text, and its `mismatched`.
fn found(condition: &str, goal: Goal) -> (String, u64) {
    let page = evaluate(query(condition, goal), FLEET).unwrap();
    (page.items.into_iter().map(|item| item.topic).collect(), page.mismatched)
}

#[test]
fn any_payloads_and_levels_fold_into_valid_json() {
    let rows: &[(&str, &[u8], u64)] = &[
        ("a", b"\xEF\xBB\xBF {\"n\":\r\n1.50}\n", 0),
        ("a/", b"ON", 0),
        ("a//x", b"{broken", 0),
        ("a/\"", b"\xff", 0),
        ("a/b", b"1", 0),
        ("a/b/.value", b"1e999", 0),
    ];
    assert_eq!(
        evaluate(query("", PAGE), rows).unwrap().items[0].json.get(),
        r#"{".value":{"n":1.50},"":{".value":"ON","x":"{broken"},"\"":{".base64":"/w=="},"b":{".value":"1e999"}}"#
    );
}

#[test]
fn conditions_see_the_whole_object() {
    for (condition, roots, mismatched) in [
        ("$.state.battery < :limit", "abde", 0),
        ("$.state.battery != null && $.meta.city == 'x'", "ace", 0),
        ("$.meta.city == :text", "", 0),
        ("$.meta.id == :id", "a", 0),
        ("!$.state || topic[0] == 'd'", "cd", 0),
        ("length($) == 1", "cd", 0),
        ("age($.state) > 3600", "be", 0),
        ("age($.state.mode) == 5000 || age( $.state.battery ) == 10", "ab", 0),
        ("$.meta.city in :cities", "b", 0),
        ("$.meta.id in [1, 9007199254740993]", "a", 0),
        ("contains($.state.mode, :part)", "b", 0),
        ("number($.state.battery) < 10", "bd", 0),
        (
            "time($.state) < '2027-01-15T07:00Z' && time($.state) < timestamp",
            "b",
            0,
        ),
        ("age($) > 9 && timestamp < 1800000000", "ae", 0),
    ] {
        assert_eq!(found(condition, PAGE), (roots.to_owned(), mismatched), "{condition}");
    }
}

#[test]
fn only_queries_have_parameters_and_ages() {
    for condition in ["$.a < :limit", "age($) > 1", "time($) > 1"] {
        assert!(
            Condition::parse(condition)
                .unwrap_err()
                .message
                .contains("query of objects")
        );
    }
    for (condition, advice) in [
        ("$.a < :limit || $.a > :other", "add a value for `other`"),
        ("$.a in :limit", "as an array"),
        ("contains($.a, :limit)", "as a string"),
    ] {
        assert!(try_query(condition, &[], PAGE).err().unwrap().contains(advice));
    }
    assert!(Field::parse("age($)").unwrap_err().contains("time()"));
}

#[test]
fn absent_values_come_last_and_ties_by_topic_in_both_directions() {
    for (is_descending, limit, roots) in [
        (false, 9, "baedc"),
        (true, 9, "daebc"),
        (false, 2, "ba"),
        (true, 2, "da"),
    ] {
        assert_eq!(
            found("", ordered(&[("$.state.battery", is_descending)], limit)).0,
            roots
        );
    }
    let fields = [("$.meta.city", false), ("time($)", true)];
    assert_eq!(found("", ordered(&fields, 9)).0, "caebd");
    assert_eq!(found("", ordered(&[("number($.state.battery)", false)], 9)).0, "bdaec");
}

#[test]
fn after_continues_in_the_order_of_keys_without_a_gap() {
    let rows: &[(&str, &[u8], u64)] = &[("b/n", b"1", 0), ("b-o/n", b"1", 0), ("c/n", b"0", 0), ("d/m", b"1", 0)];
    for (fields, expected) in [
        (&[("$.n", true)][..], ["b", "b-o", "c", "d"]),
        (&[], ["b", "b-o", "c", "d"]),
    ] {
        let (mut roots, mut next) = (Vec::new(), Some(order(fields)));
        while let Some(from) = next {
            let page = evaluate(query("", Goal::Ordered { order: from, limit: 1 }), rows).unwrap();
            assert_eq!(page.count, Some(4));
            roots.push(page.items[0].topic.clone());
            next = page.after.map(|position| order(fields).after(&position).unwrap());
        }
        assert_eq!(roots, expected);
    }
    let position = evaluate(query("", ordered(&[("$.n", true)], 1)), rows)
        .unwrap()
        .after
        .unwrap();
    assert!(
        order(&[("$.n", false)])
            .after(&position)
            .unwrap_err()
            .contains("the same order_by")
    );
}

#[test]
fn a_path_without_a_child_looks_in_the_own_value_at_any_depth() {
    let rows: &[(&str, &[u8], u64)] = &[
        ("a", br#"{"battery":5,"availability":"hidden"}"#, 50),
        ("a/availability", b"online", 1),
        ("a/cells", b"[3,4]", 70),
        ("a/cells/count", b"2", 1),
    ];
    let condition = "$.battery == 5 && $.availability == 'online' && $.cells[1] == 4 && age($.battery) == 50 && age($.cells[0]) == 70";
    let page = evaluate(
        try_query(condition, &["$.battery", "$.availability"], PAGE).unwrap(),
        rows,
    )
    .unwrap();
    assert_eq!(page.items[0].json.get(), r#"{"battery":5,"availability":"online"}"#);
    assert!(!crate::is_met("$.a", r#"{".value":{"a":1}}"#), "a record is no object");
}

#[test]
fn text_keeps_a_number_as_it_is_written() {
    let rows: &[(&str, &[u8], u64)] = &[
        ("a/v", b"1.10", 0),
        ("b/v", b"1.1", 0),
        ("c/v", b"241408E4", 0),
        ("d/v", b"1.10.2", 0),
    ];
    let page = evaluate(
        try_query("text($.v) != '1.1'", &["text($.v)", "number($.w)"], PAGE).unwrap(),
        rows,
    )
    .unwrap();
    let items = page
        .items
        .iter()
        .map(|item| format!("{} {}", item.json, item.computed.as_ref().unwrap()));
    let expected = ["1.10", "241408E4", "1.10.2"].map(|text| format!(r#"{{}} {{"text($.v)":"{text}"}}"#));
    assert_eq!(Vec::from_iter(items), expected);
    let whole = evaluate(try_query("", &["$", "time($.v)"], PAGE).unwrap(), rows).unwrap();
    assert_eq!(whole.items[0].json.get(), r#"{"v":1.10}"#);
    let (by, total) = (Field::parse("text($.v)").ok(), None);
    assert_eq!(
        evaluate(query("", Goal::Groups { by, total }), rows)
            .unwrap()
            .groups
            .unwrap()
            .len(),
        4
    );
}

#[test]
fn doubts_name_the_first_objects_with_their_causes() {
    let topics = Vec::from_iter((0..9).map(|number| format!("{number}/n")));
    let rows = Vec::from_iter(topics.iter().map(|topic| (topic.as_str(), &b"low"[..], 0)));
    let page = evaluate(query("20 > $.n", Goal::Count), &rows).unwrap();
    assert_eq!(
        (page.mismatched, page.doubts.len(), &*page.doubts[4].topic),
        (9, 5, "4")
    );
    assert_eq!(page.doubts[0].cause, "`20 > $.n` finds a string, but needs a number");
    let page = evaluate(query("timestamp > $.n", Goal::Count), &rows).unwrap();
    assert!(page.doubts[0].cause.contains("needs Unix time, or a date with time"));
}

#[test]
fn selected_paths_keep_their_shape_and_digits() {
    let paths = ["$.state.mode.x", "$.state.mode", "$.meta.id", "$.state.mode.y"];
    assert!(
        ["$.tags[0]", "topic"]
            .iter()
            .all(|path| try_query("", &[path], PAGE).is_err())
    );
    let items = evaluate(try_query("", &paths, PAGE).unwrap(), FLEET).unwrap().items;
    assert_eq!(
        [0, 1, 2].map(|index| items[index].json.get()),
        [
            r#"{"meta":{"id":9007199254740993}}"#,
            r#"{"state":{"mode":"eco"},"meta":{"id":9007199254740992}}"#,
            "{}"
        ]
    );
}

#[test]
fn groups_count_objects_and_add_up_numbers() {
    let [by, total] = ["$.meta.city", "$.state.battery"].map(|path| Field::parse(path).ok());
    let page = evaluate(query("", Goal::Groups { by, total }), FLEET).unwrap();
    assert_eq!((page.count, page.mismatched), (Some(5), 0));
    assert_eq!(
        serde_json::to_string(&page.groups).unwrap(),
        r#"[{"key":null,"count":1,"sum":7,"min":7,"max":7},{"key":"x","count":3,"sum":30,"min":15,"max":15},{"key":"y","count":1,"sum":5,"min":5,"max":5}]"#
    );
}

#[test]
fn results_beyond_their_limits_are_refused() {
    let (topics, payload) = (
        Vec::from_iter((0..10_001).map(|number| format!("{number:05}"))),
        [b'x'; 500],
    );
    let rows = Vec::from_iter(topics.iter().map(|topic| (topic.as_str(), &payload[..], 0)));
    let by = || Field::parse("topic").unwrap();
    let groups = Goal::Groups {
        by: Some(by()),
        total: None,
    };
    assert_eq!(evaluate(query("", groups), &rows).err(), Some(TooLarge::Groups));
    let ordered = |limit| query("", ordered(&[("topic", true)], limit));
    assert_eq!(evaluate(ordered(10_000), &rows).err(), Some(TooLarge::Items));
    assert_eq!(evaluate(ordered(1_000), &rows).unwrap().items.len(), 1_000);
}

#[test]
fn the_topics_of_alerts_are_members_that_change_neither_times_nor_the_whole() {
    let rows: &[(&str, &[u8], u64)] = &[("a", b"ON", 100), ("a/alerts/on", br#"{"since":"x"}"#, 1)];
    for condition in [
        "$ == 'ON'",
        "text($) == 'ON'",
        "age($) == 100",
        "timestamp == time($['.value'])",
        "$.alerts.on.since == 'x'",
        "age($.alerts.on) == 1",
    ] {
        let page = evaluate(query(condition, PAGE), rows).unwrap();
        assert_eq!((page.items.len(), page.mismatched), (1, 0), "{condition}");
    }
}
